"""A worker's failures and what its handlers print reach its output."""

import logging
import subprocess

import pytest
from conftest import PATIENCE, record
from own_module import write_module

import nacp

# Each job changes the configuration that the module has made, and fails.
SABOTAGE = """
    import logging.config

    def configure(handler={}, **root):
        console = {"class": "logging.StreamHandler", "formatter": "own", **handler}
        logging.disable(logging.NOTSET)
        logging.config.dictConfig({
            "version": 1,
            "formatters": {"own": {"format": "OWN %(message)s"}, "needy": {"format": "%(request)s"}},
            "handlers": {"console": console},
            "root": {"handlers": ["console"], "level": "INFO", **root},
        })

    configure()
    WAYS = {
        "import": lambda: None,
        "again": configure,
        "root-level": lambda: configure(level="CRITICAL"),
        "handler-level": lambda: configure({"level": "ERROR"}),
        "no-handler": lambda: configure(handlers=[]),
        "null": lambda: configure({"class": "logging.NullHandler"}),
        "format": lambda: configure({"formatter": "needy"}),
        "filter": lambda: (configure(), logging.root.handlers[0].addFilter(lambda _: False)),
        "raising-filter": lambda: (configure(), logging.root.handlers[0].addFilter(lambda _: 1 / 0)),
        "disable": lambda: (configure(), logging.disable()),
    }

    @app.job
    def fails(way):
        WAYS[way]()
        raise OSError(way)
"""
WAYS = ["import", "again", "root-level", "handler-level", "no-handler", "null", "format", "filter"]
WAYS += ["raising-filter", "disable"]


def errors_after(hub, farm, ways, *flags):
    worker = farm.worker(hub.target, *flags, app=write_module(farm, SABOTAGE), stderr=subprocess.PIPE)
    for way in ways:
        with pytest.raises(nacp.Failed, match=f"OSError: {way}"):
            hub.run("fails", way, key=way).result()
        assert hub.log(record(hub, way)).text.endswith("\nOSError\n")
    worker.kill()
    return worker.communicate(timeout=PATIENCE)[1].splitlines()


@pytest.mark.parametrize("flags", [[], ["--processes", "1"]])
def test_each_failure_is_shown_once_whatever_the_module_does_to_logging(hub, farm, flags):
    lines = errors_after(hub, farm, WAYS, *flags)
    assert [it for it in lines if it.startswith("OSError")] == [f"OSError: {way}" for way in WAYS]
    assert [it for it in lines if it.startswith("OWN fails")] == [
        f"OWN fails has failed (key {it!r})" for it in WAYS[:2]
    ]


def test_only_the_log_level_hides_a_failure(hub, farm):
    [line] = (it for it in errors_after(hub, farm, ["root-level"], "--log-level", "error") if "OSError" in it)
    # Without this line, an outsider's error id would lead nowhere.
    assert "ERROR nacp: a handler failed error_id=" in line


def test_a_worker_in_a_program_enables_the_logger_that_dictconfig_has_disabled(hub, caplog, monkeypatch):
    monkeypatch.setattr(logging.getLogger("nacp"), "disabled", True)
    with nacp.work("tasks:app", hub.target), pytest.raises(nacp.Failed):
        hub.run("fails", "boom", key="k").result()
    assert "fails has failed (key 'k')" in caplog.messages


@pytest.mark.parametrize(("kind", "flags"), [("def", []), ("def", ["--processes", "1"]), ("async def", [])])
def test_output_is_written_at_the_end_of_a_line_or_a_job(hub, farm, kind, flags):
    module = f"""
        @app.job
        {kind} echo(ctx, text: str):
            print(text, end="")
            ctx.progress("printed")
            if text.endswith("\\n"):
                time.sleep(600)
    """
    farm.env.pop("PYTHONUNBUFFERED", None)
    output = farm.folder / "output"
    with output.open("w") as file:
        farm.worker(hub.target, *flags, app=write_module(farm, module), stdout=file)
    hub.run("echo", "unfinished").result()
    assert output.read_text() == "unfinished"
    next(iter(hub.run("echo", " line\n", key="k")))
    assert output.read_text() == "unfinished line\n"
