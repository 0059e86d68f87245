"""Jobs, batches and scheduling at a hub."""

import itertools
import pickle
from datetime import datetime, timedelta, timezone
from functools import partial

import pytest
import tasks
from conftest import PATIENCE, ends, record, until

import nacp


def test_a_job_has_progress_parts_signals_checkpoints_and_a_result(hub, farm, mode):
    farm.worker(hub.target, *mode)
    with nacp.connect(hub.target) as client:
        job = client.run("steps", key="k")
        items = iter(job)
        assert (job.key, job.is_created, next(items).value["from"]) == ("k", True, None)
        job.send([1])
        assert next(items) == nacp.Item([1], is_part=True, missed=0, part_number=0, is_repeat=False)
        job.pause()
        until(lambda: job.state() == "paused")
        job.send("stop")
        with pytest.raises(nacp.Timeout):
            job.result(timeout=0.3)
        job.resume()
        assert [job.result(), job.result(), list(items)] == [[1, "k", None], [1, "k", None], []]
        again = client.run("steps", key="k")
        assert (again.is_created, again.result()) == (False, client.join("steps", "k").result())


def test_unread_parts_do_not_hold_up_a_result(hub, farm):
    farm.worker(hub.target)
    job = hub.run("steps", key="k")
    for step in [1, 2, "stop"]:
        job.send(step)
    job.result(timeout=PATIENCE)
    assert [item.value for item in job if item.is_part] == [1, 2]


def test_an_abort_interrupts_the_handler(hub, farm, mode):
    farm.worker(hub.target, *mode)
    job = hub.run("steps", key="k")
    next(iter(job))
    job.abort()
    with pytest.raises(nacp.Aborted):
        job.result()
    assert hub.log(record(hub, "k")).text == "interrupted: aborted\n"


def test_a_traceback_and_log_records_go_to_the_job_log(hub, farm, mode):
    farm.worker(hub.target, *mode)
    with pytest.raises(nacp.Failed, match=r"^ValueError: boom$") as raised:
        hub.run("fails", "boom", key="k").result()
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (type(copy), copy.reason) == (nacp.Failed, "processor-failed")
    lines = hub.log(record(hub, "k")).text.splitlines()
    assert lines[:2] == ["INFO mine: about to fail with boom", "Traceback (most recent call last):"]
    assert "tasks.py" in lines[2] and lines[-1] == "ValueError"


def test_refusals_carry_their_reason_codes(hub):
    hub.run("echo", 1, key="k")
    with nacp.connect(hub.target) as client:
        for attempt, error, reason in [
            (lambda: client.run("echo", 2, key="k"), nacp.Refused, "key-in-use"),
            (lambda: client.run("typo", key="k", priority=1), nacp.NotFound, "not-found"),
            (lambda: client.join("echo", "other"), nacp.NotFound, "not-found"),
            (lambda: client.run("echo", timeout=0.01).result(), nacp.Timeout, "timeout"),
        ]:
            with pytest.raises(error) as raised:
                attempt()
            assert raised.value.reason == reason
    with pytest.raises(nacp.Closed):
        client.queues()


@pytest.mark.parametrize(
    ("attempt", "error"),
    [
        (lambda hub: hub.run("echo", priorty=1), TypeError),
        (lambda hub: hub.run("echo", priority=2**31), ValueError),
        (lambda hub: hub.run("echo", key=""), ValueError),
        (lambda hub: hub.run("echo", delay=-1), ValueError),
        (lambda hub: hub.run("echo", start_at=datetime(2030, 1, 1)), ValueError),
        (lambda hub: list(hub.map("echo", [1], key=int)), TypeError),
        (lambda hub: hub.abort(), ValueError),
        (lambda hub: hub.abort(bacth="june"), TypeError),
        (lambda hub: hub.abort(batch=None), ValueError),
        (lambda hub: hub.abort(stage="done"), ValueError),
    ],
)
def test_a_mistaken_option_changes_nothing(hub, attempt, error):
    hub.run("echo", key="k")
    with pytest.raises(error):
        attempt(hub)
    assert [job.stage for job in hub.history()] == ["queued"]


