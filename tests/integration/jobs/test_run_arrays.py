"""Jobs with different outputs share a node, and some are killed
(doc/guides/leftover-writes.md).  A node is a cache directory."""

import os
import subprocess
import threading

import pytest

import acached
import released
import test_run_moved
from test_run_killed import kill_marked
from test_run_moved import WARNING, cases, change

full = pytest.mark.full
s3, job = test_run_moved.s3, test_run_moved.job
SAVE = "ls data >&2; mkdir data/3; echo 3 >data/3/model; rm -r data/2; "
LOG = "echo 3 >logs/new; rm logs/old; "
LOGS = "--ufs s3://bucket/logs logs"
KEPT = " old, for s3://bucket/0)"


def element(job, n, more=""):
    job.storage = ("--ufs s3://bucket/set in --read-only %s "
                   "--ufs s3://bucket/%d" % (more, n)).split()
    return job


def is_of_killed_job(q):
    return "Credential=killed/" in q.headers["Authorization"]


def drop_if_late(q):
    if is_of_killed_job(q):
        raise ConnectionError


def interrupt(job, s3, script, more="", elements=(0,)):
    """Kills jobs that have stored nothing.  Returns the bucket's files."""
    s3.stuck, tasks = "", []
    job.env["AWS_ACCESS_KEY_ID"] = "killed"
    change(s3, "+set/f +logs/old")
    for n in elements:
        change(s3, "+%d/2/model" % n)
        tasks.append(element(job, n, more).start(
            "n=%d; %s echo saved; read line" % (n, script)))
        assert tasks[-1].stdout.readline() == "saved\n", tasks[-1].stderr.read()
    kill_marked(job.cluster.mark)
    for task in tasks:
        task.communicate()
    job.env["AWS_ACCESS_KEY_ID"], s3.before = "test", drop_if_late
    s3.killed.set()
    for point, *_ in acached.mounts_below(job.cluster.dir):
        subprocess.run(["fusermount3", "-uz", point], check=True)
    return s3.files()


def requests_for(s3, prefix):
    return [q for q in s3.requests if not is_of_killed_job(q) and
            (q.key or q.query.get("prefix", "")).startswith(prefix)]


def assert_resumes(job, more=""):
    assert element(job, 0, more).run("ls data; cat data/3/model") == "3\n3\n"
    assert not list(job.dir.glob("cache/*/*/unpersisted"))


@pytest.mark.parametrize("more", [
    "", pytest.param("--ufs s3://bucket/0 saves --read-only", marks=full)])
def test_a_job_leaves_the_saves_of_another_alone(job, s3, more):
    before = interrupt(job, s3, SAVE)
    element(job, 1, more).run("true")
    assert s3.files() == before and KEPT in job.errors
    assert more or not requests_for(s3, "0/")
    assert_resumes(job)


@pytest.mark.parametrize("script, changes, log", cases(
    (SAVE + LOG, "", "logs/new"),
    (LOG + SAVE, "+logs/old", "logs/.ID/new.kept"),
    (LOG + SAVE + "head -c 20M /dev/zero >data/3/large; exec 5>data/3/open; ",
     "", "logs/new")))
def test_each_storage_is_decided_alone(job, s3, script, changes, log):
    interrupt(job, s3, script, LOGS)
    wanted = change(s3, changes) | {log: b"3\n"}
    if not changes:
        del wanted["logs/old"]
    element(job, 1, LOGS).run("true")
    assert s3.files() == wanted and not requests_for(s3, "0/")
    assert (WARNING in job.errors) == bool(changes)

    # The slot outlives its cache, and further jobs do not start its cluster.
    slot, = [p.parent for p in job.dir.glob("cache/*/*/unpersisted")]
    os.utime(slot, (1, 1))
    element(job, 2, LOGS).run("true")
    assert slot.stat().st_mtime == 1
    assert_resumes(job, LOGS)


def test_a_job_that_names_one_storage_warns_of_the_other(job, s3):
    interrupt(job, s3, SAVE, LOGS)
    job.storage = ["--ufs", "s3://bucket/logs"]
    job.run("true")
    assert KEPT in job.errors


@full
def test_saves_that_stayed_are_still_compared(job, s3):
    interrupt(job, s3, SAVE + LOG, LOGS)
    change(s3, "+0/4/model")
    element(job, 1, LOGS).run("true")
    assert WARNING not in job.errors
    assert element(job, 0, LOGS).run("ls data") == "2\n4\n"
    assert s3.files()["0/.ID/3.kept/model"] == b"3\n"


def test_a_killed_job_without_leftovers_passes_its_cache_on(job, s3):
    interrupt(job, s3, "")
    element(job, 1).run("true")
    assert "warning" not in job.errors
    assert len(list(job.dir.glob("cache/*/*-??????"))) == 1


def test_a_job_waits_in_a_later_pass(job, s3):
    """It names two outputs.  While it persists one, another job takes the
    leftovers of the second."""
    def hold(q):
        drop_if_late(q)
        if q.operation == "put":
            held.add(q.key[0])
            go[q.key[0]].wait(acached.PATIENCE_S)

    interrupt(job, s3, SAVE, elements=(0, 1))
    held, go, s3.before = set(), {n: threading.Event() for n in "01"}, hold
    both = element(job, 0, "--ufs s3://bucket/1 other").start(
        "echo data/* other/*")
    acached.wait_for("the first upload", lambda: held)
    first, = held
    neighbour = element(job, 1 - int(first)).start("true")
    acached.wait_for("the second upload", lambda: len(held) == 2)
    go[first].set()
    assert any("waiting for that" in line for line in both.stderr)
    go[str(1 - int(first))].set()
    job.finish(neighbour, last=False)
    assert job.finish(both) == "data/3 other/3\n"


@full
def test_elements_that_start_together_find_their_saves(job, s3):
    interrupt(job, s3, SAVE + "echo >logs/$n; ", LOGS, range(4))
    tasks = [element(job, n, LOGS).start("echo data/* logs/*")
             for n in range(4)]
    for task in tasks:
        assert job.finish(task, last=False) == \
            "data/3 logs/0 logs/1 logs/2 logs/3 logs/old\n"


@pytest.fixture
def old():
    program, why = released.program(released.PREVIOUS)
    return program or pytest.skip(why)


def test_an_older_release_keeps_leftovers_for_their_job(job, s3, old):
    before = interrupt(job, s3, SAVE)
    element(job, 1).run("cat in/f")
    job.program = old
    assert element(job, 1).run("cat in/f") == "other\n"
    assert s3.files() == before
    assert_resumes(job)


@full
def test_an_older_release_keeps_the_use_of_its_leftovers(job, s3, old):
    current, job.program = job.program, old
    interrupt(job, s3, SAVE + LOG, LOGS)
    change(s3, "+logs/old")
    job.program = current
    assert element(job, 1, LOGS).run("ls logs") == "old\n"
    assert WARNING in job.errors
    job.program = old
    assert_resumes(job, LOGS)
