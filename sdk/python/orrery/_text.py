"""Texts as they go to a node: JSON in UTF-8, within bounds."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

# A line of a log that is longer goes on in the next, in bytes.
MAX_LINE = 32 << 10

# How deep JSON may be nested, and how many bytes a payload or result may have.
MAX_DEPTH = 64
MAX_PAYLOAD = 1 << 20

_STRINGS = re.compile(r'"(?:[^"\\]|\\.)*"')
_BRACKETS = re.compile(r"[\[\]{}]")


def encode_json(value: Any) -> bytes:
    """Returns JSON without spaces. Raises ValueError or TypeError for what has no JSON, NaN and
    half characters among it."""
    try:
        return json.dumps(value, ensure_ascii=False, separators=(",", ":"), allow_nan=False).encode()
    except RecursionError:
        raise ValueError("it is nested too deep, or holds itself") from None


def too_deep(text: bytes) -> bool:
    """Reports whether JSON is nested deeper than a node takes."""
    if text.count(b"[") + text.count(b"{") <= MAX_DEPTH:
        return False
    depth = 0
    for bracket in _BRACKETS.findall(_STRINGS.sub("", text.decode())):
        depth += 1 if bracket in "[{" else -1
        if depth > MAX_DEPTH:
            return True
    return False


def to_valid_utf8(text: str) -> str:
    """Returns text without the half characters that UTF-8 can't have."""
    try:
        text.encode()
    except UnicodeEncodeError:
        return text.encode("utf-8", "replace").decode()
    return text


def truncate(text: str, most: int) -> str:
    """Returns text of at most so many bytes, saying what was cut."""
    raw = text.encode("utf-8", "replace")
    if len(raw) <= most:
        return raw.decode()
    said = f"… ({len(raw)} bytes in all)"
    return raw[: most - len(said.encode())].decode("utf-8", "ignore") + said


def split_long_line(line: str) -> Iterator[tuple[str, bool]]:
    """Cuts a line into such as are not too long, and says of each whether the line goes on."""
    raw = to_valid_utf8(line).encode()
    while len(raw) > MAX_LINE:
        piece = raw[:MAX_LINE].decode("utf-8", "ignore")
        yield piece, True
        raw = raw[len(piece.encode()) :]
    yield raw.decode(), False


def split_lines(text: str) -> list[str]:
    """Cuts text into its lines."""
    return [line.removesuffix("\r") for line in text.removesuffix("\n").split("\n")]
