"""Real processes for the tests. `NACP_CLI` names the `nacp-cli` binary."""

import asyncio
import inspect
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

import nacp

TESTS = Path(__file__).parent
ROOT = TESTS.parent.parent
CLI = os.environ.get("NACP_CLI", str(ROOT / "target/debug/nacp-cli"))

# No test waits so long unless it fails.
PATIENCE = 60


def until(condition):
    """Polls for something that sends no notification, and returns it."""
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition was never met"
        time.sleep(0.02)
    return value


def record(hub, key):
    [job] = hub.history(key=key)
    return job


def ends(hub, key):
    return [attempt.end for attempt in record(hub, key).attempts]


def await_departures(hub):
    """A hub can offer a job again to a worker that drains, and takes that back only after it has answered the farewell."""
    until(lambda: all(link.state != "online" for link in hub.links()))


class Farm:
    """Starts processes in a temporary folder, and kills them after the test."""

    def __init__(self, folder):
        self.folder = folder
        self._processes = []
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("NACP_")}
        path = os.pathsep.join(filter(None, [str(TESTS), os.environ.get("PYTHONPATH")]))
        self.env = {**inherited, "HOME": str(folder), "TMPDIR": str(folder), "PYTHONPATH": path}

    def start(self, *command, **options):
        defaults = {"stdout": subprocess.PIPE, "text": True, "cwd": self.folder, "env": self.env}
        process = subprocess.Popen([str(word) for word in command], **{**defaults, **options})
        self._processes.append(process)
        return process

    def python(self, code, *arguments, **options):
        return self.start(sys.executable, "-c", code, *arguments, **options)

    def worker(self, target, *flags, app="tasks:app", **options):
        return self.start(sys.executable, "-m", "nacp", "work", app, "-t", target, *flags, **options)

    def patched_worker(self, patch, target, *flags):
        """Runs the code `patch` first."""
        return self.python(f"{patch}\nfrom nacp.__main__ import main; main()", "work", "tasks", "-t", target, *flags)

    def run(self, *command):
        """Returns the exit code, the output and the errors."""
        process = self.start(*command, stderr=subprocess.PIPE)
        out, err = process.communicate(timeout=PATIENCE)
        return process.returncode, out, err

    def service(self, *arguments):
        """Starts `nacp-cli hub` or `gateway`, and returns it with its address."""
        process = self.start(CLI, *arguments, "-o", "ndjson")
        event = next(it for it in map(json.loads, process.stdout) if it.get("event") == "listening")
        return process, event["addresses"][0] if "addresses" in event else event["address"]

    def close(self):
        for process in self._processes:
            process.kill()
            process.wait()
            for pipe in (process.stdin, process.stdout, process.stderr):
                if pipe:
                    pipe.close()


@pytest.fixture(scope="session", autouse=True)
def bytecode_cache(tmp_path_factory):
    """Container images often neither have nor write bytecode, and each child would compile the standard library again."""
    with pytest.MonkeyPatch.context() as patch:
        if sys.dont_write_bytecode:
            patch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
            patch.setenv("PYTHONPYCACHEPREFIX", str(tmp_path_factory.mktemp("bytecode")))
        yield


@pytest.fixture
def farm(tmp_path):
    farm = Farm(tmp_path)
    yield farm
    farm.close()


@pytest.fixture
def reserved_address():
    """An address that no concurrent test takes while its listener restarts. Only Linux lets a listener share a bound port."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        port = holder.getsockname()[1]
        if sys.platform != "linux":
            holder.close()
        yield f"127.0.0.1:{port}"


@pytest.fixture(scope="session")
def empty_store(tmp_path_factory):
    """An unoptimized build opens a copy of this twenty times as fast as it creates a store."""
    path = tmp_path_factory.mktemp("store") / "empty.redb"
    nacp.start_hub(path, ["echo"]).close()
    return path


@pytest.fixture
def lease():
    """The hub's default. A lease counts the hub's ticks, eight of them, so a stall of the whole machine ends none."""
    return 30


@pytest.fixture
def hub(tmp_path, empty_store, lease):
    """An embedded hub with a queue for each job of `tasks`."""
    import tasks

    with nacp.start_hub(shutil.copy(empty_store, tmp_path / "jobs.redb"), tasks.JOBS, lease=lease) as hub:
        yield hub


class RemoteHub:
    """A hub in a process of its own."""

    def __init__(self, farm, address):
        self._farm, self.address = farm, address
        self.start()

    def start(self):
        flags = ["--store", "jobs.redb", "--job", "echo", "--job", "steps", "--listen", self.address]
        self.process, _ = self._farm.service("hub", *flags)

    def stop(self, *clients):
        self.process.kill()
        self.process.wait()
        until(lambda: all(link.state == "offline" for client in clients for link in client.links()))

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)


@pytest.fixture
def remote(farm, reserved_address, empty_store):
    shutil.copy(empty_store, farm.folder / "jobs.redb")
    return RemoteHub(farm, reserved_address)


def complete(value):
    """Waits for what a method of either client has returned."""

    async def wait():
        return await (anext(value) if inspect.isasyncgen(value) else value)

    if inspect.isawaitable(value) or inspect.isasyncgen(value):
        return asyncio.run(wait())
    return next(value) if inspect.isgenerator(value) else value


@pytest.fixture(params=[nacp, nacp.aio], ids=["blocking", "asyncio"])
def api(request):
    return request.param


@pytest.fixture(params=["threads", "processes"])
def mode(request):
    """The flags with which a worker runs two jobs at once."""
    return [f"--{request.param}", "2"]
