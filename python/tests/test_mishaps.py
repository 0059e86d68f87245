"""What handlers do to their process: signals, children, threads and exits."""

import os
import signal
import subprocess
import sys
from types import SimpleNamespace

import pytest
from conftest import PATIENCE, await_departures, ends, record, until

import nacp
from nacp import _signals

# The worker's wait for a signal lasts until the test has sent one.
UNTIL_SIGNALLED = """
import time, types
from nacp import _signals
def sleep(_):
    print("waiting", flush=True)
    while not _signals.received:
        time.sleep(0.01)
_signals.time = types.SimpleNamespace(monotonic=time.monotonic, sleep=sleep)
"""


@pytest.mark.parametrize(("run", "wait"), [(0.125, 0.125), (60, 0.25)])
def test_a_failure_waits_for_a_signal_as_long_as_its_run_up_to_250_ms(monkeypatch, run, wait):
    waits = []
    monkeypatch.setattr(_signals, "time", SimpleNamespace(monotonic=lambda: run, sleep=waits.append))
    monkeypatch.setattr(_signals, "_watched", [signal.SIGTERM])
    assert (_signals.judge(("failed", "boom"), 0), waits) == (("failed", "boom"), [wait])


@pytest.mark.parametrize("flags", [[], ["--finish-within", "1h"]])
def test_a_signal_that_ends_a_handlers_child_first_costs_the_job_nothing(hub, farm, mode, flags):
    worker = farm.patched_worker(UNTIL_SIGNALLED, hub.target, *mode, *flags)
    helper = next(iter(hub.run("shells", key="k"))).value
    # Otherwise the worker could get the job again before its drain has begun.
    hub.pause("shells")
    os.kill(helper, signal.SIGTERM)
    assert worker.stdout.readline() == "waiting\n"
    worker.terminate()
    assert worker.wait(PATIENCE) == 0
    await_departures(hub)
    assert (record(hub, "k").stage, ends(hub, "k")) == ("queued", ["handed-over"])


# The hub offers the job again at its next tick.
@pytest.mark.parametrize("lease", [1])
def test_a_slow_restart_hands_other_jobs_back(hub, farm):
    farm.worker(hub.target, "--processes", "1")
    hub.run("crashes", "no").result()
    (farm.folder / "slow").touch()
    with pytest.raises(nacp.Failed, match="exited with code 7"):
        hub.run("crashes", "exit").result()
    job = hub.run("crashes", "no", key="k")
    until(lambda: any(ends(hub, "k")))
    (farm.folder / "slow").unlink()
    assert (job.result(), set(ends(hub, "k"))) == ("no", {"handed-over", "succeeded"})


def test_an_attempt_ends_at_its_queues_timeout(farm):
    with nacp.start_hub(farm.folder / "jobs.redb", {"gated": nacp.Queue(attempt_timeout=0.2)}) as hub:
        farm.worker(hub.target)
        with pytest.raises(nacp.Error) as raised:
            hub.run("gated", str(farm.folder / "never"), key="k").result()
        assert (raised.value.reason, ends(hub, "k")) == ("timed-out", ["timed-out"])


def test_a_module_that_breaks_ends_the_worker_and_fails_no_other_job(hub, farm):
    two_starts = "from nacp import _processes; _processes._MAX_STARTS = 2"
    worker = farm.patched_worker(two_starts, hub.target, "--processes", "1")
    hub.run("echo").result()
    (farm.folder / "broken").touch()
    hub.run("crashes", "exit", key="crash")
    until(lambda: record(hub, "crash").stage == "failed")
    hub.run("echo", key="k")
    assert worker.wait(PATIENCE) == 2
    await_departures(hub)
    assert record(hub, "k").stage == "queued"


def test_an_exit_in_a_subtask_fails_only_its_job(hub, farm):
    farm.worker(hub.target, app="tasks:looping")
    with pytest.raises(nacp.Failed, match="SystemExit: 2"):
        hub.run("crashes", "exit").result()
    assert hub.run("crashes", "no").result(PATIENCE) == "no"


def test_a_mistaken_request_fails_only_its_job(hub, farm, mode):
    farm.worker(hub.target, *mode)
    with pytest.raises(nacp.Failed, match="TypeError: name must be a str, not int"):
        hub.run("misnames").result()


def test_a_handlers_thread_pool_does_not_keep_the_worker_alive(hub, farm):
    worker = farm.worker(hub.target, "--kill-after", "1h", stderr=subprocess.PIPE)
    next(iter(hub.run("pools", key="k")))
    worker.terminate()
    next(line for line in worker.stderr if "handing the jobs back" in line)
    worker.terminate()
    assert worker.wait(PATIENCE) == 130


