"""Checks that the installed orrery package declares every package that it imports.

Running the SDK is not enough: an import may be inside a rarely used function, or may succeed only
because another dependency requires the same package.
"""

import ast
import re
import sys
from collections.abc import Iterator
from importlib import metadata

# The undeclared packages that a file or directory may import.
EXEMPT = {
    # The application supplies these.
    "orrery/_celery/": {"amqp", "billiard", "celery", "kombu"},
    "orrery/_tasks/reloader.py": {"watchfiles"},
    "orrery/_test_worker.py": {"django"},
    "orrery/celery.py": {"celery", "kombu"},
    "orrery/django/": {"asgiref", "django"},
    "orrery/opentelemetry.py": {"opentelemetry"},
    "orrery/outbox.py": {"sqlalchemy"},
    "orrery/pytest_plugin.py": {"pytest"},
    # Each release of pydantic pins its own core.
    "orrery/testing/_children.py": {"pydantic_core"},
}


def imported_packages(source: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name.partition(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and node.level == 0:
            yield node.module.partition(".")[0]


def problems(wheel: metadata.Distribution) -> Iterator[str]:
    declared = {
        re.split(r"[^\w-]", line)[0].replace("-", "_") for line in wheel.requires or [] if "extra ==" not in line
    }
    for file in wheel.files or []:
        if file.suffix != ".py":
            continue
        allowed = declared.union({"orrery"}, *(names for path, names in EXEMPT.items() if file.is_relative_to(path)))
        for name in sorted(set(imported_packages(file.read_text())) - allowed - sys.stdlib_module_names):
            yield f"{file} imports {name}; add it to the dependencies in sdk/python/pyproject.toml"


if __name__ == "__main__":
    sys.exit("\n".join(problems(metadata.distribution("orrery-io"))) or None)
