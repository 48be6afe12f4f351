"""Converts Python values to the forms that the API expects."""

from __future__ import annotations

import base64
import math
from collections.abc import Mapping
from datetime import datetime, timedelta, timezone
from typing import Any

from .. import _ignored
from .._submission_gen import Duration, JobFilter

# The fields of a request that hold a user's value, which must arrive unchanged.
_USER_FIELDS = frozenset({"payload", "input", "form", "data"})


def to_seconds(length: Duration) -> float:
    return length.total_seconds() if isinstance(length, timedelta) else length


def format_duration(length: Duration | str) -> str:
    """Formats a number of seconds or a timedelta as an API duration, rounded up to whole
    milliseconds.

    If `length` is already a string, it is returned unchanged.
    """
    if isinstance(length, str):
        return length
    return f"{math.ceil(round(to_seconds(length) * 1000, 3))}ms"


def format_timestamp(moment: datetime) -> str:
    """Formats a datetime as an RFC 3339 timestamp in UTC. A naive datetime is taken as local
    time.
    """
    return moment.astimezone(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def to_json_value(value: Any) -> Any:
    """Recursively converts timedelta and datetime values to the strings that the API expects."""
    if isinstance(value, timedelta):
        return format_duration(value)
    if isinstance(value, datetime):
        return format_timestamp(value)
    if isinstance(value, Mapping):
        _ignored.check_retry(value.get("retry"))  # in a schedule's template or a batch's callback
        return {name: item if name in _USER_FIELDS else to_json_value(item) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [to_json_value(item) for item in value]
    return value


def json_object(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a request body without the fields that are None."""
    return {name: value for name, value in to_json_value(fields).items() if value is not None}


def payload_fields(payload: Any) -> dict[str, Any]:
    """Returns the field of a request body that holds a JSON or binary payload."""
    if isinstance(payload, (bytes, bytearray, memoryview)):
        return {"payload_bytes": base64.b64encode(payload).decode()}
    return {"payload": payload}


def to_query_value(name: str, value: Any) -> str:
    """Formats a query parameter. Collections become comma-separated strings."""
    if isinstance(value, (list, tuple, set, frozenset)):
        if not value:  # the node would ignore the parameter and match everything
            raise ValueError(f"{name} is empty: list at least one value, or omit it to match all")
        return ",".join(to_query_value(name, item) for item in value)
    if isinstance(value, bool):
        return "true" if value else "false"
    return value if isinstance(value, str) else str(to_json_value(value))


def check_correlation_id(value: object) -> None:
    """Rejects an ID that a search would omit from its filter, and so match every job."""
    if not isinstance(value, str) or not value:
        raise ValueError(f"the correlation ID is {value!r}; pass the string with which the job was submitted")


def filter_query(filter: JobFilter) -> dict[str, Any]:
    """Returns the query parameters for a job filter."""
    query = {name: value for name, value in filter.items() if name != "metadata"}
    return query | {f"meta.{name}": value for name, value in (filter.get("metadata") or {}).items()}
