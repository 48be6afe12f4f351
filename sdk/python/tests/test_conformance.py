"""Runs the conformance suite, which simulates a node and checks the agent's messages."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import unittest

from nodes import LONG, ROOT, SDK

_BUILT = os.environ.get("ORRERY_TEST_CONFORMANCE")
_SUITE = [_BUILT] if _BUILT else ["go", "-C", str(ROOT), "run", "./internal/cmd/conformance"]

# Conformance cases for features that the example agent does not implement.
_UNSUPPORTED_CASES = {
    "calls", "calls-credit", "checkpoints", "failures", "hello", "log", "log-resend", "log-without-ack", "messagepack",
    "progress", "snooze", "output", "calls-input", "calls-drain", "other-cluster", "other-cluster-logs",
    "other-cluster-checkpoints", "hostile-checkpoints",
    "hostile-errors", "hostile-logs", "hostile-output", "hostile-payloads", "hostile-progress", "hostile-results",
}  # fmt: skip

# Only the isolated agent runs every case by default. Without isolation, the protocol code is the
# same, so these cases cover how handlers start and stop.
_IN_PROCESS_CASES = [
    "blocking-cancelled", "blocking-lease-lost", "blocking-timeout", "calls-input", "cancel", "failures", "log",
    "middleware", "output-replay", "resources", "resources-revoked", "sigterm", "steps-replay", "steps-sleep", "twin",
]  # fmt: skip
_EXAMPLE_CASES = ["cancel", "connection-lost", "job", "lease-without-answers", "results-are-kept", "sigterm"]


class ConformanceTest(unittest.TestCase):
    def check(self, program: str, *cases: str, **env: str) -> None:
        command = [*_SUITE, "--json", "--verbose", *(f"--case={case}" for case in cases)]
        command += ["--", sys.executable, str(SDK / "tests" / program)]
        environment = {**os.environ, **env, "PYTHONPATH": f"{SDK}:{SDK / 'tests'}"}
        process = subprocess.run(command, env=environment, capture_output=True, text=True)
        results = [json.loads(line) for line in process.stdout.splitlines()]
        for result in results:
            with self.subTest(result["case"]):
                self.assertTrue(result["passed"], json.dumps(result, indent=1))
        if not cases:  # the SDK must support every optional feature except MessagePack
            skipped = {result["case"] for result in results if result.get("skipped")}
            self.assertEqual(skipped, {"children-messagepack", "messagepack"})
        self.assertEqual(process.returncode, 0, process.stderr)
        self.assertGreaterEqual(len(results), len(cases) or 30)

    def test_sdk_conforms_to_protocol(self) -> None:
        self.check("conformance_agent.py")

    def test_sdk_conforms_to_protocol_without_isolation(self) -> None:
        self.check("conformance_agent.py", *([] if LONG else _IN_PROCESS_CASES), ORRERY_TEST_ISOLATE="0")

    def test_example_agent_conforms_to_protocol(self) -> None:
        listed = subprocess.run([*_SUITE, "--list"], capture_output=True, text=True)
        names = [line for line in listed.stdout.splitlines() if not line.startswith(" ")]
        supported = [name for name in names if name not in _UNSUPPORTED_CASES]
        self.check("conformance_example.py", *(supported if LONG else _EXAMPLE_CASES))


if __name__ == "__main__":
    unittest.main()
