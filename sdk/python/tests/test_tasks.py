"""Tests task definitions, serialization and the recorder, without a node."""

from __future__ import annotations

import asyncio
import dataclasses
import pickle
import socket
from collections.abc import Callable
from typing import Annotated, Any, NamedTuple, cast

import pydantic
import pytest

import orrery
from orrery.testing import JobRecorder, run_handler
from sample_tasks import ORDER, Order, add, divide, enqueue_add, enqueue_add_async, repeat


def identity_task(annotation: Any, app: orrery.App | None = None) -> orrery.Task[..., Any]:
    def identity(value: object) -> object:
        return value

    identity.__annotations__ = {"value": annotation, "return": annotation}
    return (app or orrery.App()).task(identity)


def test_payload_is_plain_json_keyed_by_parameter_name() -> None:
    order = {
        "id": "00000000-0000-0000-0000-000000000001",
        "placed": "2030-01-02T00:00:00",
        "items": [{"unit_price": "0.10", "color": "red"}],
        "signature": "_wA=",
    }
    assert repeat.submission(ORDER, times=2).payload == {"order": order, "times": 2}
    assert add.submission(1).body() == {"type": "sample_tasks.add", "payload": {"x": 1}}


class Blob(pydantic.BaseModel):
    data: bytes


class BinaryBlob(Blob, ser_json_bytes="base64", val_json_bytes="base64"):
    pass


class Point(NamedTuple):
    x: int
    data: bytes


@dataclasses.dataclass
class Tree:
    children: list[Tree]


@dataclasses.dataclass
class Forest:
    children: list[Tree]


class Park(pydantic.BaseModel):
    plants: list[Tree | Forest]


@pytest.mark.parametrize(
    "annotation, value",
    [
        (bytes, b"abcd"),
        (list[bytes], [b"\xff"]),
        (Blob, Blob(data=b"abcd")),
        (BinaryBlob, BinaryBlob(data=b"\xff")),
        (Point, Point(1, b"abcd")),
        (Tree, Tree([Tree([])])),
        (Order | None, ORDER),
        (Tree | Blob, Blob(data=b"")),
        (dict[int, set[str]], {1: {"a"}}),
        (float, 1),
        (int, 2**80),
        (str, "**********"),
        (None, None),
    ],
)
def test_values_survive_a_round_trip(annotation: Any, value: Any) -> None:
    app = orrery.App()
    with JobRecorder(app):
        assert identity_task(annotation, app).enqueue(value).wait() == value


class Group(pydantic.BaseModel):
    members: set[int]
    ranking: list[int] = [8, 0]


@pytest.mark.parametrize(
    "annotation, wrap, expected",
    [
        (set[int], lambda members: members, [0, 8]),
        (dict[int, list[set[int]]], lambda members: {1: [members, set()]}, {"1": [[0, 8], []]}),
        (set[frozenset[int]], lambda members: {frozenset(members), frozenset([1])}, [[0, 8], [1]]),
        (Group, lambda members: Group(members=members), {"members": [0, 8], "ranking": [8, 0]}),
        (pydantic.RootModel[set[int]], pydantic.RootModel[set[int]], [0, 8]),
    ],
)
def test_equal_sets_have_equal_payloads(annotation: Any, wrap: Callable[[set[int]], Any], expected: Any) -> None:
    # 0 and 8 collide in a small hash table, so the insertion order determines the iteration order.
    for order in ([0, 8], [8, 0]):
        assert identity_task(annotation).submission(wrap(set(order))).payload == {"value": expected}


def test_options_override_without_changing_the_task() -> None:
    job = repeat.options(delay=5).options(priority=None).submission(ORDER, times=1)
    assert (job.queue, job.delay, job.priority) == ("orders", 5, 4)
    assert repeat.submission(ORDER, times=1).priority == 7
    with pytest.raises(TypeError, match="unknown job option 'countdown'.*delay"):
        add.options(countdown=5)  # type: ignore[call-arg]


