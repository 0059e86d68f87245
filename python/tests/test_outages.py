"""Timeouts, and callers whose hub is down, frozen or back."""

import inspect
import math
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
import tasks
from conftest import PATIENCE, complete, record, until

import nacp

SHORT = 0.05


def with_default(client, timeout):
    """A stall could fail a test's set-up, if `connect` itself had so short a timeout."""
    client._core.timeout = timeout
    return client


LOCAL = {"Client.to", "Client.emit", "Client.links", "Client.watch_links", "Job.state", "Stream.close"}


def test_every_call_that_can_wait_takes_a_timeout(api):
    calls = {name: it for name in api.__all__ if inspect.isfunction(it := getattr(api, name)) and name != "convert"}
    for name in ["Client", "Worker", "Job", "Stream"]:
        for method, it in inspect.getmembers(getattr(api, name), inspect.isfunction):
            if method[0] != "_" and it not in calls.values():
                calls[f"{name}.{method}"] = it
    assert {name for name, it in calls.items() if "timeout" not in inspect.signature(it).parameters} == LOCAL


def requests(client, job, row):
    return {
        "call": lambda **limit: client.call("echo", **limit),
        "run": lambda **limit: client.run("echo", key="new", **limit),
        "join": lambda **limit: client.join("echo", "k", **limit),
        "map": lambda **limit: client.map("echo", [1], **limit),
        "submit": lambda **limit: client.submit("echo", [1], **limit),
        "log": lambda **limit: client.log(row, **limit),
        "pause": lambda **limit: client.pause(row, **limit),
        "resume": lambda **limit: client.resume("echo", **limit),
        "prioritize": lambda **limit: client.prioritize(1, key="k", **limit),
        "start_now": lambda **limit: client.start_now(key="k", **limit),
        "subscribe": lambda **limit: client.subscribe("a", **limit),
        "run without a key": lambda **limit: client.run("echo", **limit),
        "job.send": lambda **limit: job.send(1, **limit),
        **{
            name: partial(getattr(client, name), key="k") for name in ["results", "history", "retry", "abort", "delete"]
        },
        **{name: getattr(client, name) for name in ["queues", "batches"]},
        **{f"{it}_schedule": partial(getattr(client, f"{it}_schedule"), "s") for it in ["start", "pause", "resume"]},
        **{f"job.{name}": getattr(job, name) for name in ["pause", "resume", "abort"]},
    }


def test_a_request_that_times_out_while_the_hub_is_down_is_never_sent(api, remote):
    client = complete(api.connect(remote.address))
    job = complete(client.run("echo", key="k"))
    row = complete(client.history(key="k"))
    calls = requests(client, job, row)
    public = {name for name, _ in inspect.getmembers(api.Client, inspect.isfunction) if name[0] != "_"}
    assert {f"Client.{name}" for name in public - {*calls, "close"}} <= LOCAL
    remote.stop(client)
    for default, limit in [(math.inf, {"timeout": SHORT}), (SHORT, {})]:
        with_default(client, default)
        for name, call in calls.items():
            with pytest.raises(nacp.Timeout) as raised:
                complete(call(**limit))
            if name != "call" or not limit:
                expected = ("hub was not reachable within 0.05 s; nothing was sent", "unreachable")
                assert raised.value.args == expected, name
    remote.start()
    [echo, _] = complete(client.queues(timeout=math.inf))
    assert (echo.queued, echo.unfinished, complete(client.history(timeout=PATIENCE))) == (1, 1, row)
    complete(client.close())


def test_the_timeout_of_connect_limits_it_and_becomes_the_default(api, remote):
    client = complete(api.connect(remote.address, timeout=PATIENCE))
    assert client._core.timeout == client.to("hub")._core.timeout == PATIENCE
    remote.stop(client)
    with pytest.raises(nacp.Timeout, match=r"^cannot connect within 0\.05 s$"):
        complete(api.connect(remote.address, keep_trying=True, timeout=SHORT))
    with pytest.raises(ValueError, match="not negative"):
        complete(client.queues(timeout=-1))
    complete(client.close())


def test_a_request_without_a_response_says_what_it_may_have_done(api, remote):
    client = complete(api.connect(remote.address))
    job = complete(client.run("echo", key="k"))
    remote.freeze()
    with_default(client, SHORT)
    for call, effect in [
        (client.queues, ""),
        (lambda: client.run("echo", key="new"), "; the job may have been accepted"),
        (lambda: client.submit("echo", [1, 2]), "; 2 jobs may have been stored"),
        (lambda: client.abort(key="k"), "; some jobs may have been changed"),
        (lambda: client.abort(key="k", dry_run=True), ""),
        (job.abort, "; the abort may have been delivered"),
    ]:
        with pytest.raises(nacp.Timeout) as raised:
            complete(call())
        assert raised.value.args == (f"hub did not respond within 0.05 s{effect}", "timeout")
    complete(client.close())


