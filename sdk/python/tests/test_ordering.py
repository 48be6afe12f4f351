# mypy: ignore-errors
"""Checks ordering keys, and what children inherit in run_handler."""

import pytest
from nodes import binary

import orrery
from orrery._tasks import deferred
from orrery.testing import run_handler


def new_task(app=None, **options):
    return (app or orrery.App()).task(name="deliver", **options)(lambda order: None)


@pytest.fixture
def built():
    binary()


def test_every_route_sends_the_key(built, orrery_client):
    client = orrery_client
    deliver = new_task(ordering_key_from='"order:" + payload.order')

    first = client.submit(orrery.Submission("other", ordering_key="order:7"))
    ids = [
        deliver.enqueue("7").id,
        deliver.options(ordering_key_from=None, ordering_key="order:7").enqueue("8").id,
        deliver.enqueue_many([deliver.submission("7")])[0].id,
    ]
    deliver.enqueue("9")

    jobs = list(client.jobs(ordering_key="order:7"))[::-1]
    assert [job.id for job in jobs] == [first.id, *ids]
    assert [job.state for job in jobs] == ["pending", "scheduled", "scheduled", "scheduled"]

    schedule = client.put_schedule("daily", {"expressions": "@daily", "template": deliver.submission("7")})
    assert schedule.template.ordering_key_from


@pytest.mark.parametrize(
    "option", [{"depends_on": [1]}, {"debounce": {"wait": "1s"}}, {"unique": {"on_conflict": "replace"}}]
)
def test_conflicting_option_is_rejected_before_the_commit(option):
    with pytest.raises(orrery.Invalid, match="ordering"):
        deferred.validate([orrery.Submission("deliver", ordering_key="a", **option)])


def test_run_handler_accepts_a_key_on_any_child_and_unique_only_on_a_detached_one():
    ordered = orrery.Submission("child", ordering_key="a")
    child = orrery.Submission("child", unique=True)
    children = {"child": lambda job: None}

    assert run_handler(lambda job: job.invoke("step", ordered), children=children).outcome == "completed"
    assert run_handler(lambda job: job.detach("step", child), children=children).outcome == "completed"
    assert "only a detached job" in str(run_handler(lambda job: job.invoke("step", child), children=children).error)


def test_run_handler_passes_metadata_to_awaited_children():
    def parent(job):
        job.detach("detached", orrery.Submission("child"))
        return job.invoke("awaited", orrery.Submission("child", metadata={"plan": "free"}))

    metadata = {"tenant": "acme", "plan": "pro", "orrery.positional": "1"}
    run = run_handler(parent, metadata=metadata, children={"child": lambda job: job.metadata})

    assert run.result == {"tenant": "acme", "plan": "free"}
    assert run.children["detached"][0].result == {}
