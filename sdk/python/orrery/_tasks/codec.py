"""Converts a task's arguments and result to and from JSON, according to its type annotations.

Only this module and compare.py import Pydantic. They are loaded when a task is first used.
"""

from __future__ import annotations

import inspect
import json
import typing
from collections.abc import Callable, Collection, Mapping
from inspect import Parameter
from types import GenericAlias
from typing import Any

from pydantic import BaseModel, ConfigDict, PydanticSchemaGenerationError, RootModel, TypeAdapter, ValidationError
from typing_extensions import TypedDict

from .. import _text
from . import compare

_CONFIG = ConfigDict(ser_json_bytes="base64", val_json_bytes="base64", ser_json_inf_nan="constants")
_VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
_MAX_REPORTED_ERRORS = 5


class TaskCodec:
    """The JSON format of one function. Its methods raise TypeError for values that do not fit."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._signature = inspect.signature(function)
        parameters = self._signature.parameters.values()
        self._required = {p.name for p in parameters if p.default is p.empty and p.kind not in _VARIADIC}
        self._all_keywords = all(p.kind in (p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY) for p in parameters)
        try:
            hints = typing.get_type_hints(function, include_extras=True)
            self._arguments = _ObjectCodec({p.name: _field_type(p, hints.get(p.name, Any)) for p in parameters})
            result = hints.get("return", Any)
            self._result = _ObjectCodec({"result": None if result is typing.NoReturn else result})
        except NameError as exc:
            raise TypeError(f"{exc.name!r} is undefined; import it at module level, outside TYPE_CHECKING") from None
        except PydanticSchemaGenerationError as exc:
            problem = exc.message.partition(". Set ")[0]  # Pydantic's advice does not apply to JSON
            raise TypeError(f"{problem}; use an ID, a dataclass or a Pydantic model instead") from None

    def encode_arguments(self, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> dict[str, Any]:
        """Returns the payload for a call. It shares no mutable objects with the arguments."""
        return self._arguments.encode(self._signature.bind(*args, **kwargs).arguments)

    def explicit_arguments(self, args: tuple[Any, ...], kwargs: Mapping[str, Any], payload: dict[str, Any]) -> Any:
        """Returns a call's payload without the defaults of Pydantic models, or None if it has none."""
        if all(type(value) in _text.SCALARS for value in payload.values()):
            return None
        explicit = _without_defaults(self._signature.bind(*args, **kwargs).arguments, payload)
        return None if explicit == payload else explicit

    def decode_arguments(self, payload: Any) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Returns the positional and keyword arguments in a payload."""
        if payload is None:
            payload = {}
        if not isinstance(payload, dict):
            raise TypeError(f"expected a JSON object keyed by parameter name, got {type(payload).__name__}")
        if unknown := payload.keys() - self._signature.parameters.keys():
            raise TypeError(f"unknown arguments {sorted(unknown)}; the parameters are {[*self._signature.parameters]}")
        if missing := self._required - payload.keys():
            raise TypeError(f"missing arguments {sorted(missing)}")
        values = self._arguments.decode(payload)
        if self._all_keywords:
            return (), values
        bound = self._signature.bind_partial()
        bound.arguments.update(values)
        bound.apply_defaults()
        return bound.args, bound.kwargs

    def encode_result(self, value: Any) -> Any:
        if inspect.iscoroutine(value):
            value.close()
            raise TypeError("a coroutine was never awaited; await it, and use async def in the task and its decorators")
        return self._result.encode({"result": value})["result"]

    def decode_result(self, value: Any) -> Any:
        return self._result.decode({"result": value})["result"]


def _field_type(parameter: Parameter, annotation: Any) -> Any:
    if annotation is Any or parameter.kind not in _VARIADIC:
        return annotation
    if parameter.kind is Parameter.VAR_POSITIONAL:
        return GenericAlias(tuple, (annotation, ...))
    return GenericAlias(dict, (str, annotation))


class _ObjectCodec:
    """Converts a dictionary whose keys are optional and whose values have the given types."""

    def __init__(self, types: dict[str, Any]) -> None:
        fields = TypedDict("fields", types, total=False)  # type: ignore[misc]
        # Serializers ignore a TypedDict's own configuration, and TypeAdapter accepts none for a
        # bare TypedDict. The union lets one configuration apply in both directions.
        self._adapter: TypeAdapter[Any] = TypeAdapter(typing.cast(Any, fields | None), config=_CONFIG)
        self._adapter.rebuild()  # raises NameError if a nested annotation is undefined
        self._types = types

    def _are_plain(self, values: dict[str, Any]) -> bool:
        """Reports whether each value is a JSON scalar of exactly its annotated type, and so needs no conversion."""
        return all(type(value) is self._types[name] and type(value) in _text.SCALARS for name, value in values.items())

    def encode(self, values: dict[str, Any]) -> dict[str, Any]:
        try:
            if self._are_plain(values):
                return self.decode(values)  # rejects NaN and lone surrogates
            validated = self._adapter.validate_python(values, strict=True, by_name=True)
            encoded: dict[str, Any] = self._adapter.dump_python(
                values, mode="json", by_alias=False, round_trip=True, warnings="error"
            )
            # Decode the values too, so that the sender gets the error instead of the receiver.
            decoded = self.decode(encoded)
            for name, value in values.items():
                compare.check_validation(name, value, validated[name])
                compare.check_equal(name, validated[name], decoded.get(name))
        except ValueError as exc:
            raise TypeError(_describe(exc)) from None
        _sort_sets(values, encoded)
        return encoded

    def decode(self, encoded: dict[str, Any]) -> dict[str, Any]:
        try:
            text = _text.encode_json(encoded)
            if self._are_plain(encoded):
                return encoded
            # Strict models accept strings for types such as datetime only in JSON mode.
            values: dict[str, Any] = self._adapter.validate_json(text, by_name=True)
        except ValueError as exc:
            raise TypeError(_describe(exc)) from None
        return values


def _without_defaults(value: Any, encoded: Any) -> Any:
    if isinstance(encoded, list) and isinstance(value, (list, tuple)):
        return list(map(_without_defaults, value, encoded))
    if not isinstance(encoded, dict):
        return encoded
    unset = type(value).model_fields.keys() - value.model_fields_set if isinstance(value, BaseModel) else set()
    fields = value if isinstance(value, Mapping) else compare.fields(value) or {}
    return {name: _without_defaults(fields.get(name), item) for name, item in encoded.items() if name not in unset}


def _sort_sets(value: Any, encoded: Any) -> None:
    """Sorts, in place, the arrays in encoded that represent sets in value.

    A set's iteration order differs between processes, but idempotency keys and unique jobs need
    equal arguments to produce equal payloads.
    """
    if not isinstance(encoded, (list, dict)):
        return
    if isinstance(value, RootModel):
        _sort_sets(value.root, encoded)
    elif isinstance(encoded, list):
        if isinstance(value, Collection):
            for pair in zip(value, encoded):
                _sort_sets(*pair)
        if isinstance(value, (set, frozenset)):
            encoded.sort(key=lambda item: json.dumps(item, sort_keys=True))
    elif isinstance(value, Mapping):
        # Keys that are not strings change in JSON, but keep their positions.
        for (key, item), same_position in zip(value.items(), encoded.values()):
            _sort_sets(item, encoded.get(key, same_position))
    else:
        for name, item in (compare.fields(value) or {}).items():
            _sort_sets(item, encoded.get(name))


def _describe(error: ValueError) -> str:
    if isinstance(error, UnicodeDecodeError):
        return f'{error}; for binary data in a Pydantic model, set its ser_json_bytes and val_json_bytes to "base64"'
    if not isinstance(error, ValidationError):
        return str(error)
    return "; ".join(
        f"{'.'.join(map(str, item['loc']))}: {item['msg']} (got {type(item['input']).__name__})"
        for item in error.errors(include_url=False)[:_MAX_REPORTED_ERRORS]
    )
