"""`python -m nacp work`: leases, crashes and drains."""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import PATIENCE, ends, record, until

import nacp


def is_running(pid):
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True).stdout
    return state.strip()[:1] not in ("", "Z")


@pytest.mark.parametrize("lease", [1])
def test_a_handler_that_holds_the_gil_for_three_leases_runs_once(hub, farm):
    farm.worker(hub.target)
    assert (hub.run("holds_gil", 3, key="k").result(), ends(hub, "k")) == (1, ["succeeded"])


@pytest.mark.parametrize(("how", "error"), [("exit", "exited with code 7"), ("segfault", "was ended by signal 11")])
def test_a_crash_fails_only_its_own_job_and_the_process_is_replaced(hub, farm, how, error):
    farm.env["LOADS"] = "loads"
    worker = farm.worker(hub.target, "--processes", "2")
    neighbour = hub.run("gated", "gate", key="neighbour")
    next(iter(neighbour))
    with pytest.raises(nacp.Failed, match=f"the handler's process {error}"):
        hub.run("crashes", how, key="crash").result()
    assert [it.result for it in hub.map("crashes", list("abcde"))] == list("abcde")
    (farm.folder / "gate").touch()
    assert (neighbour.result(), ends(hub, "neighbour")) == (1, ["succeeded"])
    loads = (farm.folder / "loads").read_text().split()
    assert len(set(loads)) == len(loads) == 3 and str(worker.pid) not in loads


# The hub offers the job again at its next tick.
@pytest.mark.parametrize("lease", [4])
def test_a_process_that_dies_while_idle_costs_no_job(hub, farm):
    farm.worker(hub.target, "--processes", "1")
    (farm.folder / "gate").touch()
    job = hub.run("gated", "gate")
    pid = next(iter(job)).value
    job.result()
    os.kill(pid, signal.SIGKILL)
    assert hub.run("echo", 1).result() == 1


def test_sigterm_hands_a_job_over_with_its_checkpoint(hub, farm, mode):
    first = farm.worker(hub.target, *mode)
    job = hub.run("steps", key="k")
    items = iter(job)
    pid = next(items).value["pid"]
    job.send(1)
    next(items)
    # As a service manager does, signal every process.
    for each in dict.fromkeys([pid, first.pid]):
        os.kill(each, signal.SIGTERM)
    assert (first.wait(PATIENCE), is_running(pid)) == (0, False)
    farm.worker(hub.target, *mode)
    assert next(items).value["from"] == 1
    job.send("stop")
    assert (job.result(), ends(hub, "k")) == ([2, "k", 1], ["handed-over", "succeeded"])


# The hub learns of the drain at its next tick.
@pytest.mark.parametrize("lease", [4])
def test_finish_within_lets_a_job_finish_and_takes_no_other(hub, farm, mode):
    worker = farm.worker(hub.target, *mode, "--finish-within", "1m")
    job = hub.run("gated", "gate", key="k")
    next(iter(job))
    worker.terminate()
    until(lambda: all(it.slots == 0 for queue in hub.queues() for it in queue.workers))
    hub.run("echo", key="later")
    (farm.folder / "gate").touch()
    assert (job.result(), worker.wait(PATIENCE), record(hub, "later").stage) == (1, 0, "queued")


def test_a_further_signal_ends_a_drain(hub, farm, mode):
    worker = farm.worker(hub.target, *mode, "--finish-within", "1h", "--kill-after", "1h", stderr=subprocess.PIPE)
    _, helper = next(iter(hub.run("stubborn", key="k"))).value
    for note in ["jobs have 3600 s to finish", "handing the jobs back"]:
        worker.send_signal(signal.SIGINT)
        next(line for line in worker.stderr if note in line)
    worker.send_signal(signal.SIGINT)
    assert worker.wait(PATIENCE) == 130
    with contextlib.suppress(ProcessLookupError):
        os.kill(helper, signal.SIGKILL)


def test_a_process_that_ignores_an_abort_is_killed_with_its_children(hub, farm):
    farm.worker(hub.target, "--processes", "1", "--kill-after", "200ms")
    job = hub.run("stubborn", key="k")
    pids = next(iter(job)).value
    job.abort()
    with pytest.raises(nacp.Aborted):
        job.result()
    until(lambda: not any(map(is_running, pids)))
    assert hub.run("echo", 1).result() == 1


def test_processes_end_with_a_killed_worker(hub, farm):
    worker = farm.worker(hub.target, "--processes", "1")
    pids = next(iter(hub.run("stubborn", key="k"))).value
    worker.kill()
    until(lambda: not any(map(is_running, pids)))


@pytest.mark.parametrize(
    ("app", "expected"),
    [("typo:app", "there is no module 'typo'"), ("tasks:Size", "tasks.Size is not a nacp.App"), ("tasks", "is broken")],
)
def test_an_app_that_cannot_be_loaded_ends_the_worker(hub, farm, mode, app, expected):
    if app == "tasks":
        (farm.folder / "broken").touch()
    code, _, errors = farm.run(sys.executable, "-m", "nacp", "work", app, "-t", hub.target, *mode)
    assert code != 0 and expected in errors.splitlines()[-1]


def test_the_example_continues_after_a_kill(farm):
    example = Path(__file__).parent.parent / "examples/batch.py"
    first = farm.start(sys.executable, example, "jobs.redb", stderr=subprocess.PIPE)
    next(line for line in first.stderr if "5/40" in line)
    first.kill()
    first.wait()
    with nacp.start_hub(farm.folder / "jobs.redb", ["count_primes"]) as hub:
        done = {job.key: job.finished_at for job in hub.history(stage="succeeded")}
    assert farm.run(sys.executable, example, "jobs.redb")[:2] == (0, "There are 17984 primes below 200000.\n")
    with nacp.start_hub(farm.folder / "jobs.redb", ["count_primes"]) as hub:
        assert len(done) >= 5 and all(record(hub, key).finished_at == time for key, time in done.items())
