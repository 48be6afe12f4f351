"""Tests in-process agents against a real node."""

from __future__ import annotations

import asyncio
import logging
import threading
import time
import unittest
from typing import Any

import orrery
from nodes import TIMEOUT, Cluster
from orrery import Failure, StopReason, Submission


class AgentTest(unittest.IsolatedAsyncioTestCase):
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)

    async def asyncSetUp(self) -> None:
        self.cluster.request("PATCH", "/v1/settings", {"lease": "30s"})  # a busy machine can miss a short lease
        self.client = orrery.AsyncClient(self.cluster.addresses)
        self.addCleanup(self.client.close)
        # Give each test its own queue, so that it never receives another test's jobs.
        self.queue = self.id().rsplit(".", 1)[1]
        self.agent = orrery.Agent(self.cluster.addresses, id=self.queue, queues=[self.queue], slots=4)

    async def start_agent(self) -> None:
        self._serving = asyncio.create_task(self.agent.serve(signals=False))
        self.addAsyncCleanup(self.stop_agent)

    async def stop_agent(self) -> None:
        self.agent.drain()
        await asyncio.wait_for(self._serving, TIMEOUT)

    async def submit(self, type: str, payload: Any = None, **policies: Any) -> orrery.JobRecord:
        return await self.client.submit(Submission(type, payload, queue=self.queue, **policies))

    async def run_job(self, type: str, payload: Any = None, **policies: Any) -> orrery.JobRecord:
        return await asyncio.wait_for(self.client.run(Submission(type, payload, queue=self.queue, **policies)), TIMEOUT)

    async def test_return_value_becomes_result(self) -> None:
        values = [None, 0, False, "", "grüße", [1, {"a": None}], 2**53, b"\x00\xff", b""]

        @self.agent.handler("value")
        async def value(job: orrery.Job) -> Any:
            return values[job.payload]

        await self.start_agent()
        for n, want in enumerate(values):
            with self.subTest(want):
                self.assertEqual((await self.run_job("value", n)).result, want or (want if want != b"" else None))

    async def test_unencodable_results_are_discarded(self) -> None:
        deep: list[Any] = []
        for _ in range(70):
            deep = [deep]
        cyclic: list[Any] = []
        cyclic.append(cyclic)
        values = [deep, cyclic, {1, 2}, float("nan"), "\ud800", "x" * (1 << 20)]

        @self.agent.handler("value")
        async def value(job: orrery.Job) -> Any:
            return values[job.payload]

        @self.agent.handler("unfinished")
        async def unfinished(job: orrery.Job) -> Any:
            return [asyncio.sleep(0)] if job.payload else ValueError()

        await self.start_agent()
        for n in range(len(values)):
            with self.subTest(n):
                job = await self.run_job("value", n)
                self.assertEqual((job.state, job.result_discarded, len(job.attempts)), ("completed", True, 1))
                with self.assertRaisesRegex(orrery.NotFound, "result was discarded: the result"):
                    _ = job.result
        for n in 0, 1:
            job = await self.run_job("unfinished", n)
            assert job.error
            self.assertEqual((job.state, job.error.kind, job.failures), ("failed", "bad_result", 1))

    async def test_failures_include_handler_details(self) -> None:
        @self.agent.handler("fail")
        async def fail(job: orrery.Job) -> None:
            if job.payload == "exit":
                raise SystemExit(3)
            if job.payload == "bug":
                raise KeyError("customer")
            raise Failure("550 no such user", kind="smtp", permanent=True, exit_code=7, http_status=404)

        await self.start_agent()
        error = (await self.run_job("fail")).error
        self.assertEqual(
            error and error.to_json(),
            {"kind": "smtp", "message": "550 no such user", "permanent": True, "exit_code": 7, "http_status": 404}
            | {"base_kinds": ["Failure", "Exception", "BaseException"]},
        )
        bug = (await self.run_job("fail", "bug", max_attempts=1)).error
        assert bug
        self.assertEqual((bug["kind"], bug["message"]), ("KeyError", "'customer'"))
        self.assertIn('raise KeyError("customer")', bug["stack"])
        exited = (await self.run_job("fail", "exit", max_attempts=1)).error
        assert exited
        self.assertEqual(exited["message"], "the handler called sys.exit(3)")

    async def test_retry_receives_last_checkpoint(self) -> None:
        @self.agent.handler("import")
        async def rows(job: orrery.Job) -> Any:
            if job.last_checkpoint is None:
                await job.checkpoint(b"row 1")
                await job.checkpoint(b"row 5000")
                raise Failure("the connection broke", retry_after=0)
            if job.snoozed == 0:
                raise orrery.Snooze(0, "not yet")
            return [job.attempt, job.snoozed, job.last_checkpoint.decode()]

        await self.start_agent()
        job = await self.run_job("import")
        self.assertEqual(job.result, [3, 1, "row 5000"])
        self.assertEqual([a["outcome"] for a in job.attempts], ["failed", "snoozed", "completed"])

    async def test_blocking_handlers_run_concurrently(self) -> None:
        barrier = threading.Barrier(4)

        @self.agent.handler("meet")
        def meet(job: orrery.BlockingJob) -> int:
            job.checkpoint(b"here")
            return barrier.wait(TIMEOUT)

        await self.start_agent()
        jobs = await asyncio.gather(*(self.run_job("meet") for _ in range(4)))
        self.assertEqual(sorted(job.result for job in jobs), [0, 1, 2, 3])

    async def test_cancellation_and_timeout_stop_handlers(self) -> None:
        reasons: list[Any] = []
        started = asyncio.Queue[None]()
        loop = asyncio.get_running_loop()

        @self.agent.handler("coroutine")
        async def coroutine(job: orrery.Job) -> None:
            started.put_nowait(None)
            try:
                await asyncio.sleep(1000)
            finally:
                reasons.append(job.stopping)

        @self.agent.handler("function")
        def function(job: orrery.BlockingJob) -> None:
            loop.call_soon_threadsafe(started.put_nowait, None)
            try:
                job.sleep(1000)
            finally:
                reasons.append(job.stopping)

        await self.start_agent()
        for type in ("coroutine", "function"):
            job = await self.submit(type)
            await started.get()
            await self.client.cancel(job.id, "not needed")
            ended = await self.client.wait(job.id)
            assert ended.error
            self.assertEqual((ended.state, ended.error["message"]), ("cancelled", "the job was cancelled: not needed"))
        # The timeout includes the handler's start, which a busy machine can delay.
        late = [self.run_job(type, timeout=2, max_attempts=1) for type in ("coroutine", "function")]
        self.assertEqual([job.state for job in await asyncio.gather(*late)], ["timed_out"] * 2)
        self.assertEqual(reasons, [StopReason.CANCELLED] * 2 + [StopReason.TIMEOUT] * 2)

    async def test_blocked_event_loop_keeps_lease(self) -> None:
        @self.agent.handler("block")
        async def block(job: orrery.Job) -> int:
            time.sleep(5)  # longer than the lease
            return job.attempt

        self.cluster.request("PATCH", "/v1/settings", {"lease": "4s"})
        # Submit first. The client shares the event loop, so the handler could delay it past its deadline.
        submitted = await self.submit("block")
        await self.start_agent()
        job = await self.client.wait(submitted.id, timeout=TIMEOUT)
        self.assertEqual((job.result, job.lost), (1, 0))

    async def test_blocked_event_loop_does_not_cause_a_burst_of_rate_limited_jobs(self) -> None:
        @self.agent.handler("limited")
        async def limited(job: orrery.Job) -> None:
            if job.payload == "block":
                time.sleep(2)  # the second job is dispatched meanwhile, and misses its start deadline

        rate = [{"key": self.queue, "n": 2, "per": "1s"}]
        await self.submit("limited", "block", rate=rate)
        second = await self.submit("limited", rate=rate, max_attempts=1)
        await self.start_agent()
        job = await asyncio.wait_for(self.client.wait(second.id), TIMEOUT)
        outcomes = [attempt["outcome"] for attempt in job.attempts]
        self.assertEqual((outcomes[0], outcomes[-1]), ("revoked", "completed"))

    async def test_logs_are_complete_before_result(self) -> None:
        count = 20_000
        asyncio.get_running_loop().set_debug(False)  # debug mode records a stack trace for each line

        @self.agent.handler("talk")
        async def talk(job: orrery.Job) -> None:
            for n in range(count):
                job.log(f"{n}")
                await job.drain()
            job.log("x" * (40 << 10) + "\nlast ü\ud800", "stderr")

        await self.start_agent()
        job = await self.run_job("talk")
        lines = await self.client.logs(job.id)
        self.assertEqual([line["seq"] for line in lines], list(range(1, count + 4)))
        self.assertEqual([line["text"] for line in lines[:3]], ["0", "1", "2"])
        self.assertEqual(
            [(line["level"], len(line["text"]), line.continued or None) for line in lines[-3:]],
            [("stderr", 32 << 10, True), ("stderr", 8 << 10, None), ("stderr", 7, None)],
        )

    async def test_log_handler_writes_to_job_log(self) -> None:
        log = logging.getLogger("program")
        log.setLevel(logging.INFO)
        log.propagate = False
        log.addHandler(orrery.LogHandler())

        @self.agent.handler("quiet")
        def quiet(_: orrery.BlockingJob) -> None:
            log.warning("the disk is nearly %s", "full")

        await self.start_agent()
        lines = await self.client.logs((await self.run_job("quiet")).id)
        self.assertEqual([(line["level"], line["text"]) for line in lines], [("warn", "the disk is nearly full")])

    async def test_middleware_wraps_handlers_in_order(self) -> None:
        order = []

        @self.agent.middleware
        async def outer(job: orrery.Job, handler: Any) -> Any:
            order.append("outer")
            return [await handler(job)]

        @self.agent.middleware
        async def inner(job: orrery.Job, handler: Any) -> Any:
            order.append("inner")
            return {"inner": await handler(job)}

        @self.agent.handler("wrapped")
        def wrapped(job: orrery.BlockingJob) -> Any:
            return job.payload

        await self.start_agent()
        self.assertEqual((await self.run_job("wrapped", 7)).result, [{"inner": 7}])
        self.assertEqual(order, ["outer", "inner"])

    async def test_calls_stream_their_response(self) -> None:
        @self.agent.handler("tokens")
        async def tokens(job: orrery.Job) -> Any:
            job.log("thinking")
            for n in range(job.payload):
                yield {"token": n}
            yield b"\x00"

        @self.agent.handler("double")
        def double(job: orrery.BlockingJob) -> Any:
            return job.payload * 2

        @self.agent.handler("download")
        def download(job: orrery.BlockingJob) -> Any:
            yield from (b"a", b"bc")

        await self.start_agent()
        while not self.agent.connected:
            await asyncio.sleep(0.01)
        parts = [part async for part in self.client.call("tokens", 3, agent=self.agent.id)]
        self.assertEqual(
            [part.data for part in parts if part.data], [{"token": 0}, {"token": 1}, {"token": 2}, b"\x00"]
        )
        self.assertEqual([part.line["text"] for part in parts if part.line], ["thinking"])
        self.assertEqual(await self.client.invoke("double", 21, agent=self.agent.id), 42)
        self.assertEqual(await self.client.invoke("download", agent=self.agent.id), b"abc")
        with self.assertRaisesRegex(orrery.CallFailed, "TypeError"):
            await self.client.invoke("double", {}, agent=self.agent.id)

    async def test_job_output_streams_beyond_initial_credit(self) -> None:
        sent = [{"row": 1}, *(bytes([n]) * 100_000 for n in range(7))]

        @self.agent.handler("dump")
        def dump(job: orrery.BlockingJob) -> Any:
            yield from sent

        await self.start_agent()
        job = await self.submit("dump")
        parts = [part async for part in self.client.watch(job.id)]
        self.assertEqual([part.data for part in parts if part.data], sent)
        self.assertEqual([part.end.state for part in parts if part.end], ["completed"])

    async def test_completed_step_keeps_its_output(self) -> None:
        @self.agent.handler("chat")
        def chat(job: orrery.BlockingJob) -> None:
            job.step("greet", lambda: job.send(b"hello"))
            job.send(b"draft")

        await self.start_agent()
        job = await self.run_job("chat")
        self.assertEqual([(at.output_kept, at.output_size) for at in job.attempts or ()], [(5, 10)])

    async def test_call_backpressure_and_cancellation(self) -> None:
        sent, ended = 0, asyncio.Event()

        @self.agent.handler("endless")
        async def endless(job: orrery.Job) -> None:
            nonlocal sent
            try:
                while True:
                    await job.send("x" * 10_000)
                    sent += 1
            finally:
                ended.set()

        await self.start_agent()
        while not self.agent.connected:
            await asyncio.sleep(0.01)
        parts = self.client.call("endless", agent=self.agent.id)
        for _ in range(5):
            await parts.__anext__()
        while True:  # wait until backpressure blocks the handler
            before = sent
            await asyncio.sleep(0.3)
            if sent == before:
                break
        self.assertLess(sent, 5000, "the handler kept sending although the caller stopped reading")
        await parts.aclose()
        await asyncio.wait_for(ended.wait(), TIMEOUT)

    async def test_reports_generated_id_and_system(self) -> None:
        self.agent = orrery.Agent(self.cluster.addresses, queues=[self.queue], slots=1)

        @self.agent.handler("noop")
        async def noop(job: orrery.Job) -> None: ...

        await self.start_agent()
        await self.run_job("noop")
        row = await self.client.request("GET", f"/v1/agents/{self.agent.id}")
        self.assertTrue(row["generated_id"])
        self.assertRegex(row["system"], r"^\w+/\w+$")

    async def test_invalid_hello_raises_rejected_error(self) -> None:
        @self.agent.handler("a type with spaces")
        async def handler(job: orrery.Job) -> None: ...

        with self.assertRaises(orrery.RejectedError) as rejected:
            await self.agent.serve(signals=False)
        self.assertEqual(rejected.exception.code, "invalid_hello")


if __name__ == "__main__":
    unittest.main()
