"""Tests failure handlers."""

from __future__ import annotations

import functools
import re
import time
from typing import Any

import pytest

import orrery
from nodes import TIMEOUT, binary
from orrery.testing import run_handler, temporary_node, temporary_worker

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


def with_session(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        return function("session", *args, **kwargs)

    return wrapper


def with_default_session(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        kwargs["session"] = kwargs.pop("session", "session")
        return function(*args, **kwargs)

    return wrapper


@pytest.mark.parametrize(
    "function, handler, fix",
    [
        (lambda video, fmt: 0, lambda video: 0, "add the parameter 'fmt'"),
        (lambda video, fmt="mp4": 0, lambda video: 0, "add the parameter 'fmt'"),
        (lambda video: 0, lambda **kwargs: 0, "add the parameter 'video'"),
        (lambda **extra: 0, lambda **kwargs: 0, "add the parameter '**extra'"),
        (lambda video: 0, lambda video, exc: 0, "remove the parameter 'exc'"),
        (lambda fmt="mp4": 0, lambda fmt: 0, "give the parameter 'fmt' a default"),
    ],
)
def test_handler_must_take_the_parameters_of_its_task(function: Any, handler: Any, fix: str) -> None:
    app = orrery.App()
    task = app.task(name="task")(function)

    for candidate in (handler, app.task(name="handler")(handler)):
        with pytest.raises(TypeError, match=re.escape(fix)):
            task.on_failure(candidate)


@pytest.mark.parametrize(
    "function, handler",
    [
        (lambda video, **extra: 1 / 0, lambda video, note="", **extra: video),
        (with_session(lambda session, video: 1 / 0), lambda video: video),
        (with_default_session(lambda video, session: 1 / 0), lambda video: video),
        (lambda video: 1 / 0, with_session(lambda session, video: video)),
        (lambda video: 1 / 0, with_default_session(lambda video, session: video)),
    ],
)
def test_handler_may_differ_in_optional_and_injected_parameters(function: Any, handler: Any) -> None:
    app = orrery.App()
    task = app.task(name="task", max_attempts=1)(function)
    task.on_failure(app.task(name="handler")(handler))

    result = run_handler(task, task.submission(video=7)).failure_handler
    assert result and result.result == 7


def test_simulated_handler_inherits_like_a_real_one() -> None:
    task = orrery.App().task(name="task", max_attempts=1)(lambda: 1 / 0)

    @task.on_failure
    def describe() -> list[Any]:
        job = orrery.current_job()
        assert job
        return [job.correlation_id, job.priority, job.max_attempts]

    result = run_handler(task, task.submission(), correlation_id="video-7", priority=7).failure_handler
    assert result and result.result == ["video-7", 7, 25]


def test_task_has_one_handler_which_overrides_the_default() -> None:
    task = orrery.App(task_defaults={"on_failure": "report"}).task(encode._definition.function)
    task.on_failure(mark_failed)

    with pytest.raises(ValueError, match=f"already has the failure handler {mark_failed.name}"):
        task.on_failure(mark_expired)
    assert task.submission(1).on_failure == mark_failed.name


def test_option_takes_a_name() -> None:
    with pytest.raises(TypeError, match="use handler.name"):
        encode.options(on_failure=mark_expired)  # type: ignore[arg-type]
    assert encode.options(on_failure=mark_expired.name).submission(1).on_failure == mark_expired.name
