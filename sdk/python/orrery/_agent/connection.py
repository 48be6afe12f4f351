"""Maintains the agent's connection to the cluster."""

from __future__ import annotations

import asyncio
import math
import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .._addresses import NodeList, TlsConfig, is_trusted, normalize
from .._timeout import with_timeout
from . import clock
from .calls import CallRegistry
from .enrollment import JOIN_PREFIX, Enrollment
from .executor import Executor
from .heartbeats import Heartbeats
from .log import log
from .probe import is_leaderless
from .session import DuplicateIdError, FatalError, Session, TryOtherNodeError
from .twin import Twin
from .websocket import HandshakeRejected, WebSocket

# The minimum and maximum delay before reconnecting. All durations in this module are in seconds.
_MIN_BACKOFF, _MAX_BACKOFF = 0.1, 10.0
# The maximum while the lease is valid, so that the agent does not lose its jobs by sleeping after a
# node has become reachable.
_MAX_BACKOFF_DURING_LEASE = 1.0
# The minimum and maximum delay before reconnecting when another process uses the same agent ID.
# Each time one of the two processes connects, the cluster disconnects the other process. To slow
# this cycle down, the delay doubles after each such disconnect. The delay resets once a session
# has lasted three times the maximum delay.
_DUPLICATE_ID_MIN_BACKOFF, _DUPLICATE_ID_MAX_BACKOFF = 1.0, 60.0
_STABLE_SESSION = 5.0  # a session that lasts this long resets the reconnect backoff
# Handshake timeouts. If there are other nodes to try, the agent waits for a fifth of its lease, within
# these bounds. A long wait for a dead node could let the lease expire, and a short wait for a busy
# node wastes its work.
_MIN_DIAL_TIMEOUT, _MAX_DIAL_TIMEOUT = 3.0, 10.0

_NAMESPACE_HEADER = "Orrery-Namespace"


@dataclass
class ConnectConfig:
    """The settings for connecting to nodes."""

    addresses: list[str]
    token: Callable[[], str]  # called for each connection; returns "" if there is no token
    has_token: bool
    insecure: bool
    namespace: str
    tls: TlsConfig
    enrollment: Enrollment  # used only if the token is a join token


