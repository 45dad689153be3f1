"""With worker.stop-evacuate, a stopping worker leaves nothing behind that only
it has, and writers go on without it."""

import contextlib
import os
import random
import shutil
import signal
import time

import pytest

import acached
from containers import wait_state
from handover import Jobs

EVACUATE = ("--set", "worker.stop-evacuate=on",
            "--set", "worker.stop-timeout=2m")
# More than a writer keeps in its memory, so that only the worker has it.
LARGE = random.Random(2).randbytes(12 << 20)


def read(path):
    with open(path, "rb") as f:
        return f.read()


def put(path, data):
    with open(path, "wb") as f:
        f.write(data)


def stop_for_good(worker):
    worker.started.process.terminate()
    assert worker.started.process.wait(200) == 0
    assert "worker is stopping w" not in worker.started.tail()
    shutil.rmtree(worker.state)


@pytest.fixture
def worker(cluster):
    """The only worker so far.  The namespace has no storage."""
    cluster.master_node()
    return cluster.worker_node("w", *EVACUATE)


@pytest.fixture
def mount(cluster, worker):
    return cluster.fuse_node("f", "-o", "writable")


def test_files_and_open_writers_move_to_another_worker(cluster, worker, mount):
    Jobs.prepare(mount.mountpoint)
    put(mount.at("closed"), LARGE)
    with open(mount.at("large"), "wb", buffering=0) as large, \
            open(mount.at("synced"), "wb", buffering=0) as synced, \
            Jobs(mount.mountpoint):
        large.write(LARGE)
        synced.write(LARGE)
        os.fsync(synced.fileno())
        synced.write(b"more")
        cluster.worker_node("other")
        stop_for_good(worker)
        large.write(b"end")
        synced.write(b"end")
    assert cluster.fs("cat", "/large", text=False).stdout == LARGE + b"end"
    assert cluster.fs("cat", "/synced", text=False).stdout == LARGE + b"moreend"
    assert cluster.fs("cat", "/closed", text=False).stdout == LARGE


