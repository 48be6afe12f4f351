"""Tests handlers and middleware that run without a node."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import dataclasses
import functools
import itertools
import logging
import signal
import time
import uuid
from datetime import timedelta
from typing import Any

import orrery
import pydantic
import pytest
import runtime
from orrery._agent import result
from orrery._agent.steps.deadline import Deadline
from orrery.testing import After, run_handler


def order(job: orrery.BlockingJob) -> Any:
    logging.getLogger("shop").info("attempt %d", job.attempt)
    job.progress(50)
    job.send(b"x")
    job.checkpoint(b"saved")
    with pytest.raises(orrery.StepError, match="zero"):
        job.step(orrery.Step("card", max_attempts=1), lambda: 1 / (job.attempt - 1))
    paid = job.step("invoice", lambda: (job.attempt,))
    job.durable_sleep("trial", 86400)
    with pytest.raises(orrery.NoSignal):
        job.wait_for("check", "stop", timeout=0)
    return paid, job.wait_for("packing", "packed")


def test_attempts_can_be_chained() -> None:
    first = run_handler(order)
    assert (first.outcome, first.awaited_signal, first.sleeps) == ("suspended", "packed", {"trial": 86400})
    assert (first.logs[0].text, first.progress[0]["percent"]) == ("attempt 1", 50)
    assert (first.output, first.checkpoint) == ([b"x"], b"saved")
    assert run_handler(order, attempt=2, steps=first.steps, signals={"packed": ["DHL"]}).result == [[1], "DHL"]


def test_jobs_work_without_an_agent() -> None:
    assert orrery.BlockingJob("t").step("a", abs, -1) == 1
    assert asyncio.run(orrery.Job("t").step("a", abs, -1)) == 1


@pytest.mark.parametrize(
    "handler, message",
    [
        (lambda job: job.step("a", set), "cannot be encoded"),
        (lambda job: job.step("a", dataclasses.make_dataclass("Receipt", [])), "Receipt.*return annotation"),
        (lambda job: job.step("a", lambda: [pydantic.create_model("Receipt")()]), "Receipt.*returns="),
        (lambda job: job.step("a", asyncio.sleep, 0), "never awaited.*async def"),
        (lambda job: job.step("a", lambda: "x" * 2_000_000), "1048576.*store it elsewhere"),
        (lambda job: job.step("", int), "1 to 200 bytes"),
        (lambda job: job.step("a", job.step, "b", int), "nested"),
        (lambda job: job.wait_for("a", "b c"), "signal name"),
        (lambda job: job.continue_as_new(None), "cannot replace a payload"),
        (lambda job: job.race("a", []), "no branches"),
        (lambda job: job.invoke("a", "resize"), "task.submission"),
        (lambda job: job.invoke("a", orrery.Submission("t", "x" * 2_000_000)), "limited to 1048576 bytes"),
        (lambda job: job.invoke("a", orrery.workflow("review")), "no handler for 'review'.*children"),
    ],
)
def test_mistakes_fail_permanently(handler: Any, message: str) -> None:
    with pytest.raises(orrery.Failure, match=message) as raised:
        run_handler(handler).result
    assert raised.value.permanent


def test_any_middleware_wraps_any_handler() -> None:
    depth = contextvars.ContextVar("depth", default=0)

    def sync_middleware(job: orrery.BlockingJob, handler: Any) -> Any:
        depth.set(depth.get() + 1)
        return [handler(job)]

    async def async_middleware(job: orrery.Job, handler: Any) -> Any:
        depth.set(depth.get() + 1)
        await job.checkpoint(b"")
        return [await handler(job)]

    def sync_handler(job: orrery.BlockingJob) -> Any:
        return asyncio.run(asyncio.sleep(0, depth.get() / job.payload))

    async def async_handler(job: orrery.Job) -> Any:
        return depth.get() / job.payload

    handlers: list[Any] = [sync_handler, async_handler]
    layers = [sync_middleware, async_middleware]
    for handler, *middleware in itertools.product(handlers, layers, layers):
        assert contextvars.Context().run(run_handler, handler, 1, middleware=middleware).result == [[2]]
        assert isinstance(run_handler(handler, 0, middleware=middleware).error, ZeroDivisionError)


@pytest.mark.parametrize("handler", [lambda job: 1, functools.partial(asyncio.sleep, 0)])
def test_middleware_that_omits_await_fails_the_attempt(handler: Any) -> None:
    async def careless(job: orrery.Job, handler: Any) -> None:
        handler(job)

    async def skip(job: orrery.Job, handler: Any) -> str:
        return "skipped"

    assert "return await handler(job)" in str(run_handler(handler, middleware=[careless]).error)
    assert run_handler(handler, middleware=[skip]).result == "skipped"


async def decline() -> None:
    await asyncio.sleep(0.01)
    raise ValueError("declined")


@pytest.mark.parametrize("pause", [None, 0])
def test_step_failure_in_an_unawaited_task_fails_the_attempt(pause: float | None) -> None:
    async def handler(job: orrery.Job) -> None:
        asyncio.create_task(job.step("charge", decline))
        if pause is not None:
            await asyncio.sleep(pause)

    assert str(run_handler(handler).error) == 'step "charge" failed: declined'


def test_handled_or_cancelled_steps_do_not_fail_the_attempt() -> None:
    async def handler(job: orrery.Job) -> None:
        await asyncio.gather(job.step("a", decline), job.step("b", decline), return_exceptions=True)
        with pytest.raises(orrery.StepError):
            await asyncio.create_task(job.step("c", decline))
        with pytest.raises(orrery.StepError):
            await asyncio.gather(job.step("d", decline), job.step("e", lambda: 1 / 0))
        loser = asyncio.create_task(job.step("loser", asyncio.sleep, 60))
        await job.step("winner", int)
        loser.cancel()

    assert run_handler(handler, max_attempts=1).outcome == "completed"


@pytest.mark.parametrize("kind, seconds", [("invoke", 60), ("map", 60), ("race", 1), ("detach", 1)])
def test_failure_waits_for_children_unless_they_race_or_are_detached(kind: str, seconds: int) -> None:
    async def handler(job: orrery.Job) -> None:
        child: orrery.Submission = orrery.Submission("pack")
        sibling = getattr(job, kind)("pack", [child] if kind in ("map", "race") else child)
        await asyncio.gather(sibling, job.wait_for("approval", "go", timeout=1))

    run = run_handler(handler, children={"pack": lambda job: job.durable_sleep("packing", 60)})
    assert (type(run.error), run.elapsed.total_seconds()) == (orrery.NoSignal, seconds)


@pytest.mark.parametrize("has_fallback, outcome", [(True, "failed"), (False, "completed")])
def test_fallback_that_comes_too_late_fails_the_job(has_fallback: bool, outcome: str) -> None:
    async def notify(job: orrery.Job) -> None:
        try:
            await job.step("mail", lambda: 1 / 0)
        except orrery.StepError:
            if has_fallback:
                await job.step("sms", int)

    async def handler(job: orrery.Job) -> None:
        asyncio.create_task(notify(job))
        await job.invoke("pack", orrery.Submission("pack"))

    assert run_handler(handler, children={"pack": lambda job: None}, max_attempts=1).outcome == outcome


def test_error_in_cleanup_fails_the_job() -> None:
    async def handler(job: orrery.Job) -> None:
        await job.allow_cleanup()
        try:
            await job.wait_for("approval", "approved")
        except orrery.JobCancelled:
            await job.step("refund", str, job.payload["charge"])

    assert run_handler(handler, {}, cancel_after=60).outcome == "failed"


def test_recorded_cancellation_is_replayed_as_a_cancellation(monkeypatch: pytest.MonkeyPatch) -> None:
    async def handler(job: orrery.Job) -> None:
        optional = asyncio.create_task(job.step("optional", asyncio.sleep, 60))
        await job.step("card", int)
        if job.payload == "cancel":
            optional.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await optional

    steps = run_handler(handler, "cancel").steps
    assert run_handler(handler, "cancel", steps=steps).outcome == "completed"
    monkeypatch.setattr("orrery._agent.steps.coordinator._RECANCEL_DELAY", 0)
    assert isinstance(run_handler(handler, "keep", steps=steps).error, orrery.StepError)


@pytest.mark.parametrize("duration", [float("nan"), None, "1h"])
def test_invalid_duration_is_rejected(duration: Any) -> None:
    assert "timedelta" in str(run_handler(lambda job: job.durable_sleep("a", duration)).error)
    if duration is not None:
        assert "timedelta" in str(run_handler(lambda job: job.wait_for("a", "b", duration)).error)
        with pytest.raises(ValueError, match="drain_timeout"):
            orrery.Agent(drain_timeout=duration)


def test_failure_with_a_numeric_kind_stays_permanent() -> None:
    kind: Any = 404
    outcome = result.build_outcome(None, orrery.Failure("gone", kind=kind, permanent=True), None, "")
    assert outcome is not None
    assert outcome.fields["error"].items() >= {"kind": "404", "message": "gone", "permanent": True}.items()


def test_secrets_are_available_but_not_printed() -> None:
    def handler(job: orrery.BlockingJob) -> Any:
        return [job.secrets["KEY"], "hunter2" in repr(job)]

    assert run_handler(handler, secrets={"KEY": "hunter2"}).result == ["hunter2", False]


@pytest.mark.parametrize(
    "retry, seconds",
    [
        (None, 1 + 2 + 4 + 8),
        ({"backoff": "linear", "initial": timedelta(minutes=1), "max": "2m30s"}, 60 + 120 + 150 + 150),
        ({"backoff": "list", "delays": ["1s", "10s"], "on": ["ArithmeticError: *zero"]}, 31),
        ({"except": ["Zero*"]}, 0),
        ({"on": ["http:5xx"]}, 0),
    ],
)
def test_steps_follow_the_retry_policy(retry: Any, seconds: int) -> None:
    run = run_handler(lambda job: job.step("divide", lambda: 1 / 0), retry=retry)
    assert run.elapsed.total_seconds() == seconds
    assert run.error and isinstance(run.error.__cause__, ZeroDivisionError)


@pytest.mark.parametrize("seconds, winner", [(59, "child"), (61, "late")])
def test_child_races_in_virtual_time(seconds: int, winner: str) -> None:
    branches = {"late": orrery.timer(60), "child": orrery.Submission("pack")}
    children = {"pack": lambda job: job.durable_sleep("packing", seconds)}
    assert run_handler(lambda job: job.race("race", branches).key, children=children).result == winner


def test_endless_task_stops_at_the_limit() -> None:
    @orrery.App().task
    async def bill(month: int) -> None:
        await bill.current_job().continue_as_new(bill.submission(month + 1))

    run = run_handler(bill, {"month": 1}, max_continuations=1)
    assert (run.outcome, run.continuations) == ("continued", [{"month": 2}, {"month": 3}])


class Mail(pydantic.BaseModel):
    to: str
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)


def test_defaults_order_options_and_objects_are_not_compared() -> None:
    @orrery.App().task
    def send(mails: list[Mail]) -> None: ...

    def handler(job: orrery.BlockingJob) -> None:
        keys = "ab" if job.attempt == 1 else "ba"
        job.step("step", lambda *_: None, dict.fromkeys(keys), object())
        job.invoke("send", send.options(priority=job.attempt).submission([Mail(to="ada")]))

    run = run_handler(handler, children={send: send})
    assert (run.outcome, run.replays) == ("completed", 1)


@pytest.mark.skipif(runtime.NAME == "uvloop", reason="uvloop does not expose its timers")
@pytest.mark.parametrize("form", ["wait_for", "wait", "timeout"])
def test_asyncio_timeout_around_wait_is_rejected(form: str) -> None:
    async def limit(coroutine: Any) -> Any:
        if form == "wait_for":
            return await asyncio.wait_for(asyncio.gather(coroutine), 60)
        if form == "wait":
            done, _ = await asyncio.wait([asyncio.create_task(coroutine)], timeout=60)
            return done.pop().result()
        async with asyncio.timeout(60):
            return await coroutine

    async def middleware(job: orrery.Job, handler: Any) -> Any:
        return await limit(handler(job))

    async def approve(job: orrery.Job) -> None:
        await job.wait_for("middleware's timeout", "go")
        await limit(job.wait_for("own timeout", "go", timeout=3600))
        await limit(job.wait_for("approval", "go"))

    run = run_handler(approve, middleware=[middleware], signals={"go": [After(100), After(200), After(300)]})
    assert isinstance(run.error, orrery.Failure) and run.error.permanent
    assert "'approval' is under an asyncio timeout" in str(run.error)


def test_async_function_starts_even_if_the_process_stalls_past_its_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    def stall_after(function: Any) -> Any:
        def stalling(*args: Any) -> None:
            function(*args)
            time.sleep(0.05)

        return stalling

    async def charge() -> str:
        return "paid"

    async def handler(job: orrery.Job) -> str:
        return await job.step(orrery.Step("charge", timeout=0.001, max_attempts=1), charge)

    monkeypatch.setattr(Deadline, "__init__", stall_after(Deadline.__init__))
    monkeypatch.setattr(signal, "setitimer", stall_after(signal.setitimer))
    assert run_handler(handler).result == "paid"


def test_step_rejects_a_result_in_place_of_a_function() -> None:
    def handler(job: orrery.BlockingJob) -> Any:
        receipt: Any = "paid"
        return job.step("charge", receipt)

    assert 'step "charge" needs a function' in str(run_handler(handler).error)


@pytest.mark.parametrize(
    "style, outcome, expected",
    [
        ("cancel", "cancelled", "create stop delete"),
        ("cleanup", "cancelled", "create next stop delete"),
        ("race", "completed", "create next stop delete"),
        ("timeout", "failed", "create stop delete"),
    ],
)
def test_cancelled_child_cleans_up_after_its_parent(style: str, outcome: str, expected: str) -> None:
    effects: list[str] = []

    async def server(job: orrery.Job) -> None:
        await job.allow_cleanup()
        await job.step("create", effects.append, "create")
        try:
            await job.durable_sleep("use", timedelta(days=1))
            await job.step("bill", effects.append, "bill")
        except orrery.JobCancelled:
            await job.step("stop", effects.append, "stop")
            await job.durable_sleep("drain", 60)
            await job.step("delete", effects.append, "delete")

    def parent(job: orrery.BlockingJob) -> None:
        child: orrery.Submission = orrery.Submission("server")
        if style == "cleanup":
            job.allow_cleanup()
        with contextlib.suppress(orrery.JobCancelled):
            if style == "race":
                job.race("child", [child, orrery.timer(1)])
            else:
                job.invoke("child", child, timeout=1 if style == "timeout" else None)
        job.step("next", effects.append, "next")

    run = run_handler(parent, children={"server": server}, cancel_after=1 if outcome == "cancelled" else 30)
    assert (run.outcome, " ".join(effects), run.elapsed.total_seconds()) == (outcome, expected, 1)
    assert [(child.outcome, child.elapsed.total_seconds()) for child in run.children["child"]] == [("cancelled", 61)]


def test_children_run_in_the_order_of_virtual_time() -> None:
    effects: list[int] = []

    def child(job: orrery.BlockingJob) -> None:
        job.durable_sleep("nap", job.payload)
        job.step("work", effects.append, job.payload)

    def parent(job: orrery.BlockingJob) -> None:
        job.map("all", [orrery.Submission("child", delay) for delay in (20, 90, 10)], timeout=60)

    assert (run_handler(parent, children={"child": child}).outcome, effects) == ("failed", [10, 20])


def test_snoozed_child_does_not_fail_its_parent() -> None:
    def child(job: orrery.BlockingJob) -> None:
        raise orrery.Snooze(60)

    run = run_handler(lambda job: job.invoke("child", orrery.Submission("child")), children={"child": child})
    assert run.outcome == "suspended"


def test_cancelled_compensation_outranks_the_original_error() -> None:
    def handler(job: orrery.BlockingJob) -> None:
        job.allow_cleanup()
        try:
            job.step(orrery.Step("ship", max_attempts=1), lambda: 1 / 0)
        except orrery.StepError:
            with contextlib.suppress(orrery.JobCancelled):
                job.step("refund", lambda: 1 / 0)
            raise

    run = run_handler(handler, cancel_after=0.5)
    assert isinstance(run.error, orrery.Failure)
    assert (run.outcome, run.error.kind) == ("failed", "cleanup_skipped")
    assert "'refund'" in str(run.error)
