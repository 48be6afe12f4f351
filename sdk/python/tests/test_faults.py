"""Kills agents and nodes, and checks the effect on jobs."""

from __future__ import annotations

import asyncio
import signal
import time
import unittest
from collections.abc import Callable
from typing import NamedTuple

import orrery
from nodes import TIMEOUT, Cluster, AgentProcess
from orrery import Submission


class Entry(NamedTuple):
    """One line of the event log that the handler in worker.py writes."""

    at: float
    job: int
    fence: int
    agent: str
    event: str


class FaultTest(unittest.IsolatedAsyncioTestCase):
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.close)

    async def asyncSetUp(self) -> None:
        self.client = orrery.AsyncClient(self.cluster.addresses)
        self.addCleanup(self.client.close)
        self.event_log = self.cluster.directory / self.id()
        self.event_log.touch()

    def agent(self, id: str, slots: int = 1, addresses: list[str] | None = None) -> AgentProcess:
        program = AgentProcess(
            addresses or self.cluster.addresses, id, slots=slots, ORRERY_TEST_EVENT_LOG=str(self.event_log)
        )
        self.addCleanup(program.close)
        return program

    def entries(self) -> list[Entry]:
        split = (line.split() for line in self.event_log.read_text().splitlines())
        return [Entry(float(at), int(job), int(fence), agent, event) for at, job, fence, agent, event in split]

    async def until(self, condition: Callable[[list[Entry]], bool]) -> list[Entry]:
        """Waits until the event log satisfies condition."""
        end = time.monotonic() + TIMEOUT
        while not condition(entries := self.entries()):
            self.assertLess(time.monotonic(), end, f"timed out waiting for the condition; events: {entries}")
            await asyncio.sleep(0.02)
        return entries

    async def test_exit_in_child_task_fails_only_the_attempt(self) -> None:
        self.agent("exiting")
        for payload, kind in ("exit", "SystemExit"), ("interrupt", "KeyboardInterrupt"):
            submission = Submission("test.exit", payload, max_attempts=1, lease=20)
            job = await asyncio.wait_for(self.client.run(submission), TIMEOUT)
            assert job.error
            self.assertEqual(job.error["kind"], kind)

    def assert_no_concurrent_attempts(self, job: int) -> None:
        spans: dict[int, tuple[float, float]] = {}
        for e in self.entries():
            if e.job == job:
                begin, _ = spans.get(e.fence, (e.at, e.at))
                spans[e.fence] = (begin, e.at)
        ordered = sorted(spans.values())
        for (_, end), (begin, _) in zip(ordered, ordered[1:]):
            self.assertLess(end, begin, f"attempts of job {job} overlapped: {spans}")

    async def test_killed_agents_job_is_reassigned(self) -> None:
        first = self.agent("killed")
        # With the cluster's lease, a delay of one second could also cost the second agent its attempt.
        job = await self.client.submit(Submission("test.work", {"seconds": 1.5}, lease=3))
        await self.until(lambda entries: any(e.event == "work" for e in entries))
        self.agent("heir")
        first.signal(signal.SIGKILL)
        ended = await self.client.wait(job.id)
        self.assertEqual((ended.state, ended.result), ("completed", "heir"))
        self.assertEqual(ended.lost, 1)
        self.assertEqual(ended.failures, 0)
        self.assert_no_concurrent_attempts(job.id)

    async def test_suspended_agent_stops_after_lease_expires(self) -> None:
        first = self.agent("stopped")
        job = await self.client.submit(Submission("test.work", {"seconds": 5}, lease=3))
        await self.until(lambda entries: any(e.event == "work" for e in entries))
        first.signal(signal.SIGSTOP)
        self.agent("successor")
        await self.until(lambda entries: any(e.agent == "successor" and e.event == "work" for e in entries))
        first.signal(signal.SIGCONT)
        ended = await self.client.wait(job.id)
        self.assertEqual((ended.state, ended.result), ("completed", "successor"))
        self.assert_no_concurrent_attempts(job.id)

    async def test_job_survives_node_failure(self) -> None:
        # Give the agent only the first node's address. The agent learns the other nodes' addresses
        # from that node.
        self.agent("steady", addresses=self.cluster.addresses[:1])
        # The long per-job lease lets the job survive a slow election on a busy machine.
        job = await self.client.submit(Submission("test.work", {"seconds": 3}, lease=60))
        await self.until(lambda entries: any(e.event == "work" for e in entries))
        self.cluster.kill(0)
        self.addCleanup(self.cluster.start, 0)
        ended = await self.client.wait(job.id)
        self.assertEqual((ended.state, ended.result), ("completed", "steady"))
        self.assertEqual(len(ended.attempts), 1, "the job was restarted")

    async def test_drain_finishes_running_jobs_and_returns_queued_jobs(self) -> None:
        first = self.agent("leaving")
        release = self.cluster.directory / "release"
        payload = {"seconds": 0.1, "until": str(release)}
        jobs = [await self.client.submit(Submission("test.work", payload, lease=60)) for _ in range(3)]
        await self.until(lambda entries: any(e.event == "work" for e in entries))
        first.signal(signal.SIGTERM)
        await self.until(lambda _: self.cluster.request("GET", "/v1/agents/leaving")["status"] == "draining")
        release.touch()
        self.assertEqual(first.wait(), 0)
        finished = [e.job for e in self.entries() if e.event == "end"]
        self.assertEqual(len(finished), 1)
        self.assertEqual((await self.client.wait(finished[0], timeout=TIMEOUT)).result, "leaving")
        self.agent("staying")
        for job in jobs:
            ended = await self.client.wait(job.id)
            self.assertEqual((ended.state, ended.lost, ended.failures), ("completed", 0, 0))

    async def test_no_lost_or_overlapping_jobs_when_agent_and_node_die(self) -> None:
        agents = [self.agent(f"crowd-{n}", slots=4) for n in range(2)]
        batch = await self.client.create_batch([Submission("test.work", {"seconds": 0.2}) for _ in range(60)])
        await self.until(lambda entries: sum(e.event == "end" for e in entries) >= 8)
        agents[0].signal(signal.SIGKILL)
        self.agent("crowd-2", slots=4)
        await self.until(lambda entries: sum(e.event == "end" for e in entries) >= 20)
        self.cluster.kill(1)
        self.addCleanup(self.cluster.start, 1)
        ended = await self.client.wait_batch(batch.id)
        self.assertEqual((ended.state, ended.progress.total, ended.progress.ended), ("succeeded", 60, 60))
        for id in batch.job_ids:
            self.assert_no_concurrent_attempts(id)

    async def test_calls_work_without_quorum(self) -> None:
        cluster = Cluster(3)
        self.addCleanup(cluster.close)
        cluster.request(
            "PATCH", "/v1/settings", {"lease": "9s"}
        )  # a long lease, so that the agent does not reconnect on a slow machine
        client = orrery.AsyncClient(cluster.addresses[:1])
        self.addCleanup(client.close)
        self.agent("stays", addresses=cluster.addresses[:1])
        await client.wait((await client.submit("test.work", {"seconds": 0})).id)
        cluster.kill(1)
        cluster.kill(2)
        await asyncio.sleep(8)  # longer than two heartbeat intervals
        self.assertEqual(await client.invoke("test.work", {"seconds": 0}, agent="stays"), "stays")


if __name__ == "__main__":
    unittest.main()
