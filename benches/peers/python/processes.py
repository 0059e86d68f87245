"""Runs the servers and workers of a benchmark."""

import contextlib
import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path


@contextlib.contextmanager
def running(*command: object, **env: str) -> Iterator[None]:
    process = subprocess.Popen(
        [str(word) for word in command],
        cwd=Path(__file__).parent,
        env={**os.environ, **env},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    try:
        yield
    finally:
        process.terminate()
        process.wait()


@contextlib.contextmanager
def server(command: Callable[[int, str], list[object]]) -> Iterator[int]:
    """Runs the command for a free port and an empty folder, and returns that port once it is open."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder, running(*command(port, folder)):
        for _ in range(600):
            with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", port)):
                break
            time.sleep(0.05)
        yield port
