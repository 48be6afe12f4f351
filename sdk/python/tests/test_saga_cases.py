"""Runs the saga cases that all SDKs share in run_handler, and checks what only the helper offers."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from nodes import ROOT
from saga_agent import HANDLERS

import orrery
from orrery._agent.steps import reports
from orrery.testing import run_handler

CASES = json.loads((ROOT / "testdata" / "saga-cases.json").read_text())


@pytest.mark.parametrize("type", HANDLERS)
@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_shared_case(case: dict[str, Any], type: str, tmp_path: Path) -> None:
    effects = tmp_path / "effects"
    effects.touch()
    options: dict[str, Any] = {"cancel_after": 3600} if "cancel_after" in case else {}
    run = run_handler(
        HANDLERS[type],
        {**case, "effects": str(effects)},
        type=type,
        children=HANDLERS,
        code_changed=case.get("code_changed", False),
        **options,
    )

    kind = reports.failure(run.error)["error"]["kind"] if run.outcome == "failed" and run.error else None
    assert (run.outcome, kind, effects.read_text().splitlines()) == (case["state"], case.get("error"), case["effects"])


def order(job: orrery.BlockingJob) -> None:
    with job.saga("order"):
        charge = orrery.Step("charge", compensate=lambda payment: orrery.Submission("refund", payment))
        job.step(charge, lambda: "payment 1")
        raise orrery.Failure("no address", permanent=True)


def test_result_lists_the_compensations() -> None:
    run = run_handler(order, children={"refund": lambda job: f"refunded {job.payload}"})
    assert (str(run.error), run.undone) == ("no address", ["charge"])
    assert run.children["compensate: charge"][0].result == "refunded payment 1"


def test_compensation_needs_a_handler() -> None:
    with pytest.raises(AssertionError, match="no handler for the compensation 'refund'"):
        run_handler(order)


def test_compensation_does_not_need_a_discarded_result() -> None:
    def handler(job: orrery.BlockingJob) -> None:
        with job.saga("order"):
            job.step(orrery.Step("reserve", compensate=lambda _: orrery.Submission("release")), lambda: {1, 2})
            job.durable_sleep("packing", 60)
            raise orrery.Failure("no address", permanent=True)

    assert run_handler(handler, children={"release": lambda job: None}).undone == ["reserve"]


def test_unreadable_result_of_a_child_undoes_nothing() -> None:
    app = orrery.App()

    @app.task
    def ship() -> int:
        return 1

    @app.task
    def fulfill() -> None:
        job = fulfill.current_job()
        with job.saga("order"):
            job.step(orrery.Step("charge", compensate=lambda _: ship.submission()), str)
            job.invoke("ship", ship.submission())

    @fulfill.on_failure
    def alert() -> None: ...

    run = run_handler(fulfill, children={ship.name: lambda job: "not a number"})
    assert isinstance(run.error, orrery.Failure)
    assert (run.error.kind, run.undone, run.failure_handler) == ("saga_undecided", [], None)


def test_compensation_of_a_settled_map_hides_no_unknown_child() -> None:
    def ship(job: orrery.BlockingJob) -> None:
        raise ConnectionError("read timeout")

    def handler(job: orrery.BlockingJob) -> None:
        with job.saga("order"):
            step = orrery.Step("ship", compensate=lambda _: orrery.Submission("refund"))
            job.map(step, [orrery.Submission("ship")], settled=True)
            raise orrery.Failure("not shipped", permanent=True)

    run = run_handler(handler, children={"ship": ship})
    assert isinstance(run.error, orrery.Failure)
    assert (run.error.kind, run.unknown) == ("saga_undecided", ["ship"])


def test_continuation_follows_the_rollback() -> None:
    def handler(job: orrery.BlockingJob) -> Any:
        try:
            order(job)
        except orrery.Failure:
            return job.continue_as_new()

    run = run_handler(handler, children={"refund": lambda job: None}, max_continuations=1)
    assert (run.outcome, run.undone) == ("continued", ["charge", "charge"])


def test_block_of_a_child_stands_after_it_continues_as_new() -> None:
    def ship(job: orrery.BlockingJob) -> Any:
        if job.payload:
            raise orrery.Failure("no address", permanent=True)
        with job.saga("parcel"):
            job.step("carrier", str)
        return job.continue_as_new("notify")

    def handler(job: orrery.BlockingJob) -> None:
        with job.saga("order"):
            job.step(orrery.Step("charge", compensate=lambda _: orrery.Submission("refund")), str)
            job.invoke("ship", orrery.Submission("ship"))

    run = run_handler(handler, children={"ship": ship, "refund": lambda job: None})
    assert (run.undone, run.standing, run.unknown) == ([], ["charge"], ["ship"])


def test_call_cannot_run_a_saga() -> None:
    assert "a call cannot run a saga" in str(run_handler(order, is_call=True).error)


@pytest.mark.parametrize(
    "options", [{"always": True}, {"no_effect": True, "compensate": str}, {"compensate": "refund"}]
)
def test_invalid_options_are_rejected(options: dict[str, Any]) -> None:
    with pytest.raises((TypeError, ValueError), match="compensat"):
        orrery.Step("charge", **options)
