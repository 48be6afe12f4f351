"""Handlers that use durable steps in ordinary ways. Each appends its effects to a file in the job's metadata."""

from __future__ import annotations

import asyncio
import contextlib
import enum
import functools
import os
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

import anyio
import orrery
import pydantic
import runtime
from orrery import BlockingJob, Job

F = TypeVar("F", bound=Callable[..., Any])

DAY = 86400
SUSPENSION = 120  # the seconds of a sleep or backoff that the runner skips once the job is suspended

HANDLERS: dict[str, Callable[..., Any]] = {}


def handler(function: F) -> F:
    HANDLERS[function.__name__] = function
    return function


def do(job: Job | BlockingJob, effect: str, failures: int = 0) -> str:
    """Records an effect. Its first calls fail instead, and record the effect with an exclamation mark."""
    path = Path(job.metadata["effects"])
    fails = path.read_text().split().count(f"{effect}!") < failures
    with path.open("a") as file:
        file.write(f"{effect}!\n" if fails else f"{effect}\n")
    if fails:
        raise ConnectionError(f"{effect} is unavailable")
    return effect


def step(job: Job | BlockingJob, name: str, failures: int = 0, **options: Any) -> Any:
    return job.step(orrery.Step(name, **options), do, job, name, failures)


@handler
def saga(job: BlockingJob) -> None:
    job.allow_cleanup()
    step(job, "charge")
    try:
        job.durable_sleep("packing", job.payload["packing"])
        step(job, "ship", job.payload["failures"], max_attempts=2)
    except Exception:
        step(job, "refund", 1)
        raise
    finally:
        step(job, "notify")


@handler
async def async_saga(job: Job) -> None:
    await job.allow_cleanup()
    await step(job, "charge")
    try:
        await asyncio.gather(*(job.durable_sleep(name, job.payload["packing"]) for name in ("packing", "label")))
        await step(job, "ship", job.payload["failures"], max_attempts=2)
    except Exception:
        await step(job, "refund", 1)
        raise
    finally:
        await step(job, "notify")


def cancel_during(job: Job | BlockingJob, name: str) -> Any:
    def work() -> None:
        with orrery.Client() as client:
            client.cancel(job.id)
        do(job, name)

    return job.step(name, work)


def slow_retry(job: Job | BlockingJob, name: str) -> Any:
    """Runs a step that fails once, and whose backoff suspends the job."""
    return step(job, name, 1, retry={"initial": f"{SUSPENSION}s", "no_jitter": True})


@handler
def cancelled_before_cleanup(job: BlockingJob) -> None:
    job.allow_cleanup()
    try:
        cancel_during(job, "work")
    finally:
        with job.shield():
            step(job, "delete")
    job.durable_sleep("rest", DAY)


@handler
async def cancelled_during_cleanup(job: Job) -> None:
    await job.allow_cleanup()
    await step(job, "create")
    match job.payload:
        case "shield":
            with job.shield():
                await job.durable_sleep("drain", SUSPENSION)
                await step(job, "delete", 1)
        case "task":
            with job.shield():
                await asyncio.gather(slow_retry(job, "delete"))
        case "finally":
            try:
                pass
            finally:
                await slow_retry(job, "delete")
    await job.durable_sleep("rest", DAY)


@handler
async def cancelled_after_error(job: Job) -> None:
    await job.allow_cleanup()
    with contextlib.suppress(orrery.StepError):
        await step(job, "lookup", 1, max_attempts=1)
    with contextlib.suppress(orrery.JobCancelled):
        await slow_retry(job, "work")
    with job.shield():
        await step(job, "report")
    if "continue" in job.payload:
        await job.continue_as_new()


@handler
def endless_cleanup(job: BlockingJob) -> None:
    job.allow_cleanup(0.5)
    with job.shield():
        job.durable_sleep("drain", DAY)


@handler
async def parallel_cleanup(job: Job) -> None:
    async def lease() -> None:
        try:
            await job.durable_sleep("lease", DAY)
        finally:
            await slow_retry(job, "stop")
            await asyncio.sleep(0.1)
            await step(job, "delete", job.payload, max_attempts=1)

    await job.allow_cleanup()
    await asyncio.gather(job.durable_sleep("first", DAY), lease())


