import os
from typing import Any

from psycopg.conninfo import conninfo_to_dict

INSTALLED_APPS = ["orrery.django", "django_project"]
ORRERY = {"AGENT_OPTIONS": {"slots": 1}, "OUTBOX_TABLE": "django_outbox"}
TASKS = {
    "default": {
        "BACKEND": "orrery.django.backend.OrreryBackend",
        "QUEUES": ["default", "mail"],
        "OPTIONS": {"max_attempts": 2, "retry": {"initial": "10ms"}},
    }
}

database: dict[str, Any] = {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["TEST_SQLITE_FILE"]}
if url := os.environ.get("ORRERY_TEST_POSTGRES"):
    options = conninfo_to_dict(url)
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
DATABASES = {"default": database, "persistent": {**database, "CONN_MAX_AGE": None}}
