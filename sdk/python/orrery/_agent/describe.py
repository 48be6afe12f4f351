"""Formats exceptions with a bounded amount of work.

repr() and str() hold the interpreter lock until they finish, which delays heartbeats. Their output
can be exponentially larger than a value that shares its parts. This module therefore calls them
only on values that _is_small has measured. It does not pass exceptions to the traceback module,
which formats their arguments, notes and other fields without a limit.
"""

from __future__ import annotations

import builtins
import gc
import itertools
import traceback
import types
from collections.abc import Iterator
from typing import Any

from .. import _text

# Size limits for the fields of an error, in bytes.
MAX_MESSAGE = 8 << 10
_MAX_STACK = 32 << 10

# A value is small if its parts use at most _MAX_SIZE bytes of memory. Each part also counts as
# _PART_OVERHEAD bytes, which limits the measurement to 4,096 parts.
_MAX_SIZE = 1 << 20
_PART_OVERHEAD = 256

# The most fields or notes of an exception, exceptions of a traceback, and frames of an exception
# that are shown.
_MAX_FIELDS = 10
_MAX_EXCEPTIONS = 16
_MAX_FRAMES = 200
# The most attributes that are copied from a large exception.
_MAX_ATTRIBUTES = 32
# The most exceptions that are visited in the search for the root cause.
_MAX_SEARCHED_EXCEPTIONS = 1000

# The text for these types is a name. It includes none of the objects that they refer to.
_NAMED_TYPES = (type, types.ModuleType, types.FunctionType, types.FrameType, types.CodeType)

_GROUP: Any = getattr(builtins, "BaseExceptionGroup", ())  # new in Python 3.11


def _is_small(value: Any, space: int = _MAX_SIZE) -> bool:
    """Reports whether all the data that repr(value) or str(value) can show fits in `space` bytes.

    Like repr(), it visits a shared part once for each path to it, and ends a path at a cycle.
    """
    path: set[int] = set()

    def fits(part: Any) -> bool:
        nonlocal space
        cls: Any = type(part)
        space -= _PART_OVERHEAD
        opaque = cls.__repr__ is object.__repr__ and cls.__str__ is object.__str__
        if opaque or issubclass(cls, _NAMED_TYPES) or id(part) in path:
            return space >= 0
        space -= _shallow_size(part)
        if space < 0 or len(path) > _text.MAX_DEPTH:
            return False
        path.add(id(part))
        result = all(map(fits, _parts(part)))
        path.remove(id(part))
        return result

    return fits(value)


def _shallow_size(value: Any) -> int:
    """Returns an object's own size in bytes. It skips __sizeof__ overrides, which may be slow."""
    methods = (vars(cls).get("__sizeof__") for cls in type(value).__mro__)
    return int(next(m for m in methods if isinstance(m, types.MethodDescriptorType))(value))


def _parts(value: Any) -> list[Any]:
    """Returns the objects that the text for a value can include."""
    parts = gc.get_referents(value)
    if issubclass(type(value), dict):
        parts += dict.keys(value)  # the garbage collector skips string keys
    elif issubclass(type(value), BaseException) and not _has_custom_text(value):
        hidden = id(vars(value)), id(value.__cause__), id(value.__context__)
        parts = [part for part in parts if id(part) not in hidden]
    return parts


def _has_custom_text(error: BaseException) -> bool:
    return not all(isinstance(m, types.WrapperDescriptorType) for m in (type(error).__str__, type(error).__repr__))


