"""A dead node costs a job only the data that no other node has
(doc/guides/leftover-writes.md).  Host 0 has the journal, and is named node1."""

import re
import shlex
import signal
import subprocess
import time

import pytest

import acached
import test_run_nodes
from process import send
from test_run_nodes import FILES, PAUSE, REFUSE_WRITES, kill

site = test_run_nodes.site
ONE_REPLICA = "--set=replication.durable=1"
SAVE = "cat data/f0[0-7] >data/tmp$RANK; mv data/tmp$RANK data/save$RANK; "
SAVED = b"".join(FILES["f0%d" % i] for i in range(8))


def full(*values):
    return pytest.param(*values, marks=pytest.mark.full)


def leave_writes(site, hosts, script, *options):
    site.proxy.inject(*REFUSE_WRITES)
    kill(site.pause(hosts, script + PAUSE, *options))
    site.proxy.clear()


def saves(*ranks):
    return FILES | {"save%d" % rank: SAVED for rank in ranks}


def drafts(site, host):
    return list(site.cache(host).glob("*/*/worker/cache/drafts-*/*"))


def warnings(site, hosts):
    return "".join(site.run(hosts, "true", "-q")).splitlines()


def test_leftovers_need_one_replica_and_the_other_is_freed(site):
    leave_writes(site, [0, 1], SAVE)
    assert not warnings(site, [2, 0])
    assert site.stored() == saves(0, 1)
    assert not drafts(site, 0) and len(site.slots(2)) == 1
    assert drafts(site, 1)
    assert not warnings(site, [1, 2])
    assert not drafts(site, 1)


@pytest.mark.full
def test_replicas_that_were_set_aside_are_freed(site):
    leave_writes(site, [0, 1], SAVE)
    site.put("save0", b"newer")
    assert "another writer" in warnings(site, [0])[0]
    assert list(site.stored().values()).count(SAVED) == 2
    assert not warnings(site, [0, 2]) + warnings(site, [2, 1])
    assert not drafts(site, 0) + drafts(site, 1)


def test_nothing_is_applied_without_a_replica_of_each_file(site):
    leave_writes(site, [0, 1, 2],
                 "if [ $RANK != 2 ]; then %s rm data/f2$RANK; fi; " % SAVE,
                 ONE_REPLICA)
    line, = warnings(site, [2, 0])
    assert "some files only on node2)" in line
    assert site.stored() == FILES
    assert not warnings(site, [1, 0])
    assert site.stored().items() ^ saves(0, 1).items() == {
        (name, FILES[name]) for name in ("f20", "f21")}


@pytest.mark.full
def test_only_the_named_storages_need_their_replicas(site):
    (site.dir / "other").mkdir()
    other = ["first", "--ufs", site.dir / "other", "-o",
             "write_type=must_cache"]
    leave_writes(site, [0, 1], "if [ $RANK = 0 ]; then echo 0 >first/new; "
                 "else echo 1 >data/new; fi; ", ONE_REPLICA, *other)
    site.run([0], "true")
    assert site.stored()["new"] == b"0\n"
    assert not list((site.dir / "other").iterdir())
    site.run([0, 1], "true", *other)
    assert (site.dir / "other/new").read_text() == "1\n"


@pytest.mark.full
def test_a_file_is_kept_if_its_present_replica_is_damaged(site):
    leave_writes(site, [0, 1], SAVE)
    for path in drafts(site, 0):
        path.unlink()
    out, = site.run([0], "true", "--persist-timeout=3s")
    assert "some files only on node2)" in out
    site.run([0, 1], "true")
    assert site.stored() == saves(0, 1)


@pytest.mark.full
@pytest.mark.failover
def test_nothing_is_dropped_if_a_node_dies_beside_its_leftovers(site):
    leave_writes(site, [0, 1], "test $RANK = 0 || { %s }; " % SAVE, ONE_REPLICA)
    site.proxy.inject(*REFUSE_WRITES)
    first, second = site.start([0, 1], "true", "--persist-timeout=15s")
    acached.wait_for("an upload", lambda: "persisted" in first.log.read_text())
    kill([second])
    site.proxy.clear()
    first.finish(125)
    site.run([0, 1], "true")
    assert site.stored() == saves(1)


@pytest.mark.full
def test_the_latest_leftovers_go_first(site):
    leave_writes(site, [0, 1], "test $RANK = 1 || echo old >data/f00; ")
    leave_writes(site, [2], "echo new >data/f00; ")
    site.run([0, 1, 2], "true")
    assert site.stored()["f00"] == b"new\n"


@pytest.mark.parametrize("site", [4], indirect=True)
def test_a_killed_job_is_warm_with_a_new_node(site):
    site.read([0, 1, 2])
    kill(site.pause([0, 1, 2], PAUSE))
    cached = {p.read_bytes() for host in (0, 1)
              for p in site.cache(host).glob("*/*/worker/cache/*/**/*")
              if p.is_file()}
    assert site.read([3, 1, 0]) == len(set(FILES.values()) - cached) < 25


