"""Data stays cached while programs use it, even if no worker sees a read."""

import contextlib
import ctypes
import mmap
import os
import time

import data
import library
import pytest
from acached import wait_for
from fileio import get
from s3proxy import S3Proxy

KIB, MIB = 1 << 10, 1 << 20
IDLE_S = 1
# With lru, the result depends only on the order of the uses.
WORKER = ("--set", "worker.capacity=16M", "--set", "worker.evictor=lru",
          "--set", "worker.idle-time=%ds" % IDLE_S)


class Site:
    """Files in use, a newer one that is not, and a scan that needs space."""

    def __init__(self, cluster, bucket, workdir):
        self.cluster, self.bucket = cluster, bucket
        self.top = os.path.join(workdir, "source")
        self.proxy = bucket.proxy
        self.scan = []
        self.stack = contextlib.ExitStack()

    def mount(self, sizes, workers=1):
        self.scan = ["scan/%d" % i for i in range(60 * workers)]
        sizes = {**sizes, "unused/f": 2 * MIB,
                 **dict.fromkeys(self.scan, 512 * KIB)}
        for seed, (name, size) in enumerate(sizes.items()):
            data.fill(os.path.join(self.top, name), size, seed)
        self.bucket.upload(self.top, list(sizes))
        self.cluster.mount_s3("/s3", self.bucket.name, self.proxy.endpoint,
                              "--option", "acached.preload=false")

    def content(self, name):
        return get(os.path.join(self.top, name))

    def load(self, *names):
        for name in names:
            self.cluster.fs("load", "/s3/" + name)

    def open(self, node, name):
        return self.stack.enter_context(open(node.at("s3", name), "rb", 0))

    def read(self, node, name):
        assert get(node.at("s3", name)) == self.content(name)

    def explain(self, name):
        return self.cluster.fs_json("explain", "/s3/" + name)["workers"]

    def cached(self, name):
        return sum(w["present"] for w in self.explain(name))

    def displace_idle_data(self, node, use):
        """Calls `use` all the time."""
        self.load("unused/f")
        idle_at = time.monotonic() + IDLE_S + 0.5
        wait_for("the idle time is over",
                 lambda: use() or time.monotonic() > idle_at, every=0.1)
        # Granted files go later, after their recall.
        more = len(self.scan) // 6
        for name in self.scan:
            use()
            self.read(node, name)
            more -= not self.cached("unused/f")
            if not more:
                break
        assert not self.cached("unused/f")


@pytest.fixture
def site(cluster, bucket, workdir):
    return Site(cluster, bucket, workdir)


@contextlib.contextmanager
def mapped_and_closed(path, size):
    """Python's mmap would keep a descriptor."""
    libc = ctypes.CDLL(None)
    libc.mmap.restype = ctypes.c_void_p
    with open(path, "rb") as f:
        at = libc.mmap(None, ctypes.c_size_t(size), mmap.PROT_READ,
                       mmap.MAP_SHARED, f.fileno(), ctypes.c_long(0))
    try:
        yield ctypes.string_at(at, size)
    finally:
        libc.munmap(ctypes.c_void_p(at), ctypes.c_size_t(size))


def test_invisible_reads_keep_data_cached(site, cluster):
    kinds = ("pages", "reopened", "library", "dataset")
    sizes = {kind + "/f": 256 * KIB for kind in kinds}
    sizes["mapped/f"] = MIB
    cluster.master_node()
    cluster.worker_node("worker", *WORKER)
    cluster.wait_workers(1)
    site.mount(sizes)
    general = cluster.fuse_node("general")
    dataset = cluster.fuse_node("dataset", "-o", "dataset")
    with site.stack:
        assert site.open(general, "pages/f").read() == site.content("pages/f")
        site.load(*sizes)
        assert site.stack.enter_context(mapped_and_closed(
            general.at("s3/mapped/f"), MIB)) == site.content("mapped/f")
        lib = library.Library(library.beside(cluster.program),
                              masters=cluster.master)
        site.stack.callback(lib.disconnect)
        site.stack.callback(lib.open("/s3/library/f").close)
        fd = site.open(dataset, "dataset/f").fileno()

        def use():
            site.read(general, "reopened/f")
            assert os.pread(fd, MIB, 128 * KIB) == site.content(
                "dataset/f")[128 * KIB:]
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)

        site.displace_idle_data(general, use)
        assert [n for n in sizes if site.cached(n) != sizes[n]] == []


def test_a_busy_file_survives_a_scan_between_two_reports(site, cluster):
    cluster.master_node()
    cluster.worker_node("worker", *WORKER, "--set", "worker.idle-time=1h")
    cluster.wait_workers(1)
    site.mount({"busy/f": MIB})
    node = cluster.fuse_node("fuse", "--set", "fuse.passthrough=off")
    site.load("busy/f")
    site.proxy.reset()
    with site.stack:
        fd = site.open(node, "busy/f").fileno()
        for name in site.scan:
            assert os.pread(fd, MIB, 0) == site.content("busy/f")
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            site.read(node, name)
    assert site.proxy.counts()["objects"] == len(site.scan)


def test_reading_a_local_replica_keeps_all_primary_blocks(site, cluster,
                                                          make_hosts, request):
    hosts = make_hosts(2)
    site.proxy = S3Proxy(site.bucket.server.endpoint, host=hosts.gateway)
    request.addfinalizer(site.proxy.close)
    sizes = {"%s/f" % kind: 3 * MIB for kind in "abc"}
    cluster.master_node("--set", "block.size=1M", listen=hosts.gateway + ":0")
    for host in hosts.all:
        cluster.worker_node("worker" + host.name, *WORKER, host=host)
    cluster.wait_workers(2)
    site.mount(sizes, workers=2)
    node = cluster.fuse_node("fuse", host=hosts[0])
    site.load(*sizes)

    def use():
        for name in sizes:
            site.read(node, name)

    def has_whole_copy(name):
        with open(node.at("s3", name), "rb") as f:
            assert f.read() == site.content(name)
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return any(w["complete"] for w in site.explain(name))

    def blocks():
        return {(name, worker, block) for name in sizes
                for worker, w in enumerate(site.explain(name))
                for block, present in enumerate(w["blocks"]) if present}

    primaries = blocks()
    for name in sizes:
        wait_for("a replica", lambda: has_whole_copy(name))
    site.displace_idle_data(node, use)
    assert primaries - blocks() == set()
