"""The package keeps the API of its last release, which `tests/compat/python/describe.py` has recorded."""

import pkgutil
import subprocess
import sys
from pathlib import Path

import pytest

import nacp

FOLDER = Path(__file__).parents[2] / "tests/compat/python"
RELEASED = set((FOLDER / "0.2.7.txt").read_text().splitlines())
# The changelog has the upgrade step for each of these.
REMOVED = {"nacp.Selected(is_unknown_batch)", "nacp.Selected.is_unknown_batch"}
REMOVED |= {f"{module}.{call}(isolate_users)" for module in ("nacp", "nacp.aio") for call in ("start_hub", "work")}


@pytest.fixture(scope="module")
def current():
    command = [sys.executable, FOLDER / "describe.py", Path(nacp.__file__).parent]
    return set(subprocess.check_output(command, text=True).splitlines())


def test_released_names_can_be_imported():
    for fact in RELEASED:
        if fact.endswith(" is exported"):
            pkgutil.resolve_name(fact.split()[0])
    assert isinstance(nacp.__version__, str)


def test_released_signatures_fields_and_flags_remain(current):
    assert {fact.split()[0] for fact in RELEASED - current if " requires " not in fact} == REMOVED


def test_no_released_call_requires_another_argument(current):
    paths = {fact.split()[0] for fact in RELEASED}
    assert sorted(fact for fact in current - RELEASED if " requires " in fact and fact.split()[0] in paths) == []
