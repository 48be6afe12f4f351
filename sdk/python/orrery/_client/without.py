"""The options that a job takes from its task unless it lists them in `without`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

_DEDUPLICATION = ("unique", "debounce", "collect")

# The name in `without` for each option that it can remove.
NAMES = {
    "unique": "unique",
    "debounce": "debounce",
    "collect": "collect",
    "ordering_key": "ordering_key",
    "ordering_key_from": "ordering_key",
    "delay": "delay",
}

# A job that has any of these fields does not take the named option from its task.
_REPLACEMENTS = {
    **dict.fromkeys(_DEDUPLICATION, _DEDUPLICATION),
    "ordering_key": ("ordering_key", "ordering_key_from"),
    "delay": ("delay", "run_at"),
}


def removed(options: Iterable[str], body: Mapping[str, Any]) -> list[str]:
    """Returns the names to add to a request's `without`, so that the node restores none of a task's options."""
    names = {NAMES[option] for option in options if option in NAMES} - {*body.get("without", ())}
    return sorted(name for name in names if body.keys().isdisjoint(_REPLACEMENTS[name]))


def override(options: Mapping[str, Any], overrides: Mapping[str, Any]) -> Any:
    """Merges two sets of job options, and drops the inherited ones that `without` lists."""
    without = overrides.get("without") or ()
    dropped = {option for option, name in NAMES.items() if name in without}
    return {**{name: value for name, value in options.items() if name not in dropped}, **overrides}
