"""One supervised process, as its worker sees it."""

import contextlib
import logging
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from ._channel import Channel
from ._errors import StartError
from ._handlers import Offer
from ._memory import group_memory

# Seconds between two looks at a process, and for it to exit once it has no more work.
INTERVAL = 0.1
EXIT_TIME = 2.0


class Launch:
    """What each process starts with. The worker may import the module later, and a replacement must not inherit its changes."""

    def __init__(self, spec: str) -> None:
        self.spec = spec
        self.command = [sys.executable, *_interpreter_flags(), "-c", "from nacp._child import main; main()"]
        self.environment, self.directory = dict(os.environ), _working_directory()
        self.path = [os.fspath(it) for it in sys.path]
        self.log_level = logging.root.level


def _working_directory() -> str | None:
    with contextlib.suppress(OSError):
        return os.getcwd()
    return None


def _interpreter_flags() -> list[str]:
    # `multiprocessing` uses the same function, which omits `-u` and most of `-X`.
    flags: list[str] = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]
    for name, value in sys._xoptions.items():
        if (option := name if value is True else f"{name}={value}") not in flags:
            flags += ["-X", option]
    return [*flags, "-u"] if getattr(sys.__stdout__, "write_through", False) else flags


class Process:
    def __init__(self, launch: Launch, index: int) -> None:
        ours, theirs = socket.socketpair()
        with theirs:
            # Its own session keeps a terminal's Ctrl-C from it, and lets a kill include what it has started.
            self._process = subprocess.Popen(
                [*launch.command, str(theirs.fileno()), str(os.getpid())],
                env={**launch.environment, "NACP_PROCESS_INDEX": str(index)},
                # A deployment may have removed the directory, which an installed module does not need.
                cwd=launch.directory if launch.directory and os.path.isdir(launch.directory) else None,
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                start_new_session=True,
            )
        self.channel = Channel(ours)
        self.launch, self.index, self._is_ended = launch, index, False
        #: How many jobs it has started.
        self.jobs = 0
        #: The seconds that it took to become ready.
        self.load_time, self._started = 0.0, time.monotonic()
        self.channel.send(launch.spec, launch.path, launch.log_level)

    def check(self) -> None:
        """What it has forked can keep its socket open after its death."""
        if self._process.poll() is not None:
            raise ConnectionResetError

    def receive(self, meanwhile: Callable[[], None]) -> list[Any]:
        while True:
            is_dead = self._process.poll() is not None
            message = self.channel.receive(INTERVAL)
            if message is None and is_dead:
                raise ConnectionResetError
            meanwhile()
            if message is not None:
                return message

    def ready(self, meanwhile: Callable[[], None] = lambda: None) -> list[Offer]:
        try:
            kind, value = self.receive(meanwhile)
        except ConnectionError:
            kind, value = "error", f"while loading {self.launch.spec}, the process {self.end(EXIT_TIME)}"
        if kind == "error":
            raise StartError(value, "module")
        self.load_time = time.monotonic() - self._started
        return [Offer(*offer) for offer in value]

    def memory(self) -> int:
        return group_memory(self._process.pid)

    def end(self, patience: float = 0, meanwhile: Callable[[], None] = lambda: None) -> str:
        """Ends it and its descendants, and says how it has ended."""
        if not self._is_ended:
            self.channel.close()
            deadline = time.monotonic() + patience
            while self._process.poll() is None and time.monotonic() < deadline:
                meanwhile()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    self._process.wait(INTERVAL)
            self._is_ended = True
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._process.pid, signal.SIGKILL)
        code = self._process.wait()
        return f"exited with code {code}" if code >= 0 else f"was ended by signal {-code} ({signal.strsignal(-code)})"
