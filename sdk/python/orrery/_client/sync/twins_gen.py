# Code generated from ../aio/twins.py by scripts/typegen/generate-types.sh. DO NOT EDIT.

"""The client's methods for twins, which hold the desired and reported state of agents."""

from __future__ import annotations

from collections.abc import Generator, Mapping
from typing import Any

from ...records import AgentActionResult, Twin, TwinSummary
from ..request import api_path, precondition
from .base_gen import BaseClient


class TwinMethods(BaseClient):
    def twin(self, agent: str) -> Twin:
        """Returns an agent's desired and reported state, and the difference between them."""
        return Twin(self._send("GET", api_path("agents", agent, "twin")))

    def twins(self, *, differs: bool = False, limit: int | None = None) -> Generator[TwinSummary, None, None]:
        """Yields a summary of each twin. `differs` selects those that are not in their desired state."""
        return self._paginate(TwinSummary, "/v1/twins", {"differs": differs or None}, limit)

    def put_desired(self, agent: str, state: Mapping[str, Any], *, if_version: int | None = None) -> Twin:
        """Replaces an agent's desired state with a JSON object of up to 32 KiB.

        Raises Conflict if `if_version` is not the current version of the desired state.
        """
        path = api_path("agents", agent, "twin", "desired")
        return Twin(self._send("PUT", path, dict(state), headers=precondition(if_version)))

    def patch_desired(self, agent: str, patch: Mapping[str, Any], *, if_version: int | None = None) -> Twin:
        """Applies a JSON merge patch to an agent's desired state. None removes a field.

        Raises Conflict if `if_version` is not the current version of the desired state.
        """
        path = api_path("agents", agent, "twin", "desired")
        return Twin(self._send("PATCH", path, dict(patch), headers=precondition(if_version)))

    def put_reported(self, agent: str, state: Mapping[str, Any], *, if_version: int | None = None) -> Twin:
        """Replaces an agent's reported state with a JSON object of up to 32 KiB.

        Raises Conflict if `if_version` is not the current version of the reported state.
        """
        path = api_path("agents", agent, "twin", "reported")
        return Twin(self._send("PUT", path, dict(state), headers=precondition(if_version)))

    def patch_reported(self, agent: str, patch: Mapping[str, Any], *, if_version: int | None = None) -> Twin:
        """Applies a JSON merge patch to an agent's reported state. None removes a field.

        Raises Conflict if `if_version` is not the current version of the reported state.
        """
        path = api_path("agents", agent, "twin", "reported")
        return Twin(self._send("PATCH", path, dict(patch), headers=precondition(if_version)))

    def patch_twins(self, selector: str, patch: Mapping[str, Any], *, dry_run: bool = False) -> AgentActionResult:
        """Patches the desired state of every agent that matches a selector, such as "env=prod"."""
        query = {"selector": selector, "dry_run": dry_run}
        return AgentActionResult(self._send("PATCH", "/v1/twins", dict(patch), query=query))

    def delete_twin(self, agent: str) -> None:
        """Deletes an agent's desired and reported state."""
        self._send("DELETE", api_path("agents", agent, "twin"))
