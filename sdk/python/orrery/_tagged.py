"""Represents common Python values in JSON when no annotation gives their type.

Such a value becomes an object with one key, as in {"$python.date": "2030-01-02"}. A user's
dictionary of the same shape gets one more dollar sign, so it is never mistaken for a tag.
"""

from __future__ import annotations

import base64
import re
import sys
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

from ._text import SCALARS

# The class, formatter and parser of each tag. A datetime is also a date, so it comes first.
_FORMATS: dict[str, tuple[type, Callable[[Any], str], Callable[[str], Any]]] = {
    "$python.uuid": (UUID, str, UUID),
    "$python.decimal": (Decimal, str, Decimal),
    "$python.datetime": (datetime, datetime.isoformat, datetime.fromisoformat),
    "$python.date": (date, date.isoformat, date.fromisoformat),
    "$python.time": (time, time.isoformat, time.fromisoformat),
    "$python.bytes": (bytes, lambda data: base64.b64encode(data).decode(), base64.b64decode),
}
CLASSES = [kind for kind, _, _ in _FORMATS.values()]
_RESERVED_KEY = re.compile(r"\$+python\.")


def tag(value: Any) -> Any:
    """Returns a copy of value with tags. It leaves unsupported values for the JSON encoder to reject."""
    try:
        return _tag(value)
    except RecursionError:
        return value


def _tag(value: Any) -> Any:
    if type(value) in SCALARS:
        return value
    if isinstance(value, (list, tuple)):
        items = [_tag(item) for item in value]
        return items if isinstance(value, list) else tuple(items)
    if isinstance(value, dict):
        if type(value) is not dict and dict(value.items()) != value:  # such as Django's QueryDict
            return value
        if key := _reserved_key(value):
            return {"$" + key: _tag(value[key])}
        return {key: _tag(item) for key, item in value.items()}
    if isinstance(value, time) and value.tzinfo and value.utcoffset() is None:
        return value  # ISO 8601 would drop the named time zone
    for name, (kind, format, _) in _FORMATS.items():
        if isinstance(value, kind):
            return {name: format(value)}
    return str(value) if is_lazy_string(value) else value


def untag(value: Any) -> Any:
    """Reverses tag. Raises ValueError if a tag is unknown or its text is invalid."""
    if isinstance(value, (list, tuple)):
        items = [untag(item) for item in value]
        return items if isinstance(value, list) else tuple(items)
    if not isinstance(value, dict):
        return value
    key = _reserved_key(value)
    if not key:
        return {key: untag(item) for key, item in value.items()}
    if key.startswith("$$"):
        return {key[1:]: untag(value[key])}
    try:
        _, _, parse = _FORMATS[key]
        return parse(str(value[key]))
    except (KeyError, ValueError, ArithmeticError):
        raise ValueError(f"invalid {key!r} value; to send a dictionary with this key, write '${key}'") from None


def _reserved_key(value: dict[Any, Any]) -> str | None:
    key = next(iter(value)) if len(value) == 1 else None
    return key if isinstance(key, str) and _RESERVED_KEY.match(key) else None


def is_lazy_string(value: Any) -> bool:
    """Reports whether value comes from a Django function such as gettext_lazy or reverse_lazy."""
    functional = sys.modules.get("django.utils.functional")
    return functional is not None and isinstance(value, functional.Promise) and value == str(value)
