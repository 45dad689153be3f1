"""A file whose size is likely to change is read without the page cache, in
which a read at its end could find zeros."""

import fcntl
import mmap
import os
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

import acached
import kernels
import pytest
from acached import wait_for
from fileio import put

READS = 'acached_fuse_upcalls_total{kind="read"}'
LINES = b"one\ntwo\n"
LARGE = b"x" * (40 << 20)


@pytest.fixture(scope="module")
def shared(program):
    """Two writable mountpoints and a read-only one."""
    if not kernels.direct_is_safe():
        pytest.skip("a descriptor that may be mapped needs the page cache")
    c = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        yield c, [*c.start_writable_nodes()[1], c.fuse_node("reads")]
        c.stop()
    finally:
        c.remove()


def size_in_kernel(fd):
    """A mapping ends there.  The kernel does not keep the size that fstat
    returns if an invalidation races with that call."""
    return int(subprocess.check_output(
        ["stat", "--cached=always", "--format=%s", "-"], stdin=fd))


def count_reads(node, fd):
    """The READ requests for ten reads, after a mapping has filled the page
    cache."""
    wait_for("the size", lambda:
             os.fstat(fd).st_size == size_in_kernel(fd) == len(LINES), 60)
    wait_for("the lines", lambda: os.pread(fd, 99, 0) == LINES, 60)
    with mmap.mmap(fd, 0, mmap.MAP_SHARED, mmap.PROT_READ) as m:
        assert m[:] == LINES
    before = node.metrics("fuse")[READS]
    for _ in range(10):
        assert os.pread(fd, len(LINES), 0) == LINES
    return node.metrics("fuse")[READS] - before


@pytest.mark.parametrize("host", [1, 2], ids=["writable", "read-only"])
def test_only_empty_and_growing_files_bypass_the_page_cache(two, opened, host):
    node = two.nodes[host]
    put(two.a("idle"), LINES)
    put(two.a("empty"), b"")
    put(two.a("growing"), LINES[:4])
    put(two.a("growing"), LINES[4:], "ab")
    fds = [opened(node.at(two.name, name), os.O_RDONLY)
           for name in ("idle", "empty", "growing")]
    put(two.a("empty"), LINES, "ab")
    assert [count_reads(node, fd) for fd in fds] == [0, 10, 10]


def test_a_reader_beside_a_writer_bypasses_the_page_cache(two, opened):
    """So does the writer.  Both see writes to a mapping."""
    node = two.nodes[0]
    put(two.a("f"), LINES)
    writer = opened(two.a("f"), os.O_RDWR)
    reader = opened(two.a("f"), os.O_RDONLY)
    assert count_reads(node, writer) == count_reads(node, reader) == 10
    with mmap.mmap(writer, 0) as m:
        m[:3] = b"ONE"
        assert os.pread(reader, 4, 0) == os.pread(writer, 4, 0) == b"ONE\n"


def test_a_log_that_another_host_keeps_shortening_shows_no_zeros(two, opened):
    """As with logrotate's copytruncate.  The kernel does not tell acached when
    fcntl sets O_APPEND."""
    put(two.a("f"), b"x" * 3000)
    writer, *readers = [opened(two.b("f"), os.O_RDWR) for _ in range(3)]
    fcntl.fcntl(writer, fcntl.F_SETFL, os.O_APPEND)
    done = threading.Event()

    def append():
        while not done.wait(0.005):
            os.write(writer, b"y" * 300)

    def read(fd):
        while not done.wait(0.001):
            assert b"\0" not in os.pread(fd, 1 << 20, 0)

    with ThreadPoolExecutor(3) as pool:
        jobs = [pool.submit(append), *(pool.submit(read, r) for r in readers)]
        try:
            for _ in range(20):
                wait_for("appends", lambda: jobs[0].done() or
                         os.fstat(writer).st_size > 1000, 60)
                os.fsync(writer)
                os.truncate(two.a("f"), 100)
                os.fsync(writer)
        finally:
            done.set()
    for job in jobs:
        job.result()


def reads_for_ten(node, fd):
    """The READ requests for ten reads of a page that has been read before."""
    first = os.pread(fd, 8, 0)
    before = node.metrics("fuse")[READS]
    for _ in range(10):
        assert os.pread(fd, 8, 0) == first
    return node.metrics("fuse")[READS] - before


def test_a_download_in_append_mode_is_read_through_the_page_cache(two, opened):
    """A few more commits of little data make it a log."""
    node = two.nodes[2]
    put(two.a("f"), LARGE, "ab")
    assert reads_for_ten(
        node, opened(node.at(two.name, "f"), os.O_RDONLY)) < 10
    for _ in range(2):
        put(two.a("f"), LINES, "ab")
    assert reads_for_ten(
        node, opened(node.at(two.name, "f"), os.O_RDONLY)) == 10


@pytest.mark.parametrize("flags", [0, os.O_APPEND], ids=["write", "append"])
def test_a_large_file_that_is_still_written_bypasses_the_page_cache(
        shared, two, opened, flags):
    node = two.nodes[2]
    hasty = shared[0].fuse_node("hasty%d" % flags, "-o", "writable",
                                "--set", "fuse.commit-interval=500ms")
    path = node.at(two.name, "f")
    fd = os.open(hasty.at(two.name, "f"), os.O_WRONLY | os.O_CREAT | flags)
    with open(fd, "wb") as f:
        f.write(LARGE)
        wait_for("the background commit",
                 lambda: os.stat(path).st_size == len(LARGE), 60)
        assert reads_for_ten(node, opened(path, os.O_RDONLY)) == 10
