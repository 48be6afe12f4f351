"""Jobs that are submitted after a database transaction commits."""

from __future__ import annotations

import asyncio
import copy
import enum
import itertools
import re
import time
from collections.abc import Callable, Sequence
from typing import Protocol, TypeVar

from .. import _payloads, _text
from .._client.job_client import JobClient
from .._client.provisional import COMMIT_GRACE, POLL_INTERVAL, is_provisional, not_found
from ..errors import Invalid, TooLarge
from ..records import StoredJob, Submission, SubmittedJob
from . import provisional
from .clients import Clients

T = TypeVar("T")

_MAX_JOBS = 10_000
_MAX_REQUEST = 4 << 20
_RANGES = {"priority": range(10), "max_attempts": range(101)}
_EXCLUSIVE = [
    ("delay", "run_at"),
    ("expires_in", "expires_at"),
    ("unique", "debounce"),
    *itertools.product(("ordering_key", "ordering_key_from"), ("depends_on", "debounce", "collect")),
]
_QUEUE = re.compile(r"[A-Za-z0-9._:/@-]{0,200}")


class Absence(enum.Enum):
    """The reason why the cluster does not have a job."""

    UNCOMMITTED = enum.auto()
    IN_OUTBOX = enum.auto()
    UNKNOWN = enum.auto()


class Transactions(Protocol):
    """A framework's database transactions. orrery.django implements it."""

    def defer(self, jobs: Sequence[Submission], on_commit: bool | str) -> list[DeferredJob]: ...
    def locate(self, id: int) -> int | Absence: ...
    async def run_in_thread(self, function: Callable[[], T]) -> T: ...


# Each function returns a framework's transactions, or None if the process does not use that framework.
frameworks: list[Callable[[Clients], Transactions | None]] = []


def transactions(clients: Clients) -> Transactions | None:
    """Returns the app's view of the transactions of the framework that this process uses, if any."""
    for framework in frameworks:
        if found := framework(clients):
            return found
    return None


async def in_database_thread(clients: Clients, function: Callable[[], T]) -> T:
    """Calls a blocking function in the thread that holds the caller's transaction, if there is one."""
    framework = transactions(clients)
    return await (framework.run_in_thread(function) if framework else asyncio.to_thread(function))


class DeferredJob:
    """A submission and, after the commit, its outcome."""

    def __init__(self, submission: Submission, locate: Callable[[DeferredJob], int | Absence]) -> None:
        self.submission = copy.deepcopy(submission)
        self.locate = locate
        self.provisional_id: int | None = None
        self.job_id: int | None = None
        self.matched_existing = False
        self.in_outbox = False
        self.on_stored: Callable[[], object] = lambda: None

    @property
    def id(self) -> int:
        """Creates a provisional ID only on demand, because most callers discard the handle."""
        if known := self.provisional_id or self.job_id:
            return known
        if provisional.can_merge(self.submission):
            return self._stored_id()
        self.provisional_id = provisional.new_id(self.submission)
        return self.provisional_id

    @property
    def deduplicated(self) -> bool:
        if self.job_id is None and provisional.can_merge(self.submission):
            self._stored_id()  # raises until the outcome is known
        return self.matched_existing

    def _stored_id(self) -> int:
        if self.in_outbox:
            raise RuntimeError(
                f"this job of {self.submission.type} has no ID, because the relay may merge it into another job; "
                "to use its handle, remove the unique, debounce or idempotency_key option, or turn off the OUTBOX setting"
            )
        found = self.locate(self)
        if isinstance(found, Absence):
            raise RuntimeError(
                f"this job of {self.submission.type} has no ID until the transaction commits, because its unique, "
                "debounce or idempotency_key option may merge it into another job; "
                "read the ID in a transaction.on_commit() callback or after the atomic block"
            )
        return found


def validate(jobs: Sequence[Submission]) -> None:
    """Raises the errors that can be predicted without a request, while the transaction can still roll back."""
    total = 0
    for job in jobs:
        body = job.body()
        total += len(_payloads.encode_request(body)) + 1
        payload = _payloads.encode_request(body.get("payload"))
        if len(payload) > _text.MAX_PAYLOAD:
            raise TooLarge(
                f"the payload is {len(payload)} bytes; the limit is {_text.MAX_PAYLOAD}", hint=_text.LARGE_DATA_HINT
            )
        if _text.too_deep(payload):
            raise Invalid(f"the payload is nested more than {_text.MAX_DEPTH} levels deep")
        _validate_options(job)
    if len(jobs) > _MAX_JOBS or total > _MAX_REQUEST:
        raise TooLarge(f"cannot enqueue {len(jobs)} jobs of {total} bytes at once; the limit is 10,000 jobs and 4 MiB")


