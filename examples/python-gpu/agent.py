"""Inference on a GPU: an agent that streams the answer of a model, token by token.

PYTHONPATH=../../sdk/python python3 agent.py     (or pip install ../../sdk/python)

load_model is where a real model goes. README.md shows what callers see."""

from __future__ import annotations

import logging
import os
import re
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any, Protocol

import orrery


class Model(Protocol):
    def generate(self, prompt: str, max_tokens: int) -> Iterator[str]:
        """Yields the tokens of an answer as they come. It may keep the thread busy, as real ones do."""


class ParrotModel:
    """A stand-in that understands nothing and needs no GPU: it says the words of the prompt again, at the pace of
    a real model."""

    def generate(self, prompt: str, max_tokens: int) -> Iterator[str]:
        for token in re.findall(r"\s*\S+", prompt)[:max_tokens]:
            time.sleep(0.05)
            yield token


def load_model() -> Model:
    """Returns the model to serve. With llama-cpp-python, for example:

    class LlamaModel:
        def __init__(self) -> None:
            self._llama = llama_cpp.Llama(os.environ["MODEL"], n_gpu_layers=-1)

        def generate(self, prompt: str, max_tokens: int) -> Iterator[str]:
            for part in self._llama(prompt, max_tokens=max_tokens, stream=True):
                yield part["choices"][0]["text"]
    """
    return ParrotModel()


class Gpus:
    """What nvidia-smi tells of the GPUs of this machine, looked up every few seconds by a thread: gauges have to be
    there at once. Nothing where there is no nvidia-smi."""

    _QUERY = ["nvidia-smi", "--query-gpu=utilization.gpu,memory.used,memory.total", "--format=csv,noheader,nounits"]

    def __init__(self, every: float = 5) -> None:
        self._gauges: dict[str, float] = {}
        self._every = every
        threading.Thread(target=self._watch, daemon=True).start()

    def gauges(self) -> dict[str, float]:
        return self._gauges

    def _watch(self) -> None:
        while True:
            try:
                said = subprocess.run(self._QUERY, capture_output=True, text=True, timeout=10, check=True).stdout
                self._gauges = self.read(said)
            except FileNotFoundError:
                return
            except (subprocess.SubprocessError, ValueError) as why:
                logging.warning("nvidia-smi: %s", why)
                self._gauges = {}
            time.sleep(self._every)

    @staticmethod
    def read(said: str) -> dict[str, float]:
        """Returns percents over all GPUs."""
        rows = [[float(value) for value in line.split(",")] for line in said.splitlines()]
        return {
            "gpu_utilization": sum(row[0] for row in rows) / len(rows),
            "gpu_memory": 100 * sum(row[1] for row in rows) / sum(row[2] for row in rows),
        }


agent = orrery.Agent(
    os.environ.get("ORRERY_ADDR", "http://127.0.0.1:7700"),
    id=os.environ.get("ORRERY_AGENT_ID"),
    slots=1,
    gauges=Gpus().gauges,
)
model = load_model()
# Jobs are given out by slots, but calls come at any time.
turn = threading.Lock()


@agent.handler("llm.generate")
def generate(job: orrery.BlockingJob) -> dict[str, Any]:
    """Answers {"prompt", "max_tokens"}. Callers get the tokens one by one; a job has all of them as its result."""
    prompt, most = job.payload["prompt"], job.payload.get("max_tokens", 256)
    while not turn.acquire(timeout=0.1):
        job.check()  # whoever has called may have left
    try:
        began, tokens = time.monotonic(), []
        for token in model.generate(prompt, most):
            tokens.append(token)
            if job.is_call:
                job.send(token)
            else:
                job.progress(100 * len(tokens) / most)
            job.check()
        took = time.monotonic() - began
        return {
            "text": "".join(tokens),
            "tokens": len(tokens),
            "tokens_per_second": round(len(tokens) / max(took, 1e-9), 1),
        }
    finally:
        turn.release()


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    agent.run()
