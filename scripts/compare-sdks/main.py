"""Runs the comparisons and prints the results. Start it with scripts/compare-sdks.sh."""

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections import defaultdict
from importlib.metadata import version
from pathlib import Path
from statistics import median

from systems import SYSTEMS, System
from trial import MEASUREMENTS, Trial

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]

# The value from each round, by figure and then by system.
Results = dict[str, dict[str, list[float]]]


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"must be at least 1, not {text}")
    return int(text)


def add_list(parser: argparse.ArgumentParser, flag: str, known: list[str]) -> None:
    def parse(text: str) -> list[str]:
        for name in text.split(","):
            if name not in known:
                raise argparse.ArgumentTypeError(f"unknown name {name}; choose from {', '.join(known)}")
        return text.split(",")

    parser.add_argument(flag, type=parse, default=",".join(known), metavar="A,B", help="run only these")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("compare-sdks.sh", formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("language", nargs="?", choices=["python", "node", "all"], default="all", help="SDK to measure")
    add("--jobs", type=positive, help="jobs in the backlog, instead of 2,500 for Python and 10,000 for Node.js")
    add("--rounds", type=positive, default=3, help="measurements of each system")
    add("--processes", type=positive, default=16, help="concurrency of handlers that run in worker processes")
    add("--concurrency", type=positive, default=100, help="concurrency of in-process handlers")
    add("--callers", type=positive, default=16, help="concurrent callers in the end-to-end producer")
    add("--dir", default="/var/tmp", help="data directory, which must be on a real disk")
    add_list(parser, "--only", [system.name for system in SYSTEMS])
    add_list(parser, "--measure", list(MEASUREMENTS))
    options = parser.parse_args()
    options.systems = [s for s in SYSTEMS if s.name in options.only and options.language in (s.language, "all")]
    if not options.systems:
        parser.error(f"--only lists no {options.language} system")
    if not os.path.isdir(options.dir):
        parser.error(f"{options.dir} is not a directory")
    if sys.platform == "linux" and output("stat", "-f", "-c", "%T", options.dir) in ("tmpfs", "ramfs"):
        parser.error(f"{options.dir} is a RAM disk, where fsync does no I/O; choose another --dir")
    return options


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True).strip()


def build(work: Path, systems: list[System]) -> None:
    """Copies the benchmark's programs to `work`, and builds the server and the Node.js SDK."""
    shutil.copytree(HERE, work, dirs_exist_ok=True)
    if not os.environ.get("ORRERY_BINARY"):
        os.environ.update(ORRERY_BINARY=str(work / "orrery-server"), CGO_ENABLED="0")
        subprocess.check_call(["go", "build", "-trimpath", "-o", work / "orrery-server", "."], cwd=ROOT)
    os.environ["ORRERY_BINARY"] = os.path.abspath(os.environ["ORRERY_BINARY"])
    sdk, modules = ROOT / "sdk/node", work / "node_modules"
    modules.mkdir()
    (modules / "orrery").symlink_to(sdk)
    (modules / "bullmq").symlink_to(Path(sys.prefix, "node_modules/bullmq"))
    if any(system.language == "node" for system in systems):
        if not (sdk / "node_modules").exists():
            subprocess.check_call(["npm", "ci", "--silent", "--ignore-scripts", "--no-audit"], cwd=sdk)
        subprocess.check_call(["npm", "run", "--silent", "build"], cwd=sdk)


def print_settings(work: Path, options: argparse.Namespace) -> None:
    bullmq = json.loads((work / "node_modules/bullmq/package.json").read_text())["version"]
    redis = output("redis-server", "--version").split()[2].removeprefix("v=")
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}, rounds: {options.rounds}")
    print(f"{output('python', '--version')}, Celery {version('celery')}, hiredis {version('hiredis')}")
    print(f"Node.js {output('node', '--version')}, BullMQ {bullmq}")
    print("Orrery: one node with default settings; calls fsync before it acknowledges a job or a result")
    print(f"Redis {redis}: default settings; no append-only file, so a crash loses the writes since the last snapshot")
    print(f"Payloads: 200 random bytes. End-to-end producer: {options.callers} concurrent callers.\n")
    for s in options.systems:
        print(f"  {s.name:18} {s.jobs(options):,} jobs, concurrency {s.concurrency(options)}, {s.description}")
    sys.stdout.flush()


def summarize(values: list[float], spec: str) -> str:
    return f"{median(values):>7{spec}} ({min(values):{spec}} to {max(values):{spec}})"


def print_results(results: Results, systems: list[System]) -> None:
    print("\nMedians and ranges. Each ratio compares two measurements from the same round.")
    for figure, values in results.items():
        print(f"\n{figure}")
        for system in systems:
            line = f"  {system.name:18} {summarize(values[system.name], ',.0f'):28}"
            if system.compared_with in values and all(values[system.name]):
                ratios = [ours / theirs for ours, theirs in zip(values[system.compared_with], values[system.name])]
                line += f" Orrery / this:{summarize(ratios, '.2f')}"
            print(line.rstrip())


def main() -> None:
    options = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    results: Results = defaultdict(lambda: defaultdict(list))
    with tempfile.TemporaryDirectory(prefix="orrery-compare-sdks.", dir=options.dir) as directory:
        work = Path(directory)
        build(work, options.systems)
        print_settings(work, options)
        for n in range(options.rounds):
            for system in reversed(options.systems) if n % 2 else options.systems:
                print(f"round {n + 1}: {system.name}", file=sys.stderr)
                for figure, value in Trial(system, work, options).run().items():
                    results[figure][system.name].append(value)
    print_results(results, options.systems)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
