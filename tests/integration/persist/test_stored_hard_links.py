"""A file:// storage already has hard links.  Our change of one name is not
another writer's change of the others."""

import itertools
import os
import pathlib

import pytest
from test_lone_writer import Job

OLD, TOUCHED = 1_500_000_000, 1_600_000_000
# The command, and the contents that it leaves, by the suffix of the name.
CHANGES = {
    "chmod": ("chmod 600 {0}", {"": "old\n"}),
    "overwrite": ("echo newer >{0}", {"": "newer\n"}),
    "append": ("echo more >>{0}", {"": "old\nmore\n"}),
    "rename": ("mv {0} {0}.moved", {".moved": "old\n"}),
    "replace": ("echo other >{0}.tmp; mv {0}.tmp {0}", {"": "other\n"}),
    "remove": ("rm {0}", {}),
}


@pytest.fixture
def top(workdir):
    made = pathlib.Path(workdir, "storage")
    made.mkdir()
    return made


@pytest.fixture
def job(program, workdir, top):
    return Job(program, workdir, {}, "--ufs", top.as_uri(), "out")


def link(a, b):
    a.write_text("old\n")
    os.utime(a, (OLD, OLD))
    os.link(a, b)


def contents(top):
    return {p.name: p.read_text() for p in top.iterdir()
            if not p.name.startswith(".")}


@pytest.mark.parametrize("between", ["sync_", ":"])
def test_any_change_follows_any_other(job, top, between):
    scripts, expected = ([], []), {}
    for pair in itertools.product(CHANGES, repeat=2):
        names = ["%s-%s-%s" % (*pair, end) for end in "ab"]
        link(top / names[0], top / names[1])
        for script, name, change in zip(scripts, names, pair):
            command, left = CHANGES[change]
            script.append(command.format("out/" + name))
            expected |= {name + end: text for end, text in left.items()}
    status, messages = job.run("\n".join(
        ["cat out/* >/dev/null", *scripts[0], between, *scripts[1]]))
    assert (status, contents(top)) == (0, expected), messages
    assert "another writer" not in messages
    for name in expected:
        first, second, end = name.split("-")
        own = first if end[0] == "a" else second
        if own in ("chmod", "rename"):
            assert (top / name).stat().st_mtime == OLD, name
    assert (top / "chmod-chmod-a").samefile(top / "chmod-chmod-b")


def test_a_touch_keeps_the_link_and_looks_like_a_write(job, top):
    """A copy would lose the writes of a program that has the file open."""
    link(top / "a", top / "b")
    status, messages = job.run("ls -l out >&2; touch -c -d @%d out/a; sync_\n"
                               "rm out/b" % TOUCHED)
    assert (status, (top / "a").stat().st_mtime) == (0, TOUCHED), messages
    assert (top / "a").samefile(top / "b") and "another writer" in messages


def test_an_append_keeps_a_change_that_only_the_ctime_shows(job, top):
    def rewrite():
        (top / "b").write_text("new\n")
        os.utime(top / "b", (OLD, OLD))
    link(top / "a", top / "b")
    status, messages = job.run(
        "cat out/a >&2; exec 3>>out/a; theirs; echo more >&3", rewrite)
    assert status != 0 and (top / "a").read_text() == "new\n", messages
