"""Warns of options that have no effect where they are used, but are valid elsewhere."""

from __future__ import annotations

import functools
import logging
from collections.abc import Iterable

_MAX_REMEMBERED = 1024  # warnings


def warn(options: Iterable[str], explanation: str) -> None:
    """Logs "ignoring OPTIONS EXPLANATION" once in each process. It logs nothing if there are no options."""
    if names := ", ".join(options):
        _log_once(f"ignoring {names} {explanation}")


@functools.lru_cache(_MAX_REMEMBERED)
def _log_once(message: str) -> None:
    logging.getLogger("orrery.options").warning("%s", message)
