"""Combines concurrent submissions into one request.

The overhead of a request is several times the cost of processing one job, on both the client
and the node.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Any, NamedTuple

from ._transport import Transport
from .errors import Error, Overloaded, Unauthorized, error_from_problem

# The maximum number of submission requests in flight. Further submissions queue until a request
# returns, and then share the next request. The batcher never waits to fill a batch.
_MAX_IN_FLIGHT = 4
# Limits on the number of jobs and bytes in one request. A submission larger than
# _MAX_BATCHED_JOB_BYTES is sent in a request of its own.
_MAX_BATCH_JOBS, _MAX_BATCH_BYTES, _MAX_BATCHED_JOB_BYTES = 512, 512 << 10, 16 << 10


class _PendingSubmission(NamedTuple):
    body: bytes
    job: asyncio.Future[dict[str, Any]]


class SubmissionBatcher:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._in_flight = 0  # number of requests in flight
        self._pending: deque[_PendingSubmission] = deque()
        self._workers: set[asyncio.Task[None]] = set()

    async def submit(self, body: bytes) -> dict[str, Any]:
        """Submits a job. If other requests are in flight, the job may share a request with
        others.
        """
        if len(body) > _MAX_BATCHED_JOB_BYTES:
            return await self._submit_one(body)
        if not self._in_flight:
            self._in_flight += 1
            try:
                return await self._submit_one(body)
            finally:
                self._in_flight -= 1
                if self._pending:
                    self._start_worker()
        submission = _PendingSubmission(body, asyncio.get_running_loop().create_future())
        self._pending.append(submission)
        if self._in_flight < _MAX_IN_FLIGHT:
            self._start_worker()
        return await submission.job

    def _start_worker(self) -> None:
        self._in_flight += 1
        worker = asyncio.create_task(self._worker_loop())
        self._workers.add(worker)
        worker.add_done_callback(self._workers.discard)

    async def _worker_loop(self) -> None:
        """Sends batches one at a time until no submissions are pending."""
        try:
            while True:
                # Yield to the event loop so that more submissions can join the batch. Callers that
                # shared the previous batch receive their results together, so they tend to submit
                # their next jobs at about the same time.
                await asyncio.sleep(0)
                if not (batch := self._take_batch()):
                    return
                await self._send_batch(batch)
        finally:
            self._in_flight -= 1

    def _take_batch(self) -> list[_PendingSubmission]:
        """Removes the next batch from the queue, skipping submissions whose callers were
        cancelled.
        """
        batch: list[_PendingSubmission] = []
        size = 0
        while self._pending and len(batch) < _MAX_BATCH_JOBS and size < _MAX_BATCH_BYTES:
            if not (submission := self._pending.popleft()).job.done():
                batch.append(submission)
                size += len(submission.body)
        return batch

    async def _send_batch(self, batch: list[_PendingSubmission]) -> None:
        """Submits a batch and resolves the future of each submission."""
        if len(batch) == 1:
            await self._resolve_individually(batch[0])
            return
        body = b"[" + b",".join(submission.body for submission in batch) + b"]"
        try:
            response = await self._transport.request_json(
                "POST", "/v1/jobs/batch", body, headers={"Prefer": "return=representation"}
            )
            items = response["items"]
        except Error as exc:
            # A 401, a 429 or an error outside the 4xx range applies to the whole batch, so fail
            # all submissions. Any other 4xx error may be caused by a single job, so the code below
            # resubmits each job separately.
            if not 400 <= exc.status < 500 or isinstance(exc, (Unauthorized, Overloaded)):
                _reject_all(batch, exc)
                return
            items = [{} for _ in batch]
        except BaseException as exc:
            _reject_all(batch, exc)
            raise
        followups = []
        for submission, item in zip(batch, items):
            problem = item.get("problem")
            if item.get("job"):
                _resolve(submission, item["job"])
            elif problem and problem.get("status") != 429:
                _reject(submission, error_from_problem(problem))
            else:  # fetch the job if we have its ID; if not, resubmit it alone
                followups.append(self._resolve_individually(submission, item.get("id", 0)))
        await asyncio.gather(*followups)

    async def _resolve_individually(self, submission: _PendingSubmission, id: int = 0) -> None:
        """Completes one submission by sending a request for that submission alone.

        If `id` is set, the job is already stored, so the request fetches the job. Otherwise,
        the request submits the job.
        """
        try:
            job = (
                await self._transport.request_json("GET", f"/v1/jobs/{id}")
                if id
                else await self._submit_one(submission.body)
            )
        except Exception as exc:
            _reject(submission, exc)
        except BaseException as exc:
            _reject(submission, exc)
            raise
        else:
            _resolve(submission, job)

    async def _submit_one(self, body: bytes) -> dict[str, Any]:
        job: dict[str, Any] = await self._transport.request_json("POST", "/v1/jobs", body)
        return job


def _resolve(submission: _PendingSubmission, job: dict[str, Any]) -> None:
    if not submission.job.done():
        submission.job.set_result(job)


def _reject(submission: _PendingSubmission, error: BaseException) -> None:
    if not submission.job.done():
        submission.job.set_exception(error)


def _reject_all(batch: list[_PendingSubmission], error: BaseException) -> None:
    for submission in batch:
        _reject(submission, error)
