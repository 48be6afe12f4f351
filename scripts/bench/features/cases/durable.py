"""What the nodes do for declared options, durable steps and child jobs. The handlers are in drivers/python.py."""

from ..api import concurrently, expect
from ..bench import Bench
from ..case import case
from .sdks import submit_repeated


@case("http/hand-back", 200)
def hand_back(b: Bench, n: int) -> None:
    """The jobs lack their task's options, so the agent hands each one back with them."""
    b.sdk_agent("python")
    with b.timed():
        ids = b.api.submit(b.job("bench.declared") for _ in range(n))
        b.api.await_jobs(n)
    expect(b.api.get(f"/jobs/{ids[-1]}")["concurrency"][0]["key"], "database")


@case("http/held-limits", 20)
def held_limits(b: Bench, n: int) -> None:
    """Each job keeps its limit of 1 while it waits for a child."""
    b.sdk_agent("python")
    with b.timed():
        b.api.submit(b.job("bench.locked", concurrency=[{"key": f"c{i % 10}", "limit": 1}]) for i in range(n))
        b.api.await_jobs(2 * n)


@case("http/job-signals", 20)
def signals(b: Bench, n: int) -> None:
    b.sdk_agent("python")
    with b.timed():
        ids = b.api.submit(b.job("bench.signal") for _ in range(n))
        b.api.await_jobs(n, "scheduled")
        concurrently(lambda job: b.api.post(f"/jobs/{job}/signals/approved", True), ids)
        b.api.await_jobs(n)


@case("http/resume-under-rate-limit", 20)
def resume_under_rate_limit(b: Bench, n: int) -> None:
    """Each job has used up its key's rate, and continues after a signal without waiting for it."""
    b.sdk_agent("python")
    with b.timed():
        ids = b.api.submit(b.job("bench.signal", rate=[{"key": f"c{i}", "n": 1, "per": "1h"}]) for i in range(n))
        b.api.await_jobs(n, "scheduled")
        concurrently(lambda job: b.api.post(f"/jobs/{job}/signals/approved", True), ids)
        b.api.await_jobs(n)


@case("http/watch-children", 200)
def watch_children(b: Bench, n: int) -> None:
    b.sdk_agent("python")
    with b.timed():
        token = b.api.post("/watch-tokens", {"job": submit_repeated(b, "children", n)})["token"]
        events = b.api.raw("GET", f"/v1/watch?token={token}")
    expect(b'"state":"completed"' in events, True)
    b.api.await_jobs(n + 1)


@case("http/child-retry", 30)
def child_retry(b: Bench, n: int) -> None:
    b.sdk_agent("python")
    submit_repeated(b, "fragile-children", n)
    b.api.await_jobs(n, "failed")
    failed = [job["id"] for job in b.api.pages("/jobs?state=failed", "jobs")]
    b.write("fixed", "")
    with b.timed():
        concurrently(lambda job: b.api.post(f"/jobs/{job}/retry"), failed)
        b.api.await_jobs(n)
