"""The process that holds a Celery worker's jobs. It does not import Celery or the application.

As a separate process, it needs no threads in a worker that forks or that gevent has patched, and
no task can delay its heartbeats. If the worker is killed, it returns the worker's jobs immediately.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import os
import pickle
import signal
import socket
import sys
import tempfile
import uuid
from dataclasses import dataclass, field
from typing import Any

from .._agent import channel
from .._agent.result import RemoteFailure, RemoteResult
from ..agent import Agent, RejectedError
from ..client import Client
from ..errors import Error, Forbidden, NotFound
from ..job import Job
from ..outcomes import Failure, Snooze, StopReason
from . import revocation
from .messages import MAX_LOG_DATAGRAM, Config, Outcome, Properties
from .names import CONTROL_TYPE

_DRAIN_TIMEOUT = 365 * 86400.0  # Celery waits for its running tasks without a limit
# Seconds for which the agent tries to deliver its results after the worker has gone. It is the default lease.
_EXIT_TIMEOUT = 300.0
_READ_RETRY_DELAY = 5.0  # seconds
_POLL_INTERVAL = 0.01  # seconds

# A checkpoint is the number of the attempt that started the task, or one of these.
_RETRIED = b"retried:"  # followed by the job's result
_REVOKED = b"revoked"

_REVOKED_KIND = "TaskRevokedError"


@dataclass
class _Delivery:
    job: Job
    started: bool = False
    acknowledged: bool = False  # when it started
    revoked: bool = False  # a revoke command has named the task
    outcome: Outcome | None = None
    changed: asyncio.Event = field(default_factory=asyncio.Event)


class _Relay:
    """Passes jobs and calls to the worker, and its responses to the cluster."""

    def __init__(self, config: Config, sock: socket.socket, log_socket: socket.socket) -> None:
        self._loop = asyncio.get_running_loop()
        self._client = Client(**config.arguments)
        self._agent = self._create_agent(config)
        self._deliveries: dict[str, _Delivery] = {}
        self._commands: dict[str, asyncio.Future[list[str]]] = {}
        self._worker = channel.Channel(sock, self._handle_message, self._handle_eof)
        self._worker_gone = False
        self._accepts_tasks = True
        self._log_socket = log_socket
        self._log_path: str = log_socket.getsockname()

    async def run(self) -> None:
        self._loop.add_reader(self._log_socket, self._read_logs)
        self._announce()
        await self._agent.serve(signals=False)

    def _create_agent(self, config: Config) -> Agent:
        agent = Agent(
            **config.arguments,
            name=config.name,
            queues=config.queues or ["default"],  # without queues, it has no task types
            slots=config.slots,
            drain_timeout=_DRAIN_TIMEOUT,
            stop_grace=_DRAIN_TIMEOUT,  # Celery stops its own tasks
            capture_logging=False,
        )
        for type in config.types:
            agent.handler(type)(self._run_task)
        if config.remote_control:
            agent.handler(CONTROL_TYPE)(self._run_command)
        gc.freeze()  # the imported modules are most of the heap
        return agent

    def send(self, *message: Any) -> None:
        if not self._worker_gone:
            self._worker.send(*message)

    def _announce(self) -> None:
        if self._agent.connected:
            self.send("connected")
        else:
            self._loop.call_later(_POLL_INTERVAL, self._announce)

    # Messages from the worker and its pool.

    def _handle_message(self, message: channel.Message) -> None:
        match message:
            case "drain",:
                self._agent.drain()
            case "return",:
                self._return_unstarted()
            case "started", tag, acknowledged if delivery := self._deliveries.get(tag):
                delivery.started = True
                delivery.acknowledged = acknowledged
                delivery.changed.set()
            case "finished", tag, outcome if delivery := self._deliveries.get(tag):
                delivery.outcome = outcome
                delivery.changed.set()
            case "replies", tag, replies if (command := self._commands.get(tag)) and not command.done():
                command.set_result(replies)

    def _return_unstarted(self) -> None:
        """Only the agent can do this, because a stopping worker may never read its last deliveries."""
        self._accepts_tasks = False
        self._agent.drain()
        for delivery in self._deliveries.values():
            if not delivery.started and delivery.outcome is None:
                delivery.outcome = Outcome("requeued", "the worker stopped")
                delivery.changed.set()

    def _handle_eof(self) -> None:
        self._worker_gone = True
        self._return_unstarted()
        self._loop.call_later(_EXIT_TIMEOUT, lambda: self._agent.drain(immediately=True))
        for command in self._commands.values():
            command.cancel()
        for delivery in self._deliveries.values():
            delivery.changed.set()

    def _read_logs(self) -> None:
        with contextlib.suppress(BlockingIOError):
            while True:
                tag, level, text = pickle.loads(self._log_socket.recv(MAX_LOG_DATAGRAM))
                if delivery := self._deliveries.get(tag):
                    delivery.job.log(text, level)

    # Handlers.

    async def _run_command(self, call: Job) -> list[str]:
        if not call.is_call:  # submitting a job needs less permission than making a call
            raise Failure(f"{CONTROL_TYPE} accepts only calls", permanent=True)

        if "cancel" in call.payload:  # the sender may not cancel a job that a worker has sent
            with contextlib.suppress(Forbidden):  # it belongs to another worker's identity
                await asyncio.to_thread(revocation.cancel_if_waiting, self._client, call.payload["cancel"])
            return []

        revoked = set(call.payload.get("revoked", ()))
        for delivery in self._deliveries.values():
            delivery.revoked |= delivery.job.correlation_id in revoked

        tag = uuid.uuid4().hex
        self._commands[tag] = self._loop.create_future()
        try:
            self.send("command", tag, call.payload["exchange"], call.payload["message"])
            return await self._commands[tag]
        finally:
            del self._commands[tag]

    async def _run_task(self, job: Job) -> RemoteResult:
        if job.last_checkpoint == _REVOKED:
            raise RemoteFailure(_REVOKED_KIND, "revoked; to run the task, send it again", "")
        if job.last_checkpoint and job.last_checkpoint.startswith(_RETRIED):
            return RemoteResult(job.last_checkpoint.removeprefix(_RETRIED).decode())

        try:
            message = await self._read_message(job)
            interrupted = await self._was_interrupted(job)
        except Error as exc:
            raise Snooze(_READ_RETRY_DELAY, f"cannot read the task: {exc}") from None
        if not self._accepts_tasks:
            raise Snooze(0, "the worker has stopped")

        tag = uuid.uuid4().hex
        delivery = self._deliveries[tag] = _Delivery(job)
        try:
            properties = Properties(job.type, job.queue, job.attempt > 1, interrupted, self._log_path)
            self.send("deliver", tag, message, properties)
            await self._wait_for_worker(tag, delivery)
            self._read_logs()
        finally:
            del self._deliveries[tag]

        outcome = delivery.outcome
        if delivery.revoked and (outcome is None or outcome.state == "requeued"):
            outcome = Outcome("revoked", "revoked")  # the next worker may not have the revocation
        if outcome is None and delivery.started and not delivery.acknowledged:
            # A failure uses an attempt, so a task that kills its worker cannot repeat forever.
            raise Failure("the worker died", kind="WorkerLostError")
        if outcome is None:  # if the task has started, the next worker finds the checkpoint
            raise Snooze(0, "the worker stopped")
        if outcome.state == "requeued":
            raise Snooze(0, outcome.text or "")
        if outcome.state == "revoked":
            await self._remember_revocation(job)
            raise RemoteFailure(_REVOKED_KIND, outcome.text or "", "")
        if outcome.state == "failed":
            raise RemoteFailure(outcome.error_kind, outcome.text or "", outcome.traceback)
        if outcome.state == "retried" and await self._prepare_to_fail(job, outcome.text or ""):
            raise RemoteFailure(outcome.error_kind, outcome.text or "", outcome.traceback, retry_after=0)
        return RemoteResult(outcome.text)

    async def _remember_revocation(self, job: Job) -> None:
        """Keeps a retry of the dead letter from running the task."""
        if job.stopping:  # a cancellation or timeout of the job does not revoke the task's ID
            return
        with contextlib.suppress(ValueError):  # rejected, because the job is no longer ours
            await job.checkpoint(_REVOKED)

    async def _prepare_to_fail(self, job: Job, result: str) -> bool:
        """Makes the next attempt complete without running the task. Reports whether this attempt can safely fail."""
        if job.attempt >= job.max_attempts:  # retrying the dead letter would repeat the task's new job
            return False

        try:
            await job.checkpoint(_RETRIED + result.encode(errors="replace"))
        except (ValueError, asyncio.CancelledError):  # the job is no longer ours, or must stop
            return False
        return True

    async def _read_message(self, job: Job) -> str:
        match job.payload:
            case {"message": str(message)}:
                return message
            case {"artifact": str(digest)}:
                try:
                    return await asyncio.to_thread(lambda: b"".join(self._client.stream_artifact(digest)).decode())
                except NotFound:
                    raise Failure(f"the task's message, artifact {digest}, was deleted", permanent=True) from None
        raise Failure("the payload is not a Celery message; send the task with Celery", permanent=True)

    async def _was_interrupted(self, job: Job) -> bool:
        """Reports whether the task has started before, and no operator has retried the job since."""
        if not job.last_checkpoint:
            return False

        # A failure or cancellation finishes such a job, so a later attempt can only come from a retry.
        started_in = int(job.last_checkpoint)
        record = await asyncio.to_thread(self._client.get, job.id)
        return not any(a.number >= started_in and a.outcome in ("failed", "cancelled") for a in record.attempts)

    async def _wait_for_worker(self, tag: str, delivery: _Delivery) -> None:
        """Keeps the job until it has an outcome or the worker has gone, even after a request to stop."""
        job, has_checkpoint = delivery.job, False
        while delivery.outcome is None:
            try:
                if delivery.acknowledged and not has_checkpoint:
                    has_checkpoint = True
                    with contextlib.suppress(ValueError):  # rejected, because the job is no longer ours
                        await job.checkpoint(str(job.attempt).encode())
                elif self._worker_gone:
                    return
                else:
                    await delivery.changed.wait()
                    delivery.changed.clear()
            except asyncio.CancelledError:
                self.send("stop", tag, job.stopping in (StopReason.CANCELLED, StopReason.TIMEOUT))


class _LogForwarder(logging.Handler):
    """Passes the agent's own log records to the worker, which has the application's logging configuration."""

    def __init__(self, relay: _Relay) -> None:
        super().__init__()
        self._relay = relay
        self._loop = asyncio.get_running_loop()

    def emit(self, record: logging.LogRecord) -> None:
        is_job_failure = str(record.msg).startswith("job %d (%s) failed")  # Celery has logged it
        if record.name.startswith("orrery.") and not is_job_failure:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._relay.send, "log", record.levelno, self.format(record))


async def _serve(config: Config, sock: socket.socket, log_socket: socket.socket) -> None:
    relay = _Relay(config, sock, log_socket)
    logging.basicConfig(level=config.log_level, format="%(message)s", handlers=[_LogForwarder(relay)], force=True)
    await relay.run()
    relay.send("exit", "")


def main(descriptor: int) -> None:
    """Serves the worker at the other end of a socket, until that worker closes it or the agent is drained.

    Standard input has the pickled Config, because other users can read a command line.
    """
    # A service manager signals every process of the worker. The agent must outlast its warm shutdown.
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT:
        signal.signal(number, signal.SIG_IGN)

    sock = socket.socket(fileno=descriptor)
    with (
        tempfile.TemporaryDirectory(prefix="orrery-") as directory,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as log_socket,
    ):
        try:
            log_socket.bind(os.path.join(directory, "log"))
            log_socket.setblocking(False)
            asyncio.run(_serve(pickle.load(sys.stdin.buffer), sock, log_socket))
        except (RejectedError, ValueError, OSError) as exc:
            sock.sendall(channel.encode(("exit", str(exc))))
