"""The Celery worker and producer, tuned for short tasks."""

import os
import sys

import celery
import redis

import workload

url = f"redis://{workload.CONFIG['addr']}"
app = celery.Celery(broker=url, backend=url if workload.SHAPE["FanOut"] else None)
app.conf.update(worker_concurrency=workload.PROCESSES, worker_prefetch_multiplier=64, broker_pool_limit=64)
task = app.task(name="bench", ignore_result=True)(workload.handle)
child = app.task(name="child")(workload.run_child)
parent = app.task(name="parent")(workload.verify)


def count_completed() -> int:
    """Celery records no completions without a result backend, so this checks that the broker is empty."""
    broker = redis.Redis.from_url(url)
    return os.stat("executions").st_size // 9 - broker.llen("celery") - broker.hlen("unacked")


if __name__ == "__main__":
    if sys.argv[1] == "work":
        app.worker_main(["worker", "--pool=prefork", "--without-gossip", "--without-mingle", "--without-heartbeat"])
    elif workload.SHAPE["FanOut"]:
        workload.produce_parents(lambda payloads: celery.chord([child.s(p) for p in payloads])(parent.s(payloads[0])).get())
    else:
        workload.produce(task.delay, count_completed)
