"""The worker command of orrery.testing.temporary_worker, which keeps tasks away from real data."""

from __future__ import annotations

import importlib.util
import json
import os
import sys
from typing import Any, NoReturn

from . import _addresses
from ._client import isolation
from ._tasks import command

# The environment variable with the names of the test's Django databases, as a JSON object keyed by alias.
DATABASES = "ORRERY_TEST_DATABASES"


def uses_django() -> bool:
    conf = sys.modules.get("django.conf")
    return conf is not None and conf.settings.configured


def database_names() -> str:
    """Returns the value of DATABASES for this process."""
    if not uses_django():
        return "{}"

    from django.db import connections

    return json.dumps({alias: str(connections[alias].settings_dict["NAME"]) for alias in connections})


def _use_test_databases(names: dict[str, str]) -> None:
    """Redirects Django's connections as they are created, because an app may configure Django at any time."""
    from django.db.backends.base.base import BaseDatabaseWrapper

    initialize = BaseDatabaseWrapper.__init__

    def redirect(self: Any, settings_dict: dict[str, Any], alias: str = "default") -> None:
        configured = str(settings_dict["NAME"])
        name = names.get(alias, configured)
        # Django's test runner renames each database that it creates.
        is_test_database = name != configured or name == str(settings_dict["TEST"].get("NAME"))
        if is_test_database and "mode=memory" not in name:
            test_settings = {**settings_dict["TEST"], "NAME": name}  # so that a copy of the connection works too
            initialize(self, {**settings_dict, "NAME": name, "TEST": test_settings}, alias)
        else:
            initialize(self, settings_dict, alias)
            self.connect = lambda: _refuse(alias, in_memory=is_test_database)

    BaseDatabaseWrapper.__init__ = redirect


def _refuse(alias: str, in_memory: bool) -> NoReturn:
    from django.core.exceptions import ImproperlyConfigured

    problem = "has no test database; use the transactional_db fixture or a TransactionTestCase that lists it"
    if in_memory:
        problem = f"is in the test's memory; set DATABASES[{alias!r}]['TEST']['NAME'] to a file"
    raise ImproperlyConfigured(f"a test's worker uses only test databases, and the database {alias!r} {problem}")


def main() -> None:
    if importlib.util.find_spec("django"):
        _use_test_databases(json.loads(os.environ[DATABASES]))

    isolation.test_nodes.update(_addresses.normalize_all(os.environ["ORRERY_ADDR"]))
    with isolation.isolate():
        command.main()


if __name__ == "__main__":
    main()
