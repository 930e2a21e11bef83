from django.db import models


class Product(models.Model):  # type: ignore[misc]  # noqa: DJ008
    name = models.CharField(max_length=20, unique=True)
