"""Enqueues jobs in your own PostgreSQL transaction.

These functions insert a row into an outbox table, and the relay submits the job after your
transaction commits. They never commit or roll back. See docs/guides/transactional-enqueue.md.
"""

from __future__ import annotations

import inspect
import re
from typing import Any

from . import _tracing
from ._client import isolation
from ._payloads import encode_request
from .records import Submission

__all__ = ["enqueue", "enqueue_async"]

_DEFAULT_TABLE = "orrery_outbox"
_TABLE = re.compile(r"([a-z_][a-z0-9_]{0,62}\.)?[a-z_][a-z0-9_]{0,62}")


def enqueue(connection: Any, submission: Submission, *, table: str = _DEFAULT_TABLE) -> None:
    """Writes a job to the outbox in the connection's current transaction.

    The cluster validates the job later, when the relay submits it. Database errors are raised
    unchanged. The unique, debounce and collect options require the relay's --allow-merging flag.

    Args:
        connection: A connection or cursor of psycopg 3, psycopg2 or Django, or a SQLAlchemy
            Session or Connection.
        submission: The job.
        table: The lowercase name of the outbox table, optionally preceded by a schema and a dot.

    Raises:
        TypeError: The connection is unsupported or asynchronous, or the payload is not JSON or bytes.
        ValueError: The table name or the payload is invalid.
    """
    job = _encode(submission)
    if _is_async(connection):
        raise TypeError(f"{type(connection).__name__} is asynchronous: use await outbox.enqueue_async(...)")
    if recorders := isolation.active_recorders():
        recorders[0].submit(submission)
    elif _is_from(connection, "sqlalchemy") and hasattr(connection, "scalar"):
        connection.execute(_sqlalchemy_insert(table), {"job": job})
    elif hasattr(connection, "fetchone"):
        connection.execute(_insert(table, "%s"), (job,))
    elif hasattr(connection, "cursor"):
        with connection.cursor() as cursor:
            cursor.execute(_insert(table, "%s"), (job,))
    else:
        raise TypeError(f"pass the connection or session that holds your transaction, not {type(connection).__name__}")


async def enqueue_async(connection: Any, submission: Submission, *, table: str = _DEFAULT_TABLE) -> None:
    """Like enqueue(), for an asyncpg connection, a psycopg 3 AsyncConnection or AsyncCursor, or a
    SQLAlchemy AsyncSession or AsyncConnection.
    """
    job = _encode(submission)
    # An asyncpg pool can execute statements too, but would do so outside the caller's transaction.
    if not _is_async(connection) or hasattr(connection, "acquire"):
        raise TypeError(
            f"pass the asynchronous connection or session that holds your transaction, not {type(connection).__name__}; "
            "for a synchronous one, use outbox.enqueue(...)"
        )
    if recorders := isolation.active_recorders():
        await recorders[1].submit(submission)
    elif _is_from(connection, "sqlalchemy"):
        await connection.execute(_sqlalchemy_insert(table), {"job": job})
    elif _is_from(connection, "asyncpg"):
        # The cast bypasses the application's JSON codec, which would encode the job a second time.
        await connection.execute(_insert(table, "$1::text::json"), job)
    else:
        await connection.execute(_insert(table, "%s"), (job,))


def _encode(submission: Submission) -> str:
    if not isinstance(submission, Submission):
        raise TypeError(f"submission must be an orrery.Submission, not {type(submission).__name__}")
    body = submission.body()
    _tracing.hooks.inject(body)
    return encode_request(body).decode()


def _insert(table: str, placeholder: str) -> str:
    return f"INSERT INTO {_quote(table)} (job) VALUES ({placeholder})"


def _quote(table: str) -> str:
    if not _TABLE.fullmatch(table):
        raise ValueError(f"invalid table name {table!r}: use a lowercase name such as orrery_outbox or app.outbox")
    return ".".join(f'"{part}"' for part in table.split("."))


def _sqlalchemy_insert(table: str) -> Any:
    from sqlalchemy import text  # already loaded, because the caller passed one of its objects

    return text(_insert(table, "CAST(:job AS json)"))


def _is_from(value: object, package: str) -> bool:
    return any(base.__module__.partition(".")[0] == package for base in type(value).__mro__)


def _is_async(connection: object) -> bool:
    execute = getattr(connection, "execute", None)
    # Tracing libraries and asyncpg's pool wrap the method in a regular function.
    return execute is not None and inspect.iscoroutinefunction(
        inspect.unwrap(execute, stop=inspect.iscoroutinefunction)
    )
