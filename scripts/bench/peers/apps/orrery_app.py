"""The Orrery worker and producer in Python."""

import sys

import orrery

import workload

app = orrery.App(addresses=[workload.CONFIG["addr"]])


@app.task(name="bench")
def task(payload: str) -> None:
    workload.handle(payload)


@app.task(name="child")
def child(payload: str) -> int:
    return workload.run_child(payload)


@app.task(name="parent")
def parent(payloads: list[str]) -> bool:
    return workload.verify(parent.current_job().map("children", [child.submission(p) for p in payloads]), payloads[0])


def count_completed() -> int:
    return app.client.request("GET", "/v1/queues/default")["counts"].get("completed", 0)


if __name__ == "__main__":
    if sys.argv[1] == "work":
        app.agent(slots=workload.PROCESSES).run()
    elif workload.SHAPE["FanOut"]:
        workload.produce_parents(lambda payloads: parent.enqueue(payloads).wait())
    else:
        workload.produce(task.enqueue, count_completed)
