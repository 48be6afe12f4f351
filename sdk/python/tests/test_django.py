"""Tests orrery.django. It uses PostgreSQL if ORRERY_TEST_POSTGRES is set, and otherwise SQLite."""

from __future__ import annotations

import copy
import logging
from collections.abc import Iterator
from datetime import datetime, timezone
from json import JSONDecodeError
from unittest import mock

import django
import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.core.exceptions import ImproperlyConfigured
from django.core.management import call_command
from django.db import connection, connections, transaction
from django.test import TestCase, override_settings

import orrery
from nodes import TIMEOUT, binary
from orrery.testing import JobRecorder, run_handler, run_handler_async

needs_django_6 = pytest.mark.skipif(django.VERSION < (6, 0), reason="django.tasks is new in Django 6.0")


@pytest.fixture(scope="module", autouse=True)
def orrery_app_path(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Configures Django. orrery.django reads the settings, so the tests import it afterward."""
    binary()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("DJANGO_SETTINGS_MODULE", "django_project.settings")
        patch.setenv("TEST_SQLITE_FILE", str(tmp_path_factory.mktemp("django") / "db"))
        django.setup()
        yield "orrery.django:app"
        connections.close_all()


def test_unknown_setting_is_rejected() -> None:
    from orrery.django import _settings

    with override_settings(ORRERY={"URL": ""}), pytest.raises(ImproperlyConfigured, match="'URL'.*ADDRESSES"):
        _settings.app_arguments()


@needs_django_6
def test_backend_reports_settings_without_effect(caplog: pytest.LogCaptureFixture) -> None:
    from orrery.django.backend import OrreryBackend

    with pytest.raises(ImproperlyConfigured, match="queue_name"):
        OrreryBackend("other", {"OPTIONS": {"queue": "mail"}})
    OrreryBackend("other", {"ENQUEUE_ON_COMMIT": False})
    assert "ignoring ENQUEUE_ON_COMMIT in TASKS['other']" in caplog.text


@pytest.mark.usefixtures("orrery_worker")
def test_worker_manages_connections(orrery_app: orrery.App) -> None:
    def run(task: str, alias: str = "persistent") -> object:
        return orrery_app.tasks[f"django_project.tasks.{task}"].enqueue(alias).wait(TIMEOUT)

    assert [run("use", "default"), run("use", "default")] == [1, 1]
    assert [run("use"), run("use_in_child"), run("use")] == [1, 1, 2]
    run("leave_transaction_open")
    assert run("use") == 1
    assert [run("use_async"), run("use_async")] == [1, 1]
    assert run("use_in_thread") == 1


def test_recorded_jobs_share_the_connection_of_the_test(orrery_jobs: JobRecorder) -> None:
    from django_project.tasks import count_uses, use, use_async

    for run in orrery_jobs.run, async_to_sync(orrery_jobs.run_async):
        before = count_uses("default")
        handles = use.enqueue("default"), use_async.enqueue("default")
        run()
        assert [handle.wait() for handle in handles] == [before + 1, before + 2]


def test_run_handler_shares_the_connection_of_the_test() -> None:
    from django_project.tasks import count_uses, use, use_async

    for run in run_handler, async_to_sync(run_handler_async):
        before = count_uses("default")
        assert [run(task, {"alias": "default"}).result for task in (use, use_async)] == [before + 1, before + 2]


@pytest.mark.parametrize("asynchronous", [False, True])
def test_step_is_retried_on_a_new_connection(asynchronous: bool) -> None:
    def query(job: orrery.Job | orrery.BlockingJob) -> int:
        if job.step_attempt == 1:
            connection.ensure_connection()
            connection.connection.close()
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
        return job.step_attempt

    def handler(job: orrery.BlockingJob) -> int:
        return job.step("query", query, job)

    async def async_handler(job: orrery.Job) -> int:
        return await job.step("query", sync_to_async(query), job)

    assert run_handler(async_handler if asynchronous else handler).result == 2


def test_step_inside_a_transaction_fails_before_it_runs() -> None:
    def handler(job: orrery.BlockingJob) -> None:
        job.step("outside", transaction.atomic(lambda: 1))
        with transaction.atomic("persistent"):
            job.step("inside", lambda: 2)

    class Case(TestCase):  # type: ignore[misc, unused-ignore]
        databases = {"default", "persistent"}

    Case.setUpClass()  # the transactions of a TestCase do not count
    try:
        run = run_handler(handler)
    finally:
        Case.tearDownClass()
        Case.doClassCleanups()
    assert run.steps == {"outside": 1}
    assert isinstance(run.error, orrery.Failure) and run.error.permanent
    assert "'inside' is inside transaction.atomic()" in str(run.error)


@pytest.mark.usefixtures("orrery_worker")
@needs_django_6
def test_tasks_backend_runs_and_retries_tasks(orrery_client: orrery.Client) -> None:
    from django.tasks.exceptions import TaskResultDoesNotExist

    from django_project.tasks import parse

    retried, failed = parse.using(queue_name="mail").enqueue(("{", "7")), parse.enqueue(texts=[])
    for result in retried, failed:
        orrery_client.wait(result.id, timeout=TIMEOUT)
        result.refresh()
    assert (retried.return_value, retried.attempts, retried.errors[0].exception_class) == (7, 2, JSONDecodeError)
    assert (failed.status, [error.exception_class for error in failed.errors]) == ("FAILED", [IndexError] * 2)
    later = parse.using(run_after=datetime(2040, 1, 1, tzinfo=timezone.utc))
    jobs = [orrery_client.get(later.using(priority=p).enqueue([]).id) for p in (-100, -1, 0, 1, 100)]
    assert [(job.state, job.priority) for job in jobs] == [("scheduled", p) for p in (0, 3, 4, 5, 9)]
    assert parse.get_result(jobs[0].id).status == "READY"
    for id in "x", "999", orrery_client.submit("os.system").id:
        with pytest.raises(TaskResultDoesNotExist):
            parse.get_result(id)


@needs_django_6
@pytest.mark.usefixtures("orrery_worker")
def test_backend_options_apply_to_a_job_by_name(orrery_client: orrery.Client) -> None:
    from django_project.tasks import parse

    job = orrery_client.run(parse.module_path, {"args": [[]], "kwargs": {}}, timeout=TIMEOUT)
    assert (job.state, len(job.attempts)) == ("failed", 2)

    other = parse.using(backend="eager").enqueue(["7"])
    assert orrery_client.wait(other.id, timeout=TIMEOUT).max_attempts == 5


@needs_django_6
@pytest.mark.usefixtures("orrery_worker")
def test_another_backend_removes_the_declared_options(orrery_client: orrery.Client) -> None:
    from django_project.tasks import refresh

    by_name = orrery_client.submit(refresh.module_path, {"args": [], "kwargs": {}})
    assert (by_name.state, int(refresh.enqueue().id)) == ("scheduled", by_name.id)

    other = refresh.using(backend="eager").enqueue()
    assert orrery_client.wait(other.id, timeout=TIMEOUT).state == "completed"
    assert int(other.id) != by_name.id


@needs_django_6
def test_run_after_replaces_the_delay_of_a_backend(orrery_jobs: JobRecorder) -> None:
    from django_project.tasks import refresh

    start = datetime(2040, 1, 1, tzinfo=timezone.utc)
    refresh.using(run_after=start).enqueue()

    assert (orrery_jobs.enqueued[0].run_at, orrery_jobs.enqueued[0].delay) == (start, None)


@needs_django_6
def test_tasks_backend_sends_signals(orrery_jobs: JobRecorder, caplog: pytest.LogCaptureFixture) -> None:
    from django_project.tasks import parse

    with caplog.at_level("DEBUG", "django.tasks"):  # Django logs each signal
        result = parse.enqueue(["7"])
        orrery_jobs.run()
    events = [record.message.split("=")[-1] for record in caplog.records if record.name == "django.tasks"]
    assert (events, parse.get_result(result.id).return_value) == (["default", "RUNNING", "SUCCESSFUL"], 7)


@needs_django_6
def test_tasks_backend_discards_a_result_that_is_not_json(orrery_jobs: JobRecorder) -> None:
    from django_project.tasks import parse

    result = parse.enqueue(["7"])
    with mock.patch("django_project.tasks.json", loads=lambda _: datetime.now()):
        orrery_jobs.run()
    result.refresh()
    assert result.status == "SUCCESSFUL"
    with pytest.raises(orrery.NotFound, match="discarded.*datetime"):
        _ = copy.copy(result).return_value


@needs_django_6
def test_django_logs_no_exception_of_a_job_with_secrets(
    orrery_app: orrery.App, caplog: pytest.LogCaptureFixture
) -> None:
    task = orrery_app.tasks["django_project.tasks.parse"]
    for secrets in {}, {"KEY": "hunter2"}:
        caplog.clear()
        run_handler(task, {"args": [[]], "kwargs": {}}, secrets=secrets)
        assert ("IndexError" in caplog.text) == (not secrets)


def test_worker_removes_the_duplicate_console_handler(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orrery._tasks.command.run", lambda *_, **__: None)
    call_command("orrery_worker")
    assert [handler.name for handler in logging.getLogger("django").handlers] == ["mail_admins"]
