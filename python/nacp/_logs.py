"""Connects `logging` with the native module's warnings and with the logs of jobs."""

import atexit
import contextlib
import logging
import os
import threading
from collections.abc import Callable, Iterator
from contextvars import ContextVar

from . import _native
from ._errors import Error

LOGGER = logging.getLogger("nacp")
FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"

_current: ContextVar[Callable[[str], None] | None] = ContextVar("nacp job log", default=None)
_is_exiting = threading.Event()
_writing = threading.Lock()


def start_thread(name: str, target: Callable[[], object]) -> threading.Thread | None:
    """Starts a thread that does not keep the interpreter alive. Returns `None` if that is exiting, or has no more threads."""
    thread = threading.Thread(name=f"nacp-{name}", target=target, daemon=True)
    try:
        thread.start()
    except RuntimeError:
        return None
    return thread


def report(level: int, message: str, error: BaseException | None = None) -> None:
    """Logs from a daemon thread. One that holds the lock of stderr while the interpreter exits would abort the process."""
    with _writing:
        if not _is_exiting.is_set():
            LOGGER.log(level, "%s", message, exc_info=error)


def forward(logs: _native.Logs) -> None:
    """Logs an app's warnings and errors until it ends."""

    def run() -> None:
        while line := logs.next():
            is_error, text = line
            # The link recovers from what it reports by itself, and an operation that fails raises.
            is_report = text.startswith(("nacp:", "nact:"))
            report(logging.DEBUG if is_report else logging.ERROR if is_error else logging.WARNING, text)

    start_thread("log", run)


@atexit.register
def _stop_reporting() -> None:
    _is_exiting.set()
    if _writing.acquire(timeout=1):
        _writing.release()


def _reset_in_child() -> None:
    global _writing
    _writing = threading.Lock()


os.register_at_fork(after_in_child=_reset_in_child)


class _JobHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        if write := _current.get():
            try:
                write(self.format(record) + "\n")
            except (Error, OSError):
                # The job has ended, or this is a forked child of its handler.
                pass
            except Exception:
                self.handleError(record)
        # This handler's presence would otherwise hide the warnings of a program that has not configured logging.
        fallback = logging.lastResort
        if fallback and record.levelno >= fallback.level and not _has_other_handler(record.name):
            fallback.handle(record)


def _has_other_handler(name: str) -> bool:
    logger: logging.Logger | None = logging.getLogger(name)
    while logger and all(handler is _HANDLER for handler in logger.handlers):
        logger = logger.parent
    return logger is not None


_HANDLER = _JobHandler()
_HANDLER.setFormatter(logging.Formatter("%(levelname)s %(name)s: %(message)s"))


@contextlib.contextmanager
def captured(write: Callable[[str], None] | None) -> Iterator[None]:
    """Also passes the records of this thread or task to `write`."""
    if write:
        # Not earlier, since `basicConfig` does nothing once the root has a handler. Reconfiguring removes it again.
        logging.root.addHandler(_HANDLER)
    token = _current.set(write)
    try:
        yield
    finally:
        _current.reset(token)
