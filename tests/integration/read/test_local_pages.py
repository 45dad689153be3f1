"""Without passthrough, a large file from the cache disk is in memory once."""

import mmap
import os
import pathlib
import subprocess

import acached
import kernels
import pytest

SIZE = 64 << 20


def resident(path):
    return int(subprocess.check_output(["fincore", "-bno", "RES", path]))


class Shard:
    def __init__(self, cluster, bucket):
        self.body = os.urandom(SIZE)
        bucket.put("shard", self.body)
        cluster.start("--set", "fuse.passthrough=off")
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
        cluster.fs("load", "/s3")
        cluster.wait_idle()
        self.path = cluster.at("s3/shard")
        (self.cached,) = [p for p in pathlib.Path(cluster.state).rglob("*")
                          if p.is_file() and p.stat().st_size == SIZE]

    def evict(self):
        for path in self.cached, self.path:
            with open(path, "rb") as f:
                os.fsync(f.fileno())
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        if resident(self.cached) > SIZE / 2:
            pytest.skip("the cache is not on a disk")

    def read(self, piece):
        """Maps the file if `piece` is 0.  Returns who has its pages then."""
        with open(self.path, "rb", buffering=0) as f:
            if piece:
                same = b"".join(iter(lambda: f.read(piece), b"")) == self.body
            else:
                with mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as m:
                    same = b"".join(
                        iter(lambda: m.read(4096), b"")) == self.body
            assert same
            mounted = resident(self.path)
        acached.wait_for("one copy", lambda:
                         resident(self.cached) + mounted <= 1.1 * SIZE, 10)
        return "cache" if mounted < SIZE / 2 else "mountpoint"

    def epochs(self, piece):
        return [self.evict() or self.read(piece) for _ in range(3)]


def test_pages_are_kept_where_they_cost_least(cluster, bucket):
    shard = Shard(cluster, bucket)
    assert shard.epochs(8192) == ["mountpoint"] * 3
    best = "cache" if kernels.direct_is_safe() else "mountpoint"
    acached.wait_for(best, lambda: shard.epochs(1 << 20) == [best] * 3)
    assert shard.read(1 << 20) == "mountpoint"  # It fits into memory now.


def test_a_shard_is_never_read_directly_before_linux_6_9(cluster, bucket,
                                                         monkeypatch):
    kernels.act_as((6, 8), monkeypatch)
    shard = Shard(cluster, bucket)
    for _ in range(2):
        assert shard.epochs(1 << 20) == ["mountpoint"] * 3


def test_a_mapped_file_keeps_the_pages_of_the_mountpoint(cluster, bucket):
    shard = Shard(cluster, bucket)
    assert shard.epochs(0) == ["mountpoint"] * 3
