"""The kernel keeps each size that it reports of a growing file, so a mapping of
that size gives no SIGBUS."""

import ctypes
import mmap
import os
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import acached
import kernels
import pytest
import syscalls
from fileio import noise, put

STEP = 10000
DATA = noise(100 * STEP)

MODES = {"r": os.O_RDONLY, "r+": os.O_RDWR, "a+": os.O_RDWR | os.O_APPEND,
         "O_SYNC": os.O_RDWR | os.O_SYNC, "O_DIRECT": os.O_RDWR | os.O_DIRECT}
SIZES = {"fstat": lambda fd, path: os.fstat(fd).st_size,
         "lseek": lambda fd, path: os.lseek(fd, 0, os.SEEK_END),
         "stat": lambda fd, path: os.stat(path).st_size}

# Python's own mmap calls fstat once more.
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int,
                      ctypes.c_int, ctypes.c_int, ctypes.c_long]
libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]


@pytest.fixture(scope="module", params=[kernels.RUNNING, (5, 4)],
                ids=["this kernel", "fallbacks"])
def shared(program, request):
    """The third mountpoint is read-only."""
    c = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        with pytest.MonkeyPatch.context() as patch:
            kernels.act_as(request.param, patch)
            nodes = [*c.start_writable_nodes()[1], c.fuse_node("read-only")]
        yield c, nodes
        c.stop()
    finally:
        c.remove()


def assert_mapped(fd, size):
    """The kernel copies the mapping, so a fault is only a short write."""
    at = libc.mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED, fd, 0)
    try:
        with open(syscalls.memfd_create("copy"), "r+b", 0) as copy:
            copied = copy.write((ctypes.c_char * size).from_address(at))
            same = os.pread(copy.fileno(), size, 0) == DATA[:size]
    finally:
        libc.munmap(at, size)
    assert copied == size and same


@pytest.mark.parametrize("call", SIZES)
@pytest.mark.parametrize("mode", MODES)
def test_a_file_that_is_open_for_writing_grows_at_once(two, opened, mode, call):
    put(two.a("f"), DATA[:STEP])
    fd = opened(two.b("f"), MODES[mode])
    if mode == "r":
        opened(two.b("f"), os.O_WRONLY)
    assert_mapped(fd, STEP)
    for size in range(2 * STEP, 5 * STEP, STEP):
        put(two.a("f"), DATA[size - STEP:size], "ab")
        assert SIZES[call](fd, two.b("f")) == size
        assert_mapped(fd, size)


def test_an_appender_maps_the_appends_of_another_host(two, opened):
    fd = opened(two.b("f"), MODES["a+"] | os.O_CREAT)
    for at in range(0, 6 * STEP, 2 * STEP):
        os.write(fd, DATA[at:][:STEP])
        os.fsync(fd)
        put(two.a("f"), DATA[at + STEP:][:STEP], "ab")
        assert os.fstat(fd).st_size == at + 2 * STEP
        assert_mapped(fd, at + 2 * STEP)


@pytest.mark.parametrize("call", ["fstat", "lseek"])
@pytest.mark.parametrize("host, mode", [(1, "r"), (1, "r+"), (2, "r")])
def test_a_file_is_mapped_while_it_grows(two, opened, host, mode, call):
    def append():
        for at in range(STEP, len(DATA), STEP):
            os.write(writer, DATA[at:at + STEP])

    def follow():
        size = SIZES[call](fd, None)
        if size not in sizes:
            sizes.add(size)
            assert_mapped(fd, size)
        return size == len(DATA)

    sizes = set()
    put(two.a("f"), DATA[:STEP])
    writer = opened(two.a("f"), os.O_WRONLY | os.O_APPEND | os.O_SYNC)
    fd = opened(two.nodes[host].at(two.name, "f"), MODES[mode])
    with ThreadPoolExecutor() as pool:
        appended = pool.submit(append)
        acached.wait_for("the whole file", follow, 60, 0)
        appended.result()


@pytest.mark.parametrize("how", ["ftruncate", "O_TRUNC"])
def test_no_larger_size_arrives_after_a_truncation(two, opened, how):
    """The pauses spread the truncations over the duration of an fstat."""
    put(two.a("f"), DATA[:100])
    reader = opened(two.b("f"), os.O_RDONLY)
    fd = opened(two.b("f"), os.O_RDWR)
    with ThreadPoolExecutor() as pool:
        for i in range(20):
            put(two.a("f"), DATA[100:STEP], "ab")
            asked = pool.submit(os.fstat, fd)
            time.sleep(i / 10000)
            if how == "ftruncate":
                os.ftruncate(fd, 100)
            else:
                put(two.b("f"), DATA[:100])
            assert os.pread(reader, STEP, 0) == DATA[:100]
            asked.result()
            assert os.pread(reader, STEP, 0) == DATA[:100]
            os.fsync(fd)
