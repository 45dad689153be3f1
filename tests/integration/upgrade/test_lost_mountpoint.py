"""A mountpoint that no process can take over ends alone."""

import contextlib
import glob
import os
import struct

import acached
import pytest
from fileio import errno_of, get, put
from handover import Installed

# The flags of the answer to INIT, in struct memory of fuse/session/session.c.
FLAGS_AT = 16 + 256 + 16 + 12
POSIX_LOCKS, WRITEBACK_CACHE = 1 << 1, 1 << 16


def flip_agreed_flag(cluster, flag):
    """Makes the mountpoint look like that of an incompatible release."""
    # "ready" may precede the answer to INIT.  Any request waits for it.
    os.statvfs(cluster.mountpoint)
    for path in glob.glob("/proc/%d/fd/*" % cluster.started[0].pid):
        if "memfd:acached-fuse" in os.readlink(path):
            with open(path, "r+b") as f:
                (flags,) = struct.unpack("I", os.pread(f.fileno(), 4, FLAGS_AT))
                assert flags, "the answer to INIT is not recorded yet"
                os.pwrite(f.fileno(), struct.pack("I", flags ^ flag), FLAGS_AT)


@contextlib.contextmanager
def only_the_mountpoint_ends(cluster):
    put(cluster.at("written"), b"kept")
    # Programs that this test starts would wait to close an ordinary descriptor.
    fd = os.open(cluster.mountpoint, os.O_PATH)
    yield
    assert errno_of(os.fstatvfs, fd) in ("ENOTCONN", "ECONNABORTED")
    os.close(fd)
    assert errno_of(os.listdir, cluster.mountpoint) == "ENOTCONN"

    def is_reported():
        p = cluster.run("status", cluster.state, check=False)
        return p.returncode == 3 and cluster.mountpoint + ": dead" in p.stdout

    acached.wait_for("status reports it", is_reported)
    assert "giving up on the mountpoint" in cluster.log_text()
    assert cluster.fs("cat", "/written").stdout == "kept"


def restart_fails(cluster, cause):
    p = cluster.run("restart", cluster.state, check=False)
    assert p.returncode == 1 and cause in p.stderr, p.stderr
    assert cluster.mountpoint + " is no longer served" in p.stderr


def test_after_a_crash_it_can_be_mounted_again(cluster):
    cluster.start_writable()
    servers = cluster.child("master"), cluster.child("worker")
    with only_the_mountpoint_ends(cluster):
        flip_agreed_flag(cluster, POSIX_LOCKS)
        killed = cluster.kill("fuse")
        acached.wait_for("it has died", lambda: not acached.alive(killed))
    assert (cluster.child("master"), cluster.child("worker")) == servers
    cluster.spawn("--role=fuse", "--state", cluster.state,
                  cluster.mountpoint).wait_ready()
    assert get(cluster.at("written")) == b"kept"
    cluster.stop()


def test_a_restart_reports_it_and_can_be_repeated(cluster):
    cluster.start_writable()
    with only_the_mountpoint_ends(cluster):
        flip_agreed_flag(cluster, WRITEBACK_CACHE)
        restart_fails(cluster, "incompatible version")
    assert "Restarted master, worker:" in cluster.run(
        "restart", cluster.state).stdout
    cluster.run("stop", cluster.state)
    assert not acached.is_mounted(cluster.mountpoint)


def test_no_role_goes_back_to_a_binary_that_has_lost_a_library(cluster):
    installed, lib = Installed(cluster), os.path.join(cluster.dir, "lib")
    os.mkdir(lib)
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("LD_LIBRARY_PATH", lib)
        cluster.start_writable()
    with only_the_mountpoint_ends(cluster):
        for name in "libfuse3.so.3", "libfuse3.so.4":
            put(os.path.join(lib, name), b"")
        installed.install_script(
            'case "$*" in *--child=fuse*) exit 9;; esac\n'
            'LD_LIBRARY_PATH= exec %s "$@"' % cluster.program)
        restart_fails(cluster, "exited with status 9")
    cluster.run("stop", cluster.state)


def test_a_service_manager_sees_a_failure(cluster, monkeypatch):
    env = cluster.env(NOTIFY_SOCKET=os.path.join(cluster.dir, "notify"))
    monkeypatch.setattr(cluster, "env", lambda: env)
    cluster.start_writable()
    flip_agreed_flag(cluster, POSIX_LOCKS)
    cluster.kill("fuse")
    assert cluster.started[0].process.wait(acached.PATIENCE_S) == 1
