"""Encodes the children of a step, and decodes their outcomes."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Callable, Iterable
from typing import Any

from ... import _text, _tracing
from ..._client.submission import Submission
from ...outcomes import ChildError, Failure

_MAX_PAGE_CHILDREN = 500
_MAX_PAGE_BYTES = 512 << 10
# The largest payload fits, even in Base64. A much larger child would exceed the size of a frame.
_MAX_CHILD_BYTES = _text.MAX_PAYLOAD * 3 // 2
_INPUT_FIELDS = "type", "payload", "payload_bytes", "workflow", "input"
_CANONICAL = json.JSONEncoder(sort_keys=True)


class Children:
    """The children of one step. The constructor raises a permanent Failure if one cannot be sent."""

    def __init__(self, step: str, submissions: Iterable[Submission]) -> None:
        self._step = step
        self._bodies: list[bytes] = []
        self._decoders: list[Callable[[Any], Any] | None] = []
        self._inputs = hashlib.sha256()
        for submission in submissions:
            try:
                self._add(submission)
            except (TypeError, ValueError) as exc:
                raise Failure(f"step {step!r}: child {len(self)} is invalid: {exc}", permanent=True) from None

    def _add(self, submission: Submission) -> None:
        if not isinstance(submission, Submission):
            raise TypeError(
                f"expected a Submission, got {type(submission).__name__}; "
                "use task.submission(...) or orrery.Submission(type, payload)"
            )
        body = submission.body()
        _tracing.hooks.inject(body)
        encoded = _text.encode_json(body)
        if len(encoded) > _MAX_CHILD_BYTES or _text.too_deep(encoded[1:-1]):
            raise ValueError(f"a payload is limited to {_text.MAX_PAYLOAD} bytes and {_text.MAX_DEPTH} levels")
        self._inputs.update(_CANONICAL.encode([body.get(field) for field in _INPUT_FIELDS]).encode())
        self._bodies.append(encoded)
        self._decoders.append(submission._decode_result)

    def __len__(self) -> int:
        return len(self._bodies)

    @property
    def digest(self) -> str:
        """A hash of the types and payloads, which is the same in every process."""
        return self._inputs.hexdigest()

    def page(self, offset: int) -> bytes:
        """Returns a JSON array of the children from `offset` on that fit in one message."""
        page: list[bytes] = []
        size = 1
        for body in self._bodies[offset : offset + _MAX_PAGE_CHILDREN]:
            size += len(body) + 1
            if page and size > _MAX_PAGE_BYTES:
                break
            page.append(body)
        return b"[%s]" % b",".join(page)

    def decode(self, index: int, outcome: dict[str, Any]) -> Any:
        """Returns a child's ChildError, or its result as the return type of its task."""
        if outcome.get("error"):
            return ChildError(self._step, outcome["error"], outcome.get("child", 0), index)
        if outcome.get("binary"):
            return base64.b64decode(outcome.get("result") or "")
        # A race may have had more children when it was recorded.
        decode = self._decoders[min(index, len(self) - 1)]
        try:
            return decode(outcome.get("result")) if decode else outcome.get("result")
        except TypeError as exc:
            message = f"step {self._step!r}: the result of child {index} does not match its task's annotation: {exc}"
            raise Failure(message, kind="bad_result", permanent=True) from None
