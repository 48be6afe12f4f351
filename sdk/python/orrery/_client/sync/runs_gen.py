# Code generated from ../aio/runs.py by scripts/typegen/generate-types.sh. DO NOT EDIT.

"""The client's methods for workflow runs."""

from __future__ import annotations

from collections.abc import Generator, Sequence
from datetime import datetime
from typing import Any

from ... import _payloads
from ..._submission_gen import Duration, RunRequest
from ...errors import check_items
from ...records import RolloutTargets, Run, RunExplanation, RunItem, StartRunResult, WorkflowPlan
from ..request import api_path
from ..values import json_object, to_json_value
from .base_gen import BaseClient


class RunMethods(BaseClient):
    def start_run(
        self,
        workflow: str,
        input: Any = None,
        *,
        version: int | None = None,
        idempotency_key: str | None = None,
        tags: Sequence[str] | None = None,
    ) -> Run:
        """Starts a run of a workflow's latest version, or of `version`, with a JSON input.

        If a run already has the idempotency key, that run is returned. Raises Invalid if the
        input does not match the workflow's input schema.
        """
        body = json_object({"input": input, "version": version, "idempotency_key": idempotency_key, "tags": tags})
        return Run(self._send("POST", api_path("workflows", workflow, "runs"), body))

    def start_runs(self, workflow: str, runs: Sequence[RunRequest]) -> list[StartRunResult]:
        """Starts several runs in one request. Raises ItemsRejected, as submit_many() does, if any was rejected."""
        if not runs:
            return []
        response = self._send("POST", api_path("workflows", workflow, "runs", "batch"), to_json_value(runs))
        return check_items(response["runs"], StartRunResult, "runs")

    def plan_run(self, workflow: str, input: Any = None, *, version: int | None = None) -> WorkflowPlan:
        """Returns the steps that a run with this input would take, without starting it."""
        body = json_object({"input": input, "version": version})
        return WorkflowPlan(self._send("POST", api_path("workflows", workflow, "plan"), body))

    def get_run(self, id: int, *, graph: bool = False) -> Run:
        """Returns the current state of a run. Raises NotFound if it does not exist.

        The attributes `graph` and `waiting` are filled in only if `graph` is true.
        """
        return Run(self._send("GET", api_path("runs", id), query={"graph": graph}))

    def wait_run(self, id: int, *, timeout: Duration | None = None) -> Run:
        """Waits until a run has finished, successfully or not. See wait() for the timeout."""
        return self._wait(Run, api_path("runs", id), timeout)

    def runs(
        self,
        *,
        workflow: str | None = None,
        state: str | Sequence[str] | None = None,
        tag: str | Sequence[str] | None = None,
        parent: int | None = None,
        finished_after: datetime | str | None = None,
        finished_before: datetime | str | None = None,
        limit: int | None = None,
    ) -> Generator[Run, None, None]:
        """Yields the runs that match every filter, newest first. `parent` is the ID of a parent run."""
        query = {"workflow": workflow, "state": state, "tag": tag, "parent": parent}
        period = {"finished_after": finished_after, "finished_before": finished_before}
        return self._paginate(Run, "/v1/runs", {**query, **period}, limit)

    def pause_run(self, id: int, reason: str = "") -> Run:
        """Stops a run from starting steps. Steps that have started continue."""
        return Run(self._send("POST", api_path("runs", id, "pause"), {"reason": reason}))

    def resume_run(self, id: int, reason: str = "") -> Run:
        """Resumes a paused run."""
        return Run(self._send("POST", api_path("runs", id, "resume"), {"reason": reason}))

    def cancel_run(self, id: int, reason: str = "") -> Run:
        """Cancels a run. Its cleanup steps still run, so it may not have ended when this returns."""
        return Run(self._send("POST", api_path("runs", id, "cancel"), {"reason": reason}))

    def terminate_run(self, id: int, reason: str = "") -> Run:
        """Ends a run without running its cleanup steps."""
        return Run(self._send("POST", api_path("runs", id, "terminate"), {"reason": reason}))

    def roll_back_run(self, id: int, reason: str = "", *, force: bool = False) -> Run:
        """Runs the compensations of a run's completed steps.

        With `force`, it also rolls back the agents that a newer rollout with the same lock has changed.
        """
        return Run(self._send("POST", api_path("runs", id, "rollback"), {"reason": reason, "force": force}))

    def retry_run(self, id: int, *, from_step: str | None = None, force: bool = False) -> Run:
        """Runs a finished run again. Completed steps keep their results.

        `from_step` also repeats that step and the steps after it. `force` allows the retry to repeat
        the durable steps that jobs have completed.
        """
        body = json_object({"from": from_step, "force": force or None})
        return Run(self._send("POST", api_path("runs", id, "retry"), body))

    def signal_run(self, id: int, name: str, payload: Any = None) -> Run:
        """Sends a signal with a JSON payload to a run, which stores it until a step waits for it."""
        return Run(self._send("POST", api_path("runs", id, "signals", name), _payloads.encode_request(payload)))

    def approve(
        self, id: int, step: str, reason: str = "", *, request: str | None = None, form: Any = None
    ) -> Run:
        """Votes to approve an approval step of a run.

        `request` is the ID of the request that the voter reviewed, from the run's `waiting` list. It is
        required if the step has asked before. `form` holds the values of the step's form.
        """
        body = json_object({"request": request, "reason": reason, "form": form})
        return Run(self._send("POST", api_path("runs", id, "steps", step, "approve"), body))

    def reject(
        self, id: int, step: str, reason: str = "", *, request: str | None = None, form: Any = None
    ) -> Run:
        """Votes to reject an approval step of a run.

        `request` is the ID of the request that the voter reviewed, from the run's `waiting` list. It is
        required if the step has asked before. `form` holds the values of the step's form.
        """
        body = json_object({"request": request, "reason": reason, "form": form})
        return Run(self._send("POST", api_path("runs", id, "steps", step, "reject"), body))

    def explain_run(self, id: int) -> RunExplanation:
        """Returns the reasons why a run has not finished."""
        return RunExplanation(self._send("GET", api_path("runs", id, "explain")))

    def run_items(
        self, id: int, step: str, *, state: str | Sequence[str] | None = None, limit: int | None = None
    ) -> Generator[RunItem, None, None]:
        """Yields the items of a loop step in order."""
        return self._paginate(RunItem, api_path("runs", id, "steps", step, "items"), {"state": state}, limit)

    def run_targets(self, id: int, step: str | None = None) -> RolloutTargets:
        """Returns the state of each agent in a rollout step. Name the step if the run has several."""
        return RolloutTargets(self._send("GET", api_path("runs", id, "targets"), query={"step": step}))

    def delete_run(self, id: int) -> None:
        """Deletes a finished run. Raises Conflict if it has not finished."""
        self._send("DELETE", api_path("runs", id))
