"""Brings submissions that are made at the same time into one request: for a node, and for this process,
a request costs several times as much as a job."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Any, NamedTuple

from ._transport import Transport
from .errors import Error, Overloaded, Unauthorized, error_from_problem

# How many requests with submissions are under way at most. What comes meanwhile waits for the first of
# them to return, and shares the next request: nobody waits for others to come.
_MAX_IN_FLIGHT = 4
# Bound what goes in one request. A submission of more than _MAX_BATCHED_JOB_BYTES bytes goes alone.
_MAX_BATCH_JOBS, _MAX_BATCH_BYTES, _MAX_BATCHED_JOB_BYTES = 512, 512 << 10, 16 << 10


class _PendingSubmission(NamedTuple):
    body: bytes
    job: asyncio.Future[dict[str, Any]]


class SubmissionBatcher:
    def __init__(self, requests: Transport) -> None:
        self._transport = requests
        self._in_flight = 0  # requests under way
        self._pending: deque[_PendingSubmission] = deque()
        self._workers: set[asyncio.Task[None]] = set()

    async def submit(self, body: bytes) -> dict[str, Any]:
        """Submits a job alone, or with others while other requests are under way."""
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
        one = _PendingSubmission(body, asyncio.get_running_loop().create_future())
        self._pending.append(one)
        if self._in_flight < _MAX_IN_FLIGHT:
            self._start_worker()
        return await one.job

    def _start_worker(self) -> None:
        self._in_flight += 1
        worker = asyncio.create_task(self._worker_loop())
        self._workers.add(worker)
        worker.add_done_callback(self._workers.discard)

    async def _worker_loop(self) -> None:
        """Makes one request after the other, until nobody waits."""
        try:
            while True:
                # Those who were answered together submit again together: the first of them lets the others
                # come, who are about to.
                await asyncio.sleep(0)
                if not (batch := self._take_batch()):
                    return
                await self._send_batch(batch)
        finally:
            self._in_flight -= 1

    def _take_batch(self) -> list[_PendingSubmission]:
        """Returns who shares the next request, without those who have left."""
        batch: list[_PendingSubmission] = []
        size = 0
        while self._pending and len(batch) < _MAX_BATCH_JOBS and size < _MAX_BATCH_BYTES:
            if not (one := self._pending.popleft()).job.done():
                batch.append(one)
                size += len(one.body)
        return batch

    async def _send_batch(self, batch: list[_PendingSubmission]) -> None:
        """Submits a batch, and answers everybody."""
        if len(batch) == 1:
            await self._resolve_individually(batch[0])
            return
        body = b"[" + b",".join(one.body for one in batch) + b"]"
        try:
            answer = await self._transport.request_json(
                "POST", "/v1/jobs/batch", body, headers={"Prefer": "return=representation"}
            )
            items = answer["items"]
        except Error as why:
            # Refused as a whole, for what it asks: then each submission gets an answer of its own.
            if not 400 <= why.status < 500 or isinstance(why, (Unauthorized, Overloaded)):
                _reject_all(batch, why)
                return
            items = [{} for _ in batch]
        except BaseException as why:
            _reject_all(batch, why)
            raise
        rest = []
        for one, item in zip(batch, items):
            problem = item.get("problem")
            if item.get("job"):
                _resolve(one, item["job"])
            elif problem and problem.get("status") != 429:
                _reject(one, error_from_problem(problem))
            else:  # nothing of it was recorded, and alone it may be; or only its id came back
                rest.append(self._resolve_individually(one, item.get("id", 0)))
        await asyncio.gather(*rest)

    async def _resolve_individually(self, one: _PendingSubmission, id: int = 0) -> None:
        """Answers one of a batch with a request of its own: for its job, if that has an id."""
        try:
            job = (
                await self._transport.request_json("GET", f"/v1/jobs/{id}") if id else await self._submit_one(one.body)
            )
        except Exception as why:
            _reject(one, why)
        except BaseException as why:
            _reject(one, why)
            raise
        else:
            _resolve(one, job)

    async def _submit_one(self, body: bytes) -> dict[str, Any]:
        job: dict[str, Any] = await self._transport.request_json("POST", "/v1/jobs", body)
        return job


def _resolve(one: _PendingSubmission, job: dict[str, Any]) -> None:
    if not one.job.done():
        one.job.set_result(job)


def _reject(one: _PendingSubmission, why: BaseException) -> None:
    if not one.job.done():
        one.job.set_exception(why)


def _reject_all(batch: list[_PendingSubmission], why: BaseException) -> None:
    for one in batch:
        _reject(one, why)
