"""Runs Celery's own worker with Orrery as its broker."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import pickle
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest
from celery import Celery, chord
from celery.exceptions import ImproperlyConfigured, TaskRevokedError
from celery_site import POOLS, TERMINATING_POOLS, Site, eventually
from kombu import Exchange, Queue
from kombu.exceptions import OperationalError
from nodes import TIMEOUT, Cluster, free_ports, secure_node

import orrery
from orrery._celery.names import job_type
from orrery._celery.revocation import is_task_job
from orrery._celery.settings import ignored_options
from orrery.agent import Agent


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    cluster = Cluster()
    yield cluster
    cluster.close()


@pytest.fixture
def idle(cluster: Cluster, tmp_path: Path) -> Iterator[Site]:
    """A site without workers."""
    site = Site(cluster.addresses, tmp_path)
    yield site
    site.close()


class PoolSite(Site):
    pool: str


@pytest.fixture(scope="module", params=POOLS)
def site(cluster: Cluster, request: Any, tmp_path_factory: pytest.TempPathFactory) -> Iterator[PoolSite]:
    site = PoolSite(cluster.addresses, tmp_path_factory.mktemp("celery"))
    site.pool = request.param
    try:
        site.start_worker(site.pool)
        yield site
    finally:
        site.close()


def get(result: Any) -> Any:
    return result.get(timeout=TIMEOUT, interval=0.05)


def test_task_is_a_job_of_its_type(site: PoolSite) -> None:
    result = site.send("add", 2, 3)
    assert get(result) == 5

    job = site.finished_job(result)
    assert (job.type, job.queue, job.state, job.result) == ("add", site.queue, "completed", "5")
    assert (job.payload["args"], job.lease) == ("(2, 3)", timedelta(minutes=5))


def test_canvas(site: PoolSite) -> None:
    task = site.app.signature
    assert get((task("add", [1, 2]) | task("add", [3])).delay()) == 6
    assert get(chord([task("add", [n, n]) for n in range(4)], task("total")).delay()) == 12


def test_failure_has_a_traceback_and_an_operator_can_retry_it(site: PoolSite) -> None:
    result = site.send("fail_once", "once")
    with pytest.raises(KeyError):
        get(result)

    job = site.finished_job(result)
    assert job.error and (job.state, job.error.kind, len(job.attempts)) == ("failed", "KeyError", 1)
    assert 'raise KeyError("no such customer")' in (job.error.stack or "")

    site.client.retry(job.id)
    assert site.finished_job(result).state == "completed"
    assert site.events("once") == ["start", "start"]


def test_base_exception_fails_the_job(site: PoolSite) -> None:
    assert site.finished_job(site.send("raise_base_exception")).state == "failed"


def test_retry_is_a_new_job(site: PoolSite) -> None:
    result = site.send("retry_once")
    assert get(result) == 1

    second, first = (site.client.wait(job.id, timeout=TIMEOUT) for job in site.client.jobs(correlation_id=result.id))
    assert (first.state, second.state) == ("completed", "completed")
    assert "busy" in first.result

    failed, _ = first.attempts
    assert failed.error and (failed.outcome, failed.error.kind) == ("failed", "OSError")
    assert [attempt.outcome for attempt in second.attempts] == ["completed"]


def test_retry_without_an_exception_is_not_a_failure(site: PoolSite) -> None:
    first = site.send("poll_once")
    get(first)
    jobs = [site.client.wait(job.id, timeout=TIMEOUT) for job in site.client.jobs(correlation_id=first.id)]
    assert [(job.state, job.failures) for job in jobs] == [("completed", 0)] * 2


def test_retry_in_the_last_attempt_completes_the_job(site: PoolSite) -> None:
    payload = site.job(site.send("retry_once", countdown=3600)).payload
    job = site.client.run(orrery.Submission("retry_once", payload, queue=site.queue, max_attempts=1), timeout=TIMEOUT)
    assert (job.state, len(job.attempts)) == ("completed", 1)


def test_rejected_task_is_redelivered(site: PoolSite) -> None:
    assert get(site.send("reject_once")) == "redelivered"


def test_delayed_task_waits_in_the_cluster(site: PoolSite) -> None:
    naive = datetime.now(timezone.utc).replace(tzinfo=None) + timedelta(hours=1)
    job = site.job(site.send("add", 1, 1, eta=naive))
    assert job.state == "scheduled"
    assert job.run_at and abs(job.run_at - naive.replace(tzinfo=timezone.utc)) < timedelta(seconds=1)

    assert get(site.send("add", 1, 1, countdown=0.3)) == 2
    site.client.promote(job.id)
    assert site.client.wait(job.id, timeout=TIMEOUT).state == "completed"


def test_expired_and_revoked_tasks_do_not_run(site: PoolSite) -> None:
    expired = site.send("add", 1, 1, countdown=0.3, expires=0.1)
    site.app.control.revoke(f"revoked-{site.queue}", reply=True, timeout=TIMEOUT)
    revoked = site.send("add", 1, 1, task_id=f"revoked-{site.queue}")

    for result, reason in (expired, "expired"), (revoked, "revoked"):
        error = site.finished_job(result).error
        assert error and (error.kind, error.message) == ("TaskRevokedError", reason)


def test_task_revoked_during_a_try_leaves_no_retry(site: PoolSite) -> None:
    result = site.hold("hold_and_retry", "revoked-try")
    first = site.job(result).id
    site.app.control.revoke(result.id, reply=True, timeout=TIMEOUT)
    site.release("revoked-try")

    site.client.wait(first, timeout=TIMEOUT)
    retry = site.job(result)
    assert (retry.id != first, retry.state) == (True, "cancelled")


def test_cancelling_a_job_revokes_its_task(site: PoolSite) -> None:
    running = [site.hold("hold", "first"), site.hold("hold", "second")]
    reserved = site.send("hold", "reserved")
    eventually(lambda: f"[{reserved.id}] received" in site.log())

    for result in reserved, running[0]:
        site.client.cancel(site.job(result).id)
    assert site.finished_job(reserved).state == "cancelled"
    with pytest.raises(TaskRevokedError):
        get(reserved)
    if site.pool in TERMINATING_POOLS:
        assert site.finished_job(running[0]).state == "cancelled"
        eventually(lambda: site.has_stopped("first"))

    site.release("first", "second", "reserved")
    assert get(running[1]) == "second"
    assert get(site.send("add", 1, 1)) == 2
    assert not site.events("reserved")

    site.client.retry(site.job(reserved).id)
    assert site.finished_job(reserved).state == "completed"


def test_time_limit(site: PoolSite) -> None:
    if site.pool == "threads":
        pytest.skip("the threads pool has no time limits")
    error = site.finished_job(site.send("hold", "slow", time_limit=1)).error
    assert error and error.kind == "TimeLimitExceeded"


def test_log_records_reach_the_job(site: PoolSite) -> None:
    job = site.finished_job(site.send("chatty"))
    lines = [(line.level, line.text) for line in site.client.logs(job.id)]
    assert lines == [("warn", "from the task's logger"), ("error", "from a library")]


def test_log_keeps_the_latest_state_of_a_progress_bar(site: PoolSite) -> None:
    job = site.finished_job(site.send("progress"))
    lines = [line.text for line in site.client.logs(job.id)]
    assert len(lines) < 20
    assert {"leading 999", "skipped a", "skipped b", "plain", "trailing 999"} <= set(lines)


@pytest.mark.parametrize("name", ["Send mail", "service.tasks.sync", "celery.control"])
def test_invalid_and_privileged_names(site: PoolSite, name: str) -> None:
    result = site.send(name)
    assert get(result) == name
    assert site.job(result).type.startswith("celery:")


def test_oversized_pickled_message(site: PoolSite) -> None:
    result = site.send("length", os.urandom(2 << 20), serializer="pickle", argsrepr="(hidden)")
    assert get(result) == 2 << 20
    assert site.job(result).payload.keys() == {"args", "kwargs", "artifact"}
    assert site.job(result).payload["args"] == "(hidden)"


@pytest.mark.parametrize("payload", [None, {"message": "{"}, {"message": "{}"}])
def test_job_that_is_not_a_message_fails(site: PoolSite, payload: Any) -> None:
    job = site.client.request("POST", "/v1/jobs", {"type": "add", "queue": site.queue, "payload": payload})
    assert site.client.wait(job["id"], timeout=TIMEOUT).state == "failed"
    assert get(site.send("add", 1, 1)) == 2


def test_job_runs_only_the_task_of_its_type(site: PoolSite) -> None:
    payload = site.job(site.send("fail_once", "smuggled", countdown=3600)).payload
    job = site.client.run(orrery.Submission("add", payload, queue=site.queue), timeout=TIMEOUT)
    assert job.error and "cannot run the task 'fail_once'" in job.error.message
    assert not site.events("smuggled")


def test_remote_control(site: PoolSite) -> None:
    control, name = site.app.control, f"{site.queue}@0"
    assert control.ping([name], timeout=TIMEOUT) == [{name: {"ok": "pong"}}]
    assert "add" in control.inspect([name], timeout=TIMEOUT).registered()[name]

    control.add_consumer(f"{site.queue} extra", destination=[name])
    assert get(site.send("add", 1, 2, queue=f"{site.queue} extra")) == 3


def test_escaped_names_are_distinct() -> None:
    names = ["a b", "a-b", "a  b", "exec", "celery:exec", "a//b", "é" * 300, "é" * 301]
    assert len({job_type(name) for name in names}) == len(names)
    assert job_type("shop.tasks.send_mail") == "shop.tasks.send_mail"


def test_priority(idle: Site) -> None:
    assert [idle.job(idle.send("add", priority=p)).priority for p in (None, 0, 9)] == [9, 9, 0]

    options = {"reverse_priority": True, "lease": "10m", "visibility_timeout": 1}
    with Celery(broker=idle.broker, broker_transport_options=options) as app:
        job = idle.job(app.send_task("add", queue=idle.queue, priority=7))
    assert (job.priority, job.lease) == (7, timedelta(minutes=10))


def test_routing_never_drops_a_task(idle: Site) -> None:
    media = Exchange("media", "topic")
    idle.app.conf.task_queues = [Queue(idle.queue), Queue(f"{idle.queue}-video", media, "video.#")]
    assert idle.job(idle.send("add", exchange="media", routing_key="video.x")).queue == f"{idle.queue}-video"

    with pytest.raises(OperationalError, match="no queue"):
        idle.send("add", exchange="media", routing_key="audio.x")


def test_routing_uses_the_senders_settings(idle: Site) -> None:
    """Celery's current application is the newest one that the thread created, or an empty one."""
    media = Exchange(f"{idle.queue}-media", "topic")
    idle.app.conf.task_queues = [Queue(idle.queue), Queue(f"{idle.queue}-audio", media, "audio.#")]
    idle.app.conf.update(task_send_sent_event=True, event_exchange="events")

    with Celery(broker=f"orrery://127.0.0.1:{free_ports(1)[0]}") as other, ThreadPoolExecutor() as threads:
        other.conf.task_queues = [Queue("other", media, "#")]
        from_this_thread = idle.send("add", exchange=media.name, routing_key="audio.x")
        from_another_thread = threads.submit(idle.send, "add", exchange=media.name, routing_key="audio.x").result()

    for result in from_this_thread, from_another_thread:
        assert [job.queue for job in idle.client.jobs(correlation_id=result.id)] == [f"{idle.queue}-audio"]


