# mypy: ignore-errors
"""Checks that a task's options apply to its jobs from every route."""

import json
from datetime import UTC, datetime, timedelta

import pytest
from declared_tasks import PLAIN, app, payout, reindex, sync, sync_twice
from nodes import TIMEOUT, binary
from scenarios import until

import orrery
from orrery import _declared, outbox
from orrery.testing import JobRecorder, run_handler, temporary_node, temporary_worker


@pytest.fixture(scope="module")
def address():
    binary()
    with temporary_node() as address:
        yield address


@pytest.fixture(scope="module")
def client(address):
    with temporary_worker("declared_tasks:app", address), orrery.Client(address) as client:
        yield client


def test_job_by_name_gets_the_options(client):
    job = client.run("payout", timeout=TIMEOUT)

    assert (job.state, len(job.attempts)) == ("failed", 1)
    assert (job.queue, job.priority, job.timeout, job.tags) == ("bank", 0, timedelta(seconds=30), ["shop"])
    assert (job.concurrency[0].key, job.on_failure) == ("bank", "report")


def test_job_by_name_gets_the_options_that_act_at_submission(client):
    first, second = (client.submit("sync", {"customer": 1}) for _ in range(2))

    assert (first.state, first.ordering_key, first.tags) == ("scheduled", "customer:1", ["shop"])
    assert (second.id, second.deduplicated) == (first.id, True)
    assert client.submit(sync.submission(1)).id == first.id
    assert client.submit(orrery.Submission("sync", {"customer": 1}, unique=False)).id != first.id
    assert client.submit("reindex", {}).id == client.submit(reindex.submission()).id


ROUTES = {
    "submit": lambda client, job: [client.submit(job).id, client.submit(job).id],
    "bulk": lambda client, job: [item.id for item in client.submit_many([job, job])],
    "batch": lambda client, job: client.create_batch([job, job]).job_ids,
    "outbox": lambda client, job: [
        client.request("POST", "/v1/jobs", json.loads(outbox._encode(job)))["id"] for _ in range(2)
    ],
}


@pytest.mark.parametrize("route", ROUTES)
def test_removed_options_stay_off(client, route):
    ids = ROUTES[route](client, sync.options(**PLAIN).submission(2))

    jobs = [client.wait(id, timeout=TIMEOUT) for id in set(ids)]
    assert [(job.state, job.ordering_key, job.unique) for job in jobs] == [("completed", None, None)] * 2


def test_removed_options_stay_off_in_children(client):
    parent = client.run(sync_twice.submission(3), timeout=TIMEOUT)

    assert parent.state == "completed"
    assert len(set(parent.result)) == 2


def test_removed_options_stay_off_in_a_schedule(client, address):
    producer = orrery.App(address)
    producer.schedule("plain", "@every 1s", sync.options(**PLAIN), [4])
    producer.schedule("undebounced", "@yearly", reindex.options(debounce=None))
    producer.apply_schedules("declared")

    tick = until(lambda: client.request("GET", "/v1/jobs", schedule="plain", state="completed")["jobs"])[0]
    client.request("DELETE", "/v1/schedules/plain")
    job = client.get(tick["id"])
    assert (job.ordering_key, job.unique) == (None, None)


@pytest.mark.parametrize(
    "options, without",
    [
        ({}, None),
        ({"debounce": None}, None),
        ({"unique": None}, ["unique"]),
        ({"unique": False}, ["unique"]),
        ({"unique": {}}, None),
        ({"without": ["unique"], "delay": None}, ["unique", "delay"]),
        ({"without": ["ordering_key"]}, ["ordering_key"]),
        (PLAIN, ["delay", "ordering_key", "unique"]),
        ({"delay": 0}, None),
        ({"delay": None, "run_at": datetime(2040, 1, 1, tzinfo=UTC)}, None),
        ({"ordering_key_from": None, "ordering_key": "all"}, None),
        ({"run_at": datetime(2040, 1, 1, tzinfo=UTC)}, None),
    ],
)
def test_only_a_removed_option_is_turned_off(client, options, without):
    job = sync.options(**options).submission(5)

    assert job.body().get("without") == without
    client.submit(job)


