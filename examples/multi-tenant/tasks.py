import os
from itertools import batched

import httpx
import orrery
import psycopg

app = orrery.App()


def connect() -> psycopg.Connection:
    return psycopg.connect(os.environ["DATABASE_URL"])


@app.task(name="webhook.deliver", queue="webhooks", retry={"initial": "1s"})
def deliver_webhook(customer: str, number: int, text: str) -> None:
    # A delivery can repeat after a crash, so the receiver should ignore a number that it has seen.
    event = {"customer": customer, "number": number, "text": text}
    httpx.post(os.environ["WEBHOOK_URL"], json=event).raise_for_status()


@app.task(name="import.contacts", queue="imports")
def import_contacts(customer: str, emails: list[str]) -> int:
    # The chunks inherit this job's fairness key and metadata.
    chunks = [import_chunk.submission(customer, list(chunk)) for chunk in batched(emails, 10)]
    return sum(import_contacts.current_job().map("chunks", chunks))


@app.task(name="import.chunk", queue="imports")
def import_chunk(customer: str, emails: list[str]) -> int:
    try:
        with connect() as db:
            db.execute("INSERT INTO contacts SELECT %s, unnest(%s::text[]) ON CONFLICT DO NOTHING", [customer, emails])
    except psycopg.IntegrityError as error:
        # The database's own message quotes the row, and events keep error messages after a job is deleted.
        raise orrery.Failure(f"a contact violates {error.diag.constraint_name}", permanent=True) from None
    return len(emails)
