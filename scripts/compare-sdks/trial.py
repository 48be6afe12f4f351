"""Measures one system once, with a new server, worker and producer."""

import os
import select
import socket
import subprocess
import sys
import tempfile
import time
from argparse import Namespace
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

import psutil

from systems import System

TIMEOUT = 600  # seconds for one step
RECORD_SIZE = 9  # bytes that a handler appends to the execution log


class Trial:
    def __init__(self, system: System, work: Path, options: Namespace) -> None:
        self.system, self.work, self.options = system, work, options
        self.jobs = system.jobs(options)
        self.data = Path(tempfile.mkdtemp(dir=work))
        self.executions = self.data / "executions"
        self.executions.touch()
        self.enqueued = 0
        self.processes: dict[str, subprocess.Popen[str]] = {}
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.port = listener.getsockname()[1]
        self.server = system.server(self.port, self.data)

    def run(self) -> dict[str, float]:
        figures: dict[str, float] = {}
        with ExitStack() as stack:
            stack.callback(kill, self.start("server", self.server.command))
            self.wait(self.server.ready)
            program = [self.system.language, self.system.program]
            stack.callback(kill, self.start("worker", [*program, "work"]))
            stack.callback(kill, self.start("producer", [*program, "produce"]))
            self.warm_up()
            for name, measure in MEASUREMENTS.items():
                if name in self.options.measure:
                    figures |= measure(self)
        if sorted(map(int, self.executions.read_text().split())) != list(range(self.enqueued)):
            self.fail("a job was lost or ran twice")
        return figures

    def warm_up(self) -> None:
        """Fills every slot at the same time, which starts all worker processes, and then runs untimed jobs."""
        self.enqueue(self.system.concurrency(self.options), callers=1)
        self.wait_for_jobs()
        self.enqueue(self.jobs // 10, self.options.callers)
        self.wait_for_jobs()

    def drain(self) -> dict[str, float]:
        self.command("pause")
        self.enqueue(self.jobs, callers=64)
        before = {role: cpu_time(self.processes[role]) for role in ("worker", "server")}
        started = time.perf_counter()
        self.command("resume")
        self.wait_for_jobs()
        figures = {"Draining a backlog, jobs/s": self.jobs / (time.perf_counter() - started)}
        for role, seconds in before.items():
            used = cpu_time(self.processes[role]) - seconds
            figures[f"{role.title()} CPU time while draining, µs/job (lower is better)"] = used / self.jobs * 1e6
        return figures

    def end_to_end(self) -> dict[str, float]:
        jobs, started = max(1, self.jobs // 2), time.perf_counter()
        self.enqueue(jobs, self.options.callers)
        self.wait_for_jobs()
        return {"End to end, jobs/s": jobs / (time.perf_counter() - started)}

    def sequential_enqueue(self) -> dict[str, float]:
        self.command("pause")
        jobs, started = max(1, self.jobs // 10), time.perf_counter()
        self.enqueue(jobs, callers=1)
        elapsed = time.perf_counter() - started
        self.command("resume")
        self.wait_for_jobs()
        return {"Enqueuing one job at a time, jobs/s": jobs / elapsed}

    def start(self, role: str, command: list[str]) -> subprocess.Popen[str]:
        env = os.environ | {
            "ORRERY_ADDR": f"http://127.0.0.1:{self.port}",
            "BENCH_PORT": str(self.port),
            "BENCH_SYSTEM": self.system.name,
            "BENCH_CONCURRENCY": str(self.system.concurrency(self.options)),
            "BENCH_EXECUTIONS": str(self.executions),
        }
        with open(self.data / "output", "a") as log:
            stdout = subprocess.PIPE if role == "producer" else log
            self.processes[role] = subprocess.Popen(
                command, cwd=self.work, env=env, text=True, stdin=subprocess.PIPE, stdout=stdout, stderr=log
            )
        return self.processes[role]

    def enqueue(self, jobs: int, callers: int) -> None:
        self.command(f"enqueue {self.enqueued} {jobs} {callers}")
        self.enqueued += jobs

    def command(self, line: str) -> None:
        producer = self.processes["producer"]
        print(line, file=producer.stdin, flush=True)
        if not select.select([producer.stdout], [], [], TIMEOUT)[0] or producer.stdout.readline() != "done\n":
            self.fail(f"the producer did not finish the command {line!r}")

    def wait_for_jobs(self) -> None:
        # Poll the file first, so that polling puts no load on the server.
        self.wait(lambda: self.executions.stat().st_size >= self.enqueued * RECORD_SIZE)
        self.wait(lambda: self.server.recorded(self.enqueued))

    def wait(self, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            for role, process in self.processes.items():
                if process.poll() is not None:
                    self.fail(f"the {role} exited with status {process.returncode}")
            if time.monotonic() > deadline:
                self.fail(f"timed out after {TIMEOUT} seconds")
            time.sleep(0.005)

    def fail(self, problem: str) -> None:
        sys.exit(f"{(self.data / 'output').read_text()[-4000:]}\n{self.system.name}: {problem}")


MEASUREMENTS = {"drain": Trial.drain, "end-to-end": Trial.end_to_end, "enqueue": Trial.sequential_enqueue}


def process_tree(process: subprocess.Popen[str]) -> list[psutil.Process]:
    if process.poll() is not None:
        return []
    root = psutil.Process(process.pid)
    return [root, *root.children(recursive=True)]


def cpu_time(process: subprocess.Popen[str]) -> float:
    """Returns the user and system time of a process and its descendants, in seconds."""
    seconds = 0.0
    for member in process_tree(process):
        with suppress(psutil.NoSuchProcess):
            times = member.cpu_times()
            seconds += times.user + times.system + times.children_user + times.children_system
    return seconds


def kill(process: subprocess.Popen[str]) -> None:
    for member in process_tree(process):
        with suppress(psutil.NoSuchProcess):
            member.kill()
    process.wait()
