"""An agent that interprets the random programs of server/replaytest. See program_test.go there."""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import logging
import os
import warnings
from collections.abc import Awaitable
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from typing import Any

import orrery

JOB_TYPE = "replay.program"
ADDR = os.environ["ORRERY_ADDR"]

Statement = dict[str, Any]

agent = orrery.Agent(ADDR, id=os.getenv("ORRERY_AGENT_ID"), slots=int(os.getenv("ORRERY_AGENT_SLOTS", "1")))
reporters = ThreadPoolExecutor(256)  # effects wait for each other, so the default pool would deadlock
running: ContextVar[set[str]] = ContextVar("running")  # the attempt's steps whose functions are running


@agent.handler(JOB_TYPE)
async def run_program(job: orrery.Job) -> str:
    running.set(set())
    if job.payload.get("allow_cleanup"):
        await job.allow_cleanup()
    trace: list[str] = []
    await run_block(job, job.payload["body"], "", trace)
    if "next" in job.payload:
        await job.continue_as_new(job.payload["next"])
    return " ".join(trace)


async def run_block(job: orrery.Job, block: list[Statement], suffix: str, trace: list[str]) -> None:
    for s in block:
        match s["op"]:
            case "throw":
                raise orrery.Failure(s["name"], permanent="permanent" in s)
            case "pause":
                await asyncio.sleep(seconds(s))
            case "try":
                await run_try(job, s, suffix, trace)
            case "saga":
                async with job.saga(s["name"] + suffix):
                    await run_block(job, s["body"], suffix, trace)
            case "loop":
                for i in range(s["count"]):
                    await run_block(job, s["body"], f"{suffix}.{i}", trace)
            case "all":
                trace += await run_all(job, s, suffix)
            case "gather":
                await run_gather(job, s, suffix, trace)
            case "first":
                await run_first(job, s, suffix, trace)
            case _:
                trace.append(await run_step(job, s, suffix, " ".join(trace)))


async def run_gather(job: orrery.Job, s: Statement, suffix: str, trace: list[str]) -> None:
    done = 0

    async def run_branch(branch: Statement) -> list[str]:
        nonlocal done
        entries: list[str] = []
        await run_block(job, [branch], suffix, entries)
        done += 1
        return entries

    try:
        traces = await join(s["join"], [run_branch(b) for b in s["body"]])
    finally:
        trace.append(f"done:{done}")
    trace += [entry for entries in traces for entry in entries]


async def join(spelling: str, branches: list[Awaitable[list[str]]]) -> list[list[str]]:
    """Raises a branch's error without waiting for the other branches."""
    if spelling == "plain":
        return await asyncio.gather(*branches)

    if spelling == "limited":
        semaphore = asyncio.Semaphore(2)

        async def limit(branch: Awaitable[list[str]]) -> list[str]:
            async with semaphore:
                return await asyncio.shield(branch)

        return await asyncio.gather(*map(limit, branches))

    tasks = [asyncio.ensure_future(branch) for branch in branches]
    if spelling == "as_completed":
        for completed in asyncio.as_completed(tasks):
            await completed
    return [await task for task in tasks]


async def run_try(job: orrery.Job, s: Statement, suffix: str, trace: list[str]) -> None:
    try:
        await run_block(job, s["body"], suffix, trace)
    except BaseException as error:  # like a bare except, this also catches a suspension
        trace.append(f"caught:{describe(error)}")
        await run_block(job, s.get("catch", []), suffix, trace)
        if s["on_error"] == "rethrow":
            raise
        if s["on_error"] == "reword":
            raise orrery.Failure(s["name"], permanent=True) from None
    finally:
        with job.shield():
            await run_block(job, s.get("finally", []), suffix, trace)


async def run_all(job: orrery.Job, s: Statement, suffix: str) -> list[str]:
    traces: list[list[str]] = [[] for _ in s["body"]]
    branches = (run_block(job, [b], suffix, trace) for b, trace in zip(s["body"], traces))
    for error in await asyncio.gather(*branches, return_exceptions=True):
        if error is not None:
            raise error
    return [entry for trace in traces for entry in trace]


async def run_first(job: orrery.Job, s: Statement, suffix: str, trace: list[str]) -> None:
    tasks = [asyncio.create_task(run_step(job, b, suffix, " ".join(trace))) for b in s["body"]]
    done, losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    trace += [task.result() for task in tasks if task in done]
    if s["losers"] == "cancel":
        for task in losers:
            task.cancel()
    await run_block(job, s["then"], suffix, trace)
    if s["losers"] == "await":
        trace += [await task for task in losers]


