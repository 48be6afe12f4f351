"""Tests child jobs, both without a node and on a real node whose worker has one slot."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orrery
import pytest
from nodes import TIMEOUT, binary
from orrery.testing import JobRecorder, run_handler, temporary_node, temporary_worker
from parent_tasks import app, branches, changing, chat, day, days, total, tour


@pytest.fixture(scope="module")
def node() -> Iterator[orrery.Client]:
    binary()
    with temporary_node() as address, temporary_worker("parent_tasks", address):
        app._clients.configure({"addresses": address})
        yield app.client


@pytest.fixture(params=["node", "recorder"])
def anywhere(request: pytest.FixtureRequest) -> Iterator[object]:
    if request.param == "node":
        yield request.getfixturevalue("node")
    else:
        with JobRecorder(app) as recorder:
            yield recorder


def test_children_keep_their_types_and_options(anywhere: object) -> None:
    assert tour.enqueue().wait(TIMEOUT) == [2, 3, 4, 5]


def test_results_of_several_pages_are_in_order(anywhere: object) -> None:
    numbers = [n % 31 + 1 for n in range(501)]
    assert days.enqueue(numbers).wait(TIMEOUT) == numbers


@pytest.mark.parametrize("style", ["gather", "group"])
def test_uncaught_failure_names_the_child(anywhere: object, style: str) -> None:
    with pytest.raises(orrery.JobFailed, match=r'child_failed: step "0": child job \d+ failed: day'):
        branches.enqueue(style, [1, 0]).wait(TIMEOUT)


@pytest.mark.parametrize("style, idle", [("gather", True), ("group", True), ("busy", False)])
def test_concurrent_parent_is_suspended_early_only_if_idle(node: orrery.Client, style: str, idle: bool) -> None:
    job = branches.enqueue(style, [1, 2])
    assert job.wait(TIMEOUT) == [1, 2]
    first: Any = node.get(job.id).attempts[0]
    assert ((first.finished_at - first.started_at).total_seconds() < 1.9) == idle


def test_retry_keeps_the_children_that_succeeded(node: orrery.Client, tmp_path: Path) -> None:
    (tmp_path / "a").write_text("abc")
    job = total.enqueue([str(tmp_path / "a"), str(tmp_path / "b")])
    with pytest.raises(orrery.JobFailed, match="No such file"):
        job.wait(TIMEOUT)
    (tmp_path / "a").rename(tmp_path / "b")
    node.retry(job.id)
    assert job.wait(TIMEOUT) == 6


def test_step_times_out(node: orrery.Client) -> None:
    with pytest.raises(orrery.JobFailed, match='child_failed: step "sizes": (?!child job)'):
        total.enqueue(["a"], queue="unserved", timeout=0.1).wait(TIMEOUT)


def test_long_history_is_replayed(node: orrery.Client) -> None:
    assert chat.enqueue().wait(TIMEOUT) == {"1"}


@pytest.mark.parametrize("what, message", [("kind", "kind sleep.*kind wait"), ("inputs", "'n'; compute")])
def test_changed_step_fails_the_job(anywhere: object, what: str, message: str) -> None:
    with pytest.raises(orrery.JobFailed, match=message):
        changing.enqueue(what).wait(TIMEOUT)


def test_versions_are_advertised(node: orrery.Client) -> None:
    day.enqueue(1).wait(TIMEOUT)
    [agent] = [a for a in node.request("GET", "/v1/agents")["agents"] if "calendar" in a["queues"]]
    assert {"type": tour.name, "version": "3", "pin": True} in agent["capabilities"]
    with pytest.raises(ValueError, match="without a version"):
        app.task(name="unversioned", pin=True)(lambda: None)


def test_children_can_be_faked_and_replayed() -> None:
    first = run_handler(tour, children={days: lambda numbers: numbers[::-1]})
    assert first.result == [2, 3, 5, 4]
    assert [child.outcome for child in first.children["race"]] == ["failed", "completed"]
    second = run_handler(tour, steps=first.steps)
    assert (second.result, second.children) == (first.result, {})


@pytest.mark.parametrize("refund, outcome", [(False, "completed"), (True, "failed")])
def test_next_run_repeats_a_failed_child_unless_a_step_followed(refund: bool, outcome: str) -> None:
    def parent(job: orrery.BlockingJob) -> None:
        try:
            job.invoke("ship", orrery.Submission("ship"))
        except orrery.ChildError:
            if refund:
                job.step("refund", int)
            raise

    first = run_handler(parent, children={"ship": lambda job: 1 / 0})
    assert run_handler(parent, steps=first.steps, children={"ship": lambda job: 1}).outcome == outcome


def test_waiting_child_suspends_its_parent_or_times_out() -> None:
    def parent(job: orrery.BlockingJob) -> Any:
        return job.invoke("review", orrery.workflow("review", "approved"), timeout=job.payload)

    children = {"review": lambda job: job.wait_for("approval", job.payload).encode()}
    assert run_handler(parent, children=children).awaited_signal == "approved"
    assert run_handler(parent, 60, children=children).error.kind == "timeout"  # type: ignore[union-attr]
    assert run_handler(parent, children=children, signals={"approved": ["yes"]}).result == b"yes"


def test_workflow_version_is_sent_only_if_pinned() -> None:
    assert orrery.workflow("review", version=2).body() == {"workflow": "review", "version": 2}
    assert orrery.workflow("review").body() == {"workflow": "review"}


def test_workflow_rejects_job_options() -> None:
    review = orrery.workflow("review")
    review.delay = 3600
    run = run_handler(lambda job: job.detach("later", review))
    assert "a workflow takes no options; remove delay" in str(run.error)


def test_child_can_finish_while_its_detached_job_sleeps() -> None:
    def order(job: orrery.BlockingJob) -> str:
        job.detach("remind", orrery.workflow("reminder"))
        job.durable_sleep("pack", 60)
        return "shipped"

    children = {"order": order, "reminder": lambda job: job.durable_sleep("wait", 3600)}
    assert run_handler(lambda job: job.invoke("order", orrery.workflow("order")), children=children).result == "shipped"
