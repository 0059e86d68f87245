"""The guide's web backend, as its page starts it, and a backend under the shipped permissions."""

import re
import shlex
import shutil
import subprocess
import sys

import httpx
import pytest
from conftest import CLI, PATIENCE, ROOT, record, until

import nacp

PAGE = (ROOT / "docs/guide/web-backend.md").read_text()


def commands(pattern):
    return [shlex.split(line) for line in re.findall(pattern, PAGE, re.MULTILINE)]


def serve(farm, command):
    process = farm.start(sys.executable, "-m", *command, "--port", 0, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    url = next(match[1] for line in process.stderr if (match := re.search(r"running on (\S+)", line)))
    return httpx.Client(base_url=f"{url}/reports", headers={"x-user": "ann"}, timeout=PATIENCE, trust_env=False)


def test_two_processes_start_follow_and_abort_a_job_across_a_restart_of_the_hub(farm, reserved_address):
    programs = dict(re.findall(r"```python\n# (\w+\.py)\n(.*?)```", PAGE, re.DOTALL))
    assert len(programs) == PAGE.count("```python")
    for name, code in programs.items():
        (farm.folder / name).write_text(code.replace("127.0.0.1:7420", reserved_address))
    [hub], [work] = commands(r"^nacp-cli (hub .*)"), commands(r"^python (-m nacp work .*) -t ")
    process, _ = farm.service(*hub, "--listen", reserved_address)
    farm.start(sys.executable, *work, "-t", reserved_address)
    one, other = (serve(farm, command) for command in commands(r"^(uvicorn .*) --port"))

    def done():
        return (other.get("june").json().get("progress") or {"done": 0})["done"]

    with one, other:
        assert (other.get("june").status_code, one.put("june?pages=9999").json()) == (404, {"created": True})
        assert (one.put("june?pages=1").status_code, one.put("k" * 257 + "?pages=1").status_code) == (409, 422)
        before = until(done)
        bob = {"x-user": "bob"}
        assert one.get("june", headers=bob).status_code == 404
        assert one.delete("june", headers=bob).json() == {"aborted": False}
        process.kill()
        process.wait()
        until(lambda: one.put("june?pages=9999").json()["detail"].endswith("; nothing was sent"))
        assert one.put("july?pages=1").status_code == 503
        farm.service(*hub, "--listen", reserved_address)
        until(lambda: done() > before + 3)
        until(lambda: one.put("june?pages=9999").json() == {"created": False})
        assert (other.delete("june").json(), one.get("july").status_code) == ({"aborted": True}, 404)
        until(lambda: one.get("june").json()["stage"] == "aborted")


@pytest.mark.parametrize("is_shared", [True, False], ids=["as-shipped", "apart"])
def test_one_process_lists_and_aborts_the_jobs_of_another_unless_kept_apart(farm, empty_store, is_shared):
    for apps in ([], ["hub", "backend/*"]):
        assert farm.run(CLI, "keys", "--dir", "keys", *apps)[0] == 0
    text = (ROOT / "deploy/hub.toml").read_text().replace("/var/lib/nacp/", "")
    text = text.replace("[::]:7420", "127.0.0.1:0").replace(":9420", ":0")
    (farm.folder / "hub.toml").write_text(
        text if is_shared else text.replace('run = ["train"]', "shared-jobs = false\nrun = '*'")
    )
    shutil.copy(empty_store, farm.folder / "jobs.redb")
    _, address = farm.service("hub", "hub.toml")
    keys = farm.folder / "keys"
    [certificate] = keys.glob("backend*.pem")
    tls = nacp.Tls(ca=keys / "ca.pem", identity=(certificate, certificate.with_suffix(".key")))
    names = ["backend/*"] * 2 if is_shared else ["backend/1", "backend/2"]
    one, other = (nacp.connect(f"hub@{address}", name=name, tls=tls) for name in names)
    with one, other:
        one.submit("train", ["k"], key=str, batch="june")
        assert [it.key for it in other.history()] == (["k"] if is_shared else [])
        assert other.abort(name="train").applied == (1 if is_shared else 0)
        assert record(one, "k").stage == ("aborted" if is_shared else "queued")
