"""Open files of every kind, which must survive a handover."""

import concurrent.futures
import contextlib
import fcntl
import mmap
import os
import pathlib
import subprocess
import sys

from handover import Jobs, is_locked


def committed(cluster, name):
    return cluster.fs("cat", "/" + name, text=False).stdout


# Each of these opens something in the directory `top`, and uses it after the
# block.

@contextlib.contextmanager
def uncommitted_writes(cluster, top):
    (top / "small").write_bytes(b"old")
    with open(top / "small", "wb", 0) as small, \
            open(top / "large", "wb", 0) as large:
        small.write(b"first ")
        large.write(6 * Jobs.DATA)  # more than the fuse process buffers
        yield
        assert committed(cluster, top.name + "/small") == b"old"
        small.write(b"second")
        large.write(b"end")
    assert committed(cluster, top.name + "/small") == b"first second"
    assert committed(cluster, top.name + "/large") == 6 * Jobs.DATA + b"end"


@contextlib.contextmanager
def readers_of_old_versions(_, top):
    for name in ("removed", "replaced", "other"):
        (top / name).write_text(name)
    with open(top / "removed") as removed, open(top / "replaced") as replaced:
        (top / "removed").unlink()
        (top / "other").replace(top / "replaced")
        yield
        for f in removed, replaced:
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            assert f.read() == os.path.basename(f.name)


def range_is_locked(path):
    """A process does not conflict with itself, so another one tries."""
    return b"BlockingIOError" in subprocess.run(
        [sys.executable, "-c", "import fcntl, sys; fcntl.lockf("
         "open(sys.argv[1]), fcntl.LOCK_SH | fcntl.LOCK_NB)", path],
        capture_output=True, timeout=60).stderr


@contextlib.contextmanager
def locks(_, top):
    with open(top / "lock", "wb") as holder, open(top / "lock") as waiter, \
            open(top / "range", "wb") as ranged:
        fcntl.lockf(ranged, fcntl.LOCK_EX, 10, 5)
        fcntl.flock(holder, fcntl.LOCK_EX)
        waiting = concurrent.futures.ThreadPoolExecutor().submit(
            fcntl.flock, waiter, fcntl.LOCK_EX)
        yield
        assert is_locked(top / "lock") and not waiting.done()
        assert range_is_locked(top / "range")
        holder.close()
        waiting.result(60)
    assert not range_is_locked(top / "range")


@contextlib.contextmanager
def mappings(cluster, top):
    (top / "mapped").write_bytes(Jobs.DATA)
    with open(cluster.at("data"), "rb") as f, \
            mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as read, \
            open(top / "mapped", "r+b") as g, \
            mmap.mmap(g.fileno(), 0) as written:
        written[:6] = b"before"
        yield
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert read[:] == Jobs.DATA
        written[-5:] = b"after"
        written.flush()
    assert committed(cluster, top.name + "/mapped") == \
        b"before" + Jobs.DATA[6:-5] + b"after"


MANY = ["%0200d" % i for i in range(400)]  # more than one getdents() returns


@contextlib.contextmanager
def a_listing(cluster, _):
    with os.scandir(cluster.at("many")) as listing:
        first = next(listing)
        yield
        assert sorted(e.name for e in (first, *listing)) == MANY


@contextlib.contextmanager
def open_files(cluster, name):
    top = pathlib.Path(cluster.at(name))
    top.mkdir()
    with contextlib.ExitStack() as stack:
        for kind in (uncommitted_writes, readers_of_old_versions, locks,
                     mappings, a_listing):
            stack.enter_context(kind(cluster, top))
        with Jobs(cluster.mountpoint, name):
            yield


def start_for_open_files(cluster):
    os.mkdir(os.path.join(cluster.storage, "many"))
    for name in MANY:
        pathlib.Path(cluster.storage, "many", name).touch()
    cluster.start_writable("--set", "fuse.commit-interval=0",
                           "--set", "fuse.loops=3")
