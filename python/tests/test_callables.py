"""Handlers as people write them: decorators, awaitables, task groups and final errors."""

import asyncio
import functools
import shutil
import sys
from dataclasses import dataclass

import pytest
from conftest import PATIENCE, await_departures, ends, record
from own_module import write_module

import nacp

DECORATED = """
    def passing(function):
        @functools.wraps(function)
        def wrapper(*arguments, **named):
            return function(*arguments, **named)
        return wrapper

    loops = set()

    @app.job
    @passing
    async def echo(number: int):
        loops.add(asyncio.get_running_loop())
        return [number * 2, len(loops)]

    @app.job
    @passing
    async def steps(ctx):
        try:
            await ctx.receive(timeout=0.01)
        except nacp.Timeout:
            await ctx.part("ready")
        try:
            await ctx.part(await ctx.receive())
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            await ctx.checkpoint("last")
            logging.warning("cancelled")
            raise
"""


def test_a_coroutine_under_a_plain_decorator_is_awaited_in_one_loop_and_cancelled_by_an_abort(hub, farm, mode):
    farm.worker(hub.target, *mode, "--kill-after", "1h", app=write_module(farm, DECORATED))
    assert [it.result for it in hub.map("echo", range(6))] == [[2 * number, 1] for number in range(6)]
    job = hub.run("steps", key="k")
    items = iter(job)
    assert next(items).value == "ready"
    job.send("input")
    assert next(items).value == "input"
    job.abort()
    with pytest.raises(nacp.Aborted):
        job.result(PATIENCE)
    assert hub.log(record(hub, "k")).text == "WARNING root: cancelled\n"


@dataclass
class Number:
    value: int


async def double(number: "Number"):
    return number.value * 2


class Doubler:
    async def __call__(self, number: "Number"):
        return await double(number)


class Later:
    def __init__(self, number: Number):
        self._number = number

    def __await__(self):
        return double(self._number).__await__()


@functools.wraps(double)
def runs_its_own_loop(number):
    return asyncio.run(double(number))


async def forgets_to_await(number: Number):
    return double(number)


def test_a_wrapper_that_runs_its_own_loop_gets_a_thread_whatever_the_wrapped_context_is():
    async def inner(ctx: nacp.AsyncJobContext, number: int):
        return number + 1

    def run(*arguments):
        return asyncio.run(inner(*arguments))

    around_partial = functools.wraps(inner)(functools.partial(run))
    wrapper = functools.wraps(inner)(lambda *arguments: run(*arguments))
    app = nacp.App()
    for index, handler in enumerate([wrapper, functools.partial(wrapper), around_partial]):
        app.job(name=f"job{index}")(handler)
    with nacp.work(app, listen="127.0.0.1:0") as worker, nacp.connect(worker.target) as client:
        assert [client.run(f"job{index}", 1).result() for index in range(3)] == [2] * 3


def test_any_callable_that_returns_an_awaitable_is_awaited():
    app = nacp.App()
    handlers = [Doubler(), functools.partial(Doubler()), functools.partial(double), Later]
    handlers += [runs_its_own_loop, forgets_to_await, lambda it: double(Number(**it))]
    for index, handler in enumerate(handlers):
        app.job(name=f"job{index}")(handler)
        app.ability(name=f"ability{index}")(handler)

    @app.job
    def needs_a_loop(ctx: nacp.AsyncJobContext, number: Number):
        return asyncio.create_task(double(number))

    with nacp.work(app, listen="127.0.0.1:0") as worker, nacp.connect(worker.target) as client:
        assert [client.run(f"job{index}", Number(2)).result() for index in range(7)] == [4] * 7
        assert [client.call(f"ability{index}", Number(2)) for index in range(7)] == [4] * 7
        assert client.run("needs_a_loop", Number(2)).result() == 4
    with pytest.raises(TypeError, match="has no name"):
        app.job(Doubler())


def test_a_returned_coroutine_runs_in_the_programs_loop_and_is_handed_over_when_that_ends(hub):
    app, loops = nacp.App(), []

    async def wait(ctx):
        loops.append(asyncio.get_running_loop())
        ctx.progress("started")
        await asyncio.Event().wait()

    app.job(name="echo")(lambda ctx: wait(ctx))

    async def main():
        worker = await nacp.aio.work(app, hub.target)
        await anext(aiter(await worker.run("echo", key="k")))
        assert loops == [asyncio.get_running_loop()]
        return worker

    assert nacp.Worker(asyncio.run(main())._service).wait(PATIENCE)
    await_departures(hub)
    assert (record(hub, "k").stage, set(ends(hub, "k"))) == ("queued", {"handed-over"})


