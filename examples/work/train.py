"""Fits a line by gradient descent, as a job that resumes on another machine.

nacp-cli work train -- python train.py
nacp-cli call train '{"epochs":90}'
"""

import json
import os
import sys
import time
from pathlib import Path

SAMPLES = [(x / 10, 3 * x / 10 + 1) for x in range(-10, 11)]
RATE = 0.02


def train_epoch(weight: float, bias: float) -> tuple[float, float]:
    """Returns the model after one pass over the samples."""
    for x, y in SAMPLES:
        error = weight * x + bias - y
        weight, bias = weight - RATE * error * x, bias - RATE * error
    return weight, bias


def main() -> None:
    argument = json.load(sys.stdin)
    epochs: int = argument["epochs"]
    checkpoint = json.loads(Path(os.environ["NACP_CHECKPOINT"]).read_text())
    done, model = checkpoint or (0, (0.0, 0.0))
    print(f"starting after epoch {done}", file=sys.stderr)

    with open(os.environ["NACP_FIFO"], "a") as fifo:
        for epoch in range(done + 1, epochs + 1):
            model = train_epoch(*model)
            time.sleep(argument.get("delay", 0.02))  # Stands in for a larger model.
            progress = {"done": epoch, "total": epochs}
            update = {"progress": progress, "checkpoint": (epoch, model)}
            print(json.dumps(update), file=fifo, flush=True)

    print(f"finished epoch {epochs}", file=sys.stderr)
    print(json.dumps({"weight": round(model[0], 3), "bias": round(model[1], 3)}))


if __name__ == "__main__":
    main()
