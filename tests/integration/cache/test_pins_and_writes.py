"""Pinned files make way only for writes that would otherwise fail."""

import os
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

import data
from acached import wait_for

MIB = 1 << 20


class Teams:
    """The mounts /one and /two are writable, and /one is pinned."""

    def __init__(self, cluster, workdir, workers, pinned_mib):
        self.cluster, self.top, self.saved = cluster, workdir, {}
        cluster.master_node()
        for i in range(workers):
            cluster.worker_node("w%d" % i, "--set", "worker.capacity=24M")
        cluster.wait_workers(workers)
        self.fuse = cluster.fuse_node("f", "-o", "writable")
        for i in range(pinned_mib):
            data.fill(os.path.join(workdir, "one/data/%d" % i), MIB, i)
        os.mkdir(os.path.join(workdir, "two"))
        for team in "one", "two":
            cluster.fs("mount", "--writable", "/" + team,
                       "file://" + os.path.join(workdir, team))
        cluster.fs("pin", "/one")
        cluster.fs("load", "/one")

    def save(self, path, size):
        self.saved[path] = random.Random(path).randbytes(size)
        with open(self.fuse.at(path), "wb") as f:
            f.write(self.saved[path])

    def save_steps(self, n):
        for step in range(n):
            self.save("one/step-%d" % step, 3 * MIB)
            self.cluster.fs("persist", "/one")
            self.cluster.wait_idle()

    def check_saved(self):
        self.cluster.fs("persist", "/")
        for path, content in self.saved.items():
            for top in self.top, self.fuse.at():
                with open(os.path.join(top, path), "rb") as f:
                    assert f.read() == content, path

    def is_cached(self, path):
        self.cluster.wait_idle()
        du = self.cluster.fs_json("du", path)
        return all(e["cached"] == e["bytes"] for e in du)

    def names_pin(self):
        return "pin /one has lost cached files" in self.cluster.admin(
            "report").stdout


@pytest.mark.parametrize("repair", ["unpin", "rm"])
def test_saves_go_on_when_stored_checkpoints_fill_the_cache(
        cluster, workdir, repair):
    t = Teams(cluster, workdir, 1, 5)
    t.save_steps(8)
    t.save("two/step-0", 3 * MIB)
    wait_for("health names the pin", t.names_pin)
    assert t.is_cached("/one/data") and t.is_cached("/one/step-0")
    t.check_saved()
    cluster.fs(repair, "/one" if repair == "unpin" else "/one/step-*")
    wait_for("the fault clears", lambda: not t.names_pin(), 20)


def test_concurrent_and_small_saves_go_on(cluster, workdir):
    t = Teams(cluster, workdir, 1, 19)
    with ThreadPoolExecutor(4) as ranks:
        list(ranks.map(lambda i: t.save("one/rank-%d" % i, 3 * MIB), range(4)))
    for i in range(100):
        t.save("%s/small-%d" % (("one", "two")[i % 2], i), 100000)
    t.check_saved()
    assert t.names_pin()


def test_saves_go_on_when_all_workers_are_full_of_pins(cluster, workdir):
    t = Teams(cluster, workdir, 2, 30)
    t.save("two/large", 15 * MIB)
    wait_for("health names the pin", t.names_pin)
    t.check_saved()


def test_pins_stay_for_reads_loads_and_writes_that_can_wait(cluster, workdir):
    t = Teams(cluster, workdir, 1, 16)
    for i in range(8):
        t.save("two/%d" % i, 2 * MIB)
    t.check_saved()
    assert cluster.fs("load", "/two", check=False).returncode == 3
    assert t.is_cached("/one") and not t.names_pin()
