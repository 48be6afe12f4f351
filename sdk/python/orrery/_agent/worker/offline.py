"""The backend of a job that runs in a test, without a cluster."""

from __future__ import annotations

import base64
import signal
from typing import Any

from ... import _text
from ..chunks import EncodedChunk
from ..steps import deadline
from ..twin import merge_patch
from .backend import Backend


class OfflineBackend(Backend):
    """Records what a handler does, apart from its steps. Sleeps end immediately."""

    def __init__(self) -> None:
        self.on_alarm = deadline.interrupt if hasattr(signal, "SIGALRM") else None
        self.input: list[Any] = []
        self.desired: dict[str, Any] | None = None
        self.logs: list[tuple[str, str]] = []
        self.progress: list[dict[str, Any]] = []
        self.output: list[Any] = []
        self._kept_parts = 0
        self.checkpoint: bytes | None = None
        self.reported: dict[str, Any] = {}

    def keep_output(self) -> None:
        """Protects the output so far from replace_output."""
        self._kept_parts = len(self.output)

    def replace_output(self) -> None:
        """Discards the output that a new attempt replaces."""
        del self.output[self._kept_parts :]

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
                self.keep_output()
            case "send", chunk:
                if chunk.length:
                    self.output.append(_decode_chunk(chunk))
            case ("read_input",):
                parts, self.input = self.input, []
                return parts
            case "report", patch:
                self.reported = merge_patch(self.reported, _text.decode_json(patch))
            case ("desired_state",):
                return self.desired
        return None


def _decode_chunk(chunk: EncodedChunk) -> Any:
    fields = _text.decode_json(b"{%s}" % chunk.field)
    return base64.b64decode(fields["bytes"]) if "bytes" in fields else fields["data"]