def _validate_options(job: Submission) -> None:
    for name, valid in _RANGES.items():
        if (getattr(job, name) or 0) not in valid:
            raise Invalid(f"{name} is {getattr(job, name)!r}; use a whole number up to {valid[-1]}")
    if not _QUEUE.fullmatch(job.queue or ""):
        raise Invalid(f"invalid queue {job.queue!r}; use up to 200 ASCII letters, digits and . _ - : / @")
    given = job.idempotency_key, job.correlation_id, job.fairness_key, job.ordering_key
    keys = [key for key in given if key is not None]
    for value in *keys, *(job.tags or ()), *(job.metadata or {}).values():
        if not isinstance(value, str):
            raise Invalid(f"keys, tags and metadata must be strings; convert {value!r} with str()")
    for first, second in _EXCLUSIVE:
        if getattr(job, first) and getattr(job, second):
            raise Invalid(f"{first} cannot be combined with {second}; remove one of them")

    is_replacing = isinstance(job.unique, dict) and job.unique.get("on_conflict") == "replace"
    if is_replacing and (job.ordering_key or job.ordering_key_from):
        raise Invalid("a unique job that replaces another cannot have an ordering key; remove one of the options")


def provisional_dependencies(job: Submission) -> list[int]:
    ids = job.depends_on.get("jobs") if isinstance(job.depends_on, dict) else job.depends_on
    return [id for id in ids or () if is_provisional(id)]


def resolve_dependencies(clients: Clients, job: Submission) -> None:
    """Replaces the provisional IDs in depends_on, which the cluster would not recognize."""
    ids = {id: Search(clients, id).run() for id in provisional_dependencies(job)}
    if ids and job.depends_on:
        policy = job.depends_on.copy() if isinstance(job.depends_on, dict) else {"jobs": job.depends_on}
        job.depends_on = {**policy, "jobs": [ids.get(id, id) for id in policy["jobs"]]}  # type: ignore[typeddict-item, unused-ignore]


def submit(client: JobClient, jobs: Sequence[DeferredJob]) -> None:
    """Submits the jobs atomically, and stores the provisional IDs that have been read."""
    for job in jobs:
        job.submission._provisional_id = job.provisional_id
    submissions = [job.submission for job in jobs]
    items: list[StoredJob | SubmittedJob]
    items = [client.submit(*submissions)] if len(jobs) == 1 else [*client.submit_many(submissions, atomic=True)]
    for job, item in zip(jobs, items):
        job.job_id = item.id
        job.matched_existing = item.deduplicated
        job.on_stored()


class Search:
    """Polls for the cluster's ID of a job, for up to `timeout` seconds."""

    def __init__(self, clients: Clients, job: int | DeferredJob, timeout: float | None = 10) -> None:
        self._clients = clients
        self._job = job
        self._timeout = timeout
        self._started = self._last_seen = time.monotonic()
        self._may_block = isinstance(job, DeferredJob) or is_provisional(job)

    @property
    def remaining(self) -> float | None:
        """The part of the timeout that is left for the caller's request."""
        if self._timeout is None or not self._may_block:
            return self._timeout
        return max(0.0, round(self._timeout - (time.monotonic() - self._started), 1))

    def run(self) -> int:
        """Returns the ID. If the job is in the outbox, it waits for the relay."""
        while (id := self._check(self.locate())) is None:
            time.sleep(POLL_INTERVAL)
        return id

    async def run_async(self) -> int:
        while (id := self._check(await self.locate_async())) is None:
            await asyncio.sleep(POLL_INTERVAL)
        return id

    def locate(self) -> int | Absence:
        """Returns the ID, UNCOMMITTED or IN_OUTBOX, or raises NotFound."""
        while (found := self._poll()) is Absence.UNKNOWN:
            time.sleep(POLL_INTERVAL)
        return found

    async def locate_async(self) -> int | Absence:
        if not self._may_block:
            return self._poll()
        while (found := await in_database_thread(self._clients, self._poll)) is Absence.UNKNOWN:
            await asyncio.sleep(POLL_INTERVAL)
        return found

    def _check(self, found: int | Absence) -> int | None:
        if found is Absence.UNCOMMITTED:
            raise RuntimeError(
                "the job does not exist until the transaction commits; use its handle after the atomic block "
                "(with ATOMIC_REQUESTS, in a later request), or declare the task with on_commit=False"
            )
        if not isinstance(found, Absence):
            return found
        if self.remaining == 0:
            raise TimeoutError("the job is still in the outbox table; check that orrery-relay is running")
        return None

    def _poll(self) -> int | Absence:
        job = self._job
        if isinstance(job, DeferredJob):
            found = job.locate(job)
        elif not self._may_block:
            return job
        elif framework := transactions(self._clients):
            found = framework.locate(int(job))
        else:
            found = self._clients.job_client._find_provisional(int(job)) or Absence.UNKNOWN
        if found is not Absence.UNKNOWN:
            self._last_seen = time.monotonic()
        elif self._clients.substitutes or time.monotonic() - self._last_seen > COMMIT_GRACE:
            raise not_found(getattr(job, "id", job))
        return found
