"""The cost of writing through a mountpoint: calls to the master, FUSE requests
and memory.  The storage is a directory."""

import mmap
import os
import re
import time

from acached import wait_for
from fileio import MIB, get
from two_mountpoints import Two, fuse_pid


def test_a_change_is_one_call_without_a_lookup_first(clusters):
    c = clusters()
    master = c.master_node("--set", "master.http=127.0.0.1:0")
    c.worker_node("w")
    c.wait_workers(1)
    # No storage, so nothing is persisted.
    node = c.fuse_node("f", "-o", "writable")

    def counts():
        return {**node.metrics("fuse"),
                "calls": master.metrics("master")["acached_rpcs_total"]}

    def costs(steps):
        began, before = time.monotonic(), counts()
        for i in range(100):
            steps(node.at("d/%d" % i))
        more = {k: v - before.get(k, 0) for k, v in counts().items()}
        beats = 20 + 30 * (time.monotonic() - began)  # the worker's heartbeats
        return (more["calls"] - beats) / 100, more

    def untar(path):
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
        for _ in range(5):
            os.write(fd, b"x" * 1000)
        os.utime(fd, (1, 1))
        os.fchown(fd, 0, 0)
        os.fchmod(fd, 0o644)
        os.close(fd)
        assert os.lstat(path).st_size == 5000

    def move(path):
        os.rename(path, path + "x")
        assert not os.path.exists(path) and os.path.exists(path + "x")

    os.mkdir(node.at("d"))
    calls, more = costs(untar)
    assert calls < 2.5  # create and commit
    assert more['acached_fuse_upcalls_total{kind="write"}'] == 500
    assert more['acached_fuse_upcalls_total{kind="getxattr"}'] <= 200
    assert costs(move)[0] < 1.5
    assert costs(lambda path: os.unlink(path + "x"))[0] < 1.5


def test_a_write_of_1_mib_is_one_fuse_request(two):
    before = two.count("upcalls_total")
    with open(two.a("f"), "wb", buffering=0) as f, mmap.mmap(-1, MIB) as pages:
        for _ in range(32):
            f.write(pages)
    assert two.count("upcalls_total") - before <= 32 + 12


def shared_kib(two: Two) -> int:
    """The memory in which the first mountpoint sends calls to its worker."""
    with open("/proc/%d/smaps" % fuse_pid(two.nodes[0])) as f:
        return sum(map(int, re.findall(
            r"memfd:acached-calls.*?Rss: *(\d+)", f.read(), re.S)))


def test_a_local_worker_gets_writes_through_shared_memory(two: Two) -> None:
    data, seen = os.urandom(MIB + 1), []
    with open(two.a("f"), "wb", buffering=0) as f:
        for _ in range(16):
            f.write(data)
            seen.append(shared_kib(two))
    assert max(seen) >= 512
    assert get(two.b("f")) == data * 16
    wait_for("idle slots are emptied", lambda: shared_kib(two) <= 128)


def test_small_files_pass_through_shared_memory_too(two: Two) -> None:
    written = []

    def write_one() -> bool:
        written.append(os.urandom(40000))
        with open(two.a(str(len(written))), "wb") as f:
            f.write(written[-1])
        return shared_kib(two) >= 40

    wait_for("a small file is in a slot", write_one)
    for i, data in enumerate(written, 1):
        assert get(two.b(str(i))) == data


def test_many_open_files_take_little_memory(two, opened):
    memory = "/proc/%d/fd/6" % fuse_pid(two.nodes[0])
    assert "memfd" in os.readlink(memory)
    before = os.stat(memory).st_blocks * 512
    fds = [opened(two.a(str(i)), os.O_RDWR | os.O_CREAT) for i in range(300)]
    for i, fd in enumerate(fds):
        os.write(fd, bytes([i % 251]) * MIB)
    assert os.stat(memory).st_blocks * 512 - before < 160 * MIB
    for i in 0, 150, 299:
        os.write(fds[i], b"more")
        os.fsync(fds[i])
        assert get(two.b(str(i))) == bytes([i % 251]) * MIB + b"more"
    for i in range(300):
        os.unlink(two.a(str(i)))
