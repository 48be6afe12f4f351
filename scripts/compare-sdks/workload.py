"""The handler and the producer loop that both Python systems use. workload.mjs is the Node.js version."""

import os
import secrets
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

CONCURRENCY = int(os.environ["BENCH_CONCURRENCY"])

executions = os.open(os.environ["BENCH_EXECUTIONS"], os.O_WRONLY | os.O_APPEND)


def handle(data: str) -> int:
    """Appends the job's number to the execution log, and returns a small result."""
    number = data[:8]
    size = os.write(executions, f"{number}\n".encode())
    # The first jobs wait for each other, which proves that the worker has the stated concurrency.
    while int(number) < CONCURRENCY and os.fstat(executions).st_size < CONCURRENCY * size:
        time.sleep(0.02)
    return len(data)


def produce(enqueue: Callable[[str], object], set_paused: Callable[[bool], object]) -> None:
    """Runs the commands "pause", "resume" and "enqueue FIRST COUNT CALLERS" from standard input."""

    def caller(numbers: range) -> None:
        for number in numbers:
            enqueue(f"{number:08}{secrets.token_urlsafe(144)}")  # 200 bytes

    threads = ThreadPoolExecutor(1024)
    for line in sys.stdin:
        command, *arguments = line.split()
        if command == "enqueue":
            first, count, callers = map(int, arguments)
            list(threads.map(caller, (range(first + i, first + count, callers) for i in range(callers))))
        else:
            set_paused(command == "pause")
        print("done", flush=True)
