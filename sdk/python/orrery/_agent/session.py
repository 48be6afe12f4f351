"""Runs the agent protocol on one connection, starting with the hello message."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from .. import _ignored, _text
from . import clock
from .calls import CallRegistry
from .executor import Executor
from .heartbeats import Heartbeats
from .log import log
from .twin import Twin
from .websocket import WebSocket

# Seconds allowed for flushing queued messages to a node that is shutting down.
_FLUSH_TIMEOUT = 0.2


class FatalError(Exception):
    """Raised when the node has rejected the agent and reconnecting will not help."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


class TryOtherNodeError(Exception):
    """The node is shutting down, draining or full, so the agent should connect to another node."""


class Session:
    """A protocol session with one node."""

    def __init__(
        self, ws: WebSocket, executor: Executor, calls: CallRegistry, heartbeats: Heartbeats, twin: Twin
    ) -> None:
        self._ws = ws
        self._executor = executor
        self._calls = calls
        self._heartbeats = heartbeats
        self._twin = twin
        self.welcomed = False
        self.has_own_name = False
        # `on_nodes` is called when the node advertises the addresses of the cluster's nodes.
        self.on_nodes: Callable[[list[str]], None] = lambda _: None
        self._message_handlers: dict[str, Callable[[dict[str, Any]], None]] = {
            "dispatch": executor.handle_dispatch,
            "result_ack": executor.handle_result_ack,
            "log_ack": executor.handle_log_ack,
            "checkpoint_ack": executor.handle_checkpoint_ack,
            "step_ack": executor.handle_step_ack,
            "twin": twin.handle_desired,
            "twin_ack": twin.handle_ack,
            "cancel": executor.handle_cancel,
            "recall": executor.handle_recall,
            "heartbeat_ack": heartbeats.handle_ack,
            "welcome": self._handle_new_leader,
            "nodes": lambda m: self.on_nodes(m.get("nodes") or []),
            "call": calls.start,
            "credit": lambda m: executor.handle_credit(m) if m.get("job") else calls.handle_credit(m),
            "chunk": calls.handle_chunk,
            "cancel_call": calls.handle_cancel_call,
            "drain": self._handle_drain,
            "error": lambda m: self._handle_close_message({"error": m}),
            "bye": lambda m: self._handle_close_message({"bye": m}),
        }

    async def serve(self, hello: Callable[[], dict[str, Any]], wake: asyncio.Event, timeout: float) -> None:
        """Runs the session until the connection ends. It always exits by raising an exception.

        `timeout` is the seconds to wait for the welcome message. A node without a leader never sends it.
        """
        sent = clock.now()
        await self._ws.write(_text.encode_json([{"hello": hello()}]))
        try:
            async with asyncio.timeout(timeout):
                welcome, rest = await self._await_welcome()
        except TimeoutError:
            raise ConnectionError("timed out waiting for the welcome message; the cluster may have no leader") from None
        self.on_nodes(welcome.get("nodes") or [])
        self._heartbeats.handle_welcome(welcome, sent)
        self._twin.handle_welcome(welcome)
        self.welcomed = True
        log.info("connected to node %s, session %s", welcome.get("node"), welcome.get("session"))
        if self.has_own_name and (name := welcome.get("name")):
            _ignored.warn(["name"], f"because the agent's token may not choose one; selectors must use {name!r}")
        writing = asyncio.create_task(self._write_loop(wake))
        try:
            self._handle_messages(rest)
            await self._ws.listen(lambda frame: self._handle_messages(_text.decode_json(frame)))
        except TryOtherNodeError:
            await self._flush_and_close()
            raise
        finally:
            writing.cancel()
            self._executor.handle_disconnect()
            self._calls.handle_disconnect()

    async def _flush_and_close(self) -> None:
        """Flushes queued messages and closes the connection.

        The flush has a short timeout, because a node that is shutting down waits only 250 ms
        for the agent's last messages.
        """
        end = clock.now() + _FLUSH_TIMEOUT
        while not self._executor.send_queue.flushed and clock.now() < end:
            await asyncio.sleep(_FLUSH_TIMEOUT / 20)
        await self._ws.close()

    async def _await_welcome(self) -> tuple[dict[str, Any], list[dict[str, Any]]]:
        """Returns the welcome message and any messages that follow it in the same frame."""
        while True:
            messages = _text.decode_json(await self._ws.read())
            for n, m in enumerate(messages):
                if "welcome" in m:
                    return m["welcome"], messages[n + 1 :]
                code = (m.get("error") or {}).get("code")
                if code == "other_cluster":
                    await self._leave_cluster()
                elif code == "agent_id_in_use":
                    # The process that has taken the ID may already be retrying these attempts.
                    self._executor.revoke_all(self._executor.attempt_lists().get("assigned") or ())
                if "error" in m or "bye" in m:
                    self._handle_close_message(m)

    async def _leave_cluster(self) -> None:
        """Abandons the attempts of the previous cluster and waits for their handlers to stop.

        The wait matters if the agent reconnects to that cluster. Its hello message will list
        no attempts, so the cluster may reassign their jobs immediately.
        """
        self._executor.abandon_attempts()
        self._twin.leave_cluster()
        await self._executor.changes.wait_until(lambda: not self._executor.running)

    def _handle_close_message(self, m: dict[str, Any]) -> None:
        """Raises the exception that corresponds to a "bye" or "error" message.

        An error with the "ignored" field does not end the session. It means that the node
        ignored one of the agent's messages, so this method only logs a warning.
        """
        if (bye := m.get("bye")) is not None:
            reason = f"the node ended the session: {bye.get('reason', '')}"
            raise TryOtherNodeError(reason) if bye.get("reconnect") else ConnectionError(reason)
        error = m["error"]
        if ignored := error.get("ignored"):
            log.warning("the node ignored a %s message: %s", ignored, error.get("message"))
            return
        message, code = error.get("message", ""), error.get("code", "")
        if error.get("fatal"):
            raise FatalError(code, message)
        raise ConnectionError(f"the node closed the connection: {message} ({code})")

    def _handle_messages(self, messages: list[dict[str, Any]]) -> None:
        """Handles the messages of a frame.

        Messages of an unknown kind are ignored, because a newer node may send kinds that this
        SDK does not know.
        """
        for m in messages:
            for kind, body in m.items():
                if (handler := self._message_handlers.get(kind)) is not None:
                    handler(body)

    def _handle_new_leader(self, welcome: dict[str, Any]) -> None:
        self.on_nodes(welcome.get("nodes") or [])
        self._heartbeats.handle_new_leader(welcome)
        self._twin.handle_welcome(welcome)

    def _handle_drain(self, drain: dict[str, Any]) -> None:
        log.info("the node requested a drain: %s", drain.get("reason", ""))
        self._executor.drain("the agent is stopping")

    async def _write_loop(self, wake: asyncio.Event) -> None:
        """Writes frames as soon as there is something to send, without waiting to fill them."""
        while True:
            wake.clear()
            while (frame := self._executor.send_queue.next_frame()) is not None:
                try:
                    await self._ws.write(frame)
                except Exception as exc:  # abort the connection, so that the read loop fails and ends the session
                    log.debug("write failed: %s", exc)
                    self._ws.abort()
                    return
                self._executor.changes.notify_all()
            self._executor.changes.notify_all()
            await wake.wait()