@handler
async def trip(job: Job) -> None:
    await job.allow_cleanup()
    hotel = asyncio.create_task(slow_retry(job, "hotel"))
    flight = asyncio.create_task(step(job, "flight", 1, max_attempts=1))
    try:
        await flight
        await hotel
    except orrery.StepError:
        await step(job, "train")
    except orrery.JobCancelled:
        with job.shield():
            await step(job, "unbook")


async def join(style: str, branches: list[Callable[[], Any]]) -> None:
    """Runs branches concurrently, and raises the first error that it sees."""
    if style == "anyio":
        async with anyio.create_task_group() as nursery:
            for branch in branches:
                nursery.start_soon(branch)
        return
    if style == "TaskGroup":
        async with asyncio.TaskGroup() as group:
            for branch in branches:
                group.create_task(branch())
        return

    tasks = [asyncio.create_task(branch()) for branch in branches]
    match style:
        case "in turn":
            for task in tasks:
                await task
        case "as_completed":
            for future in asyncio.as_completed(tasks):
                await future
        case "wait":
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
            await asyncio.gather(*done)
        case "shield":
            await asyncio.gather(*map(asyncio.shield, tasks))
        case _:
            await asyncio.gather(*tasks)


@handler
async def parallel_saga(job: Job) -> None:
    booked = []

    async def book() -> None:
        for name in "hotel", "car":
            booked.append(await slow_retry(job, name))

    try:
        await join(job.payload, [functools.partial(step, job, "flight", 1, max_attempts=1), book])
    except Exception:
        await job.durable_sleep("replay", SUSPENSION)
        for name in booked:
            await step(job, f"undo-{name}")


@handler
async def slow_to_replay(job: Job) -> None:
    async def book() -> None:
        if job.attempt > 1:
            await asyncio.sleep(0.02)
        await slow_retry(job, "hotel")

    hotel = asyncio.create_task(book())
    try:
        await step(job, "flight", 1, max_attempts=1)
    except orrery.StepError:
        await step(job, "undo" if hotel.done() else "skip")
    await job.durable_sleep("replay", SUSPENSION)


@handler
async def endless_sibling(job: Job) -> int:
    polls = 0

    async def poll() -> None:
        nonlocal polls
        while True:
            await job.step(f"poll {polls}", asyncio.sleep, 0.001)
            polls += 1

    with contextlib.suppress(orrery.StepError):
        await asyncio.gather(step(job, "validate", 1, max_attempts=1), poll())
    return polls


@handler
async def forgets_a_step(job: Job) -> None:
    asyncio.create_task(step(job, "mail", 1, max_attempts=1))
    if job.payload == "continue":
        await job.continue_as_new("second round")


@handler
async def ignores_failed_cleanup(job: Job) -> None:
    await job.allow_cleanup()
    try:
        await job.durable_sleep("lease", DAY)
    finally:
        await asyncio.gather(step(job, "delete", 1, max_attempts=1), return_exceptions=True)


@handler
def continues_in_with(job: BlockingJob) -> None:
    @contextlib.contextmanager
    def transaction() -> Iterator[None]:
        yield
        do(job, "commit")
        if job.payload == "step":
            step(job, "unlock")
        if job.payload == "raise":
            raise orrery.Failure("conflict", permanent=True)

    if job.payload == "second round":
        step(job, "again")
        return
    with transaction():
        job.continue_as_new("second round")


@handler
async def continues_during_backoff(job: Job) -> None:
    if not job.payload:
        await asyncio.gather(slow_retry(job, "mail"), job.continue_as_new(True))


@handler
async def parallel_logs(job: Job) -> None:
    async def branch(name: str, wait: Awaitable[None]) -> None:
        await wait
        job.log(f"before {name}")
        await step(job, name)
        job.log(f"after {name}")

    await asyncio.gather(branch("a", job.durable_sleep("nap", 0.01)), branch("b", job.wait_for("approval", "go")))


