"""Drives the client of openapi-generator's `python`. `conftest.py` describes the protocol."""

import inspect
import json
import sys
import typing

import openapi_client

client = openapi_client.ApiClient(openapi_client.Configuration(sys.argv[1]))


def typed(annotation, value):
    models = [it for it in (annotation, *typing.get_args(annotation)) if hasattr(it, "from_dict")]
    return models[0].from_dict(value) if models else value


def plain(value):
    return value.decode() if isinstance(value, bytes | bytearray) else client.sanitize_for_serialization(value)


def send(service, operation, parameters):
    api = getattr(openapi_client, service.title().replace("_", "") + "Api")(client)
    function = getattr(api, f"{service}_{operation}")
    known = inspect.signature(function).parameters
    if isinstance(parameters.get("body"), str):
        parameters["body"] = parameters["body"].encode()
    elif "body" in parameters:
        # A JSON body comes first, and is named after its model.
        parameters[next(iter(known))] = parameters.pop("body")
    try:
        return {"value": plain(function(**{name: typed(known[name].annotation, it) for name, it in parameters.items()}))}
    except openapi_client.ApiException as error:
        return {"problem": plain(error.data)}


for line in sys.stdin:
    try:
        reply = send(**json.loads(line))
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        reply = {"failure": repr(error)}
    print(json.dumps(reply), flush=True)
