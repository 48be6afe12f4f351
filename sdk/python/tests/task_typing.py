"""Typing tests, which mypy checks and nothing runs.

In strict mode, an unused "type: ignore" is an error, so each one asserts that mypy rejects its line.
"""

from typing import Any, assert_type

import orrery

app = orrery.App()


@app.task
def add(x: int, y: int = 1) -> int:
    return x + y


@app.task(name="greet", retry={"initial": "1s"})
async def greet(*, name: str) -> str:
    return name


@app.task
def count(data: dict[str, Any], extra: Any = None) -> dict[str, Any]:
    return data


@app.task(queue="async")
async def count_async(data: dict[str, Any], extra: Any = None) -> dict[str, Any]:
    return data


async def accepted() -> None:
    assert_type(count.enqueue({}).wait(), dict[str, Any])
    assert_type(count_async.enqueue({}).wait(), dict[str, Any])
    assert_type(add.current_job(), orrery.BlockingJob)
    assert_type(add(1), int)
    assert_type(await greet(name="Ada"), str)
    assert_type(add.options(delay=5).enqueue(1, y=2), orrery.JobHandle[int])
    assert_type(greet.enqueue(name="Ada").wait(), str)
    assert_type(await (await add.enqueue_async(1)).wait_async(), int)
    assert_type(add.enqueue_many([add.submission(1)]), list[orrery.JobHandle[int]])
    assert_type(greet.handle(1).wait(), str)


async def children(job: orrery.Job, blocking: orrery.BlockingJob) -> None:
    assert_type(await job.invoke("a", greet.submission(name="Ada")), str)
    assert_type(await job.map("b", (add.submission(n) for n in range(3))), list[int])
    assert_type(blocking.map("c", [add.submission(1)], settled=True), list[int | orrery.ChildError])
    assert_type(blocking.race("d", [add.options(delay=5).submission(1)]).value, int)
    assert_type(blocking.race("e", {"sum": add.submission(1), "late": orrery.timer(1)}).key, str)
    assert_type(blocking.invoke("e", orrery.Submission("resize")), Any)
    assert_type(blocking.invoke("f", orrery.workflow("review")), Any)
    blocking.invoke("g", add(1))  # type: ignore[arg-type]


async def rejected() -> None:
    add("1")  # type: ignore[arg-type]
    add.enqueue()  # type: ignore[call-arg]
    add.enqueue(1, delay=5)  # type: ignore[call-arg]
    add.submission("1")  # type: ignore[arg-type]
    add.options(delay=5).enqueue("1")  # type: ignore[arg-type]
    add.options(countdown=5)  # type: ignore[call-arg]
    add.options(priority="high")  # type: ignore[arg-type]
    add.enqueue(1).wait().upper()  # type: ignore[attr-defined]
    add.enqueue_async(1)  # type: ignore[unused-coroutine]
    await greet.enqueue_async(name=1)  # type: ignore[arg-type]
    app.task(max_retries=3)  # type: ignore[call-overload]
