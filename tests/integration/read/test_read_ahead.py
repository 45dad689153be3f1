"""Read-ahead and direct I/O for large files of another host."""

import mmap
import os
import random
import subprocess
import sys

import cgroup
import data
import kernels
import page_cache
import pytest
import readtree

import acached

KIB, MIB = 1 << 10, 1 << 20
SHARD = 8 * MIB + 123
CALLS = 'acached_rpc_calls_made_total{call="read"}'
READS = 'acached_fuse_upcalls_total{kind="read"}'
BUFFERS = 'acached_buffer_bytes{state="used"}'

# Prints the checksum of each file, and then that of a mapping of the last.
JOB = """
import mmap, sys, zlib
for path in sys.argv[1:]:
    with open(path, "rb", 0) as f:
        crc = 0
        if path == sys.argv[-1]:
            crc = zlib.crc32(mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ))
        else:
            while part := f.read(700001):
                crc = zlib.crc32(part, crc)
        print(crc)
"""


class OtherHost(acached.NamedHost):
    address = "127.0.0.1"


class Remote:
    def __init__(self, cluster, bucket, workdir):
        self.top = os.path.join(workdir, "source")
        self.cluster, self.bucket = cluster, bucket
        cluster.master_node()
        cluster.worker_node("worker")
        self.node = cluster.fuse_node("fuse", "--set", "fuse.loops=3",
                                      host=OtherHost("other"))

    def load(self, count, size, *more):
        names = ["f%d" % i for i in range(count)] + list(more)
        for i, name in enumerate(names):
            data.fill(os.path.join(self.top, name), size, i)
        self.bucket.upload(self.top, names)
        self.cluster.mount_s3("/s3", self.bucket.name,
                              self.bucket.proxy.endpoint)
        self.cluster.fs("load", "/s3")
        return names

    def metric(self, prefix):
        return sum(n for name, n in self.node.metrics("fuse").items()
                   if name.startswith(prefix))

    def moved(self):
        return self.metric("acached_read_bytes_total")

    def bytes_to_read(self, name):
        before = self.moved()
        assert not readtree.compare(self.node.at("s3"), self.top, name)[1]
        return self.moved() - before

    def transfers(self, name, passes):
        """For each pass, whether the whole file crosses the network."""
        def transfer():
            page_cache.wait_until_closed(self.node)
            before = self.moved()
            with open(self.node.at("s3", name), "rb", 0) as f:
                assert b"".join(iter(lambda: f.read(MIB), b"")) == body
                if page_cache.entered(f) > len(body) / 2:
                    pins.add_sample(f)
            return self.moved() - before >= len(body)

        body = readtree.read_whole(os.path.join(self.top, name))
        with page_cache.Pins() as pins:
            return [transfer() for _ in range(passes)]


@pytest.fixture(params=[kernels.RUNNING, (6, 8)], ids=["this kernel", "6.8"])
def direct(request, monkeypatch):
    """Whether plain reads may be direct.  Name it before `remote`."""
    kernels.act_as(request.param, monkeypatch)
    return kernels.direct_is_safe()


@pytest.fixture
def remote(cluster, bucket, workdir):
    return Remote(cluster, bucket, workdir)


def test_only_a_stream_is_read_ahead(remote):
    name, = remote.load(1, 48 * MIB)
    path, idle = remote.node.at("s3", name), remote.metric(BUFFERS)
    with open(path, "rb") as f, open(os.path.join(remote.top, name), "rb") as \
            source, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as tokens:
        for at in random.Random(1).sample(range(MIB, 47 * MIB), 20):
            assert tokens[at:at + 8 * KIB] == \
                os.pread(source.fileno(), 8 * KIB, at)
    assert 0 < remote.moved() <= 20 * 256 * KIB

    acached.forget_pages(remote.node.at("s3"), [name])
    calls = remote.metric(CALLS)
    assert 48 * MIB <= remote.bytes_to_read(name) <= 50 * MIB
    assert remote.metric(CALLS) - calls <= 64

    acached.forget_pages(remote.node.at("s3"), [name])
    with open(path, "rb") as f:
        f.read(8 * MIB)
        acached.wait_for("read-ahead", lambda: remote.metric(BUFFERS) > idle)
    acached.wait_for("free buffers", lambda: remote.metric(BUFFERS) == idle)


def test_only_weights_are_mapped_with_a_large_window(remote):
    def reads(file):
        before = remote.metric(READS)
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
            assert mapped[:] == readtree.read_whole(
                os.path.join(remote.top, os.path.basename(file.name)))
        return remote.metric(READS) - before

    remote.load(1, 16 * MIB, "m.safetensors")
    with open(remote.node.at("s3", "m.safetensors"), "rb") as weights, \
            open(remote.node.at("s3", "f0"), "rb") as tokens:
        assert reads(weights) <= 32
        assert reads(tokens) >= 100


def test_shards_beyond_a_jobs_memory_bypass_the_page_cache(direct, remote):
    def checksums(top, wrap):
        return subprocess.check_output(
            wrap([sys.executable, "-c", JOB, *names]), cwd=top, timeout=60)

    names = remote.load(8, SHARD)
    for name in names[:2]:  # This process is known to stream.
        remote.transfers(name, 1)
    acached.forget_pages(remote.node.at("s3"), names[:2])
    try:
        job = cgroup.MemoryGroup(40 * MIB)
    except cgroup.Unavailable as e:
        pytest.skip("cannot create a memory cgroup: %s" % e)
    try:
        with open(remote.node.at("s3", names[-2]), "rb"):
            assert checksums(remote.node.at("s3"), job.argv) == \
                checksums(remote.top, list)
            assert remote.bytes_to_read(names[-2]) < SHARD  # It was open twice.
    finally:
        job.remove()
    assert remote.transfers(names[-3], 2) == [direct, False]


def test_a_shard_that_has_left_memory_is_direct_for_one_pass(direct, remote):
    earlier, name = remote.load(2, SHARD)
    remote.transfers(earlier, 1)
    assert remote.transfers(name, 3) == [True, False, False]
    acached.forget_pages(remote.node.at("s3"), [name])
    assert remote.transfers(name, 3) == [True, direct, False]


def test_small_files_beyond_a_jobs_memory_bypass_the_page_cache(direct, remote):
    def read(names, size):
        script = 'for f; do dd status=none bs=%d if="$f"; done' % size
        assert subprocess.check_output(
            job.argv(["sh", "-c", script, "sh", *names]), timeout=60,
            cwd=remote.node.at("s3")) == b"".join(
                readtree.read_whole(os.path.join(remote.top, n)) for n in names)

    names = remote.load(24, 900001)
    try:
        job = cgroup.MemoryGroup(16 * MIB)
    except cgroup.Unavailable as e:
        pytest.skip("cannot create a memory cgroup: %s" % e)
    try:
        read(names[:-2], MIB)
        read(names[-2:], 8 * KIB)
    finally:
        job.remove()
    assert remote.bytes_to_read(names[-1]) < 900001
    assert (remote.bytes_to_read(names[-3]) == 900001) == direct
