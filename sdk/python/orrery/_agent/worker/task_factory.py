"""Creates the tasks of a handler so that sets of them have the same order in every replay.

asyncio.wait returns sets, and an ordinary task hashes by its address.
"""

from __future__ import annotations

import asyncio
from typing import Any

from ..steps.operations import running_step
from .invocation import current_invocation


class _NumberedTask(asyncio.Task[Any]):
    def __init__(self, job: int, number: int, coroutine: Any, **options: Any) -> None:
        # Task.__init__ adds the task to a set that all jobs share. The job's ID prevents collisions there.
        self._hash = (job << 16) + number
        super().__init__(coroutine, **options)

    def __hash__(self) -> int:
        return self._hash


def create_task(loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
    invocation = current_invocation()
    # A replay skips the functions of recorded steps, so their tasks must not use up numbers.
    if invocation is None or "job" not in invocation.message or running_step.get():
        return asyncio.Task(coroutine, loop=loop, **options)
    return _NumberedTask(invocation.message["job"], next(invocation.task_numbers), coroutine, loop=loop, **options)
