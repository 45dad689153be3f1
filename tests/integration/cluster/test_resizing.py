"""If all data sets fit, a change of the workers makes none of them cold."""

import os
import signal

import pytest

import acached
import data

MIB = 1 << 20
CAPACITY = 64 * MIB
# Files of one block, and files whose blocks have different homes.
SIZES = {"small": MIB // 4, "large": 16 * MIB}


class Growing:
    def __init__(self, cluster, bucket, workdir, size):
        self.cluster, self.bucket, self.size = cluster, bucket, size
        self.top = os.path.join(workdir, "source")
        self.workers, self.bytes = [], 0
        cluster.master_node("--set", "block.size=2M")
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)

    def add_worker(self, capacity=CAPACITY):
        self.workers.append(self.cluster.worker_node(
            "w%d" % len(self.workers),
            "--set", "worker.capacity=%d" % capacity))
        self.cluster.wait_workers(len(self.workers))
        self.cluster.wait_idle()

    def load(self, name, mib, *more):
        names = ["%s/%d" % (name, i) for i in range(mib * MIB // self.size)]
        for n in names:
            data.fill(os.path.join(self.top, n), self.size, n)
        self.bucket.upload(self.top, names)
        self.cluster.fs("load", *more, "/s3/" + name)
        self.bytes += mib * MIB
        self.cluster.wait_idle()

    def copies(self):
        """The average number of copies of a byte."""
        self.cluster.wait_idle()
        return round(sum(w["used"] for w in self.cluster.workers().values()) /
                     self.bytes, 1)

    def check_warm(self):
        self.cluster.wait_idle()
        self.bucket.proxy.reset()
        fuse = self.cluster.fuse_node("f%d" % len(self.cluster.started))
        acached.read_all(fuse.at("s3"), self.top)
        assert self.bucket.proxy.gets() == 0


@pytest.fixture(params=SIZES)
def c(request, cluster, bucket, workdir):
    return Growing(cluster, bucket, workdir, SIZES[request.param])


@pytest.mark.parametrize("then", ["nothing", "read", "rebalance"])
def test_a_new_worker_makes_room_for_another_data_set(c, then):
    c.add_worker()
    c.load("old", 16)
    c.load("recent", 32)
    c.add_worker(2 * CAPACITY)
    if then == "read":
        c.check_warm()
    elif then == "rebalance":
        c.cluster.admin("rebalance")
        assert c.copies() == 1
    c.load("new", 80)
    c.check_warm()


def test_a_worker_is_replaced(c):
    c.add_worker()
    c.add_worker()
    c.load("old", 48)
    c.load("recent", 60)
    c.add_worker(2 * CAPACITY)
    c.cluster.admin("decommission", "1")
    c.workers[0].signal(signal.SIGTERM)
    c.cluster.wait_workers(2)
    c.check_warm()


def test_rebalancing_frees_the_copies_of_a_drain_that_was_undone(c):
    c.add_worker()
    c.add_worker()
    c.load("set", 48)
    c.cluster.admin("decommission", "1")
    c.cluster.admin("recommission", "1")
    c.cluster.admin("rebalance")
    assert c.copies() == 1
    c.workers[1].kill()
    c.workers[1].restart()
    c.cluster.wait_workers(2)
    c.check_warm()
    c.cluster.admin("fsck")


@pytest.mark.parametrize("by", ["load", "policy"])
def test_rebalancing_keeps_the_replicas_that_were_asked_for(c, by):
    for _ in range(3):
        c.add_worker()
    c.load("set", 32, *(["--replication", "2"] if by == "load" else []))
    if by == "policy":
        c.cluster.fs("setReplication", "--min", "2", "/s3/set")
        acached.wait_for("the replicas", lambda: c.copies() >= 2)
    c.cluster.admin("rebalance")
    assert c.copies() >= 2


@pytest.mark.parametrize("step", ["read", "rebalance", "decommission"])
def test_files_on_many_workers_move_without_the_storage(
        cluster, bucket, workdir, step):
    c = Growing(cluster, bucket, workdir, 48 * MIB)
    for _ in range(6):
        c.add_worker()
    c.load("set", 96)
    c.add_worker()
    c.add_worker()
    bucket.proxy.reset()
    if step == "rebalance":
        cluster.admin("rebalance")
        assert c.copies() == 1
    elif step == "decommission":
        cluster.admin("decommission", "6")
        c.workers[5].signal(signal.SIGTERM)
        cluster.wait_workers(7)
    assert bucket.proxy.gets() == 0
    c.check_warm()
