"""Tests the agent's own log."""

from __future__ import annotations

import logging
import threading
import unittest

from orrery._agent.log import log


class BlockedHandlerTest(unittest.TestCase):
    def test_logging_continues_and_dropped_lines_are_reported(self) -> None:
        blocked, release, finished = threading.Event(), threading.Event(), threading.Event()
        lines: list[str] = []

        class Blocking(logging.Handler):
            def emit(self, record: logging.LogRecord) -> None:
                blocked.set()
                release.wait(60)
                lines.append(record.getMessage())
                if lines[-1] == "line 1499":
                    finished.set()

        target, handler = logging.getLogger("orrery.agent"), Blocking()
        target.addHandler(handler)
        self.addCleanup(target.removeHandler, handler)
        self.addCleanup(target.setLevel, target.level)
        target.setLevel(logging.WARNING)
        log.warning("first")
        self.assertTrue(blocked.wait(60))
        for n in range(1500):
            log.warning("line %d", n)
        self.assertEqual(lines, [])
        release.set()
        self.assertTrue(finished.wait(60))
        self.assertRegex(lines[1], "^500 log lines were dropped")
        self.assertEqual(lines[2], "line 500")
