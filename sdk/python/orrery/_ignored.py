"""Warns of options that have no effect where they are used, but are valid elsewhere."""

from __future__ import annotations

import functools
import logging
from collections.abc import Iterable, Mapping

_MAX_REMEMBERED = 1024  # warnings

_UNUSED_RETRY_FIELDS = {
    "linear": ("multiplier",),
    "fixed": ("multiplier", "max"),
    "list": ("multiplier", "max", "initial"),
}


def warn(options: Iterable[str], explanation: str) -> None:
    """Logs "ignoring OPTIONS EXPLANATION" once in each process. It logs nothing if there are no options."""
    if names := ", ".join(options):
        _log_once(f"ignoring {names} {explanation}")


def check_retry(policy: object) -> None:
    """Warns of the fields that a retry policy's backoff does not use. The node accepts them."""
    if isinstance(policy, Mapping):
        backoff = str(policy.get("backoff"))
        warn(filter(policy.get, _UNUSED_RETRY_FIELDS.get(backoff, ())), f"in a retry policy with {backoff} backoff")


@functools.lru_cache(_MAX_REMEMBERED)
def _log_once(message: str) -> None:
    logging.getLogger("orrery.options").warning("%s", message)
