#!/usr/bin/env python3
"""Measures backups, restores, joins and searches while one database grows.

Prints a Markdown row for each result. All nodes run on this Linux machine, which should
be otherwise idle. /var/tmp needs space for 3.5 times the largest size.
"""

import argparse
import hashlib
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

REALISTIC = ["bench", "e2e", "--realistic", "--keep", "--json"]
BYTES_PER_JOB = 1400
TIMEOUT_SECONDS = 3600

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("binary", type=os.path.abspath)
parser.add_argument("--sizes", type=float, nargs="+", default=[1, 3, 10], metavar="GB")
parser.add_argument(
    "--data",
    type=Path,
    help="a single node's data directory to grow and keep; use an expendable one, "
    "because an interrupted run can leave it without a quorum",
)
parser.add_argument(
    "--missed",
    type=int,
    default=180_000,
    help="jobs that a stopped follower misses, at the first size only; 0 skips this",
)
options = parser.parse_args()
environment = {k: v for k, v in os.environ.items() if not k.startswith("ORRERY_")}


@contextmanager
def running(*args: object, log: Path) -> Iterator["subprocess.Popen[bytes]"]:
    """Runs an orrery command, and interrupts it at the end of the block."""
    argv = [options.binary, *map(str, args)]
    with log.open("w") as stderr, log.with_suffix(".out").open("w") as stdout:
        process = subprocess.Popen(argv, stdout=stdout, stderr=stderr, env=environment)
    try:
        yield process
    except Exception:
        print(*argv, "\n", log.read_text()[-2000:], file=sys.stderr)
        raise
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()


def timed(action: Callable[[], object]) -> float:
    start = time.monotonic()
    action()
    return time.monotonic() - start


def plain_copy(source: Path, target: Path) -> None:
    digest = hashlib.sha256()
    with source.open("rb") as reader, target.open("wb") as writer:
        while block := reader.read(1 << 20):
            digest.update(block)
            writer.write(block)
        writer.flush()
        os.fsync(writer.fileno())


class Node:
    def __init__(self, data: Path, work: Path, port: int, *flags: object) -> None:
        self.data = data
        self.log = work / f"{port}.log"
        self.http = f"127.0.0.1:{port}"
        self.cluster = f"127.0.0.1:{port + 10}"
        self.args = ["server", "--data", data, "--http", self.http, *flags]
        self.args += ["--cluster", self.cluster, "--backup-every", "off"]
        self.lifetime = ExitStack()

    def start(self) -> None:
        """Starts the node and waits until it is ready."""
        self.process = self.lifetime.enter_context(running(*self.args, log=self.log))
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            try:
                self.get("/readyz")
                return
            except OSError:
                time.sleep(0.2)
        raise RuntimeError("the node did not become ready")

    def get(self, path: str) -> bytes:
        with urllib.request.urlopen(f"http://{self.http}{path}", timeout=10) as reply:
            return bytes(reply.read())

    def id(self) -> str:
        return str(json.loads(self.get("/v1/cluster"))["node"])

    def database(self) -> Path:
        return next(self.data.glob("db/gen-*/state.db"))

    def take_peak_rss(self) -> int:
        """Returns the peak in MiB since the previous call."""
        proc = Path(f"/proc/{self.process.pid}")
        kib = int((proc / "status").read_text().split("VmHWM:")[1].split()[0])
        (proc / "clear_refs").write_text("5")
        return kib >> 10


