"""The options that agents declare for their tasks."""

import json
import socket

from ..api import expect, until
from ..bench import Bench
from ..case import case
from .dashboard import render

OPTIONS = {"priority": 9, "ordering_key_from": "payload.order", "unique": True, "timeout": "5m"}


def declare(b: Bench, tasks: int, agent: str = "declaring") -> None:
    """Connects an agent that declares the tasks task0 and so on, but runs no jobs."""
    names = [f"task{i}" for i in range(tasks)]
    hello = {"protocol": 1, "id": agent, "slots": 1, "capabilities": [{"type": name} for name in names]}
    frame = json.dumps([{"hello": hello | {"declarations": dict.fromkeys(names, OPTIONS)}}]).encode()

    host, port = b.addresses[0].rsplit(":", 1)
    connection = b.cleanup.enter_context(socket.create_connection((host, int(port))))
    connection.sendall(
        f"GET /v1/agents/connect HTTP/1.1\r\nHost: {b.addresses[0]}\r\nAuthorization: Bearer {b.token}\r\n"
        "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
        "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: orrery.v1.json\r\n\r\n".encode()
    )
    expect(connection.recv(4096).split()[1], b"101")
    # One text frame, whose mask of zeros leaves the data unchanged.
    connection.sendall(b"\x81\xff" + len(frame).to_bytes(8) + bytes(4) + frame)
    expect(b"welcome" in connection.recv(4096), True)


@case("http/declare-tasks", 100)
def declare_tasks(b: Bench, n: int) -> None:
    with b.timed():
        for i in range(20):
            declare(b, n, f"a{i}")
        until(lambda: len(b.api.get(f"/types/task{n - 1}")["effective_options"]), 1)


@case("http/submit-to-declared-task", 500)
def submit(b: Bench, n: int) -> None:
    declare(b, 1)
    b.api.post("/types/task0/pause")
    with b.timed():
        ids = b.api.submit(b.job("task0", payload={"order": f"o{i}"}) for i in range(n))
    expect(b.api.get(f"/jobs/{ids[-1]}")["ordering_key"], f"o{n - 1}")


@case("cli/show-declared-options", 10, given=declare)
def show(b: Bench, n: int) -> None:
    with b.timed():
        expect(b.cli("type", "show", "task0").count("declared by the task"), len(OPTIONS))


@case("dashboard/declared-options", 10, given=declare)
def page(b: Bench, n: int) -> None:
    render(b, "types/task0", "declared by the task")
