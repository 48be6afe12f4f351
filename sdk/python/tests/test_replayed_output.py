"""Checks that run_handler reports the output that a late reader would receive."""

from __future__ import annotations

import asyncio

import orrery
from orrery.testing import run_handler


def chat(job: orrery.BlockingJob) -> None:
    def answer() -> None:
        job.send(f"answer {job.step_attempt}")
        if job.step_attempt == 1:
            raise ConnectionResetError

    job.send("hello")
    job.step("plan", job.send, "plan")
    job.send("question")
    job.wait_for("approval", "approved")
    job.step("answer", answer)
    job.durable_sleep("pause", 60)


async def export(job: orrery.Job) -> None:
    if job.last_checkpoint is None:
        await job.send("row")
        await job.checkpoint(b"1")
    await job.send("footer")
    await job.durable_sleep("pause", 60)


def test_replay_repeats_no_output_and_retry_replaces_its_own() -> None:
    run = run_handler(chat, signals={"approved": [True]})
    assert run.output == ["hello", "plan", "question", "answer 2"]


def test_suspended_job_shows_its_question() -> None:
    assert run_handler(chat).output == ["hello", "plan", "question"]


def test_checkpoint_keeps_the_output_before_it() -> None:
    assert run_handler(export).output == ["row", "footer"]


def test_output_that_follows_parallel_steps_is_not_lost() -> None:
    async def fan_out(job: orrery.Job) -> None:
        async def branch(name: str) -> None:
            await job.step(name, lambda: None)
            await job.send(name)

        await asyncio.gather(branch("a"), branch("b"))
        await job.durable_sleep("pause", 60)

    assert run_handler(fan_out).output == ["a", "b"]


def test_continuation_keeps_all_output() -> None:
    def count(job: orrery.BlockingJob) -> None:
        job.send(job.payload)
        job.durable_sleep("pause", 60)
        if job.payload < 3:
            job.continue_as_new(job.payload + 1)

    assert run_handler(count, 1).output == [1, 2, 3]


def test_none_is_not_output() -> None:
    """A node ignores null, so counting its bytes would leave a gap."""

    def stream(job: orrery.BlockingJob) -> None:
        for token in ("a", None, "", 0):
            job.send(token)

    assert run_handler(stream, None).output == ["a", "", 0]


def test_output_before_each_parallel_step_is_not_repeated() -> None:
    async def tools(job: orrery.Job) -> None:
        async def call(name: str, seconds: float) -> None:
            await job.send(name)
            await job.step(name, asyncio.sleep, seconds)

        slow = asyncio.create_task(call("slow", 0.2))
        await asyncio.sleep(0.02)
        await call("fast", 0)
        await slow
        await job.durable_sleep("pause", 60)

    assert run_handler(tools, None).output == ["slow", "fast"]
