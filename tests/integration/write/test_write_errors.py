"""The results that a program gets when it writes through a mountpoint, with
each write type, a full cache, a quota, and a failing disk.  The storage is
a directory."""

import errno
import glob
import os
import subprocess
import types

import pytest
from acached import wait_for
from fault_fs import CHANGES, FaultFs, WRITE
from fileio import MIB, errno_of, get, noise, put

SYNC = 16  # as in tests/lib/fault_dir.h


@pytest.fixture
def site(cluster):
    """A worker with a cache of 32 MiB, and two writable mountpoints."""
    disk = os.path.join(cluster.dir, "disk")
    os.makedirs(cluster.storage, exist_ok=True)
    cluster.master_node("--set", "block.size=4M")
    worker = cluster.worker_node("w", "--set", "worker.dirs=%s=32M" % disk)
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/",
               "file://" + cluster.storage)
    a, b = (cluster.fuse_node(name, "-o", "writable") for name in "ab")
    return types.SimpleNamespace(disk=disk, worker=worker, a=a.at, b=b.at)


def fits(path, data):
    try:
        put(path, data)
    except OSError as e:
        assert e.errno in (errno.ENOSPC, errno.EDQUOT), e
        return False
    return True


def test_each_write_type_leaves_the_bytes_where_documented(cluster, site):
    def fact(kind, name):
        return os.getxattr(site.b(kind, "f"), "user.acached." + name).decode()

    def stored(kind):
        path = os.path.join(cluster.storage, kind, "f")
        return get(path) if os.path.exists(path) else None

    data = noise(MIB)
    kinds = "must_cache", "async_through", "cache_through", "through"
    for kind in kinds:
        os.mkdir(site.a(kind))
        cluster.fs("setWriteType", "/" + kind, kind)
        put(site.a(kind, "f"), data)
        if kind in ("cache_through", "through"):
            assert stored(kind) == data
            assert fact(kind, "persistence") == "PERSISTED"
    wait_for("persisting", lambda: stored("async_through") == data, 10)
    wait_for("it leaves the cache", lambda: fact("through", "cached") == "none",
             20, 0.1)
    for kind in kinds[:3]:
        wait_for(kind + " is cached", lambda k=kind: fact(k, "cached") == "all")
    assert stored("must_cache") is None
    assert fact("must_cache", "persistence") == "NOT_PERSISTED"
    for kind in kinds:
        assert get(site.b(kind, "f")) == data
    cluster.fs("persist", "/")
    assert stored("must_cache") == data


def test_a_full_cache_gives_enospc_until_a_file_is_removed(site):
    files = {str(i): noise(8 * MIB, i) for i in range(3)}
    for name, data in files.items():
        put(site.a(name), data)
    more = noise(12 * MIB)
    assert errno_of(put, site.a("0"), more) == "ENOSPC"
    for name, data in files.items():
        assert get(site.b(name)) == data
    wait_for("the old version", lambda: get(site.a("0")) == files["0"], 40, 0.1)
    os.unlink(site.a("1"))
    os.unlink(site.a("2"))
    wait_for("free space", lambda: fits(site.a("more"), more), 40, 0.5)
    assert get(site.b("more")) == more and get(site.b("0")) == files["0"]


def test_a_close_reports_the_failed_close_of_a_child(cluster, site):
    """The child that wrote is not reaped yet, so its PID still exists."""
    os.mkdir(site.a("d"))
    cluster.fs("setQuota", "/d", "1M")
    put(site.a("d/f"), b"")
    fd = os.open(site.a("d/f"), os.O_WRONLY)
    put(site.a("d/other"), bytes(600000))
    with subprocess.Popen(["head", "-c600000", "/dev/zero"], stdout=fd) as p:
        os.waitid(os.P_PID, p.pid, os.WEXITED | os.WNOWAIT)
        assert errno_of(os.close, fd) == "EDQUOT"


def test_a_quota_counts_all_files_and_leaves_them_whole(cluster, site):
    os.mkdir(site.a("d"))
    cluster.fs("setQuota", "/d", "1M")
    data = noise(600000)
    put(site.a("d/f"), data)
    assert errno_of(put, site.b("d/g"), data) == "EDQUOT"
    assert errno_of(os.truncate, site.a("d/f"), 2 * MIB) == "EDQUOT"
    assert get(site.a("d/f")) == get(site.b("d/f")) == data
    os.unlink(site.a("d/f"))
    wait_for("free space", lambda: fits(site.b("d/g"), data), 10)
    assert get(site.a("d/g")) == data


@pytest.fixture
def drafts_disk(cluster, workdir, site):
    """Puts a FaultFs under the worker's drafts directory, which the first draft
    creates."""
    put(site.a("first"), b"x")
    folder, = glob.glob(site.disk + "/**/drafts-*", recursive=True)
    os.unlink(site.a("first"))
    site.worker.kill()
    os.rename(folder, os.path.join(workdir, "first"))
    disk = FaultFs(workdir, folder)
    try:
        site.worker.restart()
        yield disk
    finally:
        cluster.destroy()
        disk.close()


@pytest.mark.parametrize("calls, error", [
    (WRITE, errno.EIO), (SYNC, errno.EIO), (CHANGES, errno.EROFS),
    (WRITE, errno.ENODATA), (WRITE, errno.ESTALE)])
def test_a_disk_that_fails_refuses_and_keeps_earlier_files(
        site, drafts_disk, calls, error):
    old = noise(2 * MIB)
    for name in "kept", "rewritten":
        put(site.a(name), old)
    with pytest.raises(OSError) as e, open(site.a("rewritten"), "r+b") as f:
        f.write(noise(MIB, 1))
        drafts_disk.fail(calls, error, b"")
        f.write(b"the end")
    assert e.value.errno == errno.EIO
    assert get(site.b("kept")) == get(site.b("rewritten")) == old
    wait_for("the old version", lambda: get(site.a("rewritten")) == old, 10)
    drafts_disk.heal()
    site.worker.kill()
    site.worker.restart()
    assert get(site.a("kept")) == get(site.a("rewritten")) == old
    put(site.a("new"), old)
    assert get(site.b("new")) == old
