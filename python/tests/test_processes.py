"""What a worker's processes start with, and when they are replaced."""

import sys
from argparse import ArgumentTypeError
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import tasks
from conftest import ends, until
from own_module import write_module

import nacp
from nacp import _processes
from nacp.__main__ import _size


def first_seen(values):
    return [list(dict.fromkeys(values)).index(it) for it in values]


def test_a_process_is_replaced_after_its_number_of_jobs(hub, farm):
    farm.worker(hub.target, "--processes", "1", "--max-jobs-per-process", "2")
    first = hub.run("leaks", 0).result()
    with pytest.raises(nacp.Failed, match="a failure counts"):
        hub.run("fails", "a failure counts").result()
    assert first_seen([first, *(hub.run("leaks", 0).result() for _ in range(3))]) == [0, 1, 1, 2]


def test_a_process_is_replaced_after_the_job_that_exceeds_its_memory(hub, farm):
    farm.worker(hub.target, "--processes", "1", "--max-memory-per-process", "150MiB")
    assert first_seen([hub.run("leaks", size).result() for size in (1, 1, 150, 1, 1)]) == [0, 0, 0, 1, 1]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells shared pages from private ones")
def test_the_memory_of_children_counts_but_not_what_they_share(hub, farm):
    module = """
        model = b"m" * (60 << 20)

        @app.job(name="echo")
        def fork(mebibytes):
            ready, tell = os.pipe()
            if os.fork() == 0:
                held = b"x" * (mebibytes << 20)
                os.write(tell, b".")
                threading.Event().wait()
            os.read(ready, 1)
            return os.getpid()
    """
    farm.worker(hub.target, "--processes", "1", "--max-memory-per-process", "200MiB", app=write_module(farm, module))
    assert first_seen([hub.run("echo", size).result() for size in (0, 0, 0, 150, 0)]) == [0, 0, 0, 0, 1]


def test_a_replacement_starts_in_the_original_directory(hub, farm):
    module = """
        started_in = os.getcwd()
        os.chdir("/")
        app.job(name="echo")(lambda: started_in)
        # For this, the worker's own process imports the module too.
        app.ability(name="ping")(lambda: None)
    """
    farm.worker(hub.target, "--processes", "1", "--max-jobs-per-process", "1", app=write_module(farm, module))
    assert [hub.run("echo").result() for _ in range(2)] == [str(farm.folder.resolve())] * 2


def test_a_replaced_process_finishes_a_slow_exit(hub, farm):
    module = f"""
        import atexit
        if not os.path.exists("exited"):
            atexit.register(lambda: time.sleep({_processes.EXIT_TIME + 0.5}) or open("exited", "w").close())
        app.job(name="echo")(lambda: os.path.exists("exited"))
    """
    farm.worker(hub.target, "--processes", "1", "--max-jobs-per-process", "1", app=write_module(farm, module))
    assert [hub.run("echo").result() for _ in range(2)] == [False, True]


def test_an_endless_thread_does_not_hold_up_a_replacement(hub, farm, monkeypatch):
    module = """
        threading.Thread(target=threading.Event().wait).start()
        app.job(name="echo")(lambda: os.getpid())
    """
    monkeypatch.syspath_prepend(farm.folder)
    monkeypatch.setattr("nacp._processes._PLANNED_EXIT", 3600)
    with nacp.work(write_module(farm, module), hub.target, processes=1, max_jobs_per_process=1):
        assert first_seen([hub.run("echo").result() for _ in range(2)]) == [0, 1]


def test_a_planned_replacement_costs_no_job_an_attempt(hub, farm):
    module = f"""
        time.sleep({2 * _processes._QUICK_START})
        app.job(name="echo")(lambda ctx: ctx.attempt)
    """
    farm.worker(hub.target, "--processes", "1", "--max-jobs-per-process", "1", app=write_module(farm, module))
    assert [it.result for it in hub.map("echo", range(2))] == [1, 1]


@pytest.mark.parametrize("lease", [1])
def test_a_replaced_process_exits_in_order_and_a_successor_that_hangs_holds_no_job(hub, farm, monkeypatch):
    module = """
        import atexit
        atexit.register(lambda: open("exited", "w").close())
        while os.path.exists("slow"):
            time.sleep(0.01)
        app.job(name="echo")(lambda: os.path.exists("exited"))
    """
    monkeypatch.chdir(farm.folder)
    monkeypatch.syspath_prepend(farm.folder)
    monkeypatch.setattr("nacp._processes._PLANNED_START", 0)
    with nacp.work(write_module(farm, module), hub.target, processes=1, max_jobs_per_process=1):
        (farm.folder / "slow").touch()
        assert hub.run("echo").result() is False
        job = hub.run("echo", key="k")
        until(lambda: any(ends(hub, "k")))
        (farm.folder / "slow").unlink()
        assert (job.result(), set(ends(hub, "k"))) == (True, {"handed-over", "succeeded"})


