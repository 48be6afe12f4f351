"""Connects tasks to the frameworks that the process uses, so that _tasks imports no integration."""

from __future__ import annotations

import sys

from ._tasks import deferred
from ._tasks.clients import Clients


def register() -> None:
    """Runs when orrery is imported, because a project that creates its own App may never import orrery.django."""
    deferred.frameworks.append(_django_transactions)


def _django_transactions(clients: Clients) -> deferred.Transactions | None:
    if not getattr(getattr(sys.modules.get("django.apps"), "apps", None), "apps_ready", False):
        return None

    from .django._transactions import Transactions

    return Transactions(clients)
