from pathlib import Path
from typing import Any

from django.db import migrations, models


def add_product(apps: Any, _schema_editor: object) -> None:
    apps.get_model("shop", "Product").objects.create(name="seed")
    with Path("migrations.log").open("a") as log:
        print("migrated", file=log)


class Migration(migrations.Migration):  # type: ignore[misc]
    operations = (
        migrations.CreateModel(
            "Product",
            [("id", models.AutoField(primary_key=True)), ("name", models.CharField(max_length=20, unique=True))],
        ),
        migrations.RunPython(add_product),
    )
