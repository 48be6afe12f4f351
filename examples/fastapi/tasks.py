from dataclasses import dataclass
from decimal import Decimal

import orrery
from pydantic import BaseModel, PositiveInt

app = orrery.App()


class Line(BaseModel):
    price: Decimal
    quantity: PositiveInt


@dataclass
class Invoice:
    total: Decimal


@app.task(queue="invoices", timeout=120)
def build_invoice(lines: list[Line]) -> Invoice:
    if not lines:
        raise orrery.Failure("an invoice needs at least one line", permanent=True)
    return Invoice(total=sum((line.price * line.quantity for line in lines), Decimal()))
