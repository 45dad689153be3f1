"""Pinned files stay cached, and quotas isolate data sets from each other.  The
tests verify this by counting the requests that reach S3."""

import os
import random
import re
import time
import urllib.parse

import pytest

import acached
import data
from fileio import get

SIZE = 150000
# For exact counts: a full cache drops files that were fetched ahead.
NO_PRELOAD = ("--option", "acached.preload=false")


def key_of(target):
    """The object key of a request, without the bucket."""
    return urllib.parse.unquote(target.split("?")[0]).lstrip("/").split(
        "/", 1)[1]


def pinned_bytes(cluster):
    """The sum over all workers, or None while one does not respond."""
    p = cluster.admin("metrics", check=False)
    return None if p.returncode else sum(map(int, re.findall(
        r"^acached_cache_pinned_bytes (\d+)$", p.stdout, re.M)))


class Read:
    """A data set below /s3, whose GETs the proxy counts."""

    def __init__(self, cluster, bucket, workdir, parts):
        self.cluster, self.proxy = cluster, bucket.proxy
        self.mounted = cluster.at("s3")
        self.top = os.path.join(workdir, "source")
        self.names = []
        for part, n in parts.items():
            for i in range(n):
                name = "%s/%03d" % (part, i)
                data.fill(os.path.join(self.top, name), SIZE, len(self.names))
                self.names.append(name)
        bucket.upload(self.top, self.names)

    def wait_cached(self, part):
        """Needed because a reader gets its bytes before the worker has cached
        them."""
        def is_cached():
            du, = self.cluster.fs_json("du", "/s3/" + part)
            return du["cached"] == du["bytes"] > 0
        acached.wait_for(part + " is cached", is_cached, 30)

    def kill_worker(self):
        """Drops the recently fetched data that the worker has in memory
        only."""
        self.cluster.wait_restarted("worker", self.cluster.kill("worker"))

    def epoch(self, seed):
        """Reads all files once; returns the number of GETs for each part.

        An open fetches an uncached file, so forget_pages() would add a pass."""
        self.proxy.reset()
        for name in random.Random(seed).sample(self.names, len(self.names)):
            with open(os.path.join(self.mounted, name), "rb") as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                assert f.read() == get(os.path.join(self.top, name)), name
        got = [key_of(e[1]) for e in self.proxy.log("get")]
        return {part: sum(k.startswith(part + "/") for k in got)
                for part in {n.split("/")[0] for n in self.names}}


@pytest.mark.parametrize("policy", ["retain", "lru"])
def test_pinned_files_are_read_from_s3_once(
        cluster, bucket, workdir, policy, capsys):
    """Pins 60 % of a data set in a cache that holds 75 %, with two restarts."""
    parts = {"kept": 120, "rest": 80}
    read = Read(cluster, bucket, workdir, parts)
    sets = ("--set", "worker.capacity=%d" % (150 * SIZE),
            "--set", "worker.evictor=" + policy)
    cluster.start(*sets)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, *NO_PRELOAD)
    cluster.fs("pin", "/s3/kept")

    epochs = [read.epoch(1)]
    read.wait_cached("kept")
    read.kill_worker()
    epochs.append(read.epoch(2))
    cluster.stop()
    cluster.start(*sets)
    epochs.append(read.epoch(3))
    with capsys.disabled():
        print("\n   %-6s 60 %% pinned over a cache of 75 %%: files from S3 in "
              "epochs 1 to 3: %s" % (policy, ", ".join(
                  "%(kept)d pinned, %(rest)d others" % e for e in epochs)))
    assert epochs[0] == parts
    assert [e["kept"] for e in epochs[1:]] == [0, 0]
    assert all(40 <= e["rest"] <= 80 for e in epochs[1:]), epochs


def test_a_later_pin_holds_and_a_never_cache_policy_is_obeyed(
        cluster, bucket, workdir):
    read = Read(cluster, bucket, workdir, {"kept": 40, "rest": 80, "not": 5})
    cluster.start("--set", "worker.capacity=%d" % (90 * SIZE),
                  "--set", "worker.evictor=lru")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    cluster.fs("load", "/s3/kept")
    cluster.fs("pin", "/s3/kept")
    cluster.fs("setReplication", "--max", "0", "/s3/not")
    for seed in (1, 2):
        got = read.epoch(seed)
        why = cluster.fs("explain", "/s3/not/003").stdout
        read.kill_worker()
        assert got["kept"] == 0 and got["not"] == 5, got
        assert "never cached, as" in why

    # The gauge of a restarted worker is 0 until its first heartbeat.
    acached.wait_for("the pins are counted", lambda: pinned_bytes(cluster))
    cluster.fs("unpin", "/s3/kept")
    acached.wait_for("the worker has heard of it",
                     lambda: pinned_bytes(cluster) == 0, 10)
    # The other files nearly fill the cache, and are read last.
    acached.forget_pages(read.mounted, [n for n in read.names if "rest" in n])
    acached.read_all(cluster.at("s3", "rest"), os.path.join(read.top, "rest"))
    assert read.epoch(4)["kept"] > 20