def test_map_keeps_the_input_order_and_reads_only_a_window_ahead(hub, farm, mode):
    farm.worker(hub.target, *mode)
    sizes = ({"sizes": [{"width": "x" if n == 2 else n}], "scale": 2} for n in itertools.count())
    outcomes = list(itertools.islice(hub.map("area", sizes, window=10, batch="june"), 30))
    assert [it.result for it in outcomes] == [None if n == 2 else 2.0 * n for n in range(30)]
    assert (outcomes[2].ok, outcomes[2].error.reason) == (False, "bad-argument")
    assert 30 <= next(sizes)["sizes"][0]["width"] <= 39
    with pytest.raises(nacp.NotFound):
        next(hub.map("typo", [1]))


def test_map_continues_across_a_restart_of_the_hub(farm, reserved_address):
    flags = ["hub", "--store", "jobs.redb", "--job", "gated", "--listen"]
    process, address = farm.service(*flags, reserved_address)
    farm.worker(address)
    (farm.folder / "first").touch()
    with nacp.connect(address) as hub:
        outcomes = hub.map("gated", ["first", "second", "first"])
        assert next(outcomes).ok
        process.kill()
        process.wait()
        farm.service(*flags, address)
        (farm.folder / "second").touch()
        assert [it.ok for it in outcomes] == [True, True]


def test_a_batch_is_submitted_once_then_retried_read_and_deleted(hub, farm):
    assert hub.submit("fails", ["a", "a", "b"], batch="june") == nacp.Submitted(created=3, existing=0)
    assert hub.submit("fails", ["b", "a", "a"], batch="june") == nacp.Submitted(created=0, existing=3)
    hub.submit("echo", [2**100], key=str, batch="june")
    with pytest.raises(nacp.Refused, match="1 jobs were left out"):
        hub.submit("echo", [str(2**100)], key=str)
    assert [(it.ok, it.error) for it in hub.results(batch="june")] == [(False, None)] * 4
    farm.worker(hub.target)
    until(lambda: sum(batch.unfinished for batch in hub.batches("june")) == 0)
    hub.pause("fails")
    assert [(it.argument, it.result, it.error and str(it.error)) for it in hub.results(batch="june")] == [
        *[(text, None, f"ValueError: {text}") for text in "aab"],
        (2**100, 2**100, None),
    ]
    assert hub.retry(batch="june", dry_run=True) == hub.retry(batch="june") == nacp.Selected(3, 0, 0)
    assert [(it.queued, it.is_paused) for it in hub.queues() if it.name == "fails"] == [(3, True)]
    assert [hub.abort(name="fails").applied, hub.delete(stage=["aborted", "failed"]).applied] == [3, 3]


def test_a_mistyped_batch_is_not_found(hub):
    hub.submit("echo", [1], batch="june")
    for use in [lambda: list(hub.results(batch="jun")), lambda: hub.retry(batch="jun"), lambda: hub.abort(batch="jun")]:
        with pytest.raises(nacp.NotFound, match="no batch 'jun' is visible at hub"):
            use()
    assert list(hub.results(batch="june", stage="failed")) == []
    assert hub.retry(batch="june") == nacp.Selected(0, 0, 0)


def test_a_mistyped_name_warns_and_selects_nothing(hub):
    hub.submit("echo", [1], batch="june")
    with pytest.warns(UserWarning) as caught:
        reports = [use(name="ecoh") for use in [hub.retry, hub.abort, hub.delete, partial(hub.prioritize, 1)]]
        assert [*hub.results(name="ecoh"), *hub.history(name="ecoh"), *hub.history(batch="jun")] == []
        assert [*hub.results(name="area"), *hub.history(name="area")] == []
        reports.append(hub.abort(name="area"))
    assert [(str(it.message), it.filename) for it in caught] == [
        *[("no job name 'ecoh' is visible at hub", __file__)] * 6,
        ("no batch 'jun' is visible at hub", __file__),
    ]
    assert reports == [nacp.Selected(0, 0, 0)] * 5
    assert [it.is_unknown_name for it in reports] == [True, True, True, True, False]


