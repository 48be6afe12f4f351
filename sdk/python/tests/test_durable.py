"""Checks that durable steps behave the same on a real node, with and without isolation, and in run_handler."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from datetime import datetime, timezone
from pathlib import Path
from typing import Any, NamedTuple

import durable_agent as handlers
import orrery
import pytest
from durable_agent import DAY, SUSPENSION
from nodes import AgentProcess, Cluster
from orrery._agent.steps import reports
from orrery.testing import After, run_handler
from scenarios import cluster, until

Handler = Callable[..., Any]

on_node = pytest.mark.parametrize("runner", ["isolated", "in-process"], indirect=True)
sagas = pytest.mark.parametrize("saga", [handlers.saga, handlers.async_saga])


class Ending(NamedTuple):
    state: str
    effects: str
    result: Any
    error: Any
    logs: list[str]


class Runner:
    """Runs a job in run_handler."""

    def __init__(self, effects: Path) -> None:
        effects.touch()
        self._effects = effects
        self.options: dict[str, Any] = {"metadata": {"effects": str(effects)}, "retry": {"initial": "10ms"}}

    def effects(self) -> str:
        return " ".join(self._effects.read_text().split())

    def run(self, handler: Handler, payload: Any = None, signals: Sequence[Any] = (), cancel: bool = False) -> Ending:
        """Runs a job. It receives the signals or the cancellation once it is suspended."""
        events = {"cancel_after": 1} if cancel else {"signals": {"go": [After(60, value) for value in signals]}}
        run = run_handler(handler, payload, **events, **self.options)
        result = run.result if run.outcome == "completed" else None
        error = run.error and reports.failure(run.error)["error"]
        return Ending(run.outcome, self.effects(), result, error, [line.text for line in run.logs])


class NodeRunner(Runner):
    def __init__(self, effects: Path, client: orrery.Client, queue: str) -> None:
        super().__init__(effects)
        self.client = client
        self.options["queue"] = queue

    def run(self, handler: Handler, payload: Any = None, signals: Sequence[Any] = (), cancel: bool = False) -> Ending:
        self.submit(handler, payload)
        if signals or cancel:
            self.await_suspension()
        for value in signals:
            self.client.signal(self.id, "go", value)
        if cancel:
            self.client.cancel(self.id)
        return self.wait()

    def submit(self, handler: Handler, payload: Any) -> None:
        self.id = self.client.submit(orrery.Submission(handler.__name__, payload, **self.options)).id

    def await_suspension(self) -> None:
        until(lambda: self.client.get(self.id).state == "scheduled")

    def _advance(self) -> bool:
        """Skips a wait of SUSPENSION seconds that has suspended the job, and reports whether the job has ended."""
        job = self.client.get(self.id)
        if job.state == "scheduled" and job.ready_at:
            remaining = (job.ready_at - datetime.now(timezone.utc)).total_seconds()
            if abs(remaining - SUSPENSION) < SUSPENSION / 2:
                self.client.promote(self.id)
        return job.finished_at is not None

    def wait(self) -> Ending:
        until(self._advance)
        job = self.client.get(self.id)
        logs = [line.text for line in self.client.logs(self.id)]
        return Ending(job.state, self.effects(), job.result, job.to_json().get("error"), logs)


@pytest.fixture(scope="module")
def client(cluster: Cluster) -> Iterator[orrery.Client]:
    with (
        closing(AgentProcess(cluster.addresses, "isolated", "durable_agent.py")),
        closing(AgentProcess(cluster.addresses, "in-process", "durable_agent.py")),
        orrery.Client(cluster.addresses) as client,
    ):
        yield client


@pytest.fixture(params=["isolated", "in-process", "simulated"])
def runner(request: pytest.FixtureRequest, tmp_path: Path) -> Runner:
    if request.param == "simulated":
        return Runner(tmp_path / "effects")
    return NodeRunner(tmp_path / "effects", request.getfixturevalue("client"), request.param)


@sagas
def test_transient_error_and_suspension_do_not_compensate(runner: Runner, saga: Handler) -> None:
    assert runner.run(saga, {"packing": SUSPENSION, "failures": 1})[:2] == ("completed", "charge ship! ship notify")


@sagas
def test_final_error_compensates_once(runner: Runner, saga: Handler) -> None:
    job = runner.run(saga, {"packing": 0, "failures": 2})
    assert job[:2] == ("failed", "charge ship! ship! refund! refund notify")
    assert job.error["kind"] == "ConnectionError" and "raise ConnectionError" in job.error["stack"]


@sagas
def test_cancellation_compensates(runner: Runner, saga: Handler) -> None:
    assert runner.run(saga, {"packing": DAY}, cancel=True)[:2] == ("cancelled", "charge refund! refund notify")


@on_node
def test_cancellation_lets_the_running_step_finish(runner: Runner) -> None:
    assert runner.run(handlers.cancelled_while_charging)[:2] == ("cancelled", "charge refund")


@on_node
def test_cancellation_spares_a_shielded_block(runner: Runner) -> None:
    assert runner.run(handlers.cancelled_before_cleanup)[:2] == ("cancelled", "work delete")


@pytest.mark.parametrize("style", ["shield", "task"])
def test_shielded_step_delays_the_cancellation(runner: Runner, style: str) -> None:
    job = runner.run(handlers.cancelled_during_cleanup, style, cancel=True)
    assert job[:2] == ("cancelled", "create delete! delete")


@pytest.mark.parametrize("traits", [[], ["continue"]], ids=str)
def test_cancellation_stops_ordinary_work_after_a_caught_error(runner: Runner, traits: list[str]) -> None:
    assert runner.run(handlers.cancelled_after_error, traits, cancel=True)[:2] == ("cancelled", "lookup! work! report")


def test_skipped_cleanup_fails_the_job(runner: Runner) -> None:
    job = runner.run(handlers.cancelled_during_cleanup, "finally", cancel=True)
    assert (job.state, job.effects, job.error["kind"]) == ("failed", "create delete!", "cleanup_skipped")


def test_cleanup_times_out(runner: Runner) -> None:
    job = runner.run(handlers.endless_cleanup, cancel=True)
    assert (job.state, job.error["kind"]) == ("cancelled", "cleanup_timeout")


def test_cleanup_of_a_branch_outlives_the_handler(runner: Runner) -> None:
    assert runner.run(handlers.parallel_cleanup, 0, cancel=True)[:2] == ("cancelled", "stop! stop delete")


def test_failed_cleanup_of_a_branch_fails_the_job(runner: Runner) -> None:
    assert runner.run(handlers.parallel_cleanup, 1, cancel=True)[:2] == ("failed", "stop! stop delete!")


def test_fallback_waits_for_a_sibling(runner: Runner) -> None:
    assert runner.run(handlers.trip)[:2] == ("completed", "hotel! flight! hotel train")


def test_cancellation_replaces_a_withheld_failure(runner: Runner) -> None:
    assert runner.run(handlers.trip, cancel=True)[:2] == ("cancelled", "hotel! flight! unbook")


@pytest.mark.parametrize("join", ["gather", "in turn", "as_completed", "wait", "shield", "TaskGroup", "anyio"])
def test_saga_compensates_however_it_is_joined(runner: Runner, join: str) -> None:
    job = runner.run(handlers.parallel_saga, join)
    assert job[:2] == ("completed", "flight! hotel! hotel car! car undo-hotel undo-car")


def test_replayed_failure_waits_for_an_unreached_sibling(runner: Runner) -> None:
    assert runner.run(handlers.slow_to_replay)[:2] == ("completed", "flight! hotel! hotel undo")


def test_failure_waits_for_25_further_steps(runner: Runner) -> None:
    assert runner.run(handlers.endless_sibling).result == 1 + 25


@pytest.mark.parametrize("ending", ["return", "continue"])
def test_failure_after_the_handler_has_returned_fails_the_job(runner: Runner, ending: str) -> None:
    job = runner.run(handlers.forgets_a_step, ending)
    assert (job.state, job.effects, job.error["kind"]) == ("failed", "mail!", "ConnectionError")


def test_ignored_failure_of_a_cleanup_fails_the_job(runner: Runner) -> None:
    job = runner.run(handlers.ignores_failed_cleanup, cancel=True)
    assert (job.state, job.error["kind"]) == ("failed", "ConnectionError")


def test_continuation_takes_effect_when_the_handler_returns(runner: Runner) -> None:
    assert runner.run(handlers.continues_in_with)[:2] == ("completed", "commit again")


@pytest.mark.parametrize("cause, message", [("step", "cannot run after continue_as_new"), ("raise", "conflict")])
def test_step_or_error_prevents_the_continuation(runner: Runner, cause: str, message: str) -> None:
    job = runner.run(handlers.continues_in_with, cause)
    assert job[:2] == ("failed", "commit") and message in job.error["message"]


def test_continuation_waits_for_a_step_in_backoff(runner: Runner) -> None:
    assert runner.run(handlers.continues_during_backoff)[:2] == ("completed", "mail! mail")


def test_parallel_branches_log_each_line_once(runner: Runner) -> None:
    assert runner.run(handlers.parallel_logs, signals=[None]).logs == ["before a", "after a", "before b", "after b"]


def test_replay_keeps_the_order_of_a_set_of_tasks(runner: Runner) -> None:
    assert runner.run(handlers.task_set, signals=[None]).state == "completed"


@on_node
def test_retry_of_only_one_step_keeps_later_steps(runner: NodeRunner) -> None:
    failed = runner.run(handlers.saga, {"packing": 0, "failures": 2})
    runner.client.retry(runner.id, only="ship")
    assert runner.wait()[:2] == ("completed", f"{failed.effects} ship")


@on_node
def test_forced_cancellation_skips_the_cleanup(runner: NodeRunner) -> None:
    runner.submit(handlers.saga, {"packing": DAY})
    runner.await_suspension()
    runner.client.cancel(runner.id, force=True)
    assert runner.wait()[:2] == ("cancelled", "charge")


@on_node
def test_compensated_job_is_retried_from_a_step(runner: NodeRunner) -> None:
    failed = runner.run(handlers.saga, {"packing": 0, "failures": 2})
    with pytest.raises(orrery.Conflict, match="ship"):
        runner.client.retry(runner.id)
    runner.client.retry(runner.id, from_step="charge")
    assert runner.wait()[:2] == ("completed", f"{failed.effects} charge ship notify")


def test_sibling_finishes_before_the_job_fails(runner: Runner) -> None:
    assert runner.run(handlers.siblings)[:2] == ("failed", "flight! hotel! hotel car")


@on_node
def test_plain_retry_resumes_a_branch_whose_sibling_has_continued(runner: NodeRunner) -> None:
    runner.run(handlers.siblings)
    runner.client.retry(runner.id)
    assert runner.wait()[:2] == ("completed", "flight! hotel! hotel car flight")


def test_threads_retry_their_own_steps(runner: Runner) -> None:
    assert runner.run(handlers.threads).result == list("abcd")


@pytest.mark.parametrize(
    "runner, style",
    [("isolated", "blocking"), ("simulated", "blocking"), ("isolated", "cooperative"), ("in-process", "cooperative")],
    indirect=["runner"],
)
def test_timeout_interrupts_a_synchronous_function(runner: Runner, style: str) -> None:
    job = runner.run(handlers.hangs, style)
    assert job[:3] == ("completed", "ship ship refund", ["timeout", 'step "ship" exceeded its timeout of 0.5s'])


@pytest.mark.parametrize(
    "style, effects",
    [("async", "refund-timeout"), ("thread", "shipped"), ("threads", "shipped shipped refund-timeout")],
)
def test_timeout_cancels_a_task_but_waits_for_its_threads(runner: Runner, style: str, effects: str) -> None:
    assert runner.run(handlers.async_hangs, style)[:2] == ("completed", effects)


@pytest.mark.parametrize("runner", ["isolated", "simulated"], indirect=True)
def test_timeout_interrupts_a_function_that_blocks_the_event_loop(runner: Runner) -> None:
    assert runner.run(handlers.async_hangs, "blocking")[:2] == ("completed", "refund-timeout")


def test_result_keeps_its_declared_type(runner: Runner) -> None:
    job = runner.run(handlers.typed)
    assert (job.state, job.error) == ("completed", None)


@pytest.mark.parametrize("recorded", [handlers.Verdict.FRAUD, handlers.Payment(verdict=handlers.Verdict.FRAUD)])
def test_replay_fails_if_the_type_no_longer_fits(recorded: Any) -> None:
    def deployed(returns: Any) -> Handler:
        return lambda job: type(job.step(orrery.Step("screen", returns=returns), int)) is type(recorded)

    assert run_handler(deployed(type(recorded)), steps={"screen": recorded}).result is True
    assert "no longer fits" in str(run_handler(deployed(int), steps={"screen": recorded}).error)


@pytest.mark.parametrize(
    "before, after",
    [
        ("fraud", handlers.Verdict.FRAUD),
        (["fraud"], [handlers.Verdict.FRAUD]),
        ([3, 4], (3, 4)),
        (datetime(2026, 5, 1), datetime(2026, 5, 1)),
    ],
)
def test_replay_uses_a_type_that_was_added_later(before: Any, after: Any) -> None:
    containers: dict[type, Any] = {list: list[handlers.Verdict], tuple: tuple[int, int]}
    returns = containers.get(type(after), type(after))
    recorded = run_handler(lambda job: bool(job.step("screen", lambda: before))).steps

    replay = run_handler(lambda job: repr(job.step(orrery.Step("screen", returns=returns), int)), steps=recorded)
    assert replay.result == repr(after)


@pytest.mark.parametrize("handler", [handlers.native_race, handlers.native_timeout, handlers.slow_winner])
def test_replay_keeps_the_winner(runner: Runner, handler: Handler) -> None:
    assert runner.run(handler)[:2] == ("completed", "refund")


def test_race_consumes_a_signal_only_if_it_wins(runner: Runner) -> None:
    assert runner.run(handlers.approval, DAY, signals=[1, 2]).result == ["ok", 1, 2]
    assert runner.run(handlers.approval, 0.01, signals=[1]).result == ["late", None, 1]


@pytest.mark.parametrize("loser", ["cancel", "reuse"])
def test_reminder_loop_receives_its_signal(runner: Runner, loser: str) -> None:
    assert runner.run(handlers.reminders, loser, signals=[None])[:2] == ("completed", "remind0 remind1")


@pytest.mark.parametrize("handler", [handlers.reminders, handlers.two_approvals])
def test_competing_waits_fail_the_job(runner: Runner, handler: Handler) -> None:
    assert "compete for the signal 'go'" in runner.run(handler).error["message"]


def test_key_survives_a_retry_but_not_a_continuation(runner: Runner) -> None:
    job = runner.run(handlers.subscription, 1)
    keys = job.effects.replace("!", "").split()
    assert job.result == len(set(keys)) == 7
    assert keys[::2] == keys[1::2]


@pytest.mark.parametrize("reaction", ["return", "raise", "loop", "async loop"])
def test_suspension_always_wins(runner: Runner, reaction: str) -> None:
    runner.options["max_attempts"] = 1
    handler = handlers.async_stubborn if reaction == "async loop" else handlers.stubborn
    assert runner.run(handler, reaction, signals=["approved"]).result == "approved"


@on_node
def test_ignored_timeout_neither_starts_a_step_nor_completes(runner: Runner) -> None:
    runner.options.update(timeout=0.2, max_attempts=1)
    assert runner.run(handlers.ignores_timeout)[:2] == ("timed_out", "")


def test_changed_argument_only_warns(runner: Runner) -> None:
    job = runner.run(handlers.changing)
    assert job.result["row"] == 1
    assert job.logs == ["step 'mail' kept its recorded outcome, although its input has changed in 'row'"]
    if isinstance(runner, NodeRunner):
        assert runner.client.get(runner.id).warning == job.logs[0]


@on_node
def test_retry_cannot_skip_a_compensation(runner: Runner) -> None:
    job = runner.run(handlers.flaky_outside_step)
    assert (job.effects, job.error["kind"], job.error["step"]) == ("lookup! refund lookup", "diverged", "refund")


@on_node
@pytest.mark.parametrize("style", ["wrap", "quote"])
def test_reworded_error_names_its_step(runner: Runner, style: str) -> None:
    assert runner.run(handlers.rewords, style).error["step"] == "ship"


def test_snooze_is_not_a_failure_of_the_step(runner: Runner) -> None:
    assert runner.run(handlers.snoozes).result == 3


def test_each_line_is_logged_once(runner: Runner) -> None:
    assert runner.run(handlers.logs, signals=[None]).logs == ["first", "inside", "between", "last"]


@on_node
@pytest.mark.parametrize("style", ["single", "bulk"])
def test_job_is_not_deduplicated_into_itself(runner: Runner, style: str) -> None:
    runner.options["unique"] = True
    assert "continue_as_new" in runner.run(handlers.resubmits, style).error["message"]


@on_node
def test_unread_step_result_only_warns(runner: NodeRunner) -> None:
    assert runner.run(handlers.unusable_result)[:2] == ("completed", "send notify")
    assert "'send' completed, but" in str(runner.client.get(runner.id).warning)


@on_node
def test_retry_does_not_repeat_a_step_with_a_discarded_result(runner: NodeRunner) -> None:
    assert runner.run(handlers.unusable_result, "read").error["kind"] == "result_discarded"
    runner.client.retry(runner.id)
    assert runner.wait()[:2] == ("failed", "send notify")
    runner.client.retry(runner.id, from_step="send")
    assert runner.wait().effects == "send notify send notify"
