"""A million objects: what it costs to list them in one directory, whether the
master still serves meanwhile, what it needs to know them, and how soon it is
back.

FILES in the environment is how many lie in the tree of the second test.
"""

import os
import re
import threading
import time

import pytest

import acached
from cpu_time import assert_short_turns, longest_turn_us
from pages import Pages

N = 1000000
IN_TREE = int(os.environ.get("FILES", 300000))
BYTES_A_FILE = 92  # and 8 where a worker has it: unit/master/test_memory.c
LOG_BYTES = 64 << 20  # the log's end is kept in memory


@pytest.fixture
def pages():
    server = Pages(N)
    yield server
    server.close()


def memory_kib(pid):
    with open("/proc/%d/status" % pid) as f:
        return {line.split(":")[0]: int(line.split()[1]) for line in f
                if line.startswith("Vm")}


def cpu_s(pid):
    with open("/proc/%d/stat" % pid) as f:
        words = f.read().rpartition(")")[2].split()
    return (int(words[11]) + int(words[12])) / os.sysconf("SC_CLK_TCK")


def metric(c, name, label):
    """Of the master: the others have none."""
    return max(map(int, re.findall(r"^%s\{[^}]*%s[^}]*\} (\d+)" % (
        name, label), c.admin("metrics").stdout, re.M)))


class Asking(threading.Thread):
    """Somebody else who asks the master for something small all the time."""

    def __init__(self, path):
        super().__init__(daemon=True)
        self.path = path
        self.waits = []
        self.over = threading.Event()
        self.start()

    def run(self):
        while not self.over.wait(0.01):
            start = time.monotonic()
            os.listdir(self.path)
            self.waits.append(time.monotonic() - start)

    def stop(self):
        self.over.set()
        self.join(30)
        return sorted(self.waits)


def test_a_million_objects_are_listed_while_others_are_served(clusters, pages):
    assert_short_turns(clusters, lambda c: list_a_million(c, pages))


def list_a_million(cluster, pages):
    small = os.path.join(cluster.dir, "small")
    os.makedirs(os.path.join(small, "d"))
    cluster.start()
    cluster.fs("mount", "/small", "file://" + small)
    cluster.fs("mount", "/s3", "s3://bucket", "--option", "s3.anonymous=true",
               "--option", "s3.endpoint=" + pages.endpoint)
    master = cluster.child("master")
    before = memory_kib(master)["VmRSS"]
    asking = Asking(cluster.at("small/d"))
    pages.requests = 0
    start = time.monotonic()
    names = os.listdir(cluster.at("s3/p"))
    first = time.monotonic() - start
    requests = pages.requests
    waits = asking.stop()
    start = time.monotonic()
    assert len(os.listdir(cluster.at("s3/p"))) == N
    second = time.monotonic() - start
    kib = memory_kib(master)

    def checkpoints():
        return metric(cluster, "acached_checkpoints_total", 'result="done"')

    acached.wait_for("a checkpoint", checkpoints, 60)
    assert checkpoints() >= 1
    cpu, wall = (longest_turn_us(cluster, clock) for clock in ("cpu", "wall"))
    print("\n1,000,000 objects: listed in %.1f s by %d requests, again in "
          "%.1f s by %d; the master's memory grew from %d to %d MiB, at most "
          "%d; with %d checkpoints its longest turn used %.1f ms of its CPU "
          "and lasted %.1f ms; "
          "others waited %.1f ms in the median and %.0f ms at most" %
          (first, requests, second, pages.requests - requests, before >> 10,
           kib["VmRSS"] >> 10, kib["VmHWM"] >> 10, checkpoints(),
           cpu / 1e3, wall / 1e3,
           waits[len(waits) // 2] * 1e3, waits[-1] * 1e3))
    assert sorted(names) == ["%07d" % i for i in range(N)]
    assert N // 1000 <= requests <= N // 1000 + 10
    assert pages.requests == requests
    assert kib["VmHWM"] <= kib["VmRSS"] + 32 * 1024, kib


def test_a_million_objects_are_compared_and_removed(clusters, pages):
    assert_short_turns(clusters, lambda c: compare_a_million(c, pages))


def compare_a_million(cluster, pages):
    cluster.start(mountpoint=False)
    cluster.fs("mount", "/s3", "s3://bucket", "--option", "s3.anonymous=true",
               "--option", "s3.endpoint=" + pages.endpoint)
    master = cluster.child("master")
    before = memory_kib(master)["VmRSS"]
    learned = cluster.fs_json("syncMetadata", "/s3/p", seconds=200)
    first = memory_kib(master)
    same = cluster.fs_json("syncMetadata", "/s3/p", seconds=200)
    second = memory_kib(master)
    cpu = longest_turn_us(cluster, "cpu")
    print("\nsyncMetadata of 1,000,000 objects: learned in %.1f s by %d "
          "requests, compared in %.1f s by %d; the master's memory grew from "
          "%d to %d MiB, and was %d at most while it compared; its longest "
          "turn used %.1f ms of its CPU" %
          (learned["ms"] / 1e3, learned["requests"], same["ms"] / 1e3,
           same["requests"], before >> 10, first["VmRSS"] >> 10,
           second["VmHWM"] >> 10, cpu / 1e3))
    assert learned["new"] == learned["files"] == N
    assert same["files"] == N
    assert same["new"] == same["changed"] == same["gone"] == 0
    assert same["requests"] == N // 1000
    cluster.fs("unmount", "/s3")

    def inodes():
        (metrics,) = cluster.admin_json("metrics", "--target",
                                        "master").values()
        return metrics["acached_inodes"]
    acached.wait_for("the entries are freed", lambda: inodes() == 1, 120, 0.2)


@pytest.mark.timeout(1800)
def test_a_tree_takes_little_memory_and_is_back_at_once(cluster):
    server = Pages(IN_TREE)
    try:
        cluster.start(mountpoint=False)
        cluster.fs("mount", "/s3", "s3://bucket", "--option",
                   "s3.anonymous=true", "--option",
                   "s3.endpoint=" + server.endpoint)
        master = cluster.child("master")
        before = memory_kib(master)["VmRSS"]
        start = time.monotonic()
        cluster.fs("loadMetadata", "-R", "/s3/t", seconds=1500)
        listed = time.monotonic() - start
        after = memory_kib(master)["VmRSS"]
    finally:
        server.close()
    last = "/s3/t/%05d/image-000999.png" % (IN_TREE // 1000 - 1)
    found = cluster.fs_json("stat", last)
    start = time.monotonic()
    cluster.kill("master")
    assert cluster.fs_json("stat", last) == found
    back = time.monotonic() - start
    assert not acached.alive(master)
    grown = (after - before) * 1024
    print("\n%d files: listed in %.1f s, %.1f bytes of the master's memory "
          "each; %.2f s after kill -9 of the master one was found again" %
          (IN_TREE, listed, grown / IN_TREE, back))
    assert grown <= BYTES_A_FILE * IN_TREE + LOG_BYTES
    assert cpu_s(cluster.child("master")) <= 5 and back <= 20
