"""Times each feature through Python and the CLI, beside the same work in Rust and in the peer that its users know."""

import argparse
import contextlib
import re
import statistics
import time
from collections.abc import Iterator
from pathlib import Path

from wide_cells import CLI, PYTHON
from wide_steps import Bench, Step


def rate(step: Step, seconds: float) -> float:
    step()
    start, steps = time.perf_counter(), 0
    while (elapsed := time.perf_counter() - start) < seconds:
        step()
        steps += 1
    return steps / elapsed


def spread(values: Iterator[float], digits: int) -> str:
    ordered = sorted(values)
    low, median, high = (
        f"{float(f'{it:.{digits}g}'):,g}" for it in (ordered[0], statistics.median(ordered), ordered[-1])
    )
    return f"{median} ({low} to {high})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cli", type=Path, help="an optimized nacp-cli")
    parser.add_argument("rust", type=Path, help="an optimized build of ../wide")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1)
    parser.add_argument("--cells", default="", help="a regular expression")
    arguments = parser.parse_args()
    print("| cell | per second | times Rust | times gRPC or curl |\n| --- | --: | --: | --: |")
    with contextlib.ExitStack() as stack:
        bench, seconds = Bench(stack, arguments.cli.resolve(), arguments.rust.resolve()), arguments.seconds
        for interface, prepare, cells in [("Python", bench.python, PYTHON), ("CLI", bench.cli, CLI)]:
            for cell in (it for it in cells if re.search(arguments.cells, f"{interface}: {it.name}")):
                rounds = []
                for _ in range(arguments.rounds):
                    # A follower must be gone before the Rust client's turn, or it would get that one's values too.
                    with contextlib.ExitStack() as followers:
                        ours, peer = (rate(step, seconds) for step in prepare(cell, followers))
                    rounds.append((ours, bench.rust_rate(cell, seconds), peer))
                ratios = " | ".join(spread((it[0] / it[other] for it in rounds), 2) for other in (1, 2))
                print(f"| {interface}: {cell.name} | {spread((it[0] for it in rounds), 3)} | {ratios} |", flush=True)


if __name__ == "__main__":
    main()
