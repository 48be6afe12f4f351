"""Tests enqueuing inside Django's transactions."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from asgiref.sync import async_to_sync
from django.core.handlers.base import BaseHandler
from django.db import NotSupportedError, connection, transaction
from django.test import TestCase, override_settings

import orrery
from nodes import TIMEOUT
from orrery import Submission
from orrery._client.provisional import role_filters
from orrery.testing import JobRecorder
from test_django import needs_django_6, orrery_app_path

__all__ = ["orrery_app_path"]

WAYS: dict[str, Any] = {
    "one": lambda task, value: task.enqueue(value),
    "many": lambda task, value: task.enqueue_many([task.submission(value)])[0],
    "async": lambda task, value: async_to_sync(task.enqueue_async)(value),
    "event loop": lambda task, value: asyncio.run(task.enqueue_async(value)),
    "many async": lambda task, value: async_to_sync(task.enqueue_many_async)([task.submission(value)])[0],
}


@pytest.fixture
def repeat(orrery_app: orrery.App) -> Any:
    return orrery_app.tasks["repeat"]


def values(recorder: JobRecorder) -> list[Any]:
    return [job.payload["value"] for job in recorder.enqueued]


@pytest.mark.parametrize("way", WAYS)
def test_only_committed_jobs_are_enqueued(way: str, repeat: Any, orrery_jobs: JobRecorder) -> None:
    with transaction.atomic():
        discarded = WAYS[way](repeat, "rollback")
        transaction.set_rollback(True)
    with transaction.atomic():
        value = [1]
        handle = WAYS[way](repeat, value)
        value.append(2)
        with transaction.atomic():
            WAYS[way](repeat, "savepoint")
            transaction.set_rollback(True)
        assert (values(orrery_jobs), handle.state()) == ([], "pending")
        for wait in handle.wait, async_to_sync(handle.wait_async), repeat.handle(handle.id).wait, handle.cancel:
            with pytest.raises(RuntimeError, match="until the transaction commits"):
                wait()
    assert (values(orrery_jobs), repeat.handle(handle.id).wait()) == ([[1]], [1])
    with pytest.raises(orrery.NotFound, match="rolled back"):
        discarded.wait()


@pytest.mark.parametrize("rolled_back", [None, "default", "persistent"])
def test_every_database_must_commit(rolled_back: str | None, repeat: Any, orrery_jobs: JobRecorder) -> None:
    with transaction.atomic():
        with transaction.atomic("persistent"):
            repeat.enqueue(1)
            if rolled_back:
                transaction.set_rollback(True, rolled_back)
        assert values(orrery_jobs) == []
    assert values(orrery_jobs) == ([] if rolled_back else [1])


def test_tasks_of_any_app_can_opt_out_or_choose_a_database() -> None:
    app = orrery.App()
    choices: list[bool | str] = [True, "default", "persistent", False]
    with JobRecorder(app) as jobs, transaction.atomic():
        for choice in choices:
            app.task(name=str(choice), on_commit=choice)(lambda: None).enqueue()
    assert [job.type for job in jobs.enqueued] == ["persistent", "False", "True", "default"]


def test_task_sees_the_id_that_the_caller_stored() -> None:
    app = orrery.App()
    task = app.task(name="own_id")(lambda: getattr(orrery.current_job(), "id"))
    with JobRecorder(app):
        with transaction.atomic():
            id = task.enqueue().id
        assert task.handle(id).wait() == id


def test_atomic_requests(orrery_jobs: JobRecorder, monkeypatch: pytest.MonkeyPatch) -> None:
    from orrery.django import enqueue_on_commit

    monkeypatch.setitem(connection.settings_dict, "ATOMIC_REQUESTS", True)

    def view(divisor: int) -> float:
        enqueue_on_commit(Submission("repeat", {"value": divisor}))
        return 1 / divisor

    BaseHandler().make_view_atomic(view)(1)
    with pytest.raises(ZeroDivisionError):
        BaseHandler().make_view_atomic(view)(0)
    assert values(orrery_jobs) == [1]


def test_mistakes_raise_at_the_call(repeat: Any) -> None:
    with transaction.atomic():
        with pytest.raises(TypeError):
            repeat.enqueue(object())
        with pytest.raises(orrery.TooLarge):
            repeat.enqueue("x" * (1 << 20))
        for options in {"priority": 10}, {"queue": "a b"}, {"metadata": {"user": 7}}:
            with pytest.raises(orrery.Invalid):
                repeat.options(**options).enqueue(1)
    transaction.set_autocommit(False)
    try:
        with pytest.raises(transaction.TransactionManagementError, match="autocommit is off"):
            repeat.enqueue(1)
    finally:
        transaction.set_autocommit(True)


@pytest.mark.parametrize("error, requests", [(orrery.Invalid, 2), (orrery.Unavailable, 1)])
def test_failure_is_raised_after_the_other_hooks(
    error: Any, requests: int, repeat: Any, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    events = []

    def submit(*_: object) -> None:
        events.append("request")
        raise error("no")

    monkeypatch.setattr(orrery.Client, "submit", submit)
    with pytest.raises(error), transaction.atomic():
        handles = repeat.enqueue(1), repeat.enqueue(2)
        transaction.on_commit(lambda: events.append("hook"))
    assert events == ["request"] * requests + ["hook"]
    assert caplog.text.count("enqueuing repeat failed") == 2
    with pytest.raises(error):
        handles[1].wait()


def test_failure_of_another_hook_loses_no_job(repeat: Any, orrery_jobs: JobRecorder) -> None:
    with pytest.raises(ZeroDivisionError), transaction.atomic():
        transaction.on_commit(lambda: 1 / 0)
        repeat.enqueue(1)
    assert values(orrery_jobs) == [1]


def test_recorder_under_testcase(repeat: Any, orrery_app: orrery.App, orrery_jobs: JobRecorder) -> None:
    class Case(TestCase):  # type: ignore[misc, unused-ignore]
        pass

    Case.setUpClass()
    try:
        for value in "commit", "rollback":
            with transaction.atomic():
                repeat.enqueue(value)
                assert value not in values(orrery_jobs)
                transaction.set_rollback(value == "rollback")
        with Case.captureOnCommitCallbacks(execute=True), transaction.atomic():
            repeat.enqueue("captured")
        orrery_app.tasks["forward"].enqueue("task")
        assert (orrery_jobs.run(), values(orrery_jobs)) == (4, ["commit", "captured", "task", "task"])
    finally:
        Case.tearDownClass()
        Case.doClassCleanups()


@pytest.mark.usefixtures("orrery_worker")
def test_early_ids_work_in_another_process(repeat: Any, orrery_app: orrery.App) -> None:
    with transaction.atomic():
        ids = [repeat.enqueue("plain").id, repeat.options(correlation_id="mine").enqueue("correlated").id]
        ids += [repeat.options(depends_on=ids[:1]).enqueue("dependent").id]
    ids.append(orrery_app.tasks["forward"].enqueue("worker").wait(TIMEOUT))
    code = (
        f"import orrery; t = orrery.App().task(name='repeat')(lambda: 0); print(*(t.handle(i).wait(30) for i in {ids}))"
    )
    output = subprocess.check_output([sys.executable, "-c", code], text=True, cwd=Path(__file__).parents[1])
    assert output.split() == ["plain", "correlated", "dependent", "worker"]


@pytest.mark.usefixtures("orrery_worker")
@pytest.mark.parametrize(
    "options", [{"unique": True}, {"idempotency_key": "k"}, {"debounce": {"wait": "1h", "key": "k"}}]
)
def test_job_that_may_merge_has_an_id_only_after_the_commit(options: Any, orrery_client: orrery.Client) -> None:
    from django_project.tasks import own_id

    task = own_id.options(**options) if "debounce" in options else own_id.options(delay=3600, **options)
    ids = [task.enqueue().id]
    with transaction.atomic():
        transaction.on_commit(lambda: ids.append(handle.id))  # runs before the job's own hook
        handle: Any = task.enqueue()
        assert "deferred" in repr(handle)
        with pytest.raises(RuntimeError, match="transaction.on_commit"):
            _ = handle.id
    orrery_client.promote(handle.id)
    assert ids == [handle.wait(TIMEOUT)] * 2


@needs_django_6
def test_django_task_that_may_merge(
    orrery_client: orrery.Client, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    from django_project.emails import describe

    monkeypatch.setitem(describe.get_backend().options, "unique", True)
    first = describe.enqueue()
    with caplog.at_level("DEBUG", "django.tasks"), transaction.atomic():
        result = describe.enqueue()
        assert "deferred" in repr(result)
        with pytest.raises(RuntimeError, match="transaction.on_commit"):
            _ = result.id
    result.refresh()
    assert [result.id] == [first.id] == [str(job.id) for job in orrery_client.jobs()]
    assert f"Task id={first.id} " in caplog.text


def test_outbox(repeat: Any, request: pytest.FixtureRequest) -> None:
    if connection.vendor != "postgresql":
        pytest.skip("set ORRERY_TEST_POSTGRES to a PostgreSQL URL")
    client = request.getfixturevalue("orrery_client")
    with override_settings(ORRERY={"OUTBOX": True}), connection.cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE orrery_outbox (job json, error text)")
        for value in "rollback", "commit":
            with transaction.atomic():
                handle = repeat.handle(repeat.enqueue(value).id)
                with pytest.raises(RuntimeError, match="until the transaction commits"):
                    handle.wait()
                transaction.set_rollback(value == "rollback")
        assert (handle.state(), list(client.jobs())) == ("pending", [])
        with pytest.raises(TimeoutError, match="orrery-relay"):
            handle.wait(0.2)
        cursor.execute("DELETE FROM orrery_outbox RETURNING job")
        [(body,)] = cursor.fetchall()
        stored = client.request("POST", "/v1/jobs", body)  # as the relay would
        handle.cancel()
        assert client.get(stored["id"]).state == "cancelled"
        for task in repeat.options(unique=True), repeat.options(idempotency_key="key"):
            with pytest.raises(RuntimeError, match="relay may merge"), transaction.atomic():
                _ = task.enqueue(1).id
        with pytest.raises(NotSupportedError, match="several"), transaction.atomic(), transaction.atomic("persistent"):
            repeat.enqueue(1)


@needs_django_6
@pytest.mark.usefixtures("orrery_worker")
def test_django_tasks_from_any_module_run_after_the_commit(orrery_client: orrery.Client) -> None:
    from django_project.emails import describe, greet

    with transaction.atomic():
        result = async_to_sync(describe.using(priority=7).aenqueue)()
        result.refresh()
        assert (result.status, list(orrery_client.jobs())) == ("READY", [])
        moved = greet.using(backend="eager").enqueue()
        assert orrery_client.wait(moved.id, timeout=TIMEOUT).result == "hello"
    orrery_client.wait(next(orrery_client.jobs()).id, timeout=TIMEOUT)
    stored = describe.get_result(result.id)
    assert (stored.id, stored.task.priority, stored.return_value) == (result.id, 7, [result.id, 7])


@needs_django_6
def test_django_tasks_that_could_never_run_raise() -> None:
    from django.tasks import task
    from django.tasks.exceptions import InvalidTask

    from django_project.tasks import parse
    from orrery.django import _discovery

    with pytest.raises(InvalidTask, match="no worker would serve"):
        parse.using(backend="eager", queue_name="unlisted").enqueue([])
    with pytest.raises(InvalidTask, match="a worker cannot find"):
        task(values).enqueue(None)
    with pytest.raises(TypeError, match="texts"):
        parse.enqueue()
    assert [_discovery.find(path) for path in ("os.system", "this.s", "django_project.tasks.count_uses")] == [None] * 3
    assert "this" not in sys.modules


@pytest.mark.usefixtures("orrery_worker")
def test_early_id_works_in_the_task_and_the_client(orrery_client: orrery.Client) -> None:
    from django_project.tasks import own_id

    with transaction.atomic():
        ids = [own_id.enqueue().id, own_id.options(correlation_id="mine").enqueue().id]
        delayed = own_id.options(delay=3600).enqueue().id
    assert [orrery_client.wait(id, timeout=TIMEOUT).result for id in ids] == ids
    assert list(orrery_client.watch(ids[0]))[-1].end
    assert orrery_client.create_watch_token(job=delayed).token
    assert (orrery_client.cancel(delayed).type, own_id.handle(delayed).state()) == ("own_id", "cancelled")
    copied = own_id.options(metadata=orrery_client.get(ids[0]).metadata).enqueue()
    assert copied.wait(TIMEOUT) == copied.id
    with transaction.atomic(), pytest.raises(orrery.NotFound, match="has not committed"):
        orrery_client.get(own_id.enqueue().id)


@needs_django_6
def test_every_django_task_has_its_own_job_type(orrery_app: orrery.App, orrery_client: orrery.Client) -> None:
    """A shared type would bypass a role that is restricted by type."""
    from django_project.emails import describe, greet

    for task in describe, greet.using(backend="default"):
        assert orrery_client.get(task.enqueue().id).type == task.module_path


def test_narrowed_role_searches_only_the_jobs_that_it_covers() -> None:
    roles = [{"queues": ["mail"]}, {"types": ["shop.*", "echo"]}]
    filters = list(role_filters(roles, {"shop.send", "admin.purge"}))
    assert filters == [{"queue": "mail", "type": None}, {"queue": None, "type": "echo,shop.send"}]
