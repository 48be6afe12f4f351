"""A task's name and function, and the handler that runs the function for a job."""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Callable
from functools import cached_property, partial, update_wrapper
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._agent.result import PayloadRejected, Unusable, check_finished
from ..job import BlockingJob, Job

if TYPE_CHECKING:
    from .codec import TaskCodec

_VALID_NAME = re.compile(r"[A-Za-z0-9._:/@-]+")


class Definition:
    """The part of a task that does not depend on job options or on a cluster."""

    # The app's adapter for calling this function from the other kind of code, such as async_to_sync.
    adapter: Callable[..., Any] | None = None
    on_commit: bool | str = True  # see App.task

    def __init__(self, function: Callable[..., Any], name: str | None, version: str = "", pin: bool = False) -> None:
        if not inspect.isroutine(inspect.unwrap(function)):
            raise TypeError(f'a task must be a function, not {function!r}; to set a name, use @app.task(name="...")')
        self.function: Callable[..., Any] = function
        self.version, self.pin = version, pin
        self.name = _default_name(function) if name is None else name
        self.is_async = inspect.iscoroutinefunction(function)
        if not _VALID_NAME.fullmatch(self.name):
            raise ValueError(f"invalid task name {self.name!r}; pass name= with ASCII letters, digits and . _ - : / @")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"task {self.name} is a generator; to stream output, use orrery.current_job().send()")

    @cached_property
    def codec(self) -> TaskCodec:
        """Built on first use, because annotations can refer to classes that follow the task."""
        from .codec import TaskCodec

        try:
            return TaskCodec(self.function)
        except TypeError as exc:
            raise TypeError(f"unsupported annotation in task {self.name}: {exc}") from None

    def handler(self) -> Callable[[Any], Any]:
        """Returns the job handler. Raises TypeError if an annotation is unsupported."""
        _ = self.codec
        # The agent follows __wrapped__ to the task's source file.
        handler = partial(self._run_async if self.is_async else self._run)
        return update_wrapper(handler, self.function, assigned=(), updated=())

    def _run(self, job: BlockingJob) -> Any:
        args, kwargs = self._decode_arguments(job)
        return self._encode_result(self.function(*args, **kwargs))

    async def _run_async(self, job: Job) -> Any:
        args, kwargs = self._decode_arguments(job)
        return self._encode_result(await self.function(*args, **kwargs))

    def _decode_arguments(self, job: Job | BlockingJob) -> tuple[tuple[Any, ...], dict[str, Any]]:
        try:
            return self.codec.decode_arguments(job.payload, job.metadata)
        except TypeError as exc:
            # During a deployment, another version of the task may accept any JSON object.
            permanent = not isinstance(job.payload, dict | None)
            message = f"invalid payload for {self.name}: {exc}"
            raise PayloadRejected(message, kind="bad_payload", permanent=permanent) from None

    def _encode_result(self, value: Any) -> Any:
        if isinstance(value, Unusable):
            return value
        try:
            return self.codec.encode_result(value)
        except Exception as exc:  # the value's own serializers may raise anything
            check_finished(value)
            return Unusable(f"{self.name} returned an invalid value: {exc}")


def _default_name(function: Callable[..., Any]) -> str:
    module = function.__module__
    if module in ("__main__", "__mp_main__"):
        module = _import_name(module)
    return f"{module}.{function.__qualname__.replace('<locals>.', '')}"


def _import_name(main_module: str) -> str:
    """Returns the name under which another process would import the main module."""
    module = sys.modules[main_module]
    if module.__spec__:  # python -m
        return module.__spec__.name
    path = Path(getattr(module, "__file__", "")).absolute()
    if not path.is_file():  # an interactive session
        return "__main__"
    name = path.stem
    for directory in path.parents:
        if not (directory / "__init__.py").exists():
            break
        name = f"{directory.name}.{name}"
    return name