@handler
async def task_set(job: Job) -> None:
    await job.step("uses a task", lambda: asyncio.create_task(asyncio.sleep(0)))
    done, _ = await asyncio.wait([asyncio.create_task(job.step(f"load {i}", int, i)) for i in range(40)])
    order = [task.result() for task in done]
    assert await job.step("mail", lambda: order) == order
    await job.wait_for("approval", "go")


@handler
def cancelled_while_charging(job: BlockingJob) -> None:
    job.allow_cleanup()
    cancel_during(job, "charge")
    try:
        step(job, "ship")
    except orrery.JobCancelled:
        with job.shield():
            step(job, "refund")


@handler
async def siblings(job: Job) -> None:
    async def book() -> None:
        await slow_retry(job, "hotel")
        await step(job, "car")

    await asyncio.gather(step(job, "flight", 1, max_attempts=1), book())


@handler
def threads(job: BlockingJob) -> list[str]:
    with ThreadPoolExecutor() as executor:
        return list(executor.map(lambda name: step(job, name, 1), "abcd"))


@handler
def hangs(job: BlockingJob) -> Any:
    def ship() -> None:
        do(job, "ship")
        while True:
            with contextlib.suppress(Exception):
                (job.sleep if job.payload == "cooperative" else time.sleep)(DAY)

    try:
        job.step(orrery.Step("ship", timeout=0.5, max_attempts=2), ship)
    except orrery.StepError as error:
        step(job, "refund")
        return [error.kind, error.message]


@handler
async def async_hangs(job: Job) -> Any:
    def late() -> None:
        time.sleep(1)
        do(job, "shipped")

    async def two_threads() -> None:
        await asyncio.to_thread(late)
        await asyncio.to_thread(late)
        await asyncio.sleep(DAY)

    functions: dict[str, Callable[[], Any]] = {
        "async": lambda: asyncio.sleep(DAY),
        "blocking": lambda: time.sleep(DAY),
        "thread": lambda: asyncio.to_thread(late),
        "threads": two_threads,
    }
    try:
        await job.step(orrery.Step("ship", timeout=0.5, max_attempts=1), functions[job.payload])
    except orrery.StepError as error:
        await step(job, f"refund-{error.kind}")


class Verdict(str, enum.Enum):
    FRAUD = "fraud"


class Payment(pydantic.BaseModel):
    verdict: Verdict


@handler
def typed(job: BlockingJob) -> None:
    payment = Payment(verdict=Verdict.FRAUD)

    def charge(value: Any) -> Payment:
        return value  # type: ignore[no-any-return]

    assert job.step("model", charge, payment) == payment
    assert job.step("partial", functools.partial(charge, payment)) == payment
    assert job.step(orrery.Step("lambda", returns=Verdict), lambda: Verdict.FRAUD) is Verdict.FRAUD
    for misfit in {"verdict": "fraud"}, None, b"bytes":
        assert repr(job.step(f"misfit {misfit!r}", charge, misfit)) == repr(misfit)
    assert job.step(orrery.Step("unsupported", returns=Job), lambda: 1) == 1
    job.durable_sleep("replay", SUSPENSION)


@handler
async def slow_winner(job: Job) -> None:
    decided = asyncio.Event()

    async def fast() -> None:
        await asyncio.sleep(0.02)
        await job.step("fast", int)

    slow = asyncio.create_task(job.step("slow", decided.wait))
    done, _ = await asyncio.wait([slow, asyncio.create_task(fast())], return_when=asyncio.FIRST_COMPLETED)
    await step(job, "ship" if slow in done else "refund")
    decided.set()
    await job.durable_sleep("replay", SUSPENSION)


@handler
async def native_race(job: Job) -> None:
    decided = asyncio.Event()
    slow = asyncio.create_task(job.step("slow", decided.wait))
    fast = asyncio.create_task(job.durable_sleep("fast", 0.01))
    done, _ = await asyncio.wait([slow, fast], return_when=asyncio.FIRST_COMPLETED)
    await step(job, "ship" if slow in done else "refund")
    decided.set()
    await job.durable_sleep("replay", SUSPENSION)