def test_a_job_that_polls_for_input_is_paused_only_while_it_waits(hub, farm, mode):
    farm.worker(hub.target, *mode)
    job = hub.run("polls", key="k")
    next(iter(job))
    job.pause()
    until(lambda: job.state() == "paused")
    job.send("early")
    with pytest.raises(nacp.Timeout):
        job.result(timeout=0.3)
    assert job.state() == "paused"
    job.resume()
    assert job.result() == "early"


def test_an_exception_from_a_signal_handler_shifts_no_reply(hub, farm):
    farm.worker(hub.target, "--processes", "1")
    job = hub.run("alarmed", key="k")
    next(iter(job))
    job.send("one")
    assert (job.result(), hub.run("echo", 2).result()) == (["one", None], 2)


def test_a_handlers_child_can_be_terminated_at_once(hub, farm, mode):
    farm.worker(hub.target, *mode)
    assert [hub.run("terminates").result(PATIENCE) for _ in range(5)] == [-15] * 5


INTERRUPTIBLE = """
import asyncio, signal, sys, nacp
from nacp._service import Service
from nacp._waiting import Operation
# A shell starts a background command with this signal ignored.
signal.signal(signal.SIGINT, signal.default_int_handler)
app = nacp.App()

@app.job
async def echo(ctx):
    ctx.progress("started")
    await asyncio.Event().wait()

def blocking():
    with nacp.work(app, sys.argv[1]) as worker:
        worker.wait()

async def main():
    # Unless a loop handles some signal, it has no wakeup socket, and sleeps through a Ctrl-C that just precedes its wait.
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, print)
    async with nacp.aio.work(app, sys.argv[1]) as worker:
        await worker.wait()

def endless(service):
    return Operation(service.core.node.offered("nothing"), print)
"""

# The hub has accepted the worker, but `work` has yet to learn that.
CONNECTING = """
serve, connections = Service.serve, []
Service.serve = lambda self, loop: connections.append(serve(self, loop)) or endless(self)
"""
RETURNING = "Service.stay_connected = lambda self: endless(self).wait()"


def test_ctrl_c_hands_over_the_jobs_of_an_event_loop(hub, farm):
    job = hub.run("echo", key="k")
    for _ in range(3):
        worker = farm.python(f"{INTERRUPTIBLE}\nasyncio.run(main())", hub.target, stderr=subprocess.DEVNULL)
        next(iter(job))
        worker.send_signal(signal.SIGINT)
        worker.wait(PATIENCE)
        await_departures(hub)
        assert (record(hub, "k").stage, set(ends(hub, "k"))) == ("queued", {"handed-over"})


@pytest.mark.parametrize(
    ("patch", "run"),
    [(CONNECTING, "asyncio.run(main())"), (CONNECTING, "blocking()"), (RETURNING, "blocking()")],
    ids=["asyncio", "blocking", "blocking-connected"],
)
def test_ctrl_c_hands_over_a_job_that_began_before_work_had_returned(hub, farm, patch, run):
    worker = farm.python(f"{INTERRUPTIBLE}\n{patch}\n{run}", hub.target, stderr=subprocess.DEVNULL)
    next(iter(hub.run("echo", key="k")))
    worker.send_signal(signal.SIGINT)
    assert worker.wait(PATIENCE) == -signal.SIGINT
    await_departures(hub)
    assert (record(hub, "k").stage, ends(hub, "k")) == ("queued", ["handed-over"])


def test_a_start_that_times_out_hands_over_a_job_that_has_begun(hub, farm):
    expire = """
def connecting(limit):
    while not pathlib.Path("expired").exists():
        yield 0.01
    raise nacp.Timeout("too late", "unreachable")
import pathlib
nacp.aio.connecting = connecting
asyncio.run(main())
"""
    worker = farm.python(INTERRUPTIBLE + CONNECTING + expire, hub.target, stderr=subprocess.PIPE)
    next(iter(hub.run("echo", key="k")))
    (farm.folder / "expired").touch()
    assert worker.communicate(timeout=PATIENCE)[1].endswith("Timeout: too late\n")
    await_departures(hub)
    assert (record(hub, "k").stage, ends(hub, "k")) == ("queued", ["handed-over"])


def test_a_process_that_gevent_has_patched_is_refused_instead_of_hanging(hub, farm):
    code = "from gevent import monkey; monkey.patch_all(); import nacp, sys; nacp.connect(sys.argv[1])"
    status, _, errors = farm.run(sys.executable, "-c", code, hub.target)
    assert status == 1
    assert errors.splitlines()[-1].endswith("StartError: nacp needs real threads, and gevent has replaced them")
