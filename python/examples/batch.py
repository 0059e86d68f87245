"""Runs a durable batch with nothing else installed. Interrupt it and run it again: it continues where it was."""

import argparse
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import nacp

app = nacp.App()


@dataclass
class Span:
    start: int
    end: int


@app.job
def count_primes(ctx: nacp.JobContext, span: Span) -> int:
    """Counts the primes in a range."""
    first, primes = ctx.last_checkpoint or (span.start, 0)
    for block in range(first, span.end, 1000):
        ctx.pause_point()
        numbers = range(max(block, 2), min(block + 1000, span.end))
        primes += sum(all(number % factor for factor in range(2, int(number**0.5) + 1)) for number in numbers)
        ctx.checkpoint((block + 1000, primes))
        time.sleep(0.02)  # Stands for slow work.
    return int(primes)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("store", nargs="?", type=Path, help="the file for the jobs; by default a temporary one")
    kept = parser.parse_args().store
    store = kept or Path(tempfile.gettempdir()) / "nacp-primes.redb"
    spans = [Span(start, start + 5000) for start in range(0, 200_000, 5000)]

    # A worker that returns under its name resumes its jobs at once. Another would wait for its lease to end.
    with nacp.start_hub(store, ["count_primes"]) as hub, nacp.work(app, hub.target, name="worker", threads=4):
        total = 0
        for done, outcome in enumerate(hub.map("count_primes", spans, key=str, batch="primes"), 1):
            if outcome.error:
                raise outcome.error
            total += outcome.result
            print(f"\r[{'#' * done:{len(spans)}}] {done}/{len(spans)}", end="", file=sys.stderr, flush=True)
    print(file=sys.stderr)
    print(f"There are {total} primes below {spans[-1].end}.")
    if not kept:
        store.unlink()


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("\nInterrupted. Run it again to continue.")
