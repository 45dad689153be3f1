"""By default, a standing cluster refreshes the directories in use."""

import os
import time

import pytest

from acached import wait_for
from fileio import get, put
from test_shared_names import FEW, Nodes, asked_leader

pytestmark = pytest.mark.auto_sync

INTERVAL = 60


def number(cluster, name):
    return cluster.admin_json("report")["numbers"][name]


def test_the_default_can_be_turned_off_and_on(cluster):
    cluster.master_node()
    os.makedirs(cluster.storage, exist_ok=True)
    cluster.fs("mount", "/d", "file://" + cluster.storage)
    assert "sync" not in cluster.fs("mount").stdout.replace(cluster.storage, "")
    assert number(cluster, "sync_mounts") == 1
    cluster.fs("updateMount", "/d", "--option", "acached.sync.interval=never")
    assert number(cluster, "sync_mounts") == 0
    cluster.fs("updateMount", "/d", "--unset", "acached.sync.interval")
    assert number(cluster, "sync_mounts") == 1


def test_storages_that_never_change_are_not_refreshed(cluster, hub):
    hub.push("models/o/n", {"weights": b"123"})
    cluster.master_node()
    cluster.fs("mount", "/hub", "hf://o/n")
    assert number(cluster, "sync_mounts") == 0


@pytest.mark.full
@pytest.mark.timeout(240)
def test_idle_mounts_send_nothing_and_are_fresh_at_their_next_use(cluster):
    cluster.master_node()
    cluster.worker_node("worker")
    users = {"closed": cluster.fuse_node("closed"),
             "open": cluster.fuse_node("open"),
             "dataset": cluster.fuse_node("dataset", "-o", "dataset")}
    for kind in users:
        os.makedirs(f"{cluster.storage}/{kind}/d")
        for name in "file", "held":
            put(f"{cluster.storage}/{kind}/d/{name}", b"old")
        cluster.fs("mount", "/" + kind, f"file://{cluster.storage}/{kind}")
    for kind, user in users.items():
        assert sorted(os.listdir(user.at(kind + "/d"))) == ["file", "held"]
        assert os.stat(user.at(kind + "/d/file")).st_size == 3
    with open(users["open"].at("open/d/held"), "rb"):
        for kind in users:
            put(f"{cluster.storage}/{kind}/d/file", b"newer")
        time.sleep(INTERVAL + 5)  # The passing of time is the input.
        assert os.stat(users["dataset"].at("dataset/d/held")).st_size == 3
        assert number(cluster, "sync_requests") == 0
        for kind in "closed", "open":
            assert os.stat(users[kind].at(kind + "/d/file")).st_size == 5


@pytest.mark.full
@pytest.mark.timeout(240)
def test_names_that_were_cached_before_the_option_are_refreshed(cluster):
    cluster.master_node()
    os.makedirs(cluster.storage + "/d")
    put(cluster.storage + "/d/file", b"old")
    cluster.fs("mount", "/m", "file://" + cluster.storage, "--option",
               "acached.sync.interval=never")
    path = cluster.fuse_node("fuse").at("m/d/file")
    assert os.stat(path).st_mode & 0o044
    cluster.fs("updateMount", "/m", "--option", "acached.sync.interval=auto")
    os.chmod(cluster.storage + "/d/file", 0o600)
    wait_for("the new mode", lambda: not os.stat(path).st_mode & 0o044,
             INTERVAL + 10, every=0.5)


@pytest.mark.full
@pytest.mark.timeout(240)
def test_workers_serve_names_that_are_refreshed(cluster):
    nodes = Nodes(cluster, 1, FEW)
    nodes.mount_files()
    reader = nodes.without_leader(lambda r: os.stat(r.at("ro/a/f00")))
    put(nodes.stored("a/f00"), b"replaced")
    wait_for("the new size",
             lambda: os.stat(reader.at("ro/a/f00")).st_size == 8,
             INTERVAL + 30, every=0.5)
    assert get(reader.at("ro/a/f00")) == b"replaced"
    before = asked_leader(reader)
    assert get(reader.at("ro/a/f01")) == b"first"
    assert asked_leader(reader) == before or nodes.leases_expired()


@pytest.mark.full
@pytest.mark.timeout(240)
def test_a_refresh_keeps_what_only_the_cluster_has(cluster, bucket):
    bucket.put("d/file", b"old")
    cluster.master_node()
    cluster.worker_node("worker")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, "--writable")
    top = cluster.fuse_node("writer", "-o", "writable").at("s3/d")
    cached = cluster.fuse_node("cacher", "-o", "writable,write_type=must_cache")
    os.mkdir(top + "/empty")
    os.symlink("file", top + "/link")
    put(top + "/mine", b"mine")
    os.chmod(top + "/mine", 0o600)
    put(cached.at("s3/d/cached"), b"cached")
    names = sorted(os.listdir(top))
    bucket.put("d/new", b"new")
    wait_for("the new name", lambda: [os.listdir(top + "/empty")] and
             "new" in os.listdir(top), INTERVAL + 30, every=0.5)
    assert sorted(os.listdir(top)) == sorted([*names, "new"])
    assert os.stat(top + "/mine").st_mode & 0o777 == 0o600
    assert get(top + "/cached") == b"cached"
