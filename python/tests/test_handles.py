"""A dropped handle or stream frees what it holds at once, without the garbage collector."""

import asyncio
import contextlib
import gc
import signal

import pytest
from conftest import complete, record, until

import nacp


@pytest.fixture(autouse=True)
def no_collector():
    gc.disable()
    yield
    gc.enable()


def give_up(api, wait):
    """Lets a wait time out and, in asyncio, cancels another."""

    async def time_out_and_cancel():
        # An exception that leaves `asyncio.run` is in a cycle with the frames that it has passed.
        with contextlib.suppress(nacp.Timeout):
            await wait(timeout=0)
        task = asyncio.ensure_future(wait())
        await asyncio.sleep(0)
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task

    if api is nacp.aio:
        asyncio.run(time_out_and_cancel())
    else:
        with contextlib.suppress(nacp.Timeout):
            wait(timeout=0)


def test_a_process_can_join_a_job_more_often_than_a_link_has_requests(remote):
    async def join(client, times):
        return {await (await client.join("echo", "k")).state() for _ in range(times)}

    async def main():
        async with nacp.aio.connect(remote.address) as client:
            await client.run("echo", key="k")
            return await asyncio.gather(*(join(client, 16_384 // 64 + 1) for _ in range(64)))

    assert asyncio.run(main()) == [{"queued"}] * 64
    with nacp.connect(remote.address) as client:
        assert record(client, "k").stage == "queued"


def test_a_wait_that_was_given_up_does_not_keep_a_job_handle(api, remote, caplog):
    client = complete(api.connect(remote.address))
    remote.freeze()
    job = complete(client.run("typo"))
    items = aiter(job) if api is nacp.aio else iter(job)
    give_up(api, job.result)
    give_up(api, items.next)
    del job, items
    remote.process.send_signal(signal.SIGCONT)
    # The library reports the refusal only once the native handle is gone.
    assert "handle was dropped" in until(lambda: caplog.messages)[0]
    with pytest.raises(nacp.Undelivered, match="1 that the log names"):
        complete(client.close())


def test_a_wait_that_was_given_up_does_not_keep_a_subscription(api, hub):
    client = complete(api.connect(hub.target))
    events = complete(client.subscribe("a"))
    give_up(api, events.next)
    del events
    until(lambda: hub.emit("a") == 0)
    complete(client.close())