def test_an_interrupted_submit_says_how_far_it_has_come(remote):
    def arguments():
        yield from range(1000)
        remote.stop(with_default(client, SHORT))
        yield 1000

    with nacp.connect(remote.address) as client, pytest.raises(nacp.Timeout) as raised:
        client.submit("echo", arguments())
    assert str(raised.value).endswith("; the first 1000 jobs were submitted, and nothing more was sent")


def test_the_default_limits_an_outage_and_not_a_job(api, remote):
    client = complete(api.connect(remote.address))
    job, events = complete(client.run("steps", key="k")), complete(client.subscribe("a"))
    delayed = complete(client.run("echo", 1, key="late", delay=6 * SHORT))
    with_default(client, SHORT)
    with nacp.work(tasks.app, remote.address):
        assert complete(delayed.result()) == 1
        items = job.__aiter__() if api is nacp.aio else iter(job)
        complete(items.next())
        remote.stop(client)
        for wait in (job.result, items.next, events.next):
            with pytest.raises(nacp.Timeout, match=r"^hub has been unreachable for 0\.05 s"):
                complete(wait())
        remote.start()
        complete(job.send("stop", timeout=PATIENCE))
        assert complete(job.result(PATIENCE))[1] == "k"
    complete(client.close())


def test_a_gateways_choice_queues_nothing_while_no_worker_is_reachable(farm):
    (farm.folder / "gateway.toml").write_text('listen = ["127.0.0.1:0"]\neverybody = true')
    _, address = farm.service("gateway", "gateway.toml")
    with nacp.connect(address) as gateway:
        with_default(gateway, SHORT)
        for call in (lambda: gateway.run("echo", key="k"), lambda: next(gateway.map("echo", [1]))):
            with pytest.raises(nacp.Timeout, match=r"^a worker for 'echo' was not reachable .* nothing was sent$"):
                call()
        with nacp.work(tasks.app, address):
            assert with_default(gateway, PATIENCE).run("echo", 2, key="k").result() == 2


def test_the_first_request_after_a_lost_link_reaches_the_hub_that_has_returned(farm, reserved_address, empty_store):
    start = partial(nacp.start_hub, shutil.copy(empty_store, farm.folder), ["echo"], listen=reserved_address)
    with start() as hub, nacp.connect(reserved_address) as client:
        # An embedded hub unregisters, which drops the link as the end of the grace period does.
        hub.close()
        until(lambda: not client.links())
        # Each failure also lengthens the backoff.
        for _ in range(3):
            with pytest.raises(nacp.Undelivered, match="no route to app `hub`"):
                client.run("echo")
        with start():
            assert client.run("echo", key="k").is_created


def test_a_run_without_a_key_or_a_timeout_returns_while_the_hub_is_down(api, remote):
    client = complete(api.connect(remote.address))
    remote.stop(client)
    with ThreadPoolExecutor() as pool:
        try:
            job = pool.submit(lambda: complete(client.run("echo"))).result(PATIENCE / 6)
            assert complete(job.state()) != "finished"
        finally:
            with pytest.raises(
                nacp.Undelivered, match=r"1 jobs were not accepted, and may be lost: echo \(no response\)"
            ):
                complete(client.close(timeout=0))


def test_a_run_without_a_key_waits_for_a_hub_that_is_down_if_it_has_a_timeout(remote):
    with nacp.connect(remote.address, timeout=PATIENCE) as client, ThreadPoolExecutor() as pool:
        remote.stop(client)
        running = pool.submit(lambda: (client.run("echo").key, [link.state for link in client.links()]))
        remote.start()
        key, states = running.result()
        assert (states, record(client, key).stage) == (["online"], "queued")


LEAVING = """
import asyncio, sys, nacp
hub = nacp.connect(sys.argv[1])
print(flush=True)
name, limit = input().split()
nacp._losses._ACCEPTING = limit = float(limit)
"""
ENDINGS = [
    "hub.run(name)",
    "job = hub.run(name)",
    "job = hub.run(name); hub.close(timeout=limit)",
    "hub.run(name); del hub",
    "twin = nacp.aio.Client(hub._core); job = asyncio.run(twin.run(name)); asyncio.run(twin.close(timeout=limit))",
    "with hub: hub.run(name); hub._core.timeout = limit; sys.exit(0)",
]
# An exception gives 1, and a client that was never closed 120.
STATUSES = [120, 120, 1, 120, 1, 1]


