"""Starts a driver for each generated client. `.ci/openapi` builds them, and names their folder and the server in the environment.

A driver reads one request in each line: `{"service", "operation", "parameters"}`, with names in snake case. It decodes the parameters into
the client's models, calls the client, and encodes the model that it gets. Its reply is one line with one of these keys:

- `value`: the body of a response with 2xx;
- `problem`: the body of any other response;
- `failure`: the text of the client's own error.
"""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

COMMANDS = {
    "openapi-python-client": [sys.executable, "driver.py"],
    "python": [sys.executable, "driver.py"],
    "typescript-fetch": ["node", "driver.mjs"],
    "go": ["./drive"],
}


@dataclass
class Client:
    generator: str
    driver: subprocess.Popen

    def send(self, service, operation, **parameters):
        request = {"service": service, "operation": operation, "parameters": parameters}
        print(json.dumps(request), file=self.driver.stdin, flush=True)
        return json.loads(self.driver.stdout.readline())


@pytest.fixture(scope="session", params=COMMANDS)
def client(request):
    command = [*COMMANDS[request.param], os.environ["OPENAPI_URL"]]
    folder = Path(os.environ["OPENAPI_CLIENTS"], request.param)
    with subprocess.Popen(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:
        yield Client(request.param, driver)
