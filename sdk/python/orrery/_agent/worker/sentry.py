"""Adapts Sentry to jobs, if the application has imported it."""

from __future__ import annotations

import base64
import contextlib
import json
import re
import sys
from collections.abc import Callable, Collection, Iterator
from typing import Any
from urllib.parse import unquote, unquote_plus

from ... import _text

_CREDENTIAL_NAME = re.compile("pass|secret|token|key", re.IGNORECASE)
_SETTING_NAME = re.compile(
    "(type|prefix|space|name|file|path|mode|ur[il]|endpoint)$"
    "|(routing|partition|sort|cache)[_-]?key$|^(primary|project)[_-]?key$",
    re.IGNORECASE,
)
_PLAIN_WORD = re.compile("[A-Za-z][a-z]{0,9}")
_MIN_CREDENTIAL_BYTES = 6

# Sentry truncates long strings, so a part of a secret with this many characters must match too.
_PART_LENGTH = 32

# The forms of all secrets that this process has received. A connection pool can keep one after its job.
_forms: set[str] = set()


def prepare(secrets: Collection[str]) -> None:
    """Gives the current job its own user, tags and breadcrumbs, and keeps its secrets out of all events."""
    values = [value for secret in secrets for value in (secret, *_credentials_in(secret))]
    _forms.update([form for value in values for form in _forms_of(value)])
    if sentry := sys.modules.get("sentry_sdk"):
        with contextlib.suppress(AttributeError):  # these methods need sentry-sdk 2
            sentry.Scope.set_isolation_scope(sentry.Scope.get_isolation_scope().fork())
            sentry.Scope.set_current_scope(sentry.Scope.get_current_scope().fork())
            if _forms and sentry.is_initialized():
                _install_masks(sentry.get_client().options)


def _install_masks(options: dict[str, Any]) -> None:
    # Unlike event processors, these hooks run after Sentry has converted objects to strings.
    for suffix in "", "_check_in", "_log", "_metric", "_span", "_transaction":
        name = f"before_send{suffix}"
        hook = options.get(name) or options["_experiments"].get(name)
        if not isinstance(hook, _MaskingHook):
            options[name] = _MaskingHook(hook)


class _MaskingHook:
    """Masks an event after the application's own hook."""

    def __init__(self, hook: Callable[[Any, Any], Any] | None) -> None:
        self._hook = hook

    def __call__(self, event: Any, hint: Any) -> Any:
        return _mask(self._hook(event, hint) if self._hook else event, _forms.copy())


def _credentials_in(secret: str) -> list[str]:
    """Returns the members of a JSON secret that a node also masks on their own."""
    found: list[str] = []

    def collect(members: list[tuple[str, Any]]) -> None:
        for name, value in members:
            names_credential = _CREDENTIAL_NAME.search(name) and not _SETTING_NAME.search(name)
            if names_credential and isinstance(value, str) and not _PLAIN_WORD.fullmatch(value):
                found.append(_text.to_valid_utf8(value))

    try:
        json.loads(secret, object_pairs_hook=collect, parse_int=float)
    except (ValueError, RecursionError):
        return []
    return [value for value in found if len(value.encode()) >= _MIN_CREDENTIAL_BYTES]


def _forms_of(secret: str) -> Iterator[str]:
    for part in secret[:_PART_LENGTH], secret[-_PART_LENGTH:]:
        data = part.encode()
        yield from (part, repr(part)[1:-1], repr(data)[2:-1], json.dumps(part)[1:-1])
        for offset in range(3):  # base64 depends on the position, and the edges also depend on their neighbors
            encoded = base64.b64encode(bytes(offset) + data).decode()
            yield encoded[(4 * offset + 2) // 3 : 4 * (offset + len(data)) // 3]


def _mask(value: Any, forms: set[str]) -> Any:
    """Returns a copy of JSON data in which every string that contains a secret is replaced as a whole."""
    if isinstance(value, dict):
        return {_mask(key, forms): _mask(item, forms) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_mask(item, forms) for item in value]
    if isinstance(value, str):
        texts = {value, unquote(value), unquote_plus(value)}
        if any(form in text for text in texts for form in forms):
            return "*** (contains a secret)"
    return value
