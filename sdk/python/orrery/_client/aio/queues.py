"""The client's methods for queues and the dead-letter queue."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Unpack

from ..._submission_gen import Duration, JobFilter, Retention
from ...records import DeadLetterResult, DeadLetters, Queue
from ..queue_limit import QueueLimitChange, queue_limit_patch
from ..request import api_path
from ..values import filter_query, format_duration, json_object, to_json_value, to_query_value
from .base import BaseClient


class QueueMethods(BaseClient):
    async def queues(self) -> list[Queue]:
        """Returns all queues, with their job counts."""
        response = await self._send("GET", "/v1/queues")
        return [Queue(item) for item in response["queues"]]

    async def queue(self, name: str) -> Queue:
        """Returns a queue. If it has no jobs and no settings, `unused` is true."""
        return Queue(await self._send("GET", api_path("queues", name)))

    async def pause_queue(self, name: str, reason: str = "", *, until: datetime | timedelta | None = None) -> Queue:
        """Stops starting a queue's jobs until it is resumed, or `until` a time or a duration from now.

        Running jobs continue, and the queue still accepts submissions.
        """
        body = json_object({"reason": reason, "for" if isinstance(until, timedelta) else "until": until})
        return Queue(await self._send("POST", api_path("queues", name, "pause"), body))

    async def resume_queue(self, name: str) -> Queue:
        """Resumes a paused queue."""
        return Queue(await self._send("POST", api_path("queues", name, "resume")))

    async def set_queue_limit(self, name: str, **change: Unpack[QueueLimitChange]) -> None:
        """Changes a queue's `weight`, or its `concurrency` or `rate` across all agents.

        Omitted values are unchanged, and None removes a value. A rate looks like {"n": 100, "per": "1m"}.
        The limit also covers jobs that are already waiting or running. It needs the operate permission.
        """
        await self._send("PATCH", api_path("limits", "queue:" + name), queue_limit_patch(change))

    async def set_queue_retention(self, name: str, retention: Retention | Duration | str) -> Queue:
        """Sets how long a queue's finished jobs are kept: one duration, or a duration for each state.

        Omitted states are unchanged, and an empty dict removes the policy.
        """
        method = "PATCH" if isinstance(retention, dict) and retention else "PUT"
        body = to_json_value(retention) if isinstance(retention, dict) else format_duration(retention)
        return Queue(await self._send(method, api_path("queues", name, "retention"), body))

    async def delete_queue(self, name: str) -> None:
        """Deletes an empty queue. Raises Conflict if it has unfinished jobs."""
        await self._send("DELETE", api_path("queues", name))

    async def dead_letters(
        self, *, limit: int | None = None, cursor: str | None = None, **filter: Unpack[JobFilter]
    ) -> DeadLetters:
        """Returns a page of the dead-letter queue, with a summary by error. See jobs() for the filter.

        For the next page, pass the result's `next_cursor` as `cursor`.
        """
        query = {**filter_query(filter), "limit": limit, "cursor": cursor}
        return DeadLetters(await self._send("GET", "/v1/dead-letters", query=query))

    async def retry_dead_letters(
        self, jobs: Sequence[int] | JobFilter, *, queue: str | None = None, payload: Any = None, dry_run: bool = False
    ) -> DeadLetterResult:
        """Runs dead-letter jobs again with a full set of attempts.

        A large selection is processed in the background, and the result then has an `operation`.

        Args:
            jobs: Up to 10,000 job IDs, or a filter such as {"type": "email.send"}. An empty list
                selects no jobs, and an empty filter selects all of them.
            queue: A new queue for the jobs.
            payload: A new JSON payload for the jobs.
            dry_run: Counts the jobs without changing them.
        """
        return await self._dead_letter_action("retry", jobs, {"queue": queue, "payload": payload, "dry_run": dry_run})

    async def purge(self, jobs: Sequence[int] | JobFilter, *, dry_run: bool = False) -> DeadLetterResult:
        """Permanently deletes dead-letter jobs. See retry_dead_letters() for the arguments."""
        return await self._dead_letter_action("purge", jobs, {"dry_run": dry_run})

    async def _dead_letter_action(
        self, verb: str, jobs: Sequence[int] | JobFilter, body: dict[str, Any]
    ) -> DeadLetterResult:
        if isinstance(jobs, (int, str, bytes)):
            method = "retry_dead_letters" if verb == "retry" else verb
            raise TypeError(
                f"{method} takes a list of job IDs or a filter, not {jobs!r}; for one job, use {method}([id])"
            )
        if isinstance(jobs, Mapping):
            body["filter"] = {name: _filter_value(name, value) for name, value in jobs.items()}
        elif ids := list(jobs):
            body["ids"] = ids
        else:
            return DeadLetterResult({"matched": 0, "changed": 0, "ids": [], "dry_run": body["dry_run"]})
        return DeadLetterResult(await self._send("POST", api_path("dead-letters", verb), json_object(body)))


def _filter_value(name: str, value: Any) -> Any:
    if value in (None, "", {}):
        raise ValueError(f"the filter's {name} is {value!r}: set a value, or omit it to match all")
    return value if name == "metadata" else to_query_value(name, value)
