"""The HTTP client, which submits and inspects jobs."""

from __future__ import annotations

import base64
import json
import ssl
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import aclosing
from types import TracebackType
from typing import Any, TypeVar
from urllib.parse import quote

from . import _addresses, _sse, _text
from ._batcher import SubmissionBatcher
from ._http import ConnectionBroken
from ._transport import Backoff, Transport
from .errors import Error, Internal, OutcomeUnknown, error_from_problem
from .records import Batch, CallPart, Duration, JobRecord, Submission, call_result, format_duration, to_json_value

T = TypeVar("T")

# The initial and minimum long-poll durations, in seconds. The initial duration is shorter than the
# idle timeouts of common proxies. If a proxy interrupts a poll anyway, the client halves the
# duration, down to the minimum.
_LONG_POLL, _SHORT_POLL = 30.0, 0.5

_LOG_PAGE_SIZE = 10_000  # lines

# The default timeout of a call, in seconds.
_DEFAULT_CALL_TIMEOUT = 30.0


class CallFailed(Exception):
    """Raised by AsyncClient.invoke when the handler did not complete or no agent replied.

    Attributes:
        reply: The agent's reply, with "agent", "outcome" and "error" keys, or None if
            no agent replied.
        end: The call's summary if no agent replied, and otherwise None.
    """

    def __init__(self, reply: Mapping[str, Any] | None, end: Mapping[str, Any] | None) -> None:
        if reply is None:
            message = f"no agent replied ({(end or {}).get('end_reason')})"
        else:
            error = reply.get("error") or {}
            message = f"agent {reply.get('agent')}: {reply.get('outcome')}: {error.get('kind')}: {error.get('message')}"
        super().__init__(message)
        self.reply = reply
        self.end = end


