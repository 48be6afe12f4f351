# mypy: allow-untyped-decorators
"""A Celery application for test_celery.py and test_celery_faults.py. It knows Orrery only as a broker URL."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import signal
import time
from pathlib import Path
from typing import Any

from celery import Celery
from celery.exceptions import Reject
from celery.utils.log import get_task_logger

import orrery.celery

DIRECTORY = Path(os.environ.get("TEST_DIRECTORY", "."))

app = Celery("tests", broker=os.getenv("TEST_BROKER"), backend=os.getenv("TEST_BACKEND"))
app.conf.update(task_default_queue=os.getenv("TEST_QUEUE", "celery"), accept_content=["json", "pickle"])
app.conf.update(json.loads(os.getenv("TEST_SETTINGS", "{}")))


def record(name: str, event: str) -> None:
    with open(DIRECTORY / f"{name}.events", "a") as file:
        file.write(event + "\n")


@app.task(name="add")
def add(x: int, y: int) -> int:
    return x + y


@app.task(name="add_quietly", ignore_result=True)
def add_quietly(x: int, y: int) -> int:
    return x + y


@app.task(name="total")
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task(name="length")
def length(value: Any) -> int:
    return len(value)


def own_name(self: Any) -> str:
    return str(self.name)


for odd_name in "Send mail", "service.tasks.sync", "celery.control":
    app.task(name=odd_name, bind=True)(own_name)


@app.task(name="chatty")
def chatty() -> None:
    get_task_logger(__name__).warning("from the task's logger")
    logging.getLogger("library").error("from %s", "a library")


@app.task(name="progress")
def progress() -> None:
    for n in range(1000):
        print(f"\rleading {n}", end="")
    print("\n", end="")
    for name in "ab":
        print(f"\rskipped {name}")
    print("plain")
    for n in range(1000):
        print(f"trailing {n}", end="\r")


@app.task(name="fail_once")
def fail_once(name: str) -> str:
    is_first = not (DIRECTORY / f"{name}.events").exists()
    record(name, "start")
    if is_first:
        raise KeyError("no such customer")
    return "ok"


@app.task(name="raise_base_exception")
def raise_base_exception() -> None:
    raise asyncio.CancelledError


@app.task(name="retry_once", bind=True)
def retry_once(self: Any) -> int:
    if not self.request.retries:
        raise self.retry(countdown=0.1, exc=OSError("busy"))
    return int(self.request.retries)


@app.task(name="poll_once", bind=True)
def poll_once(self: Any) -> None:
    if not self.request.retries:
        raise self.retry(countdown=0.1)


def retry_after_release(self: Any, name: str) -> None:
    wait_for_release(name)
    raise self.retry(countdown=3600, exc=OSError("busy"))


app.task(name="hold_and_retry", bind=True)(retry_after_release)
app.task(name="hold_and_retry_late", bind=True, acks_late=True)(retry_after_release)


@app.task(name="reject_once", bind=True, acks_late=True)
def reject_once(self: Any) -> str:
    if not self.request.delivery_info["redelivered"]:
        raise Reject(requeue=True)
    return "redelivered"


def wait_for_release(name: str) -> str:
    """Runs until the test creates the file NAME.release."""
    record(name, "start")
    while not (DIRECTORY / f"{name}.release").exists():
        (DIRECTORY / f"{name}.alive").touch()
        time.sleep(0.05)
    record(name, "end")
    return name


hold = app.task(name="hold")(wait_for_release)
hold_late = app.task(name="hold_late", acks_late=True)(wait_for_release)
hold_retried = app.task(name="hold_retried", retry_on_worker_lost=True, default_retry_delay=0)(wait_for_release)


def crash_once(name: str) -> str:
    is_first = not (DIRECTORY / f"{name}.events").exists()
    record(name, "start")
    if is_first:
        os.kill(os.getpid(), signal.SIGKILL)
    return "ok"


def raise_error(*_: Any) -> None:
    raise OSError("the hook has failed")


RETRIED = {"retry_on_worker_lost": True, "default_retry_delay": 0}
app.task(name="crash_once", **RETRIED)(crash_once)
app.task(name="crash_once_late", acks_late=True, reject_on_worker_lost=True, **RETRIED)(crash_once)
app.task(name="crash_once_with_bad_hook", on_retry=raise_error, **RETRIED)(crash_once)
app.task(name="crash_without_retries", max_retries=0, **RETRIED)(crash_once)


def succeed(name: str) -> str:
    record(name, "start")
    return "ok"


def crash(*_: Any) -> None:
    os.kill(os.getpid(), signal.SIGKILL)


# Celery calls on_success after it has stored the result.
app.task(name="crash_after_success", on_success=crash)(succeed)
app.task(name="crash_after_success_late", on_success=crash, acks_late=True, reject_on_worker_lost=True)(succeed)
app.task(name="hold_after_success", on_success=lambda *_: wait_for_release("hook"))(succeed)
