"""Fails the process for an error that is found where nothing can raise it, as in a finalizer or an `atexit` function.

The interpreter ignores exceptions there, and `os._exit` would skip the program's other cleanup and lose its buffered files. But it
exits with 120 if its last flush of a standard stream fails.
"""

import atexit
import os
import sys
from typing import Any

_failed: set[int] = set()


def fail() -> None:
    """Makes this process exit with 120. A forked child is not affected."""
    _failed.add(os.getpid())


class _FailingStream:
    def __init__(self, stream: Any) -> None:
        self._stream = stream

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def flush(self) -> None:
        self._stream.flush()
        # Only the interpreter itself has no Python code above this call.
        if not sys._getframe().f_back:
            raise OSError("nacp has logged a loss")


@atexit.register
def _apply() -> None:
    if os.getpid() in _failed:
        sys.stderr = _FailingStream(sys.stderr)