async def run_step(job: orrery.Job, s: Statement, suffix: str, seen: str) -> Any:
    name = s["name"] + suffix
    try:
        return await call_step(job, s, name, seen)
    except (orrery.StepError, orrery.ChildError, orrery.NoSignal):
        if siblings := running.get():  # no prediction has this effect
            report({"program": job.payload["id"], "step": f"{name} failed during {siblings}"})
        raise


async def call_step(job: orrery.Job, s: Statement, name: str, seen: str) -> Any:
    match s["op"]:
        case "sleep":
            await job.durable_sleep(name, seconds(s))
            return "slept"
        case "wait":
            return await job.wait_for(name, s["signal"], seconds(s) or None)
        case "invoke":
            return await job.invoke(orrery.Step(name, **effect_options(job, s, name)), to_branch(job, s, name))
        case "map":
            children = [to_branch(job, child, f"{name}/{child['name']}") for child in s["body"]]
            return "+".join(await job.map(orrery.Step(name, **effect_options(job, s, name)), children))
        case "race":
            key, value = await job.race(name, {b["name"]: to_branch(job, b, name) for b in s["body"]})
            return f"{key}={value or 'slept'}"

    options = effect_options(job, s, name)
    if "max_attempts" in s:
        options.update(max_attempts=s["max_attempts"], retry={"initial": f"{s['ms']}ms"})
    if "timeout_ms" in s:
        options.update(timeout=s["timeout_ms"] / 1000)

    async def track() -> Any:
        running.get().add(name)
        try:
            return await perform(job, s, name, seen)
        finally:
            running.get().remove(name)

    return await job.step(orrery.Step(name, **options), track)


def effect_options(job: orrery.Job, s: Statement, name: str) -> dict[str, Any]:
    def compensate(result: str | list[str] | None) -> orrery.Submission[Any]:
        text = "+".join(result) if isinstance(result, list) else result or ""
        return child_job(s["undo"], f"{job.payload['id']}/{name}!undo {text}", 1)

    return {"compensate": compensate if "undo" in s else None, "always": "always" in s, "no_effect": "no_effect" in s}


async def perform(job: orrery.Job, s: Statement, name: str, seen: str) -> Any:
    error: BaseException = orrery.Failure("unavailable")
    if "timeout_ms" in s:
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError as cancellation:
            error = cancellation

    effect = {"program": job.payload["id"], "step": name, "attempt": job.step_attempt, "trace": seen}
    response = await asyncio.wrap_future(reporters.submit(report, {**effect, "job": str(job.id), "key": job.step_key}))
    match response.get("fault"):
        case None:
            return response["value"]
        case "permanent":
            raise orrery.Failure("unavailable", permanent=True)
        case "snooze":
            raise orrery.Snooze(1)
        case "hang":
            await asyncio.Event().wait()
    raise error


def to_branch(job: orrery.Job, s: Statement, name: str) -> Any:
    match s["op"]:
        case "sleep":
            return orrery.timer(seconds(s))
        case "wait":
            return orrery.signal(s["signal"])
    return child_job(s["child"], f"{job.payload['id']}/{name}", s.get("max_attempts", 1))


def child_job(program: dict[str, Any], id: str, max_attempts: int) -> orrery.Submission[Any]:
    return orrery.Submission(JOB_TYPE, {**program, "id": id}, max_attempts=max_attempts, retry={"initial": "5ms"})


def seconds(s: Statement) -> float:
    return float(s.get("ms", 0)) / 1000


def report(effect: dict[str, Any]) -> Any:
    with contextlib.closing(http.client.HTTPConnection(ADDR.removeprefix("http://"))) as connection:
        connection.request("POST", "/effects", json.dumps(effect))
        return json.load(connection.getresponse())


def describe(error: BaseException) -> str:
    match error:
        case orrery.StepError(kind="timeout"):
            return f"{error.step}:timeout"
        case orrery.StepError() | orrery.ChildError():
            return error.step
        case orrery.NoSignal():
            return "timeout"
        case orrery.JobCancelled():
            return "cancelled"
    return str(error)


if __name__ == "__main__":
    logging.disable()  # most programs fail on purpose
    warnings.filterwarnings("ignore", "coroutine .* was never awaited")  # a suspension interrupts the joins
    agent.run()
