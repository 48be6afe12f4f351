"""The application of the drill. Each step appends a line to the file "effects"."""

import orrery

app = orrery.App()


def record(effect: str) -> None:
    with open("effects", "a") as file:
        print(effect, file=file)


@app.task
def fulfill(order: int) -> None:
    job = fulfill.current_job()
    job.step("charge", lambda: record(f"charge-{order}"))
    job.wait_for("packing", "packed")
    job.step("ship", lambda: record(f"ship-{order}"))


@app.task
def report() -> None:
    pass
