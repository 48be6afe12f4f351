"""The saga of the chaos suite, in Python. sdk_saga_test.go describes it."""

from collections.abc import Awaitable, Callable
from pathlib import Path

import orrery


def record(job: orrery.BlockingJob | orrery.Job, effect: str) -> None:
    with Path(job.payload["ledger"]).open("a") as ledger:
        print(effect, file=ledger)


def undo(job: orrery.BlockingJob) -> None:
    record(job, job.payload["effect"])


def steps(job: orrery.BlockingJob | orrery.Job) -> dict[str, orrery.Step]:
    def compensation(effect: str) -> Callable[[object], orrery.Submission[None]]:
        payload = {"ledger": job.payload["ledger"], "effect": effect}
        return lambda _: orrery.Submission("undo", payload=payload, queue=job.queue)

    return {
        "charge": orrery.Step("charge", compensate=compensation("refund")),
        "reserve": orrery.Step("reserve", compensate=compensation("release"), always=True),
        "ship": orrery.Step("ship"),
    }


def order_with(misbehave: Callable[[orrery.BlockingJob], None]) -> Callable[[orrery.BlockingJob], None]:
    def perform(job: orrery.BlockingJob, name: str) -> None:
        record(job, name)
        if name == job.payload["saga_step"]:
            misbehave(job)

    def order(job: orrery.BlockingJob) -> None:
        with job.saga("order"):
            for name, step in steps(job).items():
                job.step(step, perform, job, name)

    return order


def async_order_with(
    misbehave: Callable[[orrery.Job], Awaitable[None]],
) -> Callable[[orrery.Job], Awaitable[None]]:
    async def perform(job: orrery.Job, name: str) -> None:
        record(job, name)
        if name == job.payload["saga_step"]:
            await misbehave(job)

    async def order(job: orrery.Job) -> None:
        async with job.saga("order"):
            for name, step in steps(job).items():
                await job.step(step, perform, job, name)

    return order
