#!/usr/bin/env python3
"""A worker for `orrery agent start --worker worker.py`: counts the words of texts."""

import json
import os
import sys


def send(**message):
    print(os.environ["ORRERY_MESSAGE_PREFIX"] + json.dumps(message), flush=True)


def complete(job, result):
    try:
        send(id=job["id"], result=result)
    except Exception as e:
        # An error would repeat finished work. With NaN, the job completes and its result is discarded.
        print(f"cannot encode the result: {e!r}")
        send(id=job["id"], result=float("nan"))


def words(payload):
    counts = {}
    for word in payload["text"].lower().split():
        counts[word] = counts.get(word, 0) + 1
    send(log=f"{len(counts)} different words")
    return counts


handlers = {"words": words}
send(types=list(handlers))
for line in sys.stdin:
    if job := json.loads(line).get("job"):
        try:
            complete(job, handlers[job["type"]](job.get("payload")))
        except Exception as e:
            send(id=job["id"], error=repr(e), kind=type(e).__name__)
