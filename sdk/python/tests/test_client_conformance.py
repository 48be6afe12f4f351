"""Checks that both clients have a working method for every operation in testdata/client-conformance.json."""

from __future__ import annotations

import hashlib
import json
import pickle
import re
import secrets
import subprocess
import tempfile
from collections.abc import Iterator
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest

import orrery
from client_fixtures import Connect, Proxy, cluster, connect, eventually, proxy  # noqa: F401
from nodes import ROOT, TIMEOUT, Cluster, binary
from orrery import Client, Submission, records

OPERATIONS = json.loads((ROOT / "testdata" / "client-conformance.json").read_text())
HOUR = timedelta(hours=1)


@pytest.fixture
def client(cluster: Cluster, proxy: Proxy, connect: Connect, tmp_path: Path) -> Iterator[Client]:
    """A client for an empty namespace that has one agent, a1."""
    namespace = f"n{secrets.token_hex(4)}"
    cluster.request("PATCH", "/v1/settings", {"lease": "1m"})
    cluster.request("PUT", f"/v1/namespaces/{namespace}", {})
    command = [binary(), "agent", "start", "--addr", cluster.addresses[0], "--namespace", namespace, "--id", "a1"]
    with subprocess.Popen(command, cwd=tmp_path) as agent:
        try:
            client = connect(proxy.address, namespace=namespace, linearizable=True)
            assert client.run("echo", timeout=TIMEOUT).completed
            yield client
        finally:
            agent.kill()


def test_every_operation_has_a_method(client: Client, proxy: Proxy) -> None:
    for check in (artifacts, dead_letters, signals, queues, workflows, runs, run_steps, schedules, twins):
        check(client)
    missing = []
    for operation in (operation for area in OPERATIONS.values() for operation in area):
        pattern = re.sub(r"\{\w+\}", "[^/]+", f"{operation['method']} {operation['path']}")
        if not any(re.fullmatch(pattern, request) for request in proxy.requests):
            missing.append(operation["operation"])
    assert missing == []


def artifacts(client: Client) -> None:
    with tempfile.TemporaryDirectory() as directory:
        source, copy, content = Path(directory, "in.bin"), Path(directory, "out.bin"), secrets.token_bytes(300_000)
        source.write_bytes(content)
        stored = client.upload_artifact(source, retention=HOUR)
        assert (stored.digest, stored.name) == (f"sha256:{hashlib.sha256(content).hexdigest()}", "in.bin")
        client.download_artifact(stored.digest, copy)
        assert copy.read_bytes() == content
    assert list(client.artifacts()) == [client.artifact(stored.digest)] == [stored]
    client.delete_artifact(stored.digest)
    with pytest.raises(orrery.NotFound):
        list(client.stream_artifact(stored.digest))
    assert list(client.stream_artifact(client.upload_artifact(b"").digest)) == []


def dead_letters(client: Client) -> None:
    first, second = (client.run(Submission("fail", max_attempts=1, metadata={"n": n}), timeout=TIMEOUT) for n in "12")
    assert [job.id for job in client.dead_letters(metadata={"n": "1"}).jobs] == [first.id]
    assert client.purge([]).matched == 0
    assert client.purge({}, dry_run=True).matched == 2
    with pytest.raises(ValueError, match="type is empty"):
        client.purge({"type": []})
    assert client.purge({"type": ["fail", "other"], "metadata": {"n": "1"}, "created_after": HOUR}).ids == [first.id]
    assert client.retry_dead_letters([second.id], queue="again").changed == 1
    assert client.get(second.id).queue == "again"


def signals(client: Client) -> None:
    job = client.signal(client.submit("nobody").id, "paid", {"total": 7})
    assert job.steps and [(signal.name, signal.payload) for signal in job.steps.signals] == [("paid", {"total": 7})]
    assert (job.tags, job.metadata, job.cancel_requested, job.finished_at) == ([], {}, False, None)
    assert pickle.loads(pickle.dumps(job)) == job
    with pytest.raises(TimeoutError, match="its state is pending"):
        client.wait(job.id, timeout=0.01)
    client.cancel(job.id)
    with pytest.raises(orrery.Conflict):
        client.signal(job.id, "paid")


def queues(client: Client) -> None:
    assert client.queue("mail").unused and not client.resume_queue("mail").counts
    client.set_queue_limit("mail", concurrency=2, weight=3, rate={"n": 5, "per": "1s", "burst": 5})
    client.set_queue_limit("mail", weight=None, rate={"n": 9, "per": HOUR})
    limit = client.queue("mail").limit
    assert limit and (limit.concurrency, limit.weight) == (2, None)
    assert limit.rate and (limit.rate.n, limit.rate.per, limit.rate.burst) == (9, HOUR, None)
    assert client.pause_queue("mail", "outage", until=HOUR).paused_until
    assert client.queue("mail").reason == "outage"
    retention = client.set_queue_retention("mail", {"failed": "30d"}).retention
    assert retention and retention.failed == timedelta(days=30)
    retention = client.set_queue_retention("mail", 5400).retention
    assert retention and retention.completed == 1.5 * HOUR
    assert not client.resume_queue("mail").paused
    client.delete_queue("mail")
    assert {queue.name for queue in client.queues()} == {"default", "again"}
    client.submit("nobody")
    with pytest.raises(orrery.Conflict):
        client.delete_queue("default")


