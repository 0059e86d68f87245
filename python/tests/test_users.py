"""Whose jobs a caller reaches, what a grant adds, and who reads an exception's message."""

import re

import pytest
from conftest import PATIENCE, record, until

import nacp

SECRETS = dict.fromkeys(["ann", "bob", "root", "w", "team/*"], "sesame")


@pytest.fixture
def app():
    app = nacp.App()

    @app.job
    def echo(value):
        return value

    @app.job
    def fail(is_for_caller: bool):
        try:
            raise KeyError("hunter" + "1")
        except KeyError as error:
            raise (nacp.Failed("closed") if is_for_caller else OSError("hunter" + "2")) from error

    return app


def login(target, name):
    return nacp.connect(target, name=name, auth="sesame", timeout=PATIENCE)


def gateway(farm, tables):
    (farm.folder / "secret").write_text("sesame")
    (farm.folder / "gateway.toml").write_text(f"listen = '127.0.0.1:0'\n{tables}")
    return "gateway@" + farm.service("gateway", "gateway.toml")[1]


def test_each_credential_has_its_own_keys_at_a_worker(app):
    with nacp.work(app, listen="127.0.0.1:0", secrets=SECRETS) as worker:
        for name in ("ann", "bob"):
            with login(worker.target, name) as peer:
                assert peer.run("echo", name, key="k").result() == name
        with login(worker.target, "team/*") as one, login(worker.target, "team/*") as other:
            assert one.run("echo", 1, key="k").result() == other.join("echo", "k").result() == 1


def test_only_an_operator_reaches_the_jobs_of_another_user(tmp_path):
    with (
        nacp.start_hub(tmp_path / "jobs.redb", ["echo"], secrets=SECRETS, operators=["root"]) as hub,
        login(hub.target, "ann") as ann,
        login(hub.target, "bob") as bob,
        login(hub.target, "root") as root,
    ):
        ann.run("echo", 1, key="k")
        assert (list(bob.history()), bob.abort(name="echo").applied) == ([], 0)
        assert (record(root, "k").stage, root.abort(name="echo").applied) == ("queued", 1)


def test_a_hub_with_credentials_has_no_worker_that_it_does_not_list(app, tmp_path, caplog):
    with (
        nacp.start_hub(tmp_path / "jobs.redb", ["echo"], secrets=SECRETS) as hub,
        nacp.work(app, hub.target, name="w", auth="sesame"),
    ):
        until(lambda: any("the option `workers`" in line for line in caplog.messages))
        assert hub.queues()[0].workers == []


def test_only_listed_users_subscribe(app):
    with (
        nacp.work(app, listen="127.0.0.1:0", secrets=SECRETS, subscribers=["ann"]) as worker,
        login(worker.target, "ann") as ann,
        login(worker.target, "bob") as bob,
    ):
        events = ann.subscribe("news:*")
        with pytest.raises(nacp.Refused) as raised:
            bob.subscribe("news:*")
        assert (raised.value.reason, worker.emit("news:today", 1), events.next().value) == ("forbidden", 1, 1)


@pytest.mark.parametrize("hubs", [[], ["other"], ["other", "ann"]])
def test_only_a_listed_hub_starts_attempts_through_a_gateway(farm, hubs):
    target = gateway(farm, "apps.w.secret-file = 'secret'\napps.ann.secret-file = 'secret'")
    farm.worker(target, "--as", "w", "--auth-file", "secret", *(f"--hub={it}" for it in hubs))
    with login(target, "ann") as ann:
        attempt = [{"name": "echo", "key": "k", "number": 1, "parts": 0}, 7]
        if "ann" in hubs:
            assert ann.to("w").run("NApp.attempt", attempt, key="a").result() == 7
        else:
            with pytest.raises(nacp.Refused) as raised:
                ann.to("w").run("NApp.attempt", attempt, key="a").result()
            assert raised.value.reason == "forbidden"


def test_a_generated_id_that_is_its_own_user_maps_but_chooses_no_key(app, farm):
    tables = "apps.w.secret-file = 'secret'\napps.'python/*' = { secret-file = 'secret', shared-jobs = false }"
    target = gateway(farm, tables)
    with nacp.work(app, target, name="w", auth="sesame"), login(target, None) as client:
        assert [it.result for it in client.to("w").map("echo", [1, 2])] == [1, 2]
        with pytest.raises(nacp.Refused, match="give it a fixed name"):
            client.to("w").run("echo", 1, key="k").result()


def test_a_stranger_reads_only_the_messages_that_are_meant_for_it(app, farm, caplog):
    (farm.folder / "secret").write_text("sesame")
    tables = "apps.ann.secret-file = 'secret'\napps.w = { secret-file = 'secret', offer = '*' }"
    (farm.folder / "hub.toml").write_text(f"listen = '127.0.0.1:0'\neverybody = true\n{tables}")
    target = "hub@" + farm.service("hub", "hub.toml", "--store", "jobs.redb", "--job", "fail")[1]

    def message(client, is_for_caller):
        with pytest.raises(nacp.Failed) as raised:
            client.run("fail", is_for_caller, key=str(is_for_caller)).result()
        return str(raised.value)

    with nacp.work(app, target, name="w", auth="sesame"), login(target, "ann") as ann, login(target, None) as stranger:
        assert message(stranger, True).endswith("closed")
        withheld = message(stranger, False)
        assert "internal error" in withheld and "hunter" not in withheld
        [error_id] = re.findall("[0-9a-f]{16}", withheld)
        until(lambda: any(error_id in line and "hunter2" in line for line in caplog.messages))
        assert message(ann, False).endswith("OSError: hunter2")
        log = ann.log(record(ann, "False")).text
        assert [line for line in log.splitlines() if not line.startswith(("Traceback", " "))] == ["KeyError", "OSError"]
