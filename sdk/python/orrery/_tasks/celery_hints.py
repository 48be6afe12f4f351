"""Replacements for Celery's names, for use in error messages."""

from collections.abc import Mapping

_OR_BROKER = "; to run Celery tasks unchanged, import orrery.celery and give Celery an orrery:// broker URL"

TASK = {
    "AsyncResult": "task.handle(id)",
    "apply": "task(...)",
    "apply_async": "task.options(...).enqueue(...)",
    "delay": "task.enqueue(...)",
    "delay_on_commit": "task.enqueue(...), which waits for the commit",
    "request": "orrery.current_job(), which has the job's id and attempt",
    "retry": "raise orrery.Failure(message, retry_after=seconds)" + _OR_BROKER,
    "run": "task(...)",
    "s": "task.submission(...)",
    "si": "task.submission(...)",
    "update_state": "orrery.current_job().progress(percent, message)",
}

HANDLE = {"get": "handle.wait()", "ready": "handle.state()", "revoke": "handle.cancel()", "status": "handle.state()"}

OPTIONS = {
    "acks_late": "no option, because a job always runs again if its worker dies",
    "autoretry_for": 'retry={"on": ["ClassName"]}',
    "base": "a decorator below @app.task for hooks, and App(task_defaults=...) for options",
    "bind": "orrery.current_job() instead of self" + _OR_BROKER,
    "countdown": "delay",
    "default_retry_delay": 'retry={"backoff": "fixed", "initial": "3m"}',
    "eta": "run_at",
    "expires": "expires_in or expires_at",
    "ignore_result": "no option, because an unread result is harmless",
    "max_retries": "max_attempts, which includes the first attempt",
    "retry_backoff": 'retry={"initial": "1s", "max": "10m"}, which is the default',
    "retry_backoff_max": 'retry={"max": "1h"}',
    "retry_jitter": 'retry={"no_jitter": True}',
    "soft_time_limit": "timeout",
    "task_id": "idempotency_key to deduplicate, or correlation_id for task.find()",
    "time_limit": "timeout",
}


def attribute_error(instance: object, name: str, hints: Mapping[str, str]) -> AttributeError:
    advice = f"; use {hints[name]}" if name in hints else ""
    return AttributeError(f"{type(instance).__name__!r} object has no attribute {name!r}{advice}")
