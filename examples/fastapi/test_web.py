from decimal import Decimal

import pytest
from fastapi.testclient import TestClient
from orrery.testing import JobRecorder

from tasks import Line, build_invoice
from web import api

LINES = [{"price": "0.10", "quantity": 3}]


def test_without_a_node(orrery_jobs: JobRecorder) -> None:
    id = TestClient(api).post("/invoices", json=LINES).json()["id"]
    assert orrery_jobs.enqueued == [build_invoice.submission([Line(price=Decimal("0.10"), quantity=3)])]
    orrery_jobs.run()
    assert build_invoice.handle(id).wait().total == Decimal("0.30")


@pytest.mark.usefixtures("orrery_worker")
def test_with_a_real_node_and_worker() -> None:
    with TestClient(api) as web:
        valid = web.post("/invoices", json=LINES).json()["id"]
        empty = web.post("/invoices", json=[]).json()["id"]
        assert web.get(f"/invoices/{valid}").json() == {"total": "0.30"}
        assert web.get(f"/invoices/{empty}").json() == {"detail": "an invoice needs at least one line"}
        assert web.get("/invoices/999").status_code == 404
