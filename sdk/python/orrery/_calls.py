"""Calls: handlers that answer somebody who waits."""

from __future__ import annotations

import base64
import time
from collections import deque
from collections.abc import Mapping
from typing import Any

from . import _result, _text
from ._attempt import payload_of
from ._bell import Bell
from ._executor import Executor
from ._lease import seconds
from ._lines import MAX_PROGRESS
from ._output import COST, WINDOW, Part
from ._run import Handler, Run, Runner
from .job import Job
from .outcomes import Stop

# How many bytes of log lines wait for credit; of more the last ones are left out.
_MAX_WAITING = 256 << 10


class Call:
    """One call. What its handler says goes to whoever waits for the answer. The executor's lock
    guards it."""

    def __init__(self, executor: Executor, bell: Bell, message: dict[str, Any]) -> None:
        self._executor = executor
        self._more = bell
        self.id: int = message["call"]
        self.forget = bool(message.get("forget"))
        self._credit: int = message.get("credit", 0)
        self._waiting: deque[tuple[int, bytes]] = deque()  # lines and the answer, with what they cost
        self._cut = self._cut_bytes = 0
        self.ended = False
        self.run: Run | None = None
        self._input: list[Any] = []  # what the caller has sent, and the handler has not read
        self._input_ended = not message.get("input")

    @property
    def why(self) -> Stop | None:
        return self.run.why if self.run else None

    def end(self, outcome: _result.Outcome) -> None:
        """Sends the answer, behind the lines that still wait; the handler can say nothing more."""
        with self._executor.lock:
            if self.ended:
                return
            self.ended = True
            if not self.forget:
                self._waiting.append((0, outcome.message("reply", {"call": self.id})))
                self._flush()

    @property
    def over(self) -> bool:
        """Whether the answer has been sent."""
        return self.ended and not self._waiting

    def abandon(self) -> None:
        """Sends nothing more."""
        self.ended = True
        self._waiting.clear()

    def allow(self, credit: int) -> None:
        self._credit += credit
        self._flush()

    def add_input(self, chunk: dict[str, Any]) -> None:
        if chunk.get("bytes"):
            self._input.append(base64.b64decode(chunk["bytes"]))
        elif "data" in chunk:
            self._input.append(chunk["data"])
        self._input_ended |= bool(chunk.get("end"))
        self._more.ring()

    def _flush(self) -> None:
        while self._waiting and (self._credit > 0 or not self._waiting[0][0]):  # an answer costs nothing
            self._send(*self._waiting.popleft())
        self._more.ring()

    def _send(self, cost: int, chunk: bytes) -> None:
        self._credit -= cost
        self._executor.out.send_encoded(chunk)

    # What follows implements job.Told.

    def say(self, level: str, text: str) -> None:
        now = time.time_ns() // 1_000_000
        with self._executor.lock:
            if self.forget or self.ended:
                return
            for whole in _text.lines(text):
                for piece, more in _text.pieces(whole):
                    self._say({"time_ms": now, "level": level, "text": piece, "more": more}, len(piece.encode()))

    def _say(self, line: dict[str, Any], size: int) -> None:
        if sum(cost for cost, _ in self._waiting) > _MAX_WAITING:
            self._cut += 1
            self._cut_bytes += size
            return
        if self._cut:
            line.update(cut=self._cut, cut_bytes=self._cut_bytes)
            self._cut = self._cut_bytes = 0
        self._waiting.append((size + COST, _text.encode({"chunk": {"call": self.id, "line": line}})))
        self._flush()

    def report(self, progress: dict[str, Any]) -> None:
        """Sends progress. Only the newest counts, so one for which there is no credit is left out."""
        progress["message"] = _text.clip(progress["message"], MAX_PROGRESS)
        with self._executor.lock:
            if self._credit > 0 and not (self.forget or self.ended or self._waiting):
                self._send(COST, _text.encode({"chunk": {"call": self.id, "progress": progress}}))

    @property
    def crowded(self) -> bool:
        return bool(self._waiting) and not self.ended

    async def room(self) -> None:
        await self._executor.until(lambda: not self.crowded)

    async def save(self, data: bytes) -> None:
        """Does nothing: a call has no next attempt."""

    async def send(self, part: Any) -> None:
        """Sends a part of the answer as soon as there is credit for it."""
        encoded = Part.of(part)
        while encoded.length and not self.forget:
            with self._executor.lock:
                if self.ended:
                    raise ConnectionError("nobody waits for the answer any more")
                if self._credit > 0 and not self._waiting:
                    self._send(encoded.cost, encoded.chunk(call=self.id))
                    return
                more = self._more.next()
            await more

    async def read(self) -> list[Any]:
        """Returns what the caller has sent since, nothing at the end. Credit is given only when all was read."""
        asked = False
        while True:
            with self._executor.lock:
                if self._input or self._input_ended:
                    parts, self._input = self._input, []
                    return parts
                if self.ended:
                    raise ConnectionError("the caller is gone")
                if not asked:
                    asked = True
                    self._executor.out.send("credit", call=self.id, bytes=WINDOW)
                more = self._more.next()
            await more


