"""`fs explain` and `admin doctor` say why data is not cached."""

import os
import time

import data
import pytest
from acached import wait_for
from doctor import Doctor
from fileio import get, put

MIB = 1 << 20


class Cache:
    """A worker with 24 MiB, and a bucket at /s."""

    def __init__(self, cluster, bucket, evictor="retain", idle="1h", **parts):
        """Each part is a directory with files of the given sizes in MiB."""
        self.c = cluster
        self.names = {}
        for part, sizes in parts.items():
            self.names[part] = ["%s/%d" % (part, i) for i in range(len(sizes))]
            for name, size in zip(self.names[part], sizes):
                path = os.path.join(cluster.storage, name)
                data.fill(path, size * MIB, name)
            bucket.upload(cluster.storage, self.names[part])
        cluster.start("-o", "writable", "--set", "worker.capacity=24M",
                      "--set", "worker.evictor=" + evictor,
                      "--set", "worker.idle-time=" + idle)
        cluster.mount_s3("/s", bucket.name, bucket.proxy.endpoint, "--writable")

    def read(self, part):
        for name in self.names[part]:
            with open(self.c.at("s", name), "rb") as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                assert f.read() == get(os.path.join(self.c.storage, name))

    def explains(self, name, reason):
        said = []

        def is_right():
            worker, = self.c.fs_json("explain", "/s/" + name)["workers"]
            said[:] = [worker["why"]]
            return reason in worker["why"]

        try:
            wait_for(reason, is_right, every=0.1)
        finally:
            print("explain:", name, said)

    def doctor(self):
        return Doctor(self.c, self.c.dir).ask()["misses"]

    def warns(self, cause, fix):
        wait_for(cause, lambda: cause in self.doctor()["found"], every=0.2)
        said = self.doctor()
        print("doctor:", said)
        assert said["level"] == "warning" and " /s " in said["found"]
        assert fix in said["mend"]

    def is_quiet_after(self, fetched):
        wait_for("the fetches are counted", lambda: self.c.admin_json(
            "top", "-n", "1", "-i", "0.1")["mounts"][0]["total"][
            "fetched_bytes"] >= fetched * MIB)
        assert self.doctor()["level"] == "ok"


def test_pins(cluster, bucket):
    cache = Cache(cluster, bucket, pinned=[5] * 3, data=[2] * 10)
    cluster.fs("pin", "/s/pinned")
    cluster.fs("load", "/s/pinned")
    cache.read("data")
    cache.explains("data/9", "pinned files hold the space")
    cache.warns("pinned files", "fs unpin")


def test_a_partial_pin_is_named_only_to_other_data(cluster, bucket):
    cache = Cache(cluster, bucket, pinned=[1] * 40, data=[2] * 10)
    cluster.fs("pin", "/s/pinned")
    cache.read("pinned")
    cache.explains("pinned/39", "not admitted")
    assert "pinned files" not in cluster.fs("explain", "/s/pinned/39").stdout
    cache.read("data")
    cache.explains("data/9", "pinned files hold the space")
    cache.warns("pinned files", "fs unpin")


def test_a_quota(cluster, bucket):
    cache = Cache(cluster, bucket, data=[1] * 12)
    cluster.fs("setQuota", "/s/data", "4M")
    cache.read("data")
    cache.explains("data/11", "has reached its quota")
    cache.warns("quota", "fs setQuota")


@pytest.mark.parametrize("evictor, files", [("lru", 12), ("retain", 32)])
def test_data_that_does_not_fit(cluster, bucket, evictor, files):
    """Refused data must also exceed what the worker keeps in memory."""
    cache = Cache(cluster, bucket, evictor, data=[4] * files)
    cache.read("data")
    cache.is_quiet_after(fetched=4 * files)
    cache.read("data")
    cache.warns("does not fit", "worker.dirs")


def test_a_data_set_that_returns_in_place_of_idle_data(cluster, bucket):
    cache = Cache(cluster, bucket, "lru", "1s", old=[1] * 8, new=[1] * 24)
    # Files that are read ahead get grants, which delay their eviction.
    cluster.fs("updateMount", "/s", "--option", "acached.preload=false")
    cache.read("old")
    cache.read("new")
    cache.explains("old/7", "evicted")
    end = time.monotonic() + 3
    wait_for("the data is idle", lambda: time.monotonic() > end)
    cache.read("old")
    cache.is_quiet_after(fetched=40)


def test_a_file_that_is_larger_than_the_cache(cluster, bucket):
    cache = Cache(cluster, bucket, data=[40])
    cache.read("data")
    cache.explains("data/0", "too large")


def test_policies_and_commands_are_no_lack_of_space(cluster, bucket):
    cache = Cache(cluster, bucket, never=[1], data=[6])
    cluster.fs("setReplication", "--max", "0", "/s/never")
    cache.explains("never/0", "--max 0 says")
    cache.read("never")
    cluster.fs("setReplication", "--max", "-1", "/s/never")
    cache.explains("never/0", "was lifted")
    cluster.fs("load", "/s/data")
    cluster.fs("free", "/s/data")
    cache.read("data")
    cache.is_quiet_after(fetched=13)


@pytest.mark.long  # No TTL expires for 10 s after a worker has registered.
@pytest.mark.timeout(300)
def test_a_ttl(cluster, bucket):
    cache = Cache(cluster, bucket, data=[1])
    cluster.fs("load", "/s/data")
    cluster.fs("setTtl", "--action", "free", "/s/data", "1")
    cache.explains("data/0", "TTL expired")


def test_evictions_of_files_that_this_process_has_not_fetched(cluster, bucket):
    cache = Cache(cluster, bucket, "lru", old=[1], data=[4] * 10)
    cluster.fs("load", "/s/old")
    cluster.wait_restarted("worker", cluster.kill("worker"))
    put(cluster.at("s", "written"), b"w" * MIB)
    cluster.fs("persist", "/s")
    wait_for("it is cached", lambda: cluster.fs_json(
        "explain", "/s/written")["workers"][0]["complete"])
    cache.read("data")
    cache.explains("old/0", "evicted")
    cache.explains("written", "evicted")
