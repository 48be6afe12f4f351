"""What storing a job's output costs, and what reading it later costs."""

import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from ..api import expect
from ..bench import Bench
from ..case import case
from .sdks import submit_repeated

TOKENS = 1000


@case("http/token-streams", 20)
def token_streams(b: Bench, n: int) -> None:
    """n jobs stream tokens concurrently, and each has a live reader."""
    b.start("agents", sys.executable, Path(__file__).parents[1] / "drivers/tokens.py")
    b.api.await_agents(1)

    def count_tokens(job: int) -> int:
        return b.api.raw("GET", f"/v1/jobs/{job}/stream").count(b'"data":')

    with b.timed(), ThreadPoolExecutor(n) as readers:
        jobs = b.api.submit(b.job("bench.tokens", payload={"n": TOKENS}) for _ in range(n))
        counts = list(readers.map(count_tokens, jobs))
    expect(counts, [TOKENS] * n)


def stream_and_restart(b: Bench, n: int) -> None:
    """Runs a job that sends n values, and restarts the node, so that only the stored output remains."""
    b.sdk_agent("python")
    b.write("job", str(submit_repeated(b, "stream", n)))
    b.api.await_jobs(1)
    b.restart()


def streamed_job(b: Bench) -> int:
    return int((b.directory / "job").read_text())


@case("http/stored-output", 2000, given=stream_and_restart)
def stored_output(b: Bench, n: int) -> None:
    with b.timed():
        parts = b.api.raw("GET", f"/v1/jobs/{streamed_job(b)}/stream")
    expect(parts.count(b'"data":'), n)


@case("http/watch-stored-output", 2000, given=stream_and_restart)
def watch_stored_output(b: Bench, n: int) -> None:
    token = b.api.post("/watch-tokens", {"job": streamed_job(b), "output": True})["token"]
    with b.timed():
        events = b.api.raw("GET", f"/v1/watch?token={token}")
    expect(events.count(b"event: output"), n)


@case("cli/stored-output", 2000, given=stream_and_restart)
def job_watch(b: Bench, n: int) -> None:
    with b.timed():
        rows = b.cli("job", "watch", streamed_job(b), "--raw")
    expect(rows.count("\n"), n)