def safe_repr(value: Any) -> str:
    """Returns repr(value) for a small value, and a short description otherwise."""
    if _is_small(value, _MAX_SIZE // 4):
        return _text.truncate(repr(value), MAX_MESSAGE)
    if isinstance(value, str):
        return _text.truncate(value, MAX_MESSAGE)
    return f"<{type(value).__name__} too large to display>"


def message(error: BaseException, nested: bool = False) -> str:
    """Returns an exception's message, or its class name if it has no readable message.

    Large values in the message are replaced with a note. `nested` is true for an exception that is
    an argument of another.
    """
    try:
        return _text.truncate(_unlimited_message(error, nested) or type(error).__name__, MAX_MESSAGE)
    except BaseException as exc:
        return f"the message of {type(error).__name__} cannot be read: str() raised {type(exc).__name__}"


def _unlimited_message(error: BaseException, nested: bool) -> str:
    is_unicode_error = type(error) in (UnicodeDecodeError, UnicodeEncodeError)  # its message omits the input
    if _is_small(error.args[::4] if is_unicode_error else error):
        return str(error)
    if not isinstance(type(error).__str__, types.WrapperDescriptorType):
        try:
            return str(_without_large_values(error, nested))
        except Exception:  # the method needs the real values; the arguments may hold secrets that it hides
            return f"<{type(error).__name__} too large to display>"
    if len(error.args) == 1 and isinstance(error.args[0], BaseException) and not nested:
        return message(error.args[0], True)
    return ", ".join(map(_safe_str, error.args[:_MAX_FIELDS]))


class _LargeValue:
    """Replaces a large value in the copy of an exception."""

    def __init__(self, value: Any) -> None:
        self._value = value

    def __repr__(self) -> str:
        return f"<{type(self._value).__name__} too large to display>"

    def __len__(self) -> int:
        return len(self._value)

    def __getattr__(self, name: str) -> Any:
        return _shrink(getattr(self._value, name))

    def __getitem__(self, key: Any) -> Any:
        return _shrink(self._value[key])

    __iter__ = None  # otherwise, Python would iterate over all items with __getitem__


def _shrink(value: Any) -> Any:
    if _is_small(value, _MAX_SIZE // 4):
        return value
    return _text.truncate(value, MAX_MESSAGE) if isinstance(value, str) else _LargeValue(value)


def _without_large_values(error: BaseException, nested: bool) -> BaseException:
    """Copies an exception, so that its own __str__ method can safely choose what to show.

    Listing the attributes instead could reveal secrets that the method hides.
    """
    cls: Any = type(error)
    copy: BaseException = next(base for base in cls.__mro__ if base.__module__ == "builtins").__new__(cls)
    object.__setattr__(copy, "args", tuple(map(_shrink, error.args[:_MAX_FIELDS])))
    for name in ("errno", "strerror", "filename") if isinstance(error, OSError) else ():
        if (value := getattr(error, name)) is not None:
            object.__setattr__(copy, name, _shrink(value))
    vars(copy).update((name, _shrink(value)) for name, value in itertools.islice(vars(error).items(), _MAX_ATTRIBUTES))
    if error.__cause__ is not None:
        object.__setattr__(copy, "__cause__", Exception("…" if nested else message(error.__cause__, True)))
    return copy


def _safe_str(value: Any) -> str:
    return _text.truncate(value, MAX_MESSAGE) if isinstance(value, str) else safe_repr(value)


def stack(error: BaseException) -> str:
    """Formats the traceback of an exception, after those of its causes and group members.

    If the text is too long, only its end is kept, because the end shows where the error was raised.
    """
    found, seen = [(error, "")], {id(error)}
    for exc, _ in found:
        if len(found) >= _MAX_SEARCHED_EXCEPTIONS:
            break
        for other, relation in _related(exc):
            if id(other) not in seen:
                seen.add(id(other))
                found.append((other, f"\n{relation}\n\n"))
    omitted = len(found) > _MAX_EXCEPTIONS
    del found[_MAX_EXCEPTIONS - 1 : -1]  # keep the last one, which is usually the root cause
    sections = [_format_one(exc) + footer for exc, footer in found]
    if omitted:
        sections.insert(-1, "More exceptions are not shown.\n\n")
    return "".join(reversed(sections)).encode("utf-8", "replace")[-_MAX_STACK:].decode("utf-8", "ignore")


def _related(error: Any) -> Iterator[tuple[BaseException, str]]:
    """Yields the exceptions that appear above `error`, each with the sentence that follows it."""
    if isinstance(error, _GROUP):
        for member in error.exceptions[:_MAX_EXCEPTIONS]:
            yield member, "The above exception is a member of an exception group below."
    if error.__cause__ is not None:
        yield error.__cause__, "The above exception was the direct cause of an exception below."
    elif error.__context__ is not None and not error.__suppress_context__:
        yield error.__context__, "During handling of the above exception, an exception below occurred."


def _format_one(error: BaseException) -> str:
    lines = traceback.format_tb(error.__traceback__, -_MAX_FRAMES)
    if lines:
        lines.insert(0, "Traceback (most recent call last):\n")
    cls = type(error)
    module = "" if cls.__module__ in ("builtins", "__main__") else f"{_safe_str(cls.__module__)}."
    lines.append(f"{module}{cls.__qualname__}: {message(error)}\n")
    if isinstance(notes := vars(error).get("__notes__"), list):
        lines += [f"{_safe_str(note)}\n" for note in notes[-_MAX_FIELDS:]]
    return "".join(lines)
