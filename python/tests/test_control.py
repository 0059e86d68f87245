"""Dependencies, rates, and control of a hub while it runs."""

import shutil
from datetime import timedelta

import pytest
import tasks
from conftest import PATIENCE, complete, record, until

import nacp


@pytest.fixture
def store(tmp_path, empty_store):
    return shutil.copy(empty_store, tmp_path / "own.redb")


@pytest.fixture
def client(api, hub):
    client = complete(api.connect(hub.target))
    yield client
    complete(client.close())


def test_a_job_waits_for_its_batch_and_only_after_any_forgives_a_failure(hub, client, farm):
    hub.submit("fails", ["boom"], batch="june")
    strict = complete(client.run("echo", 1, key="strict", after="june"))
    complete(client.submit("echo", [2], key=str, after_any="june"))
    waiting = [(it.stage, it.wait_reason, it.after) for it in hub.history()]
    assert waiting == [*[("delayed", "dependency", "june")] * 2, ("queued", "no-worker", None)]
    assert complete(client.start_now(name="echo")) == nacp.Selected(applied=0, skipped=2, denied=0)
    farm.worker(hub.target)
    with pytest.raises(nacp.Failed) as raised:
        complete(strict.result(PATIENCE))
    assert (raised.value.reason, hub.join("echo", "2").result(PATIENCE)) == ("dependency-failed", 2)
    assert complete(client.results(key="strict")).error.reason == "dependency-failed"
    assert complete(client.map("echo", [3], after="june")).error.reason == "dependency-failed"


def test_an_unknown_batch_or_a_second_dependency_is_refused(hub):
    hub.submit("echo", [1], batch="june")
    with pytest.raises(nacp.BadArgument, match="`jun`"):
        hub.run("echo", key="k", after="jun")
    with pytest.raises(nacp.BadArgument, match="one batch at most"):
        hub.run("echo", key="k", after="june", after_any="june")
    assert len(list(hub.history())) == 1


def test_start_now_ends_the_delay_of_one_job_or_of_a_selection(hub, client):
    hub.submit("echo", [1, 2, 3], key=str, batch="june", delay=3600)
    assert complete(client.start_now(key="1")) == nacp.Selected(1, 0, 0)
    assert complete(client.start_now(batch="june", dry_run=True)) == nacp.Selected(2, 0, 0)
    assert [record(hub, key).wait_reason for key in "123"] == ["no-worker", "delay", "delay"]
    assert complete(client.start_now(batch="june")) == nacp.Selected(2, 0, 0)
    assert [it.stage for it in hub.history()] == ["queued"] * 3


def test_a_schedule_is_paused_resumed_and_started_once(api, store):
    def state():
        [schedule] = complete(hub.queues())[0].schedules
        return schedule.is_paused, schedule.next_at is None

    schedules = {"rare": nacp.Schedule("echo", 7, cron="0 0 29 2 *")}
    hub = complete(api.start_hub(store, ["echo"], schedules=schedules))
    complete(hub.pause_schedule("rare"))
    assert state() == (True, True)
    complete(hub.resume_schedule("rare"))
    assert state() == (False, False)
    job = complete(hub.start_schedule("rare"))
    assert (job.name, job.stage, job.key[:5], job.key[-6:]) == ("echo", "queued", "rare@", "+extra")
    with pytest.raises(nacp.Refused, match="has not finished"):
        complete(hub.start_schedule("rare"))
    with pytest.raises(nacp.NotFound, match="no schedule `rar`"):
        complete(hub.pause_schedule("rar"))
    complete(hub.close())


def test_a_rate_holds_back_the_next_job_of_its_key(store):
    with pytest.raises(ValueError, match=r"^queue `echo`: a rate is"):
        nacp.start_hub(store, {"echo": nacp.Queue(rate="5")})
    queues = {"echo": nacp.Queue(rate="1000/s", rate_per_key="1/h")}
    with nacp.start_hub(store, queues) as hub, nacp.work(tasks.app, hub.target):
        assert [(it.rate, it.rate_per_key) for it in hub.queues()] == [("1000/s", "1/h")]
        hub.submit("echo", [1, 2], key=str, concurrency_key="a")
        assert hub.run("echo", 3, key="3", concurrency_key="b").result(PATIENCE) == 3
        assert record(hub, "2").wait_reason == "rate"


def test_a_job_on_a_killed_worker_says_that_it_is_unreachable(hub, farm):
    worker = farm.worker(hub.target, "--as", "w")
    next(iter(hub.run("steps", key="k")))
    worker.kill()
    assert until(lambda: record(hub, "k").wait_reason) == "unreachable-worker"
    [queue] = [it for it in hub.queues() if it.name == "steps"]
    assert queue.workers == [nacp.WorkerInfo(app="w", running=1, slots=0, is_unreachable=True)]


def test_a_batch_counts_its_expired_outcomes_and_results_raises_for_them(api, store):
    hub = complete(api.start_hub(store, ["echo"], keep_results=timedelta(milliseconds=50)))
    complete(hub.submit("echo", [1, 2, 3], key=str, batch="june"))
    complete(hub.submit("echo", [4], key=str, batch="june", delay=3600))
    complete(hub.abort(stage="queued"))
    until(lambda: complete(hub.batches("june"))[0].aborted == 0)
    assert [(it.lost, it.lost_unsuccessful, it.delayed) for it in complete(hub.batches("june"))] == [(3, 3, 1)]
    with pytest.raises(nacp.Expired, match=r"^3 outcomes of the batch 'june' have expired or been evicted$"):
        complete(hub.results(batch="june", stage="aborted"))
    complete(hub.close())


def test_no_jobs_make_a_batch_only_with_allow_empty_and_it_has_succeeded(hub, client, farm):
    complete(client.submit("echo", [], batch="june"))
    assert hub.batches() == []
    with pytest.raises(ValueError, match="needs a `batch`"):
        complete(client.submit("echo", [], allow_empty=True))
    assert complete(client.submit("echo", [], batch="june", allow_empty=True)) == nacp.Submitted(0, 0)
    submitted = complete(client.submit("echo", [2], key=str, batch="july", after="june", allow_empty=True))
    assert submitted == nacp.Submitted(1, 0)
    farm.worker(hub.target)
    assert hub.join("echo", "2").result(PATIENCE) == 2