def test_a_batch_that_goes_between_two_pages_is_an_error(hub):
    # One more than a page.
    hub.submit("echo", range(257), batch="june")
    hub.abort(batch="june")
    results = hub.results(batch="june")
    next(results)
    assert hub.delete(batch="june").applied == 257
    assert len([next(results) for _ in range(255)]) == 255
    with pytest.raises(nacp.Expired, match=r"^the rest of the batch 'june' is gone from the hub$"):
        next(results)


def test_the_jobs_of_a_retired_name_can_still_be_selected(tmp_path):
    with nacp.start_hub(tmp_path / "jobs.redb", ["old"]) as hub:
        hub.run("old", key="k").abort()
    with nacp.start_hub(tmp_path / "jobs.redb", ["new"]) as hub:
        assert ([it.key for it in hub.results(name="old")], hub.delete(name="old").applied) == (["k"], 1)


def test_jobs_start_by_priority_and_never_early(hub):
    soon = datetime.now(timezone.utc) + timedelta(seconds=1)
    jobs = [
        hub.run("echo", key="timed", priority=9, start_at=soon),
        hub.run("echo", key="low", concurrency_key="tenant"),
        hub.run("echo", key="high", priority=5),
        hub.run("echo", key="raised"),
    ]
    assert hub.prioritize(7, key="raised").applied == 1
    hub.pause(record(hub, "timed"))
    with nacp.work(tasks.app, hub.target):
        jobs[1].result()
        hub.resume(record(hub, "timed"))
        jobs[0].result()
    starts = [record(hub, key).attempts[0].started_at for key in ["raised", "high", "low", "timed"]]
    assert starts == sorted(starts) and starts[-1] >= soon
    assert record(hub, "low").concurrency_key == "tenant"


def test_an_embedded_hub_retries_ticks_and_keeps_its_jobs(tmp_path):
    queues = {"resumes": nacp.Queue(retries=1, retry_delay=0), "echo": nacp.Queue()}
    schedules = {"often": nacp.Schedule("echo", 7, every=0.1), "nightly": nacp.Schedule("echo", cron="0 2 * * *")}
    with nacp.start_hub(tmp_path / "jobs.redb", queues) as hub:
        hub.run("resumes", "state", key="k")
        with pytest.raises(nacp.StartError):
            nacp.start_hub(tmp_path / "jobs.redb", queues)
    with nacp.start_hub(tmp_path / "jobs.redb", queues, schedules=schedules) as hub, nacp.work(tasks.app, hub.target):
        assert (hub.join("resumes", "k").result(), ends(hub, "k")) == ("state", ["failed", "succeeded"])
        until(lambda: any(it.result == 7 and it.key.startswith("often@") for it in hub.results(name="echo")))
        assert [it.recurrence for it in hub.queues()[0].schedules] == ["0 2 * * * (UTC)", "every 100ms"]


def test_map_yields_the_outcomes_before_a_bad_input(hub):
    results = []
    with nacp.work(tasks.app, hub.target), pytest.raises(TypeError, match=r"arguments\[2\]"):
        results.extend(it.result for it in hub.map("echo", [0, 1, object(), 3]))
    assert results == [0, 1]


def test_a_mistaken_input_or_selector_changes_nothing(hub):
    for arguments in ("text", {"id": 1}):
        with pytest.raises(TypeError, match="one item for each job"):
            hub.submit("echo", arguments)
    with pytest.raises(ValueError, match="stage must not be empty"):
        hub.delete(stage=iter([]))
    assert list(hub.history()) == []


def test_a_hub_that_names_its_workers_still_sends_events(tmp_path):
    with nacp.start_hub(tmp_path / "named.redb", ["echo"], workers=["w"]) as hub, nacp.connect(hub.target) as client:
        events = client.subscribe("a:*")
        hub.emit("a:b", 1)
        assert events.next().value == 1
