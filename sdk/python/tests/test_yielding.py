"""Tests that everything a handler can await yields to the event loop and stops with the handler."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import unittest
from collections.abc import Awaitable, Callable

from orrery import Failure, Job, StopReason
from orrery._agent import clock
from orrery._agent.calls import CallRegistry
from orrery._agent.executor import Executor
from orrery._agent.lease import LeaseTerms
from orrery._agent.runner import HandlerRunner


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


class YieldingTest(unittest.IsolatedAsyncioTestCase):
    async def test_every_operation_in_every_state(self) -> None:
        kinds = "job", "call", "fire-and-forget call"
        states = "connected", "disconnected", "cancelled", "returned"
        await asyncio.gather(*(self.check(*case) for case in itertools.product(OPERATIONS, kinds, states)))

    async def check(self, operation: str, kind: str, state: str) -> None:
        """Runs an operation in a task other than the handler's, which the SDK does not cancel."""
        loop = asyncio.get_running_loop()
        started: asyncio.Future[Job] = loop.create_future()
        release, returned = asyncio.Event(), asyncio.Event()

        async def handler(job: Job) -> None:
            started.set_result(job)
            while not release.is_set():
                with contextlib.suppress(asyncio.CancelledError):
                    await release.wait()
            returned.set()

        runner = HandlerRunner(loop)
        executor = Executor({"t": handler}, 1, runner, lambda: None, lambda: None)
        calls = CallRegistry(executor, {"t": handler}, runner)
        executor.lease.renew(LeaseTerms.from_welcome({"lease_ms": 3_600_000, "margin_ms": 1}), clock.now())
        executor.connected = executor.send_queue.connected = True
        if kind == "job":
            executor.handle_dispatch({"job": 1, "fence": 1, "type": "t"})
        else:
            calls.start({"call": 1, "type": "t", "credit": 1 << 20, "fire_and_forget": kind != "call"})
        job = await started
        if state == "disconnected":
            executor.handle_disconnect()
            calls.handle_disconnect()
        elif state == "cancelled":
            executor.handle_cancel({"job": 1, "fence": 1})
            calls.handle_cancel_call({"call": 1})
        elif state == "returned":
            release.set()
            await returned.wait()
        await asyncio.sleep(0)  # deliver the cancellation

        yielded = asyncio.Event()
        loop.call_soon(yielded.set)
        loop.call_soon(executor.handle_checkpoint_ack, {"job": 1, "fence": 1, "seq": 1})
        error = None
        try:
            await OPERATIONS[operation](job)
        except (asyncio.CancelledError, ConnectionError, Failure, ValueError) as exc:
            error = exc
        release.set()
        with self.subTest(operation=operation, kind=kind, state=state):
            self.assertTrue(yielded.is_set())
            if state == "cancelled":
                self.assertIs(job.stopping, StopReason.CANCELLED)
                self.assertIsInstance(error, (Failure, ValueError) if operation in FAILING else asyncio.CancelledError)
            elif state == "connected":
                self.assertEqual(error is not None, operation in FAILING)


class UnresponsiveNodeTest(unittest.IsolatedAsyncioTestCase):
    """Nothing takes frames from the send queue, and no credit or acknowledgment arrives."""

    async def start(self, kind: str) -> Job:
        started: asyncio.Future[Job] = asyncio.get_running_loop().create_future()
        release = asyncio.Event()
        self.addCleanup(release.set)

        async def handler(job: Job) -> None:
            started.set_result(job)
            with contextlib.suppress(asyncio.CancelledError):
                await release.wait()
            await release.wait()

        runner = HandlerRunner(asyncio.get_running_loop())
        self.executor = executor = Executor({"t": handler}, 1, runner, lambda: None, lambda: None)
        self.calls = CallRegistry(executor, {"t": handler}, runner)
        executor.lease.renew(LeaseTerms.from_welcome({"lease_ms": 3_600_000, "margin_ms": 1}), clock.now())
        executor.connected = executor.send_queue.connected = True
        if kind == "job":
            executor.handle_dispatch({"job": 1, "fence": 1, "type": "t"})
        else:
            self.calls.start({"call": 1, "type": "t", "credit": 1, "input": True})
        return await started

    async def settle(self) -> None:
        for _ in range(10):
            await asyncio.sleep(0)

    async def test_stopping_ends_the_waits_of_other_tasks(self) -> None:
        for kind in "job", "call":
            job = await self.start(kind)
            await job.send(bytes(300_000))
            job.log("x" * 300_000)
            names = ["send", "drain"] + (["input"] if job.is_call else [])
            tasks = [asyncio.ensure_future(OPERATIONS[name](job)) for name in names]
            await self.settle()
            self.assertFalse(any(task.done() for task in tasks))
            self.executor.cancel_all()
            self.calls.cancel_all()
            await self.settle()
            tasks += [asyncio.ensure_future(OPERATIONS[name](job)) for name in names]
            await self.settle()
            self.assertEqual([task.cancelled() for task in tasks], [True] * len(tasks), kind)

    async def test_abandoned_operations_queue_one_message(self) -> None:
        for kind, operation, message in ("job", "checkpoint", b'"checkpoint"'), ("call", "input", b'"credit"'):
            job = await self.start(kind)
            for _ in range(3):
                task = asyncio.ensure_future(OPERATIONS[operation](job))
                await self.settle()
                task.cancel()
                await self.settle()
            self.assertEqual((self.executor.send_queue.next_frame() or b"").count(message), 1, kind)
