"""If all data sets fit, a change of the workers makes none of them cold."""

import os
import pathlib
import random
import signal
import subprocess

import pytest

import acached
import data

MIB = 1 << 20
CAPACITY = 64 * MIB
# Files of one block, and files whose blocks have different homes.
SIZES = {"small": MIB // 4, "large": 16 * MIB}


class Growing:
    def __init__(self, cluster, bucket, workdir, size, *options):
        self.cluster, self.bucket, self.size = cluster, bucket, size
        self.top = os.path.join(workdir, "source")
        self.workers, self.bytes = [], 0
        cluster.master_node("--set", "block.size=2M")
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, *options)

    def add_worker(self, capacity=CAPACITY):
        self.workers.append(self.cluster.worker_node(
            "w%d" % len(self.workers),
            "--set", "worker.capacity=%d" % capacity))
        acached.wait_for("the new worker", lambda: len(self.workers) in
                         self.cluster.workers())
        self.cluster.wait_idle()

    def upload(self, name, mib):
        names = ["%s/%d" % (name, i) for i in range(mib * MIB // self.size)]
        for n in names:
            data.fill(os.path.join(self.top, n), self.size, n)
        self.bucket.upload(self.top, names)
        self.bytes += mib * MIB
        return names

    def load(self, name, mib, *more):
        self.upload(name, mib)
        self.cluster.fs("load", *more, "/s3/" + name)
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


def test_rebalancing_that_nobody_asked_for_fetches_nothing(
        cluster, bucket, workdir):
    c = Growing(cluster, bucket, workdir, 4 * MIB,
                "--option", "acached.preload=false")
    c.add_worker()
    c.load("set", 40)
    names = c.upload("sampled", 48)
    fuse = cluster.fuse_node("f")
    for name in names:
        with open(fuse.at("s3", name), "rb", buffering=0) as f:
            os.pread(f.fileno(), 100, 3 * MIB)
    cluster.wait_idle()
    bucket.proxy.reset()
    before = cluster.workers()[1]["used"]
    c.add_worker(2 * CAPACITY)
    assert cluster.workers()[1]["used"] < before - 10 * MIB
    assert bucket.proxy.gets() == 0


def test_rebalancing_keeps_unpersisted_files(cluster, bucket, workdir):
    c = Growing(cluster, bucket, workdir, MIB)
    c.add_worker()
    c.load("set", 28)
    results, expected = (os.path.join(workdir, d) for d in ("out", "expected"))
    os.makedirs(results)
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/results",
               "file://" + results)
    writer = cluster.fuse_node("writer", "-o", "writable")
    for i, size in enumerate([MIB // 4] * 8 + [5 * MIB] * 2):
        data.fill(writer.at("results", str(i)), size, i)
        data.fill(os.path.join(expected, str(i)), size, i)
    acached.read_all(cluster.fuse_node("before").at("results"), expected)
    cluster.wait_idle()
    c.add_worker(2 * CAPACITY)
    assert cluster.workers()[2]["used"] > 10 * MIB
    c.workers[1].signal(signal.SIGTERM)
    cluster.wait_workers(1)
    acached.read_all(cluster.fuse_node("after").at("results"), expected)


def wait_for_line(cluster, text, group, command, *argv):
    """Runs a command until it has printed `text` on standard error."""
    argv = [cluster.program, group, command, "--state", cluster.state, *argv]
    log = pathlib.Path(cluster.dir, "command.log")
    with log.open("w") as f, \
            subprocess.Popen(argv, env=cluster.env(), stderr=f) as p:
        try:
            acached.wait_for(text, lambda: text in log.read_text(), 30)
        finally:
            p.kill()


@pytest.mark.parametrize("size", [MIB // 4, 14 * MIB])
def test_a_load_names_its_wait_and_limits_the_rebalancing(
        cluster, bucket, workdir, size):
    c = Growing(cluster, bucket, workdir, size)
    c.add_worker()
    c.load("old", 28)
    c.add_worker(2 * CAPACITY)
    before = c.cluster.workers()[2]["used"]
    c.upload("new", 112)
    wait_for_line(c.cluster, "waiting for rebalancing to make room",
                  "fs", "load", "--bandwidth", "64K", "/s3/new")
    assert "Waiting for rebalancing" in c.cluster.fs(
        "load", "--progress", "/s3/new").stdout
    assert c.cluster.workers()[2]["used"] - before < 6 * MIB


def test_a_decommissioning_names_its_wait(cluster, bucket, workdir):
    c = Growing(cluster, bucket, workdir, SIZES["small"])
    c.add_worker()
    c.add_worker()
    c.load("set", 108)
    # The leader moves nothing by itself while a worker is restarting.
    c.workers[1].signal(signal.SIGTERM)
    c.workers[1].started.process.wait(acached.PATIENCE_S)
    cluster.worker_node("new", "--set", "worker.capacity=%d" % (2 * CAPACITY))
    cluster.admin("rebalance", "--rate", "1K", "--no-wait")
    c.workers[1].restart()
    cluster.wait_workers(3)
    wait_for_line(cluster, "are being rebalanced first, to make room",
                  "admin", "decommission", "1")


def test_rebalancing_names_a_quota_whose_share_is_full(cluster, bucket,
                                                       workdir):
    """The quota has room for all files.  But the new worker's share holds only
    one, and placement gives it more."""
    c = Growing(cluster, bucket, workdir, 2 * MIB)
    c.add_worker(15 * CAPACITY)
    c.load("set", 56)
    cluster.fs("setQuota", "/s3/set", "64M")
    c.add_worker()
    p = cluster.admin("rebalance", check=False)
    assert p.returncode == 3 and "their share of a quota" in p.stderr, p


class Model(Growing):
    """Knows the capacity and the data of a cluster.  While the data fits, each
    old file that is fetched again is an error.

    New data comes in steps of a part of the smallest cache, because a real disk
    does not fill within a heartbeat."""

    STEP_MIB = 16

    def __init__(self, cluster, bucket, workdir, seed):
        self.rng = random.Random(seed)
        super().__init__(cluster, bucket, workdir,
                         self.rng.choice([MIB // 4, MIB, 4 * MIB]))
        self.in_service, self.steps = {}, 0
        os.makedirs(os.path.join(workdir, "results"))
        cluster.fs("mount", "--writable", "/results",
                   "file://" + os.path.join(workdir, "results"))
        self.fuse = cluster.fuse_node("f", "-o", "writable")

    def room_mib(self, without=None):
        """Hashing is uneven, so a fifth of the space does not count."""
        space = sum(n for i, n in self.in_service.items() if i != without)
        return (space * 4 // 5 - self.bytes) // MIB

    def add(self):
        capacity = self.rng.choice([96, 128]) * MIB
        self.add_worker(capacity)
        self.in_service[len(self.workers)] = capacity

    def rebalance(self):
        self.cluster.admin("rebalance", "--rate", "1G")

    def decommission(self):
        worker = self.rng.choice(list(self.in_service))
        if self.room_mib(without=worker) >= 0:
            self.cluster.admin("decommission", worker)
            self.workers[worker - 1].signal(signal.SIGTERM)
            del self.in_service[worker]
            self.cluster.wait_workers(len(self.in_service))

    def fill(self, how, part=1):
        """Uses this part of the room for new data."""
        for _ in range(int(self.room_mib() * part) // self.STEP_MIB):
            self.steps += 1
            how("set%d" % self.steps)
            self.cluster.wait_idle()

    def upload(self, name, mib):
        super().upload(name, mib)
        self.cluster.fs("syncMetadata", "/s3")

    def read(self, name):
        self.upload(name, self.STEP_MIB)
        acached.read_all(self.fuse.at("s3", name), os.path.join(self.top, name))

    def write(self, name):
        for i in range(self.STEP_MIB * MIB // self.size):
            data.fill(self.fuse.at("results", name, str(i)), self.size, i)
        self.cluster.fs("persist", "/results")
        self.bytes += self.STEP_MIB * MIB

    def load_partially_listed(self, name):
        self.load(name, self.STEP_MIB, "--partial-listing")


@pytest.mark.parametrize(
    "seed", os.environ.get("RESIZING_SEEDS", "19 20 21").split())
def test_generated_changes_make_no_data_set_cold(
        cluster, bucket, workdir, seed):
    m = Model(cluster, bucket, workdir, int(seed))
    ways = [m.read, m.write, m.load_partially_listed]
    for _ in range(m.rng.randint(1, 2)):
        m.add()
    m.load("old", int(m.room_mib() * m.rng.choice([0.5, 0.75, 1])))
    for turn in range(2):
        m.add()
        changes = m.rng.sample([m.rebalance, m.decommission, None, None], 2)
        how = ways[(int(seed) + turn) % len(ways)]
        print("files of", m.size, "bytes:", how.__name__,
              [change and change.__name__ for change in changes])
        for change, part in zip(changes, (0.5, 1)):
            m.fill(how, part)
            if change:
                change()
    m.check_warm()
