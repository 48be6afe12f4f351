"""Tests the example agents against a real node."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
import time
import unittest
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from typing import Any

import orrery
import pytest
from nodes import TIMEOUT, ROOT, Cluster, AgentProcess, binary
from orrery import Submission
from scenarios import until


class ExamplesTest(unittest.IsolatedAsyncioTestCase):
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)

    async def asyncSetUp(self) -> None:
        self.client = orrery.AsyncClient(self.cluster.addresses)
        self.addCleanup(self.client.close)

    async def start_example(self, example: str, **extra_env: str) -> AgentProcess:
        """Starts an example and waits until its agent is ready."""
        program = AgentProcess(
            self.cluster.addresses, example, str(ROOT / "examples" / example / "agent.py"), slots=2, **extra_env
        )
        self.addCleanup(program.close)
        await self.agent(example, lambda agent: agent["status"] == "ready")
        return program

    async def agent(self, id: str, condition: Any) -> Any:
        end = time.monotonic() + TIMEOUT
        while True:
            for agent in (await self.client.request("GET", "/v1/agents"))["agents"]:
                if agent["id"] == id and condition(agent):
                    return agent
            self.assertLess(time.monotonic(), end)
            await asyncio.sleep(0.05)

    async def test_dependency_free_agent(self) -> None:
        program = await self.start_example("python-agent")
        jobs = [Submission("echo", {"n": n, "text": "ü" * n}) for n in range(300)]
        batch = await self.client.create_batch([*jobs, Submission("echo", "x" * 100_000)])
        self.assertEqual((await self.client.wait_batch(batch.id)).state, "succeeded")
        last = await self.client.get(batch.job_ids[-1])
        self.assertEqual(last.result, last.payload)
        long = await self.client.submit(Submission("sleep", {"s": 2}, lease=60))
        # A draining agent rejects a job that has not started. The agent reports the start after one second.
        until(lambda: self.cluster.request("GET", f"/v1/jobs/{long.id}")["state"] not in ("pending", "dispatched"))
        program.signal(signal.SIGTERM)
        self.assertEqual(program.wait(), 0)
        self.assertEqual((await self.client.get(long.id)).state, "completed")
        await self.agent("python-agent", lambda agent: agent["status"] == "left")

    async def test_inference_streams_tokens(self) -> None:
        directory = self.cluster.directory
        smi = directory / "nvidia-smi"
        smi.write_text("#!/bin/sh\necho 80, 10000, 40000\necho 40, 30000, 40000\n")
        smi.chmod(0o755)
        await self.start_example("python-gpu", PATH=f"{directory}:{os.environ['PATH']}")
        parts = [part async for part in self.client.call("llm.generate", {"prompt": "Why is the sky blue?"})]
        self.assertEqual([part.data for part in parts if part.data], ["Why", " is", " the", " sky", " blue?"])
        job = await self.client.run("llm.generate", {"prompt": "To be or not to be", "max_tokens": 4})
        self.assertEqual((job.result["text"], job.result["tokens"]), ("To be or not", 4))
        agent = await self.agent("python-gpu", lambda agent: agent["load"].get("gauges"))
        self.assertEqual(agent["load"]["gauges"], {"gpu_utilization": 60, "gpu_memory": 50})


def test_gpu_demo_resumes_training_and_shares_no_device(tmp_path: Path) -> None:
    usage = tmp_path / "usage"
    env = {"ORRERY_BINARY": binary(), "PYTHONPATH": os.pathsep.join(sys.path), "GPU_USAGE_LOG": str(usage)}
    demo = [sys.executable, str(ROOT / "examples" / "python-gpu" / "demo.py")]
    response, killed, *jobs = subprocess.check_output(demo, env={**os.environ, **env}, text=True).splitlines()

    assert response == "gpu-2: Why is the sky blue?"
    assert killed.endswith("which was running job 1")
    assert jobs[0].startswith("job 1: trained with gpu=4, resumed after epoch ")
    assert [job.partition("gpu=")[2][0] for job in jobs] == ["4", "1", "2", "1", "4", "2"]

    spans: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    widths = {}
    for use in map(json.loads, usage.read_text().splitlines()):
        widths[use["owner"].partition(",")[0]] = len(set(use["devices"]))
        for device in use["devices"]:
            spans[device][use["owner"]] += [use["start"], use["end"]]
    assert widths == {"model": 1, "job 1": 4, "job 2": 1, "job 3": 2, "job 4": 1, "job 5": 4, "job 6": 2}
    assert [device for device in spans if "model" in spans[device]] == ["gpu-2/4"]
    assert any(len(owners) > 1 for owners in spans.values()), "no device was reused"
    for device, owners in spans.items():
        for earlier, later in pairwise(sorted(owners.values())):
            assert max(earlier) <= min(later), f"{device} was shared: {list(owners)}"


@pytest.mark.parametrize("example", ["media-pipeline", "saga"])
def test_example_passes_its_own_tests(example: str) -> None:
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "orrery.pytest_plugin"]
    env = {**os.environ, "ORRERY_BINARY": binary(), "PYTHONPATH": os.pathsep.join(sys.path)}
    subprocess.run(command, cwd=ROOT / "examples" / example, env=env, check=True)


if __name__ == "__main__":
    unittest.main()
