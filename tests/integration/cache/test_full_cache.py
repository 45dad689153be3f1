"""A full cache follows the work: new data sets, checkpoints and restarts."""

import os
import time

import pytest

import acached
import data
from fileio import get, put

KIB, MIB = 1 << 10, 1 << 20
SETS = {"pictures": (320, 48 * KIB), "shards": (3, 2 * MIB),
        "busy": (3, 2 * MIB), "old": (4, 2 * MIB)}


class Site:
    """A cache of 16 MiB over a bucket with some of SETS."""

    def __init__(self, cluster, bucket, workdir):
        self.cluster, self.bucket = cluster, bucket
        self.top = os.path.join(workdir, "source")

    @staticmethod
    def names(part):
        return ["%s/%d" % (part, i) for i in range(SETS[part][0])]

    def start(self, parts, idle="1h"):
        for part in parts:
            for i, name in enumerate(self.names(part)):
                data.fill(os.path.join(self.top, name), SETS[part][1], i)
            self.bucket.upload(self.top, self.names(part))
        self.settings = ("--set", "worker.capacity=16M",
                         "--set", "worker.idle-time=" + idle)
        self.cluster.start_writable(*self.settings)
        self.cluster.mount_s3("/s3", self.bucket.name,
                              self.bucket.proxy.endpoint)

    def epoch(self, part):
        for name in self.names(part):
            with open(self.cluster.at("s3", name), "rb") as f:
                assert f.read() == get(os.path.join(self.top, name))
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def cached(self, path):
        return self.cluster.fs("ls", "-l", path).stdout.count(" 100% ")

    def cache(self, part):
        self.epoch(part)
        acached.wait_for(part + " is cached", lambda: self.cached(
            "/s3/" + part) == SETS[part][0])

    def keep_reading(self, part, seconds):
        end = time.monotonic() + seconds
        acached.wait_for("other data is idle", lambda: self.epoch(
            part) or time.monotonic() > end, every=0.1)

    def fetches(self, *parts):
        """The GETs of an epoch after a restart, since the memory of the worker
        and of the kernel would hide misses."""
        self.cluster.stop()
        self.cluster.start(*self.settings)
        self.bucket.proxy.reset()
        for part in parts:
            self.epoch(part)
        return self.bucket.proxy.gets()


@pytest.fixture
def site(cluster, bucket, workdir):
    return Site(cluster, bucket, workdir)


def test_shards_replace_unused_pictures_in_their_second_epoch(site):
    site.start(["pictures", "shards"])
    site.epoch("pictures")
    site.cluster.run("restart", site.cluster.state)  # No report comes late.
    site.epoch("shards")
    site.cache("shards")
    assert site.fetches("shards") == 0


def test_shards_replace_idle_granted_pictures_in_their_first_epoch(site):
    site.start(["busy", "pictures", "shards"], idle="1s")
    site.cache("busy")
    site.epoch("pictures")
    site.epoch("pictures")
    site.keep_reading("busy", 3)
    site.cache("shards")
    assert site.fetches("shards") == 0


@pytest.mark.parametrize("how", ["restart", "kill"])
def test_idle_data_is_still_known_after_a(site, how):
    c = site.cluster
    site.start(["busy", "old", "shards"], idle="2s")
    site.cache("busy")
    site.cache("old")
    site.keep_reading("busy", 3.5)
    if how == "kill":
        c.wait_restarted("worker", c.kill("worker"))
    else:
        c.run("restart", c.state)
    site.cache("shards")
    assert site.fetches("busy", "shards") == 0


def test_checkpoints_replace_each_other(site):
    c = site.cluster
    site.start(["busy"])
    site.cache("busy")
    for i in range(10):
        put(c.at("%d.pt" % i), os.urandom(2 * MIB))
        c.fs("persist", "/%d.pt" % i)
    acached.wait_for("the newest is cached, and the oldest is not", lambda: (
        c.fs("location", "/9.pt").stdout and not site.cached("/0.pt")))
    assert site.fetches("busy") == 0
