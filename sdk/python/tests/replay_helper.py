"""Runs the random programs of server/replaytest through run_handler. See TestHelperProcess there."""

from __future__ import annotations

import json
import logging
import math
import sys
import warnings
from typing import Any

from replay_agent import JOB_TYPE, run_program

from orrery._agent.result import build_outcome
from orrery.testing import After, run_handler


def run_case(case: dict[str, Any]) -> dict[str, Any]:
    signals: dict[str, list[After]] = {}
    for signal in case.get("signals") or ():
        signals.setdefault(signal["name"], []).append(After(signal.get("after_ms", 0) / 1000, signal.get("payload")))

    run = run_handler(
        run_program,
        case["program"],
        type=JOB_TYPE,
        max_attempts=3,
        retry={"initial": "5ms"},
        signals=signals,
        cancel_after=case.get("cancel_after_ms", math.inf) / 1000,
        children={JOB_TYPE: run_program},
    )
    ending = {"state": run.outcome, "undone": run.undone, "standing": run.standing, "unknown": run.unknown}
    if run.outcome == "completed":
        return {**ending, "result": run.result}
    failure = run.error and build_outcome(None, run.error, None, "")
    return {**ending, "error": failure and failure.fields["error"]}


if __name__ == "__main__":
    logging.disable()  # most programs fail on purpose
    warnings.filterwarnings("ignore", "coroutine .* was never awaited")  # a suspension interrupts the joins
    for line in sys.stdin:
        print(json.dumps(run_case(json.loads(line))), flush=True)
