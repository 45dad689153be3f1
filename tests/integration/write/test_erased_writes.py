"""The kernel zeroes the end of a cached page when it learns a new size, even if
a write has just put its bytes there.  Those zeros must not last.  Only kernels
before Linux 6.9 write through the page cache."""

import ctypes
import fcntl
import mmap
import os
import signal
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import acached
import compilers
import kernels
import pytest
from acached import wait_for
from fileio import get, put

SOURCE = os.path.join(os.path.dirname(acached.__file__), "late_size.c")
PAGE = mmap.PAGESIZE
SHORT = 100
libc = ctypes.CDLL(None)


@pytest.fixture(scope="module")
def shared(program):
    """The second mountpoint runs with late_size.c, as before Linux 6.6."""
    c = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    library = os.path.join(c.dir, "late_size.so")
    try:
        subprocess.run([*compilers.c23(), "-shared", "-fPIC", "-o", library,
                        SOURCE], check=True)
        nodes = c.start_writable_nodes(1, 1)[1]
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("LD_PRELOAD", library, prepend=" ")
            patch.setenv("LATE_SIZE", c.dir)
            patch.setenv("ACACHED_TEST_NO_DIRECT_MMAP", "1")
            nodes.append(c.fuse_node("late", "-o", "writable"))
        yield c, nodes
        c.stop()
    finally:
        c.remove()


@pytest.fixture
def shortened(two):
    """An open file whose new size the mountpoint has, but not its kernel."""
    put(two.a("f"), b"x" * 2 * PAGE)
    with open(two.b("f"), "r+b", buffering=0) as f:
        f.write(b"x")  # The next write needs no request before its WRITE.
        os.fsync(f.fileno())
        os.truncate(two.a("f"), SHORT)
        # The kernel ignores the reply during which the version changes.
        assert os.fstat(f.fileno()).st_size == SHORT
        yield f


def write_during_fstat(two, f, data, stage):
    """Another thread applies the size when the WRITE has reached `stage`."""
    def apply_size():
        os.fstat(f.fileno())
        put(os.path.join(two.cluster.dir, "applied"), b"")

    order = os.path.join(two.cluster.dir, stage)
    put(order, b"")
    with ThreadPoolExecutor() as pool:
        applied = pool.submit(apply_size)
        wait_for("the reply is held", lambda: not os.path.exists(order), 60)
        assert os.pwrite(f.fileno(), data, 0) == len(data)
        applied.result()


@pytest.mark.parametrize("stage", ["queued", "received"])
@pytest.mark.parametrize("byte", [b"y", b"\0"], ids=["text", "zeros"])
def test_a_write_that_races_with_a_new_size_keeps_its_bytes(
        two, shortened, stage, byte):
    data = byte * PAGE
    write_during_fstat(two, shortened, data, stage)
    shortened.close()
    assert get(two.a("f")) == data
    assert get(two.b("f")) == data
    two.persist()
    assert get(two.stored("f")) == data


def test_an_erased_page_is_dropped_while_the_file_is_open(two, shortened):
    data = b"y" * PAGE
    write_during_fstat(two, shortened, data, "received")
    wait_for("the written bytes",
             lambda: os.pread(shortened.fileno(), PAGE, 0) == data, 20)


def test_zeros_are_not_refused_without_a_second_thread(two, shortened):
    """Python's own write would hide an EINTR."""
    fd = shortened.fileno()
    assert os.lseek(fd, 0, os.SEEK_END) == SHORT
    assert os.pread(fd, PAGE, 0) == b"x" * SHORT
    assert libc.write(fd, bytes(300), ctypes.c_size_t(300)) == 300
    shortened.close()
    assert get(two.a("f")) == b"x" * SHORT + bytes(300)


def size_seen_by_another_process(path, cached):
    return int(subprocess.check_output(
        ["stat", "--cached=" + cached, "--format=%s", path]))


@pytest.mark.parametrize("host", [0, 1], ids=["this kernel", "no direct mmap"])
def test_a_write_that_bypasses_the_page_cache_is_never_refused(
        two, opened, host):
    here, there = [at("f") for at in ((two.b, two.a) if host else
                                      (two.a, two.b))]
    mappable = not host and kernels.direct_is_safe()
    put(here, b"x" * 2 * SHORT)
    reader = opened(here, os.O_RDONLY)
    fd = opened(here, os.O_RDWR if mappable else os.O_WRONLY)
    put(there, b"y" * SHORT)
    fcntl.flock(fd, fcntl.LOCK_EX)
    assert size_seen_by_another_process(here, "never") == SHORT
    assert os.pread(reader, PAGE, 0) == b"y" * SHORT
    os.lseek(fd, SHORT, os.SEEK_SET)
    assert libc.write(fd, bytes(300), ctypes.c_size_t(300)) == 300
    assert os.pread(reader, PAGE, 0) == b"y" * SHORT + bytes(300)


def test_zeros_are_not_refused_without_a_second_host(clusters):
    """The kernel learns the size of a synchronous append from its reply.  A
    stat during its commit must not apply that size, as it could do so late."""
    (worker,), (node,) = clusters().start_writable_nodes(1, 1)
    path = node.at("f")
    with open(path, "w+b", buffering=0) as cached, \
            open(os.open(path, os.O_WRONLY | os.O_APPEND | os.O_SYNC), "wb",
                 buffering=0) as direct, ThreadPoolExecutor() as pool:
        direct.write(b"x")
        worker.signal(signal.SIGSTOP)
        try:
            appended = pool.submit(direct.write, b"y")
            wait_for("the append", lambda: size_seen_by_another_process(
                path, "never") == 2, 60)
            kernel_size = size_seen_by_another_process(path, "always")
        finally:
            worker.signal(signal.SIGCONT)
        appended.result()
        assert cached.read() == b"xy"
        assert libc.write(cached.fileno(), bytes(9), ctypes.c_size_t(9)) == 9
    assert kernel_size == 1
    assert get(path) == b"xy" + bytes(9)
