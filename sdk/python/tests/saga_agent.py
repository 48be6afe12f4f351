"""Interprets the programs of testdata/saga-cases.json. server/replaytest/saga_cases_test.go describes them."""

from __future__ import annotations

import asyncio
import logging
import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import Any

import orrery
from orrery import BlockingJob, Job, Step, Submission

Statement = dict[str, Any]
AnyJob = Job | BlockingJob


def record(job: AnyJob, effect: str) -> None:
    with open(job.payload["effects"], "a") as effects:
        print(effect, file=effects)


def decline() -> orrery.Failure:
    return orrery.Failure("declined", kind="declined", permanent=True)


def child(job: AnyJob, program: list[Statement], result: str = "", **options: Any) -> Submission[Any]:
    payload = {"effects": job.payload["effects"], "program": program, "result": result}
    return Submission(job.type, payload, queue=job.queue, **options)


def options(job: AnyJob, name: str, s: Statement) -> Step:
    def compensate(result: Any) -> Submission[Any]:
        if s["undo"] == "throws":
            raise ZeroDivisionError
        subject = "+".join(result) if isinstance(result, list) else result or f"{name} without a result"
        undo = {"step": f"undo {subject}", "does": "fail" if s["undo"] == "fails" else ""}
        if s["undo"] == "refused":
            return child(job, [undo], priority=99)
        return child(job, [undo], delay=86400, unique=True) if s["undo"] == "delayed" else child(job, [undo])

    limits: dict[str, Any] = {"timeout": 0.05, "max_attempts": 1} if s.get("does") == "hang" else {}
    if s.get("does") == "lose_response":
        limits["max_attempts"] = 1
    flags = {flag: s.get(flag, False) for flag in ("always", "no_effect")}
    return Step(name, compensate=compensate if "undo" in s else None, **flags, **limits)


def perform(job: AnyJob, s: Statement) -> str:
    fixed = Path(job.payload["effects"] + ".fixed")
    match s.get("does"):
        case "fail" if not fixed.exists():
            raise decline()
        case "fail_after_fix" if fixed.exists():
            raise decline()
        case "fail_once" if job.step_attempt == 1:
            raise ConnectionError("unavailable")
        case "crash" if not fixed.exists():
            os._exit(1)
    record(job, s.get("effect") or s["step"])
    if s.get("does") == "lose_response":
        raise ConnectionResetError
    while s.get("does") == "wait_for_fix" and not fixed.exists():
        time.sleep(0.02)
    return str(s["step"])


def check_raise(job: AnyJob, when: str) -> None:
    if when == "always":
        raise decline()
    if job.attempt == 1:
        raise ConnectionError("unavailable")


def program_of(job: AnyJob) -> Any:
    return job.attempt > 1 and job.payload.get("resumed_program") or job.payload["program"]


def duration(s: Statement) -> float:
    return 60 if s.get("does") == "hang" else float(s.get("ms", 0) / 1000)


async def run_async(job: Job, program: list[Statement]) -> None:
    async def call(s: Statement) -> str:
        await asyncio.sleep(duration(s))
        return perform(job, s)

    for s in program:
        match s:
            case {"step": name}:
                await job.step(options(job, name, s), call, s)
            case {"invoke": name}:
                await job.invoke(options(job, name, s), child(job, s["body"], name))
            case {"map": name}:
                await job.map(options(job, name, s), [child(job, s["body"], name)] * 2)
            case {"sleep": name}:
                await job.durable_sleep(name, duration(s))
            case {"pause": ms}:
                await asyncio.sleep(ms / 1000)
            case {"raise": when}:
                check_raise(job, when)
            case {"allow_cleanup": _}:
                await job.allow_cleanup()
            case {"saga": name}:
                async with job.saga(name):
                    await run_async(job, s["body"])
            case {"try": body}:
                try:
                    await run_async(job, body)
                except Exception:  # noqa: BLE001 - as a handler would
                    with job.shield():
                        await run_async(job, s["catch"])
            case {"parallel": branches}:
                await asyncio.gather(*(run_async(job, branch) for branch in branches))


def run_blocking(job: BlockingJob, program: list[Statement]) -> None:
    def call(s: Statement) -> str:
        end = time.monotonic() + duration(s)
        while time.monotonic() < end:
            time.sleep(0.01)
            job.check()
        return perform(job, s)

    for s in program:
        match s:
            case {"step": name}:
                job.step(options(job, name, s), call, s)
            case {"invoke": name}:
                job.invoke(options(job, name, s), child(job, s["body"], name))
            case {"map": name}:
                job.map(options(job, name, s), [child(job, s["body"], name)] * 2)
            case {"sleep": name}:
                job.durable_sleep(name, duration(s))
            case {"pause": ms}:
                time.sleep(ms / 1000)
            case {"raise": when}:
                check_raise(job, when)
            case {"allow_cleanup": _}:
                job.allow_cleanup()
            case {"saga": name}:
                with job.saga(name):
                    run_blocking(job, s["body"])
            case {"try": body}:
                try:
                    run_blocking(job, body)
                except Exception:  # noqa: BLE001 - as a handler would
                    with job.shield():
                        run_blocking(job, s["catch"])
            case {"parallel": branches}:
                executor = ThreadPoolExecutor()
                futures = [executor.submit(run_blocking, job, branch) for branch in branches]
                executor.shutdown(wait=False)
                for future in as_completed(futures):
                    future.result()


async def async_program(job: Job) -> Any:
    await run_async(job, program_of(job))
    return job.payload.get("result")


def blocking_program(job: BlockingJob) -> Any:
    run_blocking(job, program_of(job))
    return job.payload.get("result")


HANDLERS: dict[str, Callable[..., Any]] = {"async_program": async_program, "blocking_program": blocking_program}

if __name__ == "__main__":
    logging.disable()  # most programs fail on purpose
    agent = orrery.Agent(slots=4)
    for type, handler in HANDLERS.items():
        agent.handler(type)(handler)
    agent.run()
