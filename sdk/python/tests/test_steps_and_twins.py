"""Tests durable steps and twins against a real node, with and without isolation."""

from __future__ import annotations

from typing import Any

import pytest
from nodes import LONG
from scenarios import Scenario, cluster, scenario, until


@pytest.fixture(autouse=True, params=["isolated", "in-process"] if LONG else ["isolated"])
def agent(scenario: Scenario, request: pytest.FixtureRequest) -> None:
    scenario.start(isolate=request.param == "isolated")


@pytest.mark.parametrize("type", ["order.sync", "order.async"])
def test_job_resumes_after_its_recorded_steps(scenario: Scenario, type: str) -> None:
    job = scenario.submit(type)
    until(lambda: scenario.client.get(job).state == "scheduled")
    scenario.cluster.request("POST", f"/v1/jobs/{job}/signals/packed", {"carrier": "DHL"})
    assert scenario.wait(job)["result"] == ["invoiced", {"carrier": "DHL"}]
    assert scenario.events() == ["worker", "declined", "invoiced"]


def test_duplicate_name_fails_the_job_even_if_ignored(scenario: Scenario) -> None:
    error = scenario.run("duplicate", max_attempts=5)["error"]
    assert error["permanent"] and "used twice" in error["message"]


def test_reports_are_merged_with_the_applied_state(scenario: Scenario) -> None:
    def reported() -> Any:
        return scenario.cluster.request("GET", f"/v1/agents/{scenario.id}/twin")["reported"]["state"]

    assert scenario.run("report", {"disk": 1})["state"] == "completed"
    for desired in {"fan": 3}, {"pump": 1}:
        scenario.cluster.request("PUT", f"/v1/agents/{scenario.id}/twin/desired", desired)
        until(lambda: reported() == {"disk": 1, **desired})
    assert scenario.run("report", {"disk": None})["result"] == reported() == {"pump": 1}
    assert "must be a dict" in scenario.run("report", [1])["error"]["message"]
