"""Tests that an option without effect causes an error or one warning."""

from __future__ import annotations

import argparse
import asyncio
import ssl
import sys
from collections.abc import Callable
from typing import Any

import pytest

import orrery
from orrery import _ignored
from orrery._client.values import to_json_value
from orrery._tasks import command
from orrery.testing import JobRecorder, run_handler

UNREACHABLE = "http://127.0.0.1:1"

Warnings = Callable[[], list[str]]


@pytest.fixture
def warnings(caplog: pytest.LogCaptureFixture) -> Warnings:
    _ignored._log_once.cache_clear()
    return lambda: [record.getMessage() for record in caplog.records if record.name == "orrery.options"]


def new_task(app: orrery.App | None = None, name: str = "task", **options: Any) -> Any:
    return (app or orrery.App()).task(name=name, **options)(lambda: None)


def run_worker(app: orrery.App, *arguments: str) -> None:
    parser = argparse.ArgumentParser()
    command.add_flags(parser)
    command.run(lambda: app, vars(parser.parse_args(arguments)), from_command_line=False)


def serve(**options: Any) -> None:
    agent = orrery.Agent(UNREACHABLE, **options)
    agent.drain()
    asyncio.run(agent.serve(signals=False))


def enqueue_after_commit() -> None:
    app = orrery.App()
    with JobRecorder(app):
        new_task(app, on_commit="default").enqueue()


def continue_with(submission: orrery.Submission) -> None:
    run_handler(lambda job: job.continue_as_new(submission) if job.payload == 1 else None, 1, type="task")


def call(handler: Callable[[orrery.BlockingJob], object]) -> None:
    run_handler(handler, is_call=True)


@pytest.mark.parametrize(
    "use, names",
    [
        (lambda: serve(isolate=True, max_jobs_per_worker=1), "isolate, max_jobs_per_worker"),
        (lambda: serve(max_worker_memory=1, worker_start_timeout=1), "max_worker_memory, worker_start_timeout"),
        (lambda: serve(worker_drain_timeout=1, exit_on_stuck_handler=True), "worker_drain_timeout"),
        (lambda: serve(id="a", key_file="key", token="secret"), "key_file"),
        (lambda: orrery.Agent(exit_on_stuck_handler=True)._warn_of_ignored_options(True), "exit_on_stuck_handler"),
        (lambda: orrery.Client(UNREACHABLE, ssl_context=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)), "ssl_context"),
        (lambda: new_task(timeout=1).options(delay=60)(), "delay"),
        (enqueue_after_commit, "on_commit"),
        (lambda: continue_with(new_task(timeout=1).options(delay=60).submission()), "delay"),
        (lambda: continue_with(orrery.Submission("task", 2, priority=0)), "priority"),
        (lambda: call(lambda job: job.step(orrery.Step("s", max_attempts=3, timeout=9), int)), "max_attempts"),
        (lambda: call(lambda job: job.allow_cleanup()), "allow_cleanup"),
        (lambda: call(lambda job: job.log("text", "warning")), "level='warning'"),
        (lambda: orrery.Failure("no", permanent=True, retry_after=1), "retry_after"),
        (lambda: new_task(retry={"backoff": "linear", "max": "1m", "multiplier": 3}), "multiplier"),
        (lambda: orrery.Step("s", retry={"backoff": "fixed", "initial": "1s", "max": "1m"}), "max"),
        (lambda: orrery.Submission("t", retry={"backoff": "list", "initial": "1s"}).body(), "initial"),
        (lambda: to_json_value({"template": {"retry": {"backoff": "fixed", "max": "1m"}}}), "max"),
    ],
)
def test_option_causes_one_warning(use: Callable[[], object], names: str, warnings: Warnings) -> None:
    use()
    use()

    [warning] = warnings()
    assert warning.startswith(f"ignoring {names} ")


def test_ordinary_use_causes_no_warning(warnings: Warnings) -> None:
    def plain_handler() -> None: ...

    app = orrery.App(task_defaults={"timeout": 1})
    new_task(app, "with_plain_handler").on_failure(plain_handler)
    new_task(app, "with_task_handler").on_failure(new_task(app, "handler"))
    new_task(app, "with_named_handler", on_failure=new_task(app, "named", priority=1).name)()
    continue_with(new_task(timeout=1).submission())
    serve()

    assert warnings() == []


def test_submission_options_of_a_failure_handler_cause_one_warning(warnings: Warnings) -> None:
    app = orrery.App(task_defaults={"timeout": 1})
    handler = new_task(app, "handler", queue="q", max_attempts=9, delay=60, unique=True)
    new_task(app, "first").on_failure(handler)
    new_task(app, "second").on_failure(handler)

    [warning] = warnings()
    assert warning.startswith("ignoring unique of handler ")


def test_handler_of_a_failure_handler_causes_one_warning(warnings: Warnings) -> None:
    app = orrery.App()
    handler = new_task(app, "first").on_failure(new_task(app, "handler"))
    handler.on_failure(new_task(app, "nested"))
    assert len(warnings()) == 1

    new_task(app, "second").on_failure(handler)
    [warning] = warnings()
    assert warning.startswith("ignoring on_failure of handler ")


def test_schedule_rejects_a_job_option() -> None:
    app = orrery.App()
    with pytest.raises(TypeError, match=r"task\.options\(queue=\.\.\.\)"):
        app.schedule("w", "@daily", new_task(app), queue="z")


def test_earlier_copy_of_a_task_gets_its_failure_handler() -> None:
    task = new_task()
    urgent, unhandled = task.options(priority=9), task.options(on_failure=None)
    task.on_failure(new_task(name="handler"))

    assert [urgent.submission().on_failure, unhandled.submission().on_failure] == ["handler", ""]


@pytest.mark.parametrize(
    "use, message",
    [
        (lambda: new_task(on_failure="report").on_failure(lambda: None), "already has the failure handler report"),
        (lambda: orrery.Step("s", retry=orrery.Submission("t", {"delay": "1s"}).payload), "unknown key 'delay'"),
        (lambda: orrery.App().schedule("s", "@daily", new_task(), template={}), "takes no template"),
        (lambda: orrery.Agent(queues=[]), "queues is empty"),
        (lambda: orrery.App(agent_options={"queues": []}), "queues is empty"),
        (lambda: orrery.Client(UNREACHABLE).invoke("t", agent="a", selector="gpu"), "remove selector"),
        (lambda: run_worker(orrery.App(), "--apply-schedules=a", "--slots=1", "--reload"), "remove --slots, --reload"),
    ],
)
def test_option_is_rejected(use: Callable[[], object], message: str) -> None:
    with pytest.raises((TypeError, ValueError, SystemExit), match=message):
        use()


def test_connection_flags_override_agent_options() -> None:
    app = orrery.App(agent_options={"namespace": "configured"})
    new_task(app)
    app.configure_agent(lambda agent: sys.exit(agent._runtime._config.connect.namespace))

    with pytest.raises(SystemExit, match="flag"):
        run_worker(app, "--namespace=flag")
