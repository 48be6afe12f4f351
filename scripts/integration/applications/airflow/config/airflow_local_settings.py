"""Airflow imports this module in each of its processes."""

import orrery.celery
