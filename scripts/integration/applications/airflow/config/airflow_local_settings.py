"""Airflow imports this module in each of its processes."""

import os
from pathlib import Path

import orrery.celery
from celery.signals import before_task_publish


@before_task_publish.connect
def record_send(**_):
    """Lets a test wait for a send. Only the import of orrery.celery is needed to use Orrery."""
    Path(os.environ["AIRFLOW_HOME"], "sending").touch()
