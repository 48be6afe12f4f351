"""Assigns runs to workers, and stops them."""

from __future__ import annotations

import asyncio
import enum
import functools
import itertools
import math
import operator
import os
import socket
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..outcomes import StopReason
from . import channel, clock, describe, processes, resources, result
from .lease import Lease
from .log import log
from .run import TWIN_TYPE, Run
from .supervisor import ACTIVE_RUN, JOB_LEASE, KILL_AT, STOP_AT, Command, Supervisor

# A shared worker gets no new runs once a run has been stopping or lingering for this many seconds.
_RETIRE_AFTER = 1.0
# Seconds that the other handlers of a shared worker get for cleanup before the worker is killed.
_NEIGHBOR_GRACE = 0.25
_MAX_KEPT_RUNNING = 100  # the protocol's limit
_EXIT_STUCK = 70  # EX_SOFTWARE in sysexits.h


@dataclass(frozen=True)
class PoolConfig:
    """The pool's limits. Agent documents the fields."""

    stop_grace: float
    max_blocking_calls: int
    max_jobs_per_worker: int | None
    exit_on_stuck_handler: bool
    worker_start_timeout: float
    worker_drain_timeout: float
    resources: Sequence[resources.Resource] = ()


class _Role(enum.IntEnum):
    EXCLUSIVE = enum.auto()  # runs one synchronous handler at a time
    SHARED = enum.auto()  # runs all async handlers, or all handlers if there is no isolation
    DEDICATED = enum.auto()  # runs one synchronous job that has resources, which ends when the worker is dead
    TWIN = enum.auto()  # runs only the twin handler, which can therefore keep state


class _Worker:
    channel: channel.Channel

    def __init__(self, index: int, role: _Role) -> None:
        self.index, self.role = index, role
        self.pid = 0  # 0 until the worker is ready
        self.status: memoryview[float] | None = None  # None for the in-process worker
        # The worker's end of the socket. It stays open until the worker is ready, because macOS
        # can discard a socket that is closed while in transit.
        self.peer: socket.socket | None = None
        self.start_timer: asyncio.TimerHandle | None = None
        self.runs: dict[int, Run] = {}
        self.leases: Counter[float] = Counter()  # the number of jobs with each Run.lease
        self.assigned = 0
        self.retired = False  # it gets no new runs
        self.drained = False  # it is retired, and all its handlers have returned
        self.exited = asyncio.Event()

    def end_startup(self) -> None:
        """Releases the resources that are needed only until the worker is ready."""
        if self.peer is not None:
            self.peer.close()
        if self.start_timer is not None:
            self.start_timer.cancel()


