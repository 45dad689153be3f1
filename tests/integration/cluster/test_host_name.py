"""host.name decides which processes share a host, whatever `hostname` says."""

import os

import acached
import fuse_counters
import joined

LONGEST = ".".join(["n" * 63] * 3 + ["x" * 61])
PASSED = 'acached_opens_total{mode="local"}'


def test_it_decides_locality_and_names_the_host(cluster, make_hosts):
    hosts = make_hosts(2)
    os.makedirs(cluster.storage)
    with open(cluster.storage + "/f", "wb") as f:
        f.write(b"x" * 1000)
    cluster.master_node("--ufs", "file://" + cluster.storage,
                        listen=hosts.gateway + ":0")
    named = "--set=host.name=" + LONGEST
    worker = cluster.worker_node("w", named, host=hosts[0])
    cluster.wait_workers(1)
    assert [w["host"] for w in cluster.workers().values()] == [LONGEST]
    cluster.fs("load", "--local", "/f",
               env=cluster.env(ACACHED_HOST_NAME=LONGEST))

    def passed_to(node):
        before = worker.metrics()[PASSED]
        with open(node.at("f"), "rb") as f:
            assert f.read() == b"x" * 1000
        return worker.metrics()[PASSED] - before

    other = cluster.fuse_node("other", "--set=host.name=" + LONGEST[:-1],
                              host=hosts[0])
    assert not passed_to(other)
    same = cluster.fuse_node("same", named, host=hosts[1])
    acached.wait_for("a short-circuit read", lambda: passed_to(same))


def test_an_identity_names_its_host_after_a_long_path(cluster):
    cluster.master_node()
    joined.mountpoint(cluster, "d" * 150, joined.token(cluster, "client"),
                      "--set=host.name=gpu-17.example.org")
    assert "d/mnt on gpu-17.example.org" in cluster.admin(
        "identity list", "--json").stdout


def test_a_mountpoint_keeps_its_lease_session_in_another_container(
        cluster, make_hosts):
    hosts = make_hosts(2)
    os.makedirs(cluster.storage)
    cluster.master_node("--ufs", "file://" + cluster.storage,
                        listen=hosts.gateway + ":0")
    node = cluster.fuse_node("f", "--set=host.name=n", "--set=fuse.http=",
                             host=hosts[0])
    os.listdir(node.mountpoint)
    fuse_counters.wait_sessions(cluster, 1)
    node.kill()
    acached.clear_mounts(node.mountpoint)
    node.host = hosts[1]
    node.restart()
    os.listdir(node.mountpoint)
    assert cluster.report()["numbers"]["lease_sessions"] <= 1
