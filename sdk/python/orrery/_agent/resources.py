"""An agent's named resources, and the allocation of their units to attempts.

See docs/reference/resources.md.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple, NotRequired, TypedDict

_MAX_RESOURCES = 16
_MAX_UNITS = 1_000_000_000
_MAX_IDENTIFIED_UNITS = 1024  # a larger resource is only counted


class ResourceOptions(TypedDict):
    """The long form of an entry in an Agent's `resources`."""

    units: int
    env: NotRequired[str]


class Resource(NamedTuple):
    name: str
    units: int
    env: str  # the variable that lists a job's units, or ""
    ids: tuple[str, ...]  # empty if the units are only counted


def resolve(declared: Mapping[str, int | ResourceOptions]) -> list[Resource]:
    """Validates an agent's resources, and reads their IDs from the environment. Raises TypeError or ValueError."""
    if not isinstance(declared, Mapping):
        raise TypeError(f'resources must be a dict such as {{"gpu": 4}}, not {declared!r}')
    if len(declared) > _MAX_RESOURCES:
        raise ValueError(f"the agent has {len(declared)} resources; the limit is {_MAX_RESOURCES}")

    resources = [_resolve_one(name, options) for name, options in declared.items()]
    names = [resource.env for resource in resources if resource.env]
    if repeated := next((name for name in names if names.count(name) > 1), None):
        raise ValueError(f"two resources have env={repeated}; give each its own variable")
    return resources


def _resolve_one(name: str, declared: int | ResourceOptions) -> Resource:
    if not (isinstance(name, str) and re.fullmatch(r"[a-z][a-z0-9_]{0,62}", name)):
        raise ValueError(f"invalid resource name {name!r}; use up to 63 of a-z, 0-9 and _, starting with a letter")
    options: ResourceOptions = declared if isinstance(declared, dict) else {"units": declared}
    if unknown := options.keys() - {"units", "env"}:
        raise ValueError(f"resource {name} has the unknown option {min(unknown)!r}; the options are units and env")

    units, env = options.get("units"), options.get("env", "")
    if type(units) is not int or not 0 <= units <= _MAX_UNITS:
        raise ValueError(f"resource {name} has {units!r} units; use an integer from 0 to {_MAX_UNITS}")
    if not (isinstance(env, str) and re.fullmatch(r"([A-Za-z_][A-Za-z0-9_]*)?", env)):
        raise ValueError(f"resource {name} has env={env!r}; use a variable's name, such as CUDA_VISIBLE_DEVICES")
    return Resource(name, units, env, _unit_ids(name, units, env))


def _unit_ids(name: str, units: int, env: str) -> tuple[str, ...]:
    if units > _MAX_IDENTIFIED_UNITS:
        if env:
            raise ValueError(f"resource {name} has {units} units, but env can list only {_MAX_IDENTIFIED_UNITS}")
        return ()
    if env not in os.environ:
        return tuple(map(str, range(units)))

    ids = tuple(filter(None, map(str.strip, os.environ[env].split(","))))
    if len(ids) < units:
        raise ValueError(
            f"resource {name} has {units} units, but the agent's {env}={os.environ[env]!r} lists {len(ids)}; "
            "lower the number, or change or unset the variable"
        )
    return ids[:units]


def variables(resources: Sequence[Resource], held: Mapping[str, Sequence[str]]) -> dict[str, str]:
    """Returns the environment of a process that holds the given IDs. The other resources' variables are empty."""
    return {resource.env: ",".join(held.get(resource.name, ())) for resource in resources if resource.env}


def numbered(needs: Mapping[str, int]) -> dict[str, list[str]]:
    """Returns the IDs that a job would receive from an idle agent that has just enough units."""
    return {name: list(_unit_ids(name, units, "")) for name, units in needs.items() if units}


class Allocator:
    """Tracks the units that running attempts hold."""

    def __init__(self, resources: Sequence[Resource]) -> None:
        self._ids = {resource.name: resource.ids for resource in resources}
        self._free = {resource.name: resource.units for resource in resources}
        # The holder of each unit, by position, because an ID may be listed twice.
        self._holders: dict[str, list[object]] = {resource.name: [None] * len(resource.ids) for resource in resources}

    def fits(self, needs: Mapping[str, int]) -> bool:
        """Reports whether the units are free. A lost attempt can still hold units that the leader counts as free."""
        return not needs or all(units <= self._free.get(name, 0) for name, units in needs.items())

    def acquire(self, holder: object, needs: Mapping[str, int]) -> dict[str, list[str]]:
        """Takes the first free units, which must fit, and returns their IDs."""
        held = {}
        for name, units in needs.items():
            self._free[name] -= units
            holders = self._holders[name]
            positions = [position for position, other in enumerate(holders) if other is None][:units]
            for position in positions:
                holders[position] = holder
            held[name] = [self._ids[name][position] for position in positions]
        return held

    def release(self, holder: object, needs: Mapping[str, int]) -> None:
        for name, units in needs.items():
            self._free[name] += units
            self._holders[name] = [None if other is holder else other for other in self._holders[name]]
