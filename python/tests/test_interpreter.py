"""Signals, forks, threads and the interpreter's exit."""

import os
import re
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENCE, record

import nacp

# `.ci/release` runs these at their full size, and with the documented limit.
INTERRUPT_SECONDS = float(os.environ.get("NACP_INTERRUPT_SECONDS", "2"))
EXITS = int(os.environ.get("NACP_EXITS", "18"))
CALLS = int(os.environ.get("NACP_CALLS", "6400"))


@pytest.mark.parametrize(
    ("wait", "inside"),
    [
        ("job.result()", "wait_in_slices"),
        ("next(iter(job))", "wait_in_slices"),
        ("next(hub.map('echo', [1]))", "wait_in_slices"),
        ("next(events)", "wait_in_slices"),
        ("worker.wait()", "threading.Condition.wait"),
        ("nacp.connect(frozen)", "wait_in_slices"),
        ("nacp.connect(frozen, keep_trying=True)", "wait_in_slices"),
        ("nacp.work(app, frozen)", "wait_in_slices"),
        ("asyncio.run(awake(nacp.aio.Job(job._core).result()))", "selectors.DefaultSelector.select"),
        ("asyncio.run(awake(nacp.aio.work(app, frozen)))", "selectors.DefaultSelector.select"),
    ],
)
def test_ctrl_c_ends_a_wait_at_once_and_the_job_continues(hub, farm, wait, inside):
    code = f"""
import _thread, asyncio, select, selectors, signal, socket, sys, threading, time, nacp
from nacp._waiting import wait_in_slices
signal.signal(signal.SIGINT, signal.default_int_handler)
silent = socket.create_server(("127.0.0.1", 0))
frozen = f"127.0.0.1:{{silent.getsockname()[1]}}"
app = nacp.App()
app.ability(name="idle")(lambda: None)
delay = 0
def interrupt():
    global delay
    if {"frozen" in wait}:
        select.select([silent], [], [])
    while {"map" in wait} and len(list(hub.history())) < 2:
        time.sleep(0.01)
    while sys._current_frames()[threading.main_thread().ident].f_code is not {inside}.__code__:
        time.sleep(0.01)
    # The system may give the signal to any thread, and then no system call of the main one is interrupted.
    # asyncio itself does not cope with that.
    signal.pthread_kill(threading.main_thread().ident if {"asyncio" in wait} else threading.get_ident(), signal.SIGINT)
    # On this clock, a stall of the machine is one step.
    while True:
        time.sleep(0.01)
        delay += 0.01
async def awake(waiting):
    # Unless a loop handles some signal, it has no wakeup socket, and sleeps through a Ctrl-C that just precedes its wait.
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, print)
    await waiting
try:
    with nacp.connect(sys.argv[1]) as hub:
        job, events, worker = hub.run("echo", key="k"), hub.subscribe("a"), nacp.work(app, sys.argv[1])
        # `Thread.start` would itself wait on a condition.
        _thread.start_new_thread(interrupt, ())
        {wait}
except KeyboardInterrupt:
    print(delay)
"""
    exit_code, out, errors = farm.run(sys.executable, "-c", code, hub.target)
    assert (exit_code, errors, record(hub, "k").stage) == (0, "", "queued")
    assert float(out) < INTERRUPT_SECONDS


FORK = """
import gc, multiprocessing, os, sys, warnings, nacp
warnings.simplefilter("ignore", DeprecationWarning)
app = nacp.App()
app.job(name="echo")(lambda value: value)
hub, worker = nacp.connect(sys.argv[1]), nacp.work(app, sys.argv[1])
job, changes = hub.run("echo", "before", key="before"), hub.watch_links()

def child(number):
    for use in (lambda: hub.run("echo"), job.result, changes.next, hub.queues):
        try:
            use()
        except nacp.Closed as error:
            assert error.reason == "forked" and "connect or start again" in str(error)
        else:
            raise AssertionError("an inherited object was used")
    with nacp.connect(sys.argv[1]) as own:
        return own.run("echo", number).result()

with multiprocessing.get_context("fork").Pool(2) as pool:
    print(pool.map(child, range(4)))
if os.fork() == 0:
    hub.close(), worker.close()
    del hub, worker, job, changes
    gc.collect()
    sys.exit(0)
print(os.wait()[1], job.result(), hub.run("echo", "after").result())
try:
    changes.next(0)
except nacp.Timeout:
    print("never offline")
"""


