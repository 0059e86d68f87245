"""Times each feature through Python and the CLI, beside the same work in Rust and in the peer that its users know."""

import argparse
import contextlib
import json
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from processes import server
from wide_servers import Order, grpc, messages, services

import nacp

CHUNK = 64 << 10

Step = Callable[[], object]


@dataclass
class Cell:
    name: str
    #: The handler of the Rust server.
    feature: str
    comments: int
    count: int

    def order(self) -> dict[str, Any]:
        return {"comments": [comment(n) for n in range(self.comments)], "count": self.count}


def comment(n: int) -> dict[str, object]:
    return {
        "id": f"c0ffee00-1234-4abc-8def-{n:012}",
        "author": {"name": "Ada Lovelace" if n % 3 else "Zoë Müller", "is_verified": n % 2 == 0},
        "posted_at": 1_700_000_000_000 + 61_001 * n,
        "text": f"Comment {n}: " + "the analytical engine weaves algebraic patterns. " * (1 + n % 4),
        "tags": ["history", "computing"][n % 3 :],
        "reply_to": n - 1 if n % 4 else None,
    }


PYTHON = [
    Cell("call, 1 comment", "echo", 1, 0),
    Cell("call, 500 comments", "echo", 500, 0),
    Cell("call, 1 dataclass", "echo", 1, 0),
    Cell("call, 500 dataclasses", "echo", 500, 0),
    Cell("job, 10 updates of 1 comment", "report", 1, 10),
    Cell("job, 10 updates of 500 comments", "report", 500, 10),
    Cell("200 events of 1 comment", "burst", 1, 200),
    Cell("10 events of 500 comments", "burst", 500, 10),
]

CLI = [
    Cell("call, 1 comment", "echo", 1, 0),
    Cell("call, 5,000 comments", "echo", 5000, 0),
    Cell("job, 10 updates of 1 comment", "report", 1, 10),
    Cell("job, 10 updates of 500 comments", "report", 500, 10),
    Cell("stream, 100,000 comments", "items", 1, 100_000),
    Cell("stream, 200 items of 100 comments", "items", 100, 200),
    Cell("download, 64 KiB", "download", 0, 1),
    Cell("download, 256 MiB", "download", 0, 4096),
    Cell("upload, 64 KiB", "upload", 0, 1),
    Cell("upload, 256 MiB", "upload", 0, 4096),
]


class Bench:
    """Holds the servers. Each method named after an interface returns a cell's steps: ours, and the peer's."""

    def __init__(self, stack: contextlib.ExitStack, cli: Path, rust: Path) -> None:
        def start(*command: object) -> str:
            port = stack.enter_context(server(lambda port, _: [*command, f"127.0.0.1:{port}"]))
            return f"127.0.0.1:{port}"

        self.program, self.rust = cli, rust
        self.target, self.http = start(rust, "nacp"), start(rust, "http")
        self.client = stack.enter_context(nacp.connect(start(sys.executable, "wide_servers.py", "nacp")))
        self.events = stack.enter_context(self.client.subscribe("comments"))
        channel = stack.enter_context(grpc.insecure_channel(start(sys.executable, "wide_servers.py", "grpc")))
        self.stub = services.WideStub(channel)
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.order, self.file = folder / "order.json", folder / "file"

    def python(self, cell: Cell) -> tuple[Step, Step]:
        order = cell.order()
        message, typed = messages.Order(**order), nacp.convert(order, Order)

        def burst() -> None:
            self.client.call("burst", order)
            expect(sum(self.events.next(timeout=30) is not None for _ in range(cell.count)), cell.count)

        def report() -> None:
            job = self.client.run("report", order)
            expect(sum(1 for _ in job), cell.count)
            job.result()

        def repeat() -> None:
            expect(sum(1 for _ in self.stub.Repeat(message)), cell.count)

        if "dataclass" in cell.name:
            return lambda: nacp.convert(self.client.call("typed_echo", typed), Order), lambda: self.stub.Echo(message)
        if cell.feature == "echo":
            return lambda: self.client.call("echo", order), lambda: self.stub.Echo(message)
        return burst if cell.feature == "burst" else report, repeat

    def cli(self, cell: Cell) -> tuple[Step, Step]:
        """Each step is a new process, whose output is discarded."""
        ours: list[object] = [self.program, "call", "-t", self.target, cell.feature]
        path = "items" if cell.feature == "report" else cell.feature
        curl: list[object] = ["curl", "-sSf", "--noproxy", "*", f"http://{self.http}/{path}"]
        if cell.feature == "upload":
            self.file.write_bytes(bytes(CHUNK * cell.count))
            return command([*ours, "--pipe"], self.file), command([*curl, "-X", "POST", "-T", self.file], self.file)
        peer = command([*curl, "--json", "@-"], self.order)
        if cell.feature in ("echo", "report"):
            return command([*ours, "-", "-o", "ndjson"], self.order), peer
        return command([*ours, self.order.read_text(), "--pipe"], self.order), peer

    def rust_rate(self, cell: Cell, seconds: float) -> float:
        words = [self.rust, "measure", self.target, cell.feature, self.order, seconds]
        return float(subprocess.check_output([str(word) for word in words]))


def command(words: list[object], stdin: Path) -> Step:
    def run() -> None:
        with stdin.open("rb") as file:
            quiet = subprocess.DEVNULL
            subprocess.run([str(word) for word in words], stdin=file, stdout=quiet, stderr=quiet, check=True)

    return run


def expect(actual: int, expected: int) -> None:
    if actual != expected:
        raise RuntimeError(f"expected {expected}, but {actual} arrived")


def rate(step: Step, seconds: float) -> float:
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
                bench.order.write_text(json.dumps(cell.order()))
                ours, peer = prepare(cell)
                ours()
                peer()
                rounds = [
                    (rate(ours, seconds), bench.rust_rate(cell, seconds), rate(peer, seconds))
                    for _ in range(arguments.rounds)
                ]
                ratios = " | ".join(spread((it[0] / it[other] for it in rounds), 2) for other in (1, 2))
                print(f"| {interface}: {cell.name} | {spread((it[0] for it in rounds), 3)} | {ratios} |", flush=True)


if __name__ == "__main__":
    main()
