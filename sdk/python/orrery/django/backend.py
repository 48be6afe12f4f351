"""A backend for django.tasks, which requires Django 6.0 or later."""

from __future__ import annotations

import dataclasses
import logging
import math
import re
import traceback
from typing import Any

from django.tasks import Task, TaskContext, TaskResult, TaskResultStatus
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.base import TaskError
from django.tasks.exceptions import TaskResultDoesNotExist
from django.tasks.signals import task_enqueued, task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json

from ..errors import Invalid, NotFound
from ..job import BlockingJob, _current_job
from ..outcomes import Snooze
from ..records import FailureRecord, JobRecord
from ._app import app

# The declared tasks, by job type. A job can never name any other function.
_tasks: dict[str, Task] = {}


def _is_safe_to_log(record: logging.LogRecord) -> bool:
    """Rejects Django's record of an exception that may contain a secret. The worker logs that failure itself."""
    job = _current_job.get()
    return not (record.exc_info and job and job.secrets)


logging.getLogger("django.tasks").addFilter(_is_safe_to_log)


class OrreryBackend(BaseTaskBackend):
    """Runs Django's tasks in "manage.py orrery_worker". OPTIONS holds job options, such as max_attempts."""

    supports_async_task = supports_defer = supports_get_result = supports_priority = True

    def validate_task(self, task: Task) -> None:
        """Also registers the task with the app, because Django calls this method for each new task."""
        super().validate_task(task)
        if task.module_path in _tasks:
            return

        @app.task(name=task.module_path, queue=task.queue_name)
        def run(args: list[Any], kwargs: dict[str, Any]) -> object:
            return self._run(run.current_job(), task, args, kwargs)

        app._other_queues |= self.queues
        _tasks[task.module_path] = task

    def enqueue(self, task: Task, args: tuple[Any, ...], kwargs: dict[str, Any]) -> TaskResult:
        self.validate_task(task)
        options = {**self.options, "queue": task.queue_name}
        if task.run_after:
            options["run_at"] = task.run_after.astimezone()
        if task.priority:  # Django's -100, 0 and 100 become 0, 4 and 9
            options["priority"] = 4 + (math.ceil(task.priority / 20) if task.priority > 0 else task.priority // 25)
        payload = normalize_json({"args": args, "kwargs": kwargs})
        handle = app._tasks[task.module_path].options(**options).enqueue(**payload)
        result = self._new_result(task, handle.id, enqueued_at=timezone.now(), **payload)
        task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: Any) -> TaskResult:
        try:
            job = app._clients.job_client.get(int(result_id))
        except (ValueError, Invalid, NotFound):
            raise TaskResultDoesNotExist(result_id) from None
        _ = app.tasks  # imports the task modules
        if job.type not in _tasks or job.trimmed:
            raise TaskResultDoesNotExist(result_id)
        starts = [attempt.started_at or attempt.dispatched_at for attempt in job.attempts]
        errors = [attempt.error for attempt in job.attempts] or [job.error]
        result = self._new_result(
            _tasks[job.type],
            job.id,
            args=job.payload["args"],
            kwargs=job.payload["kwargs"],
            status=_status(job),
            enqueued_at=job.created_at,
            started_at=min(starts, default=None),
            last_attempted_at=max(starts, default=None),
            finished_at=job.finished_at,
            errors=[_task_error(error) for error in errors if error],
            worker_ids=[attempt.agent for attempt in job.attempts],
        )
        object.__setattr__(result, "_return_value", job.result)
        return result

    def _new_result(self, task: Task, id: int, **fields: Any) -> TaskResult:
        times = dict.fromkeys(["started_at", "last_attempted_at", "finished_at"])
        fields = {"status": TaskResultStatus.READY, "errors": [], "worker_ids": [], **times, **fields}
        return TaskResult(task=task, id=str(id), backend=self.alias, **fields)

    def _run(self, job: BlockingJob, task: Task, args: list[Any], kwargs: dict[str, Any]) -> object:
        """Runs one attempt. It sends no request, because a worker's token may not be allowed to read jobs."""
        now = timezone.now()
        result = self._new_result(
            task,
            job.id,
            args=args,
            kwargs=kwargs,
            status=TaskResultStatus.RUNNING,
            enqueued_at=job.created_at,
            started_at=now,
            last_attempted_at=now,
            worker_ids=[""] * job.attempt,  # Django counts the attempts by this list
        )
        task_started.send_robust(type(self), task_result=result)
        context = [TaskContext(task_result=result)] if task.takes_context else []
        try:
            value = normalize_json(task.call(*context, *args, **kwargs))
        except Snooze:
            raise
        except Exception as exc:
            path = f"{type(exc).__module__}.{type(exc).__qualname__}"
            result.errors.append(TaskError(exception_class_path=path, traceback=traceback.format_exc()))
            self._finish(result, TaskResultStatus.FAILED, None)
            raise
        self._finish(result, TaskResultStatus.SUCCESSFUL, value)
        return value

    def _finish(self, result: TaskResult, status: TaskResultStatus, value: object) -> None:
        result = dataclasses.replace(result, status=status, finished_at=timezone.now())
        object.__setattr__(result, "_return_value", value)
        task_finished.send_robust(type(self), task_result=result)


def _status(job: JobRecord) -> TaskResultStatus:
    if job.ended:
        return TaskResultStatus.SUCCESSFUL if job.completed else TaskResultStatus.FAILED
    return TaskResultStatus.RUNNING if job.state in ("dispatched", "running") else TaskResultStatus.READY


def _task_error(error: FailureRecord) -> TaskError:
    """Finds the exception's module in its traceback. Other errors, such as timeouts, become orrery.Failure."""
    modules = re.findall(rf"^[ |]*(\S+\.)?{re.escape(error.kind)}(?::|$)", error.stack or "", re.MULTILINE)
    path = (modules[-1] or "builtins.") + error.kind if modules else "orrery.Failure"
    return TaskError(exception_class_path=path, traceback=error.stack or f"{error.kind}: {error.message}")
