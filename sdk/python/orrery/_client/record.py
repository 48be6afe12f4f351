"""The base classes of response records."""

from __future__ import annotations

import base64
import functools
import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Union, get_args, get_origin, get_type_hints

from ..errors import NotFound

_UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}


class Record:
    """An object in an API response, with read-only, typed attributes.

    Timestamps are datetimes in UTC, durations are timedeltas, and nested objects are records.
    If the response omits a field, the attribute is False for a flag, empty for a list or
    dictionary, and otherwise None. A name that is a Python keyword gets an underscore: `from_`.

    `record["name"]` and to_json() return the JSON as the node sent it, including fields that are
    newer than this SDK. Records can be compared, copied and pickled.
    """

    _json: dict[str, Any]

    def __init__(self, json: Mapping[str, Any]) -> None:
        vars(self)["_json"] = dict(json)

    def to_json(self) -> dict[str, Any]:
        """Returns the record as a dictionary that json.dumps accepts."""
        return dict(self._json)

    def __getitem__(self, name: str) -> Any:
        return self._json[name]

    def __contains__(self, name: str) -> bool:
        return name in self._json

    __iter__ = None  # otherwise, Python would iterate by passing integers to __getitem__

    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and other._json == self._json

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._json!r})"

    def __dir__(self) -> set[str]:
        return {*super().__dir__(), *get_type_hints(type(self))}

    if not TYPE_CHECKING:  # a type checker that sees these methods accepts misspelled attributes

        def __getattr__(self, name):
            """Decodes an attribute on first use. Most callers read only a few."""
            if name.startswith("_") or (kind := _attribute_types(type(self)).get(name)) is None:
                raise AttributeError(f"{type(self).__name__} has no attribute {name!r}")
            if kind is Any and (encoded := self._json.get(f"{name}_bytes")):
                value = base64.b64decode(encoded)
            else:
                value = _decode(kind, self._json.get(name.removesuffix("_")))
            return vars(self).setdefault(name, value)

        def __setattr__(self, name, value):
            raise AttributeError(f"cannot set {name!r}: {type(self).__name__} is read-only")


@functools.cache
def _attribute_types(record: type) -> dict[str, Any]:
    return get_type_hints(record)


def _decode(kind: Any, value: Any) -> Any:
    """Converts a JSON value to the annotated type."""
    origin, arguments = get_origin(kind), get_args(kind)
    if origin is list:
        return [_decode(arguments[0], item) for item in value or ()]
    if origin is dict:
        return {key: _decode(arguments[1], item) for key, item in (value or {}).items()}
    if value is None:
        return False if kind is bool else None
    if origin is Union:  # always T | None
        return _decode(arguments[0], value)
    if kind is datetime:
        return datetime.fromisoformat(value)
    if kind is timedelta:
        return timedelta(
            seconds=sum(float(n) * _UNIT_SECONDS[unit] for n, unit in re.findall(r"([\d.]+)([a-z]+)", value))
        )
    return kind(value) if isinstance(kind, type) and issubclass(kind, Record) else value


class Waitable(Record):
    """A record of something that runs and then ends."""

    @property
    def ended(self) -> bool:
        """Whether the state is final."""
        return self["state"] in ("completed", "succeeded", "failed", "timed_out", "cancelled", "expired")


def discarded_result(id: object, reason: str) -> NotFound:
    return NotFound(f"job {id} completed, but its result was discarded: {reason}", code="result_discarded")


class RunBase(Waitable):
    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if name == "output" and self._json.get("output_omitted") and self.ended:
                raise NotFound(f"run {self['id']} completed, but its output was discarded", code="result_discarded")
            return super().__getattr__(name)


class JobBase(Waitable):
    @property
    def completed(self) -> bool:
        """Whether the job finished successfully."""
        return bool(self["state"] == "completed")

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if name in ("result", "result_bytes") and self._json.get("result_discarded"):
                raise discarded_result(self["id"], self._json.get("warning", ""))
            if name in ("result", "result_bytes") and self._json.get("trimmed"):
                raise NotFound(
                    f"job {self['id']} completed, but its result was removed to limit the size of the database",
                    code="job_trimmed",
                    hint="to keep finished jobs longer, raise the retention_size setting",
                )
            return super().__getattr__(name)
