"""Converts a step's result to and from JSON according to its declared type."""

from __future__ import annotations

import contextlib
import functools
import inspect
from annotationlib import Format, get_annotations
from typing import Any

from ... import _tagged, _text

# Wraps a result that did not fit its type, so that a replay neither coerces nor rejects it.
_UNTYPED = "$python.untyped"


class ReturnType:
    """The type of a step's result. Without one, the result is plain JSON with tags.

    A replay decodes the result with the type that the step has then, as a worker does with a task's arguments.
    """

    def __init__(self, function: Any, declared: Any = None) -> None:
        self._function = _unwrap(function)
        self._declared = declared
        self._annotation = declared or get_annotations(self._function, format=Format.FORWARDREF).get("return")
        self.mismatch = ""  # why encode() could not use the type

    def encode(self, value: Any) -> Any:
        if self._annotation is None:
            self.mismatch = "declare its type with a return annotation or Step(returns=...)"
        if self._is_plain(value):
            return _tagged.tag(value)

        try:
            return self._codec().encode({"result": value})["result"]
        except Exception as exc:  # an annotation may be undefined, and a type's validators may raise anything
            self.mismatch = str(exc)
            return {_UNTYPED: _tagged.tag(value)}

    def decode(self, recorded: Any) -> Any:
        """Restores a result. It raises if a deployment has changed the type so that the result no longer fits."""
        if isinstance(recorded, dict) and recorded.keys() == {_UNTYPED}:
            return _tagged.untag(recorded[_UNTYPED])
        if self._is_plain(recorded):
            return _tagged.untag(recorded)

        codec = self._codec()
        try:
            return codec.decode({"result": recorded})["result"]
        except TypeError:
            # A result that was recorded before the step had a type may contain tags.
            with contextlib.suppress(TypeError):
                return codec.decode(codec.encode({"result": _tagged.untag(recorded)}))["result"]
            raise

    def _is_plain(self, value: Any) -> bool:
        """Reports whether value needs no codec, which would import Pydantic."""
        kind = type(value)
        return self._annotation in (None, "None") or (
            kind in _text.SCALARS and self._annotation in (kind, kind.__name__)
        )

    def _codec(self) -> Any:
        from ..._codec import resolve_annotation

        return _build_codec(self._declared or resolve_annotation(self._function, "return"))


def _unwrap(function: Any) -> Any:
    while isinstance(function, functools.partial):
        function = function.func
    function = inspect.unwrap(function)
    return function if inspect.isroutine(function) else function.__call__


@functools.lru_cache(maxsize=256)
def _build_codec(annotation: Any) -> Any:
    from ..._codec import ObjectCodec

    return ObjectCodec({"result": annotation})
