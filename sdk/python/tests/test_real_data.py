# mypy: ignore-errors
"""Checks that the testing helpers keep tests away from real clusters and databases."""

import asyncio
import contextlib
import os
import sqlite3
import subprocess
import sys

import pytest
from nodes import SDK, TIMEOUT, Cluster, binary

import orrery
from orrery import outbox
from orrery.testing import JobRecorder, run_handler


@pytest.fixture(scope="module")
def cluster():
    with contextlib.closing(Cluster()) as cluster:
        cluster.request("POST", "/v1/jobs", {"type": "real"})
        yield cluster


@pytest.fixture
def app(cluster):
    """An app for a real cluster, which the test must leave unchanged."""
    app = orrery.App(cluster.addresses)
    app.task(name="remind")(lambda user: user)
    app.task(name="remind_later")(lambda: app.client.submit("remind", {"user": 8}).id)
    yield app
    assert [(job["type"], job["state"]) for job in cluster.request("GET", "/v1/jobs")["jobs"]] == [("real", "pending")]


def test_recorder_serves_every_client(app, cluster):
    with orrery.Client(cluster.addresses) as other, JobRecorder(app) as jobs:
        for client in app.client, other:
            handle = app.tasks["remind"].enqueue(7)
            assert client.cancel(handle.id).state == "cancelled"
            assert client.run("remind", {"user": 8}).result == 8
        assert asyncio.run(app.async_client.run("remind", {"user": 9})).result == 9
        assert len(jobs.enqueued) == 5


@pytest.mark.parametrize(
    "send",
    [
        lambda app: app.client.retry(1),
        lambda app: app.client.put_schedule("s", {"expressions": "@daily", "template": orrery.Submission("remind")}),
        lambda app: app.client.create_batch([orrery.Submission("remind")]),
        lambda app: app.client.request("POST", "/v1/jobs/1/cancel"),
        lambda app: app.client.invoke("remind"),
        lambda app: app.client.upload_artifact(b"data"),
        lambda app: asyncio.run(app.async_client.signal(1, "go")),
    ],
)
def test_recorder_rejects_other_requests(app, send):
    with JobRecorder(app), pytest.raises(RuntimeError, match="a test must not send"):
        send(app)


def test_recorder_records_the_outbox(app):
    class AsyncConnection:
        async def execute(self, *args):
            pytest.fail("the outbox was written")

    job = app.tasks["remind"].submission(7)
    with JobRecorder(app) as jobs, contextlib.closing(sqlite3.connect(":memory:")) as connection:
        outbox.enqueue(connection, job)
        asyncio.run(outbox.enqueue_async(AsyncConnection(), job))
        assert jobs.enqueued == [job, job]


def test_recorded_jobs_stay_isolated_after_the_recorder_ends(app):
    with JobRecorder(app) as jobs:
        handle = app.tasks["remind_later"].enqueue()

    with pytest.raises(RuntimeError, match="not active"):
        handle.cancel()
    assert jobs.run() == 2
    assert app.client.get(1).type == "real"


def test_run_handler_rejects_requests_unless_they_are_recorded(app):
    async def remind_async(job):
        return (await app.async_client.submit("remind")).id

    for handler in app.tasks["remind_later"], remind_async:
        assert "a test must not send" in str(run_handler(handler).error)
        with JobRecorder(app):
            assert run_handler(handler).result == 1


def test_node_fixture_rejects_requests_to_other_clusters(app, orrery_client):
    assert orrery_client.submit("remind").id
    with pytest.raises(RuntimeError, match="a test must not send"):
        app.client.cancel(1)


PROJECT = {
    "shop/__init__.py": "",
    "shop/models.py": "from django.db import models\nclass Order(models.Model): pass",
    "shop/tasks.py": """
from orrery.django import app
from .models import Order

@app.task(max_attempts=1)
def purge():
    return Order.objects.all().delete()[0]
""",
    "pytest.ini": "[pytest]\norrery_app = orrery.django:app",
    "test_shop.py": f"""
from shop.tasks import Order, purge

def test_purge(orrery_worker, transactional_db):
    Order.objects.bulk_create([Order(), Order()])
    assert purge.enqueue().wait({TIMEOUT}) == 2
""",
    "test_unmarked.py": f"""
from shop.tasks import purge

def test_purge(orrery_worker):
    purge.enqueue().wait({TIMEOUT})
""",
    "tests.py": f"""
from django.test import TransactionTestCase
from orrery.testing import temporary_node, temporary_worker
from shop.tasks import Order
import orrery

class PurgeTest(TransactionTestCase):
    def test_purge(self):
        Order.objects.bulk_create([Order(), Order()])
        with temporary_node() as address, temporary_worker("orrery.django:app", address):
            self.assertEqual(orrery.Client(address).run("shop.tasks.purge", timeout={TIMEOUT}).result, 2)
""",
}

PYTEST = ["pytest", "-p", "pytest_django.plugin", "-p", "orrery.pytest_plugin"]


@pytest.mark.parametrize(
    "command, test_name, expected",
    [
        ([*PYTEST, "test_shop.py"], "test.db", "1 passed"),
        ([*PYTEST, "test_shop.py"], None, "is in the test's memory"),
        ([*PYTEST, "test_unmarked.py"], "test.db", "has no test database"),
        (["django", "test", "tests"], "test.db", "\nOK\n"),
    ],
)
def test_worker_uses_only_test_databases(tmp_path, command, test_name, expected):
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "real.db", "TEST": {"NAME": test_name}}
    settings = f"SECRET_KEY = 'test'\nINSTALLED_APPS = ['orrery.django', 'shop']\nDATABASES = {{'default': {database}}}"
    (tmp_path / "shop").mkdir()
    for name, text in {**PROJECT, "settings.py": settings}.items():
        (tmp_path / name).write_text(text)

    binary()
    env = {**os.environ, "PYTHONPATH": str(SDK), "DJANGO_SETTINGS_MODULE": "settings"}
    env["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    with contextlib.closing(sqlite3.connect(tmp_path / "real.db")) as real:
        real.executescript("CREATE TABLE shop_order (id INTEGER PRIMARY KEY); INSERT INTO shop_order VALUES (1)")
        run = subprocess.run(
            [sys.executable, "-m", *command], cwd=tmp_path, env=env, capture_output=True, text=True, check=False
        )

        assert expected in run.stdout + run.stderr
        assert real.execute("SELECT count(*) FROM shop_order").fetchone() == (1,)
