"""One step of each cell of wide.py, through each interface and in its peer."""

import contextlib
import http.client
import itertools
import json
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from processes import running, server
from wide_cells import CHUNK, Cell
from wide_servers import Order, grpc, messages, services

import nacp

Step = Callable[[], object]

CURL = ["curl", "-sSf", "--noproxy", "*"]


class Bench:
    """Holds the servers. Each method named after an interface returns a cell's steps: ours, and the peer's.

    What the steps keep open ends with `stack`.
    """

    def __init__(self, stack: contextlib.ExitStack, cli: Path, rust: Path) -> None:
        def start(*command: object) -> str:
            port = stack.enter_context(server(lambda port, _: [*command, f"127.0.0.1:{port}"]))
            return f"127.0.0.1:{port}"

        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.order, self.file = folder / "order.json", folder / "file"
        self.program, self.rust = cli, rust
        self.target, self.http = start(rust, "nacp"), start(rust, "http")
        self.hub = start(cli, "hub", "--job", "echo", "--store", folder / "jobs.redb", "--listen")
        stack.enter_context(running(rust, "worker", self.hub))
        self.to_python = stack.enter_context(nacp.connect(start(sys.executable, "wide_servers.py", "nacp")))
        self.to_rust, self.to_hub = (stack.enter_context(nacp.connect(it)) for it in (self.target, self.hub))
        channel = stack.enter_context(grpc.insecure_channel(start(sys.executable, "wide_servers.py", "grpc")))
        self.stub = services.WideStub(channel)

    def python(self, cell: Cell, stack: contextlib.ExitStack) -> tuple[Step, Step]:
        client, stub, order = self.to_python, self.stub, cell.order()
        message, typed = messages.Order(**order), nacp.convert(order, Order)

        def report() -> None:
            job = client.run("report", order)
            expect(job, cell.count)
            job.result()

        def batch() -> None:
            name = str(uuid.uuid4())
            self.to_hub.submit("echo", [order] * cell.count, batch=name)
            while self.to_hub.batches(name)[0].unfinished:
                time.sleep(0.005)
            expect(self.to_hub.results(batch=name, stage="succeeded"), cell.count)

        def repeat() -> None:
            expect(stub.Repeat(message), cell.count)

        match cell.feature:
            case "echo" if "dataclass" in cell.name:
                return lambda: nacp.convert(client.call("typed_echo", typed), Order), lambda: stub.Echo(message)
            case "echo":
                return lambda: client.call("echo", order), lambda: stub.Echo(message)
            case "report":
                return report, repeat
            case "burst":
                events = stack.enter_context(client.subscribe("comments"))
                return pushed(lambda: client.call("burst", order), events, cell.count), repeat
            case "set":
                job, theirs = self.to_rust.run("latest"), stub.Watch(messages.Order())
                stack.callback(job.abort)
                stack.callback(theirs.cancel)
                ours = iter(job)
                next(ours), next(theirs)
                return pushed(lambda: self.to_rust.call("set", order), ours), pushed(lambda: stub.Set(message), theirs)
            case _:
                return batch, lambda: [it.result() for it in [stub.Echo.future(message) for _ in range(cell.count)]]

    def cli(self, cell: Cell, stack: contextlib.ExitStack) -> tuple[Step, Step]:
        """A step is a new process, whose output is discarded, unless that process follows events or a watch."""
        self.order.write_text(json.dumps(cell.order()))
        ours: list[object] = [self.program, "call", "-t", self.target, cell.feature]

        def post(path: str) -> Step:
            return command([*CURL, f"http://{self.http}/{path}", "--json", "@-"], self.order)

        match cell.feature:
            case "echo" | "report":
                peer = post("echo" if cell.feature == "echo" else "items")
                return command([*ours, "-", "-o", "ndjson"], self.order), peer
            case "items" | "download":
                return command([*ours, self.order.read_text(), "--pipe"], self.order), post(cell.feature)
            case "upload":
                self.file.write_bytes(bytes(CHUNK * cell.count))
                curl = [*CURL, f"http://{self.http}/upload", "-X", "POST", "-T", self.file]
                return command([*ours, "--pipe"], self.file), command(curl, self.file)
            case "burst" | "set":
                return self.follow(cell, stack), self.follow_with_curl(cell, stack)
            case _:
                self.file.write_text(f"{self.order.read_text()}\n" * cell.count)
                return self.submit, post(f"echo?[1-{cell.count}]")

    def follow(self, cell: Cell, stack: contextlib.ExitStack) -> Step:
        order = cell.order()
        words = ["sub", "comments", "-o", "ndjson"] if cell.feature == "burst" else ["call", "latest", "--pipe"]
        lines = stack.enter_context(lines_of([self.program, *words, "-t", self.target]))
        return pushed(lambda: self.to_rust.call(cell.feature, order), lines, cell.count)

    def follow_with_curl(self, cell: Cell, stack: contextlib.ExitStack) -> Step:
        order, connection = cell.order(), stack.enter_context(contextlib.closing(http.client.HTTPConnection(self.http)))

        def burst() -> None:
            connection.request("POST", "/burst", json.dumps(order).encode(), {"content-type": "application/json"})
            connection.getresponse().read()

        return pushed(burst, stack.enter_context(lines_of([*CURL, "-N", f"http://{self.http}/events"])), cell.count)

    def submit(self) -> None:
        batch = ["-t", self.hub, "--batch", uuid.uuid4()]
        command([self.program, "submit", "echo", "-", "--wait", *batch], self.file)()
        command([self.program, "results", "-o", "ndjson", *batch], self.file)()

    def rust_rate(self, cell: Cell, seconds: float) -> float:
        words = [self.rust, "measure", self.hub if cell.feature == "batch" else self.target, cell.feature, seconds, 1]
        return float(subprocess.check_output([str(word) for word in words], input=json.dumps(cell.order()), text=True))


def command(words: Iterable[object], stdin: Path) -> Step:
    def run() -> None:
        with stdin.open("rb") as file:
            quiet = subprocess.DEVNULL
            subprocess.run([str(word) for word in words], stdin=file, stdout=quiet, stderr=quiet, check=True)

    return run


@contextlib.contextmanager
def lines_of(words: Iterable[object]) -> Iterator[Iterable[bytes]]:
    """Yields what a command prints after its first line, which says that it follows its source."""
    pipe, output = subprocess.PIPE, subprocess.STDOUT
    with subprocess.Popen([str(word) for word in words], 1 << 16, stdout=pipe, stderr=output) as process:
        try:
            assert process.stdout
            process.stdout.readline()
            yield process.stdout
        finally:
            process.terminate()


def pushed(trigger: Step, values: Iterable[object], count: int = 1) -> Step:
    """Returns a step that makes a call, and waits for the values that the server then sends."""

    def step() -> None:
        trigger()
        expect(itertools.islice(values, count), count)

    return step


def expect(values: Iterable[object], expected: int) -> None:
    if (actual := sum(1 for _ in values)) != expected:
        raise RuntimeError(f"expected {expected}, but {actual} arrived")