def test_one_line_says_how_to_discard_leftovers(site):
    def run(*words):
        return subprocess.run([site.program, *words]).returncode

    leave_writes(site, [0, 1, 2], SAVE)
    line, = warnings(site, [1, 2])
    assert re.search(r"node2, node3 .*\([\d.]+[KM]B there, \d+ s old, with "
                     r"the journal on node1\)", line)
    _, *command, cache = shlex.split(line.split("`")[1])
    assert run("run", "--discard-writes=1", cache) == 2
    assert run(*command, cache, "--", "true") == 2
    assert run("run", "--discard-writes=" + "0" * 16, cache) == 0
    assert drafts(site, 1)
    assert run(*command, cache) == 0
    assert run(*command, "--cache-dir", site.cache(2)) == 0
    assert not drafts(site, 1) and len(site.slots(1)) == 1
    assert not warnings(site, [1, 2])


# ---- SIGTERM ----

def fail(site, tasks, host, how):
    """Returns the survivors."""
    if how == "unplugged":
        site.hosts[host].unplug()
    if how == "frozen":
        send(acached.marked(tasks[host].mark), signal.SIGSTOP)
    else:
        kill([tasks[host]])
    return tasks[:host] + tasks[host + 1:]


def terminate(tasks):
    began = time.monotonic()
    for task in tasks:
        task.process.terminate()
    for task in tasks:
        assert task.process.wait(began + 20 - time.monotonic())
        acached.wait_for("the end", lambda t=task: not acached.marked(t.mark),
                         2)
    print("seconds to exit: %.1f" % (time.monotonic() - began))


@pytest.mark.failover
@pytest.mark.parametrize("how", ["frozen", full("unplugged"), full("killed")])
def test_survivors_save_and_exit_after_sigterm(site, how):
    tasks = site.pause([0, 1, 2], "cat data/f0[0-7] >own; trap 'cp own "
                       "data/save$RANK; exit' TERM; " + PAUSE + " || :")
    terminate(fail(site, tasks, 2, how))
    assert site.stored() == saves(0, 1)


@pytest.mark.failover
@pytest.mark.parametrize("how, handler", [
    ("frozen", "for i in 1 2; do touch data/late || :; done"),
    full("unplugged", "true"), full("killed", "touch data/late")],
    ids=["frozen", "unplugged", "killed"])
def test_survivors_of_the_journal_keep_their_writes(site, how, handler):
    site.proxy.inject(*REFUSE_WRITES)
    tasks = site.pause([0, 1], "%s trap '%s; exit' TERM; %s || :" % (
        SAVE, handler, PAUSE), ONE_REPLICA)
    terminate(fail(site, tasks, 0, how))
    assert not list((tasks[1].dir / "data").iterdir())
    kill(tasks)
    site.hosts[0].plug()
    site.proxy.clear()
    site.run([0, 1], "true")
    assert site.stored() == saves(0, 1)


@pytest.mark.full
@pytest.mark.failover
def test_a_survivor_repeats_the_upload_of_a_frozen_node(site):
    """A background process also keeps a log open."""
    site.proxy.inject({"fault": "stall", "kind": "put"})
    tasks = site.pause([0, 1, 2], "if [ $RANK = 2 ]; then %s else sleep 12 "
                       ">data/log$RANK & fi; " % SAVE + PAUSE)
    acached.wait_for("the upload", site.proxy.held)
    survivors = fail(site, tasks, 2, "frozen")
    site.proxy.clear()
    terminate(survivors)
    assert site.stored()["save2"] == SAVED


@pytest.mark.full
@pytest.mark.failover
def test_survivors_do_not_wait_for_a_lost_file(site):
    """A small file beside the lost one would be held, as a possible marker."""
    for rank in range(3):
        site.put("%d/old" % rank, b"x")
    site.proxy.inject(*REFUSE_WRITES)
    tasks = site.pause([0, 1, 2], "cp data/f00 data/$RANK/new; " + PAUSE,
                       ONE_REPLICA)
    survivors = fail(site, tasks, 2, "frozen")
    site.proxy.clear()
    terminate(survivors)
    assert site.stored()["0/new"] == site.stored()["1/new"] == FILES["f00"]
    kill(tasks)
    site.run([0, 1, 2], "true")
    assert site.stored()["2/new"] == FILES["f00"]


@pytest.mark.full
@pytest.mark.failover
def test_sigterm_follows_the_failure_of_the_command(site):
    tasks = site.pause([0, 1], PAUSE + "; false", "--linger=0")
    survivor, = fail(site, tasks, 0, "frozen")
    survivor.resume()
    acached.wait_for("the failure",
                     lambda: "has failed" in survivor.log.read_text())
    terminate([survivor])


@pytest.mark.full
@pytest.mark.failover
@pytest.mark.parametrize("slow", [0, 1])
def test_a_slow_node_is_not_given_up(site, slow):
    """Only the other node gets the signal."""
    tasks = site.pause([0, 1], PAUSE + "; sleep 12; " + SAVE)
    tasks[1 - slow].process.terminate()
    tasks[slow].resume()
    tasks[slow].process.wait(60)
    tasks[1 - slow].finish(128 + signal.SIGTERM)
    assert site.stored() == saves(slow)
