# mypy: ignore-errors
"""The app for test_declared_options.py and test_stopped_work.py."""

import asyncio
import contextlib
import time

import orrery

app = orrery.App(task_defaults={"tags": ["shop"]})


@app.task(
    name="payout", queue="bank", priority=0, max_attempts=1, timeout=30, concurrency=[{"key": "bank", "limit": 2}]
)
def payout():
    raise TimeoutError("the bank did not reply")


@payout.on_failure
@app.task(name="report", max_attempts=2, retry={"initial": "10ms"})
def report():
    raise OSError("the pager is down")


@app.task(name="invalid", requires="gpu in (")
def invalid():
    pass


@app.task(name="sync", unique=True, ordering_key_from='"customer:" + string(payload.customer)', delay=3600)
def sync(customer: int):
    pass


@app.task(name="reindex", debounce={"key": "index", "wait": "1h"})
def reindex():
    pass


PLAIN = {"unique": None, "ordering_key_from": None, "delay": None}


@app.task(name="sync_twice")
def sync_twice(customer: int):
    job = sync_twice.current_job()
    job.invoke("awaited", sync.options(**PLAIN).submission(customer))
    delayed = sync.options(unique=None).submission(customer)
    return [job.detach("first", delayed), job.detach("second", delayed)]


def import_rows():
    with contextlib.suppress(orrery.Stopped):
        time.sleep(60)
    return "partial"


async def import_rows_async():
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(60)
    return "partial"


@app.task(max_attempts=1)
def partial(step):
    job = partial.current_job()
    job.progress(5)
    return job.step("import", import_rows) if step else import_rows()


@app.task(max_attempts=1)
async def partial_async(step):
    job = partial_async.current_job()
    job.progress(5)
    return await (job.step("import", import_rows_async) if step else import_rows_async())
