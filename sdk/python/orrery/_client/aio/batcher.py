"""Combines concurrent submissions into one request.

The overhead of a request is several times the cost of processing one job, on both the client
and the node.
"""

from __future__ import annotations

import time
from collections import deque
from contextlib import suppress
from typing import Any, NamedTuple, Protocol

from ...errors import Error, OutcomeUnknown, Overloaded, Unauthorized, error_from_problem
from ...records import StoredJob
from ..request import Request, api_path
from . import runtime

# The number of batches in flight at which submissions wait for one to return.
_MAX_WORKERS = 2
# Seconds after which a queued submission gets an additional worker. A batch has the earliest deadline
# of its submissions, so this also limits how much time each of them loses.
_MAX_QUEUE_TIME = 0.25
_MAX_BATCH_JOBS = 512
_MAX_BATCH_BYTES = 512 << 10
# A larger submission is sent in a request of its own.
_MAX_BATCHED_JOB_BYTES = 16 << 10


class _Sender(Protocol):
    async def send(self, request: Request) -> Any: ...
    async def submit(self, request: Request) -> StoredJob: ...


class _Pending(NamedTuple):
    body: bytes
    deadline: float
    item: runtime.Future[dict[str, Any] | Exception]  # the submission's part of the response


class Batcher:
    """Sends a submission directly if no other is in flight, and otherwise queues it for a worker.

    A caller never sends another caller's job, so interrupting one does not affect the others.
    There are no locks for an interrupt to leave held. A race costs at most an extra request.
    """

    def __init__(self, sender: _Sender, timeout: float) -> None:
        self._sender = sender
        self._timeout = timeout
        self._sending_directly = False
        self._pending: deque[_Pending] = deque()
        self._workers: set[object] = set()

    async def submit(self, body: bytes) -> StoredJob:
        """Submits an encoded job."""
        deadline = time.monotonic() + self._timeout
        if len(body) > _MAX_BATCHED_JOB_BYTES:
            return await self._submit_alone(body, deadline)
        if self._sending_directly or len(self._workers) >= _MAX_WORKERS:
            return await self._submit_in_batch(body, deadline)
        try:
            self._sending_directly = True
            return await self._submit_alone(body, deadline)
        finally:
            self._sending_directly = False

    async def _submit_alone(self, body: bytes, deadline: float) -> StoredJob:
        return await self._sender.submit(Request("POST", "/v1/jobs", body, deadline=deadline))

    async def _submit_in_batch(self, body: bytes, deadline: float) -> StoredJob:
        pending = _Pending(body, deadline, runtime.Future())
        try:
            self._pending.append(pending)
            if len(self._workers) < _MAX_WORKERS:
                self._start_worker()
            await runtime.wait(pending.item, min(_MAX_QUEUE_TIME, self._timeout))
            if self._has_queued(until=deadline):
                self._start_worker()
            item = await runtime.result_of(pending.item)
        finally:
            pending.item.cancel()  # withdraws the job if the caller was interrupted before it was sent
        if isinstance(item, Exception):
            raise item
        if item.get("job"):
            return StoredJob(item["job"], item.get("existing", False))
        if (problem := item.get("problem")) and problem.get("status") != 429:
            raise error_from_problem(problem)
        if item.get("id"):
            return StoredJob(await self._fetch(item["id"], deadline), item.get("existing", False))
        return await self._submit_alone(body, deadline)

    async def _fetch(self, id: int, deadline: float) -> Any:
        try:
            return await self._sender.send(Request("GET", api_path("jobs", id), deadline=deadline))
        except Error as exc:  # Unavailable would wrongly mean that no job was created
            raise OutcomeUnknown(f"job {id} was stored, but reading it failed: {exc}", code=exc.code, job=id) from None

    def _has_queued(self, until: float) -> bool:
        """Reports whether the oldest queued submission's deadline is at most `until`."""
        try:
            return self._pending[0].deadline <= until
        except IndexError:
            return False

    def _start_worker(self) -> None:
        worker = object()
        try:
            self._workers.add(worker)
            runtime.spawn(lambda: self._work(worker))
        except BaseException:
            self._workers.discard(worker)
            raise

    async def _work(self, worker: object) -> None:
        try:
            while batch := self._take_batch():
                for pending, item in zip(batch, await self._send_batch(batch)):
                    with suppress(runtime.InvalidStateError):  # the caller was interrupted
                        pending.item.set_result(item)
                await runtime.sleep(0)  # lets these callers add their next jobs to the next batch
        finally:
            self._workers.discard(worker)
        # A submission may have been queued after the last batch was taken, while this worker still counted.
        if self._pending and len(self._workers) < _MAX_WORKERS:
            self._start_worker()

    def _take_batch(self) -> list[_Pending]:
        batch: list[_Pending] = []
        size = 0
        with suppress(IndexError):
            while len(batch) < _MAX_BATCH_JOBS and size < _MAX_BATCH_BYTES:
                if not (pending := self._pending.popleft()).item.done():
                    batch.append(pending)
                    size += len(pending.body)
        return batch

    async def _send_batch(self, batch: list[_Pending]) -> list[dict[str, Any] | Exception]:
        """Returns one item for each submission. An empty item means that it must be sent alone."""
        body = b"[" + b",".join(pending.body for pending in batch) + b"]"
        try:
            headers, deadline = {"Prefer": "return=representation"}, min(pending.deadline for pending in batch)
            request = Request("POST", "/v1/jobs/batch", body, headers=headers, deadline=deadline)
            response = await self._sender.send(request)
            return [item for item, _ in zip(response["items"], batch, strict=True)]
        except Exception as exc:
            return [{} if _may_be_caused_by_one_job(exc) else exc] * len(batch)


def _may_be_caused_by_one_job(error: Exception) -> bool:
    return isinstance(error, Error) and 400 <= error.status < 500 and not isinstance(error, (Unauthorized, Overloaded))
