"""Converts a dispatch or call message into the job that a handler receives."""

from __future__ import annotations

import base64
from datetime import datetime, timezone
from typing import Any, TypeVar

from ...job import Attempt, FailedJob
from ..lease import ms_to_seconds
from .backend import Backend

J = TypeVar("J", bound=Attempt)


def decode_payload(message: dict[str, Any]) -> Any:
    """Returns the payload of a dispatch or call as a JSON value, bytes or None."""
    raw = message.get("payload_bytes")
    return base64.b64decode(raw) if raw else message.get("payload")


def _datetime_from_ms(ms: int | None) -> datetime | None:
    return datetime.fromtimestamp(ms / 1000, timezone.utc) if ms else None


def _failed_job(f: dict[str, Any] | None) -> FailedJob | None:
    return FailedJob(f["id"], f["state"], f.get("error_kind", ""), f.get("error_message", "")) if f else None


def build_job(cls: type[J], d: dict[str, Any], backend: Backend) -> J:
    saved = d.get("checkpoint")
    return cls(
        type=d["type"],
        payload=decode_payload(d),
        id=d.get("job", 0),
        fence=d.get("fence", 0),
        queue=d.get("queue", ""),
        attempt=d.get("attempt", 1),
        max_attempts=d.get("max_attempts", 1),
        snoozed=d.get("snoozed", 0),
        priority=d.get("priority", 0),
        last_checkpoint=base64.b64decode(saved) if saved else None,
        created_at=_datetime_from_ms(d.get("created_at_ms")) or datetime.now(timezone.utc),
        timeout=ms_to_seconds(d.get("timeout_ms")),
        metadata=d.get("metadata") or {},
        tags=d.get("tags") or [],
        correlation_id=d.get("correlation_id", ""),
        traceparent=d.get("traceparent", ""),
        schedule=d.get("schedule", ""),
        tick=_datetime_from_ms(d.get("tick_ms")),
        parent=d.get("parent", 0),
        batch=d.get("batch", 0),
        callback_of=d.get("callback_of", 0),
        failure_of=_failed_job(d.get("failure_of")),
        is_call="job" not in d,
        resources=d.get("resource_ids") or {},
        secrets=d.get("secrets") or {},
        _backend=backend,
    )
