# Code generated from ../aio/workflows.py by scripts/typegen/generate-types.sh. DO NOT EDIT.

"""The client's methods for workflow definitions."""

from __future__ import annotations

from collections.abc import Generator, Mapping
from typing import Any

from ...records import Workflow, WorkflowDiff, WorkflowValidation, WorkflowVersion
from ..request import api_path, precondition
from ..values import to_json_value
from .base_gen import BaseClient

_YAML = {"Content-Type": "application/yaml"}  # JSON is also valid YAML


class WorkflowMethods(BaseClient):
    def put_workflow(
        self,
        name: str,
        source: str | bytes | Mapping[str, Any],
        *,
        if_revision: int | None = None,
        if_absent: bool = False,
    ) -> Workflow:
        """Stores a definition, given as YAML, JSON or a dictionary. A change creates a new version.

        Raises:
            Invalid: The definition failed validation.
            Conflict: `if_revision` is not the current revision, or `if_absent` is true and the workflow exists.
        """
        headers = _YAML | precondition(if_revision, if_absent)
        return Workflow(self._send("PUT", api_path("workflows", name), _encode(source), headers=headers))

    def validate_workflow(self, source: str | bytes | Mapping[str, Any]) -> WorkflowValidation:
        """Checks a definition without storing it. Its problems are returned, not raised."""
        return WorkflowValidation(self._send("POST", "/v1/workflows/validate", _encode(source), headers=_YAML))

    def workflow(self, name: str, *, version: int | None = None) -> Workflow:
        """Returns a version of a workflow, by default the latest. Raises NotFound if it does not exist."""
        return Workflow(self._send("GET", api_path("workflows", name), query={"version": version}))

    def workflows(self, *, prefix: str | None = None, limit: int | None = None) -> Generator[Workflow, None, None]:
        """Yields the workflows whose names start with `prefix`, ordered by name."""
        return self._paginate(Workflow, "/v1/workflows", {"prefix": prefix}, limit)

    def workflow_versions(self, name: str) -> list[WorkflowVersion]:
        """Returns the stored versions of a workflow."""
        path = api_path("workflows", name, "versions")
        return [version for version in self._paginate(WorkflowVersion, path, {}, None)]

    def diff_workflow(self, name: str, old: int | None = None, new: int | None = None) -> WorkflowDiff:
        """Returns a diff between two versions of a workflow, by default the last two."""
        query = {"from": old, "to": new}
        return WorkflowDiff(self._send("GET", api_path("workflows", name, "diff"), query=query))

    def delete_workflow(self, name: str, *, if_revision: int | None = None) -> None:
        """Deletes a workflow. Raises Conflict if `if_revision` is not the current revision."""
        self._send("DELETE", api_path("workflows", name), headers=precondition(if_revision))


def _encode(source: str | bytes | Mapping[str, Any]) -> Any:
    return source.encode() if isinstance(source, str) else to_json_value(source)
