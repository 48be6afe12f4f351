"""Clients and agents of each SDK.

Each SDK has a driver. With the argument `agent`, it runs the handlers named bench.*, whose payload
has a text and, for repeated work, a number n. With `client`, it reads one JSON request from each
line of its input, performs the request's operation, and prints the number of items that succeeded.
It prints 0 for an unknown operation, which the cases send to wait until the driver has started.
"""

from collections.abc import Callable
from functools import partial

from ..api import expect
from ..bench import Bench
from ..case import case

SDKFunction = Callable[[str, Bench, int], None]


def sdk_case(feature: str, size: int, sdks: str) -> Callable[[SDKFunction], None]:
    def add(run: SDKFunction) -> None:
        for sdk in sdks.split():
            case(f"{sdk}/{feature}", size)(partial(run, sdk))

    return add


def time_operation(b: Bench, sdk: str, operation: str, want: int, **request: object) -> None:
    b.drive(sdk, "start")
    with b.timed():
        expect(b.drive(sdk, operation, **request), want)


def payloads(b: Bench, n: int) -> list[object]:
    return [{"text": b.text(200)} for _ in range(n)]


def submit_repeated(b: Bench, handler: str, n: int) -> int:
    return b.api.submit([b.job(f"bench.{handler}", payload={"text": b.text(), "n": n})])[0]


def run_handler(handler: str, sdk: str, b: Bench, n: int) -> None:
    b.sdk_agent(sdk)
    b.api.wait(f"/jobs/{submit_repeated(b, handler, 1)}")  # starts a worker process, if the SDK has them
    with b.timed():
        job = b.api.wait(f"/jobs/{submit_repeated(b, handler, n)}")
    expect(job["result"], n)
    if handler == "logs":
        expect(b.api.count(f"/jobs/{job['id']}/logs", "lines"), n)
    if handler == "rollback":
        expect(len(job["steps"]["sagas"]["rolled_back"][0]["undone"]), n)


def enqueue(operation: str, sdk: str, b: Bench, n: int) -> None:
    time_operation(b, sdk, operation, n, payloads=payloads(b, n))
    b.api.await_jobs(n, "pending")


def round_trips(operation: str, sdk: str, b: Bench, n: int) -> None:
    b.sdk_agent(sdk)
    b.api.put_workflow("echo", {"job": "bench.echo", "with": "${{ input }}"})
    time_operation(b, sdk, operation, n, payloads=payloads(b, n))


def read_jobs(operation: str, sdk: str, b: Bench, n: int) -> None:
    b.api.submit(b.job() for _ in range(n))
    time_operation(b, sdk, operation, n)


sdk_case("enqueue", 50, "go python node dotnet celery")(partial(enqueue, "enqueue"))
sdk_case("enqueue-many", 500, "go python node")(partial(enqueue, "enqueue-many"))
sdk_case("result", 20, "python node dotnet")(partial(round_trips, "result"))
sdk_case("calls", 30, "python node")(partial(round_trips, "call"))
sdk_case("runs", 10, "python node")(partial(round_trips, "runs"))
sdk_case("list", 1000, "go python node")(partial(read_jobs, "list"))
sdk_case("events", 1000, "python node")(partial(read_jobs, "events"))
sdk_case("steps", 50, "go python node")(partial(run_handler, "steps"))
sdk_case("saga", 50, "go python node")(partial(run_handler, "saga"))
sdk_case("saga-rollback", 50, "go python node")(partial(run_handler, "rollback"))
sdk_case("children", 200, "go python node")(partial(run_handler, "children"))
sdk_case("children-in-sequence", 20, "python node")(partial(run_handler, "chain"))
sdk_case("logs", 500, "python node dotnet")(partial(run_handler, "logs"))
sdk_case("checkpoints", 50, "python")(partial(run_handler, "checkpoints"))
sdk_case("sleep-and-continue-as-new", 20, "python")(partial(run_handler, "rounds"))


@sdk_case("handlers", 200, "go python node dotnet")
def handlers(sdk: str, b: Bench, n: int) -> None:
    jobs = [b.job("bench.echo") for _ in range(n)]
    b.sdk_agent(sdk)
    with b.timed():
        ids = b.api.submit(jobs)
        b.api.await_jobs(n)
    expect(b.api.get(f"/jobs/{ids[-1]}")["result"], jobs[-1]["payload"]["text"])


@sdk_case("handlers", 50, "celery")
def celery_handlers(sdk: str, b: Bench, n: int) -> None:
    b.sdk_agent(sdk)
    b.drive(sdk, "start")
    with b.timed():
        b.drive(sdk, "enqueue", payloads=payloads(b, n))
        b.api.await_jobs(n)


@sdk_case("stream", 1000, "go python node")
def stream(sdk: str, b: Bench, n: int) -> None:
    b.sdk_agent(sdk)
    b.drive(sdk, "start")
    with b.timed():
        expect(b.drive(sdk, "watch", job=submit_repeated(b, "stream", n)), n)


@sdk_case("stored-output", 1000, "go python node")
def stored_output(sdk: str, b: Bench, n: int) -> None:
    b.sdk_agent(sdk)
    job = b.api.wait(f"/jobs/{submit_repeated(b, 'stream', n)}")
    time_operation(b, sdk, "watch", n, job=job["id"])


@sdk_case("checkpointed-output", 50, "go python node")
def checkpointed_output(sdk: str, b: Bench, n: int) -> None:
    """The handler saves a checkpoint after each row, and its first attempt fails halfway."""
    b.sdk_agent(sdk)
    b.drive(sdk, "start")
    with b.timed():
        [job] = b.api.submit([b.job("bench.export", payload={"text": b.text(), "n": n}, retry={"initial": "1ms"})])
        b.api.wait(f"/jobs/{job}")
    expect(b.drive(sdk, "watch", job=job), n)


@sdk_case("replayed-output", 50, "go python node")
def replayed_output(sdk: str, b: Bench, n: int) -> None:
    """The handler sends a value before each step, and is replayed after an approval."""
    b.sdk_agent(sdk)
    b.drive(sdk, "start")
    with b.timed():
        job = submit_repeated(b, "chat", n)
        b.api.await_jobs(1, "scheduled")
        b.api.post(f"/jobs/{job}/signals/approved", True)
        b.api.wait(f"/jobs/{job}")
    expect(b.drive(sdk, "watch", job=job), n)


@sdk_case("schedules", 30, "python node dotnet")
def schedules(sdk: str, b: Bench, n: int) -> None:
    time_operation(b, sdk, "schedules", n, payloads=payloads(b, n))
    expect(b.api.count("/schedules", "schedules"), n)


@sdk_case("artifact-kB", 2000, "python node")
def artifact(sdk: str, b: Bench, n: int) -> None:
    time_operation(b, sdk, "artifact", n * 1000, file=str(b.write("artifact", b.random.randbytes(n * 1000))))
