"""Runs Airflow's services, with a three-node cluster as their broker."""

import contextlib
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import httpx
import psutil
import pytest
from nodes import Cluster, free_ports

TIMEOUT = 300  # seconds

# Airflow fails a task that it cannot send. Its default limit is one second, which is shorter than an election.
SEND_TIMEOUT = 30  # seconds


def eventually(condition):
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(1)
    return value


def kill(processes):
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.kill()


class Airflow:
    def __init__(self, home, broker):
        self.home = home
        self.worker = None
        self.worker_name = ""
        self._processes = []
        port = free_ports(1)[0]
        self._api = httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=TIMEOUT, trust_env=False)

        database = os.environ["ORRERY_TEST_POSTGRES"].replace("postgres://", "postgresql+psycopg2://")
        settings = {
            "CORE__EXECUTOR": "CeleryExecutor",
            "CELERY__BROKER_URL": broker,
            "CELERY__OPERATION_TIMEOUT": str(SEND_TIMEOUT),
            # The remaining settings do not depend on the broker.
            "API__BASE_URL": f"http://127.0.0.1:{port}",
            "API__HOST": "127.0.0.1",
            "API__PORT": str(port),
            "CELERY__SYNC_PARALLELISM": "2",  # sends batches from forked processes, even on a small machine
            "CELERY__WORKER_CONCURRENCY": "2",
            "CORE__DAGS_ARE_PAUSED_AT_CREATION": "False",
            "CORE__LOAD_EXAMPLES": "False",
            "CORE__SIMPLE_AUTH_MANAGER_ALL_ADMINS": "True",
            "DATABASE__SQL_ALCHEMY_CONN": database,
            "SCHEDULER__TASK_INSTANCE_HEARTBEAT_TIMEOUT": "90",
            "WORKERS__EXECUTION_API_TIMEOUT": "60",
        }
        self._env = {
            **os.environ,
            **{f"AIRFLOW__{name}": value for name, value in settings.items()},
            "AIRFLOW_HOME": str(home),
            "C_FORCE_ROOT": "1",
            "ORRERY_ENQUEUE_TIMEOUT": f"{SEND_TIMEOUT}s",
        }

    def start(self):
        for directory in "config", "dags":
            shutil.copytree(Path(__file__).with_name(directory), self.home / directory)
        self.cli("db", "migrate")
        self.cli("dags", "reserialize")

        self._spawn("api", "api-server")
        self._spawn("scheduler", "scheduler", "--skip-serve-logs")
        self.start_worker()
        self._api.headers["Authorization"] = f"Bearer {eventually(self._token)}"

    def _token(self):
        with contextlib.suppress(httpx.ConnectError):
            return self._api.get("/auth/token").raise_for_status().json()["access_token"]

    def _command(self, arguments):
        return [Path(sys.executable).with_name("airflow"), *arguments]

    def _spawn(self, name, *arguments):
        with open(self.home / f"{name}.log", "ab") as log:
            process = psutil.Popen(self._command(arguments), env=self._env, stdout=log, stderr=log)
        self._processes.append(process)
        return process

    def cli(self, *arguments):
        return subprocess.check_output(self._command(arguments), env=self._env, text=True, timeout=TIMEOUT)

    def log(self, name):
        return (self.home / f"{name}.log").read_text()

    def start_worker(self):
        """With a hostname, Airflow first sends a control command to check that no worker has the same one."""
        name = self.worker_name = f"worker{len(self._processes)}"
        self.worker = self._spawn(name, "celery", "worker", "--skip-serve-logs", "--celery-hostname", "main")
        eventually(lambda: "celery@main ready" in self.log(name) or self.worker.poll() is not None)
        assert self.worker.poll() is None, self.log(name)

    def trigger(self, dag, name):
        body = {"dag_run_id": name, "logical_date": None}
        self._api.post(f"/api/v2/dags/{dag}/dagRuns", json=body).raise_for_status()
        return Run(self._api, f"/api/v2/dags/{dag}/dagRuns/{name}", self.home / name)

    def close(self):
        for process in self._processes:
            if process.poll() is None:
                kill([process, *process.children(recursive=True)])
                process.wait()
        self._api.close()


class Run:
    def __init__(self, api, path, stem):
        self._api = api
        self._path = path
        self._stem = stem

    def _get(self, suffix=""):
        return self._api.get(self._path + suffix).raise_for_status().json()

    def events(self):
        path = self._stem.with_suffix(".events")
        return path.read_text().split() if path.exists() else []

    def release(self):
        self._stem.with_suffix(".release").touch()

    def wait(self):
        """Returns the run's final state."""
        eventually(lambda: self._get()["state"] in ("success", "failed"))
        return self._get()["state"]

    def tries(self):
        """Returns the sorted task names, each with its number of tries."""
        instances = self._get("/taskInstances")["task_instances"]
        return sorted((instance["task_id"], instance["try_number"]) for instance in instances)


@pytest.fixture(scope="session")
def cluster():
    with contextlib.closing(Cluster(3)) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def airflow(cluster, tmp_path_factory):
    broker = ";".join(address.replace("http", "orrery", 1) for address in cluster.addresses)
    with contextlib.closing(Airflow(tmp_path_factory.mktemp("airflow"), broker)) as airflow:
        try:
            airflow.start()
            yield airflow
        finally:
            for log in airflow.home.glob("*.log"):  # pytest shows this if a test has failed
                print(log.name, log.read_text()[-10_000:], sep="\n")
