"""Runs the shop under gunicorn, with a real node and worker."""

import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import httpx
import orrery
import pytest

TIMEOUT = 120
GUNICORN_FLAGS = ["--preload", "--workers=3", "--no-control-socket"]


@contextmanager
def python(*arguments: str, pass_fds: tuple[int, ...] = ()) -> Iterator[None]:
    with subprocess.Popen([sys.executable, *arguments], pass_fds=pass_fds) as process:
        try:
            yield
        finally:
            process.terminate()


@pytest.fixture
def shop(orrery_node: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[httpx.Client]:
    monkeypatch.chdir(Path(__file__).parent)
    monkeypatch.setenv("SHOP_DATABASE", str(tmp_path / "shop.sqlite3"))
    subprocess.run([sys.executable, "manage.py", "migrate"], check=True)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        fd, port = listener.fileno(), listener.getsockname()[1]
        with (
            python("manage.py", "orrery_worker"),
            python("-m", "gunicorn", "shop.wsgi", *GUNICORN_FLAGS, f"--bind=fd://{fd}", pass_fds=(fd,)),
            httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=TIMEOUT, trust_env=False) as client,
        ):
            yield client


def test_each_committed_order_gets_one_receipt(shop: httpx.Client, orrery_client: orrery.Client) -> None:
    def order(total: int) -> httpx.Response:
        return shop.post("/orders", data={"email": "ada@example.com", "total": total})

    with ThreadPoolExecutor(6) as pool:
        responses = list(pool.map(order, [25, 5000] * 15))
    assert [response.status_code for response in responses] == [201, 402] * 15

    jobs = [orrery_client.wait(job.id, timeout=TIMEOUT) for job in orrery_client.jobs()]
    assert [job.state for job in jobs] == ["completed"] * 15
    for response in responses[::2]:
        assert shop.get(f"/orders/{response.json()['id']}").json() == {"receipt": "ada@example.com paid $25.00"}
