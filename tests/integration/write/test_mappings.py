"""When other hosts see the writes to a shared mapping."""

import concurrent.futures
import contextlib
import ctypes
import itertools
import mmap
import os
import pathlib
import signal
import subprocess
import sys
import threading

import acached
import pytest
from fileio import errno_of
from two_mountpoints import Two, fuse_pid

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


def fill_and_unmap(memory, size=SIZE):
    ctypes.memset(memory, ord("x"), size)
    assert libc.munmap(memory, size) == 0


def map_sparse(path, size):
    """Returns a descriptor and a mapping of a file that takes no space yet."""
    fd = os.open(path, os.O_RDWR | os.O_CREAT)
    os.ftruncate(fd, size)
    return fd, libc.mmap(None, size, mmap.PROT_READ | mmap.PROT_WRITE,
                         mmap.MAP_SHARED, fd, 0)


def kill_fuse(node):
    killed = fuse_pid(node)
    os.kill(killed, signal.SIGKILL)
    acached.wait_for("the next fuse process", lambda: fuse_pid(node) != killed)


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
    kill_fuse(two.nodes[0])
    os.mkdir(two.a("done"))
    assert other_host_reads(two, b"x")


def fail_a_commit(two, path, opened):
    """Leaves unmapped writes whose commit a quota has refused."""
    fd = opened(two.a(path), os.O_RDWR | os.O_CREAT)
    other = os.open(two.a(path), os.O_RDWR)
    os.write(fd, bytes(SIZE))
    two.cluster.fs("setQuota", two.path(os.path.dirname(path)), "10K")
    fill_and_unmap(libc.mmap(None, SIZE, mmap.PROT_READ | mmap.PROT_WRITE,
                             mmap.MAP_SHARED, fd, 0))
    # Python's mmap ignores this error.
    assert errno_of(os.close, other) == "EDQUOT"
    return fd


def test_no_marker_follows_a_failed_commit(two):
    for name in "out", "out/part", "other", "dir":
        os.mkdir(two.a(name))
    pathlib.Path(two.a("file")).touch()
    fd = fail_a_commit(two, "out/part/array", os.open)
    assert errno_of(os.close, fd) == "EDQUOT"
    kill_fuse(two.nodes[0])

    assert errno_of(os.mkdir, two.a("other/once")) == "EDQUOT"
    os.mkdir(two.a("other/once"))
    for change in "create", "mkdir", "mkfifo", "link", "symlink", "rename":
        assert errno_of(CHANGES[change], two.a) == "EDQUOT", change
    assert errno_of(os.rename, two.a("other/once"),
                    two.a("out/part/done")) == "EDQUOT"
    persist = two.cluster.fs("persist", two.a(), check=False)
    assert two.path("out/part/array") in persist.stderr
    CHANGES["rmdir"](two.a)
    os.unlink(two.a("out/part/array"))
    os.mkdir(two.a("out/part/done"))


@pytest.mark.parametrize("cure", ["fsync", "overwrite", "unlink",
                                  "unlink elsewhere"])
def test_the_error_of_a_commit_ends_with_its_cause(two, opened, cure):
    fd = fail_a_commit(two, "array", opened if cure == "fsync" else os.open)
    if cure == "fsync":
        two.cluster.fs("setQuota", two.path(), "1G")
        os.fsync(fd)
        assert other_host_reads(two, b"x")
    else:
        assert errno_of(os.close, fd) == "EDQUOT"
        if cure == "overwrite":
            pathlib.Path(two.a("array")).write_bytes(b"small")
        else:
            os.unlink((two.a if cure == "unlink" else two.b)("array"))
    os.mkdir(two.a("done"))


