"""Tests orrery.opentelemetry with a real node and worker processes."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
from opentelemetry.sdk.trace import TracerProvider

import orrery
from nodes import SDK, TIMEOUT, binary
from orrery import _tracing, outbox
from orrery._agent.steps.children import Children
from orrery.opentelemetry import instrument
from orrery.testing import temporary_node, temporary_worker

TRACE_ID, SPAN_ID = "ab" * 16, "cd" * 8


@pytest.fixture(autouse=True)
def restore_hooks(monkeypatch: pytest.MonkeyPatch) -> None:
    binary()
    monkeypatch.setattr(_tracing, "hooks", _tracing.hooks)


def run_traced_tasks() -> None:
    with temporary_node() as address, temporary_worker("traced_tasks", address), orrery.Client(address) as client:
        outer = client.run(orrery.Submission("outer", {}, traceparent=f"00-{TRACE_ID}-{SPAN_ID}-01"), timeout=TIMEOUT)
        error = client.wait(outer.result, timeout=TIMEOUT).error
        assert error and error.kind == "ValueError"


def test_workers_export_connected_spans_before_they_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SPANS_FILE", str(tmp_path / "spans"))
    run_traced_tasks()
    text = (tmp_path / "spans").read_text()
    spans = {span["name"]: span for span in map(json.loads, text.splitlines())}
    parent = f"0x{SPAN_ID}"
    for name in "process outer", "send inner", "process inner", "query":
        assert (spans[name]["context"]["trace_id"], spans[name]["parent_id"]) == (f"0x{TRACE_ID}", parent)
        parent = spans[name]["context"]["span_id"]
    assert spans["process outer"]["status"]["status_code"] == "UNSET"
    assert spans["process inner"]["attributes"]["error.type"] == "ValueError"
    assert "hunter2" not in text


def test_jobs_finish_while_the_exporter_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SPANS_FILE", "")
    run_traced_tasks()


def test_every_submission_joins_the_current_trace(orrery_client: orrery.Client) -> None:
    instrument()
    job = orrery.Submission("traced")
    with TracerProvider().get_tracer("test").start_as_current_span("request") as span:
        (item,) = orrery_client.submit_many([job])
        assert isinstance(item, orrery.SubmittedJob)
        records = [orrery_client.submit(job), orrery_client.get(item.id)]
        row = outbox._encode(job)
        traced = Children("step", [job])
    trace_id = f"{span.get_span_context().trace_id:032x}"
    assert trace_id in row and trace_id in traced.page(0)[0]["traceparent"]
    assert traced.digest == Children("step", [job]).digest
    for record in records:
        assert trace_id in str(record.traceparent)
    assert not orrery_client.submit(job).traceparent


def test_opentelemetry_is_optional() -> None:
    program = "import sys, orrery.outbox; orrery.Client(), orrery.Agent(); assert 'opentelemetry' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], cwd=SDK, check=True)
