"""Checks that a task's argument or result is unchanged after it has been encoded and decoded."""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Iterator
from datetime import datetime, time
from typing import Any

from pydantic import AliasChoices, AliasPath, BaseModel, RootModel, Secret, SecretBytes, SecretStr

from ._text import SCALARS


def check_equal(path: str, sent: Any, received: Any) -> None:
    """Raises TypeError for the first difference. A tuple may arrive as a list."""
    if type(sent) in SCALARS and sent == received:
        return
    parts = _matching_parts(sent, received)
    if parts is None:
        if not _equal(sent, received):
            raise TypeError(f"{path}: {_describe(sent, received)}")
        return
    before, after = parts
    for key, item in before.items():
        if isinstance(key, datetime) and key not in after:
            key = datetime.fromisoformat(key.isoformat())  # == is false in the hour when clocks change
        if key not in after:
            raise TypeError(f"{path}: the key {key!r} would not arrive unchanged; annotate its type or use a str")
        check_equal(f"{path}.{key}", item, after[key])


def check_validation(path: str, given: Any, validated: Any) -> None:
    """Raises TypeError if validation lost data or converted a value. Validators may normalize a value."""
    if isinstance(given, int) and isinstance(validated, float) and float(given) != given:
        raise TypeError(f"{path}: the integer would be rounded to a float; annotate it as int")
    if isinstance(given, (set, frozenset, dict)) and type(validated) is type(given):
        for member in given:
            if member not in validated:
                _check_rounding(path, member)
    if given is validated:
        return
    parts = _matching_parts(given, validated)
    if parts is None:
        if not _may_differ(given, validated):
            check_equal(path, given, validated)
        return
    before, after = parts
    for key, item in before.items():
        if key not in after and len(after) < len(before):
            raise TypeError(f"{path}: the key {key!r} would be dropped; remove it or add it to the annotation")
        if item is not after.get(key):
            check_validation(f"{path}.{key}", item, after.get(key))


def check_known_fields(path: str, encoded: Any, decoded: Any) -> None:
    """Raises TypeError if a model dropped a field only because that is Pydantic's default."""
    if isinstance(decoded, RootModel):
        check_known_fields(path, encoded, decoded.root)
    elif isinstance(encoded, list) and isinstance(decoded, (list, tuple, deque)):
        for index, pair in enumerate(zip(encoded, decoded)):
            check_known_fields(f"{path}.{index}", *pair)
    elif isinstance(encoded, dict) and isinstance(decoded, dict):
        # Keys that are not strings change in JSON, but keep their positions.
        for (key, item), same_position in zip(decoded.items(), encoded.values()):
            check_known_fields(f"{path}.{key}", encoded.get(key, same_position), item)
    elif isinstance(encoded, dict):
        if unknown := _unknown_fields(type(decoded), encoded):
            fix = f'add them to {type(decoded).__name__}, or set its extra="ignore"'
            raise TypeError(f"{path}: unknown fields {sorted(unknown)}; {fix}")
        for name, item in (fields(decoded) or {}).items():
            check_known_fields(f"{path}.{name}", encoded.get(name), item)


def _unknown_fields(model: Any, encoded: dict[str, Any]) -> set[str]:
    config = getattr(model, "model_config", getattr(model, "__pydantic_config__", {}))
    if not hasattr(model, "__pydantic_fields__") or config.get("extra"):
        return set()
    hooks = model.__pydantic_decorators__
    if hooks.model_serializers or any(hook.info.mode != "after" for hook in hooks.model_validators.values()):
        return set()  # the model defines its own format
    known = {*model.__pydantic_fields__, *hooks.computed_fields}
    for field in model.__pydantic_fields__.values():
        alias = field.validation_alias
        for choice in alias.choices if isinstance(alias, AliasChoices) else [alias]:
            known.add(choice.path[0] if isinstance(choice, AliasPath) else choice)
    return encoded.keys() - known


def _check_rounding(path: str, key: Any) -> None:
    """Raises TypeError if a key or set member contains an integer that a float cannot hold."""
    if isinstance(key, int):
        check_validation(path, key, float(key))
    elif isinstance(key, (tuple, frozenset)):
        for item in key:
            _check_rounding(path, item)


def _may_differ(given: Any, validated: Any) -> bool:
    """Reports whether a difference can only come from a validator or option that the user chose.

    Even in strict mode, Pydantic builds some objects by itself, such as a model from a dict.
    """
    if type(validated) is type(given) or type(validated) in SCALARS:
        return True
    from_attributes = isinstance(validated, BaseModel) and validated.model_config.get("from_attributes", False)
    return from_attributes and not isinstance(given, dict)


def fields(value: Any) -> dict[str, Any] | None:
    """Returns the state of a Pydantic model or a dataclass, and None for other values."""
    if isinstance(value, BaseModel):
        declared = {name: vars(value).get(name) for name in type(value).model_fields}
        return declared | (value.model_extra or {}) | (value.__pydantic_private__ or {})
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    return None


def _matching_parts(a: Any, b: Any) -> tuple[dict[Any, Any], dict[Any, Any]] | None:
    """Returns the contents of two containers of the same kind, by key, index or field name."""
    if isinstance(a, dict) and isinstance(b, dict):
        return a, b
    becomes_plain = type(b) in (list, tuple) and isinstance(a, (type(b), tuple))
    if type(a) is not type(b) and not becomes_plain:
        return None
    if isinstance(a, (list, tuple, deque)):
        return (dict(enumerate(a)), dict(enumerate(b))) if len(a) == len(b) else None
    state = fields(a)
    return None if state is None else (state, fields(b) or {})


def _equal(sent: Any, received: Any) -> bool:
    if isinstance(sent, Iterator):
        return False
    if isinstance(sent, datetime) and isinstance(received, datetime):
        return sent.isoformat() == received.isoformat()  # == is false in the hour when clocks change
    if isinstance(sent, time) and sent.tzinfo and sent.utcoffset() is None:
        return False  # both JSON and == ignore a named time zone
    if type(sent) is not type(received):
        return bool(sent == received)
    # A class with a custom serializer may have no ==, or an elementwise one as in NumPy.
    return sent.__eq__(received) is NotImplemented or (sent == received) is not False


def _describe(sent: Any, received: Any) -> str:
    """Explains a difference without the values, which may be confidential."""
    if isinstance(sent, (Secret, SecretStr, SecretBytes)):
        return "Pydantic replaces secret values with asterisks; load the secret inside the task instead"
    if isinstance(received, Iterator):
        return "an iterator cannot be sent; use a list"
    if type(sent) is type(received):
        return "the value would change; check for imprecise annotations, excluded or private fields, and validators"
    fix = "add a type annotation that fits only this type, or use a plain JSON value"
    if fields(received) is not None:
        fix = "annotate the exact class, and in a union, identify each class with a Literal field"
    return f"{type(sent).__name__} would arrive as {type(received).__name__}; {fix}"
