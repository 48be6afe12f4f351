"""Annotations that name a type imported under TYPE_CHECKING.

This module omits `from __future__ import annotations`, so that reading an annotation evaluates it.
"""

import functools
from collections.abc import Callable
from datetime import date
from typing import TYPE_CHECKING, Any

import pytest

import orrery
from orrery.testing import run_handler

if TYPE_CHECKING:
    from sqlite3 import Connection

DAY = date(2030, 1, 2)


def inject(function: Callable[..., int]) -> Callable[..., int]:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> int:
        return function(None, *args, **kwargs)

    return wrapper


def test_injected_parameter_needs_no_type_at_run_time() -> None:
    @orrery.App().task
    @inject
    def year(db: Connection, day: date) -> int:
        return day.year

    assert run_handler(year, year.submission(DAY)).result == 2030


def test_undefined_argument_type_is_reported() -> None:
    @orrery.App().task
    def query(db: list[Connection]) -> None: ...

    with pytest.raises(TypeError, match="'Connection' is undefined.*outside TYPE_CHECKING"):
        query.submission([])


def test_step_keeps_its_return_type() -> None:
    def days(db: Connection | None = None) -> frozenset[date]:
        return frozenset([DAY])

    def handler(job: orrery.BlockingJob) -> bool:
        return job.step("days", days) == frozenset([DAY])

    assert run_handler(handler).result is True