GROUPED = """
    async def in_groups(*functions):
        async def call(function):
            function()

        async def nested():
            async with asyncio.TaskGroup() as group:
                for function in functions:
                    group.create_task(call(function))

        async with asyncio.TaskGroup() as group:
            group.create_task(nested())

    def throw(name):
        raise getattr(nacp, name, ValueError)(name.lower())

    def spin(ctx):
        ctx.progress("started")
        while True:
            ctx.check()
            time.sleep(0.01)

    @app.job(name="echo")
    async def coroutine(ctx, errors):
        await in_groups(*[functools.partial(throw, name) for name in errors] or [lambda: spin(ctx)])

    app.job(name="area")(lambda ctx, errors: asyncio.run(coroutine(ctx, errors)))
"""


@pytest.mark.skipif(sys.version_info < (3, 11), reason="task groups are new in Python 3.11")
def test_an_exception_in_a_task_group_ends_a_job_as_it_does_outside_one(hub, farm, mode):
    farm.worker(hub.target, *mode, app=write_module(farm, GROUPED))
    for name in ["echo", "area"]:
        for errors, expected, message in [
            (["BadArgument"], nacp.BadArgument, "badargument$"),
            (["Other", "BadArgument"], nacp.BadArgument, "badargument$"),
            (["Other", "PermanentError"], nacp.Failed, "permanenterror$"),
            (["Other", "Interrupted"], nacp.Failed, "BaseExceptionGroup"),
        ]:
            key = "-".join([name, *errors])
            with pytest.raises(expected, match=message):
                hub.run(name, errors, key=key).result()
            assert ("\nValueError\n" in hub.log(record(hub, key)).text) == ("Other" in errors)
        job = hub.run(name, [], key=name)
        next(iter(job))
        job.abort()
        with pytest.raises(nacp.Aborted):
            job.result(PATIENCE)
        assert hub.log(record(hub, name)).text == ""


def test_a_permanent_error_fails_a_job_with_its_message(hub):
    app = nacp.App()

    @app.job
    def echo():
        raise nacp.PermanentError("the account is closed")

    with nacp.work(app, hub.target), pytest.raises(nacp.Failed) as raised:
        hub.run("echo", key="k").result()
    assert (type(raised.value), str(raised.value).rpartition(": ")[2]) == (nacp.Failed, "the account is closed")
    assert "PermanentError" not in str(raised.value)
    assert hub.log(record(hub, "k")).text.endswith("PermanentError: the account is closed\n")


FINAL = """
    @app.job(name="echo")
    def plain(error):
        raise {"permanent": nacp.PermanentError, "argument": nacp.BadArgument, "other": ValueError}[error]("no")

    @app.job(name="area")
    async def awaited(error):
        plain(error)

    if sys.version_info >= (3, 11):
        @app.job(name="fails")
        async def grouped(error):
            async with asyncio.TaskGroup() as group:
                group.create_task(awaited(error))
"""


def test_a_hub_with_retries_never_retries_a_final_error(farm, empty_store, mode):
    names = ["echo", "area", "fails"] if sys.version_info >= (3, 11) else ["echo", "area"]
    queues = dict.fromkeys(names, nacp.Queue(retries=2, retry_delay=0))
    with nacp.start_hub(shutil.copy(empty_store, farm.folder / "jobs.redb"), queues) as hub:
        farm.worker(hub.target, *mode, app=write_module(farm, FINAL))
        for name in names:
            for error, attempts in [("permanent", 1), ("argument", 1), ("other", 3)]:
                key = f"{name}-{error}"
                with pytest.raises(nacp.BadArgument if error == "argument" else nacp.Failed):
                    hub.run(name, error, key=key).result(PATIENCE)
                assert ends(hub, key) == ["failed"] * attempts, key


@pytest.mark.skipif(sys.version_info < (3, 14), reason="annotations are deferred since Python 3.14")
def test_only_the_annotations_of_the_argument_must_exist(hub):
    app = nacp.App()

    @app.job
    def echo(ctx: OnlyForTypeCheckers, number: Number) -> OnlyForTypeCheckers:  # noqa: F821
        return number.value

    with nacp.work(app, hub.target):
        assert hub.run("echo", Number(1)).result() == 1

    @app.job
    def area(size: OnlyForTypeCheckers):  # noqa: F821
        pass

    with pytest.raises(TypeError, match="the handler 'area': name 'OnlyForTypeCheckers' is not defined"):
        nacp.work(app, hub.target)