class Pool:
    """Runs handlers in workers, which it starts on demand.

    `workers` is the supervisor, or the socket of the in-process worker. `is_async` has an entry for
    each job type.
    """

    def __init__(self, workers: Supervisor | socket.socket, is_async: Mapping[str, bool], config: PoolConfig) -> None:
        self.lease = Lease()
        self.kept_running: list[dict[str, Any]] = []  # for the next heartbeat
        self.is_async, self.config = is_async, config
        # Functions that any handler can invoke in addition to the methods of its Sink.
        self.services: dict[str, Callable[..., Any]] = {"sleep": asyncio.sleep}
        self._loop = asyncio.get_running_loop()
        self._workers: dict[int, _Worker] = {}
        self._available: dict[_Role, list[_Worker]] = {role: [] for role in _Role}
        self._worker_of: dict[Run, _Worker] = {}
        self._blocking_calls: set[Run] = set()
        self._waiting_calls: dict[Run, None] = {}  # an ordered set, which CallRegistry bounds
        self._warned_types: set[str] = set()  # see _warn_of_shared_process
        self._supervisor = workers if isinstance(workers, Supervisor) else None
        if isinstance(workers, socket.socket):
            self._add_worker(_Worker(0, _Role.SHARED), workers)

    async def supervise(self) -> None:
        """Handles worker exits until it is cancelled. Raises RuntimeError if the supervisor dies."""
        await (self._supervisor.watch(self._handle_exit) if self._supervisor else self._loop.create_future())
        for worker in self._workers.values():
            if worker.pid:
                processes.kill_group(worker.pid)
        raise RuntimeError("the process that supervises the workers has died; restart the agent")

    async def end_idle_workers(self) -> None:
        """Ends the worker processes that have no runs, and waits until they are dead."""
        idle = [worker for worker in self._workers.values() if self._supervisor and worker.pid and not worker.runs]
        for worker in idle:
            self._end(worker)
        for worker in idle:
            await worker.exited.wait()

    def close(self) -> None:
        for worker in self._workers.values():
            worker.channel.close()

    # Starting runs.

    def start(self, run: Run) -> None:
        """Starts a run. Neither start() nor stop() calls Run.on_finish synchronously."""
        if run.is_call and not self.is_async[run.message["type"]]:
            if len(self._blocking_calls) >= self.config.max_blocking_calls:
                self._waiting_calls[run] = None
                return
            self._blocking_calls.add(run)
        try:
            worker = self._acquire(run)
        except OSError as exc:
            self._loop.call_soon(self._finish, run, result.crashed(f"could not be started: {exc}"))
            return
        worker.runs[run.id], self._worker_of[run] = run, worker
        self._count_lease(worker, run, 1)
        worker.assigned += 1
        is_used_up = worker.assigned == self.config.max_jobs_per_worker and worker.role is not _Role.TWIN
        if is_used_up or worker.role is _Role.DEDICATED:
            self._retire(worker)
        if run.resource_ids and worker.role is _Role.SHARED:
            self._warn_of_shared_process(run)
        if worker.pid:
            self._send_start(worker, run)

    def gets_dedicated_worker(self, run: Run) -> bool:
        """Reports whether a run needs a new process. A library such as CUDA reads its variable only once."""
        return self._role_for(run) is _Role.DEDICATED

    def _role_for(self, run: Run) -> _Role:
        type = run.message["type"]
        if self._supervisor is None:
            return _Role.SHARED
        if type == TWIN_TYPE:
            return _Role.TWIN
        if self.is_async[type]:
            return _Role.SHARED
        return _Role.DEDICATED if run.resource_ids else _Role.EXCLUSIVE

    def _warn_of_shared_process(self, run: Run) -> None:
        """Warns, once for each job type, that a variable does not restrict the handler to its units."""
        type = run.message["type"]
        names = [
            resource.env for resource in self.config.resources if resource.env and resource.name in run.resource_ids
        ]
        if names and type not in self._warned_types:
            self._warned_types.add(type)
            log.warning(
                "the handler of %s shares its process with other jobs, so %s is not set to its units; "
                "select the units in job.resources yourself, or %s",
                type,
                " or ".join(names),
                "define it with def instead of async def" if self._supervisor else "run a def handler with isolation",
            )

    def _acquire(self, run: Run) -> _Worker:
        role = self._role_for(run)
        available = self._available[role]
        if not available:
            # The handlers of a shared worker select their own units, so it keeps the agent's variables.
            declared = () if role is _Role.SHARED else self.config.resources
            self._spawn(role, resources.variables(declared, run.resource_ids))
        return available[-1] if role is _Role.SHARED else available.pop()

    def _spawn(self, role: _Role, variables: dict[str, str]) -> None:
        assert self._supervisor is not None
        worker = _Worker(next(index for index in itertools.count() if index not in self._workers), role)
        sock, worker.peer = socket.socketpair()
        worker.status = self._supervisor.status[worker.index]
        worker.status[ACTIVE_RUN] = 0
        self._publish_deadline(worker)
        self._supervisor.send(Command.SPAWN, worker.index, worker.peer)
        self._add_worker(worker, sock)
        worker.channel.send("environment", variables)
        worker.start_timer = self._loop.call_later(self.config.worker_start_timeout, self._handle_slow_start, worker)

    def _handle_slow_start(self, worker: _Worker) -> None:
        limit = self.config.worker_start_timeout
        message = f"the worker did not start within {limit:g} s; check on_worker_start, or raise worker_start_timeout"
        log.error("%s", message)
        self._kill(worker)
        for run in list(worker.runs.values()):
            self._end_unstarted(worker, run, result.rejected("worker_start_failed", message))

    def _end_unstarted(self, worker: _Worker, run: Run, outcome: result.Outcome | None) -> None:
        """Ends a run whose worker is still starting."""
        if worker.role is not _Role.DEDICATED:
            self._release(worker, run)
            self._loop.call_soon(self._finish, run, outcome)
        elif not run.returned:  # on_worker_start may be using the units, so the run ends when the worker is dead
            run.returned, run.outcome = True, outcome
            self._kill(worker)

    def _add_worker(self, worker: _Worker, sock: socket.socket) -> None:
        on_message = functools.partial(self._handle_message, worker)
        worker.channel = channel.Channel(sock, on_message, lambda: self._kill(worker))
        self._workers[worker.index] = worker
        self._available[worker.role].append(worker)

    def _send_start(self, worker: _Worker, run: Run) -> None:
        run.started_at = clock.now()
        worker.channel.send("start", run.id, run.message, run.start_deadline)
        if (timeout_ms := run.message.get("timeout_ms") or 0) > 0:
            run.timers.append(self._loop.call_later(timeout_ms / 1000, self.stop, run, StopReason.TIMEOUT))

    def forward_step_ack(self, run: Run, ack: dict[str, Any]) -> None:
        if run.started_at is not None and run in self._worker_of:
            self._worker_of[run].channel.send("step_ack", run.id, ack)
        elif ack.get("cancel_requested"):  # a worker that starts later can ask for everything else
            run.message["cancel_requested"] = True

    # Leases.

    def publish_deadlines(self) -> None:
        """Passes a renewed or changed lease to the supervisor."""
        for worker in self._workers.values():
            self._publish_deadline(worker)

    def extend_lease(self, run: Run, lease_ms: int) -> None:
        run.message["lease_ms"] = lease_ms
        worker = self._worker_of.get(run)
        if worker is not None:
            worker.leases[lease_ms / 1000] += 1  # first, so that the worker never lacks a deadline
            self._count_lease(worker, run, -1)
            if run.started_at is not None:
                worker.channel.send("lease", run.id, lease_ms)
        run.lease = lease_ms / 1000

    def _count_lease(self, worker: _Worker, run: Run, change: int) -> None:
        if run.lease is not None:
            worker.leases[run.lease] = worker.leases.get(run.lease, 0) + change
            if not worker.leases[run.lease]:
                worker.leases.pop(run.lease)
            self._publish_deadline(worker)

    def _publish_deadline(self, worker: _Worker) -> None:
        if (status := worker.status) is None:
            return
        if not worker.leases:
            status[KILL_AT] = status[STOP_AT] = math.inf
            return
        shortest = min(worker.leases)
        status[STOP_AT] = self.lease.expires_at(shortest)
        status[KILL_AT] = status[STOP_AT] + self.lease.terms.stop_grace
        status[JOB_LEASE] = max(shortest, self.lease.terms.duration)

    # Messages from workers.

    def _handle_message(self, worker: _Worker, message: channel.Message) -> None:
        kind, id, *body = message
        if kind == "ready":
            self._handle_ready(worker, id)
        elif (run := worker.runs.get(id)) is None:
            pass
        elif kind == "done":
            self._handle_done(worker, run, *body)
        elif kind == "notify":
            self._invoke(run, *body)
        elif kind == "start_step":
            run.overruns.start_step(*body)
        elif kind == "end_step":
            run.overruns.end_step(*body)
        elif kind == "request":
            task = run.requests[body[0]] = self._loop.create_task(self._serve_request(worker, run, *body))
            task.add_done_callback(lambda _: run.requests.pop(body[0]))
        elif kind == "cancel" and body[0] in run.requests:
            run.requests[body[0]].cancel()

    def _handle_ready(self, worker: _Worker, pid: int) -> None:
        worker.pid = pid
        worker.end_startup()
        for run in worker.runs.values():
            if not run.returned:
                self._send_start(worker, run)

    def _invoke(self, run: Run, method: str, args: tuple[Any, ...]) -> Any:
        return (self.services.get(method) or operator.attrgetter(method)(run.sink))(*args)

    async def _serve_request(self, worker: _Worker, run: Run, request: int, method: str, args: tuple[Any, ...]) -> None:
        try:
            worker.channel.send("reply", run.id, request, await self._invoke(run, method, args), None)
        except (Exception, asyncio.CancelledError) as exc:
            worker.channel.send("reply", run.id, request, None, exc)

    def _handle_done(self, worker: _Worker, run: Run, fields: dict[str, Any] | None, value: bytes, state: int) -> None:
        run.returned, run.outcome = True, result.Outcome(fields, value) if fields else None
        run.overruns.close()
        run.lingering = state == channel.LINGERING
        if run.lingering:
            run.timers.append(self._loop.call_later(_RETIRE_AFTER, self._handle_long_linger, worker, run))
        elif state != channel.REUSABLE:
            self._retire(worker)
        if state in (channel.LINGERING, channel.TAINTED) or worker.role is _Role.DEDICATED:
            self._limit_grace(worker, run, self.config.worker_drain_timeout)
            self._end_if_idle(worker)
        else:
            self._release(worker, run)
            self._finish(run, run.outcome)

    def _handle_long_linger(self, worker: _Worker, run: Run) -> None:
        log.warning(
            "%s left a task, thread or process running, which delays its outcome; replacing worker process %d "
            "(create shared clients in on_worker_start, and stop other work before the handler ends)",
            _describe(run),
            worker.pid,
        )
        self._retire(worker)

    def _release(self, worker: _Worker, run: Run) -> None:
        del worker.runs[run.id], self._worker_of[run]
        self._count_lease(worker, run, -1)
        if worker.retired or worker.runs:
            self._end_if_idle(worker)
        elif worker.role is not _Role.SHARED:
            self._available[worker.role].append(worker)

    def _finish(self, run: Run, outcome: result.Outcome | None) -> None:
        run.finish(outcome)
        if run in self._blocking_calls:
            self._blocking_calls.remove(run)
            if (waiting := next(iter(self._waiting_calls), None)) is not None:
                del self._waiting_calls[waiting]
                self.start(waiting)

    # Stopping runs.

    def stop(self, run: Run, cause: StopReason, detail: str = "", grace: float = math.inf) -> None:
        """Asks a handler to stop, and kills its worker after `grace` or stop_grace, if that is shorter."""
        worker = self._worker_of.get(run)
        if worker is None:
            if run in self._waiting_calls:
                del self._waiting_calls[run]
                self._loop.call_soon(self._finish, run, result.stopped(cause, detail))
            return
        if run.started_at is None:
            self._end_unstarted(worker, run, result.stopped(cause, detail))
            return
        self._request_stop(worker, run, cause, detail)
        run.overruns.stop(cause)  # first, so that its warning precedes a kill with the same delay
        self._limit_grace(worker, run, min(grace, self.config.stop_grace))
        if cause is StopReason.LEASE_LOST and self._supervisor is None and "job" in run.message:
            run.timers.append(self._loop.call_later(grace, self._report_stuck, run))

    def _report_stuck(self, run: Run) -> None:
        """Handles a handler in the agent's own process that has outlived its lease."""
        if self.config.exit_on_stuck_handler:
            _exit_process(run)
        log.error("%s is still running after its lease expired; its job may also start elsewhere", _describe(run))
        if len(self.kept_running) < _MAX_KEPT_RUNNING:
            self.kept_running.append({"job": run.message["job"], "fence": run.message["fence"]})

    def unwind(self, run: Run, cause: StopReason) -> None:
        """Stops a running handler that has suspended its job or misused a step.

        Unlike with stop(), stop_grace applies only to the handler. Its leftovers may linger.
        """

        def enforce(worker: _Worker) -> None:
            if not run.returned:
                self._force_stop(worker, run)

        if (worker := self._worker_of.get(run)) is not None:
            self._request_stop(worker, run, cause, "")
            run.timers.append(self._loop.call_later(self.config.stop_grace, enforce, worker))

    def _request_stop(self, worker: _Worker, run: Run, cause: StopReason, detail: str) -> None:
        if run.stop_cause is not None:
            return
        run.stop_cause, run.stop_detail = cause, detail
        worker.channel.send("stop", run.id, cause, detail)
        if worker.role is _Role.SHARED:
            run.timers.append(self._loop.call_later(_RETIRE_AFTER, self._handle_slow_stop, worker, run))
        else:
            self._command(Command.INTERRUPT, worker)

    def _handle_slow_stop(self, worker: _Worker, run: Run) -> None:
        self._retire(worker)
        if worker.status is not None and worker.status[ACTIVE_RUN] == run.id:  # it is blocking the event loop
            self._command(Command.INTERRUPT, worker)

    def _limit_grace(self, worker: _Worker, run: Run, grace: float) -> None:
        if (kill_at := clock.now() + grace) < run.kill_at:
            run.kill_at = kill_at
            run.timers.append(self._loop.call_later(grace, self._force_stop, worker, run))

    def _force_stop(self, worker: _Worker, run: Run) -> None:
        if self._supervisor is None:
            log.warning("%s has not stopped, and cannot be killed because it is not isolated", _describe(run))
            return
        log.warning("%s has not stopped; killing worker process %d", _describe(run), worker.pid)
        self._retire(worker)
        neighbors = [other for other in worker.runs.values() if other.stop_cause is None and not other.returned]
        for other in neighbors:
            self.stop(other, StopReason.SHUTDOWN)
        self._loop.call_later(_NEIGHBOR_GRACE if neighbors else 0, self._kill, worker)

    # Ending workers.

    def _retire(self, worker: _Worker) -> None:
        if self._supervisor is not None:
            worker.retired = True
            if worker in self._available[worker.role]:
                self._available[worker.role].remove(worker)

    def _end_if_idle(self, worker: _Worker) -> None:
        if not worker.runs:
            self._end(worker)
        elif all(run.returned for run in worker.runs.values()):
            self._end_leftovers(worker)

    def _end_leftovers(self, worker: _Worker) -> None:
        """Lets the lingering runs cancel their tasks, and ends the worker once they have done so."""
        if not any(run.lingering for run in worker.runs.values()):
            self._end(worker)
        elif not worker.drained:
            worker.drained = True
            self._retire(worker)
            for run in worker.runs.values():
                worker.channel.send("drained", run.id)
                self._limit_grace(worker, run, self.config.stop_grace)

    def _end(self, worker: _Worker) -> None:
        """Asks a worker to run its exit hooks and exit, and kills it after stop_grace."""
        self._retire(worker)
        worker.channel.send_eof()
        self._loop.call_later(self.config.stop_grace, self._kill, worker)

    def _kill(self, worker: _Worker) -> None:
        self._retire(worker)
        self._command(Command.KILL, worker)

    def _command(self, command: Command, worker: _Worker) -> None:
        if self._supervisor is not None and self._workers.get(worker.index) is worker:
            self._supervisor.send(command, worker.index)

    def _handle_exit(self, index: int, cause: str | None) -> None:
        worker = self._workers.pop(index)
        worker.exited.set()
        assert worker.status is not None
        active, worker.status = int(worker.status[ACTIVE_RUN]), None  # a new worker may reuse the index
        self._retire(worker)
        while worker.channel.read():
            pass
        worker.channel.close()
        worker.end_startup()
        for run in list(worker.runs.values()):
            self._release(worker, run)
            self._finish(run, _outcome_after_exit(run, cause, innocent=active not in (0, run.id)))


def _outcome_after_exit(run: Run, cause: str | None, innocent: bool) -> result.Outcome | None:
    """Returns the outcome of a run whose worker has died.

    A run is innocent if the code of another run, even a finished one, crashed the worker or was
    blocking its event loop.
    """
    if run.returned:
        return run.outcome
    if cause is None:
        log.warning("%s was killed with its worker process, in which a job had outlived its lease", _describe(run))
    if cause is None or (innocent and run.stop_cause is not StopReason.CANCELLED):
        return None
    if run.stop_cause is not None:
        return result.stopped(run.stop_cause, run.stop_detail)
    log.warning("the worker process of %s %s", _describe(run), cause)
    return result.crashed(cause)


def _describe(run: Run) -> str:
    return describe.handler(run.message)


def _exit_process(run: Run) -> None:
    log.critical(
        "%s is still running after its lease expired; exiting so that the job cannot run twice concurrently "
        "(exit_on_stuck_handler=False disables this)",
        _describe(run),
    )
    log.flush(timeout=0.05)
    os._exit(_EXIT_STUCK)
