"""The agent, which runs jobs and serves calls."""

from __future__ import annotations

import asyncio
import os
import re
import secrets
import signal
import socket
import ssl
import threading
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from . import _addresses
from ._agent.calls import CallRegistry
from ._agent.connection import ConnectConfig, ConnectionThread
from ._agent.executor import Executor
from ._agent.heartbeats import Heartbeats
from ._agent.log import log
from ._agent.runner import DaemonThreadPool, Handler, HandlerRunner, as_handler, run_on_new_loop
from ._agent.session import FatalError
from .job import Job

F = TypeVar("F", bound=Callable[..., Any])

# A function that wraps every handler. It receives the job and the next handler in the chain, and
# its return value becomes the result.
Middleware = Callable[[Job, Handler], Awaitable[Any]]

# Shutdown timeouts in seconds. _HANDLER_STOP_TIMEOUT is how long the agent waits for cancelled
# handlers to return. _BYE_TIMEOUT applies separately to each of the next two steps: delivering
# results and sending the bye message.
_HANDLER_STOP_TIMEOUT = 10.0
_BYE_TIMEOUT = 2.0

_SDK = "orrery-python/0.1.0"


class RejectedError(Exception):
    """A node rejected the agent, and reconnecting will not help.

    Attributes:
        code: A machine-readable error code, such as "invalid_hello" or "invalid_token".
    """

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"the node rejected the agent: {message} ({code})")
        self.code = code


