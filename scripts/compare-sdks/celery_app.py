"""The Celery worker and producer, with the usual tuning for short tasks."""

import os
import sys

import celery
import redis

import workload

url = f"redis://127.0.0.1:{os.environ['BENCH_PORT']}"
backend = f"{url}/1" if os.environ["BENCH_SYSTEM"] == "celery-results" else None
app = celery.Celery(broker=f"{url}/0", backend=backend)
app.conf.update(worker_concurrency=workload.CONCURRENCY, worker_prefetch_multiplier=64, broker_pool_limit=64)
task = app.task(name="bench")(workload.handle)
queue = "celery"


def set_paused(paused: bool) -> None:
    """Emulates a paused queue by collecting jobs in another list, and then renaming that list."""
    global queue
    queue = "backlog" if paused else "celery"
    if not paused:
        redis.Redis.from_url(url).rename("backlog", "celery")


if __name__ == "__main__":
    if sys.argv[1] == "work":
        app.worker_main(["worker", "--pool=prefork", "--without-gossip", "--without-mingle", "--without-heartbeat"])
    else:
        workload.produce(lambda data: task.apply_async([data], queue=queue), set_paused)
