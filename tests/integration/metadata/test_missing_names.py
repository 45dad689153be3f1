"""What a loader pays for names that an object store lacks."""

import os
import random
import threading
import time

import pytest

import acached
from counting_s3 import CountingS3

TTL = 5


@pytest.fixture
def s3():
    with CountingS3() as server:
        yield server


def mount(cluster, s3, *settings):
    cluster.start(*settings)
    cluster.fs("mount", "/m", "s3://" + s3.name, "--writable",
               "--option", "acached.links-and-dirs=true",
               *acached.s3_options(s3.endpoint))


@pytest.mark.parametrize("listed", [True, False])
def test_a_miss_takes_one_round_trip(cluster, s3, listed):
    def meet(q):
        if "/2.txt" in q.query.get("prefix", q.key or ""):
            asked.append(q.operation)
            together.wait()

    asked, together = [], threading.Barrier(3, timeout=30)
    s3.fill({"d/%02d.jpg" % i: b"x" for i in range(30)})
    mount(cluster, s3, "--set", "master.negative-ttl=0s")
    if listed:
        os.listdir(cluster.at("m/d"))
    else:
        assert not os.path.exists(cluster.at("m/d/1.txt"))
    s3.before = meet
    assert cluster.fs("test", "-e", "/m/d/2.txt", check=False).returncode == 1
    assert sorted(asked[:3]) == ["head", "list", "list"]
    assert not together.broken


def test_an_expected_miss_finds_each_kind_of_name(cluster, s3):
    def path(name):
        assert not os.path.lexists(cluster.at("m/d/missing"))
        return cluster.at("m/d", name)

    s3.fill({"d/old": b"x"})
    mount(cluster, s3, "--set", "master.negative-ttl=0s")
    os.listdir(cluster.at("m/d"))
    for key in ("file", "dir/f", "link.rclonelink", "file.rclonelink",
                "dir.rclonelink", "empty.rclonelink"):
        s3.put("d/" + key, b"old")
    s3.put("d/empty", b"")
    assert os.readlink(path("link")) == "old"
    assert os.listdir(path("dir")) == ["f"]
    for name, size in ("file", 3), ("empty", 0):
        assert not os.path.islink(path(name))
        assert os.stat(path(name)).st_size == size


@pytest.mark.parametrize("folders", [1, 200])
def test_a_serial_loader_pays_for_a_parallel_listing(cluster, s3, folders):
    def delay(q):
        if q.query.get("start-after"):
            ranges.append(q)
        time.sleep(0.05)

    def is_answered_at_once():
        before = len(s3.requests)
        for _ in range(50):
            assert not os.path.exists(cluster.at("m", names.pop() + ".txt"))
        return ranges and len(s3.requests) - before < 5

    ranges = []
    names = ["d/%03d/%05d" % (i * folders // 20000, i) for i in range(20000)]
    s3.fill({name + ".jpg": b"x" for name in names})
    random.Random(1).shuffle(names)
    mount(cluster, s3)
    cluster.fs("ls", "-R", "/m")
    s3.put(names[0] + ".txt", b"x")
    acached.wait_for("the new name", lambda: os.path.exists(
        cluster.at("m", names[0] + ".txt")), 4 * TTL, 0.1)
    s3.before = delay
    acached.wait_for("a listing that answers", is_answered_at_once, 60, 0)
