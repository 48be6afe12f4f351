from orrery.django import app

from .models import Order


@app.task(queue="receipts", timeout=120)
def write_receipt(order_id: int) -> None:
    order = Order.objects.get(pk=order_id)
    order.receipt = f"{order.email} paid ${order.total}"
    order.save(update_fields=["receipt"])
