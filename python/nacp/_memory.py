"""Measures the memory of a process group. `getrusage` has only the peak, which a child inherits."""

import contextlib
import os
import subprocess
import sys


def group_memory(leader: int) -> int:
    """Returns the resident bytes of a process and of the others in its group, or 0 if it has gone."""
    with contextlib.suppress(OSError, ValueError):
        return _from_proc(leader) if sys.platform == "linux" else _from_ps(leader)
    return 0


def _from_proc(leader: int) -> int:
    with open(f"/proc/{leader}/statm") as file:
        total = int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            if pid != leader and os.getpgid(pid) == leader:
                # Each fork would otherwise count its parent's pages again.
                with open(f"/proc/{pid}/smaps_rollup") as file:
                    total += sum(int(line.split()[1]) * 1024 for line in file if line.startswith("Private_"))
    return total


def _from_ps(leader: int) -> int:
    rows = subprocess.run(["ps", "-A", "-o", "pgid=", "-o", "rss="], capture_output=True).stdout.splitlines()
    return sum(int(size) * 1024 for group, size in map(bytes.split, rows) if int(group) == leader)
