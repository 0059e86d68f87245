"""Runs durable jobs that echo 64 bytes from Python callers to Python workers, and prints medians and ranges."""

import argparse
import contextlib
import functools
import statistics
import sys
import time
import uuid
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import celery_echo
from processes import running, server

import nacp

ARGUMENT = "x" * 64
PROCESSES = 3

#: Submits a job, and returns the function that waits for its result.
Submit = Callable[[], Callable[[], object]]


@contextlib.contextmanager
def hub(cli: Path, worker: Callable[[str], list[object]]) -> Iterator[nacp.Client]:
    def command(port: int, folder: str) -> list[object]:
        return [cli, "hub", "--job", "echo", "--store", f"{folder}/jobs.redb", "--listen", f"127.0.0.1:{port}"]

    with server(command) as port, running(*worker(f"127.0.0.1:{port}")), nacp.connect(f"127.0.0.1:{port}") as client:
        client.run("echo", ARGUMENT).result()
        yield client


def python_worker(*flags: object) -> Callable[[str], list[object]]:
    return lambda target: [sys.executable, "-m", "nacp", "work", "nacp_echo:app", "-t", target, *flags]


@contextlib.contextmanager
def with_nacp(cli: Path, *flags: object) -> Iterator[Submit]:
    with hub(cli, python_worker(*flags)) as client:
        yield lambda: client.run("echo", ARGUMENT, key=str(uuid.uuid4())).result


@contextlib.contextmanager
def with_celery(*flags: object) -> Iterator[Submit]:
    durable = ["--appendonly", "yes", "--appendfsync", "always", "--save", ""]
    with server(
        lambda port, folder: ["redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", folder, *durable]
    ) as port:
        url = f"redis://127.0.0.1:{port}"
        quiet = ["--without-gossip", "--without-mingle", "--without-heartbeat", "--loglevel", "warning"]
        worker = [sys.executable, "-m", "celery", "-A", "celery_echo", "worker", *quiet, *flags]
        with running(*worker, ECHO_REDIS=url), celery_echo.connect(url) as app:
            yield lambda: functools.partial(app.send_task("echo", [ARGUMENT]).get, timeout=30)


def complete(submit: Submit, count: int, threads: int, window: int) -> float:
    """Returns the jobs a second of so many threads, each with so many jobs in flight."""

    def call(count: int) -> None:
        waits: deque[Callable[[], object]] = deque()
        for left in reversed(range(count)):
            waits.append(submit())
            while len(waits) >= (window if left else 1):
                assert waits.popleft()() == ARGUMENT

    each = max(count // threads, 1)
    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(call, [max(each // 4, 1)] * threads))
        start = time.perf_counter()
        list(pool.map(call, [each] * threads))
        return each * threads / (time.perf_counter() - start)


def mapped(client: nacp.Client, count: int) -> float:
    start = time.perf_counter()
    assert all(it.result == ARGUMENT for it in client.map("echo", [ARGUMENT] * count))
    return time.perf_counter() - start


def run_round(cli: Path, scale: float) -> dict[str, float]:
    systems: dict[str, contextlib.AbstractContextManager[Submit]] = {
        "nacp, processes": with_nacp(cli, "--processes", PROCESSES),
        "Celery, prefork": with_celery("--concurrency", PROCESSES, "--prefetch-multiplier", 22),
        "nacp, threads": with_nacp(cli, "--threads", 64),
        "Celery, solo": with_celery("--pool", "solo", "--prefetch-multiplier", 64),
    }
    loads = {"1 in flight": (300, 1, 1), "64 threads": (1920, 64, 1), "a window of 64": (1000, 1, 64)}
    figures = {}
    for system, context in systems.items():
        with context as submit:
            for load, (count, threads, window) in loads.items():
                figures[f"jobs/s, {load}: {system}"] = complete(submit, int(count * scale), threads, window)

    def best(system: str, *loads: str) -> float:
        return max(rate for name, rate in figures.items() if f": {system}" in name and any(it in name for it in loads))

    for label, names in [("1 in flight", ["1 in flight"]), ("64 in flight", ["64 threads", "a window of 64"])]:
        celery = best("Celery", *names)
        for system in ("nacp, processes", "nacp, threads"):
            figures[f"times Celery's best, {label}; {system}"] = best(system, names[0]) / celery

    count, echo = int(2000 * scale), "import json, sys; json.dump(json.load(sys.stdin), sys.stdout)"
    with hub(cli, python_worker("--processes", PROCESSES)) as client:
        package = figures["seconds for map: processes"] = mapped(client, count)
    with hub(
        cli, lambda to: [cli, "work", "echo", "-t", to, "--at-most", PROCESSES, "--", sys.executable, "-c", echo]
    ) as client:
        commands = figures["seconds for map: a command each"] = mapped(client, count)
    return {**figures, "times as fast as commands": commands / package}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cli", type=Path, help="an optimized nacp-cli")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--scale", type=float, default=1, help="multiplies the number of jobs")
    arguments = parser.parse_args()
    figures = defaultdict(list)
    for _ in range(arguments.rounds):
        for name, figure in run_round(arguments.cli.resolve(), arguments.scale).items():
            figures[name].append(figure)
    for name, values in figures.items():
        print(f"{name:55} {statistics.median(values):8.2f} ({min(values):.2f} to {max(values):.2f})")


if __name__ == "__main__":
    main()
