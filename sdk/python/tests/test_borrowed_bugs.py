"""Replays 20 public reports about child workflows, flows and chords in other systems.

Each docstring describes the reported problem, and the test runs the nearest equivalent on a real
node. Many of these problems have since been fixed. "Shared" marks a behavior that Orrery also has,
and "Unsupported" marks a program that Orrery rejects.
"""

from __future__ import annotations

import os
import uuid
from collections.abc import Iterator
from typing import Any

import orrery
import pytest
from nodes import TIMEOUT, binary
from orrery.testing import temporary_node, temporary_worker
from scenarios import until

app = orrery.App(agent_options={"slots": 2})

WAIT = ["wait", "go"]
FAIL = ["fail", 100]


def plan(name: str, *steps: list[Any], **options: Any) -> dict[str, Any]:
    """Describes a job. Each step is a pair of an action of `execute` and its argument."""
    return {"name": name, "steps": list(steps), "options": options}


def submission(p: dict[str, Any]) -> orrery.Submission[object]:
    return execute.options(tags=[p["name"]], **p["options"]).submission(p["name"], p["steps"])


@app.task(max_attempts=2, retry={"initial": "10ms"})
def execute(name: str, steps: list[Any]) -> object:
    """Returns the result of the last step that has one, or else the job's name."""
    job = execute.current_job()
    result: object = name
    for index, (action, argument) in enumerate(steps):
        step = str(index)
        match action:
            case "invoke":
                result = job.invoke(step, submission(argument))
            case "map" | "settled":
                outcomes = job.map(step, map(submission, argument), settled=action == "settled")
                result = [o.kind if isinstance(o, orrery.ChildError) else o for o in outcomes]
            case "workflows":
                result = job.map(step, [orrery.workflow("pair", {"name": n}) for n in argument])
            case "detach":
                detached = submission(argument)
                detached.correlation_id = job.correlation_id  # Tree finds jobs by this ID
                job.detach(step, detached)
            case "wait":
                job.wait_for(step, argument)
            case "block":
                job.sleep(argument)
            case "fail" if job.attempt <= argument:
                raise ValueError(f"{name} broke")
            case "crash" if job.attempt <= argument:
                os._exit(1)
    return result


@pytest.fixture(scope="module", autouse=True)
def node() -> Iterator[None]:
    binary()
    with temporary_node() as address, temporary_worker(__name__, address):
        app._clients.configure({"addresses": address})
        yield


class Tree:
    """Submits a job named "root", and finds it and its descendants by name."""

    def __init__(self, *steps: list[Any], **options: Any) -> None:
        self.key = uuid.uuid4().hex
        self.id = app.client.submit(submission(plan("root", *steps, correlation_id=self.key, **options))).id

    def jobs(self, name: str, **filter: Any) -> list[orrery.JobRecord]:
        return list(app.client.jobs(correlation_id=self.key, tag=name, **filter))

    def reach(self, name: str, state: str) -> int:
        return until(lambda: self.jobs(name, state=state))[0].id

    def attempts(self, *names: str) -> list[int]:
        return [len(app.client.get(job.id).attempts or []) for name in names for job in self.jobs(name)]

    def result(self) -> object:
        return execute.handle(self.id).wait(TIMEOUT)

    def fails(self, pattern: str) -> None:
        with pytest.raises(orrery.JobFailed, match=pattern):
            self.result()


def test_result_order() -> None:
    """https://github.com/celery/celery/issues/3781: a chord's results arrive in completion order."""
    tree = Tree(["map", [plan("a", WAIT), plan("b")]])
    tree.reach("b", "completed")
    app.client.signal(tree.reach("a", "scheduled"), "go")
    assert tree.result() == ["a", "b"]


def test_nested_map_of_one() -> None:
    """https://github.com/celery/celery/issues/3885: an inner chord with one task raises KeyError."""
    tree = Tree(["map", [plan("inner", ["map", [plan("a")] * n]) for n in (2, 1, 0)]])
    assert tree.result() == [["a", "a"], ["a"], []]


