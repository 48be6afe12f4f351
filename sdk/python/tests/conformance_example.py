"""Adds conformance handlers to examples/python-agent and runs it. Handlers that need features
the example lacks are left out.
"""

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


class HandlerError(Exception):
    """Base class of the exceptions that fail() creates. The class name becomes the error kind."""


async def fail(payload: Any) -> None:
    raise type((payload or {}).get("kind", "error"), (HandlerError,), {})((payload or {}).get("message", "failed"))


example["HANDLERS"].clear()
example["HANDLERS"].update({"conformance.echo": echo, "conformance.sleep": sleep, "conformance.fail": fail})
asyncio.run(example["main"]())
