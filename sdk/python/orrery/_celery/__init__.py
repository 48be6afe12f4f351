"""Implements orrery.celery.

A sender uses transport.py to turn each task message into a job. In a worker, worker.py starts the
process in agent.py and passes its jobs to Celery, and request.py reports what Celery does with them.
"""
