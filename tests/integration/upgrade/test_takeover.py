"""`--takeover`: an unrelated process takes the roles over, as a new pod does
from an old one."""

import fcntl
import os
import signal
import socket
import subprocess
import time

import pytest

import acached
from handover import Jobs, is_locked, next_build


class Pod:
    """Runs a command in its own PID and mount namespaces, with shared mounts.
    Passed as `host` to Cluster.spawn()."""

    def __init__(self, program=None):
        self.program = program

    def argv(self, argv):
        return ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc",
                "--propagation", "unchanged", self.program or argv[0],
                *argv[1:]]


@pytest.fixture
def shared(cluster):
    """Like a host directory that pods mount with Bidirectional propagation."""
    if os.geteuid() != 0:
        pytest.skip("namespaces need root")
    top = os.path.join(cluster.dir, "shared")
    os.mkdir(top)
    subprocess.run(["mount", "--bind", "--make-shared", top, top],
                           check=True)
    cluster.mountpoint = os.path.join(top, "mnt")
    os.mkdir(cluster.mountpoint)
    Jobs.prepare(cluster.storage)
    cluster.start(mountpoint=False)
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    return cluster


def pod(cluster, *more, program=None, options="writable"):
    return cluster.spawn("--role=fuse", "--takeover", "--state", cluster.state,
                         "-o", options, *more, cluster.mountpoint,
                         host=Pod(program))


def fails(started, cause):
    assert started.process.wait(60) == 1
    assert cause in started.tail()


def test_a_new_pod_takes_the_mountpoint_over(shared):
    old = pod(shared)
    old.wait_ready()
    with Jobs(shared.mountpoint) as jobs, \
            open(shared.at("open"), "wb", buffering=0) as f, \
            socket.create_server(("127.0.0.1", 0)) as taken:
        fcntl.flock(f, fcntl.LOCK_EX)
        f.write(b"old ")
        fails(pod(shared, options="dataset"), "give the same roles, options")
        fails(pod(shared, "--set",
                  "fuse.http=127.0.0.1:%d" % taken.getsockname()[1]),
              "cannot listen on the fuse.http address")
        jobs.advance()
        new = pod(shared, program=next_build())
        new.wait_ready()
        assert old.process.wait(60) == 0
        fails(pod(shared), "cannot take over handover state of version 2")
        f.write(b"new")
        assert is_locked(shared.at("open"))
    assert shared.fs("cat", "/open").stdout == "old new"
    os.kill(acached.descendants(new.pid)[0], signal.SIGTERM)
    assert new.process.wait(60) == 0
    assert not acached.is_mounted(shared.mountpoint)


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_takeovers_pause_jobs_for_at_most_two_seconds(shared):
    pod(shared).wait_ready()
    with Jobs(shared.mountpoint) as jobs:
        for _ in range(10):
            pod(shared).wait_ready()
            jobs.advance()
    print("longest pauses:", jobs.pause)
    assert max(jobs.pause.values()) <= 2


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("end", ["exits", "falls silent"])
@pytest.mark.failover
def test_the_old_process_resumes_if_the_new_one_is_lost(shared, end):
    """The test plays the new process, up to the point at which no process
    serves the mountpoint."""
    old = pod(shared)
    old.wait_ready()
    (role,) = os.scandir(os.path.join(shared.state, "fuse"))
    with Jobs(shared.mountpoint) as jobs, \
            socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as s:
        s.settimeout(60)
        s.connect(os.path.join(role.path, "handover"))
        s.send(b"type=takeover\0")
        assert s.recv(65536).startswith(b"type=state\0version=1\0")
        s.send(b"type=accept\0")
        assert s.recv(65536).startswith(b"type=stopped\0")
        if end == "exits":
            s.close()
        jobs.advance()
    assert old.process.poll() is None


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_worker_without_a_supervisor_is_taken_over(cluster):
    Jobs.prepare(cluster.storage)
    (worker,), (mount,) = cluster.start_writable_nodes(1, 1)
    with Jobs(mount.mountpoint):
        cluster.spawn(*worker.argv, "--takeover").wait_ready()
        assert worker.started.process.wait(60) == 0
    cluster.run("restart", worker.state)
    cluster.stop()


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_locks_outlast_the_takeover_of_a_slow_worker(cluster):
    _, (other,) = cluster.start_writable_nodes(1, 1)
    both = acached.Node(cluster, "both", None).start(
        "worker,fuse", "-o", "writable")
    (worker,) = (pid for pid in acached.descendants(both.started.pid)
                 if "--child=worker" in acached.argv_of(pid))
    with open(os.path.join(both.mountpoint, "lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        os.kill(worker, signal.SIGSTOP)
        try:
            new = cluster.spawn(*both.argv, "--takeover")
            time.sleep(8)  # twice as long as a lock lasts without renewal
            assert is_locked(os.path.join(other.mountpoint, "lock"))
        finally:
            os.kill(worker, signal.SIGCONT)
        new.wait_ready()
        assert both.started.process.wait(60) == 0
        assert is_locked(os.path.join(other.mountpoint, "lock"))
    cluster.stop()
