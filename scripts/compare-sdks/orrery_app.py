"""The Orrery worker and producer in Python."""

import sys

import orrery

import workload

app = orrery.App()


@app.task(name="bench")
def task(data: str) -> int:
    return workload.handle(data)


def set_paused(paused: bool) -> None:
    app.client.request("POST", f"/v1/queues/default/{'pause' if paused else 'resume'}")


if __name__ == "__main__":
    if sys.argv[1] == "work":
        app.agent(slots=workload.CONCURRENCY).run()
    else:
        workload.produce(task.enqueue, set_paused)
