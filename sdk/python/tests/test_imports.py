"""Checks the package's import graph."""

from __future__ import annotations

import ast
import graphlib
import subprocess
import sys
from importlib.util import resolve_name
from pathlib import Path

SDK = Path(__file__).resolve().parents[1]
MODULES = {
    ".".join(path.relative_to(SDK).with_suffix("").parts).removesuffix(".__init__"): path
    for path in SDK.glob("orrery/**/*.py")
}


def imported_modules(path: Path) -> set[str]:
    """Returns the modules of this package that a file imports.

    Imports inside functions and under TYPE_CHECKING are included, and so is import_module() with a literal.
    """
    names: set[str] = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            parent = resolve_name("." * node.level + (node.module or ""), ".".join(path.parent.relative_to(SDK).parts))
            names |= {name if (name := f"{parent}.{alias.name}") in MODULES else parent for alias in node.names}
        elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith(("import_module", "__import__")):
            names |= {str(argument.value) for argument in node.args if isinstance(argument, ast.Constant)}
    return names & MODULES.keys()


def test_there_are_no_import_cycles() -> None:
    graph = {name: imported_modules(path) for name, path in MODULES.items()}
    assert "orrery.agent" in graph["orrery"]
    graphlib.TopologicalSorter(graph).prepare()  # raises CycleError, which lists the cycle


def test_tasks_do_not_import_the_django_integration() -> None:
    for path in SDK.glob("orrery/_tasks/*.py"):
        assert not [name for name in imported_modules(path) if name.startswith("orrery.django")], path


OWN_APP = """
import sys, django.conf, django.db.transaction, orrery.testing
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
app = orrery.App()
task = app.task(name="own")(lambda: None)
assert "orrery.django" not in sys.modules
with orrery.testing.JobRecorder(app) as jobs:
    with django.db.transaction.atomic():
        task.enqueue()
        assert not jobs.enqueued
    assert len(jobs.enqueued) == 1
"""


def test_own_app_waits_for_a_commit_without_importing_the_integration() -> None:
    subprocess.run([sys.executable, "-c", OWN_APP], cwd=SDK, check=True, timeout=60)
