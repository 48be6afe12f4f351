"""Connects the agent's components, and runs them from startup to shutdown."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import secrets
import threading
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import dataclass
from typing import Any

from .._declared import Declaration, hello_fields
from . import health
from .calls import CallRegistry
from .connection import ConnectConfig, Connection
from .executor import Executor
from .gauges import Gauges
from .heartbeats import Heartbeats
from .log import log
from .pool import Pool
from .twin import Twin

# Seconds allowed at shutdown for delivering results, and again for sending the bye message.
_BYE_TIMEOUT = 2.0


@dataclass(frozen=True)
class RuntimeConfig:
    connect: ConnectConfig
    hello: dict[str, Any]  # the fields of the hello message that never change
    drain_timeout: float
    gauges: Callable[[], Mapping[str, float]] | None
    health_address: tuple[str, int] | None
    declarations: Mapping[str, Declaration]  # by job type


class Runtime:
    """The part of the agent that talks to the cluster. Use it only on its own event loop."""

    def __init__(self, config: RuntimeConfig, pool: Pool) -> None:
        self._config, self._pool = config, pool
        self._process = secrets.token_hex(16)  # not in the config, which forked processes may share
        self._connection = Connection(config.connect)
        self.executor = Executor(
            pool, config.hello["slots"], self._connection.wake_writer.set, self._connection.wake_ticks.set
        )
        self.executor.declarations = config.declarations
        self.twin = Twin(pool, self.executor.send_queue)
        self._calls = CallRegistry(self.executor)
        self._gauges = Gauges(config.gauges)
        self._heartbeats = Heartbeats(self.executor, self._gauges)
        self._skip_drain = False
        self._connection.attach(self.executor, self._calls, self._heartbeats, self.twin, self._hello)
        pool.services.update(drain=self.drain, report=self.twin.report, desired_state=self.twin.desired_state)

    def drain(self, immediately: bool = False) -> None:
        """Starts the shutdown. With `immediately`, it also stops the running handlers."""
        self._skip_drain |= immediately
        self.executor.drain("the agent is stopping")
        self.executor.changes.notify_all()

    @property
    def ready(self) -> bool:
        return self.executor.connected and not self.executor.draining

    async def run(self) -> None:
        """Runs the agent until it has shut down. Raises FatalError if a node rejects the agent."""
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(self._pool.close)
            if address := self._config.health_address:
                server = await health.serve(*address, lambda: self.ready)
                cleanup.callback(server.close)
            await self._run_services()

    async def _run_services(self) -> None:
        self._gauges.start()
        connection = asyncio.create_task(self._connection.maintain())
        connection.add_done_callback(lambda _: self.drain(immediately=True))
        services = self._pool.supervise(), self._connection.run_ticks(), self.twin.resend_reports()
        tasks = [asyncio.create_task(service) for service in (*services, self._work())]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in done | ({connection} if connection.done() else set()):
                task.result()
        finally:
            await _cancel_other_tasks()
            self._gauges.close()

    async def _work(self) -> None:
        """Waits for a drain request, and then shuts down."""
        e, calls, wait_until = self.executor, self._calls, self.executor.changes.wait_until
        applying = asyncio.create_task(self.twin.apply_desired_states())
        await wait_until(lambda: e.draining)
        log.info("draining")
        await wait_until(lambda: self._skip_drain or (not e.attempts and calls.idle), self._config.drain_timeout)
        applying.cancel()
        e.cancel_all()
        calls.cancel_all()
        await wait_until(lambda: calls.idle, self._pool.config.stop_grace)
        await wait_until(lambda: not e.running)  # no timeout: a running attempt must stay in heartbeats
        await wait_until(lambda: e.results_delivered, _BYE_TIMEOUT)
        self._heartbeats.send()  # omits the stopped attempts, so the leader reassigns their jobs
        self._connection.bye_sent = True
        e.send_queue.send("bye", reason="the agent is stopping")
        await wait_until(lambda: e.send_queue.flushed, _BYE_TIMEOUT)
        await self._connection.close()
        await self._pool.end_idle_workers()

    def _hello(self) -> dict[str, Any]:
        cas = self._config.connect.tls.trusted_cluster_cas()
        return {
            **self._config.hello,
            **hello_fields(self._config.declarations),
            "process": self._process,
            **self.executor.attempt_lists(),
            **self.twin.hello_fields(),
            **({"trusted_cas": cas} if cas else {}),
            "cluster": self.executor.cluster_id,
            "draining": self.executor.draining,
        }


async def _cancel_other_tasks() -> None:
    # Cancel repeatedly, because a task's cleanup may block or start other tasks.
    while pending := asyncio.all_tasks() - {asyncio.current_task()}:
        for task in pending:
            task.cancel()
        await asyncio.wait(pending, timeout=1)


class RuntimeThread:
    """Runs a Runtime in its own thread, so that the application's event loop cannot delay it.

    The methods are thread-safe. Work that is submitted before start() waits for it.
    """

    def __init__(self, config: RuntimeConfig) -> None:
        self.done: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._config = config
        self._runtime: concurrent.futures.Future[Runtime] = concurrent.futures.Future()

    def start(self, create_pool: Callable[[], Pool]) -> None:
        self.done.set_running_or_notify_cancel()
        self._loop = asyncio.SelectorEventLoop()  # the default loop on Windows has no add_reader
        threading.Thread(target=self._run, args=[create_pool], name="orrery-agent", daemon=True).start()

    def _run(self, create_pool: Callable[[], Pool]) -> None:
        async def main() -> None:
            self._runtime.set_result(Runtime(self._config, create_pool()))
            await self._runtime.result().run()

        try:
            with contextlib.closing(self._loop):
                self._loop.run_until_complete(main())
            log.flush()
            self.done.set_result(None)
        except BaseException as exc:
            self.done.set_exception(exc)

    @property
    def connected(self) -> bool:
        return self._runtime.done() and self._runtime.result().executor.connected

    @property
    def ready(self) -> bool:
        return self._runtime.done() and self._runtime.result().ready

    def drain(self, immediately: bool = False) -> None:
        async def drain(runtime: Runtime) -> None:
            runtime.drain(immediately)

        self.submit(drain)

    def submit(self, function: Callable[[Runtime], Coroutine[Any, Any, None]]) -> concurrent.futures.Future[None]:
        """Runs function on the runtime's loop. The future gets a RuntimeError if the agent stops first."""
        future: concurrent.futures.Future[None] = concurrent.futures.Future()
        future.set_running_or_notify_cancel()

        def resolve(task: concurrent.futures.Future[None]) -> None:
            if error := RuntimeError("the agent has stopped") if task.cancelled() else task.exception():
                future.set_exception(error)
            else:
                future.set_result(None)

        def schedule(runtime: concurrent.futures.Future[Runtime]) -> None:
            coroutine = function(runtime.result())
            try:
                asyncio.run_coroutine_threadsafe(coroutine, self._loop).add_done_callback(resolve)
            except RuntimeError:
                coroutine.close()
                future.set_exception(RuntimeError("the agent has stopped"))

        self._runtime.add_done_callback(schedule)
        return future
