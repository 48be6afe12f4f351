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

# Pairs of options that a job cannot have together.
_ALTERNATIVES = (
    {"delay", "run_at"},
    {"expires_in", "expires_at"},
    {"fairness_key", "fairness_key_from"},
    {"ordering_key", "ordering_key_from"},
)


def turned_off(options: Mapping[str, Any]) -> set[str]:
    """Returns the options that `without` lists, with both forms of the ordering key."""
    listed = options.get("without") or ()
    if isinstance(listed, str):
        raise TypeError(f"without takes a list of options; write without=[{listed!r}]")
    names = {NAMES.get(name) for name in listed}
    return {option for option, name in NAMES.items() if name in names}


def removed(options: Iterable[str], body: Mapping[str, Any]) -> list[str]:
    """Returns the names to add to a request's `without`, so that the node restores none of a task's options."""
    names = {NAMES[option] for option in (NAMES.keys() & options) - turned_off(body)}
    return sorted(name for name in names if body.keys().isdisjoint(_REPLACEMENTS[name]))


def override(options: Mapping[str, Any], overrides: Mapping[str, Any]) -> Any:
    """Merges two sets of job options. It drops an inherited option if the overrides list it or set its alternative."""
    given = {name for name, value in overrides.items() if value is not None}
    dropped = turned_off(overrides).union(*(pair for pair in _ALTERNATIVES if pair & given))
    merged = {**{name: value for name, value in options.items() if name not in dropped}, **overrides}
    if options.get("resources") and isinstance(overrides.get("resources"), Mapping):
        merged["resources"] = {**options["resources"], **overrides["resources"]}
    return merged
