# mypy: ignore-errors
"""Checks that every route encodes a value as a task's argument, and reports what became of each submission."""

import asyncio
import enum
import pickle
from collections import deque
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import pytest
from nodes import TIMEOUT, binary
from pydantic import BaseModel, ConfigDict, Field, RootModel, SecretStr, field_validator
from sample_tasks import ORDER, Color, add, repeat

import orrery
from orrery._payloads import encode_request
from orrery._text import decode_json
from orrery.testing import run_handler


@pytest.fixture(autouse=True)
def built():
    binary()


class Patch(BaseModel):
    model_config = ConfigDict(frozen=True)
    name: str | None = None
    email: str | None = None
    phone: str | None = Field(default_factory=lambda: None)


class Change(BaseModel):
    id: UUID = Field(default_factory=lambda: UUID(int=7))
    patches: list[Patch] = []
    note: str | None = None


class Shape(enum.Enum):
    ROUND = 1


def task_for(annotation):
    def echo(value):
        return received.append(value)

    received = []
    echo.__annotations__ = {"value": annotation}
    return orrery.App().task(echo), received


@pytest.mark.parametrize(
    "annotation, wrap, unwrap",
    [
        (Patch, lambda patch: patch, lambda value: value),
        (dict[int, Patch], lambda patch: {1: patch}, lambda value: value[1]),
        (deque[Patch], lambda patch: deque([patch]), lambda value: value[0]),
        (frozenset[Patch], lambda patch: frozenset([patch]), lambda value: next(iter(value))),
        (RootModel[Patch], RootModel[Patch], lambda value: value.root),
        (Change, lambda patch: Change(patches=[patch]), lambda value: value.patches[0]),
    ],
)
@pytest.mark.parametrize("fields", [{"name": "Ada"}, {"email": None}])
def test_field_that_is_none_by_default_arrives_unset(annotation, wrap, unwrap, fields):
    task, received = task_for(annotation)
    run_handler(task, task.submission(wrap(Patch(**fields))))

    assert unwrap(received[0]).model_dump(exclude_unset=True) == fields


def test_other_defaults_are_sent():
    task, _ = task_for(Change)
    assert task.submission(Change()).payload == {"value": {"id": str(UUID(int=7)), "patches": []}}


def task_returning(value, annotation):
    def produce():
        return value

    produce.__annotations__ = {"return": annotation}
    return orrery.App().task(produce)


def test_result_keeps_its_null_fields():
    task = task_returning([Change(patches=[Patch(name="Ada")])], list[Change])
    patch = {"name": "Ada", "email": None, "phone": None}
    assert run_handler(task, task.submission()).result == [{"id": str(UUID(int=7)), "patches": [patch], "note": None}]


def test_workflow_reads_a_null_field_of_a_result(orrery_client, orrery_node):
    task = task_returning(Patch(name="Ada"), Patch)
    agent = orrery.Agent(orrery_node, isolate=False)
    agent.handler("check")(task._definition.handler())
    steps = "[{id: check, job: check, with: {}}]"
    orrery_client.put_workflow(
        "w", f"{{workflow: w, steps: {steps}, output: '${{{{ steps.check.output.email == null }}}}'}}"
    )

    async def run_workflow():
        serving = asyncio.create_task(agent.serve())
        try:
            return await asyncio.to_thread(orrery_client.wait_run, orrery_client.start_run("w").id, timeout=TIMEOUT)
        finally:
            agent.drain()
            await serving

    assert asyncio.run(run_workflow()).output is True


class Count(BaseModel):
    count: int = None


class Contact(BaseModel):
    email: str | None = None

    @field_validator("email")
    @classmethod
    def normalize(cls, email):
        return email.lower()


@pytest.mark.parametrize("model", [Count, Contact])
def test_result_whose_model_rejects_its_own_null_is_not_discarded(model):
    task = task_returning(model(), model)
    assert run_handler(task, task.submission()).result == {}


