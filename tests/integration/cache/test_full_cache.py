"""A full cache follows the work: new data sets, checkpoints and restarts."""

import glob
import os
import struct

import pytest

import acached
import data
from fileio import get, put

KIB, MIB = 1 << 10, 1 << 20
SETS = {"pictures": (44, 256 * KIB), "shards": (4, 2 * MIB),
        "large": (3, 4 * MIB),  # more than the half that is never granted
        "busy": (3, 2 * MIB), "old": (2, 2 * MIB), "labels": (1, KIB)}
IDLE_MS = 1000


def saved_ages(state):
    """The ages in the first batch that recency.c has saved, in ms."""
    for path in glob.glob(state + "/**/recency", recursive=True):
        batch = get(path)
        if not batch:
            continue
        origins, files = struct.unpack_from("=24xII", batch)
        for i in range(files):
            yield struct.unpack_from("=8xI", batch,
                                     32 + 36 * origins + 16 * i)[0]


class Site:
    """A cache of 16 MiB over a bucket with some of SETS."""

    def __init__(self, cluster, bucket, workdir):
        self.cluster, self.bucket = cluster, bucket
        self.top = os.path.join(workdir, "source")

    @staticmethod
    def names(part):
        return ["%s/%d" % (part, i) for i in range(SETS[part][0])]

    def start(self, parts, idle_ms=3600000):
        for part in parts:
            for i, name in enumerate(self.names(part)):
                data.fill(os.path.join(self.top, name), SETS[part][1], i)
            self.bucket.upload(self.top, self.names(part))
        self.settings = ("--set", "worker.capacity=16M",
                         "--set", "worker.idle-time=%dms" % idle_ms)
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

    def load(self, part):
        """Unlike an epoch, this leaves no report of use under way."""
        self.cluster.fs("load", "/s3/" + part)

    def wait_idle(self, part, reading):
        def is_idle():
            self.epoch(reading)
            # The policy looks for idle data only now and then.
            idle = [age > 1.1 * IDLE_MS
                    for age in saved_ages(self.cluster.state)]
            # They are in the order of caching, and `part` came last.
            return all(idle[-SETS[part][0]:]) and sum(idle) == SETS[part][0]
        acached.wait_for(part + " is idle", is_idle, every=0.2)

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
    site.load("pictures")
    site.epoch("shards")
    site.cache("shards")
    assert site.fetches("shards") == 0


def test_shards_replace_idle_granted_pictures_in_their_first_epoch(site):
    site.start(["labels", "pictures", "large"], IDLE_MS)
    site.load("labels")
    site.load("pictures")
    site.epoch("pictures")
    site.wait_idle("pictures", reading="labels")
    site.cache("large")
    assert site.fetches("large") == 0


def test_idle_data_is_still_known_after_a_kill(site):
    c = site.cluster
    site.start(["busy", "old", "shards"], IDLE_MS)
    site.load("busy")
    site.load("old")
    site.wait_idle("old", reading="busy")
    c.wait_restarted("worker", c.kill("worker"))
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
