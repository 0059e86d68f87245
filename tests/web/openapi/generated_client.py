"""Calls `examples/web.rs` through the client that openapi-python-client has made of its document: `generated_client.py URL COOKIE`."""

import sys

from greeter_client import Client
from greeter_client.api.greeter import (
    greeter_count,
    greeter_count_status,
    greeter_greet,
)
from greeter_client.models import GreeterCountBody, GreeterGreetBody

client = Client(f"{sys.argv[1]}/api", headers={"Cookie": sys.argv[2]})
assert greeter_greet.sync(client=client, body=GreeterGreetBody(greeting="Hello")) == "Hello, guest"

problem = greeter_greet.sync(client=client, body=GreeterGreetBody(greeting="o" * 41))
assert (problem.status, problem.value.type_, problem.value.limit) == (409, "TooLong", 40), problem

job = {"client": client, "body": GreeterCountBody(to=3), "idempotency_key": "generated"}
assert greeter_count.sync(**job, prefer="respond-async").location == "Greeter.count?key=generated"
assert greeter_count.sync(**job) == 3
assert greeter_count_status.sync(client=client, key="generated") == 3

job = {"client": client, "body": GreeterCountBody(to=256), "idempotency_key": "invalid"}
problem = greeter_count.sync(**job, prefer="respond-async")
assert (problem.status, problem.reason) == (422, "bad-argument"), problem
assert greeter_count_status.sync(client=client, key="invalid").status == 404
assert greeter_count.sync(client=client, body=GreeterCountBody(to=3), prefer="respond-async").status == 400
problem = greeter_count.sync(client=client, body=GreeterCountBody(to=3), idempotency_key="k" * 257, prefer="respond-async")
assert (problem.status, problem.reason) == (400, "malformed"), problem
