"""A cache disk whose reads do not return until the test allows it."""

import concurrent.futures
import contextlib
import glob
import mmap
import os
import time

import data
import kernels
import page_cache
import pytest
import readtree
from slow_disk import FOREVER, MIB, SlowDisk, run

import acached

READERS = 16
SIZE = 100000
GRANTS = 'acached_opens_total{mode="local"}'
MAP_LOCKED = 0x2000  # on x86-64 and arm64


class OtherHost(acached.NamedHost):
    address = "127.0.0.1"


class Cache:
    """A worker that has all files on its disk, and nothing in memory."""

    def __init__(self, cluster, bucket, workdir, disk):
        self.disk, self.bucket = disk, bucket
        self.top = os.path.join(workdir, "source")
        self.names = ["f%d" % i for i in range(READERS)]
        for i, name in enumerate(self.names):
            data.fill(os.path.join(self.top, name), SIZE, i)
        bucket.upload(self.top, self.names)
        cluster.master_node()
        self.worker = cluster.worker_node(
            "worker", "--set", "worker.dirs=%s/cache=80M" % disk.top)
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
        cluster.fs("load", "/s3")
        disk.restart(self.worker)
        self.remote = cluster.fuse_node("remote", host=OtherHost("other"))

    def read(self, node, name):
        assert not readtree.compare(node.at("s3"), self.top, name)[1]
        acached.forget_pages(node.at("s3"), [name])

    def load_large(self, cluster, size):
        """Caches /large/f, and returns the path of its source."""
        top = self.top + "-large"
        data.fill(os.path.join(top, "f"), size, 1)
        self.bucket.upload(top, ["f"])
        cluster.mount_s3("/large", self.bucket.name, self.bucket.proxy.endpoint)
        cluster.fs("load", "/large/f")
        return os.path.join(top, "f")

    def epoch(self):
        """Returns the bytes that were read from the disk."""
        before = self.disk.counters().read_bytes
        for name in self.names:
            self.read(self.remote, name)
        return self.disk.counters().read_bytes - before

    def read_while_stalled(self, node, looked_up):
        """Opening a cache file reads its directory, unless the file matches the
        pattern `looked_up`.  Some files share a directory."""
        self.disk.forget_names()
        for path in glob.glob(self.disk.top + "/cache/" + looked_up):
            os.stat(path)
        with concurrent.futures.ThreadPoolExecutor(READERS) as pool:
            self.disk.delay(FOREVER)
            try:
                reads = [pool.submit(self.read, node, n) for n in self.names]
                acached.wait_for(
                    "reads reach the disk",
                    lambda: self.disk.counters().reads >= READERS // 2)
            finally:
                self.disk.delay(0)
        for read in reads:
            read.result()


@pytest.fixture
def disk(workdir):
    with SlowDisk(os.path.join(workdir, "disk"), 128 * MIB) as slow:
        yield slow


@pytest.fixture
def cache(cluster, bucket, workdir, disk):
    try:
        yield Cache(cluster, bucket, workdir, disk)
    finally:
        cluster.destroy()


@pytest.fixture(params=[kernels.RUNNING, (5, 5)], ids=["new", "fallbacks"])
def any_kernel(request, monkeypatch):
    for name, value in kernels.switches(request.param).items():
        monkeypatch.setenv(name, value)


def test_data_enters_memory_when_it_is_read_again(any_kernel, cache):
    cache.read_while_stalled(cache.remote, "*")
    assert cache.epoch() >= READERS * SIZE
    paths = [p for p in glob.glob(cache.disk.top + "/cache/??/*")
             if os.path.getsize(p) == SIZE]
    assert len(paths) == READERS
    with contextlib.ExitStack() as stack:
        # Some hosts reclaim pages even if they have free memory, so lock them.
        for path in paths:
            with open(path, "rb") as f:
                assert page_cache.entered(f) >= SIZE
                stack.enter_context(mmap.mmap(
                    f.fileno(), 0, mmap.MAP_SHARED | MAP_LOCKED,
                    mmap.PROT_READ))
        assert cache.epoch() < SIZE  # Each check of the disk reads a page.


def test_a_slow_disk_stays_in_service(cache, cluster, disk):
    disk.delay(FOREVER)
    try:
        acached.wait_for("a check reaches the disk",
                         lambda: disk.counters().reads)
        time.sleep(5)
        assert cluster.report()["health"]["verdict"] == "healthy"
    finally:
        disk.delay(0)
    cache.bucket.proxy.reset()
    cache.epoch()
    assert cache.bucket.proxy.gets() == 0


def test_each_reader_has_a_read_in_flight(cache):
    cache.read_while_stalled(cache.remote, "*/*")


@pytest.mark.skipif(kernels.RUNNING < (5, 12) or not kernels.has("OPENAT2"),
                    reason="needs RESOLVE_CACHED")
def test_a_grant_waits_for_its_inode_on_a_thread(cache, cluster):
    cache.epoch()  # This verifies the files.
    local = cluster.fuse_node("local")
    cache.read_while_stalled(local, "*")
    assert cache.worker.metrics()[GRANTS] >= READERS


def test_each_local_reader_has_a_read_in_flight(cache, cluster, disk):
    """Reads of this size go to the fuse process's disk threads at once."""
    def read(at):
        with mmap.mmap(-1, MIB // 2) as aligned:
            os.preadv(f.fileno(), [aligned], at)
            assert aligned[:] == source[at:at + MIB // 2]

    source = readtree.read_whole(cache.load_large(cluster, READERS * MIB))
    local = cluster.fuse_node("local")
    disk.set_read_ahead(MIB // 32)
    with open(max(glob.glob(disk.top + "/cache/*/*"), key=os.path.getsize),
              "rb") as f:
        os.fsync(f.fileno())
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    fd = os.open(local.at("large", "f"), os.O_RDONLY | os.O_DIRECT)
    with open(fd, "rb", 0) as f, \
            concurrent.futures.ThreadPoolExecutor(READERS) as pool:
        assert cache.worker.metrics()[GRANTS] == 1
        disk.delay(FOREVER)
        try:
            reads = [pool.submit(read, i * MIB) for i in range(READERS)]
            acached.wait_for("reads reach the disk",
                             lambda: disk.counters().reads >= READERS)
        finally:
            disk.delay(0)
    for done in reads:
        done.result()


@pytest.mark.parametrize("streams", [1, 8])
def test_only_few_remote_streams_get_read_ahead(cache, cluster, disk, streams):
    source = readtree.read_whole(cache.load_large(cluster, 40 * MIB))
    disk.set_read_ahead(4 * MIB)
    disk.restart(cache.worker)
    fd = os.open(cache.remote.at("large", "f"), os.O_RDONLY | os.O_DIRECT)
    with open(fd, "rb", 0) as f, mmap.mmap(-1, 2 * MIB) as aligned:
        for at in range(0, 28 * MIB, 2 * MIB):
            f.readinto(aligned)
            assert aligned[:] == source[at:at + 2 * MIB]
            for name in cache.names[1:streams]:
                cache.read(cache.remote, name)
    path = max(glob.glob(disk.top + "/cache/*/*"), key=os.path.getsize)

    def resident():
        return int(run("fincore", "--bytes", "--noheadings", "-oRES", path))

    if streams == 1:  # The first 16 MiB were read directly.
        acached.wait_for("read-ahead", lambda: resident() >= 15 * MIB)
    else:
        assert resident() == 0


def test_the_disk_reads_ahead_of_a_local_stream(cache, cluster, disk):
    cache.load_large(cluster, 12 * MIB)
    local = cluster.fuse_node("local", "--set", "fuse.passthrough=off")
    for path in glob.glob(disk.top + "/cache/*/*"):
        if os.path.getsize(path) >= 12 * MIB:
            with open(path, "rb") as f:
                os.fsync(f.fileno())
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    before = disk.delay(0.02).read_bytes
    with open(local.at("large", "f"), "rb", 0) as f:
        assert cache.worker.metrics()[GRANTS] == 1
        lead = 0
        while f.read(MIB // 16):
            lead = max(lead, disk.counters().read_bytes - before - f.tell())
    assert 2 * MIB <= lead <= 6 * MIB
