"""Keeps an agent connected, from a thread of its own.

An agent that misses its heartbeats loses its work. In a thread, with an event loop that runs
nothing else, they are sent also while a handler keeps the program's own loop busy.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import math
import random
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ._addresses import NodeList, TlsConfig, is_trusted, normalize
from ._calls import CallRegistry
from ._executor import Executor
from ._heartbeats import Heartbeats
from ._log import log
from ._probe import is_leaderless
from ._session import DuplicateIdError, FatalError, Session, TryOtherNodeError
from ._timeout import with_timeout
from ._websocket import HandshakeRejected, WebSocket

# All of these are in seconds. The pause before a new connection grows between the first two.
_MIN_BACKOFF, _MAX_BACKOFF = 0.1, 10.0
# An agent whose connection another process has ended waits longer each time, so that the two don't
# take turns for ever. After a session of three times the longest pause the other seems to be gone.
_DUPLICATE_ID_MIN_BACKOFF, _DUPLICATE_ID_MAX_BACKOFF = 1.0, 60.0
_STABLE_SESSION = 5.0  # how long a session must have lasted for the next pause to be short
# Bound the handshake; the shorter one when there are other nodes to try: the lease of what the
# agent executes runs.
_DIAL_TIMEOUT, _FAILOVER_DIAL_TIMEOUT = 10.0, 3.0

_NAMESPACE_HEADER = "Orrery-Namespace"


class Waker:
    """Sets an event of a loop from any thread. Many calls at once cost little more than one."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.event = asyncio.Event()
        self._loop = loop
        self._scheduled = False

    def __call__(self) -> None:
        if not self._scheduled:
            self._scheduled = True
            try:
                self._loop.call_soon_threadsafe(self._set)
            except RuntimeError:  # the loop has ended, and nobody waits
                pass

    def _set(self) -> None:
        self._scheduled = False
        self.event.set()


@dataclass
class ConnectConfig:
    """How to reach nodes."""

    addresses: list[str]
    token: Callable[[], str]  # "" for none; it is asked for each connection
    has_token: bool
    insecure: bool
    namespace: str
    tls: TlsConfig


