"""Stands in for CUDA, so that the example runs without a GPU."""

import json
import os
import time


def compute(owner: str, seconds: float) -> None:
    """Keeps the GPUs in CUDA_VISIBLE_DEVICES busy, and records that in the file GPU_USAGE_LOG, if it is set."""
    start = time.time()
    time.sleep(seconds)
    if path := os.environ.get("GPU_USAGE_LOG"):
        devices = [f"{os.environ['MACHINE']}/{gpu}" for gpu in os.environ["CUDA_VISIBLE_DEVICES"].split(",")]
        with open(path, "a") as log:
            log.write(json.dumps({"owner": owner, "devices": devices, "start": start, "end": time.time()}) + "\n")
