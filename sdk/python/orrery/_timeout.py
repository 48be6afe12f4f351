"""Bounds how long something may take."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Coroutine
from typing import Any, TypeVar

T = TypeVar("T")


async def with_timeout(seconds: float | None, coroutine: Coroutine[Any, Any, T]) -> T:
    """Returns what a coroutine does, or raises asyncio.TimeoutError after so many seconds; None is no bound.

    Before Python 3.12 asyncio.wait_for can lose the cancellation of its caller, and it makes a task for each
    call. Python 3.10 has nothing else."""
    if sys.version_info >= (3, 11):
        async with asyncio.timeout(seconds):
            return await coroutine
    return await asyncio.wait_for(coroutine, seconds)