def test_nested_callbacks_run_once() -> None:
    """https://github.com/celery/celery/issues/3538: three levels of chords repeat or skip callbacks."""
    inner = plan("inner", ["map", [plan("leaf")] * 2], ["invoke", plan("callback")])
    middle = plan("middle", ["map", [inner] * 2], ["invoke", plan("callback")])
    tree = Tree(["map", [middle] * 3], ["invoke", plan("callback")])
    assert (tree.result(), tree.attempts("callback")) == ("callback", [1] * 10)


def test_nested_failure_reaches_the_root() -> None:
    """https://github.com/celery/celery/issues/9107: a failure in an inner chord skips the error handler."""
    assert Tree(["settled", [plan("inner", ["map", [plan("a", FAIL)]])]]).result() == ["child_failed"]


def test_failed_child_resumes_its_parent() -> None:
    """https://github.com/taskforcesh/bullmq/issues/3122: the parent of a failed child waits forever."""
    Tree(["map", [plan("a", FAIL), plan("b", FAIL)]]).fails("[ab] broke")


def test_failed_child_is_deleted() -> None:
    """https://github.com/taskforcesh/bullmq/issues/1752: removing a child on failure strands its parent."""
    tree = Tree(["settled", [plan("a", FAIL), plan("b", WAIT)]])
    app.client.purge([tree.reach("a", "failed")])
    until(lambda: not tree.jobs("a"))
    app.client.signal(tree.reach("b", "scheduled"), "go")
    assert tree.result() == ["ValueError", "b"]


def test_child_keeps_its_default_retries() -> None:
    """https://github.com/taskforcesh/bullmq/issues/1148: jobs in a flow ignore the default number of attempts."""
    tree = Tree(["invoke", plan("a", FAIL)])
    tree.fails("a broke")
    assert tree.attempts("a") == [2]


def test_siblings_continue_after_a_failure() -> None:
    """https://github.com/nestjs/bull/issues/2671: in a BullMQ flow, a failed child's siblings still run.

    Shared: a map waits for every child, and a retry then keeps the ones that succeeded.
    """
    tree = Tree(["map", [plan("a", FAIL), plan("b", WAIT)]])
    tree.reach("a", "failed")
    app.client.signal(tree.reach("b", "scheduled"), "go")
    tree.fails("a broke")
    tree.reach("b", "completed")


def test_cancel_a_growing_tree() -> None:
    """https://github.com/temporalio/sdk-go/issues/213: a child that is just starting misses a cancellation."""
    for name in ("middle", "leaf") * 3:
        tree = Tree(["map", [plan("middle", ["map", [plan("leaf", WAIT)] * 3])] * 9])
        until(lambda: tree.jobs(name))
        app.client.cancel(tree.id)
        until(lambda: {job.state for job in app.client.jobs(correlation_id=tree.key)} == {"cancelled"})


def test_cancel_child_then_parent() -> None:
    """https://github.com/temporalio/sdk-go/issues/343: cancelling a child and then its parent causes a panic."""
    tree = Tree(["settled", [plan("a", ["block", 600])]], WAIT)
    app.client.cancel(tree.reach("a", "running"))
    app.client.cancel(tree.id)
    tree.reach("a", "cancelled")
    tree.reach("root", "cancelled")


def test_detached_job_outlives_its_parent() -> None:
    """https://github.com/temporalio/sdk-php/issues/634: an abandoned child is cancelled with its parent."""
    tree = Tree(["detach", plan("a", WAIT)], WAIT)
    app.client.cancel(tree.reach("root", "scheduled"))
    app.client.signal(tree.reach("a", "scheduled"), "go")
    tree.reach("a", "completed")


def test_cancelled_child_is_an_error() -> None:
    """https://github.com/inngest/inngest-js/issues/1694: a cancelled child appears to return a value."""
    tree = Tree(["invoke", plan("a", WAIT)])
    app.client.cancel(tree.reach("a", "scheduled"))
    tree.fails("child_failed.*cancelled")


