"""Runs a handler in a unit test, without a node."""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar, cast

from .._agent.steps import reports
from .._agent.worker.handlers import is_async
from .._client import isolation
from .._tasks.task import Task
from ..job import FailedJob
from ._result import HandlerResult
from ._sagas import COMPENSATION_FAILED, UNDECIDED
from ._simulation import Simulation

T = TypeVar("T")


def run_handler(handler: Callable[..., Any] | Task[..., Any], payload: Any = None, **options: Any) -> HandlerResult:
    """Runs a job with a synchronous or async handler on the current thread, in virtual time.

    At every sleep, wait, child step and backoff, the job is suspended, the clock jumps to the next
    event, and the handler is replayed from the beginning. Steps are retried as on a node, but an
    exception that escapes the handler ends the run. The payload and all results pass through JSON.
    The job's own timeout is not enforced. A request to a cluster raises RuntimeError, unless a
    JobRecorder or a temporary_node serves it.

    If a task fails, its @task.on_failure function runs next. See HandlerResult.failure_handler.

    Children, including detached ones, run in the same way: on the same clock, and with the same
    middleware and fakes. Each job gets its own copy of the signals, timed from its own start.
    A cancelled child can clean up. Its parent does not wait for that, but run_handler does.

    A saga is rolled back as on a node, and its compensations run as children. See HandlerResult.undone.

    Args:
        handler: A handler or a task. To run an async one inside an event loop, use run_handler_async.
        payload: A JSON value or bytes. For a task, pass task.submission(...).
        **options: Any field of Job, such as attempt=2, and the following.
            signals: The payloads of signals, as {"approved": [{"by": "ann"}]}. Wrap a payload in
                After(delay, payload) to make it arrive later.
            cancel_after: Cancels the job while it is suspended at this time, in seconds or as a timedelta.
            max_continuations: How often continue_as_new restarts the job. The default is 10.
            retry: The job's retry policy. Like max_attempts, it defaults to the task's.
            max_attempts: If the task sets none, the default is 5, or 20 if the task has an ordering key.
            steps: The outcomes of steps from earlier attempts, as in HandlerResult.steps.
            code_changed: Whether the handler's code counts as changed each time the job resumes. Together
                with `steps`, it tests a deployment.
            children: Replacements for children. Map a task to a function with the same signature, or
                a job type or workflow name to a handler. By default, the tasks of the parent's app run.
            middleware: Functions that wrap the handler, outermost first.
            input: The values that job.input() yields.
            desired_state: The value that job.desired_state() returns.

    Raises:
        TypeError: An option is unknown, or the payload is not a JSON value.
        AssertionError: The job is unfinished after 1,000 replays, or a compensation has no handler.
    """
    if _is_async(handler):
        return _call_async(handler, run_handler_async, handler, payload, **options)
    on_failure = _failure_handler(handler, options)
    simulation = Simulation(handler, payload, **options)
    with isolation.isolate():
        for job in simulation.work():
            if _is_async(job.target):
                _call_async(job.target, job.run_attempt_async)
            else:
                job.run_attempt()

    result = simulation.root.summarize()
    if on_failure and (fields := _failure_fields(on_failure, result, options)):
        return dataclasses.replace(result, failure_handler=run_handler(on_failure, payload, **fields))
    return result


async def run_handler_async(
    handler: Callable[..., Any] | Task[..., Any], payload: Any = None, **options: Any
) -> HandlerResult:
    """Like run_handler, but uses the current event loop. A synchronous handler runs in a thread."""
    if not _is_async(handler):
        return await _call_blocking(handler, run_handler, handler, payload, **options)
    on_failure = _failure_handler(handler, options)
    simulation = Simulation(handler, payload, **options)
    with isolation.isolate():
        for job in simulation.work():
            if _is_async(job.target):
                await job.run_attempt_async()
            else:
                await _call_blocking(job.target, job.run_attempt)

    result = simulation.root.summarize()
    if on_failure and (fields := _failure_fields(on_failure, result, options)):
        return dataclasses.replace(result, failure_handler=await run_handler_async(on_failure, payload, **fields))
    return result


def _failure_handler(handler: object, options: dict[str, Any]) -> Task[..., Any] | None:
    """Removes on_failure from the options, and returns the task that handles the job's failure, if any."""
    task = handler._original if isinstance(handler, Task) else None
    name = options.pop("on_failure", handler._options.get("on_failure") if isinstance(handler, Task) else None)
    return task._app_tasks.get(name) if task and name and not options.get("failure_of") else None


def _failure_fields(handler: Task[..., Any], result: HandlerResult, options: dict[str, Any]) -> dict[str, Any] | None:
    """Returns the options for running the failure handler, or None if the job did not fail."""
    if result.outcome != "failed" or result.error is None:
        return None
    error = reports.failure(result.error)["error"]
    if error["kind"] in (UNDECIDED, COMPENSATION_FAILED):  # the job has not finally failed
        return None
    failed = FailedJob(options.get("id", 1), "failed", error["kind"], error["message"])
    names = ("queue", "priority", "correlation_id", "metadata", "children", "middleware")
    inherited = {name: options[name] for name in names if name in options}
    return {
        **inherited,
        "id": failed.id + 1,
        "max_attempts": handler._options.get("max_attempts") or 25,
        "failure_of": failed,
    }


def _call_async(target: object, function: Callable[..., Coroutine[Any, Any, T]], /, *args: Any, **kwargs: Any) -> T:
    if isinstance(target, Task) and (adapt := target._definition.adapter):
        return cast(T, adapt(function)(*args, **kwargs))
    return asyncio.run(function(*args, **kwargs))


async def _call_blocking(target: object, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
    if isinstance(target, Task) and (adapt := target._definition.adapter):
        return cast(T, await adapt(function)(*args, **kwargs))
    return await asyncio.to_thread(function, *args, **kwargs)


def _is_async(handler: Callable[..., Any] | Task[..., Any]) -> bool:
    return handler._definition.is_async if isinstance(handler, Task) else is_async(handler)
