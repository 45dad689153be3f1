"""A worker is not handed over while it spills a file, since the upload would
not survive that."""

import os
import random

import pytest

import acached

DATA = random.Random(3).randbytes(36 << 20)
REFUSAL = "larger than the cache"


def start(cluster, *more):
    os.makedirs(cluster.storage)
    cluster.master_node("--set", "block.size=4M")
    worker = cluster.worker_node("w", "--set", "worker.capacity=16M", *more)
    cluster.fs("mount", "--writable", "--write-type", "through", "/",
               "file://" + cluster.storage)
    return worker, cluster.fuse_node("f", "-o", "writable")


def stored(cluster):
    with open(os.path.join(cluster.storage, "f"), "rb") as f:
        return f.read()


def test_a_restart_is_refused_during_a_spill(cluster):
    worker, mount = start(cluster)

    def restart():
        return cluster.run("restart", worker.state, check=False)

    with open(mount.at("f"), "wb", buffering=0) as f:
        f.write(DATA)
        refused = restart()
        f.write(DATA)
    assert stored(cluster) == DATA * 2
    assert refused.returncode == 1 and REFUSAL in refused.stderr
    acached.wait_for("a restart", lambda: restart().returncode == 0, 60)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_takeover_waits_for_a_spill(cluster):
    """As in a `helm upgrade`, which also replaces the fuse process."""
    worker, mount = start(cluster, "--takeover", "--stay")
    with open(mount.at("f"), "wb", buffering=0) as f:
        f.write(DATA)
        new = cluster.spawn(*worker.argv)
        acached.wait_for("the new worker waits",
                         lambda: REFUSAL in new.tail(), 60)
        cluster.run("restart", mount.state)
        f.write(DATA)
    assert stored(cluster) == DATA * 2
    new.wait_ready()
    assert "handover failed" not in worker.started.tail()


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_killed_worker_leaves_no_refusal_behind(cluster):
    worker, mount = start(cluster)
    fd = os.open(mount.at("f"), os.O_WRONLY | os.O_CREAT)
    os.write(fd, DATA)
    assert REFUSAL in cluster.run("restart", worker.state, check=False).stderr
    worker.kill()
    worker.restart()
    cluster.run("restart", worker.state)
    with pytest.raises(OSError):
        os.close(fd)
