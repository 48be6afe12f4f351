"""Runs one attempt through the agent's own Invocation, connected to a simulated cluster."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import logging
import math
import threading
from collections.abc import Iterator
from typing import Any

from .. import _text
from .._agent import result
from .._agent.steps.children import Race
from .._agent.steps.history import Message
from .._agent.steps.host import SuspensionDelays
from .._agent.worker import tracking
from .._agent.worker.dispatch import build_job
from .._agent.worker.handlers import Handler
from .._agent.worker.invocation import Invocation
from .._agent.worker.log_capture import capture_logging
from .._agent.worker.offline import OfflineBackend
from ..job import BlockingJob, Job, _current_job
from ..outcomes import Failure, Stopped
from ._cluster import SimulatedJob


class _InlineWorker:
    """Serves an invocation's operations on the calling thread."""

    uninterrupted: contextlib.AbstractContextManager[None] = contextlib.nullcontext()
    in_forked_child = False

    def __init__(self, invocation: Invocation, output: OfflineBackend) -> None:
        self._invocation = invocation
        self._output = output
        self.on_alarm = output.on_alarm

    def send(self, *message: Any) -> None:
        match message:
            case "notify", _, method, args:
                self._output.notify(method, *args)
            case "request", _, request, method, args:
                self._invocation.handle_reply(request, self._output.call(method, *args), None)

    def wait(self, future: concurrent.futures.Future[Any], timeout: float = math.inf) -> None:
        if not future.done():
            concurrent.futures.wait([future], min(timeout, threading.TIMEOUT_MAX))

    def must_linger(self, invocation: Invocation) -> bool:
        return False

    def poll(self) -> None: ...

    def exit_if_forked(self, error: BaseException | None) -> None: ...

    def finish(self, invocation: Invocation, outcome: result.Outcome | None) -> None: ...


class SimulatedAttempt(Invocation):
    """An attempt that is suspended at every wait, however short. `fields` overrides attributes of its job."""

    suspension_delays = SuspensionDelays(idle=0, replay=SuspensionDelays().concurrent, short_wait=-math.inf)

    def __init__(self, handler: Handler, cluster: SimulatedJob, output: OfflineBackend, fields: Message) -> None:
        super().__init__(_InlineWorker(self, output), 0, handler, _copy(cluster.dispatch()), None)
        job = build_job(Job if handler.is_async else BlockingJob, self.message, self)
        self._job = type(job)(**{**vars(job), **fields})
        if self._job.is_call:
            del self.message["job"]
        self._cluster = cluster
        self._output = output
        self.report: Message = {}  # the fields of the result message
        self.value: Any = None
        self.error: BaseException | None = None
        self.step_errors: dict[str, BaseException | None] = {}  # the last exception of each function

    def run(self) -> None:
        with self._running():
            super().run()

    async def run_async(self) -> None:
        tracking.track_branches(asyncio.get_running_loop())
        with self._running():
            await asyncio.create_task(super().run_async())  # a suspension cancels this task

    @contextlib.contextmanager
    def _running(self) -> Iterator[None]:
        token = _current_job.set(self._job)
        try:
            with capture_logging(level=logging.INFO):
                yield
        finally:
            _current_job.reset(token)
        if self.error is not None and not isinstance(self.error, (Exception, SystemExit)):
            raise self.error  # such as pytest.fail, Ctrl-C or the cancellation of the test

    def send_step(self, step: Message) -> None:
        if "children" in step and self._steps is not None:
            children = self._steps.driver.coordinator.active[step["name"]].children
            if isinstance(children, Race):
                self._cluster.race_keys[step["name"]] = children.keys
        if "attempt" in step and "error" not in step:
            self._output.keep_output()
        ack = self._cluster.handle(_copy(step))
        self.handle_step_ack(_copy({"name": step["name"], "seq": step["seq"], **ack}))

    def log_failure(self, failure: Message, error: BaseException | None, step: str = "") -> None:
        self.step_errors[step] = error

    def _encode(self, value: Any, error: BaseException | None) -> result.Outcome | None:
        outcome = self._build_outcome(value, error)
        assert outcome is not None
        self.report = outcome.fields
        self.value = value
        overridden = self._ending and isinstance(error, (Exception, Stopped, asyncio.CancelledError))
        self.error = None if overridden else error
        if self.error is None and outcome.failure_kind():
            self.error = Failure(self.report["error"]["message"], kind=outcome.failure_kind(), permanent=True)
        return outcome


def _copy(message: Message) -> Message:
    return dict(_text.decode_json(_text.encode_json(message)))
