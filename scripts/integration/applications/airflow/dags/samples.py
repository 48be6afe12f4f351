"""The DAGs that test_airflow.py runs. Each run's tasks record their progress in a file named after the run."""

import os
import time
from datetime import timedelta
from pathlib import Path

from airflow.sdk import dag, get_current_context, task

RETRY_ONCE = {"retries": 1, "retry_delay": timedelta(seconds=1)}


def run_file(suffix):
    return Path(os.environ["AIRFLOW_HOME"], f"{get_current_context()['run_id']}.{suffix}")


def record(event):
    with run_file("events").open("a") as events:
        print(event, file=events)


@task
def numbers():
    return [1, 2, 3, 4]


@task
def square(number):
    record(f"square{number}")
    return number * number


@task
def total(squares):
    record(f"total{sum(squares)}")


@task.bash
def shell():
    return f"echo shell >> {run_file('events')}"


@task(**RETRY_ONCE)
def fail_once():
    try_number = get_current_context()["ti"].try_number
    record(f"try{try_number}")
    if try_number == 1:
        raise RuntimeError("the first try fails")


@task(**RETRY_ONCE)
def fail_always():
    raise RuntimeError("every try fails")


@task(**RETRY_ONCE)
def hold():
    record("start")
    while not run_file("release").exists():
        time.sleep(0.5)
    record("end")


@dag
def pipeline():
    total(square.expand(number=numbers())) >> shell()


@dag
def failing():
    fail_once() >> fail_always()


@dag
def held():
    hold() >> shell()


pipeline()
failing()
held()
