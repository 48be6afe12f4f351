"""What `orrery agent conformance` says: it plays the nodes, and knows what each message has to be answered with."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import unittest

from nodes import SDK, binary

# What the agent of the example doesn't have.
_ABSENT = {
    "calls", "calls-credit", "checkpoints", "failures", "hello", "log", "log-resend", "log-without-ack", "messagepack",
    "progress", "snooze", "output", "calls-input", "calls-drain",
}  # fmt: skip


class ConformanceTest(unittest.TestCase):
    def check(self, program: str, *cases: str) -> None:
        command = [binary(), "agent", "conformance", "--json", "--verbose", *(f"--case={case}" for case in cases)]
        command += ["--", sys.executable, str(SDK / "tests" / program)]
        environment = {**os.environ, "PYTHONPATH": f"{SDK}:{SDK / 'tests'}"}
        played = subprocess.run(command, env=environment, capture_output=True, text=True)
        results = [json.loads(line) for line in played.stdout.splitlines()]
        for result in results:
            with self.subTest(result["case"]):
                self.assertTrue(result["passed"], json.dumps(result, indent=1))
        self.assertEqual(played.returncode, 0, played.stderr)
        self.assertGreater(len(results), 30)

    def test_the_sdk_keeps_to_the_protocol(self) -> None:
        self.check("conformance_agent.py")

    def test_the_example_executes_jobs_by_the_protocol(self) -> None:
        listed = subprocess.run([binary(), "agent", "conformance", "--list", "--json"], capture_output=True, text=True)
        names = [json.loads(line)["case"] for line in listed.stdout.splitlines()]
        self.check("conformance_example.py", *(name for name in names if name not in _ABSENT))


if __name__ == "__main__":
    unittest.main()
