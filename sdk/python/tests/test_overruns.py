"""Tests the warnings for code that blocks the event loop, or outlives its timeout or cancellation."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from nodes import AgentProcess
from scenarios import Scenario, cluster, scenario, until

__all__ = ["cluster", "scenario"]

Warnings = Callable[[str], list[str]]


@pytest.fixture(params=["isolated", "in_process"])
def start(
    request: pytest.FixtureRequest, scenario: Scenario, capfd: pytest.CaptureFixture[str]
) -> Callable[[], Warnings]:
    """Returns a function that starts the agent, and returns a search of its log."""
    lines: list[str] = []

    def search(text: str) -> list[str]:
        lines.extend(capfd.readouterr().err.splitlines())
        return [line for line in lines if text in line]

    def start() -> Warnings:
        scenario.agent = AgentProcess(scenario.cluster.addresses, scenario.id, "overrun_agent.py", MODE=request.param)
        return search

    return start


def test_blocked_loop_is_reported_once(scenario: Scenario, start: Callable[[], Warnings]) -> None:
    warnings = start()

    first = scenario.run("block")["id"]
    scenario.run("block")

    [warning] = until(lambda: warnings("blocked the event loop"))
    assert f"the block handler for job {first} " in warning


def test_overruns_are_reported_once(scenario: Scenario, start: Callable[[], Warnings]) -> None:
    warnings = start()
    release_file = str(scenario.directory / "release")

    cancelled = scenario.submit("handler", release_file)
    step = scenario.submit("step", release_file, timeout=2)
    thread = scenario.submit("thread", release_file, timeout=3)
    until(lambda: scenario.client.logs(cancelled))
    scenario.client.cancel(cancelled)
    until(lambda: warnings(f"job {thread} (thread)"))
    scenario.release()
    for id in cancelled, step, thread:
        scenario.wait(id)

    assert len(warnings("is still running")) == 3
    assert set(warnings("is still running")) == {
        f"a handler is still running 0.3s after its cancellation: job {cancelled} (handler)",
        f"a step is still running 0.3s after its timeout: job {step} (step), step 'ship'",
        f"a step is still running 0.3s after its timeout: job {thread} (thread), step 'ship'",
    }
