"""A decorator under @app.task receives the same arguments in a job as in a direct call."""

from __future__ import annotations

import functools
from collections.abc import Callable
from datetime import timedelta
from typing import TYPE_CHECKING, Any
from uuid import UUID

import pytest

import orrery
from orrery.testing import JobRecorder, run_handler

if TYPE_CHECKING:
    from sqlite3 import Connection

ID = UUID(int=1)


def spy(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> str:
        return repr((args, kwargs, function(*args, **kwargs)))

    return wrapper


def inject_first(function: Any) -> Any:
    return functools.wraps(function)(lambda *args, **kwargs: function("db", *args, **kwargs))


def inject_keyword(function: Any) -> Any:
    return functools.wraps(function)(lambda *args, **kwargs: function(*args, db="db", **kwargs))


def inject_last(function: Any) -> Any:
    return functools.wraps(function)(lambda *args: function(*args, "db"))


def consume_first(function: Any) -> Any:
    return functools.wraps(function)(lambda tenant, *args, **kwargs: function(*args, **kwargs) + tenant)


def edit_keywords(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        kwargs["db"] = kwargs.pop("using", "db")
        return function(*args, **kwargs)

    return wrapper


def prepend(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*args: Any) -> Any:
        args = ("db",) + args
        return function(*args)

    return wrapper


def inject_indirectly(function: Any) -> Any:
    return functools.wraps(function)(lambda *args: functools.partial(function, "db")(*args))


class InjectingObject:
    def __init__(self, function: Any) -> None:
        self.function = function
        functools.update_wrapper(self, function)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        return self.function("db", *args, **kwargs)


def plain(id: UUID, size: int = 1) -> str:
    return repr((id, size))


def untyped_first(db: Any, id: UUID, size: int = 1) -> str:
    return repr((db, id, size))


def typed_first(db: Connection, id: UUID) -> str:
    return repr((db, id))


def typed_last(id: UUID, db: Connection) -> str:
    return repr((db, id))


@pytest.mark.parametrize(
    "function, args, kwargs",
    [
        (plain, [ID], {}),
        (plain, [ID, 2], {}),
        (plain, [ID], {"size": 2}),
        (plain, [], {"id": ID}),
        (functools.cache(plain), [ID], {}),
        (inject_first(untyped_first), [ID, 2], {}),
        (inject_first(typed_first), [], {"id": ID}),
        (InjectingObject(untyped_first), [ID], {}),
        (prepend(untyped_first), [ID, 2], {}),
        (inject_indirectly(typed_first), [ID], {}),
        (inject_keyword(typed_last), [ID], {}),
        (inject_keyword(typed_first), [], {"id": ID}),
        (inject_last(typed_last), [ID], {}),
        (edit_keywords(typed_last), [ID], {"using": "replica"}),
        (consume_first(plain), ["acme", ID], {"size": 2}),
    ],
)
def test_every_route_matches_a_direct_call(function: Callable[..., str], args: Any, kwargs: Any) -> None:
    app = orrery.App()
    task: Any = app.task(spy(function))
    expected = task(*args, **kwargs)
    submission = task.submission(*args, **kwargs)
    assert submission.payload.get("id") == str(ID) or submission.payload.keys() == {"orrery.args"}

    @app.task
    def parent() -> Any:
        return parent.current_job().invoke("child", submission)

    with JobRecorder(app):
        assert task.enqueue(*args, **kwargs).wait() == expected
        assert task.enqueue_many([submission])[0].wait() == expected
        assert parent.enqueue().wait() == expected
    assert run_handler(task, submission).result == expected
    app.schedule("s", timedelta(minutes=5), task, args, kwargs)
    assert app._schedules["s"]() == {"name": "s", "expressions": "@every 300s", "template": submission.body()}


def test_other_clients_pass_required_arguments_by_position() -> None:
    task: Any = orrery.App().task(spy(inject_first(untyped_first)))
    assert run_handler(task, {"id": str(ID), "size": 2}).result == task(ID, size=2)


def test_hidden_parameters_are_not_guessed() -> None:
    def charge(db: Any, amount: float, account: int) -> str:
        return repr((db, amount, account))

    task: Any = orrery.App().task(inject_indirectly(charge))
    assert run_handler(task, task.submission(1.5, 2)).result == task(1.5, 2)
    assert task.submission(1.5, 2).payload == {"orrery.args": [1.5, 2]}
    with pytest.raises(TypeError, match="annotated type.*by keyword"):
        task.submission([(1, 2)], 2)


@pytest.mark.parametrize(
    "options",
    [
        {"unique": {"by": ["/id"]}},
        {"concurrency": [{"key_from": "payload['id']", "limit": 1}]},
        {"fairness_key_from": "payload.id"},
    ],
)
def test_keys_need_named_arguments(options: Any) -> None:
    def declare(function: Any) -> Any:
        return orrery.App().task(**options)(function)

    for decorator in inject_indirectly, prepend:
        with pytest.raises(TypeError, match="depends on 'id'.*by keyword"):
            declare(decorator(untyped_first)).submission(ID, ID)
    with pytest.raises(TypeError, match="depends on 'id'.*'key'"):
        declare(functools.wraps(plain)(lambda key: plain(key))).submission(ID)
    assert declare(functools.cache(plain)).submission(id=ID).payload == {"id": str(ID)}
    assert declare(functools.cache(plain)).submission(ID, 2).payload == {"id": str(ID), "size": 2}
    assert declare(inject_first(untyped_first)).submission(ID).payload == {"id": str(ID), "size": 1}


def test_mistakes_are_rejected_at_the_call() -> None:
    task: Any = orrery.App().task(inject_first(untyped_first))
    with pytest.raises(TypeError, match="missing.*'id'"):
        task.submission()
    with pytest.raises(TypeError, match="unexpected.*'sise'"):
        task.submission(ID, sise=2)


@pytest.mark.parametrize("options", [{"unique": True}, {"idempotency_key": "k"}])
def test_deduplication_ignores_the_call_style(orrery_client: orrery.Client, options: Any) -> None:
    task: Any = orrery.App().task(**options)(spy(plain))
    by_name = orrery.Submission(task.name, {"id": str(ID), "size": 2}, **options)
    jobs = [task.submission(ID, 2), task.submission(size=2, id=ID), by_name]
    assert len({orrery_client.submit(job).id for job in jobs}) == 1
