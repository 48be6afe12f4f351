"""Samples the application's gauges in a separate thread, so that they cannot delay a heartbeat."""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Mapping

from . import describe
from .log import log

_MAX_GAUGES = 64
_INTERVAL = 1.0  # seconds


class Gauges:
    def __init__(self, read: Callable[[], Mapping[str, float]] | None) -> None:
        self.latest: dict[str, float] = {}
        self._read = read
        self._closed = threading.Event()

    def start(self) -> None:
        if self._read is not None:
            threading.Thread(target=self._sample, args=[self._read], name="orrery-gauges", daemon=True).start()

    def close(self) -> None:
        self._closed.set()

    def _sample(self, read: Callable[[], Mapping[str, float]]) -> None:
        while not self._closed.is_set():
            try:
                values = [(str(name), float(value)) for name, value in read().items()]
            except Exception as exc:
                log.error("the gauges callback failed\n%s", describe.stack(exc))
                values = []
            self.latest = dict([(name, value) for name, value in values if math.isfinite(value)][:_MAX_GAUGES])
            self._closed.wait(_INTERVAL)
