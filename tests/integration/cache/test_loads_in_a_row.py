"""Loads on a full cache, and winning space back with a limit on replicas."""

import os

import pytest

import data
from acached import wait_for

MIB = 1 << 20


def make_sets(workdir, sizes):
    """Creates a directory of files for each name, with sizes in MiB."""
    top = os.path.join(workdir, "top")
    for name, files in sizes.items():
        os.makedirs(os.path.join(top, name))
        for i, size in enumerate(files):
            path = os.path.join(top, name, "%03d" % i)
            data.fill(path, int(size * MIB), i)
            os.utime(path, (1000, 1000))
    return top


def start(cluster, workdir, sizes, *options):
    return cluster.start("--ufs", "file://" + make_sets(workdir, sizes),
                         "--set", "worker.capacity=50M", *options,
                         mountpoint=False)


@pytest.mark.parametrize("evictor", ["retain", "lru"])
def test_loads_in_a_row_displace_each_other(cluster, workdir, evictor):
    """The second load of `a` finds a part of it as the oldest data."""
    c = start(cluster, workdir, {"a": [1] * 28, "b": [1] * 28, "c": [14] * 2},
              "--set", "worker.evictor=" + evictor)
    for name in "abacbc":
        c.fs("load", "/" + name)
        assert "(100%)" in c.fs("du", "/" + name).stdout, name


def test_a_load_keeps_its_cached_files_although_they_are_oldest(
        cluster, workdir):
    c = start(cluster, workdir, {"a": [1] * 28, "b": [1] * 28})
    c.fs("load", "/a")
    c.fs("free", *["/a/%03d" % i for i in range(20, 28)])
    for i in range(26):
        c.fs("load", "/b/%03d" % i)
    before = c.fs_json("stat", "/a/000")["cached"]
    c.fs("load", "/a")
    assert before == c.fs_json("stat", "/a/000")["cached"] == "all"
    assert c.fs_json("stat", "/b/000")["cached"] != "all"


@pytest.mark.parametrize("policy, cause, remedy", [
    (("pin", "/a"), "pinned files hold", "acached fs unpin"),
    (("setQuota", "/b", "10M"), "quota is full", "acached fs setQuota"),
    (("setReplication", "--max", "0", "/b"), "--max 0` forbids", "--max -1"),
])
def test_a_refused_load_names_the_cause_and_a_remedy(
        cluster, workdir, policy, cause, remedy):
    c = start(cluster, workdir, {"a": [1] * 20, "b": [1] * 36})
    c.fs(*policy)
    c.fs("load", "/a")
    p = c.fs("load", "/b", check=False)
    assert p.returncode and "skipped: /b/0" in p.stderr, p.stderr
    assert cause in p.stderr and remedy in p.stderr, p.stderr


def test_the_replica_limit_holds_for_each_block(cluster, workdir):
    """`whole` is granted to a reader, so no hole may be punched in it."""
    sizes = {"whole": [17], "spread": [17], "small": [1] * 4}
    top = make_sets(workdir, sizes)
    cluster.master_node("--set", "block.size=2M")
    workers = [cluster.worker_node("w%d" % i) for i in range(3)]
    cluster.wait_workers(3)
    cluster.fs("mount", "/m", "file://" + top)
    cluster.fs("load", "--replication", "3", "/m/whole")
    cluster.fs("load", "--replication", "3", "/m/small")
    cluster.fs("load", "--replication", "2", "/m/spread")
    with open(os.path.join(top, "whole/000"), "rb") as f:
        content = f.read()
    assert cluster.fs("cat", "/m/whole/000", text=False).stdout == content

    def holds(mib):
        used = sum(w.metrics()["acached_cache_used_bytes"] for w in workers)
        return mib * MIB <= used < (mib + 1) * MIB

    cluster.fs("setReplication", "--max", "2", "/m")
    wait_for("two replicas", lambda: holds(2 * 38))
    cluster.wait_idle()
    cluster.fs("setReplication", "--min", "1", "--max", "1", "/m")
    wait_for("one replica", lambda: holds(38))
    cluster.wait_idle()
    assert "(100%)" in cluster.fs("du", "/m").stdout
    for name in "whole", "spread":
        assert cluster.fs("cat", "/m/%s/000" % name,
                          text=False).stdout == content
    assert holds(38)
