"""The client's methods for schedules."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from ..._submission_gen import ScheduleDefinition
from ...records import (
    BackfillResult,
    JobRecord,
    MaintenanceResult,
    NextTicks,
    Run,
    Schedule,
    SchedulePreview,
    Submission,
    Tick,
    TimelineRow,
)
from ..request import api_path, precondition
from ..values import json_object, payload_fields, to_json_value
from .base import BaseClient


class ScheduleMethods(BaseClient):
    async def put_schedule(
        self, name: str, definition: ScheduleDefinition, *, if_revision: int | None = None, if_absent: bool = False
    ) -> Schedule:
        """Creates a schedule or replaces its definition. A paused schedule remains paused.

        The template is a dictionary or a Submission.
        Raises Conflict if `if_revision` is not the current revision, or if `if_absent` is true
        and the schedule exists.

        Example:
            await client.put_schedule("nightly", {"expressions": "0 3 * * *", "template": {"type": "report"}})
        """
        headers = precondition(if_revision, if_absent)
        return Schedule(await self._send("PUT", api_path("schedules", name), _encode(definition), headers=headers))

    async def patch_schedule(
        self, name: str, patch: Mapping[str, Any], *, if_revision: int | None = None, replace: Sequence[str] = ()
    ) -> Schedule:
        """Applies a JSON merge patch to a schedule's definition. None removes a field.

        `replace` lists the fields to replace as a whole instead of merging them.
        Raises Conflict if `if_revision` is not the current revision.
        """
        query, headers = {"replace": replace or None}, precondition(if_revision)
        return Schedule(
            await self._send("PATCH", api_path("schedules", name), _encode(patch), query=query, headers=headers)
        )

    async def schedule(self, name: str) -> Schedule:
        """Returns a schedule. Raises NotFound if it does not exist."""
        return Schedule(await self._send("GET", api_path("schedules", name)))

    def schedules(
        self,
        *,
        state: str | Sequence[str] | None = None,
        name: str | Sequence[str] | None = None,
        host: str | Sequence[str] | None = None,
        prefix: str | None = None,
        text: str | None = None,
        type: str | Sequence[str] | None = None,
        queue: str | Sequence[str] | None = None,
        tag: str | Sequence[str] | None = None,
        limit: int | None = None,
    ) -> AsyncGenerator[Schedule, None]:
        """Yields the schedules that match every filter, ordered by name.

        `prefix` applies to the name, and `type`, `queue` and `tag` apply to the job template.
        """
        query = {"state": state, "prefix": prefix, "text": text, "type": type, "queue": queue, "tag": tag}
        return self._paginate(Schedule, "/v1/schedules", {**query, "name": name, "host": host}, limit)

    def schedule_timeline(
        self, *, limit: int | None = None, **filters: str | Sequence[str]
    ) -> AsyncGenerator[TimelineRow, None]:
        """Yields each schedule's ticks and results for the last 24 hours and the next 3, in slots of 10 minutes.

        The filters are those of `schedules`.
        """
        return self._paginate(TimelineRow, "/v1/schedule-timeline", filters, limit, key="schedules")

    async def delete_schedule(self, name: str, *, if_revision: int | None = None) -> None:
        """Deletes a schedule. The jobs that it has created are not affected."""
        await self._send("DELETE", api_path("schedules", name), headers=precondition(if_revision))

    async def pause_schedule(
        self, name: str, reason: str = "", *, until: datetime | timedelta | None = None
    ) -> Schedule:
        """Stops a schedule from firing until it is resumed, or `until` a time or a duration from now."""
        body = json_object({"reason": reason, "for" if isinstance(until, timedelta) else "until": until})
        return Schedule(await self._send("POST", api_path("schedules", name, "pause"), body))

    async def resume_schedule(self, name: str) -> Schedule:
        """Resumes a paused schedule. Ticks that were due during the pause do not fire."""
        return Schedule(await self._send("POST", api_path("schedules", name, "resume")))

    async def pause_schedules(
        self,
        reason: str = "",
        *,
        until: datetime | timedelta | None = None,
        all: bool = False,
        window: str | None = None,
        dry_run: bool = False,
        **filters: str | Sequence[str],
    ) -> MaintenanceResult:
        """Starts a maintenance window for `all` schedules, or for those that match the filters of `schedules`.

        Their existing pauses are unchanged.
        """
        query = {**filters, "all": all, "window": window, "dry_run": dry_run}
        body = json_object({"reason": reason, "for" if isinstance(until, timedelta) else "until": until})
        return MaintenanceResult(await self._send("POST", "/v1/schedules/pause", body, query=query))

    async def resume_schedules(
        self, *, all: bool = False, window: str | None = None, dry_run: bool = False, **filters: str | Sequence[str]
    ) -> MaintenanceResult:
        """Ends the maintenance window that has the given name or filters. Schedules with other pauses stay paused.

        Raises Conflict if several windows match.
        """
        query = {**filters, "all": all, "window": window, "dry_run": dry_run}
        return MaintenanceResult(await self._send("POST", "/v1/schedules/resume", query=query))

    async def run_schedule(self, name: str, reason: str = "") -> JobRecord | Run:
        """Immediately submits a schedule's job or starts its workflow. Regular ticks are not affected."""
        started = await self._send("POST", api_path("schedules", name, "run"), {"reason": reason})
        return Run(started) if "workflow" in started else JobRecord(started)

    async def backfill_schedule(
        self, name: str, start: datetime, end: datetime | None = None, *, reason: str = "", dry_run: bool = False
    ) -> BackfillResult:
        """Atomically creates a job or run for each tick in a past time range.

        The range includes `start` and excludes `end`, which defaults to now. A dry run only counts the ticks.
        """
        body = json_object({"from": start, "to": end, "reason": reason, "dry_run": dry_run})
        return BackfillResult(await self._send("POST", api_path("schedules", name, "backfill"), body))

    async def next_ticks(self, name: str, count: int = 10, *, start: datetime | None = None) -> NextTicks:
        """Returns a schedule's next ticks from `start`, which defaults to now."""
        query = {"n": count, "from": start}
        return NextTicks(await self._send("GET", api_path("schedules", name, "next"), query=query))

    async def preview_schedule(
        self, definition: ScheduleDefinition, count: int = 10, *, start: datetime | None = None, name: str | None = None
    ) -> SchedulePreview:
        """Validates a definition and returns its next ticks, without storing it.

        Pass the schedule's `name` if the definition has jitter, which is derived from the name.
        """
        body = _encode(definition) | json_object({"n": count, "from": start, "name": name})
        return SchedulePreview(await self._send("POST", "/v1/schedules/preview", body))

    def ticks(self, name: str, *, limit: int | None = None) -> AsyncGenerator[Tick, None]:
        """Yields a schedule's past ticks, newest first."""
        return self._paginate(Tick, api_path("schedules", name, "ticks"), {}, limit)


def _encode(definition: Mapping[str, Any]) -> dict[str, Any]:
    body: dict[str, Any] = to_json_value(definition)
    if isinstance(template := body.get("template"), Submission):
        body["template"] = template._template_body()
    elif isinstance(template, dict) and "payload" in template:
        template.update(payload_fields(template.pop("payload")))
    return body
