"""An agent with handlers that block, crash, fork and use steps."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import fcntl
import json
import logging
import multiprocessing
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import anyio.to_thread
import orrery

DIRECTORY, ID = Path(os.environ["SCENARIO_DIRECTORY"]), os.environ["ORRERY_AGENT_ID"]
FOREVER = 300
options: Any = {"slots": 4, **json.loads(os.environ["SCENARIO_OPTIONS"])}
agent = orrery.Agent(os.environ["ORRERY_ADDR"], id=ID, queues=[ID], **options)
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def record(event: str) -> str:
    with open(DIRECTORY / "events", "a") as events:
        events.write(event + "\n")
    return event


def released() -> bool:
    return (DIRECTORY / "release").exists()


@contextlib.contextmanager
def locked(descendant: bool = False) -> Iterator[None]:
    with open(DIRECTORY / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)
        if descendant:  # an orphan, which on Linux also leaves the worker's process group
            subprocess.run(f"sleep {FOREVER} &", shell=True, stdout=lock, start_new_session=sys.platform == "linux")
        try:
            record("started")
            yield
        finally:
            record("cleaned up")


def sleep() -> None:
    with locked():
        while not released():
            time.sleep(0.02)


def hold_gil() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    with locked(descendant=True):
        ctypes.PyDLL(None).sleep(FOREVER)


def with_descendant(function: Callable[[], object]) -> None:
    with locked(descendant=True):
        function()


def fork() -> list[Any]:
    threads = threading.active_count()
    if (child := os.fork()) == 0:
        sys.exit(3)
    process = multiprocessing.get_context("fork").Process(target=time.sleep, args=[FOREVER])
    process.start()
    process.terminate()
    process.join()
    with multiprocessing.get_context("fork").Pool(2) as pool:
        return [threads, os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), process.exitcode, pool.map(abs, [-1])]


def fail_when_started() -> None:
    while not (DIRECTORY / "events").read_text().endswith("started\n"):
        time.sleep(0.02)
    raise ValueError(record("failed"))


def abandon_thread() -> None:
    shared["threads"].submit(sleep)
    fail_when_started()


def abandon_raw_thread() -> None:
    threading.Thread(target=sleep).start()
    fail_when_started()


def abandon_process(method: Any) -> None:
    context: Any = multiprocessing.get_context(method)
    context.Process(target=sleep).start()
    fail_when_started()


shared: dict[str, Any] = {}

ACTIONS: dict[str, Callable[[], Any]] = {
    "pid": os.getpid,
    "supervisor": os.getppid,
    "sleep": sleep,
    "hold_gil": hold_gil,
    "fork": fork,
    "segfault": lambda: with_descendant(lambda: ctypes.string_at(0)),
    "exit": lambda: with_descendant(lambda: os._exit(7)),
    "raise": lambda: with_descendant(lambda: 1 / 0),
    "log": lambda: logging.getLogger("shop").info("order %d", 7),
    "abandon_thread": abandon_thread,
    "abandon_raw_thread": abandon_raw_thread,
    "abandon_spawn": lambda: abandon_process("spawn"),
    "abandon_forkserver": lambda: abandon_process("forkserver"),
    "fail_in_pool": lambda: shared["processes"].submit(int, "x").result(),
    "fail_in_command": lambda: subprocess.run("false", check=True),
    "drain": agent.drain,
}


@agent.on_worker_start
def start() -> None:
    if (DIRECTORY / "broken").exists():
        raise OSError("no database")
    if (DIRECTORY / "hang").exists():
        (DIRECTORY / "hang").unlink()
        time.sleep(FOREVER)
    if (DIRECTORY / "threads").exists():
        shared["threads"] = ThreadPoolExecutor(1)
        shared["threads"].submit(int).result()
    if (DIRECTORY / "processes").exists():
        shared["processes"] = ProcessPoolExecutor(1, multiprocessing.get_context("fork"))
        shared["server"] = subprocess.Popen(["sleep", str(FOREVER)])
    record("worker")


@agent.handler("sync")
def run_sync(job: orrery.BlockingJob) -> Any:
    return ACTIONS[job.payload]()


@agent.handler("async")
async def run_async(job: orrery.Job) -> Any:
    return ACTIONS[job.payload]()


@agent.handler("thread")
async def run_in_thread(job: orrery.Job) -> Any:
    return await asyncio.to_thread(ACTIONS[job.payload])


@agent.handler("anyio")
async def run_in_anyio_thread(job: orrery.Job) -> Any:
    return await anyio.to_thread.run_sync(ACTIONS[job.payload])


async def file_created(name: str) -> None:
    while not (DIRECTORY / name).exists():
        await asyncio.sleep(0.02)


async def query() -> None:
    """Uses a client that starts its background task on first use."""

    async def serve() -> None:
        with locked():
            while True:
                await shared["requests"].get()
                shared["requests"].task_done()

    if "requests" not in shared:
        shared["requests"], shared["reader"] = asyncio.Queue(), asyncio.create_task(serve())
    shared["requests"].put_nowait(None)
    await shared["requests"].join()


@agent.handler("client.create")
async def create_client(job: orrery.Job) -> None:
    await query()
    if job.payload == "suspend":
        await job.durable_sleep("pause", FOREVER)
    decline()


@agent.handler("client.use")
async def use_client(job: orrery.Job) -> None:
    await neighbor(job)
    await query()


@agent.handler("detach")
async def detach(job: orrery.Job) -> None:
    async def later() -> None:
        await file_created("detached")
        ACTIONS[job.payload]()

    shared["detached"] = asyncio.create_task(later())


@agent.handler("neighbor")
async def neighbor(job: orrery.Job) -> int:
    record("neighbor")
    await file_created("release")
    return os.getpid()


@agent.handler("busy")
async def busy(job: orrery.Job) -> None:
    try:
        record("started")
        while True:
            await job.drain()
    finally:
        await asyncio.sleep(0.01)
        record("cleaned up")


@agent.handler("gather")
async def gather(job: orrery.Job) -> None:
    async def sibling() -> None:
        with locked():
            await file_created("sibling")

    await asyncio.gather(sibling(), asyncio.to_thread(decline))


def decline() -> None:
    raise ValueError(record("declined"))


@agent.handler("order.sync")
def order_sync(job: orrery.BlockingJob) -> Any:
    with contextlib.suppress(orrery.StepError):
        job.step(orrery.Step("card", max_attempts=1), decline)
    invoice = job.step("invoice", record, "invoiced")
    job.durable_sleep("pause", 0.01)
    return [invoice, job.wait_for("packing", "packed")]


@agent.handler("order.async")
async def order_async(job: orrery.Job) -> Any:
    with contextlib.suppress(orrery.StepError):
        await job.step(orrery.Step("card", max_attempts=1), decline)
    invoice = await job.step("invoice", asyncio.to_thread, record, "invoiced")
    await job.durable_sleep("pause", 0.01)
    return [invoice, await job.wait_for("packing", "packed")]


@agent.handler("duplicate")
def duplicate(job: orrery.BlockingJob) -> None:
    for _ in range(2):
        with contextlib.suppress(BaseException):
            job.step("same", int)


@agent.on_desired_state
async def apply(desired: dict[str, Any]) -> dict[str, Any]:
    return desired


@agent.handler("report")
def report(job: orrery.BlockingJob) -> Any:
    agent.report(job.payload)
    return job.desired_state()


if __name__ == "__main__":
    agent.run()
