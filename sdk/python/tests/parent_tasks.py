"""The app for the tests of child jobs."""

from __future__ import annotations

import asyncio
import os
from datetime import date

import orrery

app = orrery.App(agent_options={"slots": 1})


@app.task(queue="calendar", max_attempts=1)
def day(n: int) -> date:
    return date(2030, 1, n)


@app.task(queue="calendar", priority=7)
async def origin() -> tuple[int, str, int]:
    job = origin.current_job()
    return job.parent, job.queue, job.priority


@app.task(version="3", pin=True)
def tour() -> list[int]:
    job = tour.current_job()
    assert job.invoke("origin", origin.submission()) == (job.id, "calendar", 7)
    assert job.invoke("untyped", orrery.Submission(day.name, {"n": 1})) == "2030-01-01"
    assert job.map("empty", []) == []
    good, bad = job.map("settled", map(day.submission, [2, 0]), settled=True)
    assert isinstance(bad, orrery.ChildError) and (bad.index, bad.kind) == (1, "ValueError")
    assert isinstance(good, date) and job.detach("detach", day.submission(0)) > job.id
    first = job.race("race", map(day.submission, [0, 3])).value
    return [good.day, first.day, *job.invoke("nested", days.submission([4, 5]))]


@app.task
async def days(numbers: list[int]) -> list[int]:
    return [d.day for d in await days.current_job().map("days", map(day.submission, numbers))]


@app.task
async def branches(style: str, numbers: list[int]) -> list[int]:
    invocations = [branches.current_job().invoke(str(n), day.submission(n)) for n in numbers]
    if style == "group":
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(invocation) for invocation in invocations]
        return [task.result().day for task in tasks]
    results = asyncio.gather(*invocations)
    if style == "busy" and branches.current_job().attempt == 1:
        await asyncio.sleep(2)
    return [d.day for d in await results]


@app.task(max_attempts=1)
def size(path: str) -> int:
    return os.path.getsize(path)


@app.task
def total(paths: list[str], queue: str = "default", timeout: float | None = None) -> int:
    return sum(total.current_job().map("sizes", map(size.options(queue=queue).submission, paths), timeout=timeout))


@app.task
def chat() -> set[str]:
    job = chat.current_job()
    turns = {job.step(f"turn {n}", lambda: str(job.attempt) * 8192)[0] for n in range(200)}
    job.invoke("suspend", day.submission(1))
    return turns


@app.task
def changing(what: str) -> None:
    job = changing.current_job()
    if what == "inputs":
        job.map("review", [day.submission(job.attempt)])
    elif job.attempt == 1:
        job.durable_sleep("review", 0.001)
    else:
        job.wait_for("review", "approved")
    job.invoke("suspend", day.submission(1))
