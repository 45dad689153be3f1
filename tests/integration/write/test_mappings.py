"""When other hosts see the writes to a shared mapping."""

import ctypes
import mmap
import os
import pathlib
import signal

import acached
import pytest
from two_mountpoints import fuse_pid

SIZE = 1 << 20
SYNC_FILE_RANGE_ALL = 7

# Python's own mmap keeps a descriptor, whose close would commit.
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int,
                      ctypes.c_int, ctypes.c_int, ctypes.c_long]
libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
libc.sync_file_range.argtypes = [ctypes.c_int, ctypes.c_long, ctypes.c_long,
                                 ctypes.c_uint]

CHANGES = {
    "create": lambda at: os.close(os.open(at("new"), os.O_CREAT)),
    "mkdir": lambda at: os.mkdir(at("new")),
    "mkfifo": lambda at: os.mkfifo(at("new")),
    "link": lambda at: os.link(at("file"), at("new")),
    "symlink": lambda at: os.symlink("file", at("new")),
    "rename": lambda at: os.rename(at("file"), at("new")),
    "unlink": lambda at: os.unlink(at("file")),
    "rmdir": lambda at: os.rmdir(at("dir")),
}


def map_array(two, opened=os.open):
    """Returns a descriptor and a mapping of a committed file of zeros."""
    pathlib.Path(two.a("array")).write_bytes(bytes(SIZE))
    fd = opened(two.a("array"), os.O_RDWR)
    return fd, libc.mmap(None, SIZE, mmap.PROT_READ | mmap.PROT_WRITE,
                         mmap.MAP_SHARED, fd, 0)


def other_host_reads(two, byte):
    return pathlib.Path(two.b("array")).read_bytes() == byte * SIZE


@pytest.mark.parametrize("stays_open", [False, True], ids=["closed", "open"])
@pytest.mark.parametrize("change", CHANGES)
def test_unmapped_writes_are_committed_before_a_name_changes(
        two, opened, change, stays_open):
    pathlib.Path(two.a("file")).touch()
    os.mkdir(two.a("dir"))
    fd, memory = map_array(two, opened if stays_open else os.open)
    if not stays_open:
        os.close(fd)
    ctypes.memset(memory, ord("x"), SIZE)
    assert libc.munmap(memory, SIZE) == 0
    CHANGES[change](two.a)
    assert other_host_reads(two, b"x")


def test_a_file_that_is_still_mapped_is_not_committed(two, opened):
    fd, memory = map_array(two, opened)
    try:
        ctypes.memset(memory, ord("x"), SIZE)
        assert libc.sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_ALL) == 0
        os.mkdir(two.a("early"))
        assert other_host_reads(two, b"\0")
    finally:
        assert libc.munmap(memory, SIZE) == 0
    os.mkdir(two.a("done"))
    assert other_host_reads(two, b"x")


def test_the_next_fuse_process_knows_of_unmapped_writes(two, opened):
    _, memory = map_array(two, opened)
    ctypes.memset(memory, ord("x"), SIZE)
    assert libc.munmap(memory, SIZE) == 0
    killed = fuse_pid(two.nodes[0])
    os.kill(killed, signal.SIGKILL)
    acached.wait_for("the next fuse process",
                     lambda: fuse_pid(two.nodes[0]) != killed)
    os.mkdir(two.a("done"))
    assert other_host_reads(two, b"x")
