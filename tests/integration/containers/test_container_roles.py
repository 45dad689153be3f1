"""Masters and workers as process 1 of restricted containers: their probes, and
takeovers between pods."""

import os
import re
import signal
import subprocess
import types

import pytest

import acached
import cgroup
import containers
from containers import Site, probe
from handover import Jobs


@pytest.fixture
def site(cluster, make_hosts):
    return Site(cluster, make_hosts(3))


def start_jobs(site):
    """Returns jobs on a mountpoint, which write outside any mount."""
    mount = site.cluster.fuse_node("f", "-o", "writable")
    Jobs.prepare(mount.mountpoint)
    return Jobs(mount.mountpoint)


def test_restricted_containers_start_and_take_over_from_each_other(site):
    (master,) = site.start_masters().masters
    volume = site.volume("worker")
    old = site.worker(site.hosts[1], volume).wait("ready")
    with start_jobs(site) as jobs:
        new = site.worker(site.hosts[2], volume).wait("ready")
        old.wait("unready")
        jobs.advance()
        new.kill()
        old.wait("ready")
        jobs.advance()
        new.start().wait("ready")
        old.wait("unready").terminate()
        assert old.exit_status() == 0
        master.kill()
        containers.apply_fs_group(master.volume)
        master.start().wait("ready")
    for container in new, master:
        container.terminate()
        assert container.exit_status() == 0
        assert not re.search("warning: .*(key|ermission|ead-only)",
                             container.started.tail())


def test_process_1_reaps_orphans(site):
    (master,) = site.start_masters().masters
    before = set(acached.descendants(master.pid()))
    subprocess.run(["nsenter", "--pid", "--target", str(master.pid()),
                    "sh", "-c", "sleep 0.1 &"], check=True)
    acached.wait_for("the orphan is gone", lambda:
                     set(acached.descendants(master.pid())) <= before)


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_a_worker_is_live_but_not_ready_without_a_master(site):
    worker = site.worker(site.hosts[1], site.volume("worker"))
    worker.wait("starting").wait("unready")
    (master,) = site.start_masters().masters
    worker.wait("ready")
    master.kill()
    acached.wait_for("the worker has noticed", lambda:
                     "no master is reachable" in worker.started.tail())
    worker.wait("ready")


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_a_new_pod_waits_for_one_that_drains(site):
    """As after `kubectl delete --force`."""
    site.start_masters()
    volume = site.volume("worker")
    old = site.worker(site.hosts[1], volume).wait("ready")
    (role,) = acached.descendants(old.pid())
    os.kill(role, signal.SIGSTOP)
    old.terminate()
    acached.wait_for("it stops", lambda: "shutting down" in old.started.tail())
    new = site.worker(site.hosts[2], volume).wait("unready")
    os.kill(role, signal.SIGCONT)
    assert old.exit_status() == 0
    new.wait("ready")


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_takeover_may_need_the_same_http_address(site):
    site.start_masters()
    volume = site.volume("worker")
    old = site.worker(site.hosts[1], volume).wait("ready")
    new = site.worker(site.hosts[1], volume)
    new.started.wait_ready()
    new.kill()
    old.wait("ready")


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_probes_are_answered_while_the_state_loads(site):
    """The worker blocks in reading a file of its state, which is a pipe."""
    site.start_masters()
    volume = site.volume("worker")
    os.mkdir(os.path.join(volume, "worker"))
    os.chown(os.path.join(volume, "worker"), containers.UID, containers.GID)
    pipe = os.path.join(volume, "worker", "uuid")
    os.mkfifo(pipe, 0o644)
    worker = site.worker(site.hosts[1], volume).wait("starting")
    assert probe(worker.http, "healthz")[0] == 503
    acached.wait_for("a slow start", lambda:
                     "slow to start" in worker.started.tail(), 60)
    worker.wait("starting")
    with open(pipe, "wb") as f:
        f.write(os.urandom(16))
    worker.wait("ready")


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_a_stuck_loop_fails_the_liveness_probe(site):
    """The worker blocks in writing its stop status, which is a pipe."""
    site.start_masters()
    volume = site.volume("worker")
    worker = site.worker(site.hosts[1], volume).wait("ready")
    pipe = os.path.join(volume, "worker", "stop-status.new")
    os.mkfifo(pipe)
    os.chmod(pipe, 0o666)
    worker.terminate()
    acached.wait_for("the probe fails", lambda:
                     probe(worker.http, "livez") == (503, "stuck"), 50, 0.5)


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("namespace", [[], ["unshare", "--cgroup"]])
def test_the_buffers_follow_the_memory_limit(cluster, namespace):
    try:
        group = cgroup.MemoryGroup(512 << 20)
    except cgroup.Unavailable as e:
        pytest.skip("cannot create a memory cgroup: %s" % e)
    pod = types.SimpleNamespace(
        address="127.0.0.1", argv=lambda argv: group.argv([*namespace, *argv]))
    try:
        cluster.master_node()
        worker = cluster.worker_node("w", host=pod)
        assert worker.metrics()["acached_buffer_limit_bytes"] == 112 << 20
    finally:
        cluster.destroy()
        group.remove()


@pytest.mark.parametrize("argv", [
    ("--role=worker", "--stay"), ("--role=master", "--takeover", "--stay")])
def test_stay_is_only_for_a_worker_that_takes_over(cluster, argv):
    p = cluster.run(*argv, "--state", cluster.state, check=False)
    assert p.returncode == 2 and "--stay requires" in p.stderr