@pytest.mark.parametrize("policy", ["retain", "lru"])
def test_a_scan_costs_a_neighbour_with_a_quota_nothing(
        cluster, bucket, workdir, policy, capsys):
    """Each quota holds 30 files.  One data set has 24 files, the other 300."""
    read = Read(cluster, bucket, workdir, {"ours": 24, "theirs": 300})
    cluster.start("--set", "worker.capacity=%d" % (70 * SIZE),
                  "--set", "worker.evictor=" + policy)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, *NO_PRELOAD)
    for part in ("ours", "theirs"):
        cluster.fs("setQuota", "/s3/" + part, str(33 * SIZE))
    epochs = []
    for seed in range(3):
        epochs.append(read.epoch(seed))
        read.wait_cached("ours")
        read.kill_worker()
    with capsys.disabled():
        print("\n   %-6s beside a scan of ten times its share: files from S3 "
              "in epochs 1 to 3: %s" % (policy, ", ".join(
                  "%(ours)d of 24, %(theirs)d of 300" % e for e in epochs)))
    assert epochs[0] == {"ours": 24, "theirs": 300}
    for e in epochs[1:]:
        assert e["ours"] == 0 and 265 <= e["theirs"] <= 300, epochs


def test_nothing_pinned_is_lost_however_often_the_worker_dies(
        cluster, bucket, workdir):
    """Meanwhile other files are cached and evicted, and more files are
    pinned."""
    read = Read(cluster, bucket, workdir, {"kept": 40, "late": 20, "rest": 80})
    cluster.start("--set", "worker.capacity=%d" % (80 * SIZE),
                  "--set", "worker.evictor=lru")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    cluster.fs("pin", "/s3/kept")
    cluster.fs("load", "/s3/kept")
    rng = random.Random(1)
    for i in range(6):
        acached.forget_pages(cluster.at("s3"), read.names)
        reader = acached.Reader(cluster.at("s3"), read.top, "--shuffle", i)
        time.sleep(rng.random())
        if i == 3:
            cluster.fs("load", "/s3/late")
            cluster.fs("pin", "/s3/late")
        read.kill_worker()
        assert not reader.result()["failed"]
    got = read.epoch(9)
    assert got["kept"] == got["late"] == 0 < got["rest"], got


@pytest.mark.failover
def test_pins_held_for_an_absent_worker_are_released_when_it_returns(
        cluster, bucket, workdir):
    """Otherwise the stand-in, full of them, would have no space for its own."""
    read = Read(cluster, bucket, workdir, {"kept": 60, "rest": 60})
    size = ("--set", "worker.capacity=%d" % (48 * SIZE), "--set",
            "worker.evictor=lru")
    cluster.master_node()
    workers = [cluster.worker_node("worker%d" % i, *size) for i in (1, 2)]
    read.mounted = cluster.fuse_node("fuse1").at("s3")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    cluster.wait_workers(2)
    cluster.fs("pin", "/s3/kept")
    workers[0].kill()
    cluster.wait_workers(1)
    read.epoch(1)
    acached.wait_for("the other one is full of pins", lambda: workers[
        1].metrics()["acached_cache_pinned_bytes"] > 42 * SIZE)
    workers[0].restart()
    cluster.wait_workers(2)

    # Until a read is refused for its outdated set of workers, the mountpoint
    # opens files on the stand-in, and their home does not get them.
    def reads_from_both():
        rest = [name for name in read.names if name.startswith("rest/")]
        acached.forget_pages(read.mounted, rest)
        for name in rest:
            with open(os.path.join(read.mounted, name), "rb") as f:
                f.read()
        return workers[0].metrics()["acached_cache_used_bytes"] > 4 * SIZE
    acached.wait_for("the mountpoint uses both workers", reads_from_both)
    epochs = []
    for seed in (2, 3):
        acached.wait_for("the fills have ended", lambda: not any(
            w.metrics()['acached_buffer_bytes{state="used"}'] for w in workers),
            seconds=40)
        for w in workers:  # A restart drops data that is in memory only.
            w.kill()
            w.restart()
        cluster.wait_workers(2)
        epochs.append(read.epoch(seed)["kept"])
    assert epochs[1] == 0, epochs