@pytest.mark.parametrize(
    "annotation, value, message",
    [
        (int, "1", "value: Input should be a valid integer"),
        (Annotated[int, pydantic.Field(gt=0)], 0, "greater than 0"),
        (float, float("nan"), "Out of range"),
        (Order, dataclasses.replace(ORDER, placed=3), "Expected `datetime`"),  # type: ignore[arg-type]
        (Any, {1}, "add a type annotation"),
        (dict[str, Any], {"a": object()}, "Unable to serialize"),
        (pydantic.SecretStr, pydantic.SecretStr("password"), "load the secret inside the task"),
        (Tree | Forest, Forest([]), "Forest would arrive as Tree"),
        (Park, Park(plants=[Forest([])]), "Forest would arrive as Tree"),
        (Blob, Blob(data=b"\xff"), "ser_json_bytes"),
        (socket.socket, None, "unsupported annotation.*use an ID"),
        ("Undefined", None, "outside TYPE_CHECKING"),
    ],
)
def test_invalid_arguments_fail_at_enqueue_time(annotation: Any, value: Any, message: str) -> None:
    with pytest.raises(TypeError, match=message):
        identity_task(annotation).enqueue(value)


@pytest.mark.parametrize("annotation", [Any, list[int]])
def test_submission_copies_its_arguments(annotation: Any) -> None:
    value = [1]
    job = identity_task(annotation).submission(value)
    value.append(2)
    assert job.payload == {"value": [1]}


def test_every_kind_of_parameter() -> None:
    app = orrery.App()

    @app.task
    def describe(a: int, b: int = 2, /, *rest: bytes, self: int = 3, **extra: set[int]) -> str:
        return repr((a, b, rest, self, extra))

    with JobRecorder(app):
        assert describe.enqueue(1).wait() == describe(1)
        assert describe.enqueue(1, 5, b"x", self=4, z={1}).wait() == describe(1, 5, b"x", self=4, z={1})


def test_invalid_definitions_are_rejected() -> None:
    app = orrery.App()
    app.task(name="a")(lambda: 1)
    with pytest.raises(ValueError, match="task a is already registered"):
        app.task(name="a")(lambda: 2)
    with pytest.raises(ValueError, match="invalid task name"):
        app.task(lambda: 1)
    with pytest.raises(TypeError, match="name="):
        app.task("b")  # type: ignore[call-overload]


def test_invalid_result_fails_only_its_reader() -> None:
    app = orrery.App()

    @app.task
    def wrong() -> int:
        return "one"  # type: ignore[return-value]

    with JobRecorder(app) as jobs:
        handle = wrong.enqueue()
        jobs.run()
        assert handle.state() == "completed"
        with pytest.raises(orrery.NotFound, match="returned an invalid value"):
            handle.wait()


def test_recorder_runs_jobs_and_the_jobs_that_they_enqueue(orrery_jobs: JobRecorder) -> None:
    first, cancelled = enqueue_add.enqueue(1), divide.enqueue(1, 0)
    enqueue_add_async.enqueue(2)
    cancelled.cancel()
    assert (first.state(), cancelled.state()) == ("pending", "cancelled")
    assert orrery_jobs.run() == 4
    assert orrery_jobs.enqueued[3:] == [add.submission(1), add.submission(2)]
    assert add.handle(first.wait()).wait() == 2


def test_recorder_accepts_ids_from_urls(orrery_jobs: JobRecorder) -> None:
    id: Any = str(add.enqueue(2, 3).id)
    assert add.handle(id).state() == "pending"
    assert add.handle(id).wait() == 5
    id = "abc"
    with pytest.raises(orrery.Invalid, match="not a job ID"):
        add.handle(id).state()


def test_recorder_reports_failures(orrery_jobs: JobRecorder) -> None:
    with pytest.raises(orrery.JobFailed, match="return x / y"):
        divide.enqueue(1, 0).wait()
    handle = divide.enqueue(1, 0)
    with pytest.raises(ZeroDivisionError):
        orrery_jobs.run()
    assert handle.state() == "failed"


