"""Bulk-publishes pages through Wagtail's admin, which enqueues its index updates inside a transaction."""

import contextlib
import os
import socket
import subprocess
import sys
import time
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, build_opener

import django
import pytest
from django.core.management import call_command
from django.db import connection, transaction

from orrery import Client
from orrery.testing import JobRecorder, temporary_node, temporary_worker

TIMEOUT = 120

# Makes publishing take three seconds longer, so that a job that is enqueued too early always wins the race.
SLOW_COMMIT = """
CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.3); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER pause AFTER UPDATE ON wagtailcore_page INITIALLY DEFERRED
    FOR EACH ROW WHEN (OLD.title <> NEW.title) EXECUTE FUNCTION pause();
"""


@pytest.fixture(scope="module", autouse=True)
def client(tmp_path_factory):
    """Generates the project, and starts a node and a worker."""
    project = tmp_path_factory.mktemp("project")
    subprocess.run([Path(sys.executable).with_name("wagtail"), "start", "mysite", project], check=True)
    sys.path.insert(0, str(project))
    with temporary_node() as address, Client(address) as client:
        os.environ.update(
            ORRERY_ADDR=address, DJANGO_SETTINGS_MODULE="site_settings", PYTHONPATH=os.pathsep.join(sys.path)
        )
        django.setup()
        call_command("migrate", verbosity=0)
        from django.contrib.auth.models import User

        User.objects.create_superuser("editor", password="secret")
        with connection.cursor() as cursor:
            cursor.execute(SLOW_COMMIT + (Path(__file__).parents[4] / "sdk/relay/schema.sql").read_text())
        with temporary_worker("orrery.django:app", address, ["--slots=2"]):
            yield client


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield
        finally:
            process.terminate()


@contextlib.contextmanager
def gunicorn(mode):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        fd = listener.fileno()
        command = [sys.executable, "-m", "gunicorn", f"--bind=fd://{fd}", f"--timeout={TIMEOUT}", "mysite.wsgi"]
        with running(command, pass_fds=[fd], env={**os.environ, "ENQUEUE_MODE": mode}):
            yield Browser(f"http://127.0.0.1:{listener.getsockname()[1]}")


class Browser:
    def __init__(self, origin):
        self._origin = origin
        self._cookies = HTTPCookieProcessor()

    def open(self, path, body=None):
        with build_opener(self._cookies).open(self._origin + path, body, TIMEOUT) as response:
            return response.read().decode()

    def submit(self, path, **fields):
        self.open(path)
        token = next(cookie.value for cookie in self._cookies.cookiejar if cookie.name == "csrftoken")
        self.open(path, urlencode({**fields, "csrfmiddlewaretoken": token}).encode())


def create_drafts(word):
    """Creates ten pages whose titles contain the word only in an unpublished revision."""
    from home.models import HomePage

    home = HomePage.objects.get(depth=2)
    pages = [home.add_child(instance=HomePage(title="Untitled", slug=f"{word}-{i}")) for i in range(10)]
    for page in pages:
        page.title = f"About {word}"
        page.save_revision()
    return pages


def outbox_size():
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM orrery_outbox")
        return cursor.fetchone()[0]


def relay_outbox():
    assert outbox_size() >= 10
    env = {**os.environ, "ORRERY_RELAY_URL": os.environ["ORRERY_TEST_POSTGRES"]}
    with running([os.environ["ORRERY_TEST_RELAY"], "postgres", "--addr", os.environ["ORRERY_ADDR"]], env=env):
        deadline = time.monotonic() + TIMEOUT
        while outbox_size():
            assert time.monotonic() < deadline
            time.sleep(0.2)


def finish_jobs(client):
    for job in client.jobs():
        assert job.completed or client.wait(job.id, timeout=TIMEOUT).completed


def publish_and_count_results(client, mode):
    pages = create_drafts(mode)
    finish_jobs(client)
    with gunicorn(mode) as browser:
        browser.submit("/admin/login/", username="editor", password="secret", next="/")
        query = urlencode({"id": [page.pk for page in pages], "next": "/"}, doseq=True)
        browser.submit(f"/admin/bulk/wagtailcore/page/publish/?{query}")
        assert all(f"About {mode}" in browser.open(f"/{page.slug}/") for page in pages)
        if mode == "outbox":
            relay_outbox()
        finish_jobs(client)
        results = browser.open(f"/search/?query={mode}")
    return sum(f"/{page.slug}/" in results for page in pages)


@pytest.mark.parametrize("mode", ["default", "outbox"])
def test_every_published_page_is_searchable(client, mode):
    assert publish_and_count_results(client, mode) == 10


def test_pages_are_missed_without_waiting_for_the_commit(client):
    assert publish_and_count_results(client, "immediate") < 10


def test_backport_gets_its_own_types():
    from django_tasks import TaskResult, TaskResultStatus
    from django_tasks.exceptions import TaskResultDoesNotExist
    from wagtail.tasks import update_reference_index_task as task

    from orrery.django import app

    with JobRecorder(app) as jobs:
        with transaction.atomic():
            id = task.enqueue("wagtailcore", "page", 1).id
        jobs.run()
        result = task.get_result(id)
        assert isinstance(result, TaskResult) and isinstance(result.status, TaskResultStatus)
        assert result.return_value is None
        with pytest.raises(TaskResultDoesNotExist):
            task.get_result("999")
