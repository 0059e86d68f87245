"""Which requests reach the successor of a process that may have started them."""

import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from conftest import PATIENCE, until

import nacp

SERVER = """
import os, sys, nacp
app = nacp.App()
app.ability(name="call")(lambda ctx, _: os.getpid())
app.job(name="run")(lambda ctx, _: os.getpid())
worker = nacp.work(app, listen=sys.argv[1])
print(worker.target, flush=True)
worker.wait()
"""


def unread(target):
    """Returns the most bytes that wait in one of a server's sockets."""
    port = f":{int(target.rsplit(':')[-1]):04X}"
    rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
    return max(int(row[4].split(":")[1], 16) for row in rows if row[1].endswith(port))


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
@pytest.mark.parametrize("method", ["call", "run"])
@pytest.mark.parametrize(("strict", "idempotent"), [(False, False), (False, True), (True, False)])
def test_only_an_idempotent_or_strict_request_is_replayed_after_a_crash(farm, method, strict, idempotent):
    first = farm.python(SERVER, "127.0.0.1:0")
    target = first.stdout.readline().strip()
    with nacp.connect(target, strict=strict, timeout=PATIENCE) as client, ThreadPoolExecutor() as pool:

        def request():
            response = getattr(client, method)(method, bytes(1000), idempotent=idempotent)
            return response.result() if method == "run" else response

        first.send_signal(signal.SIGSTOP)
        os.waitpid(first.pid, os.WUNTRACED)
        result = pool.submit(request)
        until(lambda: unread(target) > 1000)
        first.kill()
        first.wait()
        second = farm.python(SERVER, target.split("@")[1])
        if strict or idempotent:
            assert result.result(PATIENCE) == second.pid
        else:
            with pytest.raises(nacp.Undelivered, match="session-lost"):
                result.result(PATIENCE)
