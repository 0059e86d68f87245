"""The README's programs run, and every public name is documented."""

import inspect
import re
import shlex
import sys

from conftest import CLI, TESTS

import nacp

README = (TESTS.parent / "README.md").read_text()


def test_the_programs_of_the_readme_print_what_it_says(farm):
    programs = dict(re.findall(r"```python\n# (\w+\.py)\n(.*?)```", README, re.DOTALL))
    assert len(programs) == README.count("```python")
    [hub] = re.findall(r"^nacp-cli (hub .*)", README, re.MULTILINE)
    _, address = farm.service(*shlex.split(hub), "--listen", "127.0.0.1:0")
    for name, code in programs.items():
        (farm.folder / name).write_text(code.replace("127.0.0.1:7420", address))
    [work] = re.findall(r"^python (-m nacp work .*)", README, re.MULTILINE)
    farm.start(sys.executable, *shlex.split(work.replace("127.0.0.1:7420", address)))
    for name, code in programs.items():
        expected = "".join(f"{line}\n" for line in re.findall(r"^ *# Prints: (.*)", code, re.MULTILINE))
        assert farm.run(sys.executable, name)[:2] == (0, expected), name
    code, out, _ = farm.run(CLI, "results", "--batch", "june", "-t", address)
    assert (code, len(out.splitlines())) == (0, 2)


def test_every_public_name_has_a_docstring():
    public = [getattr(module, name) for module in (nacp, nacp.aio) for name in module.__all__]
    members = [it for cls in public if inspect.isclass(cls) for name, it in vars(cls).items() if name[0] != "_"]
    methods = [it for it in members if inspect.isfunction(it) or isinstance(it, property)]
    assert [it for it in public + methods if not it.__doc__] == []
