"""Jobs that take units of their agents' resources."""

from ..api import expect
from ..bench import Bench
from ..case import case


def add_backlog_case(name: str, jobs_per_tenant: int) -> None:
    @case(name, 500)
    def run(b: Bench, n: int) -> None:
        b.agent("--resource=gpu=8", count=2)
        widths = [b.random.choice([1, 1, 2, 8]) for _ in range(n)]
        jobs = [b.job(resources={"gpu": w}, fairness_key=f"c{i // jobs_per_tenant}") for i, w in enumerate(widths)]
        with b.timed():
            ids = b.api.submit(jobs)
            b.api.await_jobs(n)
        expect(b.api.get(f"/jobs/{ids[-1]}")["resources"], {"gpu": widths[-1]})


add_backlog_case("http/resources-one-tenant", jobs_per_tenant=1_000_000)
add_backlog_case("http/resources-many-tenants", jobs_per_tenant=2)


@case("cli/submit-with-resources", 2000, flat=True)
def submit_beside_oversized(b: Bench, n: int) -> None:
    b.agent("--resource=gpu=4")
    b.api.submit(b.job(resources={"gpu": 8}, fairness_key=f"c{i // 5}") for i in range(n))
    with b.timed():
        for _ in range(10):
            b.cli("job", "submit", "echo", "--resource", "gpu=2", "--wait")
        expect("gpu 0/4" in b.cli("agent", "ls"), True)
    expect(b.api.jobs_in("completed"), 10)
