"""The cluster's side of the step protocol for one job, in virtual time."""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Collection
from typing import Any

from .._agent.steps.history import JOB_CANCELLED, STEP_CANCELLED, Message, has_error
from .._agent.steps.poller import POLL_INTERVAL
from ..steps import Winner
from . import _backoff
from ._children import encode_outcome, find_detached_option, job_fields
from ._sagas import SagaLedger
from ._waits import NEVER, Ending, PendingStep, Signal

_child_ids = itertools.count(1_000_001)  # above the IDs of a JobRecorder


class SimulatedJob:
    """A job's durable state. Times are milliseconds since its submission.

    Args:
        job: The fields that every dispatch has, and the job's "retry" policy.
        child_types: The types of children that the test can run.
    """

    def __init__(self, job: Message, signals: list[Signal], child_types: Collection[str]) -> None:
        self.now: float = 0
        self.history: dict[str, Message] = {}
        self.pending: dict[str, PendingStep] = {}
        self.new_child_steps: list[PendingStep] = []  # whose children have not been started
        self.map_results: dict[str, list[Message]] = {}
        self.race_keys: dict[str, list[Any]] = {}  # the protocol has only the positions of branches
        self.sleeps: dict[str, float] = {}
        self.step_attempts: dict[str, int] = {}
        self.awaited: list[str] = []  # the steps of the last suspension
        self._suspended_after = 0
        self.sagas = SagaLedger()
        self.continuation: Message | None = None
        self.cleanup_ms = 0
        self.cancel_requested = False
        self.cancellation: Message | None = None  # the first outcome that delivered it
        self.cleanup_deadline = math.inf
        self._job = job
        self._signals = sorted(signals, key=lambda signal: signal.at)
        self._child_types = child_types
        self._retry_at: dict[str, float] = {}
        self._after: dict[str, int] = {}
        self._failures: Counter[str] = Counter()
        self._given_winners: dict[str, Winner[Any, Any]] = {}
        self._last_poll: Message = {}
        self._resumed_wait = ""  # it ended the last suspension, and a node would still list it as pending
        self._epoch = 0

    def assume(self, name: str, value: Any) -> None:
        """Records a value of HandlerResult.steps as the outcome of an earlier attempt."""
        if isinstance(value, Winner):
            self._given_winners[name] = value
            return
        self._record(name, encode_outcome(value))
        if isinstance(value, list):  # the step may be a map
            self.history[name]["count"] = len(value)
            self.map_results[name] = list(map(encode_outcome, value))
            self.history[name] |= next((child for child in self.map_results[name] if "error" in child), {})

    def dispatch(self) -> Message:
        self._last_poll = {}
        retries = [
            {"name": name, "attempts": self.step_attempts[name], "remaining_ms": at - self.now, "epoch": self._epoch}
            for name, at in self._retry_at.items()
        ]
        return {
            **self._job,
            **self.sagas.dispatch(),
            "steps": list(self.history.values()),
            "waits": [name for name in self.awaited if name not in self.history or name == self._resumed_wait],
            "suspended_after": self._suspended_after,
            "retries": retries,
            "epoch": self._epoch,
            "cleanup_ms": self.cleanup_ms,
            "cancel_requested": self.cancel_requested,
        }

    # Between attempts.

    def suspend(self, waits: list[str]) -> None:
        self.awaited = waits
        is_passive = all(name in self.pending and self.pending[name].is_wait for name in waits)
        self._suspended_after = len(self.history) if waits and is_passive else 0

    def due_at(self) -> float:
        """Returns when the job can run next."""
        if not self._is_blocked():
            return self.now
        retry_at = min(self._retry_at.get(name, math.inf) for name in self.awaited)
        return min(retry_at, self._next_ending(self.awaited)[1].at)

    def resume(self) -> None:
        self._resumed_wait = self._end_next(self.awaited) if self._is_blocked() else ""

    def _is_blocked(self) -> bool:
        return bool(self.awaited) and not any(name in self.history for name in self.awaited)

    def is_pending(self, step: PendingStep) -> bool:
        return self.pending.get(step.identity["name"]) is step

    def finish_child(self, step: PendingStep, outcome: Message) -> None:
        if self.is_pending(step):
            step.outcomes.append(outcome)
            self._end_if_decided(step)

    def _end_if_decided(self, step: PendingStep) -> None:
        if outcome := step.outcome_of_children():
            name = step.identity["name"]
            if step.kind == "map":
                self.map_results[name] = sorted(step.outcomes, key=lambda child: child["index"])
            self._record(name, outcome)

    def add_compensation(self, step: str, body: Message) -> PendingStep:
        """Suspends the job until the child that undoes a step has finished."""
        job = {**job_fields(body), "id": next(_child_ids)}
        if job["type"] not in self._child_types:
            raise AssertionError(f"the test has no handler for the compensation {job['type']!r}; add one to `children`")
        name = f"compensate: {step}"
        self.pending[name] = PendingStep({"count": 1}, {"name": name, "kind": "compensation"}, self.now, [job])
        self.suspend([name])
        return self.pending[name]

    def request_cleanup(self, shielded: bool) -> None:
        self.cancel_requested = True
        self.cleanup_deadline = self.now + self.cleanup_ms
        if not shielded and self._is_blocked():
            self._deliver_cancellation(self.awaited)

    def possible_cleanup(self) -> str | None:
        """Returns the name of a cancelled step that may have been part of the cleanup."""
        assert self.cancellation is not None
        outcomes = list(self.history.values())
        earlier = outcomes[: self.cancellation["number"] - 1]
        if not earlier and self._epoch == 0:
            return None
        cancelled = [step for step in outcomes if has_error(step, JOB_CANCELLED)]
        suspects = [step for step in reversed(cancelled) if step.get("kind") == "step"]
        if earlier and "error" in earlier[-1]:
            suspects += [step for step in cancelled if step.get("kind") in ("invoke", "map")]
        return next((step["name"] for step in suspects), None)

    def failed_cleanup(self) -> Message | None:
        """Returns the last function or child step that failed after the cancellation."""
        assert self.cancellation is not None
        later = list(self.history.values())[self.cancellation["number"] :]
        failed = [step for step in later if "error" in step and not has_error(step, JOB_CANCELLED)]
        return next((step for step in reversed(failed) if step.get("kind") not in ("sleep", "wait")), None)

    def _deliver_cancellation(self, waits: list[str]) -> None:
        for name in dict.fromkeys([*waits, *self.pending, *self._retry_at]):
            kind = self.pending[name].kind if name in self.pending else "step"
            self._record(name, {"kind": kind, "error": {"kind": JOB_CANCELLED, "message": "the job was cancelled"}})
        self.cancellation = self.history[waits[0]]
        self.cleanup_deadline = self.now + self.cleanup_ms

    def continue_as_new(self) -> None:
        self._epoch += 1
        self.continuation = None
        self.suspend([])
        self._after.clear()
        self.sagas.reset()
        for state in self.history, self.pending, self.map_results, self.step_attempts, self._retry_at, self._failures:
            state.clear()

    # Step messages.

    def handle(self, message: Message) -> Message:
        """Returns the acknowledgment of a step message."""
        name = message["name"]
        self._after.setdefault(name, message.get("after", 0))
        match message:
            case {"poll": poll}:
                return self._poll(poll)
            case {"read": {"offset": offset}}:
                return self._page(name, offset)
            case {"cleanup_ms": timeout}:
                self.cleanup_ms = timeout
                return {}
            case {"saga": request}:
                return self._handle_saga(request)
            case {"continue": _} if self.sagas.steps and not self.sagas.overtaken:
                return {"reason": "the job has an unfinished saga"}
            case {"continue": payload}:
                self.continuation = payload
                return {}
            case _ if name in self.history:
                return {"outcome": self.history[name]}
            case {"wait": wait}:
                return self._register_wait(name, wait)
            case {"children": children}:
                return self._create_children(name, children, message["digest"])
            case {"error": error} if error["kind"] == STEP_CANCELLED:
                if name not in self.pending:
                    self.sagas.effect(name).note_report(message)
                return self._record(name, {"error": error})
        return self._report(name, message)

    def _handle_saga(self, request: Message) -> Message:
        # A handler that cleans up continues, so that it receives the cancellation at its next step.
        must_stop = self.cancel_requested and not self.cleanup_ms
        if must_stop and request["action"] == "begin":
            return {"replay": True}
        self.sagas.handle(request, is_cancelling=self.cancel_requested and not self.cancellation)
        return {"replay": must_stop and request["action"] == "finish" and request["name"] in self.sagas.overtaken}

    def _report(self, name: str, message: Message) -> Message:
        self.step_attempts[name] = message["attempt"]
        self.sagas.effect(name).note_report(message)
        if "error" in message:
            self._failures[name] += "snooze_ms" not in message
            if delay := message.get("snooze_ms") or self._retry_delay(message, self._failures[name]):
                self._retry_at[name] = self.now + delay
                return {"pending": True, "remaining_ms": delay}
        fields: Message = {key: message[key] for key in ("result", "error", "digest") if key in message}
        return self._record(name, {"kind": "step", **fields})

    def _retry_delay(self, message: Message, failures: int) -> int | None:
        policy = message.get("retry") or self._job["retry"]
        exhausted = failures >= (message.get("max_attempts") or self._job["max_attempts"])
        if exhausted or not _backoff.is_retryable(policy, message["error"]):
            return None
        return message["error"].get("retry_after_ms") or max(1, _backoff.delay_ms(policy, failures))

    def _register_wait(self, name: str, wait: Message) -> Message:
        kind = "wait" if "signal" in wait else "sleep"
        if kind == "sleep":
            self.sleeps.setdefault(name, wait["timeout_ms"] / 1000)
        self.pending.setdefault(name, PendingStep(wait, {"kind": kind, "signal": wait.get("signal", "")}, self.now))
        return {"pending": True}

    def _create_children(self, name: str, request: Message, digest: str) -> Message:
        identity = {"name": name, "kind": request["kind"], "digest": digest}
        step = self.pending.setdefault(name, PendingStep(request, identity, self.now))
        if name in self._given_winners:
            key, value = self._given_winners.pop(name)
            return self._record(name, {**encode_outcome(value), "index": self.race_keys[name].index(key)})
        if step.kind != "detach" and (problem := find_detached_option(request["jobs"])):
            return {"reason": problem}
        if request["offset"] == len(step.jobs):
            jobs = [{**job_fields(body), "id": next(_child_ids)} for body in request["jobs"]]
            if unknown := [job["type"] for job in jobs if job["type"] not in self._child_types]:
                return {"reason": f"the test has no handler for {unknown[0]!r}; add one to `children`"}
            step.jobs += jobs
            if len(step.jobs) == request["count"]:
                self.new_child_steps.append(step)
        if step.kind == "detach":
            return self._record(name, {"result": step.jobs[0]["id"]})
        if step.kind == "map" and request["count"] == 0:
            self._end_if_decided(step)
        return {"pending": True, "created": len(step.jobs), "digest": step.identity["digest"]}

    def _poll(self, poll: Message) -> Message:
        if poll.get("cancel") and poll["seen"] == len(self.history):
            self._deliver_cancellation(poll["waits"])
        # Waits normally end between attempts. A repeated poll means that a running function
        # prevents the suspension, so time passes at its real speed.
        if poll == self._last_poll:
            self.now += POLL_INTERVAL * 1000
            self._end_next(poll["waits"])
        self._last_poll = poll
        return self._page("", poll["seen"])

    def _page(self, name: str, offset: int) -> Message:
        outcomes = self.map_results[name] if name else list(self.history.values())
        return {"page": {"offset": offset, "outcomes": outcomes[offset:]}}

    def _next_ending(self, waits: list[str]) -> tuple[str, Ending]:
        endings = [(name, self.pending[name].ending(self._signals)) for name in waits if name in self.pending]
        return min(endings, key=lambda pair: pair[1].at, default=("", NEVER))

    def _end_next(self, waits: list[str]) -> str:
        """Ends the earliest wait and returns its name, or "" if none is due."""
        name, ending = self._next_ending(waits)
        if ending.at > self.now:
            return ""
        if ending.consumes:
            self._signals.remove(ending.consumes)
        self._record(name, ending.outcome)
        return name

    def _record(self, name: str, fields: Message) -> Message:
        self._retry_at.pop(name, None)
        identity = self.pending.pop(name).identity if name in self.pending else {}
        after = self._after.pop(name, len(self.history))
        self.history[name] = {"number": len(self.history) + 1, "name": name, "after": after, **identity, **fields}

        effect = self.sagas.effect(name)
        effect.has_failed = "error" in fields
        effect.has_completed |= "error" not in fields and (fields.get("kind") == "step" or effect.has_completed_child)
        return {"outcome": self.history[name]}