class Calls:
    """The calls that an agent answers: with the handlers of jobs, beside them, and only as long as the
    connection lasts over which they came. Its methods want the executor's lock."""

    def __init__(self, executor: Executor, handlers: Mapping[str, Handler], runner: Runner) -> None:
        self._executor = executor
        self._handlers = handlers
        self._runner = runner
        self._bell = Bell(runner.loop)
        self._open: dict[int, Call] = {}

    def begin(self, m: dict[str, Any]) -> None:
        """Has the handler of a call's type answer it."""
        call = Call(self._executor, self._bell, m)
        handler = self._handlers.get(m["type"])
        if handler is None:
            call.end(_result.refusal("no_handler", f"the agent has no handler for the type {m['type']!r}"))
            return
        if self._executor.draining or self._executor.closed:
            call.end(_result.refusal("draining", "the agent is draining"))
            return
        job = Job(
            type=m["type"],
            payload=payload_of(m),
            timeout=seconds(m.get("timeout_ms")),
            traceparent=m.get("traceparent", ""),
            called=True,
            _told=call,
        )
        call.run = Run(handler, job, lambda value, error: self._finish(call, value, error))
        self._open[call.id] = call
        self._runner.start([call.run])

    def _finish(self, call: Call, value: Any, error: BaseException | None) -> None:
        assert call.run is not None
        outcome = _result.conclude(value, error, call.run.why, call.run.reason)
        failure = outcome.fields.get("error") if outcome else None
        if failure and failure["kind"] in ("no_handler", "draining"):
            # These kinds mean that no handler ran, so the node would try another agent.
            failure["kind"] = "handler_" + failure["kind"]
        with self._executor.lock:
            call.end(outcome or _result.cancelled(call.run.reason))
            self._close(call)

    def _close(self, call: Call) -> None:
        if call.over and self._open.get(call.id) is call:
            del self._open[call.id]
            self._bell.ring()

    async def answered(self) -> None:
        """Waits until no call is open. Unlike the other methods it takes the lock itself."""
        while True:
            with self._executor.lock:
                if not self._open:
                    return
                change = self._bell.next()
            await change

    def allow(self, m: dict[str, Any]) -> None:
        """Gives a call new credit."""
        if (call := self._open.get(m["call"])) is not None:
            call.allow(m.get("bytes", 0))
            self._close(call)

    def add_input(self, m: dict[str, Any]) -> None:
        """Keeps what a caller sends for the handler."""
        if (call := self._open.get(m["call"])) is not None:
            call.add_input(m)

    def hang_up(self, m: dict[str, Any]) -> None:
        """Ends a call for which nobody waits any more."""
        if (call := self._open.get(m["call"])) is not None:
            self._stop(call, m.get("reason", ""))

    def _stop(self, call: Call, reason: str) -> None:
        if call.run is not None:
            self._runner.stop(call.run, Stop.CANCELLED, reason)

    def disconnected(self) -> None:
        """Ends all calls but those for which nobody ever waited. Their handlers may take longer, and say
        nothing more: the next connection gives their numbers to other calls."""
        for call in self._open.values():
            if not call.forget:
                call.abandon()
                self._stop(call, "the connection to the caller is lost")
        self._open.clear()
        self._bell.ring()

    def abort(self) -> None:
        for call in self._open.values():
            if call.run is not None:
                self._runner.stop(call.run, Stop.SHUTDOWN)
