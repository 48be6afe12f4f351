"""Switches this process to uvloop or starts coverage.py, as ORRERY_TEST_RUNTIME specifies."""

import asyncio
import importlib
import os

NAME = os.environ.get("ORRERY_TEST_RUNTIME")

if NAME == "uvloop":
    asyncio.set_event_loop_policy(importlib.import_module("uvloop").EventLoopPolicy())
elif NAME == "coverage":
    importlib.import_module("coverage").Coverage(data_file=None, branch=True).start()
