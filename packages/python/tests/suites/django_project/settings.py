import pymysql

pymysql.install_as_MySQLdb()

MYSQL = {"ENGINE": "django.db.backends.mysql"}
DATABASES = {"default": MYSQL, "replica": {**MYSQL, "TEST": {"MIRROR": "default"}}}
INSTALLED_APPS = ["django.contrib.contenttypes", "shop"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
