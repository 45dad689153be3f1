"""A pin that does not fit keeps a stable part of its data set."""

import os
import random

import pytest

import acached
import data
from acached import wait_for
from fuse_counters import settle

MIB = 1 << 20
SIZE = MIB // 2
CAPACITY = 36 * MIB  # of all workers


class Pins:
    """The writable mount /m, with one directory for each data set."""

    def __init__(self, cluster, workdir, workers, sets):
        self.cluster, self.top = cluster, os.path.join(workdir, "source")
        cluster.master_node()
        self.workers = [
            cluster.worker_node("w%d" % i, "--set",
                                "worker.capacity=%d" % (CAPACITY // workers))
            for i in range(workers)]
        cluster.wait_workers(workers)
        self.fuse = cluster.fuse_node("f", "-o", "writable")
        for name, n in sets.items():
            self.make(name, n)
        settle(self.top)
        cluster.fs("mount", "--writable", "/m", "file://" + self.top)

    def make(self, name, n):
        for i in range(n):
            path = os.path.join(self.top, name, str(i))
            if not os.path.exists(path):
                data.fill(path, SIZE, i)

    def epoch(self, name, seed):
        source, at = os.path.join(self.top, name), self.fuse.at("m", name)
        acached.forget_pages(at, os.listdir(source))
        acached.read_all(at, source, "--shuffle", seed)
        self.cluster.wait_idle()

    def cached(self, name):
        return {e["path"] for e in self.cluster.fs_json("du", "/m/%s/*" % name)
                if e["cached"] == e["bytes"]}

    def displace(self, *names):
        """Returns the files of these data sets that a large load leaves."""
        self.cluster.fs("load", "/m/other", check=False)
        self.cluster.wait_idle()
        return set().union(*map(self.cached, names))

    def save(self, size):
        with open(self.fuse.at("m", "saved"), "wb") as f:
            f.write(random.Random(size).randbytes(size))
        self.cluster.fs("persist", "/m")
        self.cluster.fs("rm", "/m/saved")
        self.cluster.wait_idle()

    def has_fault(self):
        return "lost cached files" in self.cluster.admin("report").stdout


@pytest.mark.parametrize("workers, quota", [
    (1, 0), (2, 8 * MIB), pytest.param(3, 0, marks=pytest.mark.full)])
def test_the_part_is_stable_and_yields_without_a_fault(
        cluster, workdir, workers, quota):
    p = Pins(cluster, workdir, workers,
             {"a": 90, "b": 90, "small": 30, "other": 90})
    if quota:
        cluster.fs("setQuota", "/m/a", str(quota))
    said = cluster.fs_json("pin", "/m/a")
    assert said["needs"] == pytest.approx(90 * SIZE, rel=0.01)
    assert said["keeps"] == (quota or 24 * MIB)
    assert "shares that space" in cluster.fs("pin", "/m/b").stderr
    for name in "ab":
        p.epoch(name, 1)
    kept = p.displace("a", "b")
    assert 24 * MIB - 3 * workers * SIZE <= len(kept) * SIZE <= 24 * MIB
    assert len(p.cached("a")) * SIZE <= said["keeps"]

    p.workers[0].kill()
    p.workers[0].restart()
    cluster.wait_workers(workers)
    for name in "ba":
        p.epoch(name, 2)
    assert kept <= p.displace("a", "b")

    p.save(CAPACITY // workers * 3 // 4)
    assert "keeps" not in cluster.fs_json("pin", "/m/small")
    cluster.fs("load", "/m/small")
    p.epoch("a", 3)
    assert len(p.displace("small")) == 30
    assert not p.has_fault()


def test_a_pin_that_has_outgrown_the_cache_is_set_again(cluster, workdir):
    p = Pins(cluster, workdir, 1, {"a": 10, "other": 90})
    assert "keeps" not in cluster.fs_json("pin", "/m/a")
    p.make("a", 90)
    settle(p.top)
    cluster.fs("load", "/m/a", check=False)
    p.save(8 * MIB)
    wait_for("health names the pin", p.has_fault)
    assert "up to 24.00MB of its 45.07MB" in cluster.fs("pin", "/m/a").stdout
    wait_for("the fault clears", lambda: not p.has_fault())
    assert 45 <= len(p.displace("a")) <= 48


def test_a_restarting_worker_makes_no_pin_partial(cluster, workdir):
    p = Pins(cluster, workdir, 2, {"a": 50, "b": 90})
    p.workers[0].stop()
    cluster.wait_workers(1)
    assert "keeps" not in cluster.fs_json("pin", "/m/a")
    left = CAPACITY - 50 * SIZE
    assert left - 3 * MIB < cluster.fs_json("pin", "/m/b")["keeps"] < left


def test_a_pin_says_why_it_keeps_nothing(cluster, workdir):
    p = Pins(cluster, workdir, 1, {"a": 1, "b": 1})
    assert not cluster.fs("pin", "/m/a").stderr
    p.make("a", CAPACITY // SIZE)
    settle(p.top)
    cluster.fs("ls", "-f", "/m/a")
    assert "other pins take the whole cache" in cluster.fs("pin", "/m/b").stderr