class ConnectionThread:
    """Runs until stop is called or a node refuses the agent for good."""

    def __init__(self, access: ConnectConfig) -> None:
        self.loop = asyncio.new_event_loop()
        self.wake_writer = Waker(self.loop)
        self.wake_ticks = Waker(self.loop)
        # Is done when the link has ended: with an exception when trying again cannot help.
        self.done: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._config = access
        self._nodes = NodeList(access.addresses)
        self._ws: WebSocket | None = None
        self._close_task: asyncio.Task[None] | None = None
        self._main: asyncio.Task[None] | None = None
        # Set when the agent says goodbye: the node closes the connection then.
        self.bye_sent = False

    def start(
        self,
        executor: Executor,
        calls: CallRegistry,
        heartbeats: Heartbeats,
        hello: Callable[[], dict[str, Any]],
        asked_to_leave: Callable[[str], None],
    ) -> None:
        self._executor, self._calls, self._heartbeats = executor, calls, heartbeats
        self._hello, self._on_drain = hello, asked_to_leave
        threading.Thread(target=self._run, name="orrery-link", daemon=True).start()

    def _run(self) -> None:
        try:
            self._main = self.loop.create_task(self._serve())
            self.loop.run_until_complete(self._main)
            self.done.set_result(None)
        except asyncio.CancelledError:
            self.done.set_result(None)
        except BaseException as why:
            self.done.set_exception(why)
        finally:
            self.loop.close()

    def stop(self) -> None:
        """Ends the connection, in good order if the agent has said goodbye."""
        try:
            self.loop.call_soon_threadsafe(lambda: self._main and self._main.cancel())
        except RuntimeError:
            pass

    async def _serve(self) -> None:
        both = [asyncio.create_task(self._tick_loop()), asyncio.create_task(self._reconnect_loop())]
        try:
            done, _ = await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
        finally:
            if self.bye_sent and self._ws is not None:
                await self._ws.close()
            pending = set(both)
            while pending:  # a cancellation can get lost before Python 3.12
                for task in pending:
                    task.cancel()
                _, pending = await asyncio.wait(pending, timeout=1)

    async def _tick_loop(self) -> None:
        """Sends heartbeats, and does everything else that depends on time, for all attempts."""
        woken = self.wake_ticks.event
        while True:
            woken.clear()
            due = self._heartbeats.tick()
            if due.send_heartbeat:
                self._heartbeats.send()
            if not due.node_unresponsive:
                self._cancel_close()
            elif self._ws is not None and self._close_task is None:
                self._close_task = asyncio.create_task(self._close_unresponsive(self._ws))
            timer = self.loop.call_later(due.next_tick_in, woken.set) if due.next_tick_in < math.inf else None
            await woken.wait()
            if timer is not None:
                timer.cancel()

    async def _close_unresponsive(self, ws: WebSocket) -> None:
        """Ends a connection whose heartbeats are not answered. While the cluster has no leader it stays: no
        other node could welcome the agent, and this one still brings it calls."""
        pause = _MIN_BACKOFF
        while await is_leaderless(self._nodes, self._config.tls):
            pause = min(_MAX_BACKOFF, random.uniform(_MIN_BACKOFF, 3 * pause))
            await asyncio.sleep(pause)
        log.warning("the node does not answer heartbeats")
        ws.abort()

    def _cancel_close(self) -> None:
        if self._close_task is not None:
            self._close_task.cancel()
            self._close_task = None

    async def _reconnect_loop(self) -> None:
        """Connects again and again, to one node after the other. When a good connection is lost, or a
        node sends the agent away, the next one is tried at once."""
        pause, known, refusals, duplicates = _MIN_BACKOFF, False, 0, 0
        while True:
            address = self._nodes.next()
            began = time.monotonic()
            welcomed, why = await self._connect(address)
            if self.bye_sent:
                return
            lasted = time.monotonic() - began
            known = known or welcomed
            # A wrong credential is reported at once. Once the agent was taken, a refused handshake is
            # more likely a node that is being set up anew, and running work is worth waiting for.
            if isinstance(why, FatalError) and (welcomed or not known):
                raise why
            if isinstance(why, DuplicateIdError):
                duplicates = 0 if lasted >= 3 * _DUPLICATE_ID_MAX_BACKOFF else duplicates
                wait = min(_DUPLICATE_ID_MIN_BACKOFF * 2**duplicates, _DUPLICATE_ID_MAX_BACKOFF) * random.uniform(
                    0.5, 1.5
                )
                duplicates = min(duplicates + 1, 10)
                log.warning(
                    "another process connects with the id of this agent, and each ends the other's connection; "
                    "give every process an id of its own; next try in %.1f s",
                    wait,
                )
                await asyncio.sleep(wait)
                continue
            steadily = welcomed and lasted >= _STABLE_SESSION
            sent_away = isinstance(why, TryOtherNodeError)
            refusals = refusals + 1 if sent_away and not welcomed else 0
            pause = _MIN_BACKOFF if steadily else pause
            # With each node at most once in a row, lest they pass the agent round.
            others = len(self._nodes) - 1
            if others and (steadily or (sent_away and refusals <= others)):
                log.info("connecting to another node: %s: %s", address, why)
                continue
            # Decorrelated jitter, so that agents that lost the same node don't come back together.
            # (Marc Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog, 2015.)
            pause = min(_MAX_BACKOFF, random.uniform(_MIN_BACKOFF, 3 * pause))
            log.warning("not connected: %s: %s; next try in %.1f s", address, why, pause)
            await asyncio.sleep(pause)

    async def _connect(self, address: str) -> tuple[bool, Exception]:
        """Serves one connection. Returns whether the node had taken the agent, and why it has ended."""
        try:
            ws = await self._dial(address)
        except Exception as why:
            return False, why
        session = Session(ws, self._executor, self._calls, self._heartbeats)
        session.on_nodes = lambda told: self._update_nodes(told, address)
        session.on_drain = self._on_drain
        self._ws = ws
        try:
            await session.serve(self._hello, self.wake_writer.event)
        except Exception as why:
            return session.welcomed, why
        finally:
            self._ws = None
            self._cancel_close()
            ws.abort()
        raise AssertionError("a session ends with an exception")

    async def _dial(self, address: str) -> WebSocket:
        headers = {}
        if token := self._config.token():
            headers["Authorization"] = f"Bearer {token}"
        if self._config.namespace:
            headers[_NAMESPACE_HEADER] = self._config.namespace
        timeout = _FAILOVER_DIAL_TIMEOUT if len(self._nodes) > 1 else _DIAL_TIMEOUT
        try:
            return await with_timeout(timeout, WebSocket.connect(address, headers, self._config.tls.context(address)))
        except asyncio.TimeoutError:
            raise ConnectionError("it did not answer in time") from None
        except HandshakeRejected as why:
            if why.status in (401, 403):
                raise FatalError(why.code, str(why)) from None
            if why.status == 503:
                raise TryOtherNodeError(str(why)) from None
            raise

    def _update_nodes(self, told: list[str], over: str) -> None:
        """Takes the addresses that a node has told, but for those that it may not be believed."""
        believed = []
        for raw in told:
            try:
                address = normalize(raw)
            except ValueError:
                continue
            if is_trusted(address, over, self._config.addresses, self._config.has_token, self._config.insecure):
                believed.append(address)
        if told:
            self._nodes.update(believed)
