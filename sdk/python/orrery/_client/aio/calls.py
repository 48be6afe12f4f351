"""The client's methods for calls, which run a handler without creating a job."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any

from ..._call_failed import CallFailed
from ..._submission_gen import Duration
from ..._payloads import encode_request
from ...errors import OutcomeUnknown
from ...records import CallPart
from ..request import Request, api_path
from ..values import format_duration, to_seconds
from .base import BaseClient

_DEFAULT_CALL_TIMEOUT = 30.0  # seconds


class CallMethods(BaseClient):
    async def call(
        self,
        type: str,
        payload: Any = None,
        *,
        agent: str | None = None,
        selector: str | None = None,
        target: str | None = None,
        placement: str | None = None,
        offline: str | None = None,
        max_replies: int | None = None,
        sentinel: Any = None,
        timeout: Duration = _DEFAULT_CALL_TIMEOUT,
        idle_timeout: Duration | None = None,
    ) -> AsyncGenerator[CallPart, None]:
        """Runs a handler directly on one or more agents, and yields their output and replies.

        A call creates no job and is not stored. By default, it goes to one agent that handles
        the type. Closing the generator early cancels the handlers.

        Args:
            type: The type under which the handler is registered.
            payload: A JSON value or bytes.
            agent: The ID of the agent to call. It cannot be combined with selector, target,
                placement or max_replies.
            selector: Selects the agents to call, such as "env=prod,group!=web".
            target: How many of the selected agents to call, such as "3", "20%" or "all".
            placement: How to choose among the selected agents, in the syntax of a job's
                placement, such as "lowest gpu_utilization". The default is at random.
            offline: What happens to target agents that are offline or draining: "fail" (the
                default) gives each a failed reply, "skip" omits the reply, and "wait" calls
                each when it reconnects, until the timeout. end.targets always names them.
            max_replies: Ends the call after this many replies.
            sentinel: Ends the call when an agent sends or returns this JSON value.
            timeout: The time limit for the handlers, in seconds or as a timedelta.
            idle_timeout: Ends the call if no agent sends anything for this long.

        Yields:
            Log lines, progress, output and replies as they arrive. The last part has its
            end field set.

        Raises:
            ValueError: `agent` is combined with an argument that selects agents.
            OutcomeUnknown: The connection broke before the call ended. The call is not
                retried, because handlers may already have run.
        """
        query: dict[str, Any] = {
            "offline": offline,
            "timeout": format_duration(timeout),
            "sentinel": None if sentinel is None else encode_request(sentinel).decode(),
            "idle_timeout": None if idle_timeout is None else format_duration(idle_timeout),
        }
        selection = {"selector": selector, "target": target, "placement": placement, "max_replies": max_replies}
        if agent is None:
            path = api_path("call", type)
            query.update(selection)
        elif conflicts := [name for name, value in selection.items() if value is not None]:
            raise ValueError(f"agent={agent!r} already selects one agent; remove it, or remove {', '.join(conflicts)}")
        else:
            path = api_path("agents", agent, "call", type)
        headers = {"Accept": "application/x-ndjson"}
        if isinstance(payload, (bytes, bytearray, memoryview)):
            headers["Content-Type"], payload = "application/octet-stream", bytes(payload)
        request = Request("POST", path, payload, query=query, headers=headers, wait=to_seconds(timeout))
        transport = await self._transports.get()
        async with aclosing(await transport.stream(request)) as response:
            while (line := await response.read_line()) is not None:
                if line:
                    part = CallPart(request.decode(line))
                    yield part
                    if part.end is not None:
                        return
        raise OutcomeUnknown(
            "the connection closed before the call ended", code="no_response", hint="check the node's log"
        )

    async def invoke(
        self,
        type: str,
        payload: Any = None,
        *,
        agent: str | None = None,
        selector: str | None = None,
        placement: str | None = None,
        offline: str | None = None,
        timeout: Duration = _DEFAULT_CALL_TIMEOUT,
    ) -> Any:
        """Calls one agent and returns its handler's result. See call() for the arguments.

        Returns:
            A JSON value, bytes or None.

        Raises:
            CallFailed: The handler did not complete, or no agent replied.
        """
        parts = self.call(
            type, payload, agent=agent, selector=selector, placement=placement, offline=offline, timeout=timeout
        )
        reply = end = None
        sent = bytearray()
        async for part in parts:
            reply, end = part.reply or reply, part.end
            if isinstance(part.data, bytes):
                sent += part.data
        if reply is None:
            raise CallFailed(None, end)
        if reply.outcome != "completed":
            raise CallFailed(reply, None)
        return bytes(sent) if sent and reply.result is None else reply.result
