"""Tests an app's defaults, hooks, schedules and error reporting."""

from __future__ import annotations

import asyncio
import http.server
import json
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import orrery
from nodes import TIMEOUT, binary
from orrery.testing import JobRecorder, temporary_worker
from sample_tasks import add, divide


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    binary()
    monkeypatch.chdir(tmp_path)


def test_defaults_and_enqueue_hooks() -> None:
    app = orrery.App(task_defaults={"queue": "q", "timeout": 1, "priority": 1})
    task = app.task(name="t", timeout=2)(lambda: None).options(priority=None, tags=["own"])

    @app.on_enqueue
    def tag(job: orrery.Submission) -> None:
        job.tags = [*(job.tags or ()), "hook"]

    with JobRecorder(app) as jobs:
        task.enqueue()
        task.enqueue_many([task.submission()])
    assert jobs.enqueued == 2 * [orrery.Submission("t", {}, queue="q", timeout=2, priority=4, tags=["own", "hook"])]
    assert app.queues == ["default", "q"]


def test_schedules_follow_the_code(orrery_client: orrery.Client) -> None:
    def deploy(app_name: str, **schedules: int) -> dict[str, str]:
        app = orrery.App()
        for name, x in schedules.items():
            app.schedule(name, "@daily", add.options(timeout=5), {"x": x}, timezone="Europe/Berlin")
        return {change["name"]: change["action"] for change in app.apply_schedules(app_name)}

    with pytest.raises(ValueError, match="app name is missing"):
        deploy("", unnamed=1)
    deploy("other", foreign=1)
    deploy("shop", same=1, paused=1, removed=1)
    files = [{"path": "limits.yaml", "content": "{kind: limit, name: smtp, concurrency: 5}"}]
    orrery_client.request("POST", "/v1/apply", {"files": files, "set": "shop", "prune": True})
    orrery_client.pause_schedule("paused")
    assert deploy("shop", same=1, paused=2) == {"paused": "update", "removed": "delete"}
    schedule = orrery_client.schedule("paused")
    assert (schedule.state, schedule["template"]["payload"]) == ("paused", {"x": 2})
    with pytest.raises(orrery.Invalid, match="other"):
        deploy("shop", foreign=1)


@pytest.mark.usefixtures("orrery_worker")
def test_error_patterns_match_base_classes(orrery_client: orrery.Client) -> None:
    def attempts(rule: Any) -> int:
        handle = divide.options(max_attempts=2, retry=rule | {"initial": "10ms"}).enqueue(1, 0)
        return len(orrery_client.wait(handle.id, timeout=TIMEOUT).attempts)

    assert [attempts({"on": [name]}) for name in ("ArithmeticError", "Exception", "OSError")] == [2, 2, 1]
    assert attempts({"except": ["ArithmeticError"]}) == 1
    orrery_client.request(
        "PUT", f"/v1/types/{divide.name}", {"error_rules": [{"match": "ArithmeticError", "action": "fail"}]}
    )
    assert attempts({}) == 1
    catch = [{"on": ["ArithmeticError"], "steps": [{"set": 1}]}]
    step = {"job": divide.name, "with": {"x": 1, "y": 0}, "catch": catch}
    orrery_client.put_workflow("w", {"workflow": "w", "steps": [step]})
    assert orrery_client.wait_run(orrery_client.start_run("w").id, timeout=TIMEOUT).state == "completed"


@pytest.fixture
def sentry_events(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[Any]]:
    events: list[Any] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            events.extend(item for item in map(json.loads, body.splitlines()) if "level" in item)
            self.send_response(200)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        monkeypatch.setenv("SENTRY_DSN", f"http://key@127.0.0.1:{server.server_port}/1")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        yield events
        server.shutdown()


def test_exiting_workers_flush_logs_and_sentry(
    orrery_node: str, orrery_client: orrery.Client, sentry_events: list[Any]
) -> None:
    # The first and last workers are recycled, the second is replaced because of its thread, and the third is shut down.
    jobs = [("sync", {}), ("sync", {}), ("sync", {"leave_thread": True}), ("sync", {}), ("async", {}), ("async", {})]
    with temporary_worker("hooked_tasks", orrery_node, ["--slots=1", "--max-jobs-per-worker=2"]):
        for type, payload in jobs:
            orrery_client.run(orrery.Submission(type, payload, max_attempts=1))
    assert Path("audit.log").read_text().split() == ["imported"] + 4 * ["exit"]
    errors = sorted(event["exception"]["values"][0]["type"] for event in sentry_events)
    assert errors == 4 * ["KeyError"] + 2 * ["ValueError"]
    for event in sentry_events:  # no event has the context of an earlier job
        assert [crumb["category"] for crumb in event["breadcrumbs"]["values"]].count("job") == 1


def test_secrets_stay_out_of_the_log_and_sentry(
    orrery_node: str, orrery_client: orrery.Client, sentry_events: list[Any], capfd: pytest.CaptureFixture[str]
) -> None:
    orrery_client.request("PUT", "/v1/secrets/KEY", {"value": "hunter2"})
    with temporary_worker("hooked_tasks", orrery_node, ["--slots=1"]):
        for seconds, timeout in (0, TIMEOUT), (600, 0.2):  # the main process logs a timeout
            job = orrery.Submission("leak", {"seconds": seconds}, secrets=["KEY"], timeout=timeout, max_attempts=1)
            orrery_client.run(job)
    for text in capfd.readouterr().err, json.dumps(sentry_events):
        assert "hunter2" not in text and "raise KeyError(password)" in text


def test_secrets_stay_out_of_errors_that_a_task_reports(
    orrery_node: str, orrery_client: orrery.Client, sentry_events: list[Any]
) -> None:
    orrery_client.request("PUT", "/v1/secrets/KEY", {"value": "hunter2 \\é"})
    with temporary_worker("hooked_tasks", orrery_node, ["--slots=1"]):
        orrery_client.run(orrery.Submission("report", {}, secrets=["KEY"], max_attempts=1))
    [event] = sentry_events
    assert "hunter2" not in json.dumps(event)
    assert event["extra"]["logins"] == 3 * ["*** (contains a secret)"]
    assert event["logentry"]["message"] == "login failed: %s"


SPAN_AND_METRIC = """
import sentry_sdk
from orrery._agent.worker import sentry
class Printer(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        print(envelope.serialize().decode())
sentry_sdk.init("http://key@127.0.0.1/1", transport=Printer, traces_sample_rate=1, default_integrations=False)
sentry.prepare(["hunter2"])
with sentry_sdk.start_span(name="login", attributes={"spanned": "key=hunter2"}):
    sentry_sdk.metrics.count("logins", 1, attributes={"counted": "key=hunter2"})
sentry_sdk.flush()
"""


def test_secrets_stay_out_of_spans_and_metrics() -> None:
    sent = subprocess.check_output([sys.executable, "-c", SPAN_AND_METRIC], text=True, timeout=TIMEOUT)
    assert "hunter2" not in sent and "spanned" in sent and "counted" in sent


def test_exit_hooks_run_in_reverse_without_isolation(orrery_node: str) -> None:
    agent, calls = orrery.Agent(), list[int]()
    agent.on_worker_exit(lambda: calls.append(1))
    agent.on_worker_exit(lambda: asyncio.to_thread(calls.append, 2))
    agent.drain()
    asyncio.run(agent.serve())
    assert calls == [2, 1]
