"""Fulfills orders. If an order fails or is cancelled, the steps that have completed are rolled back."""

import orrery

app = orrery.App()


@app.task(name="order.fulfill")
def fulfill(id: str, address: str) -> str:
    job = fulfill.current_job()
    with job.saga("order"):
        job.step(orrery.Step("charge", compensate=refund.submission), call_service, "charge", id)
        job.step(orrery.Step("reserve", compensate=release.submission), call_service, "reserve", id)
        job.durable_sleep("packing", 10)
        return job.step(orrery.Step("ship", timeout=30), ship, id, address)


@app.task(name="order.refund")
def refund(payment: str) -> None:
    refund.current_job().step("refund", call_service, "refund", payment)


@app.task(name="order.release")
def release(reservation: str) -> None:
    release.current_job().step("release", call_service, "release", reservation)


def ship(id: str, address: str) -> str:
    if not address:
        raise orrery.Failure("the order has no address", permanent=True)
    return call_service("ship", id)


def call_service(action: str, subject: str) -> str:
    """Stands in for a payment provider, warehouse or carrier, which uses the key to ignore a repeated request."""
    job = orrery.current_job()
    assert job is not None
    job.log(f"{action} {subject} with key {job.step_key}")
    return f"{action}-{subject}"


if __name__ == "__main__":
    app.agent().run()
