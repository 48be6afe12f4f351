import json
import os
import secrets
import signal
import socket
import ssl
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import groupby
from pathlib import Path

import httpx
import psycopg
import pytest
import zstandard
from playwright.sync_api import expect, sync_playwright

TIMEOUT = 120


def wait_for(condition):
    deadline = time.monotonic() + TIMEOUT
    while True:
        with suppress(httpx.TransportError):
            if result := condition():
                return result
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.2)


def free_ports(count):
    """Returns the first of several consecutive free ports, below the range of outgoing connections."""
    while True:
        first = 12000 + secrets.randbelow(8000)
        with suppress(OSError), ExitStack() as listeners:
            for port in range(first, first + count):
                listeners.enter_context(socket.create_server(("127.0.0.1", port)))
            return first


class Receiver(BaseHTTPRequestHandler):
    """Rejects the first delivery of every fifth event, so that later events could overtake it."""

    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        numbers = self.server.attempts.setdefault(event["customer"], [])
        is_rejected = event["number"] % 5 == 0 and event["number"] not in numbers
        numbers.append(event["number"])
        self.send_response(503 if is_rejected else 204)
        self.end_headers()


class Service:
    def __init__(self, directory, port, attempts):
        self.directory = directory
        self.url = f"http://127.0.0.1:{port}"
        self.nodes = {n: f"https://127.0.0.1:{port + n}" for n in (1, 2, 3)}
        self.attempts = attempts

    def cli(self, *args, identity="support"):
        flags = ["--addr", ",".join(self.nodes.values()), "--ca-file", "cert.pem", "--token-file", f"{identity}.token"]
        command = ["orrery", "--namespace", "crm", *flags, *args]
        return subprocess.check_output(command, cwd=self.directory, text=True, timeout=TIMEOUT)

    def jobs(self, *filters):
        output = self.cli("job", "ls", "--limit", "0", "--json", *filters)
        return [str(json.loads(line)["id"]) for line in output.splitlines()]

    def send_events(self, count):
        def send(customer):
            httpx.post(f"{self.url}/customers/{customer}/events", json={"text": "hello"}, timeout=TIMEOUT).raise_for_status()

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(send, ["c1", "c2"] * count))

    def kill_leader(self):
        tls = ssl.create_default_context(cafile=self.directory / "cert.pem")
        headers = {"Authorization": "Bearer " + (self.directory / "root.token").read_text().strip()}

        def is_leader(n):
            return httpx.get(f"{self.nodes[n]}/v1/cluster", verify=tls, headers=headers).json()["state"] == "leader"

        leader = wait_for(lambda: next(filter(is_leader, self.nodes), None))
        os.kill(int((self.directory / f"node{leader}.pid").read_text()), signal.SIGKILL)

    def read_backup(self):
        path = self.directory / f"{secrets.token_hex(4)}.backup"
        self.cli("backup", path, identity="root")
        with zstandard.open(path) as backup:
            return backup.read()


@pytest.fixture
def service(tmp_path):
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        receiver.attempts = {}
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        port = free_ports(7)
        service = Service(tmp_path / "run", port, receiver.attempts)
        env = {**os.environ, "PORT": str(port), "WEBHOOK_URL": f"http://127.0.0.1:{receiver.server_port}"}
        with subprocess.Popen([Path(__file__).with_name("run.sh"), service.directory], env=env) as script:
            try:
                wait_for(lambda: script.poll() is not None or httpx.get(service.url).is_success)
                assert script.returncode is None
                yield service
            finally:
                script.terminate()
        receiver.shutdown()


@pytest.fixture
def page():
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=os.environ.get("ORRERY_CHROMIUM"))
        expect.set_options(timeout=TIMEOUT * 1000)
        yield browser.new_page(ignore_https_errors=True)


def test_failover_chunk_retry_and_erasure(service, page):
    emails = [f"{secrets.token_hex(8)}@example.com" for _ in range(100)]
    database = os.environ["DATABASE_URL"]
    with psycopg.connect(database, autocommit=True) as db, psycopg.connect(database) as blocker:
        # The third chunk violates a constraint, and the last one waits for an open transaction.
        db.execute("CREATE TABLE allowed (email text PRIMARY KEY)")
        db.execute("INSERT INTO allowed SELECT unnest(%s::text[])", [emails[:25] + emails[26:]])
        db.execute("ALTER TABLE contacts ADD FOREIGN KEY (email) REFERENCES allowed")
        blocker.execute("INSERT INTO contacts VALUES ('c1', %s)", [emails[-1]])
        page.goto(service.url)
        page.get_by_label("Email addresses").fill("\n".join(emails))
        page.get_by_role("button").click()
        expect(page.get_by_role("status")).to_have_text("8 of 10 chunks, 1 failed")
        expect(page.get_by_role("progressbar")).to_have_js_property("position", 0.8)

        service.send_events(10)
        wait_for(lambda: service.attempts)
        service.kill_leader()
        service.send_events(10)

        db.execute("INSERT INTO allowed VALUES (%s)", [emails[25]])
        [chunk] = service.jobs("--state", "failed")
        service.cli("job", "retry", chunk)
        expect(page.get_by_role("status")).to_have_text("9 of 10 chunks, 0 failed")
        blocker.rollback()
        expect(page.get_by_role("status")).to_have_text("Imported 100 contacts")
        assert db.execute("SELECT count(*) FROM contacts").fetchone() == (100,)

    wait_for(lambda: len(service.jobs("--type", "webhook.deliver", "--state", "completed")) == 40)
    for customer in "c1", "c2":
        assert [number for number, _ in groupby(service.attempts[customer])] == list(range(1, 21))

    def readable_emails():
        backup = service.read_backup()
        return [email for email in emails if email.partition("@")[0].encode() in backup]

    assert readable_emails()
    assert len(service.jobs("--meta", "customer=c1")) == 20 + 1 + 10
    service.cli("job", "cancel", "--filter", "meta.customer=c1", "--yes")
    service.cli("job", "delete", "--filter", "meta.customer=c1", "--yes")
    assert len(service.jobs()) == len(service.jobs("--meta", "customer=c2")) == 20
    assert not readable_emails()