class Benchmark:
    def __init__(self, work: Path) -> None:
        self.work = work
        self.port = random.randrange(10000, 19000)
        self.flags = ["--cluster-key-file", work / "key"]
        self.run("cluster", "key", "--out", work / "key")
        data = options.data or work / "leader"
        self.leader = Node(data, work, self.port, *self.flags, "--bootstrap-expect", 1)
        environment.update(ORRERY_ADDR=self.leader.http, TMPDIR=str(work))

    def run(self, *args: object) -> int:
        """Runs an orrery command to its end, and returns its peak RSS in MiB."""
        with running(*args, log=self.work / "command.log") as process:
            _, status, usage = os.wait4(process.pid, 0)
            if status != 0:
                raise RuntimeError("the command failed")
        return usage.ru_maxrss >> 10

    def under_load(self, action: Callable[[], object]) -> tuple[float, str]:
        """Times an action at 200 jobs per second, and describes the submissions."""
        flags = "--rate 200 --batch 1 --connections 16 --duration 24h".split()
        with running(*REALISTIC, *flags, log=self.work / "load.log"):
            time.sleep(2)
            self.leader.take_peak_rss()
            seconds = timed(action)
        report = json.loads((self.work / "load.out").read_text())
        p99 = next(x["p99_ms"] for x in report["latency"] if x["name"] == "request")
        return seconds, f"{p99:.0f} ms, {report['throttled']}"

    @contextmanager
    def follower(self, number: int) -> Iterator[Node]:
        """Provides a node for the caller to start, and then removes it."""
        flags = [*self.flags, "--join", self.leader.cluster]
        node = Node(self.work / str(number), self.work, self.port + number, *flags)
        with node.lifetime:
            yield node
            self.run("cluster", "remove", node.id(), "--yes")
        shutil.rmtree(node.data)

    def row(self, name: str, seconds: float, load: str = "", rss: object = "") -> None:
        took = f"{seconds:.1f} s ({seconds / self.baseline:.1f}×)" if seconds else ""
        print(f"| {self.size:.1f} GB | {name} | {took} | {load} | {rss} |", flush=True)

    def grow(self, size: float) -> None:
        while (missing := size - self.leader.database().stat().st_size) > size / 20:
            self.run(*REALISTIC, "--jobs", int(missing / BYTES_PER_JOB) + 1)
        self.size = self.leader.database().stat().st_size / 1e9

    def measure(self, missed: int) -> None:
        leader, copy, restored = self.leader, self.work / "copy", self.work / "restored"
        _, load = self.under_load(lambda: time.sleep(10))
        self.row("The load alone", 0, load, leader.take_peak_rss())

        self.baseline = timed(lambda: plain_copy(leader.database(), copy))
        self.row("Plain copy, hash and sync", self.baseline)
        copy.unlink()

        seconds = timed(lambda: self.run("job", "ls", "--text", "no-job-has-this-text"))
        self.row("`job ls --text` with no match", seconds, rss=leader.take_peak_rss())

        seconds, load = self.under_load(lambda: self.run("backup", copy))
        self.row("`orrery backup`", seconds, load, leader.take_peak_rss())

        start = time.monotonic()
        flags = ["--data", restored, "--from-backup", copy, "--yes"]
        rss = self.run("cluster", "recover", *flags)
        self.row("Restore with `cluster recover`", time.monotonic() - start, rss=rss)
        copy.unlink()
        shutil.rmtree(restored)
        os.sync()

        with self.follower(1) as node:
            seconds, load = self.under_load(node.start)
            rss = max(leader.take_peak_rss(), node.take_peak_rss())
            self.row("A new node becomes ready", seconds, load, rss)
            if missed:
                self.measure_catch_up(missed)

    def measure_catch_up(self, missed: int) -> None:
        with self.follower(2) as node:
            node.start()
            node.lifetime.close()
            self.run(*REALISTIC, "--batch", 1, "--connections", 2, "--jobs", missed)
            kept = sum(
                f.stat().st_size for f in self.leader.data.glob("raft/retained/*")
            )
            database = node.database()
            seconds, load = self.under_load(node.start)
            source = "the log" if node.database() == database else "a full copy"
            name = f"Catching up on {missed:,} jobs from {source}"
            rss = max(self.leader.take_peak_rss(), node.take_peak_rss())
            self.row(f"{name} ({kept >> 20} MiB retained)", seconds, load, rss)


def main() -> None:
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory(prefix="orrery-bench.", dir="/var/tmp") as work:
        benchmark = Benchmark(Path(work))
        with benchmark.leader.lifetime:
            benchmark.leader.start()
            benchmark.run("settings", "set", "retention_size=off")
            print(
                "| Database | Operation | Time (× plain copy) "
                "| Submission p99, 429s | Peak RSS (MiB) |\n|---|---|---|---|---|"
            )
            for i, gigabytes in enumerate(sorted(options.sizes)):
                benchmark.grow(gigabytes * 1e9)
                benchmark.measure(options.missed if i == 0 else 0)


main()
