"""Fingerprints the input of a step, so that a replay can name the field that changed.

A digest is a comma-separated list of field=hash pairs. It is stored with the step, so a change to
its format would fail the jobs that are in progress.
"""

from __future__ import annotations

import contextlib
import hashlib
import re
from collections import defaultdict
from collections.abc import Collection, Mapping
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

_MAX_FIELDS = 12
_FIELD_NAME = re.compile(r"[\w .()-]{1,48}", re.ASCII)
_OTHER_FIELDS = "(other fields)"
# Every digest of children has this field. No other SDK puts parentheses in a digest.
COUNT_FIELD = "(count)"
_PRINTABLE_TYPES = frozenset({int, float, bool, type(None), Decimal, UUID, date, datetime, timedelta})


class Digest:
    """Accumulates the values of named fields."""

    def __init__(self) -> None:
        self._hashes: defaultdict[str, Any] = defaultdict(hashlib.sha256)

    def add(self, field: str, value: Any, position: int = 0) -> None:
        """Adds a field of the child at `position`. It skips a value that is not plain data."""
        with contextlib.suppress(TypeError, ValueError, RecursionError):
            text = f"{position}:{_canonical(value)};"
            self._hashes[field].update(text.encode())

    def __str__(self) -> str:
        hashes = {field: self._hashes[field].hexdigest()[:8] for field in sorted(self._hashes)}
        named = [field for field in hashes if _FIELD_NAME.fullmatch(field)][:_MAX_FIELDS]
        pairs = [f"{field}={hashes[field]}" for field in named]
        if others := [pair for pair in hashes.items() if pair[0] not in named]:
            pairs.append(f"{_OTHER_FIELDS}={hashlib.sha256(ascii(others).encode()).hexdigest()[:8]}")
        return ",".join(pairs)


def of_arguments(args: tuple[Any, ...], kwargs: Mapping[str, Any], secrets: Collection[str]) -> str:
    """Returns the digest of a function's arguments. It omits the job's secrets, which may be rotated."""
    digest = Digest()
    positional = {f"argument {number}": value for number, value in enumerate(args, 1)}
    for field, value in {**positional, **kwargs}.items():
        if not (type(value) is str and value in secrets):
            digest.add(field, value)
    return str(digest)


def is_foreign(recorded: str, current: str) -> bool:
    """Reports whether another SDK computed the recorded digest of the children that `current` describes."""
    return bool(recorded) and f"{COUNT_FIELD}=" in current and f"{COUNT_FIELD}=" not in recorded


def difference(recorded: str, current: str) -> str:
    """Lists the fields in which two digests differ. An empty or foreign digest matches any other."""
    if not recorded or not current or recorded == current or is_foreign(recorded, current):
        return ""
    pairs = set(recorded.split(",")) ^ set(current.split(","))
    return ", ".join(sorted({repr(pair.partition("=")[0]) for pair in pairs}))


def _canonical(value: Any) -> str:
    """Returns a text that is the same in every process. Raises TypeError unless the value is plain data."""
    kind = type(value)
    if kind in (str, bytes):
        return ascii(value)
    if kind is float and value.is_integer():  # JSON does not distinguish 1.0 from 1
        return str(int(value))
    if kind in _PRINTABLE_TYPES:
        return str(value)
    if kind in (list, tuple):
        return "[%s]" % ",".join(map(_canonical, value))
    if kind in (dict, set, frozenset):
        return "{%s}" % ",".join(sorted(map(_canonical, value.items() if kind is dict else value)))
    raise TypeError(f"{kind.__name__} is not plain data")