def test_queue_length_and_purge(idle: Site) -> None:
    results = [idle.send("add"), idle.send("add"), idle.send("add", countdown=60)]
    with idle.app.connection() as connection:
        assert connection.default_channel.queue_declare(idle.queue, passive=True).message_count == 2

    assert idle.app.control.purge() == 3
    assert [idle.job(result).state for result in results] == ["cancelled"] * 3


def test_unreachable_broker_fails_a_health_check() -> None:
    with Celery(broker=f"orrery://127.0.0.1:{free_ports(1)[0]}") as app, pytest.raises(OperationalError):
        app.connection().ensure_connection(max_retries=0)


@pytest.mark.parametrize("switches", [0, 1, 2])
@pytest.mark.parametrize("paths", [("/shop", "", ""), ("", "", "/shop"), ("/shop", "/other", "/other")])
def test_token_and_namespace_outlast_an_outage(switches: int, paths: tuple[str, ...]) -> None:
    """After each failure, kombu switches to the next URL."""
    first, second, third = (f"127.0.0.1:{port}{path}" for port, path in zip(free_ports(3), paths))
    broker = f"orrery://:secret@{first};orrery://{second};orrery://{third}"

    with Celery(broker=broker) as app, app.connection() as connection:
        for _ in range(switches):
            connection.maybe_switch_next()
        arguments = connection.transport.arguments

    assert (arguments["token"], arguments["namespace"]) == ("secret", "shop")


