"""Masters that start on full disks form a quorum by themselves as soon as there
is space."""

import json
import os
import signal
import subprocess

import pytest

import acached
from quorum import Masters, times


@pytest.fixture
def masters(cluster):
    """Three masters, each with its state directory on a small disk."""
    if os.geteuid() != 0:
        pytest.skip("not root: cannot mount a small disk")
    masters = Masters(cluster)
    for node in masters.nodes.values():
        os.mkdir(node.state)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m,mode=700",
                        "none", node.state], check=True)
    yield masters
    for node in masters.nodes.values():
        subprocess.run(["umount", "--lazy", node.state], check=True)


def fill(node, free):
    """Leaves `free` bytes; returns the file that takes the rest."""
    path = os.path.join(node.state, "fill")
    with open(path, "wb") as f:
        vfs = os.statvfs(node.state)
        os.posix_fallocate(f.fileno(), 0, vfs.f_bavail * vfs.f_bsize - free)
    return path


def wait_for_change(masters, source):
    acached.wait_for("a change is accepted", lambda: masters.run(
        "fs", "mount", "--no-check", "/after", "file://" + source,
        check=False).returncode == 0, 90)


def has_leader(masters):
    p = masters.run("admin", "quorum", "--json", check=False)
    return p.stdout and any(
        m["role"] == "leader" for m in json.loads(p.stdout)["masters"])


# With 8 MiB a master can vote, but cannot allocate a log segment.  libraft
# retries that every five seconds.
LONG = [pytest.mark.long, pytest.mark.timeout(300)]


@pytest.mark.parametrize("free, n_full", [
    (0, 2), pytest.param(0, 3, marks=LONG),
    pytest.param(8 << 20, 2, marks=LONG), pytest.param(8 << 20, 3, marks=LONG)])
def test_a_majority_that_starts_on_full_disks_recovers(masters, cluster, tree,
                                                       free, n_full):
    masters.start_all()
    masters.write("/before", tree[0])
    nodes = list(masters.nodes.values())
    for node in nodes:
        node.signal(signal.SIGTERM)
    for node in nodes:
        assert node.started.process.wait(30) == 0
        cluster.started.remove(node.started)
    files = [fill(node, free) for node in nodes[:n_full]]
    for node in nodes:
        node.restart(wait=False)
    if free:
        acached.wait_for("an election", lambda: has_leader(masters), 60)
    else:
        acached.wait_for("the journals wait", lambda: all(
            times(node, "journal is waiting") for node in nodes[:n_full]), 60)
    acached.wait_for("the warnings", lambda: all(
        "No space left on device" in node.started.tail(1 << 20)
        for node in nodes[:n_full]), 60)

    for path in files:
        os.unlink(path)
    for node in nodes:
        node.wait_ready()
    acached.wait_for("a leader", lambda: has_leader(masters), 60)
    wait_for_change(masters, tree[0])
    assert masters.mounts() == {"/before", "/after"}
    assert all(node.started.process.poll() is None for node in nodes)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_majority_restarts_on_full_disks_one_by_one(masters, tree):
    """There is no election, so the leader has no barrier to write."""
    masters.start_all()
    files = []
    for node in (masters["second"], masters["third"]):
        node.signal(signal.SIGTERM)
        assert node.started.process.wait(30) == 0
        masters.cluster.started.remove(node.started)
        files.append(fill(node, 8 << 20))
        node.restart()
    for path in files:
        os.unlink(path)
    wait_for_change(masters, tree[0])


@pytest.mark.long
@pytest.mark.timeout(300)
def test_nodes_with_workers_recover_after_a_crash_on_full_disks(masters, tree):
    nodes = list(masters.nodes.values())
    for node in nodes:
        join = ("--join", nodes[0].address) if node is not nodes[0] else ()
        node.start("master,worker", "--set", "master.listen=" + node.address,
                   "--set", "worker.capacity=4M", *join)
    masters.wait_voters(3)
    masters.write("/before", tree[0])
    masters.kill_all()
    files = [fill(node, 0) for node in nodes]
    for node in nodes:
        node.restart(wait=False)
    for node in nodes:
        node.wait_ready()
    for path in files:
        os.unlink(path)
    acached.wait_for("a leader", lambda: has_leader(masters), 60)
    assert masters.mounts() == {"/before"}
