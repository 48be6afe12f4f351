"""Records and runs an app's jobs in tests, without a node."""

from __future__ import annotations

import contextlib
import copy
import threading
import traceback
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from .. import _payloads, _text
from .._agent.steps import reports
from .._client import isolation
from .._client.provisional import PROVISIONAL_ID, is_provisional
from .._client.values import check_correlation_id
from .._submission_gen import Duration
from .._tasks.app import App
from .._tasks.task import Task
from ..errors import Invalid, NotFound, TooLarge
from ..records import JobRecord, StoredJob, Submission, SubmittedJob
from ._children import JOB_FIELDS
from ._handlers import run_handler, run_handler_async
from ._result import HandlerResult


class JobRecorder:
    """A context manager that records the jobs that an app's tasks enqueue, instead of sending them.

    Jobs run when you call run() or wait for their handles. Each job runs once, as in run_handler,
    without the agent's middleware. Only steps are retried, and delays, uniqueness and ordering keys have no effect.
    A job that snoozes or waits for a signal stays unfinished. Children and failure handlers run as
    part of their job.

    No client in the process reaches a cluster meanwhile, except for a temporary_node. The recorder
    serves submit, submit_many, run, get, find, wait and cancel, and records outbox.enqueue without
    waiting for a commit. Any other request raises RuntimeError.

    Attributes:
        children: A dict to which you can add replacements for children, as in run_handler.
    """

    def __init__(self, app: App) -> None:
        self._clients = app._clients
        self._store = _JobStore(app)
        self._exits: list[contextlib.ExitStack] = []
        self.children = self._store.fakes

    def __enter__(self) -> JobRecorder:
        self._exits.append(contextlib.ExitStack())
        self._exits[-1].enter_context(self._recording())
        return self

    def __exit__(self, *_: object) -> None:
        self._exits.pop().close()

    @contextlib.contextmanager
    def _recording(self) -> Iterator[None]:
        clients = self._clients
        if self._store in (clients.substitutes or ()):
            yield
            return

        previous = clients.substitutes, clients.before_recording
        clients.substitutes, clients.before_recording = (self._store, _AsyncJobStore(self._store)), []
        try:
            with isolation.isolate(clients.substitutes):
                yield
                clients.record_committed()
        finally:
            clients.substitutes, clients.before_recording = previous

    @property
    def enqueued(self) -> list[Submission]:
        """All recorded jobs in order, including finished ones. Compare them with task.submission()."""
        self._clients.record_committed()
        return list(self._store.submissions)

    def run(self) -> int:
        """Runs the pending jobs in order, including jobs that they enqueue, and returns how many ran.

        If a task raises an exception, this method raises it, and the remaining jobs stay pending.
        """
        count = 0
        with self:  # after the with block, the jobs' own requests must be recorded too
            for count, id in enumerate(self._store.pending_ids(), 1):
                if error := self._store.run(id):
                    raise error
        return count

    async def run_async(self) -> int:
        """Like run(), but uses the current event loop. Regular tasks run in a thread."""
        count = 0
        with self:
            for count, id in enumerate(self._store.pending_ids(), 1):
                if error := await self._store.run_async(id):
                    raise error
        return count


