import asyncio
import json
import multiprocessing

import django
from asgiref.sync import sync_to_async
from django.db import connections, transaction

from orrery.django import app


def count_uses(alias: str) -> int:
    """Returns how often this function has been called on the current database session."""
    with connections[alias].cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE IF NOT EXISTS uses (n integer)")
        cursor.execute("INSERT INTO uses VALUES (1)")
        cursor.execute("SELECT count(*) FROM uses")
        return int(cursor.fetchone()[0])


count_uses("persistent")  # opens a connection before the worker forks


@app.task(max_attempts=1)
def use(alias: str) -> int:
    return count_uses(alias)


@app.task(max_attempts=1)
async def use_async(alias: str) -> int:
    return await sync_to_async(count_uses)(alias)


@app.task(max_attempts=1)
async def use_in_thread(alias: str) -> int:
    """Makes more calls than the default executor has threads, so that a thread is reused."""
    return max([await asyncio.to_thread(count_uses, alias) for _ in range(33)])


@app.task(max_attempts=1)
def use_in_child(alias: str) -> int:
    with multiprocessing.get_context("fork").Pool(1) as pool:
        return pool.apply(count_uses, [alias])


@app.task(max_attempts=1)
def leave_transaction_open(alias: str) -> None:
    transaction.atomic(alias).__enter__()


@app.task(name="repeat")
def repeat(value: object) -> object:
    return value


@app.task(name="own_id")
def own_id() -> int:
    return own_id.current_job().id


@app.task(name="forward")
def forward(value: object) -> int:
    with transaction.atomic():
        return repeat.enqueue(value).id


if django.VERSION >= (6, 0):
    from django.tasks import TaskContext, task

    @task(takes_context=True)  # type: ignore[untyped-decorator]
    async def parse(context: TaskContext, texts: list[str]) -> object:
        return json.loads(texts[context.attempt - 1])

    @task(backend="unique")  # type: ignore[untyped-decorator]
    def refresh() -> None:
        pass
