"""Converts a step's result to and from JSON according to its declared type."""

from __future__ import annotations

import functools
import inspect
from typing import Any

from ... import _tagged

# Wraps a result that only its declared type can restore. A replay must not return its JSON instead.
KEY = "$python.typed"


class ReturnType:
    """The type of a step's result. If it is unknown or does not fit, the result is plain JSON with tags."""

    def __init__(self, function: Any, declared: Any = None) -> None:
        self._function = function
        self._declared = declared
        self.mismatch = ""  # why encode() could not use the type

    def encode(self, value: Any) -> Any:
        try:
            if not _tagged.is_exact(value):
                return {KEY: self._codec().encode({"result": value})["result"]}
        except Exception as exc:  # an annotation may be undefined, and a type's validators may raise anything
            self.mismatch = str(exc)
        return _tagged.tag(value)

    def decode(self, recorded: Any) -> Any:
        """Restores a result. It raises if a deployment has changed the type so that the result no longer fits."""
        if isinstance(recorded, dict) and recorded.keys() == {KEY}:
            return self._codec().decode({"result": recorded[KEY]})["result"]
        return _tagged.untag(recorded)

    def _codec(self) -> Any:
        return _build_codec(self._declared or _return_annotation(self._function))


def _return_annotation(function: Any) -> Any:
    while isinstance(function, functools.partial):
        function = function.func
    function = inspect.unwrap(function)
    if not inspect.isroutine(function):
        function = function.__call__
    if "return" not in getattr(function, "__annotations__", {}):
        raise TypeError("declare its type with a return annotation or Step(returns=...)")

    from ..._codec import resolve_annotation

    return resolve_annotation(function, "return")


@functools.lru_cache(maxsize=256)
def _build_codec(annotation: Any) -> Any:
    from ..._codec import ObjectCodec

    return ObjectCodec({"result": annotation})
