"""The only changes to the project that `wagtail start` generates."""

import os

from mysite.settings.dev import *
from psycopg.conninfo import conninfo_to_dict

_mode = os.environ.get("ENQUEUE_MODE")
_options = conninfo_to_dict(os.environ["ORRERY_TEST_POSTGRES"])

DATABASES = {
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": _options.pop("dbname"), "OPTIONS": _options}
}
DATABASES["default"]["TEST"] = {"NAME": DATABASES["default"]["NAME"]}  # lets temporary_worker use it
INSTALLED_APPS = list(dict.fromkeys([*INSTALLED_APPS, "django.contrib.postgres", "orrery.django"]))
TASKS = {"default": {"BACKEND": "orrery.django.backend.OrreryBackend"}}

if _mode == "outbox":
    ORRERY = {"OUTBOX": True}
if _mode == "immediate":
    TASKS["default"]["OPTIONS"] = {"on_commit": False}
