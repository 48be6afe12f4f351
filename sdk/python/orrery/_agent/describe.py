"""Names handlers, and formats exceptions within the protocol's size limits."""

from __future__ import annotations

import traceback
from typing import Any

from .. import _text

# Size limits for the fields of an error, in bytes.
MAX_MESSAGE = 8 << 10
_MAX_STACK = 32 << 10

# Logged instead of the error message of a job that has secrets. Only nodes can mask a secret in all its encodings.
HIDDEN_MESSAGE = "*** (may contain a secret; see `orrery job show`)"


def message(error: BaseException) -> str:
    """Returns an exception's message, or its class name if it has no readable message."""
    try:
        return _text.truncate(str(error) or type(error).__name__, MAX_MESSAGE)
    except BaseException as exc:
        return f"the message of {type(error).__name__} cannot be read: str() raised {type(exc).__name__}"


def stack(error: BaseException) -> str:
    """Formats the traceback of an exception."""
    return truncate_stack("".join(_text.truncate(part, MAX_MESSAGE) for part in traceback.format_exception(error)))


def truncate_stack(text: str) -> str:
    """Keeps only the end of a long traceback, because the end shows where the error was raised."""
    return text.encode(errors="backslashreplace")[-_MAX_STACK:].decode("utf-8", "ignore")


def handler(message: dict[str, Any]) -> str:
    """Names the handler that runs a dispatch or call."""
    job = message.get("job")
    return f"the {message['type']} handler" + (f" for job {job}" if job else "")
