"""Without passthrough, a large file that is not in memory is read directly.
It is in memory once."""

import concurrent.futures
import mmap
import os
import pathlib
import random
import signal
import subprocess

import acached
import cgroup
import kernels
import page_cache
import pytest
from page_cache import resident

MIB = 1 << 20
SIZE = 64 * MIB + 123
COLD = "cache" if kernels.direct_is_safe() else "mountpoint"
EARLIER = "first", "second"
PINS = page_cache.Pins()


@pytest.fixture(autouse=True)
def unpin():
    with PINS:
        yield


def stream(path):
    with open(path, "rb", 0) as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        while f.read(MIB):
            pass


class Shard:
    def __init__(self, cluster, bucket, disk=None, name="shard",
                 earlier=EARLIER):
        """This process streams the `earlier` files."""
        self.cluster = cluster
        self.body = os.urandom(SIZE)
        bucket.put(name, self.body)
        for other in EARLIER:
            bucket.put(other, b"e" * (4 * MIB))
        cluster.start("--set", "fuse.passthrough=off",
                      "--set", "fuse.http=127.0.0.1:0",
                      *(["--set=worker.dirs=%s=200M" % disk] if disk else []))
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
        cluster.fs("load", "/s3")
        cluster.wait_idle()
        self.path = cluster.at("s3", name)
        (self.cached,) = [p for p in
                          pathlib.Path(disk or cluster.state).rglob("*")
                          if p.is_file() and p.stat().st_size == SIZE]
        for other in earlier:
            stream(cluster.at("s3", other))

    def evict(self):
        def drop(path):
            with open(path, "rb") as f:
                os.fsync(f.fileno())
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                return resident(path)

        PINS.close()
        if drop(self.cached) > SIZE / 2:
            pytest.skip("the cache is not on a disk")
        # The kernel does not drop pages that are still in use.
        acached.wait_for("no pages",
                         lambda: drop(self.path) + drop(self.cached) == 0)
        page_cache.wait_until_closed(self.cluster)

    def keep(self, f):
        """Call after a pass.  Returns who has the pages, and makes sure that
        the next open finds them."""
        PINS.close()
        if page_cache.entered(f) >= SIZE / 2:
            PINS.add_sample(f)
            return "mountpoint"
        with open(self.cached, "rb") as cached:
            PINS.add_sample(cached)
        return "cache"

    def read(self, piece):
        """Maps the file if `piece` is 0.  Returns who has its pages then."""
        with open(self.path, "rb", buffering=0) as f:
            PINS.close()
            if piece:
                same = b"".join(iter(lambda: f.read(piece), b"")) == self.body
            else:
                with mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as m:
                    same = b"".join(
                        iter(lambda: m.read(4096), b"")) == self.body
            assert same
            owner, mounted = self.keep(f), page_cache.entered(f)
        acached.wait_for("one copy", lambda:
                         resident(self.cached) + mounted <= 1.1 * SIZE, 10)
        page_cache.wait_until_closed(self.cluster)
        return owner

    def copied(self):
        """The bytes that the fuse process has written, without splice(2)."""
        with open("/proc/%d/io" % self.cluster.child("fuse")) as f:
            return int(f.read().split()[3])

    def epochs(self, piece):
        return [self.evict() or self.read(piece) for _ in range(3)]


def test_pages_are_kept_where_they_cost_least(cluster, bucket):
    shard = Shard(cluster, bucket)
    for piece in MIB, 32768:
        assert shard.epochs(piece) == [COLD] * 3
        for _ in range(2):  # It fits into memory now.
            assert shard.read(piece) == "mountpoint"
    assert shard.epochs(8192) == [COLD, "mountpoint", "mountpoint"]
    assert shard.epochs(MIB) == ["mountpoint", COLD, COLD]


def test_a_cache_on_overlayfs_is_seen_in_memory(cluster, bucket, workdir):
    *layers, disk = dirs = [os.path.join(workdir, d) for d in "luwd"]
    for d in dirs:
        os.mkdir(d)
    if subprocess.call(["mount", "-t", "overlay", "none", disk, "-o",
                        "lowerdir=%s,upperdir=%s,workdir=%s" % (*layers,)]):
        pytest.skip("overlayfs cannot be mounted here")
    shard = Shard(cluster, bucket, disk)
    for piece in MIB, 32768:
        shard.evict()
        assert [shard.read(piece) for _ in range(2)] == [COLD, "mountpoint"]


@pytest.mark.parametrize("pattern", ["random", "second half"])
def test_parts_use_the_page_cache_from_the_second_open(cluster, bucket,
                                                       pattern):
    shard = Shard(cluster, bucket)
    piece = MIB // 4
    places = range(32 * MIB, 64 * MIB, piece)
    shard.evict()
    if pattern == "random":
        places = random.Random(1).sample(places, 32)
    for is_second in False, True:
        if pattern == "random":
            shard.evict()
        with open(shard.path, "rb", 0) as f:
            for at in places:
                assert os.pread(f.fileno(), piece, at) == \
                    shard.body[at:at + piece]
            if is_second:
                assert page_cache.entered(f) >= len(places) * piece / 2
        with open(shard.cached, "rb") as cached:
            PINS.add(cached, places[1])


