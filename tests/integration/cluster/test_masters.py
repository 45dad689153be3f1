"""A quorum of three master processes: joining, crashing, restarting and being
replaced."""

import json
import math
import os
import shutil
import signal
import subprocess

import pytest

import acached
import clients
from quorum import NAMES, Clients, Masters


@pytest.fixture
def masters(cluster):
    return Masters(cluster)


def refused(cluster, *argv):
    """Starts a master that must fail; returns its one-line error."""
    p = cluster.run("--role=master", "--background", *argv, check=False)
    assert p.returncode == 1, p.stdout + p.stderr
    assert p.stderr.count("\n") == 1, p.stderr
    return p.stderr


def test_a_single_master_grows_into_three(masters, tree):
    top, names = tree
    # No listen address, as in released versions.
    only = masters["first"].start("master")
    only.cluster.run("fs", "mount", "--state", only.state, "/data",
                     "file://" + top)
    cluster_id = only.cluster.run("admin", "report", "--state", only.state,
                                  "--json").stdout
    os.kill(only.pid, signal.SIGTERM)
    assert only.started.process.wait(10) == 0
    only.cluster.started.remove(only.started)
    masters.start("first")
    masters.start("second", "--join", masters["first"].address)
    masters.start("third", "--join", masters["second"].address)
    masters.wait_voters(3)
    assert masters.mounts() == {"/data"}
    # raft has no address for the first master, although it is running.
    second = masters["second"]
    second.kill()
    assert "is still running" in refused(
        only.cluster, "--state", second.state, "--alone", "--set",
        "master.listen=" + second.address)
    masters.start("second")
    masters.wait_voters(3)
    only.kill()
    assert masters.mounts() == {"/data"}
    assert masters.leader() in ("second", "third")
    report = masters.run("admin", "report", "--json", check=False).stdout
    assert json.loads(report)["cluster"] == \
        json.loads(cluster_id)["cluster"]


def test_any_master_may_die_and_come_back(masters, tree):
    masters.start_all()
    written = set()
    for i in range(4):
        leader = masters.leader()
        masters[leader].kill()
        path = "/after%d" % i
        masters.write(path, tree[0])
        written.add(path)
        masters[leader].restart()
        masters.wait_voters(3)
        assert masters.mounts() == written


def test_all_masters_die_at_once_and_nothing_is_lost(masters, tree):
    masters.start_all()
    written = set()
    for i in range(3):
        path = "/before%d" % i
        masters.write(path, tree[0])
        written.add(path)
        masters.kill_all()
        for node in masters.nodes.values():
            node.restart(wait=False)
        for node in masters.nodes.values():
            node.wait_ready()
        assert masters.mounts() == written


def test_twenty_restarts_under_load(masters, tree):
    masters.start_all()
    clients = Clients(masters, tree[0])
    try:
        for i in range(20):
            node = masters[NAMES[i % 3]]
            before = len(clients.history.adds)
            node.kill()
            node.restart()
            acached.wait_for("writes go on", lambda n=before: any(
                end for _, _, end in clients.history.adds[n:]), 30)
    finally:
        clients.end()
    masters.wait_voters(3)
    clients.history.read(masters.mounts)
    assert clients.history.faults() == []
    assert len(clients.history.adds) > 20


@pytest.mark.long  # needs PyTorch
@pytest.mark.timeout(600)
@clients.needs_debian("torch")
def test_a_pytorch_job_trains_while_masters_die(masters, cluster, workdir):
    image = pytest.importorskip("PIL.Image")
    top = os.path.join(workdir, "pictures")
    for i in range(600):
        path = os.path.join(top, "class%d" % (i % 2), "%d.png" % i)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        image.frombytes("RGB", (64, 64), os.urandom(64 * 64 * 3)).save(path)
    masters.start_all()
    masters.run("fs", "mount", "/pictures", "file://" + top)
    cluster.worker_node("worker")
    below = cluster.fuse_node("fuse").at("pictures")
    acached.read_all(below, top)
    job = subprocess.Popen(
        [clients.DEBIAN_PYTHON, os.path.join(acached.TOP, "examples/train.py"),
         below, "--epochs", "8"], stdout=subprocess.PIPE)
    deaths = 0
    while job.poll() is None:
        node = masters[masters.leader()]
        node.kill()
        node.restart()
        masters.wait_voters(3)
        deaths += 1
    assert job.returncode == 0
    assert job.stdout.read().count(b"\n") == 8
    assert deaths > 2


