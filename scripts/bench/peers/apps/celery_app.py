"""The Celery worker and producer, tuned for short tasks."""

import json
import os
import sys
import urllib.request

import celery

import workload

# Each broker's client is imported only if it is used, because the worker's memory is measured.
address = workload.CONFIG["addr"]
on_orrery = address.startswith("http://")
if on_orrery:
    import orrery.celery

    url = address.replace("http://", "orrery://")
else:
    import redis

    url = f"redis://{address}"

app = celery.Celery(broker=url, backend=url if workload.SHAPE["FanOut"] else None)
app.conf.update(worker_concurrency=workload.PROCESSES, worker_prefetch_multiplier=64, broker_pool_limit=64)
task = app.task(name="bench", ignore_result=True)(workload.handle)
child = app.task(name="child")(workload.run_child)
parent = app.task(name="parent")(workload.verify)


def count_completed() -> int:
    if on_orrery:
        with urllib.request.urlopen(f"{address}/v1/queues/celery") as response:
            return json.load(response)["counts"].get("completed", 0)

    # Celery records no completions without a result backend, so check that Redis is empty.
    broker = redis.Redis.from_url(url)
    return os.stat("executions").st_size // 9 - broker.llen("celery") - broker.hlen("unacked")


if __name__ == "__main__":
    if sys.argv[1] == "work":
        app.worker_main(["worker", "--pool=prefork", "--without-gossip", "--without-mingle", "--without-heartbeat"])
    elif workload.SHAPE["FanOut"]:
        workload.produce_parents(lambda payloads: celery.chord([child.s(p) for p in payloads])(parent.s(payloads[0])).get())
    else:
        workload.produce(task.delay, count_completed)
