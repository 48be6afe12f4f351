"""Tests a job's operations when nothing is sent, and no credit or acknowledgment arrives."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import itertools
import unittest
from collections.abc import AsyncIterator, Awaitable, Callable
from unittest import mock

from nodes import TIMEOUT
from orrery import Failure, Job
from orrery._agent import clock
from orrery._agent.calls import CallRegistry
from orrery._agent.executor import Executor
from orrery._agent.lease import LeaseTerms
from orrery._agent.pool import Pool, PoolConfig
from orrery._agent.worker.base import WorkerConfig
from orrery._agent.worker.handlers import Handler
from orrery._agent.worker.in_process import InProcessWorker


async def read_input(job: Job) -> None:
    async for _ in job.input():
        pass


OPERATIONS: dict[str, Callable[[Job], Awaitable[None]]] = {
    "send": lambda job: job.send(1),
    "send nothing": lambda job: job.send(None),
    "send an invalid value": lambda job: job.send(object()),
    "drain": lambda job: job.drain(),
    "checkpoint": lambda job: job.checkpoint(b"state"),
    "checkpoint too large": lambda job: job.checkpoint(bytes(1 << 20)),
    "input": read_input,
}
FAILING = {"send an invalid value", "checkpoint too large"}


@contextlib.asynccontextmanager
async def executor_for(handler: Callable[[Job], Awaitable[object]]) -> AsyncIterator[Executor]:
    worker = InProcessWorker(WorkerConfig({"t": Handler(handler, True)}, [], False, None))
    # The pool shares the worker's event loop here, so it cannot read during a blocking write.
    writer = concurrent.futures.ThreadPoolExecutor(1)
    setattr(worker, "send", functools.partial(writer.submit, worker.send))
    config = PoolConfig(TIMEOUT, 1, None, False, TIMEOUT, TIMEOUT)
    async with worker.serving():
        with contextlib.closing(Pool(worker.peer, {"t": True}, config)) as pool:
            executor = Executor(pool, 4, lambda: None, lambda: None)
            executor.lease.renew(LeaseTerms(3600, 1, 100), clock.now())
            executor.connected = executor.send_queue.connected = True
            yield executor


@contextlib.asynccontextmanager
async def running(kind: str) -> AsyncIterator[tuple[Job, Executor, CallRegistry]]:
    """Starts a handler that ignores cancellation until the block ends."""
    started, release = asyncio.Queue[Job](), asyncio.Event()

    async def handler(job: Job) -> None:
        started.put_nowait(job)
        while not release.is_set():
            with contextlib.suppress(asyncio.CancelledError):
                await release.wait()

    async with executor_for(handler) as executor:
        calls = CallRegistry(executor)
        if kind == "job":
            executor.handle_dispatch({"job": 1, "fence": 1, "type": "t"})
        else:
            calls.start({"call": 1, "type": "t", "credit": 1, "input": True, "fire_and_forget": kind != "call"})
        try:
            yield await started.get(), executor, calls
        finally:
            release.set()
            calls.handle_disconnect()
            assert await executor.changes.wait_until(lambda: calls.idle and not executor.running, TIMEOUT)


class UnresponsiveNodeTest(unittest.IsolatedAsyncioTestCase):
    async def test_operations_yield_to_the_event_loop(self) -> None:
        for name, operation in OPERATIONS.items():
            yielded = asyncio.Event()
            asyncio.get_running_loop().call_soon(yielded.set)
            with contextlib.suppress(Failure, ValueError):
                await operation(Job("t"))  # without an agent, no operation has anything to wait for
            self.assertTrue(yielded.is_set(), name)

    async def test_operations_of_a_stopped_handler_do_not_block(self) -> None:
        async def check(name: str, kind: str) -> None:
            async with running(kind) as (job, executor, calls):
                executor.cancel_all()
                calls.cancel_all()
                with self.assertRaises(asyncio.CancelledError):
                    await job._call("sleep", TIMEOUT)  # ends when the worker receives the stop message
                with self.assertRaises((Failure, ValueError) if name in FAILING else asyncio.CancelledError):
                    await OPERATIONS[name](job)

        cases = itertools.product(OPERATIONS, ["job", "call", "fire-and-forget call"])
        await asyncio.wait_for(asyncio.gather(*(check(*case) for case in cases)), TIMEOUT)

    async def test_stopping_ends_the_waits_of_other_tasks(self) -> None:
        for kind, names in ("job", ["send", "drain"]), ("call", ["send", "drain", "input"]):
            async with running(kind) as (job, executor, calls):
                await job.send(bytes(300_000))
                job.log("x" * 300_000)
                tasks = [asyncio.ensure_future(OPERATIONS[name](job)) for name in names]
                await round_trip(job)
                self.assertFalse(any(task.done() for task in tasks))
                executor.cancel_all()
                calls.cancel_all()
                await asyncio.wait(tasks, timeout=TIMEOUT)
                self.assertTrue(all(task.cancelled() for task in tasks), kind)

    async def test_abandoned_operations_queue_one_message(self) -> None:
        for kind, operation, message in ("job", "checkpoint", b'"checkpoint"'), ("call", "input", b'"credit"'):
            async with running(kind) as (job, executor, _):
                for _attempt in range(3):
                    task = asyncio.ensure_future(OPERATIONS[operation](job))
                    await round_trip(job)
                    task.cancel()
                self.assertEqual((executor.send_queue.next_frame() or b"").count(message), 1, kind)

    async def test_full_outbox_blocks_new_attempts(self) -> None:
        async def large(job: Job) -> bytes:
            return b"x" * 1000

        async with executor_for(large) as e:
            with mock.patch("orrery._agent.attempt_registry._MAX_OUTBOX_BYTES", 100_000):
                for job in range(1, 101):
                    e.handle_dispatch({"job": job, "fence": 1, "type": "t"})
                await e.changes.wait_until(lambda: e.attempts.outbox_full and not e.running, TIMEOUT)
                lists = e.attempt_lists()
                self.assertGreater(min(len(lists["outbox"]), len(lists["assigned"])), 40)
                for ref in lists["outbox"]:
                    e.handle_result_ack({**ref, "accepted": True})
                await e.changes.wait_until(lambda: not e.queue and not e.running, TIMEOUT)
                self.assertEqual(len(e.attempt_lists()["outbox"]), len(lists["assigned"]))


async def round_trip(job: Job) -> None:
    """Starts pending tasks, and waits until both sides have handled all earlier messages."""
    await asyncio.sleep(0)
    await job._call("sleep", 0)
