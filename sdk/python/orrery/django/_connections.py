"""Manages a worker's database connections, treating each job as Django treats a request."""

from __future__ import annotations

import functools
import os
from collections.abc import Awaitable, Callable
from typing import Any

from asgiref.sync import ThreadSensitiveContext, sync_to_async
from django.db import close_old_connections, connections, reset_queries

from .._agent.steps.introspection import current_task
from ..job import BlockingJob, Job
from ._commit import in_own_transaction

# Connections and pools that belong to the parent process. These references prevent their
# finalizers from running, which could end the parent's database sessions.
_inherited: list[object] = []


def wrap(handler: Callable[[BlockingJob], Any]) -> Callable[[BlockingJob], Any]:
    """Closes broken connections, and those older than CONN_MAX_AGE, before and after each job."""

    @functools.wraps(handler)
    def run(job: BlockingJob) -> Any:
        reset_queries()
        close_old_connections()
        try:
            return handler(job)
        finally:
            _discard_open_transactions()
            close_old_connections()

    return run


def wrap_async(handler: Callable[[Job], Awaitable[Any]]) -> Callable[[Job], Awaitable[Any]]:
    """Gives each job its own thread for ORM calls, and closes that thread's connections afterward."""

    @functools.wraps(handler)
    async def run(job: Job) -> Any:
        async with ThreadSensitiveContext():  # type: ignore[no-untyped-call, unused-ignore]
            try:
                return await handler(job)
            finally:
                # If the job was cancelled during an ORM call, this also waits for that call.
                await sync_to_async(connections.close_all)()

    return run


def close_thread_connections() -> None:
    """Closes the connections of a thread that jobs share, such as a thread of asyncio.to_thread.

    Otherwise, the thread would never replace a broken connection or return one to its pool.
    """
    _discard_open_transactions()
    connections.close_all()


def _discard_open_transactions() -> None:
    """Replaces connections that were left inside atomic(), which Django would never reopen.

    This happens if a timeout interrupts a task while it enters or leaves the block.
    """
    for connection in connections.all(initialized_only=True):
        if connection.in_atomic_block:
            del connections[connection.alias]
            connection.close()


def check_step() -> str | None:
    """Rejects a step inside atomic(). A rollback would discard its writes, but it would stay recorded."""
    for connection in connections.all(initialized_only=True):
        if in_own_transaction(connection):
            return (
                "is inside transaction.atomic(), so it would stay recorded after a rollback; "
                "end the transaction first, or open it inside a step's function"
            )
    return None


async def prepare_step_retry() -> None:
    """Closes broken connections, on which every retry within the same attempt would fail."""
    if current_task():
        await sync_to_async(_close_broken_connections)()
    else:
        _close_broken_connections()


def _close_broken_connections() -> None:
    for connection in connections.all(initialized_only=True):
        if connection.errors_occurred and not connection.in_atomic_block:
            connection.close_if_unusable_or_obsolete()


def prepare_for_fork() -> None:
    """Closes the connections opened at startup, and makes forked processes open their own."""
    connections.close_all()
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=_abandon_inherited)


def _abandon_inherited() -> None:
    for connection in connections.all():
        # A pool's threads do not survive a fork. Django has no public way to drop an open pool.
        pool = getattr(connection, "_connection_pools", {}).pop(connection.alias, None)
        _inherited.append((connection, pool))
        del connections[connection.alias]