def test_debounced_child() -> None:
    """https://github.com/inngest/inngest/pull/2518: the parent of a debounced child waits forever.

    Unsupported: the parent fails with an error that names the option.
    """
    Tree(["map", [plan("a", debounce={"key": "k", "wait": "1s"})] * 2]).fails("debounce")


def test_map_over_workflows() -> None:
    """https://github.com/hatchet-dev/hatchet/issues/4010: a child with two tasks returns either task's output."""
    steps = [{"id": s, "job": execute.name, "with": {"name": s + "${{ input.name }}", "steps": []}} for s in "ab"]
    output = {"a": "${{ steps.a.output }}", "b": "${{ steps.b.output }}"}
    app.client.put_workflow(
        "pair", dict(workflow="pair", input={"name": {"type": "string"}}, steps=steps, output=output)
    )
    assert Tree(["workflows", ["1", "2"]]).result() == [{"a": "a1", "b": "b1"}, {"a": "a2", "b": "b2"}]


def test_retry_runs_the_failed_child_once() -> None:
    """https://github.com/hatchet-dev/hatchet/issues/4043: resuming a failed parent runs a child three times."""
    tree = Tree(["invoke", plan("a")], ["invoke", plan("b", ["fail", 1], max_attempts=1)], ["invoke", plan("c")])
    tree.fails("b broke")
    app.client.retry(tree.id)
    assert (tree.result(), tree.attempts("a", "b", "c")) == ("c", [1, 2, 1])


def test_children_with_one_idempotency_key() -> None:
    """https://github.com/triggerdotdev/trigger.dev/issues/2965: a batch with a repeated key never finishes.

    Unsupported: the parent fails with an error that names the option.
    """
    Tree(["map", [plan("a", idempotency_key="k")] * 2]).fails("idempotency_key")


def test_idempotency_key_of_a_dead_job() -> None:
    """https://github.com/triggerdotdev/trigger.dev/issues/4819: a reused key returns a run that has failed.

    Shared: an idempotency key returns the original job in any state. Use `unique` to get a new job.
    """
    step = ["detach", plan("a", FAIL, idempotency_key="dead")]
    Tree(step).reach("a", "failed")
    second = Tree(step)
    assert (second.result(), second.jobs("a")) == ("root", [])


def test_parent_crashes_after_starting_jobs() -> None:
    """https://github.com/dbos-inc/dbos-transact-java/issues/218: a resumed parent conflicts with its children's IDs."""
    tree = Tree(*[["detach", plan("a")]] * 10, ["crash", 1], ["map", [plan("b")] * 10])
    assert (tree.result(), len(tree.jobs("a"))) == (["b"] * 10, 10)


def test_cancel_recursive_calls() -> None:
    """https://github.com/restatedev/restate/issues/2876: a descendant survives a kill, and keeps its lock."""
    lock = [{"key": "recursive", "limit": 1}]
    tree = Tree(["invoke", plan("a", ["invoke", plan("b", ["block", 600], concurrency=lock)], concurrency=lock)])
    tree.reach("b", "running")
    app.client.cancel(tree.id)
    tree.reach("b", "cancelled")
    assert Tree(concurrency=lock).result() == "root"


def test_child_needs_the_lock_of_its_parent() -> None:
    """https://github.com/restatedev/restate/issues/199: a call to the caller's own key deadlocks.

    In Orrery, a waiting parent keeps its key from unrelated jobs, and lends it to its descendants.
    """
    lock = [{"key": "own", "limit": 1}]
    tree = Tree(["invoke", plan("a", WAIT, concurrency=lock)], concurrency=lock)
    child = tree.reach("a", "scheduled")
    unrelated = Tree(concurrency=lock)
    app.client.signal(child, "go")
    assert (tree.result(), unrelated.result()) == ("a", "root")