@pytest.mark.parametrize("switches", [0, 1, 2])
def test_broker_password_outlasts_an_outage(switches: int) -> None:
    with Celery(broker="orrery://n1;orrery://n2", broker_password="secret") as app, app.connection() as connection:
        for _ in range(switches):
            connection.maybe_switch_next()

        assert connection.transport.arguments["token"] == "secret"


def test_token_must_be_the_password() -> None:
    with Celery(broker="orrerys://token@localhost") as app, pytest.raises(ImproperlyConfigured, match="colon"):
        app.send_task("add")


def test_new_worker_learns_the_revoked_tasks(idle: Site) -> None:
    first = idle.start_worker("threads")
    idle.app.control.revoke("revoked-early", reply=True, timeout=TIMEOUT)
    idle.start_worker("threads")
    first.terminate()
    assert first.wait(TIMEOUT) == 0

    assert idle.finished_job(idle.send("add", 1, 1, task_id="revoked-early")).state == "failed"


@pytest.mark.parametrize("serializer", ["json", "pickle", "yaml", "msgpack"])
def test_default_serializer(cluster: Cluster, tmp_path: Path, serializer: str) -> None:
    settings = {"task_serializer": serializer, "result_serializer": serializer, "accept_content": [serializer]}
    site = Site(cluster.addresses, tmp_path)
    site.app.conf.update(settings, control_exchange=site.queue)
    try:
        site.start_worker("threads", TEST_SETTINGS=json.dumps({**settings, "control_exchange": site.queue}))
        assert site.finished_job(site.send("add", 1, 2)).result == "3"

        name = f"{site.queue}@0"
        assert site.app.control.ping([name], timeout=TIMEOUT) == [{name: {"ok": "pong"}}]
    finally:
        site.close()


