"""The job objects that handlers receive."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextvars
import logging
import threading
from collections.abc import AsyncIterator, Awaitable, Coroutine, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timezone
from typing import Any, Protocol, TypeVar

from . import _text
from .outcomes import Stopped, StopReason

T = TypeVar("T")

# The maximum size of a checkpoint, in bytes.
MAX_CHECKPOINT = 256 << 10

_LOG_LEVELS = {level: level for level in ("debug", "info", "warn", "error", "stdout", "stderr")}


class HandlerSink(Protocol):
    """Receives a handler's logs, progress, checkpoints and output. There is one implementation
    for job attempts and one for calls.
    """

    @property
    def stop_cause(self) -> StopReason | None: ...

    def write_log(self, level: str, text: str) -> None: ...

    def report_progress(self, progress: dict[str, Any]) -> None: ...

    @property
    def log_full(self) -> bool: ...

    async def wait_for_log_space(self) -> None: ...

    async def save_checkpoint(self, data: bytes) -> None: ...

    async def send(self, part: Any) -> None: ...

    async def read_input(self) -> list[Any]: ...


@dataclass(eq=False)
class Attempt:
    """The base class of Job and BlockingJob. It describes one attempt of a job, or a call.

    To unit test a handler, create a Job or BlockingJob directly. An object created this way
    discards logs, progress, checkpoints and output.
    """

    type: str
    # A JSON value, bytes, or None if the job has no payload.
    payload: Any = None
    # The job's ID and the attempt's fencing token. For a call, `id` and `fence` are 0. The token
    # increases with each attempt, so an external system can use the token to reject writes from an
    # older attempt.
    id: int = 0
    fence: int = 0
    queue: str = "default"
    attempt: int = 1
    max_attempts: int = 1
    # The number of earlier attempts that were snoozed.
    snoozed: int = 0
    priority: int = 4
    # The last checkpoint that an earlier attempt saved, or None.
    last_checkpoint: bytes | None = None
    # When the job was submitted, according to the cluster's clock.
    created_at: datetime = field(default_factory=lambda: datetime.now(timezone.utc))
    # The attempt's time limit in seconds, or 0 for no limit.
    timeout: float = 0
    metadata: dict[str, str] = field(default_factory=dict)
    tags: list[str] = field(default_factory=list)
    correlation_id: str = ""
    traceparent: str = ""
    # For a job created by a schedule, the schedule's name and the scheduled time of the tick.
    schedule: str = ""
    tick: datetime | None = None
    # `batch` is the ID of the batch that contains the job. If this is a batch's callback job, such
    # as its on_success job, `callback_of` is the ID of that batch. Each field is 0 if it does not
    # apply.
    batch: int = 0
    callback_of: int = 0
    # True if the handler is serving a call instead of a job. Calls are not stored.
    is_call: bool = False

    _sink: HandlerSink | None = field(default=None, repr=False)

    @property
    def stopping(self) -> StopReason | None:
        """The reason why the handler was asked to stop, or None."""
        return self._sink.stop_cause if self._sink else None

    def log(self, text: str, level: str = "info") -> None:
        """Writes text to the job's log.

        Lines are buffered until the cluster has stored them. If the buffer overflows, lines
        in the middle of the buffer are dropped, and the log records how many were dropped.
        If the text exceeds about 1 MiB or 16,384 lines, only its start and end are logged.

        Args:
            text: The text to log. Each line becomes a separate log entry.
            level: "debug", "info", "warn" or "error", or "stdout" or "stderr" for the
                output of a subprocess. Any other level becomes "info".
        """
        if self._sink:
            self._sink.write_log(_LOG_LEVELS.get(level, "info"), text)

    def progress(self, percent: float, message: str = "") -> None:
        """Reports progress as a percentage from 0 to 100.

        The optional message may be up to 1 KiB. You can call this method often. For a job,
        the agent sends only the latest value, at most about ten times per second.
        """
        if self._sink:
            percent = float(min(max(percent, 0), 100)) if percent == percent else 0
            self._sink.report_progress({"percent": percent, "message": message})

    def progress_step(self, number: int, of: int, message: str = "") -> None:
        """Reports progress as a step count. For example, progress_step(3, of=10) means step 3 of
        10.
        """
        if self._sink:
            number, of = (int(min(max(0, n), _text.MAX_INTEGER)) for n in (number, of))
            percent = min(number / of * 100, 100) if of else 0
            self._sink.report_progress({"percent": percent, "step": number, "steps": of, "message": message})

    async def _save_checkpoint(self, data: bytes) -> None:
        size = memoryview(data).nbytes  # len() counts the items of an array, not its bytes
        if size > MAX_CHECKPOINT:
            raise ValueError(f"the checkpoint is {size} bytes; the limit is {MAX_CHECKPOINT}")
        if self._sink:
            await self._sink.save_checkpoint(bytes(memoryview(data)))

    async def _send(self, part: Any) -> None:
        if self._sink:
            await self._sink.send(part)


class Job(Attempt):
    """The argument of an async handler.

    When the handler must stop, its task is cancelled with asyncio.CancelledError, and the
    stopping property gives the reason. From then on, drain(), checkpoint(), send() and input()
    also raise asyncio.CancelledError, in any task. These methods always yield to the event loop.
    """

    async def drain(self) -> None:
        """Waits until the log buffer has space. Call it in loops that log heavily, to avoid
        dropping lines.
        """
        await self._perform(self._sink.wait_for_log_space() if self._sink else asyncio.sleep(0))

    async def checkpoint(self, data: bytes) -> None:
        """Saves data for the job's next attempt, and waits until the cluster has stored it.

        The next attempt receives the data in last_checkpoint, regardless of how this attempt
        ends. Each checkpoint replaces the previous checkpoint. The cluster deletes the
        checkpoint when the job completes. If the handler is serving a call, nothing is
        stored.

        After the handler has been asked to stop, this method still tries to save the data for at
        most one second. It then raises asyncio.CancelledError, even if the data was saved.

        Args:
            data: Up to 256 KiB.

        Raises:
            ValueError: The data is too large, or the cluster rejected the checkpoint.
        """
        await self._perform(self._save_checkpoint(data))

    async def send(self, part: Any) -> None:
        """Streams one chunk of output to the caller of a call, or to the clients watching a job.

        It waits if the receiver is reading more slowly than the handler sends.

        Args:
            part: Bytes, which are sent as binary data, or a JSON value. The limit is 1 MiB.

        Raises:
            Failure: The value is too large or cannot be encoded as JSON.
            ConnectionError: The call has already ended.
        """
        await self._perform(self._send(part))

    async def input(self) -> AsyncIterator[Any]:
        """Yields the input that the caller streams to a call, as bytes or JSON values.

        Iterate over the input only once. A job has no input, so nothing is yielded for a job.
        """
        while self._sink and (parts := await self._perform(self._sink.read_input())):
            for part in parts:
                yield part
                await self._yield_to_loop()

    async def _perform(self, operation: Awaitable[T]) -> T:
        """Awaits an operation, yields to the event loop, and raises CancelledError if the handler
        must stop.

        Everything that a handler can await must use this method. An operation may finish without
        suspending, for example while the agent is disconnected. A loop of such operations would
        block all other handlers, and could not be cancelled.
        """
        try:
            result = await operation
        except (Exception, asyncio.CancelledError):  # not GeneratorExit, after which await is an error
            await asyncio.sleep(0)
            raise
        await self._yield_to_loop()
        return result

    async def _yield_to_loop(self) -> None:
        await asyncio.sleep(0)
        if self.stopping is not None:  # the handler caught its cancellation, or this is another task
            raise asyncio.CancelledError


class BlockingJob(Attempt):
    """The argument of a synchronous handler, which runs in a worker thread.

    Python cannot interrupt a thread, so a long-running handler should call check() or sleep()
    regularly. When the handler must stop, these methods raise Stopped. Other methods that
    block, such as checkpoint() and send(), also raise Stopped.
    """

    _loop: asyncio.AbstractEventLoop | None = None
    _stopped: threading.Event
    _pending_calls: set[concurrent.futures.Future[Any]]  # one for each thread that is blocked

    def __post_init__(self) -> None:
        self._stopped = threading.Event()
        self._pending_calls = set()

    @classmethod
    def from_job(cls, job: Job) -> BlockingJob:
        blocking = cls.__new__(cls)
        blocking.__dict__.update(job.__dict__)
        blocking.__post_init__()
        blocking._loop = asyncio.get_running_loop()
        return blocking

    def stop(self) -> None:
        """Asks the handler to stop.

        If the handler is waiting in a blocking method, that method raises Stopped. Otherwise,
        Stopped is raised when the handler next calls check() or a blocking method.
        """
        self._stopped.set()
        for future in self._pending_calls.copy():
            future.cancel()

    def check(self) -> None:
        """Raises Stopped if the handler has been asked to stop."""
        if self._stopped.is_set():
            raise Stopped(self.stopping or StopReason.SHUTDOWN)

    def sleep(self, seconds: float) -> None:
        """Sleeps for the given time. Raises Stopped as soon as the handler is asked to stop."""
        self._stopped.wait(seconds)
        self.check()

    def log(self, text: str, level: str = "info") -> None:
        """Writes text to the job's log like Attempt.log, but blocks while the log buffer is full."""
        super().log(text, level)
        if self._sink and self._sink.log_full:
            self._run_on_loop(self._sink.wait_for_log_space())

    def checkpoint(self, data: bytes) -> None:
        """Saves data for the job's next attempt. This is the blocking version of Job.checkpoint."""
        self._run_on_loop(self._save_checkpoint(data))

    def send(self, part: Any) -> None:
        """Streams one chunk of output. This is the blocking version of Job.send."""
        self._run_on_loop(self._send(part))

    def input(self) -> Iterator[Any]:
        """Yields the caller's input. This is the blocking version of Job.input."""
        while self._sink and (parts := self._run_on_loop(self._sink.read_input())):
            yield from parts

    def _run_on_loop(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Runs a coroutine on the application's event loop and blocks until it finishes."""
        if self._loop is None:  # the job was created directly, as in a unit test
            return asyncio.run(coroutine)
        future = asyncio.run_coroutine_threadsafe(coroutine, self._loop)
        self._pending_calls.add(future)
        try:
            if self._stopped.is_set():
                future.cancel()
            return future.result()
        except concurrent.futures.CancelledError:
            raise Stopped(self.stopping or StopReason.SHUTDOWN) from None
        finally:
            self._pending_calls.discard(future)


_current_job: contextvars.ContextVar[Attempt | None] = contextvars.ContextVar("orrery_job", default=None)


def current_job() -> Attempt | None:
    """Returns the job of the current handler, or None if called outside a handler."""
    return _current_job.get()


class LogHandler(logging.Handler):
    """A logging handler that writes records to the log of the current job.

    It ignores the SDK's own records. It also ignores records that are logged outside a job
    handler.

    Example:
        logging.getLogger().addHandler(orrery.LogHandler())
    """

    def emit(self, record: logging.LogRecord) -> None:
        job = _current_job.get()
        if job is None or record.name.startswith("orrery."):
            return
        level = (
            "debug"
            if record.levelno < 20
            else "info" if record.levelno < 30 else "warn" if record.levelno < 40 else "error"
        )
        try:
            Attempt.log(job, self.format(record), level)
        except Exception:
            self.handleError(record)