class Connection:
    """Keeps the agent connected until it shuts down or a node rejects the agent permanently."""

    def __init__(self, config: ConnectConfig) -> None:
        self.wake_writer = asyncio.Event()
        self.wake_ticks = asyncio.Event()
        self._config = config
        self._nodes = NodeList(config.addresses)
        self._ws: WebSocket | None = None
        self._close_task: asyncio.Task[None] | None = None
        # Set when the agent sends its bye message, after which the node closes the connection.
        self.bye_sent = False

    def attach(
        self,
        executor: Executor,
        calls: CallRegistry,
        heartbeats: Heartbeats,
        twin: Twin,
        hello: Callable[[], dict[str, Any]],
    ) -> None:
        self._executor, self._calls, self._heartbeats = executor, calls, heartbeats
        self._twin, self._hello = twin, hello

    async def close(self) -> None:
        if self._ws is not None:
            await self._ws.close()

    async def run_ticks(self) -> None:
        """Sends heartbeats and runs the periodic checks for all attempts."""
        wakeup, loop = self.wake_ticks, asyncio.get_running_loop()
        while True:
            wakeup.clear()
            due = self._heartbeats.tick()
            if due.send_heartbeat:
                self._heartbeats.send()
            if not due.node_unresponsive:
                self._cancel_close()
            elif self._ws is not None and self._close_task is None:
                self._close_task = asyncio.create_task(self._close_unresponsive(self._ws))
            timer = loop.call_later(due.next_tick_in, wakeup.set) if due.next_tick_in < math.inf else None
            await wakeup.wait()
            if timer is not None:
                timer.cancel()

    async def _close_unresponsive(self, ws: WebSocket) -> None:
        """Closes a connection on which the agent's heartbeats are not being acknowledged.

        If the cluster has no leader, this method first waits for a leader. Switching nodes is
        pointless until then, because no other node could accept the agent. Meanwhile, the
        current node can still deliver calls.
        """
        backoff = _MIN_BACKOFF
        while await is_leaderless(self._nodes, self._config.tls):
            backoff = self._next_backoff(backoff)
            await asyncio.sleep(backoff)
        log.warning("the node is not acknowledging heartbeats")
        ws.abort()

    def _next_backoff(self, previous: float) -> float:
        limit = _MAX_BACKOFF_DURING_LEASE if self._executor.lease.valid(0, clock.now()) else _MAX_BACKOFF
        return min(limit, random.uniform(_MIN_BACKOFF, 3 * previous))

    def _cancel_close(self) -> None:
        if self._close_task is not None:
            self._close_task.cancel()
            self._close_task = None

    async def maintain(self) -> None:
        """Connects to each node in turn, with backoff between failures.

        If a stable session is lost or a node redirects the agent, the next node is tried
        immediately.
        """
        backoff, ever_welcomed, rejections, duplicates = _MIN_BACKOFF, False, 0, 0
        while True:
            address = self._nodes.next()
            started = time.monotonic()
            welcomed, error = await self._connect(address)
            if self.bye_sent:
                return
            duration = time.monotonic() - started
            ever_welcomed = ever_welcomed or welcomed
            # A fatal error normally stops the agent, so that a problem such as bad credentials is
            # reported immediately on startup.
            #
            # The exception is an agent that has connected before and is now rejected while
            # reconnecting. The node is probably being reinstalled, so keep retrying to avoid
            # losing the running jobs. A revoked key, however, never becomes valid again.
            if isinstance(error, FatalError) and (welcomed or not ever_welcomed or error.code == "enrollment_revoked"):
                raise error
            if isinstance(error, DuplicateIdError):
                duplicates = 0 if duration >= 3 * _DUPLICATE_ID_MAX_BACKOFF else duplicates
                wait = min(_DUPLICATE_ID_MIN_BACKOFF * 2**duplicates, _DUPLICATE_ID_MAX_BACKOFF) * random.uniform(
                    0.5, 1.5
                )
                duplicates = min(duplicates + 1, 10)
                log.warning(
                    "another process is using this agent's ID, and the two keep disconnecting each other; "
                    "give each process a unique ID; retrying in %.1f s",
                    wait,
                )
                await asyncio.sleep(wait)
                continue
            stable = welcomed and duration >= _STABLE_SESSION
            redirected = isinstance(error, TryOtherNodeError)
            rejections = rejections + 1 if redirected and not welcomed else 0
            backoff = _MIN_BACKOFF if stable else backoff
            # Try the next node immediately after a stable session or a redirect
            # (TryOtherNodeError). However, if every node in turn has redirected the agent without
            # accepting it, back off to avoid a tight loop.
            others = len(self._nodes) - 1
            if others and (stable or (redirected and rejections <= others)):
                log.info("connection to %s ended: %s; trying another node", address, error)
                continue
            # Use decorrelated jitter, so that agents that lost the same node do not reconnect at
            # the same time (Marc Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog,
            # 2015).
            backoff = self._next_backoff(backoff)
            log.warning("not connected to %s: %s; retrying in %.1f s", address, error, backoff)
            await asyncio.sleep(backoff)

    async def _connect(self, address: str) -> tuple[bool, Exception]:
        """Runs one session. Returns whether the node accepted the agent, and the error that
        ended the session.
        """
        try:
            ws = await self._dial(address)
        except Exception as exc:
            return False, exc
        session = Session(ws, self._executor, self._calls, self._heartbeats, self._twin)
        session.on_nodes = lambda advertised: self._update_nodes(advertised, address)
        self._ws = ws
        try:
            await session.serve(self._hello, self.wake_writer)
        except Exception as exc:
            return session.welcomed, exc
        finally:
            self._ws = None
            self._cancel_close()
            ws.abort()
        raise AssertionError("Session.serve returned without raising an exception")

    async def _dial(self, address: str) -> WebSocket:
        config, headers = self._config, {}
        token, namespace = config.token(), config.namespace
        timeout = _MAX_DIAL_TIMEOUT
        if len(self._nodes) > 1:
            timeout = min(max(self._executor.lease.terms.duration / 5, _MIN_DIAL_TIMEOUT), timeout)
        try:
            if token.startswith(JOIN_PREFIX):
                token, namespace = await config.enrollment.credentials(address, token, namespace, config.tls)
            if token:
                headers["Authorization"] = f"Bearer {token}"
            if namespace:
                headers[_NAMESPACE_HEADER] = namespace
            return await with_timeout(timeout, WebSocket.connect(address, headers, config.tls.context(address)))
        except asyncio.TimeoutError:
            raise ConnectionError("the handshake timed out") from None
        except HandshakeRejected as exc:
            if exc.status == 401:
                config.enrollment.enrolled = False
            if exc.status in (401, 403):
                raise FatalError(exc.code, str(exc)) from None
            if exc.status == 503:
                raise TryOtherNodeError(str(exc)) from None
            raise

    def _update_nodes(self, advertised: list[str], source: str) -> None:
        """Updates the node list with the advertised addresses, skipping invalid and untrusted
        ones.
        """
        trusted = []
        for raw in advertised:
            try:
                address = normalize(raw)
            except ValueError:
                continue
            if is_trusted(address, source, self._config.addresses, self._config.has_token, self._config.insecure):
                trusted.append(address)
        if advertised:
            self._nodes.update(trusted)
