"""Ends an attempt with an outcome that the handler cannot change."""

from __future__ import annotations

from ...outcomes import StopReason
from ..result import Outcome
from .history import Message
from .host import Host
from .requests import JOB, Requests


class Ending:
    """The decision that an attempt must end. The first decision is final, unless the cluster rejects a continuation."""

    def __init__(self, host: Host, requests: Requests) -> None:
        self._host = host
        self._requests = requests
        self._outcome: Outcome | None = None
        self._continuation: Message | None = None  # the new payload, until the cluster has stored it

    @property
    def decided(self) -> bool:
        return self._outcome is not None

    def suspend(self, waits: list[str], shielded: bool) -> None:
        self._decide({"outcome": "suspended", "waits": waits}, shielded)

    def replay(self) -> None:
        self._decide({"outcome": "replay"})

    def fail(self, step: str, message: str, kind: str = "error", *, permanent: bool = True) -> None:
        error = {"kind": kind, "message": message, "permanent": permanent, "step": step}
        self._decide({"outcome": "failed", "error": error})

    def continue_as_new(self, payload: Message, shielded: bool) -> None:
        if not self.decided:
            self._continuation = payload
            self._decide({"outcome": "replay"}, shielded)

    def handle_continue_ack(self, ack: Message) -> None:
        self._continuation = None
        if reason := ack.get("reason"):
            self._outcome = None
            self.fail(JOB, f"continue_as_new was rejected: {reason}")

    def advance(self) -> None:
        """Acts on the decision, if any, once all outcomes are stored. No step function may be running."""
        if self._outcome is None or self._requests.has_reports:
            return
        if self._continuation is None:
            cause = StopReason.STEP_FAILED if self._outcome.failure_kind() else StopReason.SUSPENDED
            self._host.end(cause, self._outcome)
        elif not self._requests.get(JOB):
            self._requests.send(JOB, {"continue": self._continuation})

    def _decide(self, fields: Message, shielded: bool = False) -> None:
        self._outcome = self._outcome or Outcome({**fields, "shielded": True} if shielded else fields)
