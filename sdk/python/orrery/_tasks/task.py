"""The objects that the task decorator returns."""

from __future__ import annotations

import copy
import functools
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, Self, TypeVar, Unpack, cast

from .. import _declared, _ignored
from .._client import without
from .._submission_gen import JobOptions
from ..job import BlockingJob, Job, current_job
from ..records import StoredJob, Submission, SubmittedJob
from . import celery_hints, deferred
from .clients import Clients
from .definition import Definition
from .handle import JobHandle
from .signature import payload_mismatch

P = ParamSpec("P")
R = TypeVar("R")
J = TypeVar("J", Job, BlockingJob)


class Task(Generic[P, R]):
    """A function that can run as a job. Create one with @app.task.

    Calling a task runs its function directly. A task is safe for concurrent use.

    Attributes:
        name: The job type.
    """

    def __init__(self, definition: Definition, clients: Clients, options: JobOptions) -> None:
        functools.update_wrapper(cast(Any, self), definition.function, updated=())
        self.name = definition.name
        self._definition = definition
        self._clients = clients
        self._options = check_options(options)
        self._declared: JobOptions = {}  # the decorator's options, without the app's defaults
        self._overrides: JobOptions = {}  # the options that were set with options()
        self._original = self  # the task that the decorator returned, which can be pickled
        self._app_tasks: Mapping[str, Task[..., Any]] = {}
        self._register: Callable[[Callable[..., Any]], Task[..., Any]] | None = None  # adds a task to the app
        self._failure_handler: Task[..., Any] | None = None  # set by on_failure(), not by the option
        self._handles_failures = False  # whether on_failure() has attached this task to another

    def __repr__(self) -> str:
        return f"<Task {self.name}>"

    def __reduce__(self) -> str:
        """Pickles the task by name, like a function, so that you can pass it to multiprocessing."""
        return self._definition.function.__qualname__

    if not TYPE_CHECKING:  # otherwise, type checkers would accept every attribute

        def __getattr__(self, name):
            raise celery_hints.attribute_error(self, name, celery_hints.TASK)

    def options(self, **options: Unpack[JobOptions]) -> Self:
        """Returns a copy of the task with other job options.

        It accepts the keyword arguments of Submission. Each replaces the task's option of the
        same name, and None removes that option. run_at also replaces delay, and ordering_key
        replaces ordering_key_from. You can replace but not remove timeout, lease,
        retention, secrets, metadata, expires_in and resources; enqueue() would raise ValueError.
        Resources merge by name. To do without one, ask for none, as in resources={"gpu": 0}.

        Example:
            send_email.options(delay=60, priority=9).enqueue("ada@example.com")
        """
        task = type(self)(self._definition, self._clients, without.override(self._options, options))
        task._overrides = {**self._overrides, **options}
        task._original = self._original
        return task

    def on_failure(self, function: Callable[P, Any] | Task[P, Any], /) -> Task[P, Any]:
        """Registers the function that runs each time a job of this task ends as failed, timed out or expired.

        The function runs as a job of its own, with the failed job's arguments. It finds the details in
        orrery.current_job().failure_of. Define it next to the task, because producers must import it too.
        If it is a task, its own options apply to that job, except for unique and debounce.

        Example:
            @encode.on_failure
            def mark_failed(video_id: int) -> None: ...

        Raises:
            TypeError: The function does not take the task's parameters, or the task is a copy that options() returned.
            ValueError: The task already has a failure handler.
        """
        if self._register is None:
            raise TypeError(f"use @task.on_failure without options(), or pass options(on_failure=...) to {self.name}")
        if existing := self._own_options().get("on_failure"):
            raise ValueError(f"{self.name} already has the failure handler {existing}; combine them")
        receiver = function._definition.function if isinstance(function, Task) else function
        if fix := payload_mismatch(self._definition.function, receiver):
            raise TypeError(
                f"the failure handler of {self.name} must take the task's parameters, so {fix}; "
                "the error is in orrery.current_job().failure_of"
            )

        handler = self._failure_handler = function if isinstance(function, Task) else self._register(function)
        handler._original._handles_failures = True
        handler._warn_as_handler(handler._own_options())
        if self._handles_failures:
            self._warn_as_handler(["on_failure"])

        self._options["on_failure"] = handler.name
        return cast("Task[P, Any]", handler)

    def _warn_as_handler(self, options: Collection[str]) -> None:
        if "on_failure" in options:
            _ignored.warn(["on_failure"], f"of {self.name} when it handles a failure; a handler has no handler")
        at_submission = [name for name in options if name not in _declared.BITS or name in ("unique", "debounce")]
        _ignored.warn(at_submission, f"of {self.name} when it handles a failure, because they act at submission")

    def _own_options(self) -> dict[str, Any]:
        """Returns the task's options, without the app's defaults."""
        options = {**self._original._declared, **self._attached_handler(), **self._overrides}
        return {name: value for name, value in options.items() if value is not None}

    def _attached_handler(self) -> JobOptions:
        """Returns the option that on_failure() has set, which may have happened after options() made this copy."""
        handler = self._original._failure_handler
        return {"on_failure": handler.name} if handler and "on_failure" not in self._overrides else {}

    def submission(self, /, *args: P.args, **kwargs: P.kwargs) -> Submission[R]:
        """Serializes a call without enqueuing it, for use as a child job or in a batch, a schedule or the outbox.

        It runs the app's on_enqueue hooks. Later changes to the arguments do not affect the submission.

        Raises:
            TypeError: The arguments do not match the function's signature or annotations.
        """
        return self._serialize(args, kwargs, self._clients.enqueue_hooks)

    def _serialize(
        self, args: tuple[Any, ...], kwargs: dict[str, Any], hooks: Iterable[Callable[[Submission], object]]
    ) -> Submission[R]:
        codec = self._definition.codec
        try:
            payload = codec.encode_arguments(args, kwargs)
            defaults = codec.omitted_defaults(payload, [self._options, self._original._options])
            codec.check_keys(payload | defaults, self._options)
        except TypeError as exc:
            raise TypeError(f"invalid arguments for {self.name}: {exc}") from None

        submission = Submission(
            self.name,
            payload | defaults,
            _task_options=self._options,
            _decode_result=self._original._decode,
            _task_overrides=tuple(self._overrides),
            _positional=codec.positional_count(args),
            _explicit_payload=codec.explicit_arguments(args, kwargs, payload),
            **copy.deepcopy(self._options | self._attached_handler()),
        )
        for hook in hooks:
            hook(submission)
        if defaults and submission._explicit_payload is None and isinstance(submission.payload, dict):
            # A child's digest must stay the same when a default changes.
            submission._explicit_payload = {k: v for k, v in submission.payload.items() if k not in defaults}
        if submission.type == self.name:  # a hook can send the job to another task
            _declared.keep_removals(submission, self._original._options)
        return submission

    def enqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> JobHandle[R]:
        """Creates a job that calls the function, and returns once the job is stored durably.

        Inside a Django transaction, it validates the job now and creates it after the commit.

        Raises:
            TypeError: The arguments do not match the function's signature or annotations.
            orrery.Error: The request failed. See Client.submit.
        """
        return self._enqueue(self.submission(*args, **kwargs), self._definition.on_commit)

    def _enqueue(self, job: Submission, on_commit: bool | str) -> JobHandle[R]:
        handles = self._defer([job], on_commit)
        return handles[0] if handles else self._stored_handle(self._clients.job_client.submit(job))

    async def enqueue_async(self, /, *args: P.args, **kwargs: P.kwargs) -> JobHandle[R]:
        """The async version of enqueue()."""
        job = self.submission(*args, **kwargs)
        handles = await self._defer_async([job])
        return handles[0] if handles else self._stored_handle(await self._clients.async_job_client.submit(job))

    def enqueue_many(self, submissions: Iterable[Submission]) -> list[JobHandle[R]]:
        """Atomically creates up to 10,000 jobs (4 MiB in total), and returns their handles in order.

        Example:
            resize.enqueue_many(resize.submission(path) for path in paths)

        Raises:
            ValueError: A submission belongs to another task, or lacks an option that you set with
                options(). Each job has only the options of its submission.
            orrery.Error: The request failed. If one job is rejected, no job is created.
        """
        jobs = self._check_jobs(submissions)
        handles = self._defer(jobs, self._definition.on_commit)
        return handles or self._handles(self._clients.job_client.submit_many(jobs, atomic=True))

    async def enqueue_many_async(self, submissions: Iterable[Submission]) -> list[JobHandle[R]]:
        """The async version of enqueue_many()."""
        jobs = self._check_jobs(submissions)
        handles = await self._defer_async(jobs)
        return handles or self._handles(await self._clients.async_job_client.submit_many(jobs, atomic=True))

    def _defer(self, jobs: list[Submission], on_commit: bool | str) -> list[JobHandle[R]]:
        """Returns the jobs' handles if they wait for a commit, and [] if the caller must submit them."""
        framework = self._transactions()
        waiting = framework.defer(jobs, on_commit) if framework else []
        return [JobHandle(job, self.name, self._clients, self._decode) for job in waiting]

    async def _defer_async(self, jobs: list[Submission]) -> list[JobHandle[R]]:
        framework = self._transactions()
        return await framework.run_in_thread(lambda: self._defer(jobs, self._definition.on_commit)) if framework else []

    def _transactions(self) -> deferred.Transactions | None:
        framework = deferred.transactions(self._clients)
        if framework is None and isinstance(self._definition.on_commit, str):
            _ignored.warn(["on_commit"], f"of {self.name}, because this process does not use Django's transactions")
        return framework

    def _call(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        _ignored.warn(self._overrides, f"in a direct call of {self.name}; use options(...).enqueue(...)")
        return self._definition.function(*args, **kwargs)

    def handle(self, id: int) -> JobHandle[R]:
        """Returns a handle for an existing job of this task. It sends no request."""
        return JobHandle(id, self.name, self._clients, self._definition.codec.decode_result)

    def find(self, correlation_id: str, *, queue: str | None = None) -> JobHandle[R] | None:
        """Returns a handle for this task's newest job with a correlation ID, or None if there is none.

        It searches every queue by default, and skips child jobs and failure handlers. See Client.find.
        """
        job = self._clients.job_client._find(correlation_id, self.name, queue)
        return self.handle(job.id) if job else None

    async def find_async(self, correlation_id: str, *, queue: str | None = None) -> JobHandle[R] | None:
        """The async version of find()."""
        job = await self._clients.async_job_client._find(correlation_id, self.name, queue)
        return self.handle(job.id) if job else None

    def _decode(self, result: Any) -> R:
        return cast(R, self._definition.codec.decode_result(result))

    def _check_jobs(self, submissions: Iterable[Submission]) -> list[Submission]:
        jobs = list(submissions)
        for job in jobs:
            if not isinstance(job, Submission):
                raise TypeError(f"expected a Submission, got {type(job).__name__}; use {self.name}.submission(...)")
            if job.type != self.name:
                raise ValueError(f"{self.name} cannot enqueue {job.type}; to mix tasks, use app.client.submit_many()")
            for name, value in self._overrides.items():
                if job._task_options.get(name, getattr(job, name)) != value:
                    raise ValueError(
                        f"enqueue_many does not apply {name}={value!r} to existing submissions; "
                        "use task.enqueue_many([task.options(...).submission(...)])"
                    )
        return jobs

    def _handles(self, items: Sequence[SubmittedJob]) -> list[JobHandle[R]]:
        return [self._stored_handle(item) for item in items]

    def _stored_handle(self, stored: StoredJob | SubmittedJob) -> JobHandle[R]:
        return JobHandle(stored.id, self.name, self._clients, self._decode, stored.deduplicated)


class SyncTask(Task[P, R]):
    """A task that was defined with def."""

    def current_job(self) -> BlockingJob:
        """Like orrery.current_job(), but with the exact type. Raises RuntimeError outside a job."""
        return _require_job(BlockingJob, self.name)

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return cast(R, self._call(args, kwargs))


class AsyncTask(Task[P, R]):
    """A task that was defined with async def."""

    def current_job(self) -> Job:
        """Like orrery.current_job(), but with the exact type. Raises RuntimeError outside a job."""
        return _require_job(Job, self.name)

    async def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return cast(R, await self._call(args, kwargs))


def _require_job(kind: type[J], task: str) -> J:
    job = current_job()
    if not isinstance(job, kind):
        raise RuntimeError(f"{task} is not running as a job; enqueue it, and use a JobRecorder in tests")
    return job


def check_options(options: JobOptions) -> JobOptions:
    known = JobOptions.__annotations__.keys()
    if unknown := options.keys() - known:
        hint = celery_hints.OPTIONS.get(name := min(unknown))
        advice = f"use {hint}" if hint else f"the options are {', '.join(known)}"
        raise TypeError(f"unknown job option {name!r}; {advice}")
    dependencies: object = options.get("depends_on")
    if isinstance(dependencies, Sequence) and any(isinstance(job, JobHandle) for job in dependencies):
        raise TypeError("depends_on takes job IDs, not handles; use handle.id")
    if callable(options.get("on_failure")):
        raise TypeError("on_failure takes a job type, not a task or function; use handler.name, or @task.on_failure")
    if options.get("collect"):
        raise TypeError("tasks do not support collect, which merges payloads into a list; use @agent.handler instead")
    _ignored.check_retry(options.get("retry"))
    return options