def warms_up(path):
    """Whether short random reads on one descriptor fill the page cache."""
    with open(path, "rb", 0) as f:
        for at in random.Random(1).sample(range(0, 8 * MIB, 65536), 64):
            assert len(os.pread(f.fileno(), 1000, at)) == 1000
        return page_cache.entered(f) >= 64 * 1000


def test_a_format_for_random_access_is_never_direct(cluster, bucket):
    shard = Shard(cluster, bucket, name="train.h5")
    shard.evict()
    assert warms_up(shard.path)


@pytest.mark.parametrize("earlier", [(), ("shard",) * 2])
def test_a_file_that_was_only_indexed_is_not_direct(cluster, bucket, earlier):
    shard = Shard(cluster, bucket, earlier=earlier)
    for name in EARLIER:  # The streams of other processes do not count.
        subprocess.run(["cat", cluster.at("s3", name)], check=True,
                       stdout=subprocess.DEVNULL)
    shard.evict()
    assert warms_up(shard.path)


def test_random_reads_end_direct_io_in_their_process(cluster, bucket):
    bucket.put("other/records", bytes(8 * MIB))
    shard = Shard(cluster, bucket)
    shard.evict()
    with concurrent.futures.ThreadPoolExecutor() as thread:
        assert thread.submit(shard.read, MIB).result() == COLD
        thread.submit(warms_up, cluster.at("s3/other/records")).result()
    shard.evict()
    assert warms_up(shard.path)


def test_files_that_are_opened_together_are_not_direct(cluster, bucket):
    shard = Shard(cluster, bucket)
    shard.evict()
    with open(cluster.at("s3", EARLIER[0]), "rb"):
        assert warms_up(shard.path)


@pytest.mark.skipif(not kernels.direct_is_safe(), reason="needs Linux 6.9")
def test_long_replies_are_not_copied(cluster, bucket):
    shard = Shard(cluster, bucket)
    for piece in MIB // 2 + 1, MIB:
        shard.evict()
        before = shard.copied()
        assert shard.read(piece) == "cache"
        assert shard.copied() - before < SIZE / 2


@pytest.mark.skipif(not kernels.direct_is_safe(), reason="needs Linux 6.9")
def test_only_a_direct_open_asks_for_long_reads(cluster, bucket):
    def block_size():
        with open(shard.path, "rb") as f:
            assert b"".join(iter(lambda: f.read(10240), b"")) == shard.body
            size = os.fstat(f.fileno()).st_blksize
            shard.keep(f)
            return size

    shard = Shard(cluster, bucket)
    for _ in range(2):
        shard.evict()
        assert [block_size(), block_size()] == [256 << 10, 32 << 10]


def test_two_readers_share_one_copy(cluster, bucket):
    shard = Shard(cluster, bucket)
    for piece, order in (MIB, 1), (SIZE, -1):
        shard.evict()
        with open(shard.path, "rb") as first, open(shard.path, "rb") as second:
            for at in range(0, SIZE, piece):
                for f in (first, second)[::order]:
                    assert f.read(piece) == shard.body[at:at + piece]
            assert page_cache.entered(second) > SIZE / 2
        acached.wait_for("one copy", lambda: resident(shard.cached) < SIZE / 10)


def test_pages_that_outlast_a_jobs_memory_are_not_moved(cluster, bucket):
    for name in "a", "b":
        bucket.put(name, b"x" * (12 * MIB))
    shard = Shard(cluster, bucket)
    shard.evict()
    assert shard.read(MIB) == COLD
    try:
        job = cgroup.MemoryGroup(16 * MIB)
    except cgroup.Unavailable as e:
        pytest.skip("cannot create a memory cgroup: %s" % e)
    try:
        same = subprocess.check_output(job.argv(
            ["cat", "a", "b", "shard"]),
            cwd=cluster.at("s3")) == b"x" * (24 * MIB) + shard.body
    finally:
        job.remove()
    assert same
    with open(shard.path, "rb") as f:
        assert (page_cache.entered(f) < SIZE / 10) == kernels.direct_is_safe()


def test_more_readers_than_pipes_outlive_the_fuse_process(cluster, bucket):
    def read(i):
        piece = MIB - 1001 * i
        for at in range(0, SIZE, piece):
            assert os.pread(f.fileno(), piece, at) == shard.body[at:at + piece]
            if (i, at) == (0, 20 * MIB):
                os.kill(fuse, signal.SIGKILL)

    shard = Shard(cluster, bucket)
    fuse = cluster.child("fuse")
    shard.evict()
    with open(shard.path, "rb", 0) as f, \
            concurrent.futures.ThreadPoolExecutor(12) as pool:
        list(pool.map(read, range(12)))


def test_a_shard_is_never_read_directly_before_linux_6_9(cluster, bucket,
                                                         monkeypatch):
    kernels.act_as((6, 8), monkeypatch)
    shard = Shard(cluster, bucket)
    for piece in MIB, MIB, 32768:
        assert shard.epochs(piece) == ["mountpoint"] * 3


def test_a_mapped_file_keeps_the_pages_of_the_mountpoint(cluster, bucket):
    shard = Shard(cluster, bucket)
    assert shard.epochs(0) == ["mountpoint"] * 3
    shard.evict()
    assert shard.read(MIB) == "mountpoint"  # Its opens are no longer direct.
