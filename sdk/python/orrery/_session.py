"""One connection of an agent, from the hello on."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from typing import Any

from . import _clock, _text
from ._calls import Calls
from ._executor import Executor
from ._heartbeats import Heartbeats
from ._log import log
from ._websocket import WebSocket
from ._within import within

# How long a node may take to answer the hello, in seconds. A cluster without a leader can't.
_WELCOME = 10.0

# How long what is ready may take to be sent to a node that shuts down.
_FAREWELL = 0.2


class Fatal(Exception):
    """A node says that connecting again cannot help."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


class Replaced(Exception):
    """Another process has connected with the agent's id."""


class Redirected(Exception):
    """Another node will do: this one shuts down, is being drained, or is full."""


class Session:
    """Speaks with one node. It lives in the thread of the connection."""

    def __init__(self, ws: WebSocket, executor: Executor, calls: Calls, heartbeats: Heartbeats) -> None:
        self._ws = ws
        self._executor = executor
        self._calls = calls
        self._heartbeats = heartbeats
        self.welcomed = False
        # Are called with the addresses of a welcome, and when the node wants the agent to go.
        self.learn: Callable[[list[str]], None] = lambda _: None
        self.asked_to_leave: Callable[[str], None] = lambda _: None
        self._acts: dict[str, Callable[[dict[str, Any]], None]] = {
            "dispatch": executor.accept,
            "result_ack": executor.acknowledge,
            "log_ack": executor.logged,
            "checkpoint_ack": executor.saved,
            "cancel": executor.cancel,
            "beat": heartbeats.answered,
            "welcome": self._welcome_again,
            "nodes": lambda m: self.learn(m.get("nodes") or []),
            "call": calls.begin,
            "credit": lambda m: executor.allow(m) if m.get("job") else calls.allow(m),
            "chunk": calls.add_input,
            "hangup": calls.hang_up,
            "drain": lambda m: self.asked_to_leave(m.get("reason", "")),
            "error": lambda m: self._farewell({"error": m}),
            "bye": lambda m: self._farewell({"bye": m}),
        }

    async def serve(self, hello: Callable[[], dict[str, Any]], wake: asyncio.Event) -> None:
        """Speaks with the node until the connection is lost. It always ends with an exception."""
        sent = _clock.now()
        await self._ws.write(_text.encode([{"hello": hello()}]))
        try:
            welcome, rest = await within(_WELCOME, self._greet())
        except asyncio.TimeoutError:
            raise ConnectionError("the node did not answer the hello; perhaps the cluster has no leader") from None
        self.learn(welcome.get("nodes") or [])
        self._heartbeats.welcome(welcome, sent)
        self.welcomed = True
        log.info("connected to node %s, session %s", welcome.get("node"), welcome.get("session"))
        writing = asyncio.create_task(self._write(wake))
        try:
            self._take(rest)
            while True:
                self._take(json.loads(await self._ws.read()))
        except Redirected:
            await self._leave()
            raise
        finally:
            writing.cancel()
            self._executor.unlink()
            with self._executor.lock:
                self._calls.disconnected()

    async def _leave(self) -> None:
        """Sends what is ready to a node that shuts down, which waits for 250 ms."""
        end = _clock.now() + _FAREWELL
        while not self._executor.out.flushed and _clock.now() < end:
            await asyncio.sleep(_FAREWELL / 20)
        await self._ws.leave()

    async def _greet(self) -> tuple[dict[str, Any], list[dict[str, Any]]]:
        """Returns the welcome, and the messages that came after it in the same frame."""
        while True:
            messages = json.loads(await self._ws.read())
            for n, m in enumerate(messages):
                if "welcome" in m:
                    return m["welcome"], messages[n + 1 :]
                if "error" in m or "bye" in m:
                    self._farewell(m)

    def _farewell(self, m: dict[str, Any]) -> None:
        """Raises what the node's last words mean."""
        if (bye := m.get("bye")) is not None:
            why = f"the node said goodbye: {bye.get('reason', '')}"
            raise Redirected(why) if bye.get("reconnect") else ConnectionError(why)
        error = m["error"]
        if ignored := error.get("ignored"):
            log.warning("the node has ignored a message of the kind %s: %s", ignored, error.get("message"))
            return
        message, code = error.get("message", ""), error.get("code", "")
        if error.get("fatal"):
            raise Fatal(code, message)
        if code == "replaced":
            raise Replaced(message)
        raise ConnectionError(f"the node closed the connection: {message} ({code})")

    def _take(self, messages: list[dict[str, Any]]) -> None:
        """Carries out the messages of a frame. Those without an act are of a later version, or none of
        an agent's business."""
        with self._executor.lock:
            for m in messages:
                for kind, body in m.items():
                    if (act := self._acts.get(kind)) is not None:
                        act(body)

    def _welcome_again(self, welcome: dict[str, Any]) -> None:
        self.learn(welcome.get("nodes") or [])
        self._heartbeats.welcome_again(welcome)

    async def _write(self, wake: asyncio.Event) -> None:
        """Sends frames. It waits for something to send, never for more of it: what comes while a frame
        is being written goes into the next."""
        while True:
            wake.clear()
            while (frame := self._next()) is not None:
                try:
                    await self._ws.write(frame)
                except Exception as why:  # the reader ends the session
                    log.debug("write: %s", why)
                    self._ws.cut()
                    return
                self._executor.written()
            self._executor.written()
            await wake.wait()

    def _next(self) -> bytes | None:
        with self._executor.lock:
            return self._executor.out.next()
