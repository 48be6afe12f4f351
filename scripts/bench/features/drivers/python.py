"""Runs the benchmark's cases with the Python SDK. See ../cases/sdks.py for the protocol."""

import json
import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

import orrery

gpus = {"gpu": {"units": 4, "env": "BENCH_GPUS"}} if "BENCH_GPUS" in os.environ else None
app = orrery.App(agent_options={"resources": gpus})


@app.task(name="bench.echo")
def echo(text: str) -> str:
    return text


@app.task(name="bench.gpu")
def gpu(text: str) -> str:
    return os.environ["BENCH_GPUS"]


@app.task(name="bench.children")
def children(text: str, n: int) -> int:
    return len(children.current_job().map("all", [echo.submission(text)] * n))


@app.task(name="bench.chain")
def chain(text: str, n: int) -> int:
    for i in range(n):
        chain.current_job().invoke(f"child {i}", echo.submission(text))
    return n


@app.task(name="bench.steps")
def steps(text: str, n: int) -> int:
    for i in range(n):
        steps.current_job().step(f"step {i}", lambda: text)
    return n


def compensated_steps(job: orrery.BlockingJob, text: str, n: int) -> None:
    for i in range(n):
        job.step(orrery.Step(f"step {i}", compensate=echo.submission), lambda: text)


@app.task(name="bench.saga")
def saga(text: str, n: int) -> int:
    job = saga.current_job()
    with job.saga("order"):
        compensated_steps(job, text, n)
    return n


@app.task(name="bench.rollback")
def rollback(text: str, n: int) -> int:
    job = rollback.current_job()
    with suppress(LookupError), job.saga("order"):
        compensated_steps(job, text, n)
        raise LookupError("out of stock")
    return n


@app.task(name="bench.stream")
def stream(text: str, n: int) -> int:
    job = stream.current_job()
    for _ in range(n):
        job.send(text)
    return n


@app.task(name="bench.export")
def export(text: str, n: int) -> int:
    job = export.current_job()
    for row in range(int(job.last_checkpoint or b"0") + 1, n + 1):
        job.send(text)
        job.checkpoint(str(row).encode())
        if row == n // 2:
            raise ConnectionResetError
    return n


@app.task(name="bench.chat")
def chat(text: str, n: int) -> int:
    job = chat.current_job()
    for i in range(n):
        job.send(text)
        job.step(f"step {i}", lambda: text)
    job.wait_for("approval", "approved")
    return n


@app.task(name="bench.logs")
def logs(text: str, n: int) -> int:
    job = logs.current_job()
    for _ in range(n):
        job.log(text)
    return n


@app.task(name="bench.checkpoints")
def checkpoints(text: str, n: int) -> int:
    job = checkpoints.current_job()
    for i in range(n):
        job.checkpoint(f"{i} {text}".encode())
        job.progress(100 * i / n)
    return n


@app.task(name="bench.rounds")
def rounds(text: str, n: int, done: int = 0) -> Any:
    job = rounds.current_job()
    job.durable_sleep("pause", 0.001)
    return n if done + 1 == n else job.continue_as_new(rounds.submission(text, n, done + 1))


@app.task(name="bench.signal")
def await_signal(text: str) -> str:
    return text + str(await_signal.current_job().wait_for("approval", "approved"))


@app.task(name="bench.declared", timeout=60, concurrency=[{"key": "database", "limit": 8}])
def declared(text: str) -> str:
    return text


@app.task(name="bench.locked")
def locked(text: str) -> str:
    job = locked.current_job()
    return job.invoke("write", echo.submission(job.step("read", lambda: text)))


@app.task(name="bench.fragile", max_attempts=1)
def fragile(text: str) -> str:
    if not Path("fixed").exists():
        raise RuntimeError(text)
    return text


@app.task(name="bench.fragile-children")
def fragile_children(text: str, n: int) -> int:
    """The last child waits for a signal, so the step stays open when the others fail."""
    submissions = [fragile.submission(text)] * n + [await_signal.submission(text)]
    return len(fragile_children.current_job().map("all", submissions))


def perform(request: dict[str, Any]) -> int:
    client = app.client
    texts = [payload["text"] for payload in request.get("payloads", [])]
    match request["operation"]:
        case "enqueue":
            return len([echo.enqueue(text) for text in texts])
        case "enqueue-many":
            return len(echo.enqueue_many(map(echo.submission, texts)))
        case "result":
            return sum(echo.enqueue(text).wait() == text for text in texts)
        case "call":
            return sum(client.invoke("bench.echo", {"text": text}) == text for text in texts)
        case "runs":
            runs = (client.start_run("echo", {"text": text}) for text in texts)
            return sum(client.wait_run(run.id).state == "completed" for run in runs)
        case "schedules":
            for i, text in enumerate(texts):
                client.put_schedule(f"s{i}", {"expressions": ["0 3 1 1 *"], "template": echo.submission(text)})
            return len(texts)
        case "list":
            return sum(1 for _ in client.jobs())
        case "events":
            return sum(1 for _ in client.events("oldest", follow=False, types="job.submitted"))
        case "watch":
            return sum(update.data is not None for update in client.watch(request["job"]))
        case "artifact":
            return sum(map(len, client.stream_artifact(client.upload_artifact(Path(request["file"])).digest)))
    return 0


if __name__ == "__main__":
    if sys.argv[1] == "agent":
        app.agent(slots=4).run()
    else:
        for line in sys.stdin:
            print(perform(json.loads(line)), flush=True)
