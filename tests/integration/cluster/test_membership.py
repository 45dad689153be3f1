"""Workers join, leave, are cloned and change their disks, unattended."""

import os
import pathlib
import random
import shutil
import subprocess

import pytest

from acached import Failed, Node, forget_pages, s3_options, wait_for

DATA = random.Random(1).randbytes(100000)


def start_master(cluster):
    master = cluster.master_node("--set", "replication.durable=1")
    os.mkdir(cluster.storage)
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/m",
               "file://" + cluster.storage)
    return master


def write(cluster, path):
    source = pathlib.Path(cluster.dir, "source")
    source.write_bytes(DATA)
    cluster.fs("copyFromLocal", source, path)


def persisted(cluster, name):
    cluster.fs("persist", "/m")
    return pathlib.Path(cluster.storage, name).read_bytes()


def stop(node):
    node.started.process.terminate()
    assert node.started.process.wait(30) == 0


def copy_of(node, name):
    copy = Node(node.cluster, name, None)
    subprocess.run(["cp", "-a", node.state, copy.state], check=True)
    return copy


def live(cluster):
    return {i for i, w in cluster.workers().items() if w["live"]}


def disk(cluster, name):
    return "--set", "worker.dirs=%s/%s=100M" % (cluster.dir, name)


def test_a_stopped_worker_is_forgotten_and_joins_again(cluster):
    start_master(cluster)
    cluster.worker_node("stays")
    leaves = cluster.worker_node("leaves",
                                 "--set", "worker.restart-grace=100ms")
    stop(leaves)
    wait_for("it is forgotten", lambda: list(cluster.workers()) == [1])
    assert cluster.report()["health"]["verdict"] == "healthy"
    leaves.restart()
    assert live(cluster) == {1, 2}


def test_clones_get_new_ids_and_a_moved_disk_keeps_its_own(cluster):
    start_master(cluster)
    original = cluster.worker_node("original")
    write(cluster, "/m/early")
    clones = [copy_of(original, name) for name in "ab"]
    write(cluster, "/m/late")
    stop(original)
    for clone in clones:
        clone.start("worker", wait=False)
    wait_for("the clones join", lambda: live(cluster) == {2, 3})
    copy_of(original, "moved").start("worker")
    stop(clones[0])
    clones[0].restart()
    assert live(cluster) == {1, 2, 3}
    assert persisted(cluster, "early") == persisted(cluster, "late") == DATA


@pytest.mark.parametrize("new_leader", [
    False, pytest.param(True, marks=pytest.mark.long)])
@pytest.mark.timeout(200)
def test_a_clone_leaves_the_id_to_a_restarting_original(cluster, new_leader):
    master = start_master(cluster)
    original = cluster.worker_node("original", *disk(cluster, "old"))
    write(cluster, "/m/f")
    stop(original)
    if new_leader:
        master.kill()
        master.start("master", "--set", "master.listen=" + cluster.master)
    clone = copy_of(original, "clone")
    pathlib.Path(clone.state, "worker/dirs").write_text("")  # another host
    clone.start("worker")
    wait_for("the clone has its own ID", lambda: live(cluster) == {2})
    original.restart()
    assert live(cluster) == {1, 2}
    assert persisted(cluster, "f") == DATA
    assert "no worker has its bytes" not in cluster.log_text()


@pytest.mark.parametrize("takeover", [False, True])
def test_a_dropped_directory_is_kept_until_it_is_persisted(cluster, takeover):
    start_master(cluster)
    worker = Node(cluster, "w", None)
    worker.start("worker", "--takeover", *disk(cluster, "old"))
    mountpoint = cluster.fuse_node("f", "-o", "writable")
    write(cluster, "/m/closed")
    with open(mountpoint.at("m/open"), "wb", buffering=0) as f:
        f.write(DATA)
        os.fsync(f.fileno())
        if not takeover:
            worker.kill()
        worker.start("worker", "--takeover", *disk(cluster, "new"))
        f.write(DATA)
    assert "old is no longer in worker.dirs" in worker.started.tail()
    assert persisted(cluster, "closed") == DATA
    assert persisted(cluster, "open") == 2 * DATA
    write(cluster, "/m/new")
    wait_for("it drains", lambda: not any(
        pathlib.Path(cluster.dir).glob("old/drafts-*/*")))
    stop(worker)
    shutil.rmtree(cluster.dir + "/old")
    assert "/old" not in worker.restart().started.tail()
    assert persisted(cluster, "new") == DATA


