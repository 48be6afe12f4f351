# mypy: ignore-errors
"""Checks that a task's options apply to its jobs from every route."""

from datetime import timedelta

import pytest
from declared_tasks import app, payout
from nodes import TIMEOUT, binary
from scenarios import until

import orrery
from orrery.testing import JobRecorder, temporary_node, temporary_worker


@pytest.fixture(scope="module")
def client():
    binary()
    with temporary_node() as address, temporary_worker("declared_tasks:app", address), orrery.Client(address) as client:
        yield client


def test_job_by_name_gets_the_options(client):
    job = client.run("payout", timeout=TIMEOUT)

    assert (job.state, len(job.attempts)) == ("failed", 1)
    assert (job.queue, job.priority, job.timeout, job.tags) == ("bank", 0, timedelta(seconds=30), ["shop"])
    assert (job.concurrency[0].key, job.on_failure) == ("bank", "report")


def test_failure_handler_gets_its_own_options(client):
    failed = client.run("payout", timeout=TIMEOUT)

    handler = client.wait(until(lambda: client.get(failed.id).failure_handler), timeout=TIMEOUT)
    assert (handler.state, len(handler.attempts)) == ("failed", 2)


def test_submission_overrides_the_task(client):
    job = client.run(orrery.Submission("payout", max_attempts=2, retry={"initial": "10ms"}), timeout=TIMEOUT)

    assert (len(job.attempts), job.queue) == (2, "bank")


def test_invalid_option_fails_the_job_unstarted(client):
    job = client.run("invalid", timeout=TIMEOUT)

    assert (job.state, job.error.kind) == ("failed", "invalid_option")
    assert "requires" in job.error.message


def test_removed_options_stay_removed(client):
    task = payout.options(queue=None, priority=None, tags=None, concurrency=None, on_failure=None)
    job = client.run(task.submission(), timeout=TIMEOUT)

    assert (job.queue, job.priority, job.tags, job.concurrency, job.on_failure) == ("default", 4, [], [], None)


@pytest.mark.parametrize("option, value", [("timeout", 5), ("secrets", ["db"]), ("metadata", {"a": "b"})])
def test_option_without_a_neutral_value_cannot_be_removed(option, value):
    task = orrery.App().task(name="task", **{option: value})(lambda: None)

    with pytest.raises(ValueError, match=f"cannot remove {option}"):
        task.options(**{option: None}).submission()


def test_alternative_option_replaces_a_declared_one():
    task = orrery.App().task(name="task", fairness_key_from="payload.tenant")(lambda: None)

    assert task.options(fairness_key_from=None, fairness_key="a").submission().fairness_key == "a"
    assert task.options(fairness_key_from=None).submission().body()["fairness_key"] == ""


def test_recorder_applies_the_options_to_a_job_by_name():
    with JobRecorder(app) as jobs:
        app.client.submit("payout")
        with pytest.raises(OSError, match="pager"):  # from the failure handler
            jobs.run()
