"""Checks sagas and changed code on a real node."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import scenarios
from nodes import TIMEOUT, AgentProcess, Cluster
from saga_agent import HANDLERS, Statement
from scenarios import until
from test_saga_cases import CASES

import orrery

cluster = scenarios.cluster

CHARGE = {"step": "charge", "undo": "works"}


class Order:
    """One job that runs a program of saga_agent.py."""

    def __init__(self, client: orrery.Client, directory: Path) -> None:
        self.client = client
        self._effects = directory / "effects"
        self._effects.touch()

    def submit(self, program: list[Statement], type: str = "blocking_program", **options: Any) -> None:
        payload = {"effects": str(self._effects), "program": program}
        self.id = self.client.submit(orrery.Submission(type, payload, retry={"initial": "10ms"}, **options)).id

    def effects(self) -> list[str]:
        return self._effects.read_text().splitlines()

    def fix(self) -> None:
        self._effects.with_suffix(".fixed").touch()

    def wait(self) -> tuple[str, str | None, list[str]]:
        job = self.client.wait(self.id, timeout=TIMEOUT)
        return job.state, job.error.kind if job.error and job.state == "failed" else None, self.effects()


@pytest.fixture(scope="module")
def client(cluster: Cluster) -> Iterator[orrery.Client]:
    with closing(AgentProcess(cluster.addresses, "sagas", "saga_agent.py")), orrery.Client(cluster.addresses) as client:
        yield client


@pytest.fixture
def order(client: orrery.Client, tmp_path: Path) -> Order:
    return Order(client, tmp_path)


def saga(*body: Statement) -> list[Statement]:
    return [{"saga": "order", "body": list(body)}]


@pytest.mark.parametrize("type", HANDLERS)
@pytest.mark.parametrize("case", [case for case in CASES if "resumed_program" not in case], ids=lambda c: c["name"])
def test_shared_case(case: dict[str, Any], type: str, order: Order) -> None:
    order.submit(case["program"], type)
    if count := case.get("cancel_after"):
        until(lambda: len(order.effects()) == count and order.client.get(order.id).state == "scheduled")
        order.client.cancel(order.id)
    assert order.wait() == (case["state"], case.get("error"), case["effects"])


def test_retried_job_continues_its_block(order: Order) -> None:
    order.submit(saga(CHARGE, {"raise": "once"}, {"step": "ship"}))
    assert order.wait() == ("completed", None, ["charge", "ship"])


@pytest.mark.parametrize("type", HANDLERS)
@pytest.mark.parametrize("rest", [[{"step": "ship"}], []], ids=["earlier step", "last step"])
def test_cancellation_lets_the_running_step_finish(order: Order, type: str, rest: list[Statement]) -> None:
    reserve = {"step": "reserve", "undo": "works", "does": "wait_for_fix"}
    order.submit([*saga(CHARGE, reserve, *rest), {"step": "mail"}], type)
    until(lambda: "reserve" in order.effects())
    order.client.cancel(order.id)
    order.fix()
    assert order.wait() == ("cancelled", None, ["charge", "reserve", "undo reserve", "undo charge"])


@pytest.mark.parametrize("decision, last_effect", [("retry", "ship"), ("rollback", "undo charge")])
def test_operator_decides_after_crashes(order: Order, decision: str, last_effect: str) -> None:
    order.submit(saga(CHARGE, {"step": "ship", "does": "crash"}), max_attempts=1)
    assert order.wait() == ("failed", "saga_undecided", ["charge"])

    order.fix()
    getattr(order.client, decision)(order.id)
    assert order.wait()[2] == ["charge", last_effect]


def test_crashes_in_an_always_step_roll_back(order: Order) -> None:
    order.submit(saga(CHARGE, {"step": "ship", "does": "crash", "undo": "works", "always": True}), max_attempts=1)
    assert order.wait()[2] == ["charge", "undo ship without a result", "undo charge"]


@pytest.mark.parametrize("type", HANDLERS)
def test_refused_compensation_does_not_repeat_its_step(order: Order, type: str) -> None:
    order.submit(saga(CHARGE, {"step": "reserve", "undo": "refused"}, {"step": "ship"}), type)
    assert order.wait() == ("failed", "saga_undecided", ["charge", "reserve"])

    order.client.retry(order.id)
    assert order.wait() == ("failed", "saga_undecided", ["charge", "reserve"])


@pytest.mark.parametrize("type", HANDLERS)
def test_fallback_follows_a_history_that_is_read_in_pages(order: Order, type: str) -> None:
    names = [f"{number:0150}" for number in range(200)]
    block = saga(CHARGE, *({"step": name} for name in names), {"step": "ship", "does": "fail"})
    order.submit([{"try": block, "catch": [{"step": "fallback"}]}], type)
    assert order.wait() == ("completed", None, ["charge", *names, "undo charge", "fallback"])


def test_retry_resumes_a_failed_rollback(order: Order) -> None:
    order.submit(saga(CHARGE, {"step": "reserve", "undo": "fails"}, {"raise": "always"}))
    assert order.wait() == ("failed", "compensation_failed", ["charge", "reserve"])

    order.fix()
    order.client.retry(order.id)
    assert order.wait() == ("failed", "declined", ["charge", "reserve", "undo reserve", "undo charge"])


def test_retry_from_a_step_reopens_a_finished_block(order: Order) -> None:
    order.submit([*saga(CHARGE, {"step": "ship", "does": "fail_after_fix"}), {"step": "mail", "does": "fail"}])
    assert order.wait() == ("failed", "declined", ["charge", "ship"])

    order.fix()
    order.client.retry(order.id, from_step="ship")
    assert order.wait() == ("failed", "declined", ["charge", "ship", "undo charge"])


SHOP = """
import orrery

app = orrery.App()

def ship(is_open):
    if not is_open:
        raise orrery.Failure("closed", permanent=True)

@app.task(name="shop", queue="shop")
def shop():
    job = shop.current_job()
    job.step({charge!r}, str)
    job.step("ship", ship, {is_open})

app.agent(slots=1).run()
"""


def test_renamed_step_does_not_run_after_a_deployment(cluster: Cluster, client: orrery.Client, tmp_path: Path) -> None:
    def deploy(**code: Any) -> closing[AgentProcess]:
        script = tmp_path / "shop.py"
        script.write_text(SHOP.format(**code))
        return closing(AgentProcess(cluster.addresses, code["charge"], str(script)))

    with deploy(charge="charge", is_open=False) as agent:
        id = client.submit(orrery.Submission("shop", queue="shop")).id
        assert client.wait(id, timeout=TIMEOUT).state == "failed"
        agent.signal(signal.SIGTERM)
        agent.wait()

    with deploy(charge="pay", is_open=True):
        client.retry(id)
        error = client.wait(id, timeout=TIMEOUT).error
        assert error and error.kind == "diverged" and "the code has changed" in error.message
        client.retry(id, use_recorded=True)
        assert client.wait(id, timeout=TIMEOUT).state == "completed"
