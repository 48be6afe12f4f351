"""Tests the outbox helper with each database library, on the PostgreSQL at ORRERY_TEST_POSTGRES."""

from __future__ import annotations

import asyncio
import json
import os
import secrets
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from importlib import import_module
from importlib.util import find_spec
from typing import Any

import pytest

from nodes import SDK
from orrery import Submission, outbox

URL = os.getenv("ORRERY_TEST_POSTGRES", "")
COMMITTED = Submission("mail", {"text": "'); -- %s :job $1 \\ \0 世界"}, delay=1.5)
ROLLED_BACK = Submission("never")


def needs(package: str) -> pytest.MarkDecorator:
    """Skips a test unless a package that requirements-dev.txt omits is installed."""
    return pytest.mark.skipif(not find_spec(package), reason=f"install {package}")


PSYCOPG2 = pytest.param("psycopg2", marks=needs("psycopg2"))
ASYNCPG = pytest.param("asyncpg", marks=needs("asyncpg"))


@pytest.fixture
def table() -> Iterator[str]:
    """An outbox table, which must hold exactly the job COMMITTED when the test ends."""
    if not URL:
        pytest.skip("set ORRERY_TEST_POSTGRES to the URL of a PostgreSQL database")
    schema = f"test_{secrets.token_hex(6)}"
    with import_module("psycopg").connect(URL, autocommit=True) as admin:
        admin.execute(f"CREATE SCHEMA {schema} CREATE TABLE outbox (job json NOT NULL)")
        yield f"{schema}.outbox"
        rows = admin.execute(f"SELECT job FROM {schema}.outbox").fetchall()
        admin.execute(f"DROP SCHEMA {schema} CASCADE")
    assert rows == [(COMMITTED.body(),)]


def roll_back_then_commit(target: Any, transaction: Any, table: str) -> None:
    outbox.enqueue(target, ROLLED_BACK, table=table)
    transaction.rollback()
    outbox.enqueue(target, COMMITTED, table=table)
    with pytest.raises(TypeError, match="for a synchronous one"):
        asyncio.run(outbox.enqueue_async(target, ROLLED_BACK, table=table))
    transaction.commit()


async def roll_back_then_commit_async(target: Any, transaction: Any, table: str) -> None:
    await outbox.enqueue_async(target, ROLLED_BACK, table=table)
    await transaction.rollback()
    await outbox.enqueue_async(target, COMMITTED, table=table)
    with pytest.raises(TypeError, match="enqueue_async"):
        outbox.enqueue(target, ROLLED_BACK, table=table)
    await transaction.commit()


@pytest.mark.parametrize("driver", ["psycopg", PSYCOPG2])
@pytest.mark.parametrize("cursor", [False, True])
def test_psycopg(table: str, driver: str, cursor: bool) -> None:
    with closing(import_module(driver).connect(URL)) as connection:
        roll_back_then_commit(connection.cursor() if cursor else connection, connection, table)


@pytest.mark.parametrize("cursor", [False, True])
def test_psycopg_async(table: str, cursor: bool) -> None:
    async def main() -> None:
        async with await import_module("psycopg").AsyncConnection.connect(URL) as connection:
            await roll_back_then_commit_async(connection.cursor() if cursor else connection, connection, table)

    asyncio.run(main())


@needs("asyncpg")
def test_asyncpg(table: str) -> None:
    async def main() -> None:
        async with import_module("asyncpg").create_pool(URL, min_size=1) as pool, pool.acquire() as connection:
            await connection.set_type_codec("json", encoder=json.dumps, decoder=json.loads, schema="pg_catalog")
            for job, end in ((ROLLED_BACK, "ROLLBACK"), (COMMITTED, "COMMIT")):
                await connection.execute("BEGIN")
                await outbox.enqueue_async(connection, job, table=table)
                await connection.execute(end)
            with pytest.raises(TypeError, match="not Pool"):
                await outbox.enqueue_async(pool, ROLLED_BACK, table=table)

    asyncio.run(main())


def sqlalchemy_url(driver: str) -> str:
    url = URL.replace("sslmode=", "ssl=") if driver == "asyncpg" else URL
    return f"postgresql+{driver}:{url.partition(':')[2]}"


@pytest.mark.parametrize("driver", ["psycopg", PSYCOPG2])
@pytest.mark.parametrize("session", [False, True])
def test_sqlalchemy(table: str, driver: str, session: bool) -> None:
    engine = import_module("sqlalchemy").create_engine(sqlalchemy_url(driver))
    with import_module("sqlalchemy.orm").Session(engine) if session else engine.connect() as target:
        roll_back_then_commit(target, target, table)
    with pytest.raises(TypeError, match="not Engine"):
        outbox.enqueue(engine, ROLLED_BACK, table=table)
    engine.dispose()


@needs("greenlet")
@pytest.mark.parametrize("driver", ["psycopg", ASYNCPG])
@pytest.mark.parametrize("session", [False, True])
def test_sqlalchemy_async(table: str, driver: str, session: bool) -> None:
    async def main() -> None:
        sqlalchemy = import_module("sqlalchemy.ext.asyncio")
        engine = sqlalchemy.create_async_engine(sqlalchemy_url(driver))
        async with sqlalchemy.AsyncSession(engine) if session else engine.connect() as target:
            await roll_back_then_commit_async(target, target, table)
        await engine.dispose()

    asyncio.run(main())


# Django's settings are global, so this program runs in its own process.
DJANGO = """
import sys, psycopg
from django.conf import settings
from django.db import connection, transaction
from test_outbox import URL, roll_back_then_commit
options = psycopg.conninfo.conninfo_to_dict(URL)
database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
settings.configure(DATABASES={"default": database})
transaction.set_autocommit(False)
roll_back_then_commit(connection.cursor() if sys.argv[2] == "cursor" else connection, transaction, sys.argv[1])
"""


@pytest.mark.parametrize("target", ["connection", "cursor"])
def test_django(table: str, target: str) -> None:
    env = {**os.environ, "PYTHONPATH": str(SDK / "tests")}
    subprocess.run([sys.executable, "-c", DJANGO, table, target], cwd=SDK, env=env, check=True)


@pytest.mark.parametrize("name", ["", "a.b.c", "a; DROP TABLE b", 'a"', "a\n", "%s", "Outbox", "a" * 64])
def test_invalid_table_is_rejected(name: str) -> None:
    with closing(sqlite3.connect(":memory:")) as connection, pytest.raises(ValueError, match="invalid table name"):
        outbox.enqueue(connection.cursor(), COMMITTED, table=name)
