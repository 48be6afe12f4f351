# mypy: ignore-errors
"""Checks that the keys of a task see the arguments that a caller omits."""

import enum
import functools
import threading

import pytest

import orrery
from orrery._agent.steps.children import Children


def sync(customer: int, full: bool = False) -> None:
    pass


def task_of(function, **options):
    return orrery.App().task(name="task", **options)(function)


@pytest.mark.parametrize(
    "options",
    [
        {"unique": True},
        {"unique": {}},
        {"debounce": {"wait": "1s"}},
        {"ordering_key_from": "string(payload.full)"},
        {"fairness_key_from": "string(payload.full)"},
        {"concurrency": [{"key_from": "string(payload.full)", "limit": 1}]},
        {"rate": [{"key_from": "string(payload.full)", "n": 1, "per": "1s"}]},
    ],
)
def test_payload_has_the_defaults(options):
    for task in task_of(sync, **options), task_of(sync).options(**options):
        assert task.submission(7).payload == task.submission(7, False).payload == {"customer": 7, "full": False}


@pytest.mark.parametrize("options", [{}, {"unique": False}, {"ordering_key": "k"}, {"concurrency": [{"key": "k"}]}])
def test_other_payloads_have_only_the_arguments(options):
    assert task_of(sync, **options).submission(7).payload == {"customer": 7}


class Mode(enum.StrEnum):
    FAST = "fast"


LOCK = threading.Lock()


def test_default_that_would_change_is_skipped():
    def export(lock=LOCK, untyped=Mode.FAST, mode: Mode = Mode.FAST, seconds: float = 5, limit: int | None = None):
        pass

    assert task_of(export, unique=True).submission().payload == {"mode": "fast", "seconds": 5, "limit": None}


def test_decorator_still_supplies_an_omitted_argument():
    def with_session(function):
        @functools.wraps(function)
        def wrapper(*args, **kwargs):
            kwargs.setdefault("session", "new")
            return function(*args, **kwargs)

        return wrapper

    def traced(function):
        @functools.wraps(function)
        def wrapper(*args, **kwargs):
            return function(*args, **kwargs)

        return wrapper

    def load(region: str = "eu", session: str | None = None):
        pass

    assert task_of(with_session(load), unique={"by": ["/region"]}).submission().payload == {"region": "eu"}
    assert task_of(traced(load), unique=True).submission().payload == {"region": "eu", "session": None}


@pytest.mark.parametrize("args", [(), ("us",)])
def test_digest_of_a_child_has_only_the_passed_arguments(args):
    def reindex(region: str = "eu", full: bool = False):
        pass

    def digest(**options):
        return Children("step", [task_of(reindex, **options).submission(*args)]).digest

    assert digest(ordering_key_from="payload.region") == digest()


def test_removed_attempts_of_an_ordered_task_get_its_default():
    task = task_of(sync, ordering_key="k", max_attempts=2).options(max_attempts=None)

    assert task.submission(7).max_attempts == 20
    assert task.options(without=["ordering_key"]).submission(7).max_attempts == 5
