"""examples/python-agent with the handlers that `orrery agent conformance` asks for, as far as it has what they need."""

from __future__ import annotations

import asyncio
import os
import runpy
import sys
from typing import Any

from nodes import ROOT

sys.path.insert(0, str(ROOT / "examples" / "python-agent"))
example = runpy.run_path(str(ROOT / "examples" / "python-agent" / "agent.py"))


async def echo(payload: Any) -> Any:
    return payload


async def sleep(payload: Any) -> None:
    p = payload or {}
    await asyncio.sleep(p.get("ms", 0) / 1000)
    while "until" in p and not os.path.exists(p["until"]):
        await asyncio.sleep(0.02)


class Refused(Exception):
    """Has the kind that a job asks for."""


async def fail(payload: Any) -> None:
    raise type((payload or {}).get("kind", "error"), (Refused,), {})((payload or {}).get("message", "failed"))


example["HANDLERS"].clear()
example["HANDLERS"].update({"conformance.echo": echo, "conformance.sleep": sleep, "conformance.fail": fail})
asyncio.run(example["main"]())
