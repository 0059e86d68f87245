"""Drives the client of openapi-python-client. `conftest.py` describes the protocol."""

import importlib
import inspect
import io
import json
import sys

from generated import Client
from generated.types import File

client = Client(sys.argv[1])


def plain(value):
    if isinstance(value, File):
        return value.payload.read().decode()
    if isinstance(value, list):
        return [plain(item) for item in value]
    return value.to_dict() if hasattr(value, "to_dict") else value


def typed(annotation, value):
    if annotation is File:
        return File(io.BytesIO(value.encode()))
    if hasattr(annotation, "from_dict"):
        return annotation.from_dict(value)
    return annotation(value) if isinstance(annotation, type) else value


def send(service, operation, parameters):
    function = importlib.import_module(f"generated.api.{service}.{service}_{operation}").sync_detailed
    known = inspect.signature(function).parameters
    response = function(client=client, **{name: typed(known[name].annotation, it) for name, it in parameters.items()})
    return {"value" if response.status_code < 300 else "problem": plain(response.parsed)}


for line in sys.stdin:
    try:
        reply = send(**json.loads(line))
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        reply = {"failure": repr(error)}
    print(json.dumps(reply), flush=True)
