"""Checks the package's import graph."""

from __future__ import annotations

import ast
import graphlib
from importlib.util import resolve_name
from pathlib import Path

SDK = Path(__file__).resolve().parents[1]
MODULES = {
    ".".join(path.relative_to(SDK).with_suffix("").parts).removesuffix(".__init__"): path
    for path in SDK.glob("orrery/**/*.py")
}


def imported_modules(path: Path) -> set[str]:
    """Returns the modules of this package that a file imports.

    Imports inside functions and under TYPE_CHECKING are included.
    """
    names: set[str] = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            parent = resolve_name("." * node.level + (node.module or ""), ".".join(path.parent.relative_to(SDK).parts))
            names |= {name if (name := f"{parent}.{alias.name}") in MODULES else parent for alias in node.names}
    return names & MODULES.keys()


def test_there_are_no_import_cycles() -> None:
    graph = {name: imported_modules(path) for name, path in MODULES.items()}
    assert "orrery.agent" in graph["orrery"]
    graphlib.TopologicalSorter(graph).prepare()  # raises CycleError, which lists the cycle
