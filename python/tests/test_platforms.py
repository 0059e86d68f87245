"""What differs between systems. These tests also run on Windows; most others need signals or `fork`."""

import asyncio
import contextlib
import socket
import subprocess
import sys
import threading

import pytest
import tasks
from conftest import PATIENCE, ROOT, until

import nacp


def test_the_default_event_loop_is_woken_and_leaves_no_thread(hub):
    async def main():
        async with nacp.aio.work(tasks.app, hub.target), nacp.aio.connect(hub.target) as client:
            jobs = await asyncio.gather(*(client.run("echo", number) for number in range(50)))
            return await asyncio.gather(*(job.result() for job in jobs))

    assert asyncio.run(main()) == list(range(50))
    until(lambda: all(thread.name != "nacp-bell" for thread in threading.enumerate()))


def test_the_command_serves_a_blocking_caller(farm, hub):
    farm.worker(hub.target)
    with nacp.connect(hub.target) as client:
        assert client.run("echo", "é").result(timeout=PATIENCE) == "é"


@pytest.mark.skipif(sys.platform != "win32", reason="test_worker.py runs it elsewhere")
def test_the_example_runs_on_windows(farm):
    code, out, _ = farm.run(sys.executable, ROOT / "python/examples/batch.py", "jobs.redb")
    assert (code, out) == (0, "There are 17984 primes below 200000.\n")


@pytest.mark.skipif(sys.platform != "win32", reason="other systems support them")
def test_processes_are_refused_on_windows(farm):
    code, _, err = farm.run(sys.executable, "-m", "nacp", "work", "tasks", "--processes", "2")
    assert (code, err) == (2, "error: processes are not supported on Windows: use threads, or start several workers\n")


@pytest.mark.skipif(sys.platform == "win32", reason="it has no such limit")
def test_a_listening_worker_accepts_more_connections_than_its_soft_limit(farm):
    limited = ["sh", "-c", 'ulimit -Sn 64; exec "$@"', "sh", sys.executable]
    worker = farm.start(*limited, "-m", "nacp", "work", "tasks", "--listen", "127.0.0.1:0", stderr=subprocess.PIPE)
    target = next(line for line in worker.stderr if "listening on" in line).split()[-1]
    address = "127.0.0.1", int(target.rpartition(":")[2])
    with contextlib.ExitStack() as stack:
        idle = [stack.enter_context(socket.create_connection(address)) for _ in range(100)]
        with nacp.connect(target) as client:
            assert client.run("echo", 7).result(timeout=PATIENCE) == 7
        # The caller did not have to wait until the worker closed these.
        with pytest.raises(BlockingIOError):
            idle[0].recv(1, socket.MSG_DONTWAIT)
