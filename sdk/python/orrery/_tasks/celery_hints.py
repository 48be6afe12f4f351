"""Replacements for Celery's names, for use in error messages."""

from collections.abc import Mapping

TASK = {
    "apply_async": "task.options(...).enqueue(...)",
    "delay": "task.enqueue(...)",
    "delay_on_commit": "orrery.django.enqueue_on_commit(task.submission(...))",
    "request": "task.current_job()",
    "retry": 'raise orrery.Failure("reason", retry_after=seconds)',
    "s": "task.submission(...)",
    "si": "task.submission(...)",
}

HANDLE = {"get": "handle.wait()", "ready": "handle.state()", "revoke": "handle.cancel()", "status": "handle.state()"}

OPTIONS = {
    "autoretry_for": 'retry={"on": ["ClassName"]}',
    "bind": "task.current_job() inside the task",
    "countdown": "delay",
    "eta": "run_at",
    "max_retries": "max_attempts, which includes the first attempt",
    "soft_time_limit": "timeout",
    "time_limit": "timeout",
}


def attribute_error(instance: object, name: str, hints: Mapping[str, str]) -> AttributeError:
    advice = f"; use {hints[name]}" if name in hints else ""
    return AttributeError(f"{type(instance).__name__!r} object has no attribute {name!r}{advice}")
