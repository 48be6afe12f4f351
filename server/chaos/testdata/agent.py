"""The Python agent of the chaos suite. sdk_case_test.go describes the payload and the records."""

import asyncio
import collections
import contextlib
import ctypes
import functools
import multiprocessing
import os
import signal
import subprocess
import sys
import time
from itertools import repeat

INTERVAL = 0.05  # seconds between records


class Attempt:
    """Each behavior is a method. Most of them write records until the hold file is removed."""

    def __init__(self, records, hold, fence):
        self.records, self.hold, self.fence = records, hold, fence

    def record(self):
        with open(self.records, "a") as file:
            file.write(f"{self.fence} {os.getpid()} {time.time_ns() // 1000}\n")

    def has_records(self):
        return os.path.getsize(self.records) > 0

    def held(self):
        self.record()
        return os.path.exists(self.hold)

    def finish(self):
        for _ in range(10):
            self.record()
            time.sleep(INTERVAL)

    def sleep(self):
        while self.held():
            time.sleep(INTERVAL)

    def ignore_cancel(self):
        while os.path.exists(self.hold):
            with contextlib.suppress(BaseException):
                self.sleep()

    def busy_loop(self):
        while self.held():
            end = time.monotonic() + INTERVAL
            while time.monotonic() < end:
                pass

    def native(self):
        """Holds the GIL and executes no bytecode, so neither threads nor signal handlers can run."""
        libc = ctypes.PyDLL(None)  # unlike CDLL, PyDLL does not release the GIL
        fd = os.open(self.records, os.O_WRONLY | os.O_APPEND)
        micros = map((1000).__rfloordiv__, iter(time.time_ns, None))
        # Format the time in C, because Python checks for signals when it formats an integer.
        write = functools.partial(libc.dprintf, fd, f"{self.fence} {os.getpid()} %lld\n".encode())
        held = iter(functools.partial(libc.access, self.hold.encode(), os.F_OK), -1)
        sleeps = map(libc.usleep, repeat(int(INTERVAL * 1e6)))
        collections.deque(zip(held, map(write, map(ctypes.c_longlong, micros)), sleeps), maxlen=0)

    def pool(self):
        with multiprocessing.get_context("fork").Pool(2) as pool:
            pool.map(abs, range(2))  # leaving the block sends SIGTERM to the pool's processes
        with multiprocessing.get_context("fork").Pool(2) as pool:
            pool.map(Attempt.sleep, [self, self])

    def start_child(self, kind):
        subprocess.Popen([sys.executable, __file__, kind, self.records, self.hold, str(self.fence)])
        while not self.has_records():
            time.sleep(INTERVAL)

    def subprocess(self):
        self.start_child("child")
        self.sleep()

    def daemon(self):
        self.start_child("daemon")
        self.sleep()

    def exit(self):
        self.start_child("child")
        os._exit(3)

    def segfault(self):
        self.start_child("daemon")
        ctypes.string_at(0)


def prepare(job):
    attempt = Attempt(job.payload["records"], job.payload["hold"], job.fence)
    behavior = "finish" if job.payload["once"] and attempt.has_records() else job.payload["behavior"]
    return attempt, behavior.replace("-", "_")


def handle(job):
    attempt, behavior = prepare(job)
    getattr(attempt, behavior)()


async def handle_async(job):
    attempt, behavior = prepare(job)
    if behavior == "subprocess":
        attempt.start_child("child")
    elif behavior not in ("sleep", "ignore_cancel"):
        return getattr(attempt, behavior)()  # blocks the event loop
    while attempt.held():
        try:
            await asyncio.sleep(INTERVAL)
        except asyncio.CancelledError:
            if behavior != "ignore_cancel":
                raise


def run_child(kind, *arguments):
    for number in signal.SIGTERM, signal.SIGINT, signal.SIGHUP:
        signal.signal(number, signal.SIG_IGN)
    if kind == "daemon":
        os.setsid()
        if os.fork():
            return
    Attempt(*arguments).sleep()


def run_agent(runtime, addresses, token, id, queue, key_file):
    import orrery
    import saga

    agent = orrery.Agent(addresses, token=token or None, id=id, key_file=key_file, queues=[queue], slots=3, drain_timeout=1)
    agent.handler("misbehave")(handle_async if runtime == "python-async" else handle)
    agent.handler("order")(saga.async_order_with(handle_async) if runtime == "python-async" else saga.order_with(handle))
    agent.handler("undo")(saga.undo)
    agent.run()


if __name__ == "__main__":
    (run_child if sys.argv[1] in ("child", "daemon") else run_agent)(*sys.argv[1:])
