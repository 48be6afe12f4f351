"""The Python version of app.go. Running this file starts the web client."""

import asyncio
import itertools
import json
import os
import random
import socket
import threading
import time
from urllib.parse import urlsplit

import orrery

app = orrery.App()


@app.task(name="work", queue="python")
async def work(key: str, seconds: float) -> None:
    with socket.create_connection(("ledger", 8443)) as ledger:
        ledger.sendall(f"{key}\n".encode())
        await asyncio.sleep(seconds)
        ledger.sendall(b"done\n")


def enqueue_forever(address: str) -> None:
    client = orrery.Client(address)
    for n in itertools.count():
        key = f"python-{urlsplit(address).hostname}-{n}"
        record = {"key": key, "start": time.time()}
        payload = {"key": key, "seconds": 20 if n % 15 == 0 else 0.2}
        try:
            record["job"] = str(client.submit(orrery.Submission("work", payload=payload, queue="python")).id)
        except orrery.Error as error:
            record |= {"code": error.code or "other", "message": str(error)}
        os.write(1, json.dumps(record | {"end": time.time()}).encode() + b"\n")
        time.sleep(random.uniform(0.5, 1.5))


if __name__ == "__main__":
    for route in os.environ["ROUTES"].split():
        threading.Thread(target=enqueue_forever, args=(route,)).start()
    threading.Event().wait()
