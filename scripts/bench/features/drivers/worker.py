"""A worker process that returns each job's payload or snoozes the job, for `orrery agent start --worker`."""

import json
import os
import sys

PREFIX = os.environ["ORRERY_MESSAGE_PREFIX"]

print(PREFIX + json.dumps({"types": ["bench.echo"]}), flush=True)
for line in sys.stdin:
    if job := json.loads(line).get("job"):
        outcome = {"snooze": "1h"} if job["payload"] == "snooze" else {"result": job["payload"]}
        print(PREFIX + json.dumps({"id": job["id"], **outcome}), flush=True)