class AsyncClient:
    """An asyncio client for Orrery's HTTP API.

    Create one client and share it. It is safe for concurrent use by the tasks of one event
    loop, but it is not thread-safe. Concurrent submissions are automatically combined into
    fewer requests.

    If a node is unreachable, the client tries the next address. Each write has a request ID
    that the cluster deduplicates, so an automatic retry takes effect only once. A failed
    request raises a subclass of orrery.Error.

    Example:
        async with orrery.AsyncClient("http://127.0.0.1:7700") as c:
            job = await c.submit("email.send", {"to": "someone@example.com"})
            job = await c.wait(job.id)
    """

    def __init__(
        self,
        addresses: str | Iterable[str] = _addresses.DEFAULT_ADDRESS,
        *,
        token: str = "",
        namespace: str = "",
        timeout: float = 30.0,
        ca_file: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
        insecure: bool = False,
    ) -> None:
        """Creates a client. It connects on the first request.

        Args:
            addresses: The URLs of nodes in one cluster, as a list or a comma-separated string.
            token: A bearer token for authentication.
            namespace: The namespace for all requests. Empty means the default namespace.
            timeout: Seconds to wait for each response, in addition to any long-poll time.
                It also limits how long a request is retried while the cluster is overloaded.
            ca_file: A PEM file with the CA certificates to trust instead of the system's.
            ssl_context: A custom TLS context. It cannot be combined with ca_file.
            insecure: Allows the token to be sent over plain HTTP to other machines.

        Raises:
            ValueError: An address or the token is invalid, the token would be sent
                unencrypted, or both ca_file and ssl_context are set.
        """
        configured = _addresses.normalize_all(addresses)
        _addresses.check_token(token)
        headers = {"User-Agent": "orrery-python/0.1.0"}
        if token:
            headers["Authorization"] = f"Bearer {token}"
            for address in configured if not insecure else ():
                _addresses.check_secure(address)
        if namespace:
            headers["Orrery-Namespace"] = namespace
        self._transport = Transport(configured, headers, _addresses.TlsConfig(ca_file, ssl_context), timeout)
        self._batcher = SubmissionBatcher(self._transport)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Closes idle connections. The client can still be used afterward."""
        self._transport.close()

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
        return await self._transport.request_json(method, path, to_json_value(body), query=query)

    # Jobs.

    async def submit(self, job: Submission | str, payload: Any = None) -> JobRecord:
        """Submits a job and returns it once the cluster has stored it durably.

        Args:
            job: A job type, or a Submission if you need to set options.
            payload: A JSON value or bytes. Pass it only when job is a job type.

        Raises:
            Invalid: The submission failed validation.
            OutcomeUnknown: The job may or may not have been created. Resubmitting is safe
                if the submission has an idempotency key.
        """
        return JobRecord.from_json(await self._batcher.submit(_text.encode_json(_as_submission(job, payload).body())))

    async def submit_many(self, jobs: Sequence[Submission], *, atomic: bool = False) -> list[JobRecord | Error]:
        """Submits up to 10,000 jobs in one request.

        Args:
            jobs: The jobs to submit.
            atomic: If true, one rejected job fails the whole request with an Error, and no
                jobs are created.

        Returns:
            One item for each submission, in order: the created job, or the Error with which
            it was rejected.
        """
        return await self._submit_many("/v1/jobs/batch", jobs, {"atomic": "true"} if atomic else {})

    async def _submit_many(
        self, path: str, jobs: Sequence[Submission], query: Mapping[str, Any]
    ) -> list[JobRecord | Error]:
        if not jobs:
            return []
        body = [job.body() for job in jobs]
        headers = {"Prefer": "return=representation"}
        response = await self._transport.request_json("POST", path, body, query=query, headers=headers)
        return [await self._batch_item_result(item) for item in response["items"]]

    async def _batch_item_result(self, item: Mapping[str, Any]) -> JobRecord | Error:
        if item.get("problem"):
            return error_from_problem(item["problem"])
        return JobRecord.from_json(item["job"]) if item.get("job") else await self.get(item["id"])

    async def get(self, id: int) -> JobRecord:
        """Returns the current state of a job. Raises NotFound if the job does not exist."""
        return JobRecord.from_json(await self._transport.request_json("GET", f"/v1/jobs/{id}"))

    async def wait(self, id: int) -> JobRecord:
        """Waits until a job reaches a terminal state, and returns the job.

        A failed job does not raise an exception, so check the job's state. Transient errors,
        such as a node restart, are retried for up to a minute. There is no overall timeout.
        To set a timeout, use asyncio.wait_for.
        """
        return await _poll_until(
            lambda poll: self._poll(f"/v1/jobs/{id}", poll, JobRecord.from_json), lambda job: job.ended
        )

    async def _poll(self, path: str, poll: float, parse: Callable[[Mapping[str, Any]], T]) -> T:
        return parse(await self._transport.request_json("GET", path, query={"wait": format_duration(poll)}, wait=poll))

    async def run(self, job: Submission | str, payload: Any = None) -> JobRecord:
        """Submits a job and waits for it to finish. It is equivalent to submit() followed by
        wait().
        """
        submitted = await self.submit(job, payload)
        return submitted if submitted.ended else await self.wait(submitted.id)

    async def cancel(self, id: int, reason: str = "") -> JobRecord:
        """Cancels a job and returns its current state.

        A job that has not started is cancelled immediately. A running job is asked to stop,
        so it may still be running when this method returns.
        """
        return await self._job_action(id, "cancel", {"reason": reason})

    async def retry(self, id: int) -> JobRecord:
        """Runs a finished job again.

        You can also retry a job that is waiting between attempts, which skips the rest of its
        backoff delay.
        """
        return await self._job_action(id, "retry")

    async def promote(self, id: int) -> JobRecord:
        """Makes a delayed job ready to run immediately."""
        return await self._job_action(id, "promote")

    async def _job_action(self, id: int, verb: str, body: Any = None) -> JobRecord:
        return JobRecord.from_json(await self._transport.request_json("POST", f"/v1/jobs/{id}/{verb}", body))

    async def explain(self, id: int) -> Mapping[str, Any]:
        """Returns the reasons why a job is not running, with suggested fixes."""
        response: Mapping[str, Any] = await self._transport.request_json("GET", f"/v1/jobs/{id}/explain")
        return response

    async def logs(self, id: int) -> list[Mapping[str, Any]]:
        """Returns the log of a job's latest attempt. Each line has "seq", "time", "level" and
        "text" keys.
        """
        lines: list[Mapping[str, Any]] = []
        query = {"limit": _LOG_PAGE_SIZE, "after": 0}
        while True:
            page = await self._transport.request_json("GET", f"/v1/jobs/{id}/logs", query=query)
            lines += page["lines"]
            if not page.get("next_after"):
                return lines
            # Request the same attempt for every page, because a new attempt may start between
            # pages.
            query = {**query, "attempt": page["attempt"], "after": page["next_after"]}

    async def jobs(
        self, *, limit: int | None = None, page_size: int = 100, **filter: Any
    ) -> AsyncGenerator[JobRecord, None]:
        """Yields the jobs that match a filter, newest first, fetching pages as needed.

        Args:
            limit: The maximum number of jobs to yield. None means no limit.
            page_size: The number of jobs to fetch per request.
            **filter: Query parameters of GET /v1/jobs. A job must match every parameter. If a
                parameter is a list, the job must match one of the values. The `metadata`
                parameter is a mapping, and the job must match all of its entries.

        Example:
            async for job in c.jobs(state="failed", queue=["mail", "sms"], created_after=timedelta(hours=1)):
                print(job.id)
        """
        query = {name: _filter_value(value) for name, value in filter.items() if name != "metadata"}
        query.update({f"meta.{name}": value for name, value in (filter.get("metadata") or {}).items()})
        async for job in self._paginate("/v1/jobs", "jobs", query, limit, page_size):
            yield JobRecord.from_json(job)

    async def _paginate(
        self, path: str, name: str, query: dict[str, Any], limit: int | None, size: int
    ) -> AsyncIterator[Mapping[str, Any]]:
        remaining = limit
        while remaining is None or remaining > 0:
            query["limit"] = size if remaining is None else min(size, remaining)
            page = await self._transport.request_json("GET", path, query=query)
            for item in page.get(name) or []:
                yield item
            if remaining is not None:
                remaining -= len(page.get(name) or [])
            if not (cursor := page.get("next_cursor")):
                return
            query["cursor"] = cursor

    # Batches.

    async def create_batch(
        self,
        jobs: Sequence[Submission] = (),
        *,
        open: bool = False,
        description: str = "",
        parent: int | None = None,
        tags: Sequence[str] = (),
        metadata: Mapping[str, str] | None = None,
        on_success: Submission | None = None,
        on_failure: Submission | None = None,
        on_complete: Submission | None = None,
    ) -> Batch:
        """Atomically creates a batch and its initial jobs.

        Each callback job is created at most once.

        Args:
            jobs: The initial jobs.
            open: If true, you can add jobs with add_to_batch() until you call close_batch().
            description: A description for display and search.
            parent: The ID of an open batch, which then does not finish before this batch.
            tags: Tags for filtering batches.
            metadata: Key-value pairs to store with the batch.
            on_success: A job to create if the batch succeeds.
            on_failure: A job to create if the batch finishes and not every job completed.
            on_complete: A job to create when the batch finishes, regardless of the outcome.
        """
        body = {
            "jobs": [job.body() for job in jobs],
            "open": open,
            "description": description,
            "parent": parent,
            "tags": tags,
            "metadata": metadata,
            "on_success": on_success and on_success.body(),
            "on_failure": on_failure and on_failure.body(),
            "on_complete": on_complete and on_complete.body(),
        }
        return Batch.from_json(
            await self._transport.request_json(
                "POST", "/v1/batches", {name: value for name, value in body.items() if value}
            )
        )

    async def add_to_batch(
        self, id: int, jobs: Sequence[Submission], *, atomic: bool = False
    ) -> list[JobRecord | Error]:
        """Adds jobs to an open batch.

        The `atomic` argument and the return value have the same meaning as in submit_many().
        """
        return await self._submit_many(f"/v1/batches/{id}/jobs", jobs, {"atomic": "true"} if atomic else {})

    async def close_batch(self, id: int) -> Batch:
        """Closes an open batch. The batch then finishes as soon as all of its jobs have
        finished.
        """
        return Batch.from_json(await self._transport.request_json("POST", f"/v1/batches/{id}/close"))

    async def cancel_batch(self, id: int, reason: str = "") -> Batch:
        """Cancels the unfinished jobs of a batch. Cancellation may still be in progress when
        this returns.
        """
        return Batch.from_json(
            await self._transport.request_json("POST", f"/v1/batches/{id}/cancel", {"reason": reason})
        )

    async def batch(self, id: int) -> Batch:
        """Returns the current state of a batch. Raises NotFound if the batch does not exist."""
        return Batch.from_json(await self._transport.request_json("GET", f"/v1/batches/{id}"))

    async def wait_batch(self, id: int) -> Batch:
        """Waits until a batch has finished, and returns the batch. Check the batch's state to
        see whether it succeeded.
        """
        return await _poll_until(
            lambda poll: self._poll(f"/v1/batches/{id}", poll, Batch.from_json), lambda batch: batch.ended
        )

    # Calls.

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
            agent: The ID of the agent to call. If it is set, selector, target, placement
                and max_replies are ignored.
            selector: Selects the agents to call, such as "env=prod,group!=web".
            target: How many of the selected agents to call, such as "3", "20%" or "all".
            placement: How to choose among the selected agents, in the syntax of a job's
                placement, such as "lowest gpu_utilization". The default is at random.
            offline: What happens to target agents that are offline or draining: "fail" (the
                default) gives each a failed reply, "skip" omits the reply, and "wait" calls
                each when it reconnects, until the timeout. end["targets"] always names them.
            max_replies: Ends the call after this many replies.
            sentinel: Ends the call when an agent sends or returns this JSON value.
            timeout: The time limit for the handlers, in seconds or as a timedelta.
            idle_timeout: Ends the call if no agent sends anything for this long.

        Yields:
            Log lines, progress, output and replies as they arrive. The last part has its
            end field set.

        Raises:
            OutcomeUnknown: The connection broke before the call ended. The call is not
                retried, because handlers may already have run.
        """
        path = f"/v1/agents/{quote(agent, safe='')}/call/" if agent else "/v1/call/"
        selection = {"selector": selector, "target": target, "placement": placement, "max_replies": max_replies}
        query = {name: value for name, value in selection.items() if value is not None and not agent}
        if offline is not None:
            query["offline"] = offline
        query["timeout"] = format_duration(timeout)
        if sentinel is not None:
            query["sentinel"] = json.dumps(sentinel)
        if idle_timeout is not None:
            query["idle_timeout"] = format_duration(idle_timeout)
        headers = {"Accept": "application/x-ndjson"}
        body: bytes | None = None
        if isinstance(payload, (bytes, bytearray, memoryview)):
            headers["Content-Type"], body = "application/octet-stream", bytes(payload)
        elif payload is not None:
            body = _text.encode_json(payload)
        # Do not retry a call that may already have started.
        response = await self._transport.stream(
            "POST", path + quote(type, safe=""), body, query=query, headers=headers, retryable=False
        )
        try:
            async for line in response.lines():
                if not line:
                    continue
                part = CallPart.from_json(json.loads(line))
                yield part
                if part.end is not None:
                    return
        except ConnectionBroken:
            pass
        finally:
            response.close()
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
        reply: Mapping[str, Any] | None = None
        async for part in parts:
            reply = part.reply or reply
            if part.end is not None and reply is None:
                raise CallFailed(None, part.end)
        if reply is None or reply.get("outcome") != "completed":
            raise CallFailed(reply, None)
        return call_result(reply)

    # Events.

    async def events(
        self, after: str = "latest", *, follow: bool = True, **filter: Any
    ) -> AsyncGenerator[Mapping[str, Any], None]:
        """Yields events from the cluster's event feed, in order and without duplicates.

        If the connection breaks, the stream resumes after the last event, on another node if
        necessary. The client keeps trying for up to a minute.

        Args:
            after: An event ID to start after, "oldest" for all retained events, or "latest"
                for new events only.
            follow: If false, stop after the newest stored event instead of waiting for more.
            **filter: Query parameters of GET /v1/events, such as types="job.*".
        """
        query = {name: _filter_value(value) for name, value in filter.items()}
        if after == "latest":
            # Look up the current position in the feed before opening the stream. If the stream
            # breaks before its first event, the client can resume from that position. Reconnecting
            # with "latest" would skip the events that occurred while the client was disconnected.
            page = await self._transport.request_json("GET", "/v1/events", query={**query, "after": after})
            for event in page.get("events") or []:
                yield event
            after = page["next_after"]
        query["follow"] = "true" if follow else "false"
        if after == "oldest":
            query["after"], after = after, ""
        async with aclosing(self._follow_sse("/v1/events", query, after, follow)) as events:
            async for event in events:
                yield event

    async def emit_event(self, type: str, data: Any = None, *, subject: str = "") -> str:
        """Adds a custom event to the feed and returns the event's ID.

        Workflow triggers and wait steps in the client's namespace can react to the event. The
        client's automatic retries never emit the event twice.

        Args:
            type: Two or more lowercase words separated by dots, such as "order.paid".
            data: Any JSON value of up to 16 KiB.
            subject: The name or ID of the thing that the event is about.
        """
        body = {"type": type, "subject": subject, "data": data}
        return str((await self._transport.request_json("POST", "/v1/events", body))["id"])

    async def watch(self, id: int) -> AsyncGenerator[Mapping[str, Any], None]:
        """Streams a job's state changes, logs, progress and output until the job finishes.

        A broken connection is resumed in the same way as in events().

        Yields:
            Mappings with one of the keys "state", "line", "progress", "data" (a JSON value
            or bytes that the handler sent) or "missing" (the number of output bytes lost).
        """
        async with aclosing(self._follow_sse(f"/v1/jobs/{id}/stream", {}, "", True)) as parts:
            async for part in parts:
                if "data_bytes" in part:
                    part["data"] = base64.b64decode(part.pop("data_bytes"))
                yield part

    async def _follow_sse(
        self, path: str, query: dict[str, Any], after: str, follow: bool
    ) -> AsyncGenerator[Any, None]:
        """Opens a stream of server-sent events and yields each event's decoded JSON data.

        The stream starts after the given event ID. If it breaks, this method reconnects and
        resumes.
        """
        backoff = Backoff()
        while True:
            started, response = time.monotonic(), None
            try:
                headers = {"Accept": "text/event-stream", **({"Last-Event-ID": after} if after else {})}
                response = await self._transport.stream("GET", path, query=query, headers=headers)
                async for event in _sse.read_events(response):
                    after = event.id or after
                    if event.name == "end":
                        return
                    if event.name == "error":
                        raise error_from_problem(json.loads(event.data))
                    if event.data:
                        backoff = Backoff()
                        yield json.loads(event.data)
                if not follow:
                    return
                error: Error = OutcomeUnknown("the node ended the stream", code="no_response")
            except ConnectionBroken as exc:
                error = OutcomeUnknown(f"the stream was interrupted: {exc}", code="no_response")
            except ValueError as exc:
                raise Internal(f"cannot decode the stream: {exc}", code="bad_response") from None
            except Error as exc:
                error = exc
            finally:
                if response is not None:
                    response.close()
            if response is not None and time.monotonic() - started >= 1:
                backoff = (
                    Backoff()
                )  # reset the backoff: the stream worked for at least a second, so a proxy probably closed it
            await backoff.wait_or_raise(error)


