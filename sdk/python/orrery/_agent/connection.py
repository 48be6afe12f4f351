"""Maintains the agent's connection to the cluster."""

from __future__ import annotations

import asyncio
import math
import random
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass
from typing import Any

from .._addresses import NodeList, is_trusted, normalize
from .._credentials import TlsConfig, TokenSource
from .calls import CallRegistry
from .enrollment import JOIN_PREFIX, Enrollment
from .executor import Executor
from .heartbeats import Heartbeats
from .log import log
from .probe import find_ready, is_leaderless
from .session import FatalError, Session, TryOtherNodeError
from .twin import Twin
from .websocket import HandshakeRejected, WebSocket

# The minimum and maximum delay before reconnecting. All durations in this module are in seconds.
_MIN_BACKOFF, _MAX_BACKOFF = 0.1, 10.0
# The maximum while the lease is valid, so that the agent does not lose its jobs by sleeping after a
# node has become reachable.
_MAX_BACKOFF_DURING_LEASE = 1.0
_MAX_RETRY_AFTER = 60.0  # a proxy's maintenance page must not keep the agent away long after the maintenance
_STABLE_SESSION = 5.0  # a session that lasts this long resets the reconnect backoff
# Handshake timeouts. If there are other nodes to try, the agent waits for a fifth of its lease, within
# these bounds. A long wait for a dead node could let the lease expire, and a short wait for a busy
# node wastes its work.
_MIN_DIAL_TIMEOUT, _MAX_DIAL_TIMEOUT = 3.0, 10.0
_WELCOME_TIMEOUT = 10.0

_NAMESPACE_HEADER = "Orrery-Namespace"


@dataclass
class ConnectConfig:
    """The settings for connecting to nodes."""

    addresses: list[str]
    token: TokenSource
    insecure: bool
    namespace: str
    tls: TlsConfig
    enrollment: Enrollment  # used only if the token is a join token
    has_own_name: bool = False  # the user chose the agent's name


