"""A GPU inference agent that streams a model's response token by token.

PYTHONPATH=../../sdk/python python3 agent.py     (or pip install ../../sdk/python)

To serve a real model, change load_model. README.md has example requests."""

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

import simulated_gpu


class Model(Protocol):
    def generate(self, prompt: str, max_tokens: int) -> Iterator[str]:
        """Yields the tokens of a response as they are generated. It may block the thread, as
        real models do.
        """


class ParrotModel:
    """A placeholder model that needs no GPU. It repeats the words of the prompt at the speed of
    a real model.
    """

    def generate(self, prompt: str, max_tokens: int) -> Iterator[str]:
        for token in re.findall(r"\s*\S+", prompt)[:max_tokens]:
            simulated_gpu.compute("model", seconds=0.05)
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
    """Reports the GPU metrics of this machine. A background thread polls nvidia-smi, because
    gauges() must not block. There are no gauges if nvidia-smi is not installed.
    """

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
                output = subprocess.run(self._QUERY, capture_output=True, text=True, timeout=10, check=True).stdout
                self._gauges = self.read(output)
            except FileNotFoundError:
                return
            except (subprocess.SubprocessError, ValueError) as why:
                logging.warning("nvidia-smi: %s", why)
                self._gauges = {}
            time.sleep(self._every)

    @staticmethod
    def read(output: str) -> dict[str, float]:
        """Returns the utilization and memory usage across all GPUs, in percent."""
        rows = [[float(value) for value in line.split(",")] for line in output.splitlines()]
        return {
            "gpu_utilization": sum(row[0] for row in rows) / len(rows),
            "gpu_memory": 100 * sum(row[1] for row in rows) / sum(row[2] for row in rows),
        }


agent = orrery.Agent(
    os.environ.get("ORRERY_ADDR", "http://127.0.0.1:7700"),
    id=os.environ.get("ORRERY_AGENT_ID"),
    slots=1,
    exit_on_stuck_handler=True,
    isolate=False,  # all jobs and calls share one model, and CUDA does not survive a fork
    gauges=Gpus().gauges,
)
model = load_model()
# The agent's slots limit only jobs, not calls, so a lock is needed to serialize access to the
# model.
model_lock = threading.Lock()


@agent.handler("llm.generate")
def generate(job: orrery.BlockingJob) -> dict[str, Any]:
    """Handles a {"prompt", "max_tokens"} payload. A call streams each token, and a job reports
    its progress. Both return the whole text.
    """
    prompt, most = job.payload["prompt"], job.payload.get("max_tokens", 256)
    while not model_lock.acquire(timeout=0.1):
        job.check()  # raises if the job or call was cancelled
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
        model_lock.release()


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    agent.run()
