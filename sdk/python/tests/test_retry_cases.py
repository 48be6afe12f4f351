# mypy: ignore-errors
"""Runs the retry cases that the node and every SDK's test helper share."""

import json

import pytest
from nodes import ROOT

from orrery.testing._cluster import SimulatedJob

CASES = json.loads((ROOT / "testdata" / "retry-cases.json").read_text())


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
@pytest.mark.parametrize("owner", ["job", "step"])
def test_failing_step(case, owner):
    policy = {"retry": case.get("retry", {}), "max_attempts": case["max_attempts"]}
    job = SimulatedJob(policy if owner == "job" else {"retry": {}, "max_attempts": 5}, [], ())
    report = {"name": "step", "error": case["error"], **(policy if owner == "step" else {})}

    delays = []
    while "outcome" not in (ack := job.handle({**report, "attempt": len(delays) + 1})):
        delays.append(ack["remaining_ms"])
    assert delays == case["delays_ms"]