def test_a_stopping_leader_transfers_leadership(masters, tree):
    """The transfer is abandoned after half a second, which a busy disk can
    cause.  So it must succeed in only one of three stops."""
    masters.start_all()
    handed = []
    for i in range(3):
        leader = masters[masters.leader()]
        os.kill(leader.pid, signal.SIGTERM)
        print("%.2f s to the next write" % masters.write("/%d" % i, tree[0]))
        assert leader.started.process.wait(30) == 0
        masters.cluster.started.remove(leader.started)
        handed.append('before shutdown" ok=1' in leader.started.tail())
        leader.restart()
    assert any(handed)
    assert masters.mounts() == {"/0", "/1", "/2"}


def test_a_master_with_an_empty_disk_rejoins_at_its_old_address(masters, tree):
    masters.start_all()
    third = masters["third"]
    third.kill()
    shutil.rmtree(third.state)
    masters.write("/meanwhile", tree[0])
    masters.start("third", "--join", masters["second"].address)
    masters.wait_voters(3)
    masters.transfer("third")
    assert masters.mounts() == {"/meanwhile"}
    # Its state is now on its own disk.
    third.kill()
    third.restart()
    masters.wait_voters(3)
    assert masters.mounts() == {"/meanwhile"}


def test_masters_are_removed_but_not_too_many(masters, tree):
    masters.start_all()
    leader = masters.leader()
    dead, alive = (n for n in masters.nodes if n != leader)
    masters[dead].kill()

    def remove(name):
        return masters.run("admin", "quorum", "remove", masters[name].address,
                           check=False)

    def is_missed():
        """Only the leader's view has "behind".  A leader that was elected since
        the kill may never have heard from the dead master."""
        state = masters.quorum()[dead]
        return "behind" in state and state.get("heard_ms", math.inf) > 2000
    acached.wait_for("one master is known to be away", is_missed)
    p = remove(alive)
    assert p.returncode == 1
    assert "2 masters that would remain, only 1 responds" in p.stderr
    assert remove(dead).returncode == 0
    assert remove(leader).returncode == 0  # executed by another master
    masters.write("/still", tree[0])
    # A removed master keeps reporting the last membership that it knew.
    masters.cluster.master = masters[alive].address
    assert set(masters.quorum()) == {alive}


def test_unsafe_starts_and_removals_are_refused(masters, cluster):
    masters.start("first")
    one = ["--state", os.path.join(cluster.dir, "one")]
    here = ["--set", "master.listen=" + masters["second"].address]
    join = ["--join", masters["first"].address]

    there = refused(cluster, *one, *here, "--master",
                    "127.0.0.1:1,127.0.0.2:1")
    assert "names several masters" in there
    other = cluster.dir + "/other.key"
    acached.write_key(other)
    assert "cluster keys do not match" in refused(
        cluster, *one, *here, *join, "--set", "cluster.key-file=" + other)

    second = masters.start("second")  # creates its own cluster
    os.kill(second.pid, signal.SIGTERM)
    assert second.started.process.wait(10) == 0
    cluster.started.remove(second.started)
    own = ["--state", second.state]
    assert "already contains master state" in refused(
        cluster, *own, *here, "--bootstrap")
    assert "belong to different clusters" in refused(
        cluster, *own, *here, *join)
    last = masters.run("admin", "quorum", "remove", masters["first"].address,
                       check=False)
    assert last.returncode == 1
    assert "the last voting master" in last.stderr
