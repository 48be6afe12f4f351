"""A training task that gets its own GPUs, and resumes from a checkpoint.

python3 training.py     (starts a worker for a machine with four GPUs)
"""

import os

import orrery
import simulated_gpu

app = orrery.App()


@app.task(name="train", resources={"gpu": 1})
def train(epochs: int) -> dict[str, int]:
    job = train.current_job()
    # A real task saves its weights to shared storage, and their path in the checkpoint.
    finished = int(job.last_checkpoint or b"0")

    for epoch in range(finished + 1, epochs + 1):
        simulated_gpu.compute(f"job {job.id}, attempt {job.attempt}", seconds=0.2)
        job.checkpoint(str(epoch).encode())
        job.progress(100 * epoch / epochs)

    return {"gpus": len(job.resources["gpu"]), "resumed_after": finished}


if __name__ == "__main__":
    resources = {"gpu": {"units": 4, "env": "CUDA_VISIBLE_DEVICES"}}
    app.agent(id=os.environ.get("ORRERY_AGENT_ID"), slots=4, resources=resources).run()
