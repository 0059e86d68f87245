"""Direct connections, gateways, events, TLS and credentials."""

import gzip
import sys

import pytest
import tasks
from conftest import CLI, PATIENCE, ROOT, complete, until

import nacp


@pytest.fixture
def app():
    app = nacp.App()
    app.job(tasks.echo)

    @app.ability
    def announce(ctx: nacp.Context, text: str):
        ctx.emit("news:today", text)
        return ctx.caller

    return app


def test_events_and_link_states_follow_a_peer(app):
    with nacp.work(app, listen="127.0.0.1:0") as worker, nacp.connect(worker.target, name="me") as peer:
        assert peer.links() == [
            nacp.Link(app="worker", state="online", is_gateway=False, jobs=["echo"], abilities=["announce"])
        ]
        changes, events = peer.watch_links(), peer.subscribe("news:*")
        with pytest.raises(nacp.Timeout):
            events.next(timeout=0.01)
        assert (peer.call("announce", "hello"), worker.emit("news:late", 2)) == ("me", 1)
        assert [next(events), next(events).value] == [nacp.Event("hello", "news:today", "worker", 0), 2]
        with pytest.raises(nacp.Refused) as raised:
            peer.run("echo", key="k", priority=1)
        assert raised.value.reason == "unsupported"
        worker.close()
        assert changes.next(PATIENCE).state == "dropped"
        with pytest.raises(nacp.Undelivered):
            next(events)


def test_a_gateway_routes_to_any_worker_or_to_a_named_one(app, farm):
    (farm.folder / "gateway.toml").write_text('listen = ["127.0.0.1:0"]\neverybody = true')
    _, address = farm.service("gateway", "gateway.toml")
    with nacp.work(app, address, name="one"), nacp.connect(address, name="me") as gateway:
        assert gateway.call("announce", "") == gateway.to("one").call("announce", "") == "me"
        assert [it.result for it in gateway.map("echo", range(3))] == [0, 1, 2]
        assert gateway.to("one").run("echo", 4, key="k").result() == 4
        with pytest.raises(ValueError, match=r"use client\.to\(name\)"):
            gateway.queues()


def test_secrets_admit_apps_and_only_listed_workers_get_jobs(app, farm):
    secrets = {"me": "one", "workers/*": "two"}
    with nacp.start_hub(farm.folder / "jobs.redb", ["echo"], secrets=secrets, workers=["workers/*"]) as hub:
        with pytest.raises(nacp.ConnectError) as raised:
            nacp.connect(hub.target, name="me", auth="two")
        assert raised.value.reason == "unauthorized"
        code, _, errors = farm.run(sys.executable, "-m", "nacp", "work", "tasks", "-t", hub.target, "--as", "me")
        assert (code, errors.splitlines()[-1]) == (4, "error: cannot register: unauthorized")
        with nacp.work(app, hub.target, name="me", auth="one") as me:
            job = me.run("echo", 1, key="k")
            (farm.folder / "secret").write_text("two\n")
            farm.worker(hub.target, "--as", "workers/1", "--auth-file", "secret")
            assert job.result() == 1
            assert [it.app for it in hub.queues()[0].workers] == ["workers/1"]


def test_forever_outlasts_a_refusal(api, app, farm, reserved_address, caplog):
    def start(secret):
        return nacp.start_hub(
            farm.folder / "jobs.redb", ["echo"], listen=reserved_address, secrets={"team/*": secret}, workers=["team/*"]
        )

    def logged(*words):
        return sum(all(word in line for word in words) for line in caplog.messages)

    caplog.set_level("INFO", "nacp")
    with start("one") as hub:
        client = complete(api.connect(hub.target, name="team/*", auth="one", forever=True))
        worker = nacp.work(app, hub.target, name="team/*", auth="one", forever=True)
        until(lambda: logged("is connected to"))
    with worker:
        with start("two"):
            until(lambda: logged("cannot connect yet", "unauthorized") == 2)
        with start("one"):
            job = complete(client.run("echo", 1, timeout=PATIENCE))
            assert complete(job.result(timeout=PATIENCE)) == 1
    complete(client.close())


def test_certificates_authenticate_both_sides(app, farm):
    for apps in ([], ["hub", "me", "one"]):
        assert farm.run(CLI, "keys", "--dir", "keys", *apps)[0] == 0
    tls = nacp.Tls(keys=farm.folder / "keys")
    with nacp.start_hub(
        farm.folder / "jobs.redb", ["echo"], listen="tls://127.0.0.1:0", tls=tls, workers=["one"]
    ) as hub:
        with nacp.work(app, hub.target, name="one", tls=tls), nacp.connect(hub.target, name="me", tls=tls) as me:
            assert me.run("echo", 1).result() == 1
        with pytest.raises(nacp.ConnectError):
            nacp.connect(hub.target, name="me", tls=nacp.Tls(ca=farm.folder / "keys/ca.pem"))


def test_a_hub_with_certificates_and_secrets_accepts_either(farm):
    for apps in ([], ["hub", "me"]):
        assert farm.run(CLI, "keys", "--dir", "keys", *apps)[0] == 0
    tls, ca = nacp.Tls(keys=farm.folder / "keys"), nacp.Tls(ca=farm.folder / "keys/ca.pem")
    options = {"listen": "tls://127.0.0.1:0", "tls": tls, "secrets": {"guest": "one"}, "operators": ["me", "guest"]}
    with nacp.start_hub(farm.folder / "jobs.redb", ["echo"], **options) as hub:
        for identity in ({"name": "me", "tls": tls}, {"name": "guest", "tls": ca, "auth": "one"}):
            with nacp.connect(hub.target, **identity) as peer:
                assert [it.name for it in peer.queues()] == ["echo"]
        with pytest.raises(nacp.ConnectError) as raised:
            nacp.connect(hub.target, name="stranger", tls=ca, auth="one")
        assert raised.value.reason == "unauthorized"


def test_a_store_of_0_2_0_is_left_unchanged_until_the_command_that_the_error_names_has_run(farm):
    path = farm.folder / "worker.redb"
    saved = gzip.decompress((ROOT / "tests/compat/store/0.2.0/killed.redb.gz").read_bytes())
    path.write_bytes(saved)
    work = [sys.executable, "-m", "nacp", "work", "tasks:app", "--listen", "127.0.0.1:0", "--store", path.name]
    refused = farm.start(*work, stderr=-1)
    assert "convert it once with `nacp-cli upgrade-store FILE`" in refused.stderr.read()
    assert (refused.wait() != 0, path.read_bytes() == saved) == (True, True)
    assert farm.start(CLI, "upgrade-store", path.name).wait() == 0
    assert any("listening on" in line for line in farm.start(*work, stderr=-1).stderr)


def test_a_workers_own_store_resumes_a_job_after_a_kill(farm, reserved_address):
    def start(address):
        flags = ["--listen", address, "--store", "worker.redb"]
        process = farm.start(sys.executable, "-m", "nacp", "work", "tasks:app", *flags, stderr=-1)
        return process, next(line for line in process.stderr if "listening on" in line).split("@")[-1].strip()

    process, address = start(reserved_address)
    with nacp.connect(address) as worker:
        job = worker.run("steps", key="k")
        job.send("saved")
        items = iter(job)
        until(lambda: next(items).is_part)
        process.kill()
        process.wait()
        start(address)
        # Joining again can first repeat the stored progress of the killed process.
        updates = (it.value for it in items if not it.is_part)
        assert next(it for it in updates if it["pid"] != process.pid)["from"] == "saved"
        job.send("stop")
        assert job.result() == [1, "k", "saved"]