def workflows(client: Client) -> None:
    assert client.validate_workflow("workflow: w\nsteps: [{jbo: echo}]").problems[0].line == 2
    first = client.put_workflow("w", "workflow: w\nsteps: [{job: echo}]", if_absent=True)
    client.put_workflow("w", {"workflow": "w", "steps": [{"id": "new", "job": "echo"}]}, if_revision=first.revision)
    assert client.workflow("w", version=1).version == 1
    assert sorted(version.version for version in client.workflow_versions("w")) == [1, 2]
    assert client.diff_workflow("w").from_ == 1
    assert [step.id for step in client.plan_run("w").steps] == ["new"]
    assert [workflow.name for workflow in client.workflows()] == ["w"]
    with pytest.raises(orrery.Conflict):
        client.delete_workflow("w", if_revision=first.revision)
    client.delete_workflow("w")
    assert list(client.workflows()) == []


def runs(client: Client) -> None:
    client.put_workflow(
        "wait", "{workflow: wait, steps: [{id: a, wait: {signal: go}}], output: '${{ steps.a.output }}'}"
    )
    id = client.start_run("wait", idempotency_key="k", tags=["first"]).id
    assert [run.id for run in client.runs(tag="first")] == [id]
    assert client.explain_run(id).reasons
    assert client.pause_run(id).state == "paused"
    assert client.resume_run(id).state == "running"
    client.cancel_run(id)
    assert client.wait_run(id, timeout=TIMEOUT).state == "cancelled"
    assert not client.retry_run(id).ended
    client.signal_run(id, "go", 7)
    assert client.wait_run(id, timeout=TIMEOUT).output == 7
    existing, new = client.start_runs("wait", [{"idempotency_key": "k", "tags": ["first"]}, {}])
    assert existing.id == id and new.id
    client.terminate_run(new.id)
    assert client.wait_run(new.id, timeout=TIMEOUT).state == "cancelled"
    client.delete_run(id)
    with pytest.raises(orrery.NotFound):
        client.get_run(id)


def run_steps(client: Client) -> None:
    client.put_workflow("vote", "{workflow: vote, steps: [{id: gate, approval: Ready}]}")
    for vote, state in ((client.approve, "completed"), (client.reject, "failed")):
        id = client.start_run("vote").id
        eventually(lambda: client.get_run(id, graph=True).waiting)
        vote(id, "gate", "checked")
        assert client.wait_run(id, timeout=TIMEOUT).state == state
    client.put_workflow(
        "roll", "{workflow: roll, steps: [{id: all, agents: id=a1, job: echo, compensate: {job: echo}}]}"
    )
    id = client.wait_run(client.start_run("roll").id, timeout=TIMEOUT).id
    assert [item.state for item in client.run_items(id, "all")] == ["completed"]
    assert [target.agent for target in client.run_targets(id).targets] == ["a1"]
    assert client.roll_back_run(id).compensation_requested


def schedules(client: Client) -> None:
    start, future = datetime(2020, 1, 1, tzinfo=timezone.utc), datetime(2090, 1, 1, tzinfo=timezone.utc)
    yearly: orrery.ScheduleDefinition = {"expressions": "0 1 1 1 *", "template": Submission("echo", b"\xff")}
    assert client.preview_schedule(yearly, 1, start=future).next[0].fires_at == future + HOUR
    client.put_schedule("yearly", yearly)
    with pytest.raises(orrery.Conflict):
        client.put_schedule("yearly", yearly, if_absent=True)
    assert len(client.next_ticks("yearly", 3).next) == 3
    job = client.run_schedule("yearly", "test")
    assert isinstance(job, records.JobRecord) and job.payload == b"\xff"
    assert job.id in [tick.job for tick in client.ticks("yearly")]
    assert client.backfill_schedule("yearly", start, start.replace(year=2022)).count == 2
    assert client.pause_schedule("yearly", until=datetime.now() + HOUR).paused
    assert not client.resume_schedule("yearly").paused
    window = client.pause_schedules("upgrade", name="yearly", until=HOUR).window
    assert client.resume_schedules(window=window).changed == 1
    assert [row.name for row in client.schedule_timeline(name="yearly")] == ["yearly"]
    client.patch_schedule("yearly", {"template": None, "workflow": "wait", "jitter": HOUR})
    assert client.schedule("yearly").jitter == HOUR
    assert isinstance(client.run_schedule("yearly"), records.Run)
    assert [schedule.name for schedule in client.schedules(prefix="y")] == ["yearly"]
    client.delete_schedule("yearly")
    assert list(client.schedules()) == []


def twins(client: Client) -> None:
    version = client.put_desired("a1", {"fan": 1, "led": True}).desired.version
    assert client.patch_desired("a1", {"led": None}, if_version=version).desired.state == {"fan": 1}
    with pytest.raises(orrery.Conflict):
        client.patch_desired("a1", {"fan": 9}, if_version=version)
    assert client.put_reported("a1", {"fan": 0}).difference == {"fan": 1}
    assert not client.patch_reported("a1", {"fan": 1}).difference
    assert client.patch_twins("id=a1", {"fan": 2}).agents == ["a1"]
    assert client.twin("a1").desired.state == {"fan": 2}
    assert [twin.agent for twin in client.twins(differs=True)] == ["a1"]
    client.delete_twin("a1")
    assert list(client.twins(differs=True)) == []