class Agent:
    """Connects to a cluster and runs jobs with the registered handlers.

    Jobs run at least once, so handlers should be idempotent. Each job's outcome is recorded
    exactly once.

    Example:
        agent = orrery.Agent("http://127.0.0.1:7700", slots=16)

        @agent.handler("email.send")
        async def send(job: orrery.Job) -> dict[str, str]:
            job.log(f"sending to {job.payload['to']}")
            return {"id": await deliver(job.payload)}

        agent.run()
    """

    def __init__(
        self,
        addresses: str | Iterable[str] = _addresses.DEFAULT_ADDRESS,
        *,
        id: str | None = None,
        name: str | None = None,
        group: str = "",
        labels: Mapping[str, str] | None = None,
        namespace: str = "",
        queues: Iterable[str] = ("default",),
        slots: int | None = None,
        version: str = "",
        token: str = "",
        token_file: str | os.PathLike[str] | None = None,
        ca_file: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
        insecure: bool = False,
        drain_timeout: float = 30.0,
        gauges: Callable[[], Mapping[str, float]] | None = None,
    ) -> None:
        """Creates an agent. It does not connect until you call run() or serve().

        Args:
            addresses: Node URLs, as a list or a comma-separated string. The agent connects
                to one node at a time and discovers the other nodes from it.
            id: The agent's unique ID, which should stay the same across restarts. Defaults
                to the host name with a random suffix.
            name: A display name. Defaults to the host name.
            group: A group name for selecting several agents together.
            labels: Key-value pairs that selectors can match, such as {"gpu": "a100"}.
            namespace: The namespace to join. Empty means the default namespace.
            queues: The queues from which the agent receives jobs.
            slots: The maximum number of concurrent jobs. Defaults to the number of CPUs.
            version: Your application's version, which is shown with the agent.
            token: A bearer token for authentication.
            token_file: A file that contains the token. It overrides token and is read again
                for each connection, so you can rotate the token without a restart.
            ca_file: A PEM file with the CA certificates to trust instead of the system's.
            ssl_context: A custom TLS context. It cannot be combined with ca_file.
            insecure: Allows the token to be sent over plain HTTP to other machines.
            drain_timeout: Seconds to wait for running handlers at shutdown before
                cancelling them.
            gauges: A function that returns up to 64 named numbers to report. It runs on the
                connection thread before each heartbeat and must return quickly.

        Raises:
            ValueError: An address or the token is invalid, the token would be sent
                unencrypted, or both ca_file and ssl_context are set.
        """
        configured = _addresses.normalize_all(addresses)
        has_token = bool(token or token_file)
        _addresses.check_token(token)
        if has_token and not insecure:
            for address in configured:
                _addresses.check_secure(address)
        host = re.sub(r"[^A-Za-z0-9._:/@-]", "-", socket.gethostname())[:100] or "agent"
        self.id = id or f"{host}-{secrets.token_hex(4)}"
        self._slots = slots if slots is not None else os.cpu_count() or 1
        self._hello: dict[str, Any] = {
            "protocol": 1,
            "id": self.id,
            "name": name or host,
            "group": group,
            "labels": dict(labels or {}),
            "queues": list(queues),
            "slots": self._slots,
            "version": version,
            "sdk": _SDK,
        }
        self._connect_config = ConnectConfig(
            addresses=configured,
            token=partial(_read_token, token, token_file),
            has_token=has_token,
            insecure=insecure,
            namespace=namespace,
            tls=_addresses.TlsConfig(ca_file, ssl_context),
        )
        self._drain_timeout = drain_timeout
        self._gauges = gauges
        self._functions: dict[str, Callable[..., Any]] = {}
        self._middleware: list[Middleware] = []
        self._executor: Executor | None = None
        self._drain_steps: list[Callable[[], object]] = (
            []
        )  # each call to drain() removes and runs the next of these callbacks
        self._lock = threading.Lock()

    def handler(self, type: str) -> Callable[[F], F]:
        """Returns a decorator that registers a handler for the jobs and calls of a type.

        An async function receives a Job and runs on the event loop. A regular function
        receives a BlockingJob and runs in a thread. If the function is a generator, each
        value that it yields is sent as output, as with Job.send.

        The return value becomes the result, which may be up to 1 MiB. None means no result,
        bytes are stored as binary data, and other values are encoded as JSON. An exception
        fails the attempt.

        Raises:
            RuntimeError: The agent has already started.
            ValueError: The type already has a handler.
        """

        def register(function: F) -> F:
            if self._executor is not None:
                raise RuntimeError("handlers must be registered before the agent starts")
            if type in self._functions:
                raise ValueError(f"job type {type} already has a handler")
            self._functions[type] = function
            return function

        return register

    def middleware(self, function: Middleware) -> Middleware:
        """Registers an async function that wraps every handler.

        Register middleware before the agent starts. The first middleware registered is the
        outermost.

        Example:
            @agent.middleware
            async def timed(job, handler):
                with timer(job.type):
                    return await handler(job)
        """
        self._middleware.append(function)
        return function

    @property
    def connected(self) -> bool:
        """Whether the agent currently has a session with a node."""
        return self._executor is not None and self._executor.connected

    def run(self) -> None:
        """Runs serve() on a new event loop and blocks until the agent stops.

        Call it once, from the main thread. If it is called from another thread, the agent
        does not handle signals.

        If a task that a handler awaits raises SystemExit or KeyboardInterrupt, only that
        attempt fails.

        Raises:
            RejectedError: A node rejected the agent permanently.
        """
        run_on_new_loop(self.serve())

    def drain(self) -> None:
        """Starts a graceful shutdown and returns immediately.

        The agent stops accepting jobs and lets running handlers finish. Calling drain() a
        second time cancels the handlers without waiting for drain_timeout.

        You can call drain() from any thread. It has no effect before the agent has started.
        """
        with self._lock:
            if self._drain_steps:
                self._drain_steps.pop(0)()

    async def serve(self, *, signals: bool = True) -> None:
        """Connects to the cluster and runs jobs until the agent is stopped.

        If the agent loses its connection, it keeps trying to reconnect. The agent stops in
        these cases:
          - You call drain().
          - A node asks the agent to drain.
          - The process receives SIGTERM or SIGINT.

        To stop, the agent first hands its queued jobs back to the cluster. It then waits
        until the running handlers have returned and their results are acknowledged. Finally,
        it disconnects. Handlers that are still running after drain_timeout are cancelled and
        get 10 more seconds to return.

        If a task that a handler starts raises SystemExit or KeyboardInterrupt, asyncio stops
        your event loop. Catch these exceptions inside the task, or use run().

        Args:
            signals: Whether to handle SIGTERM and SIGINT. This works only on the main thread.

        Raises:
            RejectedError: A node rejected the agent permanently.
            RuntimeError: The agent has already been started.
        """
        if self._executor is not None:
            raise RuntimeError("the agent has already been started; create a new Agent to run again")
        loop = asyncio.get_running_loop()
        connection, runner, threads = ConnectionThread(self._connect_config), HandlerRunner(loop), DaemonThreadPool()
        handlers = {
            type: self._apply_middleware(as_handler(function, threads)) for type, function in self._functions.items()
        }
        self._executor = e = Executor(handlers, self._slots, runner, connection.wake_writer, connection.wake_ticks)
        calls = CallRegistry(e, handlers, runner)
        heartbeats = Heartbeats(e, self._gauges)
        drain_requested, stop_requested = asyncio.Event(), asyncio.Event()
        self._drain_steps = [
            lambda: loop.call_soon_threadsafe(drain_requested.set),
            lambda: loop.call_soon_threadsafe(stop_requested.set),
        ]

        def on_drain(reason: str) -> None:
            log.info("draining at the node's request: %s", reason)
            loop.call_soon_threadsafe(drain_requested.set)

        connection.start(e, calls, heartbeats, lambda: self._build_hello(handlers), on_drain)
        connection_done = asyncio.ensure_future(asyncio.wrap_future(connection.done))
        handled = self._handle_signals(loop) if signals else []
        try:
            await _wait_first(connection_done, drain_requested.wait())
            if not connection_done.done():
                log.info("draining")
                e.drain("the agent is stopping")
                await _wait_first(
                    connection_done, stop_requested.wait(), self._wait_idle(e, calls), timeout=self._drain_timeout
                )
        finally:
            for signum in handled:
                loop.remove_signal_handler(signum)
            await self._shutdown(connection, e, calls, heartbeats, graceful=not connection_done.done())
            threads.abandoned = True
            await asyncio.wait([connection_done])
            log.flush()
        try:
            connection_done.result()
        except FatalError as exc:
            raise RejectedError(exc.code, str(exc)) from None

    @staticmethod
    async def _wait_idle(e: Executor, calls: CallRegistry) -> None:
        """Waits until the agent, which is shutting down, has finished all its jobs and calls."""
        await e.wait_until(lambda: not e.attempts)
        await calls.wait_idle()

    async def _shutdown(
        self, connection: ConnectionThread, e: Executor, calls: CallRegistry, heartbeats: Heartbeats, graceful: bool
    ) -> None:
        """Cancels all handlers, waits briefly for them to return, and disconnects.

        If `graceful` is true, the agent sends a bye message before disconnecting.
        """
        e.drain("the agent is stopping")
        e.cancel_all()
        with e.lock:
            calls.cancel_all()
        await _wait_first(e.wait_until(lambda: not e.running), timeout=_HANDLER_STOP_TIMEOUT)
        if e.running:
            log.warning("abandoning %d handlers that did not stop in time", e.running)
        if graceful:
            # Deliver the results of handlers that just finished, and then send a final heartbeat.
            # That heartbeat omits the stopped attempts, which lets the leader reassign their jobs.
            await _wait_first(e.wait_until(lambda: e.results_delivered), timeout=_BYE_TIMEOUT)
            heartbeats.send()
            connection.bye_sent = True
            with e.lock:
                e.send_queue.send("bye", reason="the agent is stopping")
            await _wait_first(e.wait_until(lambda: e.send_queue.flushed), timeout=_BYE_TIMEOUT)
        connection.stop()

    def _apply_middleware(self, handler: Handler) -> Handler:
        for middleware in reversed(self._middleware):
            handler = partial(_call_middleware, middleware, handler)
        return handler

    def _build_hello(self, handlers: Mapping[str, Handler]) -> dict[str, Any]:
        """Builds the hello message, including the attempts that the agent currently holds."""
        e = self._executor
        assert e is not None
        with e.lock:
            return {
                **self._hello,
                "cluster": e.cluster_id,
                **e.attempt_lists(),
                "capabilities": [{"type": type} for type in sorted(handlers)],
                "draining": e.draining,
            }

    def _handle_signals(self, loop: asyncio.AbstractEventLoop) -> list[signal.Signals]:
        """Installs handlers for SIGTERM and SIGINT.

        The first signal drains the agent. The second signal cancels the running jobs.
        """
        if threading.current_thread() is not threading.main_thread():
            return []
        handled = []
        for signum in (signal.SIGTERM, signal.SIGINT):
            try:
                loop.add_signal_handler(signum, self.drain)
                handled.append(signum)
            except NotImplementedError:  # Windows: Ctrl-C cancels serve() instead, without draining
                pass
        return handled


async def _call_middleware(middleware: Middleware, handler: Handler, job: Job) -> Any:
    return await middleware(job, handler)


async def _wait_first(*awaitables: Awaitable[Any], timeout: float | None = None) -> None:
    """Waits until one of the awaitables finishes or the timeout expires.

    Before returning, it cancels the arguments that are coroutines. Arguments that are tasks
    or futures keep running.
    """
    tasks = [asyncio.ensure_future(awaitable) for awaitable in awaitables]
    try:
        await asyncio.wait(tasks, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task, original in zip(tasks, awaitables):
            if task is not original:
                task.cancel()


def _read_token(token: str, file: str | os.PathLike[str] | None) -> str:
    """Returns the bearer token to use.

    If `file` is None, it returns `token`. Otherwise, it returns the first word in the file,
    skipping blank lines and comment lines.
    """
    if file is None:
        return token
    for line in Path(file).read_text().splitlines():
        if (words := line.split()) and not line.startswith("#"):
            _addresses.check_token(words[0])
            return words[0]
    raise ValueError(f"token file {file} contains no token")
