"""HTTP proxies, and a process that was suspended."""

import asyncio
import os
import socket
import types
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENCE

import nacp
from nacp import _waiting

TARGET = "hub@ws://no-such-host..invalid"


def test_the_proxy_variable_is_used_only_on_request_and_is_named_otherwise(monkeypatch, reserved_address):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("http_proxy", f"http://user:sesame@{reserved_address}")
    with pytest.raises(nacp.ConnectError, match="http_proxy is set but unused: set the `proxy` option to `env`"):
        nacp.connect(TARGET)
    with pytest.raises(nacp.ConnectError, match=f"^the proxy {reserved_address} failed"):
        nacp.connect(TARGET, proxy="env")
    with pytest.raises(ValueError, match="only http:// proxies"):
        nacp.connect(TARGET, proxy="socks5://127.0.0.1")


def test_a_worker_does_not_repeat_a_wrong_proxy_password():
    app = nacp.App()
    app.job(name="echo")(lambda: None)
    with socket.create_server(("127.0.0.1", 0)) as proxy, ThreadPoolExecutor() as threads:
        proxy.settimeout(PATIENCE)

        def refuse():
            with proxy.accept()[0] as connection, connection.makefile("rb") as request:
                while request.readline().strip():
                    pass
                connection.sendall(b"HTTP/1.1 407 No\r\n\r\n")

        threads.submit(refuse)
        url = f"http://user:wrong@127.0.0.1:{proxy.getsockname()[1]}"
        with pytest.raises(nacp.ConnectError, match="HTTP status 407"), nacp.work(app, TARGET, proxy=url) as worker:
            worker.wait(PATIENCE)


class Suspended:
    """An operation whose first wait takes `seconds`, and whose result needs one more."""

    def __init__(self, seconds):
        self.now, self._seconds, self._waits = 0, seconds, 0

    def wait(self, timeout):
        if timeout > 0:
            self.now, self._waits = self._seconds, self._waits + 1
        return self._waits == 2


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize(("seconds", "is_answered"), [(6, False), (60, True)])
def test_waiting_input_is_read_before_an_overdue_timeout(monkeypatch, is_async, seconds, is_answered):
    async def ring(pending, timeout):
        pending.wait(timeout)

    pending = Suspended(seconds)
    monkeypatch.setattr(_waiting, "time", types.SimpleNamespace(monotonic=lambda: pending.now))
    monkeypatch.setattr(_waiting._Bell, "of", lambda _: types.SimpleNamespace(wait=ring))
    operation = _waiting.Operation(pending, _waiting.ignore)
    assert (asyncio.run(operation.poll_async(6)) if is_async else operation.poll(6)) == is_answered
