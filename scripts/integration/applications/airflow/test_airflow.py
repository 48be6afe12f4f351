"""Runs DAGs through failures of tasks, workers and the leader. The tests share one Airflow."""

import signal

import orrery
import psutil
from conftest import TIMEOUT, eventually, kill

PIPELINE_EVENTS = ["shell", "square1", "square2", "square3", "square4", "total30"]


def start_held_run(airflow, cluster, name):
    """Returns the run, and the job of its running task."""
    run = airflow.trigger("held", name)
    eventually(run.events)
    with orrery.Client(cluster.addresses) as client:
        return run, max(client.jobs(consistency="linearizable"), key=lambda job: job.id)


def wait_for_attempts(cluster, job):
    """Returns the attempts of a task's only job. Airflow ignores a second delivery, so its own records hide one."""
    with orrery.Client(cluster.addresses) as client:
        attempts = client.wait(job.id, timeout=TIMEOUT).attempts
        assert [other.id for other in client.jobs(correlation_id=job.correlation_id)] == [job.id]
    return attempts


def outcomes(attempts):
    return [attempt.outcome for attempt in attempts]


def is_leader(address):
    with orrery.Client(address) as client:
        status = client.request("GET", "/v1/cluster")
    return status["node"] == status.get("leader")


def is_agent(process):
    try:
        return "orrery._celery.agent" in " ".join(process.cmdline())
    except psutil.NoSuchProcess:  # a task's process exited after it was listed
        return False


def test_pipeline(airflow, cluster):
    run = airflow.trigger("pipeline", "ordinary")

    assert run.wait() == "success"
    assert sorted(run.events()) == PIPELINE_EVENTS
    with orrery.Client(cluster.addresses) as client:
        jobs = [client.wait(job.id, timeout=TIMEOUT) for job in client.jobs()]
    assert [(job.type, job.state) for job in jobs] == [("execute_workload", "completed")] * 7


def test_default_transport_options_cause_no_warning(airflow):
    assert "Orrery ignores" not in airflow.log(airflow.worker_name)


def test_failing_tasks_are_retried(airflow):
    run = airflow.trigger("failing", "failing")

    assert run.wait() == "failed"
    assert run.events() == ["try1", "try2"]
    assert run.tries() == [("fail_always", 2), ("fail_once", 2)]


def test_stopping_worker_finishes_its_task(airflow, cluster):
    run, job = start_held_run(airflow, cluster, "stopped")

    airflow.worker.send_signal(signal.SIGTERM)
    eventually(lambda: "Warm shutdown" in airflow.log(airflow.worker_name))
    run.release()
    assert airflow.worker.wait(TIMEOUT) == 0
    assert run.events() == ["start", "end"]

    airflow.start_worker()
    assert run.wait() == "success"
    assert run.events() == ["start", "end", "shell"]
    assert run.tries() == [("hold", 1), ("shell", 1)]
    assert outcomes(wait_for_attempts(cluster, job)) == ["completed"]


def test_task_of_killed_worker_is_retried(airflow, cluster):
    run, job = start_held_run(airflow, cluster, "killed")

    children = [child for child in airflow.worker.children(recursive=True) if not is_agent(child)]
    kill([airflow.worker, *children])
    airflow.worker.wait(TIMEOUT)
    run.release()
    airflow.start_worker()

    # Orrery redelivers the job, but Airflow ignores it because the first try still counts as running.
    attempts = wait_for_attempts(cluster, job)
    assert outcomes(attempts) == ["failed", "completed"]
    assert attempts[0].error.kind == "WorkerLostError"

    # After the heartbeat timeout, Airflow sends the second try as a new job.
    assert run.wait() == "success"
    assert run.events() == ["start", "start", "end", "shell"]
    assert run.tries() == [("hold", 2), ("shell", 1)]


def test_tasks_run_once_through_a_leader_kill(airflow, cluster):
    held, job = start_held_run(airflow, cluster, "running")
    leader = cluster.addresses.index(eventually(lambda: next(filter(is_leader, cluster.addresses), None)))
    follower = (leader + 1) % len(cluster.addresses)
    sending = airflow.home / "sending"
    sending.unlink()

    # Without the follower, the election cannot finish before Airflow sends a task.
    cluster.kill(leader)
    cluster.kill(follower)
    pipeline = airflow.trigger("pipeline", "starting")
    eventually(sending.exists)
    cluster.start(follower)
    assert pipeline.wait() == "success"
    held.release()

    assert held.wait() == "success"
    assert held.events() == ["start", "end", "shell"]
    assert held.tries() == [("hold", 1), ("shell", 1)]
    assert outcomes(wait_for_attempts(cluster, job)) == ["completed"]
    assert sorted(pipeline.events()) == PIPELINE_EVENTS


def test_control_commands(airflow):
    # Celery waits only a second for replies, which a busy machine can miss.
    eventually(lambda: "celery@main" in airflow.cli("celery", "list-workers"))

    airflow.cli("celery", "shutdown-all-workers", "--yes")
    assert airflow.worker.wait(TIMEOUT) == 0
