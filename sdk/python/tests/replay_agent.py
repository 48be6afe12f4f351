"""An agent that interprets the random programs of server/replaytest. See program_test.go there."""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import logging
import os
from typing import Any

import orrery

JOB_TYPE = "replay.program"
ADDR = os.environ["ORRERY_ADDR"]

Statement = dict[str, Any]

agent = orrery.Agent(ADDR, slots=int(os.environ["ORRERY_AGENT_SLOTS"]))


@agent.handler(JOB_TYPE)
async def run_program(job: orrery.Job) -> str:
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
            case "try":
                await run_try(job, s, suffix, trace)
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
        traces = await asyncio.gather(*map(run_branch, s["body"]))
    finally:
        trace.append(f"done:{done}")
    trace += [entry for entries in traces for entry in entries]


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
    match s["op"]:
        case "sleep":
            await job.durable_sleep(name, seconds(s))
            return "slept"
        case "wait":
            return await job.wait_for(name, s["signal"], seconds(s) or None)
        case "invoke":
            return await job.invoke(name, to_branch(job, s, name))
        case "race":
            key, value = await job.race(name, {b["name"]: to_branch(job, b, name) for b in s["body"]})
            return f"{key}={value or 'slept'}"

    async def perform() -> Any:
        effect = {"program": job.payload["id"], "step": name, "attempt": job.step_attempt, "trace": seen}
        value = await asyncio.to_thread(report, {**effect, "job": str(job.id), "key": job.step_key})
        if not value:
            raise orrery.Failure("unavailable", permanent="permanent" in s)
        return value

    if "max_attempts" in s:
        step = orrery.Step(name, max_attempts=s["max_attempts"], retry={"initial": f"{s['ms']}ms"})
        return await job.step(step, perform)
    return await job.step(name, perform)


def to_branch(job: orrery.Job, s: Statement, name: str) -> Any:
    match s["op"]:
        case "sleep":
            return orrery.timer(seconds(s))
        case "wait":
            return orrery.signal(s["signal"])
    return orrery.Submission(type=JOB_TYPE, payload={**s["child"], "id": f"{job.payload['id']}/{name}"}, max_attempts=1)


def seconds(s: Statement) -> float:
    return float(s.get("ms", 0)) / 1000


def report(effect: dict[str, Any]) -> Any:
    with contextlib.closing(http.client.HTTPConnection(ADDR.removeprefix("http://"))) as connection:
        connection.request("POST", "/effects", json.dumps(effect))
        return json.load(connection.getresponse())


def describe(error: BaseException) -> str:
    match error:
        case orrery.StepError() | orrery.ChildError():
            return error.step
        case orrery.NoSignal():
            return "timeout"
        case orrery.JobCancelled():
            return "cancelled"
    return str(error)


if __name__ == "__main__":
    logging.disable()  # most programs fail on purpose
    agent.run()