class Hiding:
    """Runs a node with an empty file system over a directory."""

    def __init__(self, path):
        self.path = path

    def argv(self, argv):
        return ["unshare", "--mount", "sh", "-c",
                'mount -t tmpfs none "$0" && exec "$@"', self.path, *argv]


@pytest.mark.root
def test_a_missing_disk_refuses_a_takeover_but_not_a_start(cluster):
    start_master(cluster)
    argv = "worker", "--takeover", *disk(cluster, "disk")
    worker = Node(cluster, "w", None).start(*argv)
    write(cluster, "/m/f")
    blind = Node(cluster, "blind", Hiding(cluster.dir + "/disk"))
    blind.state = worker.state
    with pytest.raises(Failed, match="disk has unpersisted data"):
        blind.start(*argv)
    assert cluster.fs("cat", "/m/f", text=False).stdout == DATA
    stop(worker)
    assert "is now missing or empty" in blind.restart().started.tail()
    wait_for("the loss", lambda: "a file is lost" in cluster.log_text())
    stop(blind)
    worker.restart()
    wait_for("the file", lambda: cluster.fs_json("stat", "/m/f")["holders"])
    assert persisted(cluster, "f") == DATA


@pytest.mark.parametrize("holders", [1, 2])
def test_stopping_workers_hand_files_to_a_peer(cluster, bucket, holders):
    cluster.master_node("--set", "replication.durable=%d" % holders)
    leaving = [cluster.worker_node("w%d" % i) for i in range(holders)]
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    write(cluster, "/m/f")
    cluster.worker_node("peer")
    for worker in leaving:
        worker.started.process.terminate()
    assert not any(w.started.process.wait(40) for w in leaving)
    assert "stopping with unpersisted data" not in cluster.log_text()
    assert cluster.fs("cat", "/m/f", text=False).stdout == DATA


def test_a_held_file_goes_to_a_peer_and_stays_held(cluster, bucket):
    def stored():
        listed = bucket.s3.list_objects_v2(Bucket=bucket.name)
        return [o["Key"] for o in listed.get("Contents", [])]

    cluster.master_node("--set", "replication.durable=1")
    first = cluster.worker_node("first", "--set", "worker.stop-timeout=0",
                                "--set", "worker.restart-grace=0")
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    write(cluster, "/m/shard")
    second = cluster.worker_node("second", "--set", "host.name=second")
    job = cluster.fuse_node("f", "-o", "writable", "--set", "host.name=second")
    pathlib.Path(job.at("m/latest")).write_text("shard")
    assert cluster.fs_json("stat", "/m/latest")["holders"] == [2]
    stop(first)
    bucket.proxy.clear()
    peer = cluster.worker_node("peer")
    stop(second)
    stop(peer)  # The last worker has nothing to wait for.
    assert not stored()
    for worker in peer, first:
        worker.restart()
    wait_for("both are stored", lambda: stored() == ["latest", "shard"], 60, .1)


def test_a_running_reader_moves_files_to_a_new_worker(cluster, bucket):
    names = ["f%d" % i for i in range(40)]
    for name in names:
        bucket.s3.put_object(Bucket=bucket.name, Key=name, Body=DATA)
    cluster.master_node()
    for name in "ab":
        cluster.worker_node(name)
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint,
                     "--option", "acached.preload=false")
    job = cluster.fuse_node("job", "--set", "host.name=job")

    def epoch():
        forget_pages(job.at("m"), names)
        for name in names:
            assert pathlib.Path(job.at("m", name)).read_bytes() == DATA

    def files():
        return [w["numbers"]["files"] for w in cluster.workers().values()]

    epoch()
    wait_for("all is cached", lambda: sum(files()) >= len(names))
    bucket.proxy.inject({"fault": "status", "kind": "get", "status": 403})
    cluster.worker_node("new")
    wait_for("all know it", lambda: cluster.log_text().count(" live=3") >= 3)
    for _ in range(2):  # Endless rereading would spread the files anyway.
        epoch()
    wait_for("it has its share", lambda: files()[2] >= 4)