@pytest.mark.parametrize(
    "options, key",
    [
        ({"ordering_key": "all"}, "all"),
        ({"ordering_key": ""}, None),
        ({"ordering_key": None}, "customer:8"),
        ({"without": ["ordering_key_from"]}, None),
    ],
)
def test_job_replaces_a_computed_ordering_key(client, options, key):
    assert client.submit(sync.options(unique=None, **options).submission(8)).ordering_key == key


def test_hook_turns_off_an_option_with_without():
    hooked = orrery.App()
    task = hooked.task(name="task", unique=True, delay=5)(lambda: None)
    hooked.on_enqueue(lambda job: setattr(job, "without", ["unique"]))

    assert task.submission().body().keys() == {"type", "payload", "delay", "without"}
    assert task.options(unique={"by": ["/id"]}).submission().body()["unique"] == {"by": ["/id"]}


def test_without_must_be_a_list():
    with pytest.raises(TypeError, match=r"without=\['unique'\]"):
        sync.options(without="unique")


def test_every_option_is_declared_unless_it_belongs_to_one_job():
    of_one_job = {"run_at", "expires_at", "correlation_id", "traceparent", "idempotency_key", "depends_on", "batch"}

    assert orrery.JobOptions.__annotations__.keys() - of_one_job - {"without"} == _declared.BITS.keys()


def test_option_that_is_removed_later_is_turned_off():
    hooked = orrery.App(task_defaults={"delay": 5})
    task = hooked.task(name="task", unique={})(lambda: None)
    hooked.on_enqueue(lambda job: setattr(job, "delay", None))

    job = task.submission()
    job.unique = None
    assert job.body()["without"] == ["delay", "unique"]


def test_task_that_removes_a_default_of_its_app_declares_nothing():
    task = orrery.App(task_defaults={"unique": True}).task(name="task", unique=False)(lambda: None)

    assert task.submission().body() == {"type": "task", "payload": {}}
    assert _declared.hello_fields({"task": _declared.declare("task", task._options)}) == {}


def test_worker_with_oversized_declarations_does_not_start():
    large = orrery.App(task_defaults={"requires": "x" * 16_000})
    for number in range(70):
        large.task(name=f"task{number}")(lambda: None)

    with pytest.raises(ValueError, match="the options of all tasks"):
        large.agent()


def test_job_that_precedes_its_worker_fails_until_a_retry_applies_the_ordering_key():
    binary()
    with temporary_node() as address, orrery.Client(address) as client:
        early = client.submit("sync", {"customer": 6})
        with temporary_worker("declared_tasks:app", address):
            assert client.wait(early.id, timeout=TIMEOUT).error.kind == "invalid_option"
            client.retry(early.id)
            job = client.wait(early.id, timeout=TIMEOUT)

    assert (job.state, job.ordering_key) == ("completed", "customer:6")


def test_recorder_runs_jobs_and_children_without_their_removed_options():
    with JobRecorder(app) as jobs:
        handles = [sync.options(unique=None).enqueue(7), sync_twice.enqueue(7)]
        jobs.run()

        assert [handle.state() for handle in handles] == ["completed"] * 2
        assert jobs.enqueued[0] == sync.options(unique=None).submission(7)


def test_failure_handler_gets_its_own_options(client):
    failed = client.run("payout", timeout=TIMEOUT)

    handler = client.wait(until(lambda: client.get(failed.id).failure_handler), timeout=TIMEOUT)
    assert (handler.state, len(handler.attempts)) == ("failed", 2)


