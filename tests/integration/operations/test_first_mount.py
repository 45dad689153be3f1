"""No client sees the namespace before --ufs is mounted."""

import concurrent.futures
import os
import socket

import acached
import library
import pytest
import quorum
import webhdfs
from rgw import free_ports

STALL = {"fault": "stall", "kind": "any"}


@pytest.fixture
def ufs(bucket):
    bucket.put("sample", b"x")
    return ["--ufs", "s3://" + bucket.name,
            *acached.s3_options(bucket.proxy.endpoint)]


def delays_calls(master):
    return "delaying requests" in master.started.tail(1 << 20)


@pytest.mark.parametrize("way", ["mountpoint", "library", "gateway"])
def test_an_early_listing_waits_for_the_storage(cluster, bucket, ufs, way,
                                                monkeypatch):
    masters = quorum.Masters(cluster, 1)
    monkeypatch.setenv("ACACHED_CLUSTER_KEY_FILE", cluster.key)
    web = "127.0.0.1:%d" % free_ports(1)[0]
    bucket.proxy.inject(STALL)
    master = masters.start(quorum.NAMES[0], *ufs, "--set",
                           "api.webhdfs=" + web, wait=False)
    acached.wait_for("the mount has begun", bucket.proxy.held)

    def names():
        if way == "mountpoint":
            return os.listdir(node.mountpoint)
        if way == "gateway":
            return webhdfs.WebHdfs(web).names("/")
        client = library.Library(library.beside(cluster.program),
                                 masters=cluster.master)
        try:
            return list(client.list("/"))
        finally:
            client.disconnect()

    if way == "mountpoint":
        node = cluster.fuse_node("early")
    if way == "gateway":
        cluster.run("admin", "user", "add", "hdfs", "--uid", "0", "--master",
                    cluster.master)
        acached.wait_for("the gateway listens", lambda: listens(web))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        listing = pool.submit(names)
        acached.wait_for("the listing waits or has ended",
                         lambda: listing.done() or delays_calls(master))
        bucket.proxy.clear()
        assert listing.result() == ["sample"]


def listens(address):
    host, port = address.split(":")
    with socket.socket() as s:
        return s.connect_ex((host, int(port))) == 0


def test_other_masters_join_after_the_mount(cluster, bucket, ufs):
    masters = quorum.Masters(cluster)
    first, *others = masters.nodes
    bucket.proxy.inject(STALL)
    masters.start(first, *ufs, wait=False)
    acached.wait_for("the mount has begun", bucket.proxy.held)
    for name in others:
        masters.start(name, "--join", masters[first].address, wait=False)
    acached.wait_for("they wait", lambda: delays_calls(masters[first]))
    assert list(masters.quorum()) == [first]
    bucket.proxy.clear()
    masters.wait_voters(3)
    assert "sample" in masters.run("fs", "ls", "/").stdout


def test_a_restart_does_not_wait_for_a_storage_that_hangs(cluster, bucket, ufs):
    master = cluster.master_node(*ufs)
    cluster.fs("ls", "/")
    master.kill()
    bucket.proxy.inject(STALL)
    master.restart(wait=False)
    acached.wait_for("the storage is asked", bucket.proxy.held)
    assert "sample" in cluster.fs("ls", "/").stdout
    assert not delays_calls(master)


def test_a_crash_after_an_unmount_causes_no_wait(cluster, ufs):
    cluster.master_node(*ufs)
    cluster.fs("unmount", "/")
    cluster.wait_restarted("master", cluster.kill("master"))
    acached.wait_for("the master serves", lambda: cluster.fs(
        "ls", "/", check=False).returncode == 0)
