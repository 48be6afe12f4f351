"""Combines a handler with middleware, each of which may be synchronous or async."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import inspect
import threading
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from ...job import Attempt, BlockingJob, Job
from ...outcomes import Stopped
from ..steps.drivers import in_middleware
from ..twin import encode_state
from .build import build_of
from .dispatch import J
from .loops import thread_loop

Function = Callable[..., Any]

# Seconds between checks of whether async middleware around a synchronous handler must stop.
_STOP_CHECK_INTERVAL = 0.05


class Handler(NamedTuple):
    function: Function  # takes a Job if is_async, and otherwise a BlockingJob
    is_async: bool
    build: str = ""


def is_async(function: Function) -> bool:
    candidates = function, getattr(function, "__call__", None)
    return any(inspect.iscoroutinefunction(f) or inspect.isasyncgenfunction(f) for f in candidates)


def build_handler(function: Function, middleware: Sequence[Function]) -> Handler:
    """Wraps a function in middleware, the first of which is outermost. Generators stream their values."""
    asynchronous = is_async(function)
    build = build_of(function)
    if inspect.isasyncgenfunction(function) or inspect.isgeneratorfunction(function):
        function = functools.partial(_stream_async if asynchronous else _stream, function)
    if asynchronous and middleware:
        function = functools.partial(_call_marked, function, is_middleware=False)
    for layer in reversed(middleware):
        if is_async(layer):
            layer = functools.partial(_require_await, layer)
        if is_async(layer) == asynchronous:
            function = functools.partial(_wrap, layer, function)
        else:
            function = functools.partial(_wrap_in_blocking if asynchronous else _wrap_in_async, layer, function)
    if asynchronous and middleware:
        function = functools.partial(_call_marked, function, is_middleware=True)
    return Handler(function, asynchronous, build)


def build_twin_handler(function: Function) -> Handler:
    def validate(state: Any) -> Any:
        encode_state(state)
        return state

    async def apply(job: Job) -> Any:
        return validate(await function(job.payload))

    return Handler(apply, True) if is_async(function) else Handler(lambda job: validate(function(job.payload)), False)


def _stream(function: Function, job: BlockingJob) -> None:
    with contextlib.closing(function(job)) as parts:
        for part in parts:
            job.send(part)


async def _stream_async(function: Function, job: Job) -> None:
    async with contextlib.aclosing(function(job)) as parts:
        async for part in parts:
            await job.send(part)


def _view(cls: type[J], job: Attempt) -> J:
    """Returns an object of the other job class that shares all attributes with job."""
    view = cls.__new__(cls)
    view.__dict__ = job.__dict__
    return view


async def _call_marked(function: Function, job: Job, *, is_middleware: bool) -> Any:
    previous = in_middleware.get()
    in_middleware.set(is_middleware)
    try:
        return await function(job)
    finally:
        in_middleware.set(previous)


def _wrap(middleware: Function, inner: Function, job: Attempt) -> Any:
    return middleware(job, inner)


async def _require_await(middleware: Function, job: Job, inner: Function) -> Any:
    """Runs async middleware, and fails the attempt if the middleware calls the handler without await."""
    calls: list[Any] = []

    def handler(job: Job) -> Any:
        calls.append(inner(job))
        return calls[-1]

    value = await middleware(job, handler)
    for call in calls:
        if inspect.iscoroutine(call) and inspect.getcoroutinestate(call) == inspect.CORO_CREATED:
            call.close()
            raise TypeError("middleware called the handler but never awaited it; use: return await handler(job)")
    return value


def _capture(function: Function, *args: Any) -> concurrent.futures.Future[Any]:
    future: concurrent.futures.Future[Any] = concurrent.futures.Future()
    try:
        future.set_result(function(*args))
    except BaseException as exc:
        future.set_exception(exc)
    return future


def _wrap_in_async(middleware: Function, inner: Function, job: BlockingJob) -> Any:
    """Runs async middleware around a synchronous handler, on one thread.

    The event loop is paused while the handler runs. The handler can therefore be interrupted, and
    can use code that refuses to run in an event loop, such as asyncio.run and Django's ORM.
    """
    loop = thread_loop()
    timer: asyncio.TimerHandle
    calls: list[tuple[contextvars.Context, Job, asyncio.Queue[concurrent.futures.Future[Any]]]] = []

    async def handler(job: Job) -> Any:
        calls.append((contextvars.copy_context(), job, asyncio.Queue()))
        loop.stop()
        return (await calls[-1][2].get()).result()

    def check() -> None:
        nonlocal timer
        if job.stopping and not entered:
            task.cancel()
        elif not entered:
            timer = loop.call_later(_STOP_CHECK_INTERVAL, check)

    task, entered = loop.create_task(middleware(_view(Job, job), handler)), False
    task.add_done_callback(lambda _: loop.stop())
    timer = loop.call_later(_STOP_CHECK_INTERVAL, check)
    while not task.done():
        try:
            loop.run_forever()
        except (Stopped, SystemExit, KeyboardInterrupt):
            task.cancel()
        while calls:
            (context, passed, reply), entered = calls.pop(0), True
            reply.put_nowait(_capture(context.run, inner, _view(BlockingJob, passed)))
    timer.cancel()
    return task.result()


async def _wrap_in_blocking(middleware: Function, inner: Function, job: Job) -> Any:
    """Runs synchronous middleware in a new thread, and the async handler in the current task."""
    loop = asyncio.get_running_loop()
    events: asyncio.Queue[Any] = asyncio.Queue()  # calls of the handler, and then the outcome

    def handler(job: BlockingJob) -> Any:
        reply: concurrent.futures.Future[Any] = concurrent.futures.Future()
        loop.call_soon_threadsafe(events.put_nowait, (contextvars.copy_context(), job, reply))
        return reply.result()

    def run() -> None:
        loop.call_soon_threadsafe(events.put_nowait, _capture(middleware, _view(BlockingJob, job), handler))

    thread = threading.Thread(target=contextvars.copy_context().run, args=[run], daemon=True)
    contextvars.Context().run(thread.start)  # the empty context keeps it from being tracked as a leftover
    while True:
        try:
            event = await events.get()
        except asyncio.CancelledError:
            continue  # the thread is part of the attempt, so keep waiting
        if isinstance(event, concurrent.futures.Future):
            return event.result()
        context, passed, reply = event
        for variable, value in context.items():
            variable.set(value)
        try:
            passed.check()
            reply.set_result(await inner(_view(Job, passed)))
        except BaseException as exc:
            reply.set_exception(exc)