def test_a_job_that_was_never_accepted_fails_its_caller_however_that_ends(farm, remote):
    def callers():
        pipes = {"stdin": subprocess.PIPE, "stderr": subprocess.PIPE}
        started = [farm.python(LEAVING + ending, remote.address, **pipes) for ending in ENDINGS]
        assert [it.stdout.readline() for it in started] == ["\n"] * len(ENDINGS)
        return started

    def errors(started, statuses, name, limit=PATIENCE):
        with ThreadPoolExecutor(len(started)) as pool:
            texts = list(pool.map(lambda it: it.communicate(f"{name} {limit}", PATIENCE)[1], started))
        assert [it.returncode for it in started] == statuses, texts
        return texts

    assert errors(callers(), [0] * len(ENDINGS), "echo") == [""] * len(ENDINGS)
    with nacp.connect(remote.address) as client:
        assert client.queues()[0].queued == len(ENDINGS)
    for text in errors(callers(), STATUSES, "typo"):
        assert (text.count("1 jobs were not accepted"), "typo" in text) == (1, True), text
    started = callers()
    remote.freeze()
    for text in errors(started, STATUSES, "echo", SHORT):
        assert text.count("1 jobs were not accepted, and may be lost: echo (no response)") == 1, text


def test_a_client_that_is_collected_in_an_event_loop_does_not_block_it(farm, remote):
    script = """
import asyncio, gc, sys, nacp, nacp.aio
nacp._losses._ACCEPTING = 3600
async def main():
    hub = await nacp.aio.connect(sys.argv[1])
    print(flush=True)
    await hub.run(input())
    del hub
    while nacp._losses._ALL:
        await asyncio.sleep(0.01)
        gc.collect()
    print("collected", flush=True)
asyncio.run(main())
"""
    callers = {name: farm.python(script, remote.address, stdin=subprocess.PIPE) for name in ["echo", "typo"]}
    assert [it.stdout.readline() for it in callers.values()] == ["\n"] * 2
    remote.freeze()
    for name, caller in callers.items():
        print(name, file=caller.stdin, flush=True)
        assert caller.stdout.readline() == "collected\n"
    remote.process.send_signal(signal.SIGCONT)
    assert [it.wait(PATIENCE) for it in callers.values()] == [0, 120]


def test_a_failed_exit_status_still_lets_the_script_clean_up(farm, remote):
    script = """
import atexit, sys
atexit.register(lambda: print("cleaned up", file=sys.stderr, flush=True))
import nacp
kept = open("kept", "w")
kept.write("buffered")
nacp.connect(sys.argv[1]).run("typo")
"""
    status, _, errors = farm.run(sys.executable, "-c", script, remote.address)
    assert (status, errors.splitlines()[-1], (farm.folder / "kept").read_text()) == (120, "cleaned up", "buffered")


def test_a_loss_is_reported_if_the_job_and_its_client_are_collected_together(farm, remote):
    script = """
import gc, nacp, sys
cycle = [nacp.connect(sys.argv[1]).run("typo")]
cycle.append(cycle)
del cycle
gc.collect()
"""
    status, _, errors = farm.run(sys.executable, "-c", script, remote.address)
    loss = "1 jobs were not accepted, and may be lost: typo (no job handler registered for 'typo')"
    assert (status, errors.splitlines()) == (120, [loss])


def test_a_loss_does_not_replace_the_exception_that_ends_a_block(remote, caplog):
    with pytest.raises(KeyError), nacp.connect(remote.address) as client:
        raise KeyError(client.run("typo"))
    assert [message.split(":")[0] for message in caplog.messages] == ["1 jobs were not accepted, and may be lost"]


def test_close_raises_if_a_subscriber_may_have_missed_an_event(api, farm):
    script = (
        "import nacp, sys; events = nacp.connect(sys.argv[1], name='ann').subscribe('news'); print(flush=True); input()"
    )
    publisher = complete(api.work(nacp.App(), listen="127.0.0.1:0"))
    subscriber = farm.python(script, publisher.target, stdin=subprocess.PIPE)
    assert subscriber.stdout.readline() == "\n"
    subscriber.kill()
    until(lambda: [link.state for link in publisher.links()] == ["offline"])
    assert publisher.emit("news", 1) == 1
    with pytest.raises(nacp.Undelivered, match="1 subscribers may have missed events: ann"):
        complete(publisher.close())
    complete(publisher.close())


def test_a_refusal_is_logged_once_its_handle_is_dropped_unless_it_was_read(remote, caplog):
    with pytest.raises(nacp.Undelivered, match="1 that the log names"), nacp.connect(remote.address) as client:
        read, unread = client.run("read"), client.run("unread")
        with pytest.raises(nacp.NotFound):
            read.result()
        until(partial(lambda job: job.state() == "finished", unread))
        del read, unread
        until(lambda: caplog.messages)
    assert [message.split()[message.split().index("lost") + 1] for message in caplog.messages] == ["job=unread"]