def control_reply(body: bytes, content_type: str = "application/json", **headers: Any) -> str:
    properties = {"body_encoding": "base64", "delivery_tag": "1", "delivery_info": {}}
    return json.dumps(
        {
            "body": base64.b64encode(body).decode(),
            "content-type": content_type,
            "content-encoding": "binary",
            "headers": headers,
            "properties": properties,
        }
    )


def test_worker_survives_any_reply(cluster: Cluster, idle: Site) -> None:
    class Exploit:
        def __reduce__(self) -> Any:
            return os.mkdir, (str(idle.directory / "unpickled"),)

    pickled = control_reply(pickle.dumps(Exploit()), "application/x-python-serialize")
    result: Any = [pickled, 7, "{", "[]", control_reply(b"{"), control_reply(b"7"), control_reply(b"{}", clock="x")]
    agent = Agent(cluster.addresses, queues=["unrelated"])

    @agent.handler("celery.control")
    async def reply(call: Any) -> Any:
        return result

    async def start_workers() -> None:
        nonlocal result
        serving = asyncio.create_task(agent.serve(signals=False))
        try:
            await asyncio.to_thread(eventually, lambda: agent.connected)
            await asyncio.to_thread(idle.start_worker, "threads")
            result = 7
            await asyncio.to_thread(idle.start_worker, "threads")
        finally:
            agent.drain()
            await serving

    asyncio.run(start_workers())
    assert idle.log().count("a reply is invalid: TypeError") == 1
    assert not (idle.directory / "unpickled").exists()
    assert get(idle.send("add", 1, 1)) == 2


def test_revoke_cancels_only_the_delayed_jobs_of_its_tasks(idle: Site) -> None:
    first, second, kept = (idle.send("add", 1, 1, countdown=3600) for _ in range(3))
    jobs = [idle.job(result).id for result in (first, second, kept)]
    jobs.append(idle.client.submit(orrery.Submission("native", delay=3600, correlation_id=first.id)).id)

    first.revoke()
    idle.app.control.revoke([second.id, first.id, ""])
    assert [idle.client.get(id).state for id in jobs] == ["cancelled", "cancelled", "scheduled", "scheduled"]


def test_failure_handler_is_not_a_task(idle: Site) -> None:
    job = idle.client.request("GET", f"/v1/jobs/{idle.job(idle.send('add')).id}")
    assert is_task_job(orrery.JobRecord(job))
    assert not is_task_job(orrery.JobRecord({**job, "failure_of": {"id": 1}}))


