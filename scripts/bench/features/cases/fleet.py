"""Agents, calls, twins, rollouts and the handlers that the binary provides."""

import sys
from pathlib import Path

from ..api import concurrently, expect, until
from ..bench import Bench
from ..case import case
from ..network import endpoint


def connect_idle_agents(b: Bench, n: int, connected: int = 0) -> None:
    b.start("agents", b.config.binary, "bench", "idle-agents", f"--agents={n}", "--duration=1h")
    b.api.await_agents(connected + n)


@case("http/connect-agents", 100)
def connect(b: Bench, n: int) -> None:
    with b.timed():
        connect_idle_agents(b, n)
        expect(b.api.count("/agents", "agents"), n)


@case("http/label-cordon-twins", 100)
def change_fleet(b: Bench, n: int) -> None:
    connect_idle_agents(b, n)
    with b.timed():
        expect(len(b.api.request("PATCH", "/twins?selector=id=*", {"mode": b.text()})["agents"]), n)
        expect(b.api.count("/twins?differs=true", "twins"), n)
        for action in ("cordon", "uncordon"):
            expect(len(b.api.post(f"/agents/{action}?selector=id=*")["agents"]), n)


@case("http/enrollment", 50)
def enrollment(b: Bench, n: int) -> None:
    token = b.api.post("/join-tokens", {"max_uses": n})["token"]
    requests = [{"agent": f"a{i}", "join_token": token, "key_hash": b.text(64)} for i in range(n)]
    with b.timed():
        concurrently(lambda request: b.api.post("/enrollments", request), requests)
        expect(b.api.count("/enrollments", "enrollments"), n)


@case("http/calls", 100)
def calls(b: Bench, n: int) -> None:
    texts = [b.text() for _ in range(n)]
    b.agent()
    with b.timed():
        expect(concurrently(lambda text: b.api.post("/agents/a0/call/echo", text), texts), texts)


@case("http/placement", 300)
def placement(b: Bench, n: int) -> None:
    b.agent("--label=env=prod", count=3)
    with b.timed():
        b.api.submit(b.job(requires=f"env=prod,id!=a{i % 3},customer!=c{i // 10}", placement="pack") for i in range(n))
        b.api.await_jobs(n)


@case("http/placement-by-gauge", 300)
def placement_by_gauge(b: Bench, n: int) -> None:
    b.agent(count=3)
    with b.timed():
        b.api.submit(b.job(placement="highest disk_free_mb") for _ in range(n))
        b.api.await_jobs(n)


@case("http/least-loaded-calls", 100)
def least_loaded_calls(b: Bench, n: int) -> None:
    texts = [b.text() for _ in range(n)]
    b.agent(count=3)
    with b.timed():
        calls = concurrently(lambda text: b.api.post("/call/echo?placement=least_loaded", text), texts)
        expect([call["replies"][0]["result"] for call in calls], texts)


@case("cli/rollout-and-exec", 2)
def rollout(b: Bench, n: int) -> None:
    text = b.text()
    b.agent("--exec", count=n)
    with b.timed():
        b.cli("rollout", "start", "--on=id=*", "--", "echo", text)
        expect(b.cli("exec", "--all", "--", "echo", text).count(text), n)
    b.api.await_jobs(n)


@case("http/commands", 20)
def commands(b: Bench, n: int) -> None:
    b.agent("--exec")
    with b.timed():
        b.api.submit(b.job("exec", payload={"argv": ["echo", b.text()]}) for _ in range(n))
        b.api.await_jobs(n)


@case("http/worker-process", 200)
def worker_process(b: Bench, n: int) -> None:
    b.agent(f"--worker={sys.executable} {Path(__file__).parent.parent / 'drivers/worker.py'}")
    with b.timed():
        b.api.submit(b.job("bench.echo") for _ in range(n))
        b.api.await_jobs(n)


@case("http/worker-process-snooze", 200)
def worker_process_snooze(b: Bench, n: int) -> None:
    b.agent(f"--worker={sys.executable} {Path(__file__).parent.parent / 'drivers/worker.py'}")
    with b.timed():
        b.api.submit(b.job("bench.echo", payload="snooze") for _ in range(n))
        b.api.await_jobs(n, "scheduled")


@case("http/push-and-http-jobs", 100)
def push(b: Bench, n: int) -> None:
    address, received = b.cleanup.enter_context(endpoint())
    b.agent(f"--push=report=http://{address}", "--http-requests", f"--http-allow={address}")
    with b.timed():
        b.api.submit(b.job("report") for _ in range(n))
        request = {"url": f"http://{address}", "method": "POST", "json": {"text": b.text()}}
        b.api.submit([b.job("http", payload=request)] * n)
        b.api.await_jobs(2 * n)
    expect(len(received), 2 * n)


@case("http/file-watch", 50)
def file_watch(b: Bench, n: int) -> None:
    (b.directory / "inbox").mkdir()
    b.agent("--watch=inbox", "--watch-settle=100ms")
    with b.timed():
        for i in range(n):
            b.write(f"inbox/{i}.csv", b.text())
        until(lambda: b.api.count("/events?after=oldest&follow=false&types=file.changed", "events"), n)