class Connection:
    """Keeps the agent connected until it shuts down or a node rejects the agent permanently."""

    def __init__(self, config: ConnectConfig) -> None:
        self.wake_writer = asyncio.Event()
        self.wake_ticks = asyncio.Event()
        self._config = config
        self._nodes = NodeList(config.addresses)
        self._ws: WebSocket | None = None
        self._close_task: asyncio.Task[None] | None = None
        self._ever_welcomed = False
        self._left_unresponsive = False  # whether the last session ended because the node did not acknowledge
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
        self._left_unresponsive = True
        ws.abort()

    def _next_backoff(self, previous: float) -> float:
        limit = _MAX_BACKOFF_DURING_LEASE if self._executor.has_valid_lease() else _MAX_BACKOFF
        return min(limit, random.uniform(_MIN_BACKOFF, 3 * previous))

    def _cancel_close(self) -> None:
        if self._close_task is not None:
            self._close_task.cancel()
            self._close_task = None

    async def maintain(self) -> None:
        """Runs one session after another, with a backoff whenever all addresses have failed.

        If a stable session is lost or a node redirects the agent, the agent reconnects immediately.
        """
        backoff, hurried = _MIN_BACKOFF, False
        while True:
            address, duration, error = await self._connect_to_any()
            if self.bye_sent:
                return
            stable = duration >= _STABLE_SESSION
            backoff = _MIN_BACKOFF if stable else backoff
            # Consecutive redirects get a backoff, to avoid a tight loop.
            redirected = isinstance(error, TryOtherNodeError) and duration > 0 and not hurried
            hurried = redirected and not stable
            if len(self._nodes) > 1 and (stable or redirected):
                log.info("connection to %s ended: %s; reconnecting", address, error)
                continue
            # Use decorrelated jitter, so that agents that lost the same node do not reconnect at
            # the same time (Marc Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog,
            # 2015).
            backoff = self._next_backoff(backoff)
            requested = error.retry_after if isinstance(error, HandshakeRejected) else 0
            limit = _MAX_BACKOFF_DURING_LEASE if self._executor.has_valid_lease() else _MAX_RETRY_AFTER
            delay = max(backoff, min(requested, limit))
            log.warning("not connected to %s: %s; retrying in %.1f s", address, error, delay)
            await asyncio.sleep(delay)

    async def _connect_to_any(self) -> tuple[str, float, Exception]:
        """Tries addresses until one accepts the agent, and runs that session.

        Returns the last address, the session's duration or 0 if there was none, and the last error.
        """
        failure: tuple[str, Exception] | None = None
        async with aclosing(self._candidates()) as candidates:
            async for address in candidates:
                if failure:
                    log.warning("not connected to %s: %s; trying %s", *failure, address)
                started = time.monotonic()
                welcomed, error = await self._connect(address)
                # A fatal error normally stops the agent, so that a problem such as bad credentials is
                # reported immediately on startup.
                #
                # The exception is an agent that has connected before and is now rejected while
                # reconnecting. The node is probably being reinstalled, so keep retrying to avoid
                # losing the running jobs. A revoked key, however, never becomes valid again.
                if isinstance(error, FatalError) and not self.bye_sent:
                    if welcomed or not self._ever_welcomed or error.code == "enrollment_revoked":
                        raise error
                self._nodes.demote(address)
                if welcomed or self.bye_sent:
                    self._ever_welcomed = self._ever_welcomed or welcomed
                    return address, time.monotonic() - started, error
                failure = address, error
        assert failure is not None
        return failure[0], 0, failure[1]

    async def _candidates(self) -> AsyncGenerator[str, None]:
        """Yields the configured addresses first, because the advertised ones may be behind a firewall."""
        for address in list(self._nodes.configured):
            yield address
        for address in await find_ready(self._nodes.advertised, self._config.tls):
            yield address

    async def _connect(self, address: str) -> tuple[bool, Exception]:
        """Runs one session. Returns whether the node accepted the agent, and the error that
        ended the session.
        """
        try:
            ws = await self._dial(address)
        except Exception as exc:
            return False, exc
        session = Session(ws, self._executor, self._calls, self._heartbeats, self._twin)
        session.has_own_name = self._config.has_own_name
        session.on_nodes = lambda advertised: self._update_nodes(advertised, address)
        self._ws = ws
        # The address may lead to the same node, which accepts connections even if it is cut off from the leader.
        timeout = self._dial_timeout() if self._left_unresponsive else _WELCOME_TIMEOUT
        self._left_unresponsive = False
        try:
            await session.serve(self._hello, self.wake_writer, timeout)
        except Exception as exc:
            return session.welcomed, exc
        finally:
            self._ws = None
            self._cancel_close()
            ws.abort()
        raise AssertionError("Session.serve returned without raising an exception")

    def _dial_timeout(self) -> float:
        if len(self._nodes) == 1:
            return _MAX_DIAL_TIMEOUT
        return min(max(self._executor.lease.terms.duration / 5, _MIN_DIAL_TIMEOUT), _MAX_DIAL_TIMEOUT)

    async def _dial(self, address: str) -> WebSocket:
        config, headers = self._config, {}
        token = configured_token = config.token.get()
        namespace, timeout = config.namespace, self._dial_timeout()
        try:
            if token.startswith(JOIN_PREFIX):
                token, namespace = await config.enrollment.credentials(address, token, namespace, config.tls)
            if token:
                headers["Authorization"] = f"Bearer {token}"
            if namespace:
                headers[_NAMESPACE_HEADER] = namespace
            async with asyncio.timeout(timeout):
                return await WebSocket.connect(address, headers, config.tls.context(address))
        except TimeoutError:
            raise ConnectionError("the handshake timed out") from None
        except HandshakeRejected as exc:
            if exc.status == 401:
                config.enrollment.enrolled = False
                if config.token.get() != configured_token:
                    return await self._dial(address)
            if exc.status in (401, 403):
                raise FatalError(exc.code, str(exc)) from None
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
            if is_trusted(address, source, self._config.addresses, self._config.token.is_set, self._config.insecure):
                trusted.append(address)
        if advertised:
            self._nodes.update(trusted)
