"""Tests that workers never share a connection, or their position in a file, that the application opened at import."""

from __future__ import annotations

import contextlib
import logging.handlers
import os
import re
import signal
import socket
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import orrery
from nodes import SDK, TIMEOUT, binary
from orrery._agent import sockets

TASKS = """
import os, socket, time, orrery
{app}
connection = socket.create_connection(("127.0.0.1", int(os.environ["SERVER_PORT"])))

@app.task(name="port")
def port():
    try:
        connection.sendall(b"request")
    except BrokenPipeError:
        return "disconnected"
    return connection.getsockname()[1]
"""
PLAIN = TASKS.format(app="app = orrery.App()")
COMMAND = ["-m", "orrery", "shop.tasks"]


@pytest.fixture(autouse=True)
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    binary()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(SDK))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        monkeypatch.setenv("SERVER_PORT", str(listener.getsockname()[1]))
        yield listener


@contextlib.contextmanager
def start(source: str, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
    Path("shop").mkdir()
    Path("shop/__init__.py").touch()
    Path("shop/tasks.py").write_text(source)
    Path("settings.py").write_text("INSTALLED_APPS = ['orrery.django', 'shop']")
    with subprocess.Popen([sys.executable, *arguments], stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.terminate()


def run(client: orrery.Client, type: str) -> object:
    job = client.wait(client.submit(orrery.Submission(type, max_attempts=1)).id, timeout=TIMEOUT)
    assert job.state == "completed", job
    return job.result


@pytest.mark.parametrize(
    "source, arguments",
    [
        (PLAIN + "os.chdir('shop')", COMMAND),
        (PLAIN, [*COMMAND, "--reload"]),
        (TASKS.format(app="from orrery.django import app"), ["-m", "django", "orrery_worker", "--settings=settings"]),
    ],
    ids=["command", "reload", "django"],
)
def test_each_worker_has_its_own_connection(orrery_client: orrery.Client, source: str, arguments: list[str]) -> None:
    with start(source, *arguments, "--max-jobs-per-worker=1"):
        assert run(orrery_client, "port") != run(orrery_client, "port")


def test_reimported_worker_ignores_sigterm_and_can_be_interrupted(
    orrery_client: orrery.Client, server: socket.socket
) -> None:
    source = f"""{PLAIN}
@app.task(name="hang")
def hang():
    os.kill(os.getpid(), {signal.SIGTERM:d})
    try:
        connection.sendall(b"!")
        time.sleep(600)
    except orrery.Stopped:
        open("stopped", "w").close()
        raise
"""
    with start(source, *COMMAND):
        job = orrery_client.submit("hang")
        server.settimeout(TIMEOUT)
        with server.accept()[0] as _agent, server.accept()[0] as worker:
            assert worker.recv(1) == b"!"
        orrery_client.cancel(job.id)
        assert orrery_client.wait(job.id, timeout=TIMEOUT).state == "cancelled"
    assert Path("stopped").exists()


@pytest.mark.parametrize(
    "ending, arguments",
    [("app.agent().run()", ["shop/tasks.py"]), ("metrics = socket.create_server(('127.0.0.1', 0))", COMMAND)],
    ids=["script", "listener"],
)
def test_forked_workers_are_disconnected(
    orrery_client: orrery.Client, capfd: pytest.CaptureFixture[str], ending: str, arguments: list[str]
) -> None:
    with start(PLAIN + ending, *arguments):
        assert run(orrery_client, "port") == "disconnected"
    assert f"do not inherit the connections to 127.0.0.1:{os.environ['SERVER_PORT']}" in capfd.readouterr().err


def test_logging_sockets_and_socket_pairs_are_shared(server: socket.socket, monkeypatch: pytest.MonkeyPatch) -> None:
    before = sockets.connections()
    syslog = logging.handlers.SysLogHandler(server.getsockname(), socktype=socket.SOCK_STREAM)
    monkeypatch.setattr(logging.getLogger("audit"), "handlers", [syslog])
    left, right = socket.socketpair()
    with contextlib.closing(syslog), left, right, socket.create_connection(server.getsockname()) as database:
        assert [sock.fd for sock in sockets.connections() if sock not in before] == [database.fileno()]


def test_standard_output_is_shared(server: socket.socket) -> None:
    program = "import os; from orrery._agent import sockets; os.dup(1); assert not sockets.connections()"
    with socket.create_connection(server.getsockname()) as journal:
        subprocess.run([sys.executable, "-c", program], stdout=journal.fileno(), check=True)


DATABASE = """
import signal, sqlite3, orrery
app = orrery.App()
database = sqlite3.connect("shop.db", isolation_level=None)
database.executescript("PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS orders (id)")

def close(*_):
    database.close()
    print("closed", flush=True)

signal.signal(signal.SIGHUP, close)

@app.task(name="order")
def order():
    database.execute("INSERT INTO orders VALUES (1)")
"""


def test_commits_survive_when_the_agent_closes_its_sqlite_connection(orrery_client: orrery.Client) -> None:
    with start(DATABASE, *COMMAND) as agent:
        run(orrery_client, "order")
        agent.send_signal(signal.SIGHUP)
        assert agent.stdout and agent.stdout.readline() == b"closed\n"
        run(orrery_client, "order")
    with contextlib.closing(sqlite3.connect("shop.db")) as database:
        assert database.execute("SELECT count(*) FROM orders").fetchone() == (2,)


def test_fork_with_an_open_wal_is_rejected(capfd: pytest.CaptureFixture[str]) -> None:
    with start(DATABASE + "app.agent().run()", "shop/tasks.py") as agent:
        assert agent.wait(TIMEOUT) == 1
    assert "shop.db is open" in capfd.readouterr().err


def test_workers_read_independently_and_share_output(orrery_client: orrery.Client) -> None:
    Path("input").write_text("header,body")
    source = """
import orrery
app = orrery.App()
source = open("input", "rb", buffering=0)
source.seek(len("header,"))
output = open("output", "wb", buffering=0)

@app.task(name="copy")
def copy():
    output.write(source.read())
"""
    with start(source, *COMMAND, "--max-jobs-per-worker=1"):
        run(orrery_client, "copy")
        run(orrery_client, "copy")
    assert Path("output").read_text() == "bodybody"


REPORT = """
report = open("report", "w")
report.write("header,")

@app.task(name="row")
def row():
    report.write("row,")
"""


def test_buffered_output_is_written_once(orrery_client: orrery.Client) -> None:
    with start("import orrery; app = orrery.App()" + REPORT, *COMMAND, "--max-jobs-per-worker=1"):
        run(orrery_client, "row")
        run(orrery_client, "row")
    assert Path("report").read_text() == "header,row,row,"


@pytest.mark.parametrize("mode", ["w", "w+", "wb+"])
def test_reimport_that_would_overwrite_a_file_is_rejected(capfd: pytest.CaptureFixture[str], mode: str) -> None:
    temporary = "import tempfile; files = tempfile.NamedTemporaryFile('w'), tempfile.TemporaryFile()"
    with start(f"{DATABASE}report = open('report', {mode!r}); {temporary}", *COMMAND) as agent:
        assert agent.wait(TIMEOUT) == 1
    assert "would overwrite report;" in capfd.readouterr().err


@pytest.mark.parametrize(
    "opener",
    ["gzip.open", "bz2.open", "lzma.open", "tarfile.open", "zipfile.ZipFile", "dbm.dumb.open", "dbm.ndbm.open"],
)
def test_open_archive_or_shelf_is_rejected(capfd: pytest.CaptureFixture[str], opener: str) -> None:
    module = opener.rpartition(".")[0]
    pytest.importorskip(module)
    mode = {"dbm.dumb": "c", "dbm.ndbm": "c", "tarfile": "w|gz"}.get(module, "w")
    opening = f"old = {opener}('old', {mode!r}); old.close(); files = {opener}('old', 'r'), {opener}('new', {mode!r})"
    with start(f"import {module}, orrery; app = orrery.App(); {opening}" + REPORT, *COMMAND) as agent:
        assert agent.wait(TIMEOUT) == 1
    assert re.search(r"new\S* is open for writing", capfd.readouterr().err)


def test_forked_workers_cannot_move_each_others_position(orrery_client: orrery.Client) -> None:
    Path("journal").write_text("a")
    source = """
import logging, tempfile, orrery
app = orrery.App()
records, certificate = open("records", "w+"), tempfile.NamedTemporaryFile()
certificate.write(b"key")
log = logging.FileHandler("log", "w+")
logging.getLogger("audit").addHandler(log)
journal = open("journal", "a+")
journal.seek(0)

@app.task(name="look")
def look():
    seen = journal.read()
    print(end="b", file=journal, flush=True)
    return records.closed, log.stream.closed, open(certificate.name).read(), seen
"""
    with start(source, *COMMAND, "--max-jobs-per-worker=1"):
        assert run(orrery_client, "look") == [True, False, "key", "a"]
        assert run(orrery_client, "look") == [True, False, "key", "ab"]
