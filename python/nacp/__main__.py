"""`python -m nacp work MODULE:APP` runs a worker until it is signalled."""

import argparse
import contextlib
import logging
import os
import re
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from . import _logs, _signals
from ._client import check_drain
from ._errors import Closed, ConnectError, Error, StartError, Undelivered
from ._native import VERSION
from ._options import Tls, WorkOptions
from ._service import Service
from ._waiting import Operation
from ._watchdog import Stuck

_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_SIZES = {"kb": 10**3, "mb": 10**6, "gb": 10**9, "kib": 2**10, "mib": 2**20, "gib": 2**30}

_EPILOG = """SIGTERM, SIGHUP or Ctrl-C drains the worker: handlers are interrupted, and their jobs resume from the last
checkpoint on the next worker. A second signal ends it at once. With --finish-within, jobs may finish first; a second signal
then interrupts them, and a third ends the worker."""


def _duration(text: str) -> float:
    part = r"(\d+(?:\.\d+)?)(ms|s|m|h|d)"
    if not re.fullmatch(rf"(?:{part} ?)+", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a time such as 500ms, 30s or 1h30m")
    return sum(float(number) * _UNITS[unit] for number, unit in re.findall(part, text))


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of at least 1")
    return int(text)


def _size(text: str) -> int:
    """A bare number is refused, since other workers read it as bytes, KiB or MiB."""
    match = re.fullmatch(r"(\d+(?:\.\d+)?) ?([kmg]i?b)", text.lower())
    if not match or (size := int(float(match[1]) * _SIZES[match[2]])) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a size such as 500MB or 2GiB")
    return size


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m nacp")
    parser.add_argument("--version", action="version", version=f"nacp {VERSION}")
    commands = parser.add_subparsers(dest="command", required=True)
    add = commands.add_parser("work", help="serve the handlers of an app", epilog=_EPILOG).add_argument
    add("app", metavar="MODULE:APP", help="the nacp.App, such as tasks:app")
    add("-t", "--target", help="the hub or gateway, as [APP@]ADDRESS [env: NACP_TARGET] [default: 127.0.0.1:7420]")
    add(
        "--processes",
        type=_count,
        default=0,
        metavar="N",
        help="run def jobs in N supervised processes, each with a NACP_PROCESS_INDEX from 0",
    )
    add(
        "--threads", type=_count, default=1, metavar="N", help="otherwise, run N jobs of each name at once [default: 1]"
    )
    add("--max-jobs-per-process", type=_count, metavar="N", help="replace a process once it has run N jobs")
    add(
        "--max-memory-per-process",
        type=_size,
        metavar="SIZE",
        help="replace a process whose resident memory exceeds this after a job, such as 2GiB",
    )
    add("--finish-within", type=_duration, default=0, metavar="TIME", help="on a drain, let jobs finish for this long")
    add(
        "--kill-after",
        type=_duration,
        default=10,
        metavar="TIME",
        help="time for a job to stop, before its process is killed or its thread or task is abandoned [default: 10s]",
    )
    add("--as", dest="name", default=os.environ.get("NACP_AS"), metavar="ID", help="this app's id [env: NACP_AS]")
    add("--auth-file", type=Path, metavar="FILE", help="the file with this app's secret [env: NACP_AUTH]")
    add("--expose-auth", action="store_true", help="send the secret unencrypted to another machine")
    add("--metered", action="store_true", help="use the timeouts for a cellular or satellite link")
    add("--proxy", default=os.environ.get("NACP_PROXY"), metavar="URL", help="an HTTP proxy, or env [env: NACP_PROXY]")
    add("--keys", default=os.environ.get("NACP_KEYS"), metavar="FOLDER", help="from nacp-cli keys [env: NACP_KEYS]")
    add("--ca", metavar="FILE", help="trust only this certificate authority")
    add("--hub", action="append", metavar="NAME", help="take jobs from this hub behind the gateway; repeatable")
    add("--listen", action="append", metavar="ADDRESS", help="accept callers directly")
    add("--store", metavar="FILE", help="keep keyed jobs in this file, without a hub")
    add("--log-level", default="info", choices=["debug", "info", "warning", "error"], help="[default: info]")
    return parser


def _options(arguments: argparse.Namespace) -> WorkOptions:
    secret = arguments.auth_file.read_text().rstrip("\r\n") if arguments.auth_file else os.environ.get("NACP_AUTH")
    # Handlers, and what they start, have no use for it.
    os.environ.pop("NACP_AUTH", None)
    return WorkOptions(
        name=arguments.name,
        auth=secret or None,
        expose_auth=arguments.expose_auth,
        proxy=arguments.proxy,
        metered=arguments.metered,
        tls=Tls(keys=arguments.keys, ca=arguments.ca),
        hubs=arguments.hub,
        listen=arguments.listen,
        store=arguments.store,
        threads=arguments.threads,
        processes=arguments.processes,
        max_jobs_per_process=arguments.max_jobs_per_process,
        max_memory_per_process=arguments.max_memory_per_process,
        kill_after=arguments.kill_after,
        keep_trying=True,
    )


def _allow_connections() -> None:
    """Raises the soft limit on open files, which starts at 256 on macOS."""
    if sys.platform != "win32":
        import resource

        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        # macOS has no hard limit, but may refuse more than the first.
        for wanted in (10_240, 65_536):
            limit = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
            if 0 <= soft < limit:
                with contextlib.suppress(OSError, ValueError):
                    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))


