"""The handler and the producer that both Python systems share. ../script.go describes the protocol."""

import json
import os
import secrets
import traceback
from collections.abc import Callable
from pathlib import Path
from queue import SimpleQueue
from threading import Thread

CONFIG = json.loads(Path("config.json").read_text())
SHAPE = CONFIG["shape"]
PROCESSES = os.cpu_count()  # Celery's default

executions = os.open("executions", os.O_WRONLY | os.O_APPEND)


def handle(payload: str) -> None:
    os.write(executions, f"{payload[:8]}\n".encode())


def run_child(payload: str) -> int:
    handle(payload)
    return int(payload[:8])


def verify(results: list[int], first: str) -> bool:
    """Reports whether a parent has the result of every child, in input order. first is the first child's payload."""
    return results == [int(first[:8]) + i for i in range(SHAPE["Batch"])]


def produce(enqueue: Callable[..., object], count_completed: Callable[[], int]) -> None:
    """Calls enqueue for each batch, with the payloads as its arguments."""
    numbers: SimpleQueue[int] = SimpleQueue()
    size = SHAPE["Payload"] - 10

    def run_caller() -> None:
        try:
            while True:
                first = numbers.get()
                enqueue(*(f"{first + i:08}{secrets.token_urlsafe(size)[:size]}" for i in range(SHAPE["Batch"])))
        except Exception:
            traceback.print_exc()
            os._exit(1)

    for _ in range(SHAPE["Callers"]):
        Thread(target=run_caller, daemon=True).start()
    allowed = 0
    for line in os.fdopen(3):
        if line == "count\n":
            os.write(4, f"{count_completed()}\n".encode())
        else:
            for number in range(allowed, int(line), SHAPE["Batch"]):
                numbers.put(number)
            allowed = int(line)


def produce_parents(run: Callable[[list[str]], object]) -> None:
    """Like produce, but each caller waits for the result of verify, which confirms the completion."""
    completed: list[int] = []

    def run_parent(*payloads: str) -> None:
        if (result := run(list(payloads))) is not True:
            raise ValueError(f"unexpected result {result!r}")
        completed.append(len(payloads))

    produce(run_parent, lambda: sum(completed))
