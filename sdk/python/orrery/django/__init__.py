"""Django integration. Add "orrery.django" to INSTALLED_APPS, and define tasks in tasks.py modules.

Example:
    from orrery.django import app, enqueue_on_commit

    @app.task
    def send_receipt(order_id: int) -> None: ...

    enqueue_on_commit(send_receipt.submission(order.pk))
"""

from ._app import app
from ._transactions import enqueue_in_outbox, enqueue_on_commit

__all__ = ["app", "enqueue_in_outbox", "enqueue_on_commit"]
