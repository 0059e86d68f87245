"""The generated clients send files, read events, list jobs and state their preferences."""

import json

import pytest

TEXT = "a b&ü"
POINT = {"left": -1, "top": 2}


def test_an_upload_is_a_raw_body(client):
    assert client.send("files", "write", name=TEXT, body="\0ü") == {"value": [TEXT, [0, 195, 188]]}


def test_a_download_is_a_raw_body(client):
    assert client.send("files", "read", text=TEXT, times=2) == {"value": TEXT * 2}


def follow(client, **parameters):
    """Returns the data of the first event."""
    lines = client.send("files", "follow", **parameters)["value"].splitlines()
    return next(json.loads(line.removeprefix("data:")) for line in lines if line.startswith("data:"))


def test_a_unit_variant_in_the_query_is_text(client):
    assert follow(client, paper="a4") == ["a4", None]


def test_a_struct_in_the_query_is_json(client, request):
    limits = {"openapi-python-client": "it leaves the parameter out", "go": "it sends `point[left]=-1`"}
    if client.generator in limits:
        request.applymarker(pytest.mark.xfail(reason=limits[client.generator], strict=True))
    assert follow(client, paper="a4", point=POINT) == ["a4", POINT]


def test_a_job_is_listed_until_it_has_finished(client):
    key = f"{client.generator}-listed"
    submit = {"body": {"value": 1}, "idempotency_key": key}
    location = f"Held.number?key={key}"

    def listed():
        return [job for job in client.send("n_app", "jobs")["value"]["jobs"] if job["key"] == key]

    assert client.send("held", "number", **submit, prefer="wait=1")["value"]["location"] == location
    assert listed() == [{"name": "Held.number", "key": key, "location": location, "state": "runs"}]
    assert client.send("held", "number", body={"value": 2}, idempotency_key=key)["problem"]["status"] == 422

    assert client.send("held", "release", body={"key": key}, idempotency_key=key) == {"value": None}
    assert client.send("held", "number_status", key=key, prefer="wait=60") == {"value": 1}
    assert listed() == []
