"""Encodes the requests that carry a user's values, such as a payload, a signal or a run's input."""

from __future__ import annotations

import json
from collections import deque
from typing import Any

from . import _tagged, _text


def encode_request(value: Any) -> bytes:
    """Like encode_json, but also converts the types that a task's arguments can have, such as UUID and models."""
    return _text.encode_json(value, _ENCODER)


def _convert(value: Any) -> Any:
    from . import _codec  # it imports Pydantic, which plain JSON does not need

    if isinstance(value, (set, frozenset)):
        return sorted(_text.decode_json(encode_request(list(value))), key=_codec.sort_key)
    if isinstance(value, deque):
        return _text.decode_json(encode_request(list(value)))
    if _tagged.is_lazy_string(value):
        return str(value)
    return _codec.encode_by_type(value)


_ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), allow_nan=False, default=_convert)