@pytest.mark.parametrize(("busy_for", "is_handed_back"), [(0.25, False), (0.75, True)])
def test_a_slow_start_hands_a_job_back_only_if_no_other_process_is_taking_jobs(monkeypatch, busy_for, is_handed_back):
    clock, running, waiting = SimpleNamespace(monotonic=lambda: 100), Mock(), Mock()
    monkeypatch.setattr(_processes, "time", clock)
    monkeypatch.setattr(_processes, "Reader", lambda *_: Mock(take=Mock(side_effect=[running, waiting, nacp.Timeout])))
    calls = _processes._Calls(Mock(), lambda _: True)
    assert calls.take() is running
    clock.monotonic = lambda: 100 + busy_for
    calls.defer_waiting()
    assert waiting.fail.called is is_handed_back


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ({"max_jobs_per_process": 5}, "applies only to `def` jobs in processes"),
        ({"max_memory_per_process": 2**30}, "applies only to `def` jobs in processes"),
        ({"max_jobs_per_process": 0}, "must be at least 1"),
        ({"max_memory_per_process": "2GiB"}, "must be a number"),
    ],
)
def test_a_limit_that_would_not_apply_is_refused(options, error):
    with pytest.raises((ValueError, TypeError), match=error):
        nacp.work(tasks.app, listen="127.0.0.1:0", **options)


def test_a_size_needs_a_unit():
    assert [_size(it) for it in ("500MB", "1.5GiB", "64 kib")] == [500_000_000, 3 << 29, 65536]
    for text in ("200000", "0MB", "1G"):
        with pytest.raises(ArgumentTypeError, match="not a size such as"):
            _size(text)


@pytest.mark.parametrize("lease", [4])
def test_a_replacement_has_its_predecessors_index_and_none_of_the_workers_changes(hub, farm):
    module = """
        DEVICE = os.environ.setdefault("DEVICE", os.environ.get("NACP_PROCESS_INDEX", "worker"))
        with open("devices", "a") as file:
            file.write(DEVICE + "\\n")
        app.ability(name="here")(lambda: None)
        app.job(name="crashes")(lambda: os._exit(10 + int(DEVICE)))
    """
    farm.worker(hub.target, "--processes", "2", app=write_module(farm, module))
    with pytest.raises(nacp.Failed, match=r"exited with code 1[01]") as raised:
        hub.run("crashes").result()
    devices = until(lambda: len(lines := (farm.folder / "devices").read_text().split()) == 4 and lines)
    assert (sorted(devices[:2]), devices[2:]) == (["0", "1"], ["worker", str(raised.value)[-1]])


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ([], [0, False, None, []]),
        (["-O", "-u", "-X", "mine=1", "-W", "error::BytesWarning"], [1, True, "1", ["error::BytesWarning"]]),
    ],
)
def test_processes_keep_the_interpreters_flags(hub, farm, flags, expected):
    module = """
        @app.job
        def echo():
            return [sys.flags.optimize, sys.stdout.write_through, sys._xoptions.get("mine"), sys.warnoptions]
    """
    farm.env = {name: farm.env[name] for name in farm.env if name not in ("PYTHONUNBUFFERED", "PYTHONWARNINGS")}
    app = write_module(farm, module)
    farm.start(sys.executable, *flags, "-m", "nacp", "work", app, "-t", hub.target, "--processes", "1")
    assert hub.run("echo").result() == expected


def test_a_worker_without_handlers_does_not_start(hub, farm, mode):
    code, _, errors = farm.run(sys.executable, "-m", "nacp", "work", write_module(farm), "-t", hub.target, *mode)
    assert (code, errors) == (2, "error: own:app has no handlers: import the modules that register them\n")


def test_a_program_without_handlers_can_only_listen(hub):
    with pytest.raises(nacp.StartError, match="the app has no handlers"):
        nacp.work(nacp.App(), hub.target)
    with nacp.work(nacp.App(), listen="127.0.0.1:0") as publisher:
        assert publisher.emit("news") == 0
