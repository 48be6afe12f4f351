"""Tests the event loop of Agent.run and the threads of synchronous handlers."""

from __future__ import annotations

import asyncio
import signal
import sys
import unittest

from orrery._agent.runner import DaemonThreadPool, run_on_new_loop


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


class ThreadPoolTest(unittest.TestCase):
    def test_stop_iteration_with_an_unprintable_value_fails_the_handler(self) -> None:
        def handler() -> None:
            raise StopIteration(10**5000)

        self.assertIsInstance(DaemonThreadPool().submit(handler).exception(10), RuntimeError)
