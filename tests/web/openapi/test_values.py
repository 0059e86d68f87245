"""A value of each kind of type passes through each generated client to `server.rs` and back."""

import json
import os
from urllib.request import urlopen

import pytest

POINT = {"left": -1, "top": 2}
TARGETS = [
    {"format": "pdf", "paper": "a4"},
    {"format": "png", "dpi": 300},
    {"format": "jpeg", "dpi": 300},
    {"format": "pixel", **POINT},
    {"format": "plain_text"},
]
VALUES = {
    "boolean": [False, True],
    "text": ["", 'ü "\\\n😀', "2027-01-09"],
    "unsigned": [0, 2**53 - 1, 2**53 + 1, 2**64 - 1],
    "huge": [-(2**53) + 1, -(2**127)],
    "unit": [None],
    "optional": [0, 2**32 - 1, None],
    "list": [[], [POINT]],
    "table": [{}, {"4294967295": "last"}],
    "json": [{"a": [1, None, {"b": 0.5}]}, "text", None],
    "numbers": [
        {"tiny": -128, "short": 65535, "signed": -(2**31), "unsigned": 2**32 - 1, "long": -(2**53) + 1, "single": 0.5, "double": 0.1 + 0.2}
    ],
    "texts": [{"text": "a", "letter": "😀", "id": "67e55044-10b1-426f-9247-bb680e5fe0c8", "day": "2027-01-09"}],
    "moment": [{"at": "2027-01-09T12:34:56.789Z"}, {"at": "2027-01-09T12:34:56.123456789Z"}],
    "bounded": [{"pages": 0, "code": "ABC", "tags": []}],
    "options": [
        {"note": "a", "point": POINT, "paper": "letter", "target": TARGETS[0], "copies": 2, "labels": {"a": "b"}},
        {"note": None, "point": None, "paper": None, "target": None, "copies": 0, "labels": {}},
    ],
    "lists": [{"points": [POINT], "rows": [[2**32 - 1], []], "set": ["a", "b"], "array": [1, 2], "bytes": [0, 255], "pair": [1, "a"]}],
    "maps": [{"by_text": {"a": POINT}, "by_unsigned": {"2": -90}, "by_signed": {"-3": POINT}, "by_variant": {"Back": 1}}],
    "newtype": [2**32 - 1],
    "tree": [{"name": "a", "children": [{"name": "b", "children": []}]}],
    "documented": ["a4", "letter", "legal"],
    "external": ["any", "nothing", {"label": "a"}, {"near": POINT}, {"pages": {"first": 1, "last": 2}}, {"all": ["any", {"label": "a"}]}],
    "internal": TARGETS,
    "adjacent": [
        {"kind": "Move", "with": POINT},
        {"kind": "Rename", "with": "a"},
        {"kind": "Crop", "with": {"margin": 1}},
        {"kind": "Undo"},
    ],
    "untagged": [0, "a", POINT],
    "shapes": [{"side": 1}, {"width": 1, "height": 2}],
    "flattened": [{"name": "a", **POINT, "colour": "red"}],
    "extended": [{"name": "a", **target} for target in TARGETS],
}
RESULTS = {
    "record": [POINT],
    "located": [{"location": "shelf", "size": 1}],
    "sparse": [{"warning": "a"}, {}],
    "number": [0, 2**32 - 1],
    "text": ["a"],
    "unit": [None],
    "optional": [POINT, None],
    "list": [[POINT], []],
    "table": [{"1": "a"}, {}],
    "documented": ["a4"],
    "internal": TARGETS[1:3],
    "external": ["any", {"near": POINT}],
    "untagged": [0, POINT],
    "flattened": VALUES["flattened"],
    "maybe": [0, None],
    "words": [["a"]],
    "targets": [TARGETS],
    "json": [{"a": 1}],
}


# What a client does that no document can change, by its generator and the case. `REFUSED` is a loud failure. Any other entry is the value
# that silently takes the place of the one sent. The guide lists them.
REFUSED = object()
PYTHON = {
    "moment0": {"at": "2027-01-09T12:34:56.789000+00:00"},
    "moment1": {"at": "2027-01-09T12:34:56.123456+00:00"},
}
CALL_LIMITS = {
    "openapi-python-client": PYTHON,
    "python": PYTHON,
    "typescript-fetch": {
        "unsigned2": 2**53,
        "unsigned3": REFUSED,
        "huge1": REFUSED,
        "moment1": {"at": "2027-01-09T12:34:56.123Z"},
    },
    "go": {
        # A result that is only a string is not decoded.
        **{f"text{index}": json.dumps(text, ensure_ascii=False) for index, text in enumerate(VALUES["text"])},
        "unsigned3": REFUSED,
        "huge1": REFUSED,
        "optional2": 0,
        # It leaves out a `null` that has no type.
        "unit0": REFUSED,
        "json2": REFUSED,
    },
}
RESULT_LIMITS = {"python": {"sparse1": {"warning": None}}, "go": {"sparse1": REFUSED}}
# These results have no union with the pending state.
SUBMIT_LIMITS = {"typescript-fetch": {"targets0": REFUSED}, "go": {"targets0": REFUSED}}
POLL_LIMITS = {**SUBMIT_LIMITS, "go": {"targets0": REFUSED, "table0": REFUSED, "table1": REFUSED}}


def cases(table):
    return [pytest.param(name, value, id=f"{name}{index}") for name, values in table.items() for index, value in enumerate(values)]


@pytest.fixture
def case(client, request):
    return request.node.callspec.id.removeprefix(f"{client.generator}-")


@pytest.fixture
def expect(client, case):
    def check(reply, value, limits):
        value = limits.get(client.generator, {}).get(case, value)
        if value is REFUSED:
            assert "failure" in reply or reply["problem"]["reason"] == "bad-argument"
        else:
            # As text, since Python takes `False` to equal 0, and a float to equal an integer.
            assert json.dumps(reply, sort_keys=True) == json.dumps({"value": value}, sort_keys=True)

    return check


@pytest.mark.parametrize(("method", "value"), cases(VALUES))
def test_a_value_returns_unchanged(client, expect, method, value):
    expect(client.send("echo", method, body={"value": value}), value, CALL_LIMITS)


@pytest.mark.parametrize("error", [{"type": "OverQuota", "limit": 2**32 - 1}, {"type": "Closed"}])
def test_an_error_keeps_its_value(client, error):
    problem = client.send("echo", "refuse", body={"value": error})["problem"]
    assert (problem["status"], problem["value"]) == (409, error)


@pytest.mark.parametrize(("job", "result"), cases(RESULTS))
def test_a_job_is_pending_until_it_has_its_result(client, case, expect, job, result):
    key = f"{client.generator}-{case}"
    submit = {"body": {} if job == "unit" else {"value": result}, "idempotency_key": key}
    accepted = client.send("held", job, **submit, prefer="respond-async")
    location = await_progress(job, key)["location"]
    expect(accepted, {"location": location}, SUBMIT_LIMITS)
    expect(client.send("held", f"{job}_status", key=key), {"location": location, "state": "runs", "progress": 7}, POLL_LIMITS)

    assert client.send("held", "release", body={"key": key}) == {"value": None}
    expect(client.send("held", job, **submit), result, RESULT_LIMITS)
    expect(client.send("held", f"{job}_status", key=key), result, RESULT_LIMITS)


def await_progress(job, key):
    """Returns a job's state once it has progress. It uses no generated client, so that one that drops the progress fails at once."""
    while True:
        with urlopen(f"{os.environ['OPENAPI_URL']}/Held.{job}?key={key}") as response:
            state = json.load(response)
        if "progress" in state:
            return state
