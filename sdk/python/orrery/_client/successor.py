"""Detects a job that submits its successor and is deduplicated into itself."""

from __future__ import annotations

from ..job import current_job
from ..outcomes import Failure
from ..records import JobRecord


def reject_current_job(stored: JobRecord) -> None:
    """Raises Failure if the result of a submission is the job whose handler submitted it."""
    job = current_job()
    # A job in another cluster can have the same ID.
    if job is not None and stored.id == job._cluster_id and stored.created_at == job.created_at:
        raise Failure(
            f"the submission was deduplicated into job {job.id}, which submitted it, so no new job would run; "
            'use job.continue_as_new(), or unique={"on_conflict": "replace"}',
            permanent=True,
        )
