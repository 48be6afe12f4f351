"""Fulfills orders. If an order fails or is cancelled, the steps that have completed are rolled back."""

import orrery

app = orrery.App()


@app.task(name="order.fulfill")
def fulfill(id: str, address: str) -> str:
    job = fulfill.current_job()
    job.allow_cleanup()
    compensations = []
    try:
        job.step("charge", call_service, "charge", id)
        compensations.append("refund")
        job.step("reserve", call_service, "reserve", id)
        compensations.append("release")
        job.durable_sleep("packing", 10)
        return job.step(orrery.Step("ship", timeout=30), ship, id, address)
    except (orrery.StepError, orrery.JobCancelled):
        with job.shield():  # a cancellation must not interrupt the rollback
            for action in reversed(compensations):
                job.step(action, call_service, action, id)
        raise


def ship(id: str, address: str) -> str:
    if not address:
        raise orrery.Failure("the order has no address", permanent=True)
    return call_service("ship", id)


def call_service(action: str, id: str) -> str:
    """Stands in for a payment provider, warehouse or carrier, which uses the key to ignore a repeated request."""
    job = fulfill.current_job()
    job.log(f"{action} order {id} with key {job.step_key}")
    return f"{action}-{id}"


if __name__ == "__main__":
    app.agent().run()
