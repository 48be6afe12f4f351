"""Tests failure handlers against a real node."""

from __future__ import annotations

import time

import pytest

import orrery
from nodes import TIMEOUT, binary
from orrery.testing import temporary_node, temporary_worker

app = orrery.App()


@app.task(max_attempts=1)
def encode(video: int) -> None:
    raise OSError("disk")


@encode.on_failure
def mark_failed(video: int) -> str:
    job = orrery.current_job()
    assert job and job.failure_of
    return f"{video} {job.failure_of.id} {job.failure_of.state} {job.failure_of.error_kind}"


@app.task(expires_in=0.1, requires="missing=label")
async def upload(video: int) -> None: ...


@upload.on_failure
async def mark_expired(video: int) -> str:
    job = orrery.current_job()
    assert job and job.failure_of
    return f"{video} {job.failure_of.id} {job.failure_of.state}"


@pytest.mark.parametrize("name, ending", [(encode.name, "failed OSError"), (upload.name, "expired")])
def test_handler_receives_the_arguments_and_the_failure(name: str, ending: str) -> None:
    binary()
    with temporary_node() as address, temporary_worker(__name__, address), orrery.Client(address) as client:
        id = client.submit(app.tasks[name].submission(7)).id

        deadline = time.monotonic() + TIMEOUT
        while not (handler := client.get(id).failure_handler):
            assert time.monotonic() < deadline
            time.sleep(0.01)
        assert client.wait(handler, timeout=TIMEOUT).result == f"7 {id} {ending}"
