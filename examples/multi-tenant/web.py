import os
from pathlib import Path
from typing import Annotated

from fastapi import Body, FastAPI
from fastapi.responses import FileResponse
from orrery import outbox
from tasks import app, connect, deliver_webhook, import_contacts

# A real service takes the customer from the user's session, not from the path.
api = FastAPI()

# This locks the customer's row until the commit, so the customer's outbox rows commit in the order of their IDs.
NEXT_EVENT = """
    INSERT INTO customers VALUES (%s, 1)
    ON CONFLICT (id) DO UPDATE SET last_event = customers.last_event + 1 RETURNING last_event"""


@api.post("/customers/{customer}/events", status_code=202)
def create_event(customer: str, text: Annotated[str, Body(embed=True)]) -> None:
    deliver = deliver_webhook.options(ordering_key=f"webhooks:{customer}", metadata={"customer": customer})
    with connect() as db:
        [(number,)] = db.execute(NEXT_EVENT, [customer])
        outbox.enqueue(db, deliver.submission(customer, number, text))


@api.post("/customers/{customer}/imports", status_code=202)
def start_import(customer: str, emails: list[str]) -> dict[str, object]:
    job = import_contacts.options(fairness_key=customer, metadata={"customer": customer}).enqueue(customer, emails)
    watch = app.client.create_watch_token(job=job.id, result=True)
    return {"token": watch.token, "nodes": os.environ["ORRERY_ADDR"].split(",")}


@api.get("/")
def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))
