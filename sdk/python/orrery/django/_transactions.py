"""Ties the creation of a job to a database transaction."""

from __future__ import annotations

import copy

from django.db import NotSupportedError, transaction

from .. import outbox
from ..records import Submission
from . import _settings
from ._app import app


def enqueue_on_commit(submission: Submission, *, using: str | None = None, robust: bool = False) -> None:
    """Enqueues a job after the current transaction commits, or immediately outside a transaction.

    Nothing is enqueued if the transaction or an enclosing savepoint rolls back. The job is lost
    if the process crashes or the cluster is unavailable after the commit. To prevent that, use
    enqueue_in_outbox().

    Args:
        submission: The job, usually from task.submission(...). It is copied immediately.
        using: The database alias. Defaults to "default".
        robust: If true, a failed request is logged. By default, it raises orrery.Error after the
            commit, and Django skips the transaction's remaining on_commit callbacks.
    """
    job = copy.deepcopy(_check(submission))
    transaction.on_commit(lambda: app._clients.job_client.submit(job), using=using, robust=robust)


def enqueue_in_outbox(submission: Submission, *, using: str | None = None) -> None:
    """Writes a job to the outbox table, so that it commits or rolls back with your data.

    The relay submits the job after the commit. See docs/guides/transactional-enqueue.md.

    Args:
        submission: The job, usually from task.submission(...).
        using: The database alias. Defaults to "default".

    Raises:
        django.db.Error: The database is not PostgreSQL, or the insert failed.
    """
    connection = transaction.get_connection(using)
    if connection.vendor != "postgresql":
        raise NotSupportedError(f"the outbox requires PostgreSQL, not {connection.vendor}; use enqueue_on_commit()")
    with transaction.mark_for_rollback_on_error(using):
        outbox.enqueue(connection, _check(submission), table=_settings.outbox_table())


def _check(submission: Submission) -> Submission:
    if not isinstance(submission, Submission):
        raise TypeError(f"expected a Submission, got {type(submission).__name__}; pass task.submission(...)")
    return submission