@pytest.mark.long
@pytest.mark.timeout(300)
def test_an_idle_writer_moves_too(cluster, worker, mount):
    put(mount.at("f"), LARGE)
    with open(mount.at("f"), "r+b", buffering=0) as f:
        f.write(LARGE[::-1])
        cluster.worker_node("other")
        worker.started.process.terminate()
        wait_state(worker.ready["worker.http"], "draining")
        assert worker.started.process.wait(60) == 0
        shutil.rmtree(worker.state)
    assert cluster.fs("cat", "/f", text=False).stdout == LARGE[::-1]


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("victim", ["source", "target"])
@pytest.mark.failover
def test_a_worker_is_killed_during_a_move(cluster, worker, mount, victim):
    """The copy cannot finish, because its target is suspended."""
    with open(mount.at("f"), "wb", buffering=0) as f:
        f.write(LARGE)
        target = cluster.worker_node("other")
        with open(mount.at("idle"), "wb", buffering=0) as idle:
            idle.write(LARGE)
            os.fsync(idle.fileno())
            target.signal(signal.SIGSTOP)
            worker.started.process.terminate()
            wait_state(worker.ready["worker.http"], "draining")
            f.write(LARGE)
            killed = worker if victim == "source" else target
            killed.kill()
            killed.restart()
            target.signal(signal.SIGCONT)
            if victim == "target":
                assert worker.started.process.wait(100) == 0
                shutil.rmtree(worker.state)
            idle.write(b"end")
        f.write(b"end")
    assert cluster.fs("cat", "/f", text=False).stdout == LARGE * 2 + b"end"
    assert cluster.fs("cat", "/idle", text=False).stdout == LARGE + b"end"


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("when", ["before", "during", "after"])
def test_the_fuse_process_restarts_around_a_move(cluster, worker, mount, when):
    def restart_if(now):
        if when == now:
            cluster.run("restart", mount.state)

    with open(mount.at("large"), "wb", buffering=0) as large, \
            open(mount.at("synced"), "wb", buffering=0) as synced:
        large.write(LARGE)
        synced.write(LARGE)
        os.fsync(synced.fileno())
        synced.write(LARGE)
        target = cluster.worker_node("other")
        restart_if("before")
        if when == "during":
            target.signal(signal.SIGSTOP)
        worker.started.process.terminate()
        wait_state(worker.ready["worker.http"], "draining")
        large.write(LARGE)
        restart_if("during")
        target.signal(signal.SIGCONT)
        assert worker.started.process.wait(60) == 0
        shutil.rmtree(worker.state)
        restart_if("after")
        large.write(b"end")
        synced.write(b"end")
    for name in "/large", "/synced":
        assert cluster.fs("cat", name, text=False).stdout == LARGE * 2 + b"end"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_moved_file_is_merged_after_a_restart(cluster, worker, mount):
    put(mount.at("f"), LARGE * 2)
    rival = cluster.fuse_node("rival", "-o", "writable")
    with open(mount.at("f"), "r+b", buffering=0) as f:
        f.write(LARGE[::-1])
        cluster.worker_node("other")
        stop_for_good(worker)
        cluster.run("restart", mount.state)
        with open(rival.at("f"), "ab") as g:
            g.write(b"end")
    assert cluster.fs("cat", "/f", text=False).stdout == \
        LARGE[::-1] + LARGE + b"end"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_the_last_worker_waits_for_a_spill(cluster):
    os.makedirs(cluster.storage)
    cluster.master_node("--set", "block.size=4M")
    worker = cluster.worker_node("w", *EVACUATE, "--set", "worker.capacity=16M")
    cluster.fs("mount", "--writable", "--write-type", "through", "/",
               "file://" + cluster.storage)
    mount = cluster.fuse_node("f", "-o", "writable")
    with open(mount.at("f"), "wb", buffering=0) as f:
        f.write(LARGE * 3)
        worker.started.process.terminate()
        wait_state(worker.ready["worker.http"], "draining")
        f.write(LARGE * 3)
    assert worker.started.process.wait(60) == 0
    assert read(os.path.join(cluster.storage, "f")) == LARGE * 6


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("storage", ["works", "stalls", "fails"])
@pytest.mark.parametrize("durable", [1, 2])
@pytest.mark.failover
def test_workers_are_replaced_under_writers(cluster, bucket, storage, durable):
    """The mountpoint has a token, as in a pod."""
    cluster.master_node("--set", "replication.durable=%d" % durable)
    workers = [cluster.worker_node("w%d" % i, *EVACUATE)
               for i in range(durable)]
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint, "--writable")
    token = os.path.join(cluster.dir, "token")
    acached.write_key(token, cluster.admin(
        "token create", "--role", "client", "--path", "/m").stdout)
    mount = cluster.fuse_node("f", "-o", "writable", "--token-file", token)
    Jobs.prepare(mount.at("m"))
    os.listdir(mount.at("m"))
    if storage != "works":
        bucket.proxy.inject({"fault": "stall" if storage == "stalls" else
                             "status", "kind": "put"})
    with Jobs(mount.at("m")) as jobs, \
            open(mount.at("m", "large"), "wb", buffering=0) as large:
        for i in range(4):
            large.write(LARGE)
            workers.append(cluster.worker_node("new%d" % i, *EVACUATE))
            began = time.monotonic()
            stop_for_good(workers.pop(0))
            print("stopped in %.1f s" % (time.monotonic() - began))
            jobs.advance()
    print("longest pauses:", jobs.pause)
    assert max(jobs.pause.values()) <= 10
    bucket.proxy.clear()
    cluster.fs("persist", "/m", seconds=200)
    for worker in workers:
        stop_for_good(worker)
    cluster.worker_node("empty")
    assert cluster.fs("cat", "/m/large", text=False).stdout == LARGE * 4


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.failover
def test_busy_writers_do_not_keep_the_last_workers_from_ending(cluster, count):
    Jobs.prepare(cluster.storage)
    cluster.master_node()
    workers = [cluster.worker_node("w%d" % i, *EVACUATE) for i in range(count)]
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    mount = cluster.fuse_node("f", "-o", "writable")
    with contextlib.ExitStack() as stack:
        jobs = [stack.enter_context(Jobs(mount.mountpoint, tag))
                for tag in "ab"]
        large = stack.enter_context(open(mount.at("large"), "wb", buffering=0))
        for i in range(3):
            large.write(LARGE)
            put(mount.at("closed%d" % i), LARGE)
            began = time.monotonic()
            for worker in workers:
                worker.started.process.terminate()
            assert not any(w.started.process.wait(15) for w in workers)
            print("stopped in %.1f s" % (time.monotonic() - began))
            assert read(os.path.join(cluster.storage, "closed%d" % i)) == LARGE
            for worker in workers:
                worker.restart()
            jobs[0].advance()
    print("longest pauses:", [j.pause for j in jobs])
    assert max(max(j.pause.values()) for j in jobs) <= 10
    assert cluster.fs("cat", "/large", text=False).stdout == LARGE * 3
