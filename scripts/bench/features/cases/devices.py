"""The units that agents give to jobs with resources."""

import sys
from pathlib import Path

from ..api import expect
from ..bench import Bench
from ..case import case
from .sdks import sdk_case

GPUS = "gpu=4,env=BENCH_GPUS"


def run_on_gpus(b: Bench, n: int, job_type: str, **options: object) -> object:
    """Times jobs of one, two and four units, and returns the result of the last one, which has four."""
    widths = [b.random.choice((1, 1, 2, 4)) for _ in range(n - 1)] + [4]
    jobs = [b.job(job_type, resources={"gpu": width}, **options) for width in widths]
    with b.timed():
        ids = b.api.submit(jobs)
        b.api.await_jobs(n)
    return b.api.get(f"/jobs/{ids[-1]}")["result"]


@sdk_case("resources", 30, "go python node")
def handlers(sdk: str, b: Bench, n: int) -> None:
    b.environment["BENCH_GPUS"] = "a,b,c,d"
    b.sdk_agent(sdk)
    expect(run_on_gpus(b, n, "bench.gpu"), "a,b,c,d")


@case("http/resources-exec", 30)
def commands(b: Bench, n: int) -> None:
    b.agent("--exec", "--resource", GPUS)
    result = run_on_gpus(b, n, "exec", payload={"argv": ["printenv", "BENCH_GPUS"]})
    expect(isinstance(result, dict) and result["stdout"], "0,1,2,3\n")


@case("http/resources-worker-process", 10)
def worker_processes(b: Bench, n: int) -> None:
    b.agent("--worker", f"{sys.executable} {Path(__file__).parent.parent / 'drivers/worker.py'}", "--resource", GPUS)
    expect(run_on_gpus(b, n, "bench.echo", payload={"text": "a"}), {"text": "a"})
