"""The stop signals of a worker's process, which often reach the children of its handlers too."""

import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Sequence

from ._endings import FAILURES, Ending

# How far apart the processes of one service are signalled, and for how long a signal explains a failure. In seconds.
_SPREAD = 0.25
_AFTERMATH = 10.0

#: When each signal has arrived, by the monotonic clock.
received: list[float] = []
_watched: list[int] = []


def catch(numbers: Sequence[int], handle: Callable[[], object]) -> None:
    """Handles these signals in this process only, so that what a handler forks stays terminable."""
    usual = {number: signal.signal(number, lambda *_: handle()) for number in numbers}
    if sys.platform == "win32":
        return
    masks = threading.local()

    # Python discards a signal that reaches a child before its hooks have run.
    def block() -> None:
        masks.before = signal.pthread_sigmask(signal.SIG_BLOCK, numbers)

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, masks.before)

    def restore() -> None:
        while usual:
            number, handler = usual.popitem()
            signal.signal(number, signal.SIG_DFL if handler is None else handler)
        unblock()

    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=restore)


def watch() -> None:
    _watched.extend([signal.SIGTERM, signal.SIGINT])
    # `nohup` must keep its effect.
    if sys.platform != "win32" and signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
        _watched.append(signal.SIGHUP)
    catch(_watched, lambda: received.append(time.monotonic()))


def unwatch() -> None:
    while _watched:
        signal.signal(_watched.pop(), signal.SIG_DFL)


def doubt(ending: Ending, started: float) -> float:
    """Returns how long to wait before `excuse`. It is in proportion to the run, so that quick failures stay quick."""
    is_doubtful = _watched and not received and ending[0] in FAILURES
    return min(_SPREAD, time.monotonic() - started) if is_doubtful else 0


def excuse(ending: Ending) -> Ending:
    """Hands back a job whose failure a signal may have caused."""
    if ending[0] in FAILURES and received and time.monotonic() - received[-1] < _AFTERMATH:
        return "handed-back", "the worker is shutting down" + ("" if ending[0] == "raised" else f": {ending[1]}")
    return ending


def judge(ending: Ending, started: float) -> Ending:
    """Waits as `doubt` says, and applies `excuse`."""
    if wait := doubt(ending, started):
        time.sleep(wait)
    return excuse(ending)
