import os
from typing import Any

import django
from psycopg.conninfo import conninfo_to_dict

INSTALLED_APPS = ["orrery.django", "django_project"]
ORRERY = {"AGENT_OPTIONS": {"slots": 1}}
TASKS = {
    "default": {
        "BACKEND": "orrery.django.backend.OrreryBackend",
        "QUEUES": ["default", "mail"],
        "OPTIONS": {"max_attempts": 2, "retry": {"initial": "10ms"}},
    },
    "eager": {"BACKEND": "orrery.django.backend.OrreryBackend", "QUEUES": [], "OPTIONS": {"on_commit": False}},
    "unique": {"BACKEND": "orrery.django.backend.OrreryBackend", "OPTIONS": {"unique": True, "delay": 3600}},
    "immediate": {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend"},
}
if django.VERSION < (6, 0):
    del TASKS

database: dict[str, Any] = {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["TEST_SQLITE_FILE"]}
if url := os.environ.get("ORRERY_TEST_POSTGRES"):
    options = conninfo_to_dict(url)
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
database["TEST"] = {"NAME": database["NAME"]}  # lets orrery_worker use it
DATABASES = {"default": database, "persistent": {**database, "CONN_MAX_AGE": None}}