def test_result_omits_only_the_null_that_its_annotation_rejects() -> None:
    class Report(Count):
        error: str | None = None

    task = task_returning(Report(), Report)
    assert run_handler(task, task.submission()).result == {"error": None}


def test_step_result_keeps_its_unset_fields():
    def load() -> Patch:
        return Patch(name="Ada")

    assert run_handler(lambda job: job.step("load", load).model_dump(exclude_unset=True)).result == {"name": "Ada"}


@pytest.mark.parametrize(
    "value",
    [
        UUID(int=1),
        Decimal("1.10"),
        datetime(2030, 1, 2, 3, 4, 5, 678901, timezone(timedelta(hours=2))),
        date(2030, 1, 2),
        timedelta(minutes=90),
        b"\xff\x00",
        Color.RED,
        Shape.ROUND,
        {"b", "a"},
        ORDER,
        Patch(name="Ada"),
    ],
)
def test_value_is_encoded_as_an_annotated_argument(value):
    task, _ = task_for(type(value))
    assert decode_json(encode_request({"value": value})) == task.submission(value).payload


@pytest.mark.parametrize("value", [object(), SecretStr("hunter2"), iter([1]), {1: "a"}, {float("nan")}])
def test_value_that_would_change_is_rejected(value):
    with pytest.raises((TypeError, ValueError)):
        encode_request({"value": value})


def test_every_route_accepts_what_enqueue_accepts(orrery_client):
    client = orrery_client
    value = {"order": ORDER, "times": 1}
    expected = repeat.submission(ORDER, times=1).payload
    client.put_workflow(
        "pause", "{workflow: pause, steps: [{id: go, wait: {signal: go}}], output: '${{ steps.go.output }}'}"
    )

    job = client.submit("nobody", value)
    [item] = client.submit_many([orrery.Submission("nobody", value)])
    assert [job.payload, client.get(item.id).payload] == [expected, expected]
    assert client.signal(job.id, "go", value).steps.signals[0].payload == expected
    assert client.invoke("echo", value) == expected

    run = client.start_run("pause", value)
    client.signal_run(run.id, "go", value)
    assert (run.input, client.wait_run(run.id, timeout=TIMEOUT).output) == (expected, expected)


def test_children_and_simulated_signals_accept_what_enqueue_accepts():
    def parent(job):
        return job.invoke("child", orrery.Submission("child", UUID(int=1))), job.wait_for("go", "go")

    run = run_handler(parent, children={"child": lambda job: job.payload}, signals={"go": [Decimal("1.10")]})
    assert run.result == [str(UUID(int=1)), "1.10"]


@pytest.mark.usefixtures("orrery_node")
@pytest.mark.parametrize("option", [{"unique": True}, {"idempotency_key": "k"}, {"debounce": {"wait": "1m"}}])
def test_handle_reports_deduplication(option):
    task = add.options(**option)

    async def enqueue_concurrently():  # these share a request
        return await asyncio.gather(*(task.enqueue_async(1) for _ in range(4)))

    first = task.enqueue(1)
    later = [task.enqueue(1), *task.enqueue_many([task.submission(1)]), *asyncio.run(enqueue_concurrently())]
    assert not first.deduplicated
    assert {(handle.id, handle.deduplicated) for handle in later} == {(first.id, True)}


def test_bulk_requests_raise_with_every_outcome(orrery_client):
    client = orrery_client
    jobs = [orrery.Submission("nobody"), orrery.Submission("nobody", priority=99)]
    client.put_workflow("pause", "{workflow: pause, steps: [{id: go, wait: {signal: go}}]}")

    for send in (
        lambda: client.submit_many(jobs),
        lambda: client.add_to_batch(client.create_batch(open=True).id, jobs),
        lambda: client.start_runs("pause", [{}, {"version": 99}]),
    ):
        with pytest.raises(orrery.ItemsRejected, match="1 of 2 .* were rejected.*item 1") as raised:
            send()
        stored, rejected = pickle.loads(pickle.dumps(raised.value)).items
        assert stored.id and isinstance(rejected, orrery.Error)
