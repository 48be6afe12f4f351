"""Encodes the children of a step, and decodes their outcomes."""

from __future__ import annotations

import base64
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ... import _payloads, _text, _tracing
from ..._client.submission import Submission
from ...outcomes import ChildError, Failure
from ...steps import Wait, Winner
from .digest import COUNT_FIELD, Digest

_MAX_PAGE_CHILDREN = 500
_MAX_PAGE_BYTES = 512 << 10
# The largest payload fits, even in Base64. A much larger child would exceed the size of a frame.
_MAX_CHILD_BYTES = _text.MAX_PAYLOAD * 3 // 2
_MAX_RACE_WAITS = 32


def encode_body(body: dict[str, Any]) -> bytes:
    """Encodes an object that contains a payload. Raises TypeError or ValueError if it cannot be sent."""
    encoded = _payloads.encode_request(body)
    if len(encoded) > _MAX_CHILD_BYTES or _payload_size(body) > _text.MAX_PAYLOAD:
        raise ValueError(f"a payload is limited to {_text.MAX_PAYLOAD} bytes; {_text.LARGE_DATA_HINT}")
    if _text.too_deep(encoded[1:-1]):
        raise ValueError(f"a payload is limited to {_text.MAX_DEPTH} levels")
    return encoded


def encode_compensation(submission: object) -> dict[str, Any]:
    """Returns the body of a job that undoes a step. Raises TypeError or ValueError if it cannot be sent."""
    body = _body_of(submission)
    if "workflow" in body:
        raise TypeError("a compensation cannot be a workflow; use a task that invokes the workflow")
    return dict(_text.decode_json(encode_body(body)))


def _body_of(submission: object, *, is_detached: bool = False) -> dict[str, Any]:
    if not isinstance(submission, Submission):
        raise TypeError(
            f"expected a Submission, got {type(submission).__name__}; "
            "use task.submission(...) or orrery.Submission(type, payload)"
        )
    body = submission.body() if is_detached else submission._template_body()
    _tracing.hooks.inject(body)
    return body


def _payload_size(body: dict[str, Any]) -> int:
    if "payload_bytes" in body:
        return len(base64.b64decode(body["payload_bytes"]))
    return len(_payloads.encode_request(body.get("payload")))


class Children:
    """The children of one step. The constructor raises a permanent Failure if one cannot be sent."""

    def __init__(self, step: str, submissions: Iterable[Submission], *, is_detached: bool = False) -> None:
        self._step = step
        self._is_detached = is_detached
        self._bodies: list[bytes] = []
        self._decoders: list[Callable[[Any], Any] | None] = []
        self._inputs = Digest()
        for submission in submissions:
            try:
                self._add(submission)
            except (TypeError, ValueError) as exc:
                raise Failure(f"step {step!r}: child {len(self)} is invalid: {exc}", permanent=True) from None
        self._inputs.add(COUNT_FIELD, len(self))

    def _add(self, submission: Submission) -> None:
        encoded = encode_body(_body_of(submission, is_detached=self._is_detached))
        self._add_input(submission, _text.decode_json(encoded))
        self._bodies.append(encoded)
        self._decoders.append(submission._decode_result)

    def _add_input(self, submission: Submission, body: dict[str, Any]) -> None:
        self._inputs.add("(type)", body.get("type") or ["workflow", body.get("workflow")], len(self))
        payload = submission._explicit_payload
        if payload is None:
            payload = body.get("payload", body.get("payload_bytes", body.get("input")))
        fields = payload if isinstance(payload, dict) else {"(payload)": payload}
        for field, value in fields.items():
            self._inputs.add(field, value, len(self))

    def __len__(self) -> int:
        return len(self._bodies)

    @property
    def digest(self) -> str:
        """A fingerprint of the types and payloads, which is the same in every process."""
        return str(self._inputs)

    def page(self, offset: int) -> list[Any]:
        """Returns the children from `offset` on that fit in one message."""
        page: list[bytes] = []
        size = 1
        for body in self._bodies[offset : offset + _MAX_PAGE_CHILDREN]:
            size += len(body) + 1
            if page and size > _MAX_PAGE_BYTES:
                break
            page.append(body)
        return list(map(_text.decode_json, page))

    def decode(self, index: int, outcome: dict[str, Any]) -> Any:
        """Returns a child's ChildError, or its result as the return type of its task."""
        if outcome.get("error"):
            return ChildError(self._step, outcome["error"], outcome.get("child", 0), index)
        if outcome.get("binary"):
            return base64.b64decode(outcome.get("result") or "")
        # After a retry with the recorded input, a map may have more results than children.
        decode = self._decoders[min(index, len(self) - 1)] if self._decoders else None
        try:
            return decode(outcome.get("result")) if decode else outcome.get("result")
        except TypeError as exc:
            message = f"step {self._step!r}: the result of child {index} does not match its task's annotation: {exc}"
            raise Failure(message, kind="bad_result", permanent=True) from None


class Race(Children):
    """The children, signals and timers of a race."""

    def __init__(self, step: str, branches: Mapping[Any, Any] | Iterable[Any]) -> None:
        by_key = dict(branches if isinstance(branches, Mapping) else enumerate(branches))
        waits = {key: branch._request for key, branch in by_key.items() if isinstance(branch, Wait)}
        children = {key: branch for key, branch in by_key.items() if key not in waits}
        if not by_key:
            raise Failure(f"the race {step!r} has no branches; pass at least one", permanent=True)
        if len(waits) > _MAX_RACE_WAITS:
            message = f"the race {step!r} has {len(waits)} signals and timers; the limit is {_MAX_RACE_WAITS}"
            raise Failure(message, permanent=True)
        super().__init__(step, children.values())
        self.waits = list(waits.values())
        self.keys = [*children, *waits]  # in the order in which the cluster numbers the branches
        self._inputs.add("(keys)", self.keys)
        self._inputs.add("(signals)", [wait.get("signal") for wait in self.waits])

    def winner(self, outcome: dict[str, Any]) -> Winner[Any, Any]:
        index = outcome.get("index", 0)
        return Winner(self.keys[index], self.decode(index, outcome) if index < len(self) else outcome.get("result"))