class _JobStore:
    """Implements JobClient in memory."""

    def __init__(self, app: App) -> None:
        self.submissions: list[Submission] = []
        self._jobs: list[dict[str, Any]] = []  # in the API's format, at index ID - 1
        self.fakes: dict[Any, Callable[..., Any]] = {}
        self._app = app
        self._lock = threading.Lock()

    def submit(self, job: Submission) -> StoredJob:
        body = _text.decode_json(_payloads.encode_request(job.body()))
        if (size := len(_payloads.encode_request(body.get("payload")))) > _text.MAX_PAYLOAD:
            raise TooLarge(f"the payload is {size} bytes; the limit is {_text.MAX_PAYLOAD}", hint=_text.LARGE_DATA_HINT)
        with self._lock:
            self.submissions.append(copy.deepcopy(job))
            self._jobs.append({**body, "id": len(self._jobs) + 1, "state": "pending"})
            return StoredJob(self._jobs[-1])

    def submit_many(self, jobs: Sequence[Submission], *, atomic: bool) -> list[SubmittedJob]:
        return [SubmittedJob({"id": self.submit(job).id}) for job in jobs]

    def get(self, id: int) -> JobRecord:
        return JobRecord(self._job(id))

    def _find(self, correlation_id: str, type: str | None, queue: str | None) -> JobRecord | None:
        check_correlation_id(correlation_id)
        self._app._clients.record_committed()
        for job in reversed(self._jobs):
            in_scope = type in (None, job["type"]) and queue in (None, job.get("queue", "default"))
            if in_scope and job.get("correlation_id") == correlation_id:
                return JobRecord(job)
        return None

    def _find_provisional(self, id: int) -> int | None:
        return next((job["id"] for job in self._jobs if job.get("metadata", {}).get(PROVISIONAL_ID) == str(id)), None)

    def wait(self, id: int, *, timeout: Duration | None) -> JobRecord:
        if self.get(id).state == "pending":
            self.run(id)
        if not (job := self.get(id)).ended:
            raise TimeoutError(f"job {id} is {job.state}, and the recorder runs each job only once; use a real node")
        return job

    def cancel(self, id: int, reason: str, *, force: bool) -> JobRecord:
        if not self.get(id).ended:
            self._job(id).update(state="cancelled", error={"kind": "cancelled", "message": reason})
        return self.get(id)

    def pending_ids(self) -> Iterator[int]:
        """Yields the pending jobs, including those that are added during the iteration."""
        self._app._clients.record_committed()
        for job in self._jobs:
            if job["state"] == "pending":
                yield job["id"]
                self._app._clients.record_committed()

    def run(self, id: int) -> BaseException | None:
        """Runs a job, and returns the exception that failed it, if any."""
        task, fields = self._start(id)
        return self._finish(id, run_handler(task, **fields))

    async def run_async(self, id: int) -> BaseException | None:
        task, fields = self._start(id)
        return self._finish(id, await run_handler_async(task, **fields))

    def _job(self, id: int) -> dict[str, Any]:
        if is_provisional(id):
            self._app._clients.record_committed()
            id = self._find_provisional(int(id)) or id
        # Like a node, accept an ID that a web framework took from a URL and left as a string.
        if not str(id).isdecimal():
            raise Invalid(f"{id!r} is not a job ID; IDs are positive integers such as 42")
        if not 1 <= int(id) <= len(self._jobs):
            raise NotFound(f"job {id} was not recorded", code="job_not_found")
        return self._jobs[int(id) - 1]

    def _start(self, id: int) -> tuple[Task[..., Any], dict[str, Any]]:
        job = self._job(id)
        if not (task := self._app.tasks.get(job["type"])):
            raise LookupError(f"cannot run job {id}: the app has no task named {job['type']}")
        job["state"] = "running"
        fields = {name: job[name] for name in (*JOB_FIELDS, "on_failure") if name in job}
        return task, fields | {"children": self.fakes}

    def _finish(self, id: int, attempt: HandlerResult) -> BaseException | None:
        job, error = self._job(id), attempt.error
        if error is not None and attempt.outcome == "failed":
            stack = "".join(traceback.format_exception(error))
            job.update(state="failed", error={**reports.failure(error)["error"], "stack": stack})
            return (attempt.failure_handler and attempt.failure_handler.error) or error
        if attempt.warning:
            job.update(state="completed", result_discarded=True, warning=attempt.warning)
        elif attempt.outcome == "completed":
            job.update(state="completed", result=attempt.result)
        else:
            job["state"] = "scheduled"
        return None


class _AsyncJobStore:
    """Adapts _JobStore to AsyncJobClient."""

    def __init__(self, store: _JobStore) -> None:
        self._store = store

    async def submit(self, job: Submission) -> StoredJob:
        return self._store.submit(job)

    async def submit_many(self, jobs: Sequence[Submission], *, atomic: bool) -> list[SubmittedJob]:
        return self._store.submit_many(jobs, atomic=atomic)

    async def get(self, id: int) -> JobRecord:
        return self._store.get(id)

    async def _find(self, correlation_id: str, type: str | None, queue: str | None) -> JobRecord | None:
        return self._store._find(correlation_id, type, queue)

    async def wait(self, id: int, *, timeout: Duration | None) -> JobRecord:
        if self._store.get(id).state == "pending":
            await self._store.run_async(id)
        return self._store.wait(id, timeout=timeout)

    async def cancel(self, id: int, reason: str, *, force: bool) -> JobRecord:
        return self._store.cancel(id, reason, force=force)
