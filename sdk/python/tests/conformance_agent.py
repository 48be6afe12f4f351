"""An agent with the handlers that the conformance suite requires."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import time
from collections.abc import Callable
from decimal import Decimal
from typing import Any

import orrery

app = orrery.App(os.environ["ORRERY_ADDR"])


@app.task(name="conformance.declared", max_attempts=1, timeout=30)
def declared() -> None:
    pass


agent = app.agent(
    id=os.environ["ORRERY_AGENT_ID"],
    exit_on_stuck_handler=True,
    slots=int(os.environ.get("ORRERY_AGENT_SLOTS", "1")),
    resources={"gpu": {"units": 4, "env": "ORRERY_AGENT_GPUS"}} if "ORRERY_AGENT_GPUS" in os.environ else None,
    queues=[os.environ.get("ORRERY_TEST_QUEUE", "default")],
    isolate=os.environ.get("ORRERY_TEST_ISOLATE") != "0",
)


@agent.handler("conformance.echo")
async def echo(job: orrery.Job) -> Any:
    return job.payload


@agent.handler("conformance.fail")
async def fail(job: orrery.Job) -> None:
    p = job.payload or {}
    raise orrery.Failure(p.get("message", "failed"), kind=p.get("kind", "error"), permanent=p.get("permanent", False))


@agent.handler("conformance.sleep")
async def sleep(job: orrery.Job) -> None:
    p = job.payload or {}
    await asyncio.sleep(p.get("ms", 0) / 1000)
    while "until" in p and not os.path.exists(p["until"]):
        await asyncio.sleep(0.02)


@agent.handler("conformance.log")
async def log(job: orrery.Job) -> None:
    for n in range(1, (job.payload or {}).get("lines", 0) + 1):
        job.log(f"line {n}")


@agent.handler("conformance.progress")
async def progress(job: orrery.Job) -> None:
    p = job.payload or {}
    job.progress(p.get("percent", 0))
    await asyncio.sleep(p.get("ms", 0) / 1000)


@agent.handler("conformance.checkpoint")
async def checkpoint(job: orrery.Job) -> str | None:
    if (data := (job.payload or {}).get("data")) is not None:
        await job.checkpoint(data.encode())
    return job.last_checkpoint.decode() if job.last_checkpoint is not None else None


@agent.handler("conformance.snooze")
async def snooze(job: orrery.Job) -> None:
    raise orrery.Snooze((job.payload or {}).get("ms", 0) / 1000)


@agent.handler("conformance.send")
async def send(job: orrery.Job) -> None:
    for n in range(1, (job.payload or {}).get("parts", 0) + 1):
        await job.send(n)


@agent.handler("conformance.stream")
async def stream(job: orrery.Job) -> None:
    for action in job.payload["actions"]:
        match action:
            case {"step": name}:
                await job.step(name, job.send, action.get("send"))
            case {"signal": name}:
                await job.wait_for(name, name)
            case {"checkpoint": data}:
                await job.checkpoint(data.encode())
            case {"ms": ms}:
                await asyncio.sleep(ms / 1000)
            case {"send": value}:
                await job.send(value)


@agent.handler("conformance.sum")
async def add(job: orrery.Job) -> Any:
    return sum([n async for n in job.input()])


@agent.handler("conformance.block")
def block(job: orrery.BlockingJob) -> None:
    while not os.path.exists(job.payload["until"]):
        with contextlib.suppress(orrery.Stopped):
            with open(job.payload["activity"], "ab") as activity:
                activity.write(b".")
            time.sleep(0.02)


@agent.handler("conformance.units")
def units(job: orrery.BlockingJob) -> str:
    return ",".join(job.resources.get("gpu", ["none"]))


@agent.handler("conformance.partial")
async def partial(job: orrery.Job) -> str:
    async def work() -> str:
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(60)
        return "partial"

    return await (job.step("import", work) if (job.payload or {}).get("step") else work())


@agent.handler("conformance.pinned", version="1", pin=True)
@agent.handler("conformance.steps")
async def steps(job: orrery.Job) -> list[Any]:
    return [await run_step(job, step) for step in job.payload["steps"]]


def child(c: dict[str, Any]) -> orrery.Submission:
    return orrery.workflow(c["workflow"], c.get("input")) if "workflow" in c else orrery.Submission(**c)


async def run_children(job: orrery.Job, step: dict[str, Any]) -> Any:
    name, timeout = step["name"], step.get("timeout_ms", 0) / 1000 or None
    if "invoke" in step:
        return await job.invoke(name, child(step["invoke"]), timeout=timeout)
    if "race" in step:
        return (await job.race(name, map(child, step["race"]))).value
    if "map" in step:
        children = map(child, step["map"] * step.get("repeat", 1))
        results = await job.map(name, children, settled=step.get("settled", False), timeout=timeout)
        return ["failed" if isinstance(result, orrery.ChildError) else result for result in results]
    await job.detach(name, child(step["detach"]))
    return "detached"


async def run_step(job: orrery.Job, step: dict[str, Any]) -> Any:
    def fail() -> None:
        raise orrery.Failure(step["fail"])

    name, seconds = step["name"], step.get("ms", 0) / 1000
    try:
        if step.keys() & {"invoke", "map", "race", "detach"}:
            return await run_children(job, step)
        if "abort" in step:
            raise orrery.Failure(step["abort"], permanent=True)
        if "signal" in step:
            return await job.wait_for(name, step["signal"], seconds or None)
        if "ms" in step:
            return await job.durable_sleep(name, seconds)
        if "fail" in step:
            return await job.step(name, fail)
        return await job.step(name, lambda: step.get("value"))
    except orrery.NoSignal:
        return "no signal"
    except orrery.StepError:
        return "failed"
    except orrery.ChildError:
        if step.get("catch"):
            return "failed"
        raise


@agent.handler("conformance.middleware")
def wrapped(job: orrery.BlockingJob) -> str:
    return "handler"


def add_middleware(name: str) -> None:
    @agent.middleware
    async def wrap(job: orrery.Job, handler: Callable[[orrery.Job], Any]) -> Any:
        result = await handler(job)
        return f"{name}({result})" if job.type == "conformance.middleware" else result


add_middleware("outer")
add_middleware("inner")


@agent.on_desired_state
def apply(desired: dict[str, Any]) -> dict[str, Any]:
    if "fail" in desired:
        raise ValueError(desired["fail"])
    return desired


class Trap(dict[str, int]):
    """A value that raises an exception whenever it is converted."""

    def __init__(self, exception: type[BaseException]) -> None:
        super().__init__(a=1)
        self.exception = exception

    def spring(self, *args: Any) -> Any:
        raise self.exception()

    items = __str__ = __repr__ = __float__ = __index__ = __bool__ = spring


def deep() -> Any:
    value: Any = None
    for _ in range(20_000):
        value = [value]
    return value


def cyclic() -> Any:
    value: list[Any] = []
    value.append(value)
    return value


HOSTILE_VALUES: dict[str, Callable[[], Any]] = {
    "huge": lambda: "x" * 2_200_000,
    "control_characters": lambda: "\x01" * 400_000,
    "invalid_text": lambda: "a\ud800",
    "deep": deep,
    "cyclic": cyclic,
    "nan": lambda: float("nan"),
    "infinity": lambda: float("inf"),
    "huge_number": lambda: 10**30,
    "negative_number": lambda: -(10**30),
    "fraction": lambda: 1.5,
    "null": lambda: None,
    "unsupported": lambda: Decimal("2.5"),
    "throwing": lambda: Trap(RuntimeError),
    "exiting": lambda: Trap(SystemExit),
    "interrupting": lambda: Trap(KeyboardInterrupt),
    "cancelling": lambda: Trap(asyncio.CancelledError),
}


@agent.handler("conformance.hostile")
async def hostile(job: orrery.Job) -> Any:
    value = HOSTILE_VALUES[job.payload["value"]]()
    match job.payload["use"]:
        case "result":
            return value
        case "error":
            raise Exception(value)
        case "exception":
            raise value.exception() if isinstance(value, Trap) else value
        case "error_fields":
            kind = value if isinstance(value, str) else "error"
            raise orrery.Failure(value, kind=kind, exit_code=value, http_status=value)
        case "retry_delay":
            raise orrery.Failure("failed", retry_after=value)
        case "snooze_delay":
            raise orrery.Snooze(value)
        case "log_text":
            job.log(value)
        case "log_level":
            job.log("text", value)
        case "progress_percent":
            job.progress(value)
        case "progress_step":
            job.progress_step(value, value)
        case "progress_message":
            job.progress(1, value)
        case "checkpoint":
            await job.checkpoint(value.encode() if isinstance(value, str) else value)
        case "output":
            await job.send(value)
    await asyncio.sleep(0.01)


if __name__ == "__main__":
    logging.basicConfig(level=os.environ.get("LOG_LEVEL", "WARNING"), format="%(asctime)s %(levelname)s %(message)s")
    agent.run()
