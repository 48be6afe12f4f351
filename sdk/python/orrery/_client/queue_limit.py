"""The arguments of set_queue_limit()."""

from __future__ import annotations

from typing import Any, NotRequired, TypedDict

from .._submission_gen import Duration
from .values import format_duration


class QueueRate(TypedDict):
    n: int
    """The number of jobs that may start in each period."""
    per: Duration | str
    """The length of the period."""
    burst: NotRequired[int]
    """The number of jobs that may start together after an idle period."""


class QueueLimitChange(TypedDict, total=False):
    concurrency: int | None
    rate: QueueRate | None
    weight: int | None


def queue_limit_patch(change: QueueLimitChange) -> dict[str, Any]:
    """Returns a change as a JSON merge patch."""
    patch: dict[str, Any] = dict(change)
    if rate := change.get("rate"):
        # A merge patch that omits the burst would keep the old one.
        patch["rate"] = {"burst": None, **rate, "per": format_duration(rate["per"])}
    return patch
