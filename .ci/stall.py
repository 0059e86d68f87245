#!/usr/bin/env python3
"""Runs a command, and stalls its whole process tree for up to a second at seeded moments. Linux only.

This finds tests that assume a responsive machine. The exit code is the command's, or 125 if ptrace is forbidden.
"""

# Tests stop and continue their own children, and SIGSTOP does not nest: our SIGCONT could undo a test's stop, and a
# waiting shell would see both signals. A ptrace stop is independent of job control and hidden from the parent. It ends
# with the tracer, even on SIGKILL, and unlike a cgroup freezer it needs no privilege.

import argparse
import ctypes
import os
import random
import signal
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

LONGEST_STALL = 1.0
FORWARDED = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM}
AWAITED = FORWARDED | {signal.SIGCHLD}

PR_SET_CHILD_SUBREAPER = 36
PTRACE_SEIZE = 0x4206
PTRACE_INTERRUPT = 0x4207
SI_KERNEL = 0x80

libc = ctypes.CDLL(None, use_errno=True)


def call_libc(name: str, *arguments: int) -> None:
    if libc[name](*map(ctypes.c_long, arguments)) == -1:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


class Task(NamedTuple):
    """A process or thread, as /proc described it."""

    id: int
    name: str
    state: str
    parent: int
    started: int

    @staticmethod
    def read(folder: str) -> "Task | None":
        try:
            head, _, tail = Path(folder, "stat").read_text(errors="replace").rpartition(")")
        except OSError:
            return None
        number, _, name = head.partition(" (")
        fields = tail.split()
        return Task(int(number), name, fields[0], int(fields[1]), int(fields[19]))

    def state_now(self) -> str:
        """The state's letter: X if the task is gone, even if another has its id."""
        now = Task.read(f"/proc/{self.id}/task/{self.id}")
        return now.state if now and now.started == self.started else "X"

    def is_alive(self) -> bool:
        return self.state_now() not in "XZ"


def tasks_in(folder: str) -> list[Task]:
    try:
        return [task for name in os.listdir(folder) if name.isdigit() and (task := Task.read(f"{folder}/{name}"))]
    except OSError:
        return []


def descendant_threads() -> Iterator[Task]:
    """Parents come first, so that none sees its child stalled."""
    children = defaultdict(list)
    for process in tasks_in("/proc"):
        children[process.parent].append(process)
    queue = children[os.getpid()]
    for process in queue:
        threads = tasks_in(f"/proc/{process.id}/task")
        if process.state_now() != "X":
            yield from threads
            queue.extend(children[process.id])


class Stall:
    """One stop of all descendants, by a thread whose exit continues them together, with their signals intact."""

    def __init__(self) -> None:
        self.held: dict[int, Task] = {}
        self.refused: set[str] = set()

    def run(self, seconds: float) -> None:
        with ThreadPoolExecutor(1) as tracer:
            tracer_id = tracer.submit(threading.get_native_id).result()
            holding = tracer.submit(self._hold, seconds)
            while wait([holding], seconds + 0.1).not_done:
                self._reap_threads()
        # Python joins a thread before the kernel has ended it. Until then, `waitpid` would take the tracees' signals.
        while os.path.exists(f"/proc/self/task/{tracer_id}"):
            time.sleep(0.001)
        holding.result()

    def _hold(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        # A task may have forked just before it stopped.
        while sum(self._stop(task) for task in descendant_threads() if task.id not in self.held):
            pass
        time.sleep(max(0, end - time.monotonic()))

    def _stop(self, task: Task) -> bool:
        if not task.is_alive():
            return False
        try:
            call_libc("ptrace", PTRACE_SEIZE, task.id, 0, 0)
            self.held[task.id] = task
            # The id cannot be reused from here on.
            if task.is_alive():
                call_libc("ptrace", PTRACE_INTERRUPT, task.id, 0, 0)
        except (PermissionError, ProcessLookupError):
            if task.is_alive():
                self.refused.add(task.name)
        return task.id in self.held

    def _reap_threads(self) -> None:
        """Breaks a deadlock: seizing waits for an `execve`, which waits until we reap the threads that it killed."""
        processes = {process.id for process in tasks_in("/proc")}
        for task in list(self.held.values()):
            if task.id not in processes and task.state_now() == "Z":
                with suppress(ChildProcessError):
                    os.waitpid(task.id, os.WNOHANG)


def start(command: list[str]) -> int:
    # Orphans become our children, so daemons stay in the tree.
    call_libc("prctl", PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, AWAITED)
    ignored_by_python = (signal.SIGPIPE, signal.SIGXFSZ)
    return os.posix_spawnp(command[0], command, os.environ, setsigmask=mask, setsigdef=ignored_by_python)


def reap(command: int) -> int | None:
    """Collects the children that have ended. Returns the command's exit code, as a shell would, if it is one."""
    while True:
        child, status = os.waitpid(-1, os.WNOHANG)
        if child == 0:
            return None
        if child == command:
            code = os.waitstatus_to_exitcode(status)
            return code if code >= 0 else 128 - code


def let_run(command: int, seconds: float) -> int | None:
    end = time.monotonic() + seconds
    while (code := reap(command)) is None and (left := end - time.monotonic()) > 0:
        received = signal.sigtimedwait(AWAITED, left)
        # The terminal's signals reach the command directly.
        if received and received.si_signo in FORWARDED and received.si_code != SI_KERNEL:
            os.kill(command, received.si_signo)
    return code


def supervise(command: int, seed: int, gap: float) -> int:
    schedule = random.Random(seed)
    lengths: list[float] = []
    refused: set[str] = set()
    while (code := let_run(command, schedule.uniform(0, 2 * gap))) is None:
        stall, seconds = Stall(), schedule.uniform(0, LONGEST_STALL)
        stall.run(seconds)
        refused |= stall.refused
        if stall.held:
            lengths.append(seconds)
    report(f"seed {seed}, {len(lengths)} stalls, {sum(lengths):.1f} s in total")
    if refused:
        report(f"not permitted to trace, so left running: {', '.join(sorted(refused))}")
    return 125 if refused and not lengths else code


def report(message: str) -> None:
    print(f"stall: {message}", file=sys.stderr, flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(2**32), help="default: random")
    parser.add_argument("--gap", type=float, default=2.5, help="mean seconds between stalls (default: %(default)s)")
    parser.add_argument("command", nargs="+")
    options = parser.parse_args()
    if not options.gap > 0:
        parser.error("--gap must be positive")
    report(f"seed {options.seed}")
    try:
        command = start(options.command)
    except OSError as error:
        report(str(error))
        return 127
    return supervise(command, options.seed, options.gap)


if __name__ == "__main__":
    sys.exit(main())
