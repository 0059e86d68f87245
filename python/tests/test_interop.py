"""Checkpoints and streams between Python, a command, JavaScript and Rust."""

import json
import sys
from pathlib import Path

import pytest
import tasks
from conftest import CLI, ROOT, until

import nacp

STATE = {"at": 1800000000000, "big": 2**100, "loss": 0.25, "name": "日本", "rows": [1, None, True]}

# Each does what `tasks.resumes` does.
COMMAND = """
import json, os, sys
checkpoint = json.load(open(os.environ["NACP_CHECKPOINT"]))
if checkpoint is None:
    with open(os.environ["NACP_FIFO"], "w") as updates:
        print(json.dumps({"checkpoint": json.load(sys.stdin)}), file=updates)
    sys.exit(1)
print(json.dumps(checkpoint))
"""
JAVASCRIPT = f"""
import {{ NApp }} from {json.dumps((ROOT / "js/nacp.js").as_uri())};
const app = new NApp();
app.job("resumes", async (state, {{ lastCheckpoint, checkpoint }}) => {{
  if (lastCheckpoint === undefined) {{
    await checkpoint(state);
    throw new Error("saved");
  }}
  if (typeof lastCheckpoint.at !== "number") throw new Error("a timestamp must be a number");
  return lastCheckpoint;
}});
await app.connect(process.argv[1]);
"""


def start(farm, language, target):
    if language == "python":
        return farm.worker(target)
    if language == "command":
        return farm.start(CLI, "work", "resumes", "-t", target, "--", sys.executable, "worker.py")
    return farm.start("node", "--input-type=module", "-e", JAVASCRIPT, target)


@pytest.mark.parametrize("is_python_first", [True, False])
@pytest.mark.parametrize("other", ["command", "javascript"])
def test_a_checkpoint_resumes_in_another_language(hub, farm, other, is_python_first):
    (farm.folder / "worker.py").write_text(COMMAND)
    first, second = ("python", other) if is_python_first else (other, "python")
    worker = start(farm, first, hub.target)
    with pytest.raises(nacp.Failed):
        hub.run("resumes", STATE, key="k").result()
    worker.kill()
    until(lambda: not any(link.state == "online" for link in hub.links()))
    hub.retry(key="k")
    start(farm, second, hub.target)
    assert repr(hub.join("resumes", "k").result()) == repr(STATE)


def test_a_checkpoint_moves_from_python_to_rust_and_back(farm):
    """The job `countdown` of `nacp-cli serve` saves how many steps are left, and how many it has done."""
    app = nacp.App()
    app.job(name="countdown")(lambda ctx: tasks.resumes(ctx, (1800000000000, 40)))
    rust, address = farm.service("serve", "127.0.0.1:0")
    with nacp.start_hub(farm.folder / "jobs.redb", ["countdown"], lease=1) as hub:
        with nacp.work(app, hub.target), pytest.raises(nacp.Failed):
            hub.run("countdown", {"ms": 3_600_000}, key="k").result()
        hub.retry(key="k")
        job = hub.join("countdown", "k")
        # That server cannot dial, and the package has no public way for a hub to.
        hub._core.addressed_to("").connect(address, False).wait()
        assert next(iter(job)).value == {"left": 1800000000000}
        # It reaches its next pause point only after its checkpoint.
        job.pause()
        until(lambda: job.state() == "paused")
        rust.kill()
        job.resume()
        with nacp.work(app, hub.target):
            assert job.result() == [1799999999999, 41]


def test_the_output_stream_of_a_rust_handler_arrives_as_parts(farm):
    depot = Path(CLI).with_stem("depot")
    assert depot.exists(), "run `cargo build -p nacp-guide`"
    address = farm.start(depot, "127.0.0.1:0").stdout.readline().split()[-1]
    with nacp.connect(f"depot@{address}") as client:
        job = client.run("rows", 3)
        assert [(item.is_part, item.value) for item in job] == [(True, "row 1"), (True, "row 2"), (True, "row 3")]
        assert job.result() is None
        with pytest.raises(nacp.Refused, match="the job 'store' reads a stream"):
            client.run("store").result()
