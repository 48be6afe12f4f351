"""Identifies a handler's code, so that a resumed job can detect a deployment."""

from __future__ import annotations

import hashlib
import inspect
from collections.abc import Callable
from pathlib import Path
from typing import Any

_SDK_DIRECTORY = Path(__file__).parents[2]


def build_of(handler: Callable[..., Any]) -> str:
    """Returns a hash of the file that defines the handler, or "" if that is unknown.

    Call it soon after the import, because a deployment may replace the file of a running agent.
    """
    try:
        path = Path(inspect.getfile(inspect.unwrap(handler)))
        return "" if path.is_relative_to(_SDK_DIRECTORY) else hashlib.sha256(path.read_bytes()).hexdigest()[:16]
    except (OSError, TypeError, ValueError):
        return ""