def _load(arguments: argparse.Namespace) -> Service:
    """The module may configure logging itself, so it is imported first."""
    options, level = _options(arguments), arguments.log_level.upper()
    logging.root.setLevel(level)
    _logs.own_output(logging.root.level)
    if arguments.listen:
        _allow_connections()
    default = None if arguments.listen else os.environ.get("NACP_TARGET", "127.0.0.1:7420")
    service = Service(arguments.app, arguments.target or default, options)
    logging.basicConfig(format=_logs.FORMAT)
    return service


def _until(operation: Operation[Any], is_overtaken: Callable[[], bool]) -> bool:
    while not operation.poll(0.05):
        if is_overtaken():
            return False
    return True


def _work(service: Service, finish_within: float) -> int:
    _signals.watch()
    signals = _signals.received
    service.start().wait()
    service.serve(None)
    service.stay_connected()
    for address in service.core.addresses:
        _logs.LOGGER.info("listening on %s@%s", service.core.name, address)
    while not signals:
        if service.has_ended.wait(0.05) and service.error:
            raise service.error
    if finish_within:
        _logs.LOGGER.info("draining; jobs have %g s to finish, and a second signal interrupts them", finish_within)
        _until(service.finish_jobs(finish_within), lambda: len(signals) > 1)
    seen = min(len(signals), 2 if finish_within else 1)
    _logs.LOGGER.info("handing the jobs back; another signal ends the worker at once")
    draining = service.drain()
    if not _until(draining, lambda: len(signals) > seen):
        return 130
    check_drain(service, draining.get())
    return 0


def _run(arguments: argparse.Namespace) -> int:
    """Returns the exit code, which is that of `nacp-cli work` in the same situation."""
    try:
        service = _load(arguments)
        try:
            return _work(service, arguments.finish_within)
        finally:
            service.stop()
    except KeyboardInterrupt:
        return 130
    except (Error, OSError, ValueError, TypeError) as error:
        if _is_from_module(error):
            raise
        print(f"error: {error}", file=sys.stderr)
        if isinstance(error, ConnectError):
            return 3 if error.reason == "unreachable" else 4
        if isinstance(error, StartError | OSError | Stuck) and getattr(error, "reason", "") != "module":
            return 8
        return 6 if isinstance(error, Undelivered | Closed) else 2


def _is_from_module(error: BaseException) -> bool:
    """An error of the user's code keeps its traceback."""
    frames = error.__traceback__
    while frames and not (frames.tb_frame.f_code.co_name == "<module>" and frames.tb_frame.f_globals is not globals()):
        frames = frames.tb_next
    return frames is not None


def main() -> None:
    arguments = _parser().parse_args()
    code = _run(arguments)
    _signals.unwatch()
    _logs.flush_output()
    # The interpreter would wait for the threads of a handler whose job is no longer this worker's.
    limit = threading.Timer(0 if code == 130 else max(arguments.kill_after, 1), os._exit, [code])
    limit.daemon = True
    limit.start()
    sys.exit(code)


if __name__ == "__main__":
    main()