def test_recorder_works_on_an_event_loop(orrery_jobs: JobRecorder) -> None:
    async def main() -> None:
        handle = await repeat.enqueue_async(ORDER, times=1)
        assert await handle.wait_async() == await repeat(ORDER, times=1)
        await add.enqueue_many_async([add.submission(1), add.submission(2)])
        assert await orrery_jobs.run_async() == 2

    asyncio.run(main())


def test_enqueue_many_does_not_ignore_options(orrery_jobs: JobRecorder) -> None:
    later = repeat.options(delay=60).options(priority=7)
    with pytest.raises(ValueError, match=r"delay=60.*options\(...\).submission"):
        later.enqueue_many([repeat.submission(ORDER, times=1)])
    later.enqueue_many([later.submission(ORDER, times=1)])
    repeat.enqueue_many([later.options(priority=1).submission(ORDER, times=1)])
    assert [job.delay for job in orrery_jobs.enqueued] == [60, 60]


def test_tasks_are_pickled_by_name() -> None:
    assert pickle.loads(pickle.dumps(add)) is add
    with pytest.raises(pickle.PicklingError):
        pickle.dumps(add.options(delay=60))


def test_run_handler_accepts_tasks() -> None:
    assert run_handler(enqueue_add, {"x": 1}, steps={"enqueue": 7}).result == 7
    assert run_handler(repeat, repeat.submission(ORDER, times=0).payload).result == []


def test_async_function_behind_a_regular_decorator_is_reported() -> None:
    task = orrery.App().task(name="wrapped")(lambda: asyncio.sleep(0))
    assert "async def" in str(run_handler(task).error)


@pytest.mark.parametrize(
    "mistake, error, advice",
    [
        (lambda: getattr(add, "delay"), AttributeError, r"use task.enqueue\("),
        (lambda: getattr(repeat, "apply_async"), AttributeError, r"use task.options\("),
        (lambda: getattr(add.handle(1), "get"), AttributeError, r"use handle.wait\("),
        (lambda: getattr(add, "request"), AttributeError, r"use orrery.current_job\("),
        (lambda: getattr(add, "retry"), AttributeError, r"orrery.Failure\(.*import orrery.celery"),
        (lambda: getattr(add, "update_state"), AttributeError, r"\.progress\("),
        (lambda: cast(Any, orrery.App()).task(bind=True)(identity_task), TypeError, "current_job.*orrery://"),
        (lambda: getattr(add, "other"), AttributeError, "has no attribute 'other'$"),
        (lambda: cast(Any, add).options(expires=5), TypeError, "use expires_in"),
        (lambda: orrery.App("tasks"), ValueError, r"'tasks'.*use App\(\)"),
        (lambda: orrery.App("shop.tasks"), ValueError, r"use App\(\)"),
    ],
)
def test_celery_habits_get_advice(mistake: Callable[[], object], error: type[Exception], advice: str) -> None:
    with pytest.raises(error, match=advice):
        mistake()


@pytest.mark.parametrize("is_async", [False, True])
def test_helpers_run_the_failure_handler(is_async: bool) -> None:
    app = orrery.App()
    seen: list[object] = []

    @app.task
    def encode(video: int) -> None:
        if video:
            raise OSError("disk")

    def mark(video: int) -> None:
        job = orrery.current_job()
        seen.append((video, job and job.failure_of))

    async def mark_async(video: int) -> None:
        mark(video)

    handler = encode.on_failure(mark_async if is_async else mark)
    assert encode.submission(1).body()["on_failure"] == handler.name
    assert run_handler(encode, encode.submission(0)).failure_handler is None

    result = run_handler(encode, encode.submission(7), id=3).failure_handler
    assert result is not None and result.outcome == "completed"
    with JobRecorder(app) as jobs, pytest.raises(OSError):
        encode.enqueue(8)
        jobs.run()
    assert seen == [
        (7, orrery.FailedJob(3, "failed", "OSError", "disk")),
        (8, orrery.FailedJob(1, "failed", "OSError", "disk")),
    ]
