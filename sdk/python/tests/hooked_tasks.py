"""An app that reports to Sentry, buffers its log in the working directory, and has exit hooks."""

import asyncio
import base64
import logging.handlers
import threading
import time
import urllib.parse

import sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration

import orrery

app = orrery.App()
log = logging.getLogger("audit")
log.addHandler(logging.handlers.MemoryHandler(100, target=logging.FileHandler("audit.log")))
log.warning("imported")

sentry_sdk.init(
    # During a slow start, Sentry would connect to send the INFO lines, and each worker would import the app again.
    integrations=[LoggingIntegration(level=logging.WARNING, event_level=logging.ERROR)],
    auto_enabling_integrations=False,
    _experiments={"transport_compression_level": 0},
)
app.on_worker_exit(sentry_sdk.flush)


@app.on_worker_exit
async def slow_and_broken() -> None:
    await asyncio.sleep(0.2)  # longer than a worker survives its agent
    log.warning("exit")
    raise RuntimeError("the other hooks must still run")


@app.task(name="sync")
def fail(leave_thread: bool = False) -> None:
    if leave_thread:
        threading.Thread(target=time.sleep, args=[600]).start()
    sentry_sdk.add_breadcrumb(category="job")
    raise KeyError(leave_thread)


@app.task(name="async")
async def fail_async() -> None:
    sentry_sdk.add_breadcrumb(category="job")
    raise ValueError


@app.task(name="leak")
def leak(seconds: int) -> None:
    password = leak.current_job().secrets["KEY"]
    try:
        time.sleep(seconds)
    finally:
        raise KeyError(password) from ValueError(password)


@app.task(name="report")
def report() -> None:
    password = report.current_job().secrets["KEY"]
    sentry_sdk.add_breadcrumb(message=urllib.parse.urlencode({"key": password}))
    sentry_sdk.set_extra("logins", [base64.b64encode(f"{user}:{password}".encode()) for user in ("a", "ab", "abc")])
    try:
        raise KeyError(password)
    except KeyError as error:
        log.exception("login failed: %s", error)
