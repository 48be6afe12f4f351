"""The backend of a job that runs in a test, without a cluster."""

from __future__ import annotations

import base64
from typing import Any

from ... import _text
from ...outcomes import Failure, StopReason
from ..chunks import EncodedChunk
from ..twin import merge_patch
from .backend import Backend


class OfflineBackend(Backend):
    """Records what a handler does. Sleeps end immediately."""

    def __init__(self) -> None:
        self.signals: dict[str, list[Any]] = {}
        self.input: list[Any] = []
        self.desired: dict[str, Any] | None = None
        self.logs: list[tuple[str, str]] = []
        self.progress: list[dict[str, Any]] = []
        self.output: list[Any] = []
        self.checkpoint: bytes | None = None
        self.reported: dict[str, Any] = {}
        self.steps: dict[str, dict[str, Any]] = {}
        self.sleeps: dict[str, float] = {}
        self.awaited_signal: str | None = None
        self.failure: Failure | None = None

    def notify(self, method: str, *args: Any) -> None:
        self._perform(method, *args)

    def call(self, method: str, *args: Any) -> Any:
        value = self._perform(method, *args)
        self.check()
        return value

    def _perform(self, *operation: Any) -> Any:
        match operation:
            case "write_log", level, lines:
                self.logs += [(level, line) for line in lines]
            case "report_progress", progress:
                self.progress.append(progress)
            case "save_checkpoint", data:
                self.checkpoint = data
            case "send", chunk:
                self.output.append(_decode_chunk(chunk))
            case ("read_input",):
                parts, self.input = self.input, []
                return parts
            case "report", patch:
                self.reported = merge_patch(self.reported, _text.decode_json(patch))
            case ("desired_state",):
                return self.desired
            case "steps.record", name, encoded:
                self.steps.setdefault(name, _text.decode_json(encoded))
                return {}
            case "steps.wait", name, wait:
                return self._wait(name, wait)
            case "steps.create_children", *_:
                return {"reason": "to test a handler that has children, use orrery.testing.run_handler"}
            case "steps.settle", name:
                return self.steps.get(name)
            case "steps.fail", message, permanent:
                self.failure = Failure(message, permanent=permanent)
        return None

    def _wait(self, name: str, wait: dict[str, Any]) -> dict[str, Any] | None:
        if "signal" not in wait:
            self.sleeps[name], self.steps[name] = wait["timeout_ms"] / 1000, {}
        elif payloads := self.signals.get(wait["signal"]):
            self.steps[name] = {"result": payloads.pop(0)}
        elif "timeout_ms" in wait:
            self.steps[name] = {"error": {"kind": "timeout", "message": "no signal was received"}}
        else:
            self.awaited_signal, self.stop_cause = wait["signal"], StopReason.SUSPENDED
        return self.steps.get(name)


def _decode_chunk(chunk: EncodedChunk) -> Any:
    fields = _text.decode_json(b"{%s}" % chunk.field)
    return base64.b64decode(fields["bytes"]) if "bytes" in fields else fields["data"]
