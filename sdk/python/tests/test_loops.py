"""Tests the event loop of an agent without isolation."""

from __future__ import annotations

import asyncio
import signal
import sys
import unittest

from orrery._agent.worker.loops import run_on_new_loop


class SignalTest(unittest.TestCase):
    def test_exception_from_signal_handler_ends_the_loop(self) -> None:
        async def main() -> None:
            asyncio.get_running_loop().call_soon(signal.raise_signal, signal.SIGINT)
            await asyncio.sleep(10)

        self.addCleanup(signal.signal, signal.SIGINT, signal.getsignal(signal.SIGINT))
        signal.signal(signal.SIGINT, signal.default_int_handler)
        self.assertRaises(KeyboardInterrupt, run_on_new_loop, main())
        signal.signal(signal.SIGINT, lambda *_: sys.exit(1))
        self.assertRaises(SystemExit, run_on_new_loop, main())
