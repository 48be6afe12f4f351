"""Converts a step's result to and from JSON according to its declared type."""

from __future__ import annotations

import contextlib
import functools
import inspect
from typing import Any

from ... import _tagged, _text

# Wraps a result that did not fit its type, if decoding would otherwise coerce it, as from "5" to 5.
_UNTYPED = "$python.untyped"
# These annotations, or their names, need no conversion.
_PLAIN = (None, "None", *_text.SCALARS, *(kind.__name__ for kind in _text.SCALARS))


class ReturnType:
    """The type of a step's result. If it is unknown or does not fit, the result is plain JSON with tags."""

    def __init__(self, function: Any, declared: Any = None) -> None:
        self._codec: Any = None
        with contextlib.suppress(Exception):  # an annotation may be undefined, or a type that Pydantic rejects
            if annotation := declared or _return_annotation(function):
                self._codec = _build_codec(annotation)

    def encode(self, value: Any) -> Any:
        if self._codec is None:
            return _tagged.tag(value)
        with contextlib.suppress(Exception):  # the type's own validators may raise anything
            return self._codec.encode({"result": value})["result"]

        plain = _tagged.tag(value)
        with contextlib.suppress(Exception):
            self._codec.decode({"result": plain})
            return {_UNTYPED: plain}
        return plain

    def decode(self, recorded: Any) -> Any:
        if isinstance(recorded, dict) and recorded.keys() == {_UNTYPED}:
            return _tagged.untag(recorded[_UNTYPED])
        if self._codec is not None:
            with contextlib.suppress(Exception):
                return self._codec.decode({"result": recorded})["result"]
        return _tagged.untag(recorded)


def _return_annotation(function: Any) -> Any:
    while isinstance(function, functools.partial):
        function = function.func
    function = inspect.unwrap(function)
    if not inspect.isroutine(function):
        function = function.__call__
    if getattr(function, "__annotations__", {}).get("return") in _PLAIN:
        return None

    from ..._codec import resolve_annotation

    return resolve_annotation(function, "return")


@functools.lru_cache(maxsize=256)
def _build_codec(annotation: Any) -> Any:
    from ..._codec import ObjectCodec

    return ObjectCodec({"result": annotation})
