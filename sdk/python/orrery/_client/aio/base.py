"""The constructor of a client, and the helpers that its methods share."""

from __future__ import annotations

import contextlib
import math
import os
import ssl
import time
from collections.abc import AsyncGenerator, Iterable, Mapping
from typing import Any, TypeVar

from ..._submission_gen import Duration
from ...errors import Error, Forbidden
from .. import provisional
from ..config import resolve_config
from ..health import Health
from ..record import Record, Waitable
from ..request import Request, api_path
from ..retries import Backoff
from ..values import filter_query, format_duration, to_json_value, to_seconds
from . import runtime
from .transport import Transport

R = TypeVar("R", bound=Record)
W = TypeVar("W", bound=Waitable)

# The initial and minimum long-poll durations, in seconds. The initial duration is short, so that the
# client soon notices a frozen node. If a proxy interrupts a poll, the client halves the
# duration, down to the minimum.
_LONG_POLL, _SHORT_POLL = 10.0, 0.5


class BaseClient:
    def __init__(
        self,
        addresses: str | Iterable[str] | None = None,
        *,
        token: str | None = None,
        token_file: str | os.PathLike[str] | None = None,
        namespace: str | None = None,
        timeout: float = 30.0,
        enqueue_timeout: Duration | str | None = None,
        ca_file: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
        insecure: bool | None = None,
        linearizable: bool = False,
    ) -> None:
        """Creates a client. It connects on the first request.

        An omitted argument defaults to the environment variable in parentheses. The client also
        honors HTTP_PROXY, HTTPS_PROXY and NO_PROXY.

        Args:
            addresses: The URLs of nodes in one cluster, as a list or a comma-separated string
                (ORRERY_ADDR, or else http://127.0.0.1:7700).
            token: A bearer token for authentication (ORRERY_TOKEN).
            token_file: A file that contains the token. It is read again when it changes (ORRERY_TOKEN_FILE).
            namespace: The namespace for all requests (ORRERY_NAMESPACE, or else "default").
            timeout: The deadline of a request other than an enqueue, in seconds. It covers all tries,
                and is in addition to any long-poll time. For a stream or an upload, it limits silence.
            enqueue_timeout: The deadline for submitting jobs, starting a run or sending a signal, as
                seconds, a timedelta or a string such as "5s" (ORRERY_ENQUEUE_TIMEOUT, or else 5 seconds
                plus 1 for each full 256 KiB of the request).
            ca_file: A PEM file with CA certificates to trust instead of the system's (ORRERY_CA_FILE).
            ssl_context: A custom TLS context. It cannot be combined with ca_file.
            insecure: Allows sending the token over plain HTTP to other machines (ORRERY_INSECURE).
            linearizable: Makes reads fail if no node can reach a leader. By default, they log a warning
                and may return stale data. It does not apply to streams or to request().

        Raises:
            ValueError: An argument is invalid, or the token would be sent unencrypted.
            OSError: The token file cannot be read.
        """
        config = resolve_config(
            addresses,
            token=token,
            token_file=token_file,
            namespace=namespace,
            timeout=timeout,
            enqueue_timeout=enqueue_timeout,
            ca_file=ca_file,
            ssl_context=ssl_context,
            insecure=insecure,
        )
        self._linearizable = linearizable
        self._known_names: set[str] = set()  # the queues and job types of the app that owns the client
        self._addresses = [endpoint.address for endpoint in config.endpoints]
        health = Health(self._addresses)
        self._transports = runtime.Local(lambda: Transport(config, health))

    async def close(self) -> None:
        """Closes the connections of the calling process or event loop.

        Requests in flight are not interrupted. The client reconnects if you use it again.
        """
        await self._transports.close()

    async def request(self, method: str, path: str, body: Any = None, **query: Any) -> Any:
        """Sends any API request. Use it for endpoints that have no dedicated client method.

        If the response is lost, the request is usually resent. The exceptions are writes to
        the endpoints for calls, agent messages, webhooks and cluster operations, which could
        take effect twice. For those writes, this method raises OutcomeUnknown.

        Args:
            method: The HTTP method, such as "GET".
            path: The path, such as "/v1/queues".
            body: The request body, which is encoded as JSON. It may contain timedelta and
                datetime values.
            **query: Query parameters.

        Returns:
            The decoded JSON response, or None if the response is empty.
        """
        transport = await self._transports.get()
        return await transport.send(Request(method, await self._resolve_path(path), to_json_value(body), query=query))

    async def _send(self, method: str, path: str, body: Any = None, **options: Any) -> Any:
        """Sends a Request with these arguments and returns the decoded response."""
        if self._linearizable and method == "GET":
            options["query"] = {**options.get("query", {}), "consistency": "linearizable"}
        transport = await self._transports.get()
        return await transport.send(Request(method, await self._resolve_path(path), body, **options))

    async def _resolve_path(self, path: str) -> str:
        if not path.startswith("/v1/jobs/"):
            return path
        segments = path.split("/")
        segments[3] = str(await self._resolve_id(segments[3]))
        return "/".join(segments)

    async def _resolve_id(self, id: Any) -> Any:
        """Replaces a provisional ID with the cluster's ID. It returns any other value unchanged."""
        if not provisional.is_provisional(id):
            return id
        deadline = time.monotonic() + provisional.COMMIT_GRACE
        while time.monotonic() < deadline:
            if found := await self._find_provisional(int(id)):
                return found
            await runtime.sleep(provisional.POLL_INTERVAL)
        raise provisional.not_found(id)

    async def _find_provisional(self, id: int) -> int | None:
        """Returns the cluster's ID of the job with a provisional ID, if that job is stored."""
        jobs = await self._visible_jobs(filter_query(provisional.job_filter(id)))
        return min((int(job["id"]) for job in jobs), default=None)

    async def _visible_jobs(self, query: Mapping[str, Any]) -> list[Record]:
        try:
            return [job async for job in self._paginate(Record, "/v1/jobs", query, None)]
        except Forbidden:
            roles = (await self._send("GET", "/v1/auth/whoami"))["roles"] or ()
            lists = []
            for scope in provisional.role_filters(roles, self._known_names):
                with contextlib.suppress(Forbidden):
                    lists.append([job async for job in self._paginate(Record, "/v1/jobs", {**query, **scope}, None)])
            if not lists:
                raise
            return [job for jobs in lists for job in jobs]

    async def _paginate(
        self,
        record: type[R],
        path: str,
        query: Mapping[str, Any],
        limit: int | None,
        page_size: int = 100,
        key: str = "",
    ) -> AsyncGenerator[R, None]:
        """Yields a list's items. In each page, they are under `key`, or else the last segment of the path."""
        remaining = math.inf if limit is None else limit
        while remaining > 0:
            page = await self._send("GET", path, query={**query, "limit": min(page_size, remaining)})
            for item in page[key or path.rpartition("/")[2]] or ():
                remaining -= 1
                yield record(item)
            if not page.get("next_cursor"):
                return
            query = {**query, "cursor": page["next_cursor"]}

    async def _wait(self, record: type[W], path: str, timeout: Duration | None) -> W:
        """Long-polls a job, batch or run until it has ended. Transient errors are retried."""
        limit = math.inf if timeout is None else to_seconds(timeout)
        deadline, backoff, poll = time.monotonic() + limit, Backoff(), _LONG_POLL
        while True:
            started = time.monotonic()
            wait = max(0, min(poll, deadline - started))
            try:
                query = {"wait": format_duration(wait)}
                value = record(await self._send("GET", path, query=query, wait=wait, retry_for=0))
                if value.ended:
                    return value
                backoff.reset()
                status = f"its state is {value['state']}"
            except Error as exc:
                if time.monotonic() - started >= _SHORT_POLL and (
                    exc.code == "no_response" or exc.status in (502, 504)
                ):
                    poll = max(poll / 2, _SHORT_POLL)  # a proxy probably timed out
                await runtime.sleep(max(0, min(backoff.delay_or_raise(exc), deadline - time.monotonic())))
                status = str(exc)
            if time.monotonic() >= deadline:
                raise TimeoutError(f"{path} did not finish within {limit:g} s: {status}")