@handler
async def native_timeout(job: Job) -> None:
    try:
        await asyncio.wait_for(job.step("slow", asyncio.sleep, DAY), 0.1)
    except asyncio.TimeoutError:
        await step(job, "refund")
    await job.durable_sleep("replay", SUSPENSION)


@handler
def approval(job: BlockingJob) -> Any:
    winner = job.race("decision", {"ok": orrery.signal("go"), "late": orrery.timer(job.payload)})
    return [*winner, job.wait_for("afterward", "go")]


@handler
async def reminders(job: Job) -> None:
    for day, seconds in enumerate([0.01, 0.01, DAY]):
        if day == 0 or job.payload != "reuse":
            stop = asyncio.create_task(job.wait_for(f"stop {day}", "go"))
        tasks = [stop, asyncio.create_task(job.durable_sleep(f"day {day}", seconds))]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        if stop.done():
            return
        if job.payload == "cancel":
            stop.cancel()
        await step(job, f"remind{day}")


@handler
async def two_approvals(job: Job) -> Any:
    return await asyncio.gather(job.wait_for("first", "go"), job.wait_for("second", "go"))


@handler
def subscription(job: BlockingJob) -> int:
    job.step("bill", lambda: do(job, job.step_key, failures=1))
    job.durable_sleep("month", 0.01)
    if job.payload < 7:
        job.continue_as_new(job.payload + 1)
    return int(job.payload)


@handler
def stubborn(job: BlockingJob) -> Any:
    while True:
        try:
            return job.wait_for("approval", "go")
        except BaseException:
            if job.payload == "return":
                return "ignored"
            if job.payload == "raise":
                raise ValueError("reworded")


@handler
async def async_stubborn(job: Job) -> Any:
    while True:
        with contextlib.suppress(BaseException):
            return await job.wait_for("approval", "go")


@handler
def ignores_timeout(job: BlockingJob) -> None:
    with contextlib.suppress(orrery.Stopped):
        job.step("slow", job.sleep, DAY)
    with contextlib.suppress(orrery.Stopped):
        step(job, "refund")


@handler
def changing(job: BlockingJob) -> Any:
    with contextlib.suppress(BaseException):
        sent = job.step("mail", dict, subject="hello", row=job.attempt)
        job.durable_sleep("replay", SUSPENSION)
        return sent


@handler
def flaky_outside_step(job: BlockingJob) -> None:
    try:
        do(job, "lookup", failures=1)
        step(job, "ship")
    except ConnectionError:
        step(job, "refund")
        raise


@handler
def rewords(job: BlockingJob) -> None:
    try:
        step(job, "ship", 1, max_attempts=1)
    except orrery.StepError as error:
        if job.payload == "wrap":
            raise orrery.Failure("no delivery", permanent=True) from error
        message = error.message
    raise orrery.Failure(f"no delivery: {message}", permanent=True)


@handler
def snoozes(job: BlockingJob) -> int:
    def poll() -> int:
        if job.step_attempt < 3:
            raise orrery.Snooze(0.01)
        return job.step_attempt

    return job.step(orrery.Step("poll", max_attempts=1), poll)


@handler
def logs(job: BlockingJob) -> None:
    job.log("first")
    job.step("step", job.log, "inside")
    job.log("between")
    job.wait_for("approval", "go")
    job.log("last")


@handler
def resubmits(job: BlockingJob) -> None:
    successor = orrery.Submission(job.type, job.payload, queue=job.queue, metadata=job.metadata, unique=True)
    with orrery.Client() as client:
        if job.payload == "bulk":
            client.submit_many([successor])
        else:
            client.submit(successor)


@handler
async def unusable_result(job: Job) -> None:
    receipt = await job.step("send", lambda: {do(job, "send")})
    await step(job, "notify")
    try:
        if job.payload == "read":
            len(receipt)
    except Exception:
        await step(job, "refund")


if __name__ == "__main__":
    mode = os.environ["ORRERY_AGENT_ID"]
    agent = orrery.Agent(id=mode, queues=[mode], isolate=mode == "isolated")
    for name, function in HANDLERS.items():
        agent.handler(name)(function)
    agent.run()