def test_submission_overrides_the_task(client):
    job = client.run(orrery.Submission("payout", max_attempts=2, retry={"initial": "10ms"}), timeout=TIMEOUT)

    assert (len(job.attempts), job.queue) == (2, "bank")


def test_invalid_option_fails_the_job_unstarted(client):
    job = client.run("invalid", timeout=TIMEOUT)

    assert (job.state, job.error.kind) == ("failed", "invalid_option")
    assert "requires" in job.error.message


def test_removed_options_stay_removed(client):
    task = payout.options(queue=None, priority=None, tags=None, concurrency=None, on_failure=None)
    job = client.run(task.submission(), timeout=TIMEOUT)

    assert (job.queue, job.priority, job.tags, job.concurrency, job.on_failure) == ("default", 4, [], [], None)


@pytest.mark.parametrize("option, value", [("timeout", 5), ("secrets", ["db"]), ("metadata", {"a": "b"})])
def test_option_without_a_neutral_value_cannot_be_removed(option, value):
    task = orrery.App().task(name="task", **{option: value})(lambda: None)

    with pytest.raises(ValueError, match=f"cannot remove {option}"):
        task.options(**{option: None}).submission()


def test_alternative_option_replaces_a_declared_one():
    task = orrery.App().task(name="task", fairness_key_from="payload.tenant")(lambda: None)

    assert task.options(fairness_key="a").submission().body() == {"type": "task", "payload": {}, "fairness_key": "a"}
    assert task.options(fairness_key_from=None).submission().body()["fairness_key"] == ""


def test_recorder_applies_the_options_to_a_job_by_name():
    with JobRecorder(app) as jobs:
        app.client.submit("payout")
        with pytest.raises(OSError, match="pager"):  # from the failure handler
            jobs.run()


def test_saving_a_fetched_resource_changes_nothing(client):
    fetched = client.put_schedule("payouts", {"expressions": "@yearly", "template": {"type": "payout"}})
    assert (fetched.template.queue, fetched.template.max_attempts) == ("bank", 1)
    assert client.put_schedule("payouts", fetched.to_json()).revision == fetched.revision

    edited = client.put_schedule("payouts", {**fetched.to_json(), "description": "yearly"})
    assert (edited.template, edited.inherited) == (fetched.template, fetched.inherited)

    workflow = client.put_workflow("flow", "{workflow: flow, steps: [{job: payout}]}")
    assert client.put_workflow("flow", client.workflow("flow").source).version == workflow.version


def test_removed_attempts_get_the_default_of_the_route():
    app = orrery.App()
    ordered = app.task(name="ordered", ordering_key="k", max_attempts=1)(lambda: None)
    submission = ordered.options(max_attempts=None).submission()

    def parent(job):
        job.detach("detached", submission)
        return job.invoke("awaited", submission)

    seen = []
    assert run_handler(parent, children={"ordered": lambda job: seen.append(job.max_attempts)}).outcome == "completed"
    assert (submission.body()["max_attempts"], seen) == (20, [20, 5])


def test_schedule_with_removed_attempts_gets_the_default_of_a_tick(client):
    ordered = orrery.App().task(name="ordered", ordering_key="k", max_attempts=1)(lambda: None)
    definition = {"expressions": "@yearly", "template": ordered.options(max_attempts=None).submission()}

    assert client.put_schedule("ordered", definition).template.max_attempts == 5


def test_simulated_job_with_an_ordering_key_has_20_attempts_unless_awaited():
    app = orrery.App()
    ordered = app.task(name="ordered", ordering_key="k")(lambda: orrery.current_job().max_attempts)
    parent = app.task(name="parent")(lambda: orrery.current_job().invoke("child", ordered.submission()))

    assert run_handler(ordered, ordered.submission()).result == 20
    assert run_handler(ordered.options(max_attempts=3), ordered.submission()).result == 3
    assert run_handler(ordered.options(without=["ordering_key"]), ordered.submission()).result == 5
    assert run_handler(parent, parent.submission()).result == 5