def _as_submission(job: Submission | str, payload: Any) -> Submission:
    if isinstance(job, str):
        return Submission(job, payload)
    if not isinstance(job, Submission):
        raise TypeError(
            f"job must be a job type (str) or an orrery.Submission, not {type(job).__name__}; "
            'use submit("echo", payload) or submit(Submission("echo", payload))'
        )
    if payload is not None:
        raise TypeError("do not pass payload together with a Submission; set Submission.payload instead")
    return job


def _filter_value(value: Any) -> Any:
    """Converts a filter value to a query parameter. Collections become comma-separated strings."""
    if isinstance(value, (list, tuple, set, frozenset)):
        return ",".join(str(to_json_value(item)) for item in value)
    return to_json_value(value)


async def _poll_until(get: Callable[[float], Coroutine[Any, Any, T]], ended: Callable[[T], bool]) -> T:
    """Long-polls a job or batch until it has finished, and returns it. Transient errors are
    retried.

    `get` makes one request that waits for up to the given number of seconds. `ended` reports
    whether the returned value is final.
    """
    backoff, poll = Backoff(), _LONG_POLL
    while True:
        started = time.monotonic()
        try:
            value = await get(poll)
        except Error as exc:
            if time.monotonic() - started >= _SHORT_POLL and (exc.code == "no_response" or exc.status in (502, 504)):
                poll = max(poll / 2, _SHORT_POLL)  # a proxy probably timed out, so use shorter polls
            await backoff.wait_or_raise(exc)
            continue
        if ended(value):
            return value
        backoff = Backoff()
