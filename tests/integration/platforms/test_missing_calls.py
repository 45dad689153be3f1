"""acached while a seccomp filter refuses all system calls after Linux 4.18."""

import fcntl
import os
import subprocess

import acached
import csi
import old_kernel
import pytest
from csi_volumes import Volumes, mount, mount_flags, mount_namespace
from fileio import errno_of, get, noise, put

pytestmark = pytest.mark.root


@pytest.fixture(params=["ENOSYS", "EPERM"])
def filtered(request, cluster, monkeypatch):
    """A cluster whose processes and commands all run under the filter."""
    class Filtered(subprocess.Popen):
        def __init__(self, argv, **options):
            if cluster.program in argv:
                argv = [*old_kernel.prefix(request.param), *argv]
            super().__init__(argv, **options)

    monkeypatch.setattr(subprocess, "Popen", Filtered)
    return cluster


def has_open(pid, suffix):
    return subprocess.run(["find", "/proc/%d/fd" % pid, "-lname", "*" + suffix],
                          capture_output=True).stdout != b""


def test_a_node_starts_serves_restarts_recovers_and_stops(filtered):
    c, files = filtered, {"stored": noise(300000)}

    def write_and_read(name):
        files[name] = noise(200000) + name.encode()
        put(c.at(name), files[name])
        assert {name: get(c.at(name)) for name in files} == files

    os.mkdir(c.storage)
    put(c.storage + "/stored", files["stored"])
    c.start_writable()
    assert b"Seccomp:\t2" in get("/proc/%d/status" % c.child("worker"))
    assert has_open(c.started[0].pid, "/abort")
    write_and_read("started")
    c.run("restart", "--state", c.state)
    write_and_read("restarted")
    for role in "fuse", "worker", "master":
        c.wait_restarted(role, c.kill(role))
        write_and_read("killed " + role)
    assert not has_open(c.child("worker"), "/dev/fuse")

    c.kill_tree()
    c.start_writable()  # It has to find out that the mountpoint is dead.
    write_and_read("killed all")
    c.run("stop", "--state", c.state)  # The supervisor stays a zombie.
    assert c.started[0].process.poll() == 0
    c.stop()
    assert {name: get(c.storage + "/" + name) for name in files} == files


def test_no_descriptor_of_the_caller_stays_open(filtered):
    """There are more than one read of /proc/self/fd returns."""
    c = filtered
    with open(c.dir + "/lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        copies = [os.dup(lock.fileno()) for _ in range(300)]
        c.run("--role=master,worker,fuse", "--state", c.state, "--background",
              c.mountpoint, pass_fds=copies)
        for fd in copies:
            os.close(fd)
    with open(c.dir + "/lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    c.run("stop", "--state", c.state)
    c.stop()


def test_a_job_runs_and_leaves_nothing_behind(filtered):
    c, data = filtered, noise(300000)
    os.mkdir(c.storage)
    put(c.storage + "/in", data)
    p = c.run("run", "--ufs", "file://" + c.storage, "-o", "writable",
              "--cache-dir", c.dir + "/cache", c.mountpoint, "--", "sh", "-c",
              'cp "$0/in" "$0/out"; ls /proc/$$/fd; exit 7', c.mountpoint,
              check=False)
    assert (p.returncode, p.stdout) == (7, "0\n1\n2\n"), p.stderr
    assert get(c.storage + "/out") == data
    c.stop()


@pytest.mark.parametrize("filtered", ["ENOSYS"], indirect=True)
def test_volumes_reach_the_kubelet_with_their_flags(filtered):
    mount("--bind", "--make-private", filtered.dir, filtered.dir)
    mount("--make-shared", filtered.dir)
    volumes = Volumes(filtered)

    def leave_staging_mount(target):
        """As a driver does that is killed while it publishes."""
        staging = target + ".acached-staging"
        os.mkdir(staging)
        mount("--bind", volumes.mountpoints()[0][0], staging)

    with mount_namespace("slave") as kubelet:
        strict = csi.capability(flags=["noexec", "nosymfollow"])
        writer = volumes.publish(capability=strict)
        reader = volumes.new_target()
        leave_staging_mount(reader)
        volumes.publish(reader, readonly=True, capability=strict)
        common = {"nosuid", "nodev", "noexec", "relatime", "nosymfollow"}
        assert mount_flags(writer, kubelet) == [common | {"rw"}]
        assert mount_flags(reader, kubelet) == [common | {"ro"}]
    assert len(acached.mounts_below(volumes.pods)) == 2
    put(writer + "/new", b"written")
    assert get(reader + "/new") == b"written"
    assert errno_of(put, reader + "/new", b"") == "EROFS"
    assert volumes.stats(reader)["usage"]

    mount("-t", "tmpfs", "none", writer)
    assert len(mount_flags(reader)) == 1
    leave_staging_mount(reader)
    volumes.unpublish(reader)
    volumes.unpublish(writer)
    volumes.wait_clean()
