"""Runs `orrery agent conformance`, which simulates a node and checks the agent's messages."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import unittest

from nodes import SDK, binary

# Conformance cases for features that the example agent does not implement.
_UNSUPPORTED_CASES = {
    "calls", "calls-credit", "checkpoints", "failures", "hello", "log", "log-resend", "log-without-ack", "messagepack",
    "progress", "snooze", "output", "calls-input", "calls-drain", "other-cluster", "other-cluster-logs",
    "hostile-errors", "hostile-logs", "hostile-output", "hostile-payloads", "hostile-progress", "hostile-results",
}  # fmt: skip


class ConformanceTest(unittest.TestCase):
    def check(self, program: str, *cases: str, **env: str) -> None:
        command = [binary(), "agent", "conformance", "--json", "--verbose", *(f"--case={case}" for case in cases)]
        command += ["--", sys.executable, str(SDK / "tests" / program)]
        environment = {**os.environ, **env, "PYTHONPATH": f"{SDK}:{SDK / 'tests'}"}
        process = subprocess.run(command, env=environment, capture_output=True, text=True)
        results = [json.loads(line) for line in process.stdout.splitlines()]
        for result in results:
            with self.subTest(result["case"]):
                self.assertTrue(result["passed"], json.dumps(result, indent=1))
        if not cases:  # the SDK must support every optional feature except MessagePack
            self.assertEqual([result["case"] for result in results if result.get("skipped")], ["messagepack"])
        self.assertEqual(process.returncode, 0, process.stderr)
        self.assertGreater(len(results), 30)

    def test_sdk_conforms_to_protocol(self) -> None:
        self.check("conformance_agent.py")

    def test_sdk_conforms_to_protocol_without_isolation(self) -> None:
        self.check("conformance_agent.py", ORRERY_TEST_ISOLATE="0")

    def test_example_agent_conforms_to_protocol(self) -> None:
        listed = subprocess.run([binary(), "agent", "conformance", "--list", "--json"], capture_output=True, text=True)
        names = [json.loads(line)["case"] for line in listed.stdout.splitlines()]
        self.check("conformance_example.py", *(name for name in names if name not in _UNSUPPORTED_CASES))


if __name__ == "__main__":
    unittest.main()
