# Code generated from ../aio/events.py by scripts/typegen/generate-types.sh. DO NOT EDIT.

"""The client's methods for the event feed and other resumable streams."""

from __future__ import annotations

import math
import time
from collections.abc import Generator
from contextlib import closing
from typing import Any

from ..._submission_gen import Duration
from ...errors import Error, OutcomeUnknown, error_from_problem
from ...records import Event, JobUpdate, WatchToken
from ..request import Request, api_path
from ..retries import Backoff
from ..sse import EventParser
from ..values import format_duration, json_object
from . import runtime
from .base_gen import BaseClient, R

_KEEPALIVE_INTERVAL = 5.0  # seconds between a node's messages on an idle stream


class EventMethods(BaseClient):
    def events(self, after: str = "latest", *, follow: bool = True, **filter: Any) -> Generator[Event, None, None]:
        """Yields events from the cluster's event feed, in order and without duplicates.

        If the connection breaks, the stream resumes after the last event, on another node if
        necessary. The client keeps trying for up to a minute.

        Args:
            after: An event ID to start after, "oldest" for all retained events, or "latest"
                for new events only.
            follow: If false, stop after the newest stored event instead of waiting for more.
            **filter: Query parameters of GET /v1/events, such as types="job.*".
        """
        return self._follow(Event, "/v1/events", {**filter, "follow": follow}, after)

    def emit_event(self, type: str, data: Any = None, *, subject: str = "") -> str:
        """Adds a custom event to the feed and returns the event's ID.

        Workflow triggers and wait steps in the client's namespace can react to the event. The
        client's automatic retries never emit the event twice.

        Args:
            type: Two or more lowercase words separated by dots, such as "order.paid".
            data: Any JSON value of up to 16 KiB.
            subject: The name or ID of the thing that the event is about.
        """
        body = {"type": type, "subject": subject, "data": data}
        return str((self._send("POST", "/v1/events", body))["id"])

    def watch(self, id: int) -> Generator[JobUpdate, None, None]:
        """Streams a job's state changes, logs, progress and output until the job finishes.

        The last update has the job's outcome in its end attribute.

        A broken connection is resumed in the same way as in events().
        """
        return self._follow(JobUpdate, api_path("jobs", id, "stream"), {}, "")

    def create_watch_token(
        self,
        *,
        job: int | None = None,
        run: int | None = None,
        ttl: Duration | str = "1h",
        output: bool = False,
        result: bool = False,
    ) -> WatchToken:
        """Creates a token that lets a web page follow the state and progress of one job or run.

        Args:
            job: The ID of the job. Pass either job or run.
            run: The ID of the run.
            ttl: How long the token is valid. A number is in seconds.
            output: Also reveal the output that the job streams.
            result: Also reveal the result.
        """
        job = self._resolve_id(job)
        body = json_object({"job": job, "run": run, "ttl": format_duration(ttl), "output": output, "result": result})
        return WatchToken(self._send("POST", "/v1/watch-tokens", body))

    def revoke_watch_token(self, id: str) -> None:
        """Revokes the watch token with this ID, and closes its streams."""
        self._send("DELETE", api_path("watch-tokens", id))

    def _follow(self, record: type[R], path: str, query: dict[str, Any], after: str) -> Generator[R, None, None]:
        """Yields the server-sent events after an event ID, and resumes the stream if it breaks."""
        path = self._resolve_path(path)
        query = {**query, "job": self._resolve_id(query.get("job"))}
        if after == "latest":
            # Fix the position first. Reconnecting with "latest" would skip the events in between.
            page = self._send("GET", path, query={**query, "follow": None, "after": after})
            for item in page["events"] or ():
                yield record(item)
            after = page["resume_after"]
        backoff = Backoff()
        while True:
            request, parser, connected = _stream_request(path, query, after), EventParser(), math.inf
            transport = self._transports.get()
            try:
                with closing(transport.stream(request)) as response:
                    connected = time.monotonic()
                    while (line := response.read_line()) is not None:
                        if (event := parser.feed(line)) is None:
                            continue
                        after = event.id or after
                        if event.name == "end":
                            if record is JobUpdate:
                                yield record(request.decode(event.data))
                            return
                        if event.name == "error":
                            raise error_from_problem(request.decode(event.data))
                        if event.data:
                            backoff.reset()
                            yield record(request.decode(event.data))
                raise OutcomeUnknown("the node ended the stream", code="no_response")
            except Error as exc:
                if exc.code == "slow" and connected < math.inf:
                    transport.leave(response.address)
                if time.monotonic() - connected >= 1:  # the stream worked, so a proxy probably closed it
                    backoff.reset()
                runtime.sleep(backoff.delay_or_raise(exc))


def _stream_request(path: str, query: dict[str, Any], after: str) -> Request:
    headers = {"Accept": "text/event-stream"}
    if after == "oldest":
        query = {**query, "after": after}
    elif after:
        headers["Last-Event-ID"] = after
    return Request("GET", path, query=query, headers=headers, wait=_KEEPALIVE_INTERVAL)