def test_ignored_options() -> None:
    assert not ignored_options(Celery(broker_transport_options={"lease": 60, "max_retries": 3}, set_as_current=False))

    queue = Queue("mail", queue_arguments={"x-message-ttl": 5}, consumer_arguments={"x-priority": 1}, max_length=0)
    assert ignored_options(Celery(task_queues=[queue], set_as_current=False)) == [
        f"{name} of the queue 'mail'" for name in ("x-message-ttl", "x-priority", "max_length")
    ]


def test_worker_warns_once_about_ignored_options(idle: Site) -> None:
    settings = {"broker_transport_options": {"visibility_timeout": 9, "lease": 60}, "task_queue_max_priority": 5}
    idle.start_worker("prefork", TEST_SETTINGS=json.dumps(settings))

    [warning] = [line for line in idle.log().splitlines() if "Orrery ignores" in line]
    assert f": broker_transport_options['visibility_timeout'], x-max-priority of the queue '{idle.queue}';" in warning


def test_task_that_outlives_its_cancellation_is_logged(idle: Site) -> None:
    idle.start_worker("threads")
    id = idle.job(idle.hold("hold", "stuck")).id
    idle.client.cancel(id)

    [warning] = eventually(lambda: [line for line in idle.log().splitlines() if "still running 5s" in line])
    assert f"after its cancellation: job {id} (hold)" in warning


def test_solo_pool_does_not_run_a_cancelled_job(idle: Site) -> None:
    idle.start_worker("solo")
    idle.hold("hold", "first")
    cancelled, last = idle.send("hold", "cancelled"), idle.send("add", 1, 1)
    idle.client.cancel(idle.job(cancelled).id)

    idle.release("first", "cancelled")
    assert get(last) == 2
    assert (idle.finished_job(cancelled).state, idle.events("cancelled")) == ("cancelled", [])


def test_growing_the_pool_adds_slots(idle: Site) -> None:
    idle.start_worker("prefork", "--prefetch-multiplier", "1")
    idle.app.control.pool_grow(1, destination=[f"{idle.queue}@0"], reply=True, timeout=TIMEOUT)
    for name in "first", "second", "third":
        idle.hold("hold", name)


def test_tls_and_minimal_roles(tmp_path: Path) -> None:
    with secure_node(tmp_path) as (address, cli):
        for role in "agent", "submitter":
            cli("identity", "grant", "shop", role)
        token, ca_file = cli("token", "create", "shop"), str(tmp_path / "ca.pem")
        site = Site([address], tmp_path, token=token, ca_file=ca_file, namespace="team")
        site.broker = site.app.conf.broker_url = address.replace("https://", f"orrerys://:{token}@") + "/team"
        site.app.conf.broker_transport_options = {"ca_file": ca_file}
        try:
            rejected = site.start_worker("threads", wait=False, ORRERY_CA_FILE=ca_file, TEST_BROKER=site.broker + "x")
            assert rejected.wait(TIMEOUT) == 1

            site.start_worker("prefork", ORRERY_CA_FILE=ca_file)
            assert get(site.send("service.tasks.sync")) == "service.tasks.sync"
            assert get(site.send("length", "x" * (2 << 20))) == 2 << 20
            assert token not in site.log()

            with pytest.raises(OperationalError, match="celery.control"):
                site.app.control.ping()
            job = site.client.run(orrery.Submission("celery.control", queue=site.queue), timeout=TIMEOUT)
            assert job.error and "only calls" in job.error.message

            cli("identity", "grant", "shop", "submitter", "--type", "celery.control")
            eventually(site.app.control.ping)  # the agent reconnects when its roles change

            cli("identity", "grant", "other", "submitter")
            own = site.job(result := site.send("add", countdown=3600))
            with orrery.Client(
                address, token=cli("token", "create", "other"), ca_file=ca_file, namespace="team"
            ) as other:
                foreign = other.submit(orrery.Submission("add", own.payload, delay=3600, correlation_id=result.id))
            with pytest.raises(OperationalError, match=f"the revoked task {result.id} may still run"):
                result.revoke()
            assert [site.client.get(job.id).state for job in (own, foreign)] == ["cancelled", "scheduled"]
        finally:
            site.close()
