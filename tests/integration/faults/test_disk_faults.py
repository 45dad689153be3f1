"""Disks that fail below a running cluster: below journals, below logs."""

import errno
import json
import os
import re
import subprocess

import acached
import data
import pytest
from fault_fs import CHANGES, FaultFs, WRITE
from quorum import Masters


@pytest.fixture
def source(workdir):
    top = os.path.join(workdir, "source")
    return top, data.make_tree(top)


@pytest.fixture
def journal_disk(workdir, cluster):
    """What is below the master's raft/."""
    if not os.access("/dev/fuse", os.W_OK):
        pytest.skip("no /dev/fuse on this machine")
    disk = FaultFs(workdir, os.path.join(cluster.state, "master/raft"))
    try:
        yield disk
    finally:
        cluster.destroy()
        disk.close()


def mounted(cluster):
    return {m["path"] for m in cluster.fs_json("mount")}


def test_a_journal_that_cannot_be_written_stops_the_master_only(
        cluster, journal_disk, source):
    top, _ = source
    cluster.start("--ufs", "file://" + top)
    cluster.fs("mount", "/before", "file://" + top)
    acached.read_all(cluster.mountpoint, top)
    before = mounted(cluster)
    old = cluster.child("master")
    journal_disk.fail(WRITE, errno.EIO, b"open-")
    late = subprocess.Popen(
        [cluster.program, "fs", "mount", "--state", cluster.state, "/late",
         "file://" + top], env=cluster.env(), stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL)
    try:
        acached.wait_for("the master to end", lambda: not acached.alive(old))
    finally:
        journal_disk.heal()
    said = re.findall(r"master cannot continue.*", cluster.log_text())
    assert said and said[0].endswith(
        "the log cannot be written: Input/output error\""), said
    acached.read_all(cluster.mountpoint, top)
    acached.wait_for("the master again", lambda: cluster.fs(
        "ls", "/", check=False).returncode == 0, seconds=60)
    late.wait(60)
    assert mounted(cluster) - {"/late"} == before
    cluster.fs("mount", "/after", "file://" + top)
    assert "/after" in mounted(cluster)
    acached.read_all(cluster.mountpoint, top)


@pytest.mark.parametrize("calls, error", [
    (WRITE, errno.EIO), (WRITE, errno.ENOSPC), (CHANGES, errno.EROFS)])
def test_one_of_three_masters_whose_disk_fails_is_no_loss(
        cluster, journal_disk, source, calls, error):
    """It leads, ends with the reason, and comes back when that is mended.  A
    write of the log is its own fsync."""
    top, _ = source
    masters = Masters(cluster)
    first = masters["first"]
    first.state = cluster.state  # where the disk is that can fail
    masters.start_all()
    masters.write("/before", top)
    journal_disk.fail(calls, error, b"")
    for i in range(20):
        masters.write("/late%d" % i, top)
    if first.started.process.poll() is None:  # it follows, if it did not end
        assert masters.leader() != "first"
        first.kill()
    else:
        assert os.strerror(error) in first.started.tail()
        cluster.started.remove(first.started)
    journal_disk.heal()
    first.restart()
    masters.wait_voters(3)
    acached.wait_for("it has caught up", lambda: masters.quorum()["first"].get(
        "behind") == 0, 30)
    masters.run("admin", "quorum", "transfer", first.address)
    assert masters.mounts() == {"/before"} | {
        "/late%d" % i for i in range(20)}


def test_a_full_disk_below_the_logs_stops_no_role(cluster, source):
    """Logs that lead to /dev/full are as those on a full disk."""
    top, _ = source
    logs = os.path.join(cluster.state, "log")
    os.makedirs(logs)
    for name in ("acached", "master", "worker", "fuse"):
        os.symlink("/dev/full", os.path.join(logs, name + ".log"))
    cluster.run("--role=master,worker,fuse", "--state", cluster.state, "--ufs",
                "file://" + top, "--background", cluster.mountpoint)
    acached.read_all(cluster.mountpoint, top)
    for role in ("worker", "master"):
        old = cluster.child(role)
        assert os.readlink("/proc/%d/fd/2" % old) == "/dev/full"
        cluster.kill(role)
        cluster.wait_restarted(role, old, 30)
        acached.read_all(cluster.mountpoint, top)


def test_a_dump_shows_what_is_only_on_disk_too(cluster, workdir):
    """More than the 8 MiB of the journal that the master has in memory."""
    top = os.path.join(workdir, "source")
    links = 2600
    os.makedirs(top)
    for n in range(links):
        os.symlink("%d/" % n + "x/" * 1900, os.path.join(top, "l%d" % n))
    cluster.start("--ufs", "file://" + top, mountpoint=False)
    cluster.fs("loadMetadata", "-R", "/", seconds=120)
    (raft,) = [os.path.join(where, "raft") for where, dirs, _ in
               os.walk(cluster.state) if "raft" in dirs]
    assert sum(os.path.getsize(os.path.join(raft, n))
               for n in os.listdir(raft)) > 9 << 20
    indexes, counts = [], {"cluster": 0, "learn": 0}
    for line in cluster.admin("journal", "dump", seconds=120) \
            .stdout.splitlines():
        record = json.loads(line)
        indexes.append(record["index"])
        if record["record"] == "learn":
            counts["learn"] += record["count"]
        elif record["record"] == "cluster":
            counts["cluster"] += 1
    assert indexes == sorted(indexes)
    assert counts == {"cluster": 1, "learn": links}