def test_no_marker_follows_a_failed_write_back(clusters):
    cluster = clusters()
    _, nodes = cluster.start_writable_nodes(0, 1)
    cluster.worker_node("w", "--set", "worker.dirs=%s/small=16M" % cluster.dir)
    cluster.wait_workers(1)
    two = Two(cluster, nodes)
    fd, memory = map_sparse(two.a("array"), 32 * SIZE)
    os.close(fd)
    assert ctypes.string_at(memory, 32 * SIZE) == bytes(32 * SIZE)
    fill_and_unmap(memory, 32 * SIZE)
    for _ in range(3):
        assert errno_of(os.mkdir, two.a("done")) == "ENOSPC"
    os.unlink(two.a("array"))
    os.mkdir(two.a("done"))


@pytest.fixture
def stalled(clusters):
    """Unmapped writes to `array`, while the only worker is suspended."""
    cluster = clusters()
    (worker,), nodes = cluster.start_writable_nodes()
    two = Two(cluster, nodes)
    os.mkdir(two.a("../other"))
    fd, memory = map_array(two)
    ctypes.memset(memory, ord("x"), SIZE)
    worker.signal(signal.SIGSTOP)
    try:
        assert libc.munmap(memory, SIZE) == 0
        yield two, worker
    finally:
        worker.signal(signal.SIGCONT)
        os.close(fd)


def test_the_removal_of_a_file_does_not_wait_for_its_commit(stalled):
    two, _ = stalled
    os.unlink(two.a("array"))
    os.mkdir(two.a("done"))


@pytest.mark.full
@pytest.mark.failover
@pytest.mark.timeout(300)
def test_names_wait_only_once_for_a_commit_that_times_out(stalled):
    two, worker = stalled
    assert errno_of(os.mkdir, two.a("done")) == "ETIMEDOUT"
    os.mkdir(two.a("../other/new"))
    assert errno_of(os.mkdir, two.a("done")) == "ETIMEDOUT"
    worker.signal(signal.SIGCONT)
    acached.wait_for("the commit", lambda: other_host_reads(two, b"x"), 120)
    with open(two.a("array")) as f:
        os.fsync(f.fileno())
    os.mkdir(two.a("done"))


MAPPER = """
import ctypes, mmap, os, sys
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
libc.mmap.argtypes = [ctypes.c_void_p] + [ctypes.c_long] * 5
fd = os.open(sys.argv[1], os.O_RDWR)
size = os.fstat(fd).st_size
memory = libc.mmap(None, size, mmap.PROT_READ | mmap.PROT_WRITE,
                   mmap.MAP_SHARED, fd, 0)
os.close(fd)
ctypes.memset(memory, ord("x"), size)
for i in range(int(sys.argv[2])):  # Different protections keep them apart.
    libc.mmap(None, 8192, mmap.PROT_WRITE | i % 2,
              mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE, -1, 0)
print(flush=True)
sys.stdin.read()
os._exit(0)
"""


@pytest.mark.full
def test_a_mapper_exits_while_the_mountpoint_reads_its_maps(two):
    """Each mkdir reads the mapper's long list, on the way to two other files
    that younger processes have mapped."""
    def start_mapper(name, more_mappings):
        pathlib.Path(two.a(name)).write_bytes(bytes(SIZE))
        process = stack.enter_context(subprocess.Popen(
            [sys.executable, "-c", MAPPER, two.a(name), str(more_mappings)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        process.stdout.readline()
        return process

    def keep_searching():
        for i in itertools.count():
            os.mkdir(two.a("busy", str(i)))
            searching.set()
            if done.is_set():
                return

    os.mkdir(two.a("busy"))
    searching, done = threading.Event(), threading.Event()
    with contextlib.ExitStack() as stack:
        mapper = start_mapper("array", 40000)
        for name in "first", "second":
            start_mapper(name, 0)
        for name in "first", "second":
            with open(two.a(name)) as f:
                libc.sync_file_range(f.fileno(), 0, 0, SYNC_FILE_RANGE_ALL)
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        stack.callback(done.set)
        searches = pool.submit(keep_searching)
        acached.wait_for("a search", searching.is_set)
        mapper.stdin.close()
        assert mapper.wait() == 0
        os.mkdir(two.a("done"))
        assert other_host_reads(two, b"x")
    searches.result()
