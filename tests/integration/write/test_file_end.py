"""A file whose size is likely to change is read without the page cache, in
which a read at its end could find zeros."""

import mmap
import os
import tempfile

import acached
import pytest
from acached import wait_for
from fileio import put

READS = 'acached_fuse_upcalls_total{kind="read"}'
LINES = b"one\ntwo\n"


@pytest.fixture(scope="module")
def shared(program):
    """Two writable mountpoints and a read-only one."""
    if tuple(map(int, os.uname().release.split(".")[:2])) < (6, 6):
        pytest.skip("a descriptor that may be mapped needs the page cache")
    c = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        yield c, [*c.start_writable_nodes()[1], c.fuse_node("reads")]
        c.stop()
    finally:
        c.remove()


def count_reads(node, fd):
    """The READ requests for ten reads, after a mapping has filled the page
    cache."""
    wait_for("the size", lambda: os.fstat(fd).st_size == len(LINES), 60)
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
    """Its open keeps the cached pages, and it sees writes to a mapping."""
    node = two.nodes[0]
    put(two.a("f"), LINES)
    writer = opened(two.a("f"), os.O_RDWR)
    assert count_reads(node, writer) == 0
    before = node.metrics("fuse")[READS]
    reader = opened(two.a("f"), os.O_RDONLY)
    assert os.pread(writer, len(LINES), 0) == LINES
    assert node.metrics("fuse")[READS] == before
    assert count_reads(node, reader) == 10
    with mmap.mmap(writer, 0) as m:
        m[:3] = b"ONE"
        assert os.pread(reader, 4, 0) == b"ONE\n"
