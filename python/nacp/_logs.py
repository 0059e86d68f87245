"""Connects `logging` with the native module's warnings and with the logs of jobs, and keeps a worker's output visible."""

import atexit
import contextlib
import io
import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextvars import ContextVar

from . import _native
from ._errors import Error

LOGGER = logging.getLogger("nacp")
FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"

_current: ContextVar[Callable[[str], None] | None] = ContextVar("nacp job log", default=None)
_is_exiting = threading.Event()
_writing, _flushing = threading.Lock(), threading.Lock()

# In a process that exists to be a worker, reports of this level or above are never lost.
_visible_level: int | None = None


def own_output(level: int) -> None:
    """Sets up a process that exists to be a worker, before it imports the module."""
    global _visible_level
    _visible_level = max(level, logging.WARNING)
    # A pipe or a file would get nothing until 8 KiB have gathered, and a kill would lose that.
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)


def flush_output() -> None:
    """Writes what `print` has left in a buffer, such as an unfinished line."""
    with _flushing:
        for stream in () if _is_exiting.is_set() else (sys.stdout, sys.stderr):
            # It may be closed, `None`, or any object with a `write`.
            with contextlib.suppress(Exception):
                stream.flush()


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
        if _is_exiting.is_set():
            return
        is_essential = _visible_level is not None and level >= _visible_level
        if is_essential:
            # `dictConfig` and `fileConfig` disable every logger that exists.
            LOGGER.disabled = False
        # A filter or a handler that raises must not end the thread that reports.
        with contextlib.suppress(Exception):
            if not is_essential or _would_emit(level, message):
                return LOGGER.log(level, "%s", message, exc_info=error)
        exc_info = (type(error), error, error.__traceback__) if error else None
        record = logging.LogRecord(LOGGER.name, level, __file__, 0, "%s", (message,), exc_info)
        with contextlib.suppress(OSError, ValueError):
            # In one write, since the worker's processes share the stream.
            print(logging.Formatter(FORMAT).format(record) + "\n", end="", file=sys.__stderr__, flush=True)


def _would_emit(level: int, message: str) -> bool:
    record = LOGGER.makeRecord(LOGGER.name, level, __file__, 0, "%s", (message,), None)
    if not LOGGER.isEnabledFor(level) or not LOGGER.filter(record):
        return False
    handlers = LOGGER.handlers + (logging.root.handlers if LOGGER.propagate else [])
    outputs = [it for it in handlers if it is not _HANDLER and not isinstance(it, logging.NullHandler)]
    # Formatting raises if it needs a field that only the program's own records have.
    return any(level >= it.level and it.filter(record) and it.format(record) for it in outputs)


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
    for lock in (_writing, _flushing):
        if lock.acquire(timeout=1):
            lock.release()


def _reset_in_child() -> None:
    global _writing, _flushing
    _writing, _flushing = threading.Lock(), threading.Lock()


if sys.platform != "win32":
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