def test_a_forked_child_gets_a_clear_error_and_can_connect_again(hub, farm):
    farm.env["PYTHONUNBUFFERED"] = "1"
    assert farm.run(sys.executable, "-c", FORK, hub.target) == (0, "[0, 1, 2, 3]\n0 before after\nnever offline\n", "")


EXIT = """
import asyncio, sys, threading, time, nacp
way, store = int(sys.argv[1]) % 6, sys.argv[1] + ".redb"
app, is_busy = nacp.App(), threading.Event()

@app.job(concurrency=4)
def spin(ctx):
    is_busy.set()
    while True:
        ctx.progress(0)
        ctx.pause_point()

@app.ability
async def ping(value):
    return value

def call_forever(client):
    while True:
        client.call("ping", {"a": [1]})

def open_apps():
    global hub, worker, client
    hub = nacp.start_hub(store, ["spin"])
    worker = nacp.work(app, hub.target, listen="127.0.0.1:0")
    client = nacp.connect(worker.target)
    job = hub.run("spin", key="k")
    for wait in (job.result, lambda: list(job), lambda: call_forever(client), lambda: call_forever(client)):
        threading.Thread(target=wait, daemon=True).start()
    is_busy.wait()

async def open_in_loop():
    global other
    open_apps()
    other = await nacp.aio.connect(worker.target)
    await other.call("ping")

if way == 0:
    open_apps()
elif way == 1:
    open_apps()
    sys.exit(0)
elif way == 2:
    threading.Thread(target=open_apps, daemon=True).start()
    time.sleep(int(sys.argv[1]) % 50 / 1000)
elif way == 3:
    asyncio.run(open_in_loop())
elif way == 4:
    thread = threading.Thread(target=lambda: (open_apps(), sys.exit(1)))
    thread.start()
    thread.join()
else:
    open_apps()
    threading.Thread(target=time.sleep, args=[0.02]).start()
"""


def test_the_interpreter_exits_quietly_with_open_apps(farm, empty_store):
    # The third way exits while it creates its store.
    for run in range(EXITS):
        if run % 6 != 2:
            shutil.copy(empty_store, farm.folder / f"{run}.redb")
    with ThreadPoolExecutor(3) as pool:
        runs = pool.map(lambda run: farm.run(sys.executable, "-c", EXIT, run), range(EXITS))
        # The job reports without a pause, so a reader that is not scheduled for a moment rightly warns of lost updates.
        overflow = re.compile(r"^stream-overflow app=hub name=spin dropped=\d+\n", re.MULTILINE)
        runs = [(status, out, overflow.sub("", errors)) for status, out, errors in runs]
        assert [(number, *run) for number, run in enumerate(runs) if run != (0, "", "")] == []


SHARED = """
import resource, sys, threading, nacp
from concurrent.futures import ThreadPoolExecutor
with nacp.connect(sys.argv[1]) as client, ThreadPoolExecutor(32) as pool:
    def calls(first, count):
        return all(client.call("echo", number) == number for number in range(first, first + count))
    peaks = []
    for share in (10, 90):
        count = int(sys.argv[2]) * share // 3200
        assert all(pool.map(calls, range(0, 32 * count, count), [count] * 32))
        peaks.append(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // (1024 if sys.platform == "darwin" else 1))
    print(peaks[1] - peaks[0])
"""


def test_32_threads_share_a_client_in_flat_memory(farm):
    app = nacp.App()
    app.ability(name="echo")(lambda value: value)
    with nacp.work(app, listen="127.0.0.1:0") as worker:
        growth_kib, _ = farm.python(SHARED, worker.target, CALLS).communicate(timeout=PATIENCE + CALLS / 500)
    assert int(growth_kib) < 4096


def test_closed_and_dropped_clients_leave_no_thread_or_descriptor(hub, farm):
    code = """
import os, sys, time, nacp
def used():
    return len(os.listdir("/proc/self/task")), len(os.listdir("/proc/self/fd"))
before = used()
for round in range(10):
    nacp.connect(sys.argv[1]).close()
    nacp.connect(sys.argv[1]).queues()
while used() != before:
    time.sleep(0.01)
"""
    if sys.platform != "linux":
        pytest.skip("it reads /proc")
    assert farm.run(sys.executable, "-c", code, hub.target) == (0, "", "")
