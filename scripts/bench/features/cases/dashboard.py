"""Pages in a real browser. The nodes' CPU time is the cost of a page's requests, and the client's is that of rendering."""

from collections.abc import Callable

from ..api import concurrently, expect
from ..bench import Bench
from ..case import case
from .fleet import connect_idle_agents
from .schedules import put_schedules
from .sdks import submit_repeated
from .workflows import ECHO, start_runs


def render(b: Bench, path: str, text: str) -> None:
    """Times a page until it shows the text."""
    b.drive("browser", "start")
    with b.timed():
        expect(b.drive("browser", "render", path=path, text=text), 1)


def busy_cluster(b: Bench, n: int) -> None:
    """Creates n of each resource, and ten times as many jobs."""
    b.agent()
    b.api.submit(b.job("fail", payload={"message": f"lost {b.text()}"}, max_attempts=1) for _ in range(n))
    b.api.await_jobs(n, "failed")
    b.api.put_workflow("order", {"wait": "paid"})
    start_runs(b, "order", n)
    put_schedules(b, n)
    concurrently(lambda i: b.api.put(f"/limits/customer{i}", {"concurrency": 5}), range(n))
    concurrently(lambda i: b.api.put(f"/types/report{i}", {}), range(n))
    concurrently(lambda i: b.api.put_workflow(f"flow{i}", ECHO), range(n))
    concurrently(lambda _: b.api.post("/batches", {"open": True, "description": "import"}), range(n))
    b.api.submit(b.job(f"report{i % n}", queue=f"tenant{i % n}") for i in range(10 * n))
    connect_idle_agents(b, n, connected=1)


def add_list_case(name: str, path: str, text: str) -> None:
    case(f"dashboard/{name}", 100, given=busy_cluster)(lambda b, n: render(b, path, text))


add_list_case("overview", "", "report")
add_list_case("jobs", "jobs", "report")
add_list_case("dead-letters", "dead-letters", "lost")
add_list_case("queues", "queues", "tenant0")
add_list_case("types", "types", "report0")
add_list_case("limits", "limits", "customer0")
add_list_case("batches", "batches", "import")
add_list_case("schedules", "schedules", "s0")
add_list_case("schedule-timeline", "schedules?view=timeline", "s0")
add_list_case("workflows", "workflows", "flow0")
add_list_case("runs", "runs", "order")
add_list_case("agents", "agents", "busy")
add_list_case("agent-list", "agents?view=list", "a0")
add_list_case("audit", "audit", "put")


def add_job_case(name: str, size: int, handler: str, text: Callable[[int], str]) -> None:
    @case(f"dashboard/{name}", size)
    def run(b: Bench, n: int) -> None:
        b.sdk_agent("node")
        job = b.api.wait(f"/jobs/{submit_repeated(b, handler, n)}")
        render(b, f"jobs/{job['id']}", text(n))


add_job_case("job-with-steps", 100, "steps", lambda n: f"step {n - 1}")
add_job_case("job-with-children", 300, "children", lambda n: "all")
add_job_case("job-with-output", 1000, "stream", lambda n: "Output")
add_job_case("job-with-log", 1000, "logs", lambda n: "Log")


@case("dashboard/job-with-payload-kB", 90)
def large_payload(b: Bench, n: int) -> None:
    [job] = b.api.submit([b.job(payload=[{"customer": b.text(84)} for _ in range(10 * n)])])
    render(b, f"jobs/{job}", "items")


def long_run(b: Bench, n: int) -> None:
    b.agent()
    steps = [{"id": f"s{i}", "needs": [f"s{b.random.randrange(i)}"] if i else [], **ECHO} for i in range(n)]
    b.api.put_workflow("long", *steps)
    b.api.run_workflow("long", text=b.text())


@case("dashboard/run-with-steps", 50, given=long_run)
def run_page(b: Bench, n: int) -> None:
    render(b, f"runs/{b.api.get('/runs')['runs'][0]['id']}", "s0")


case("dashboard/workflow-with-steps", 50, given=long_run)(lambda b, n: render(b, "workflows/long", "s0"))
case("dashboard/workflow-editor", 50, given=long_run)(lambda b, n: render(b, "workflows/long/edit", "s0"))
