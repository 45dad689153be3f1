"""Pods vanish without a RST and return with other addresses, under jobs that
must see no error and pause for at most 10 s."""

import json
import os
import time

import pytest

import acached
import hosts as virtual_hosts
from containers import Service, Site, probe
from handover import Jobs

pytestmark = [pytest.mark.long, pytest.mark.failover, pytest.mark.timeout(400)]


class Pods(Site):
    """Three masters, a worker, a mountpoint and the masters' service, each on
    its own host."""

    def __init__(self, cluster, hosts):
        self.service = Service(hosts[5], 7000)
        super().__init__(cluster, hosts, 3, self.service.address)
        self.update_service()
        self.start_masters()
        Jobs.prepare(cluster.storage)
        self.run("fs", "mount", "/stored", "file://" + cluster.storage)
        self.cache = self.worker(hosts[3], self.volume("w")).wait("ready")
        self.mount = cluster.fuse_node("f", "-o", "writable", host=hosts[4])
        Jobs.prepare(self.mount.mountpoint)

    def update_service(self):
        self.service.set_endpoints(m.host.address for m in self.masters)

    def leader(self):
        listed = json.loads(self.run("admin", "quorum", "--json").stdout)
        (address,) = (m["address"] for m in listed["masters"]
                      if m["role"] == "leader")
        (leader,) = (m for m in self.masters
                     if address == m.host.name + ":7000")
        return leader


@pytest.fixture
def pods(cluster, make_hosts):
    if why := virtual_hosts.names_missing():
        pytest.skip(why)
    return Pods(cluster, make_hosts(6))


def assert_short_pauses(jobs):
    print("longest pauses:", jobs.pause)
    assert max(jobs.pause.values()) <= 10


@pytest.mark.parametrize("dns", ["stale", "no record", "other pods", "current"])
def test_all_masters_return_with_new_addresses(pods, dns):
    hosts = pods.hosts
    with Jobs(pods.mount.mountpoint) as jobs:
        for _ in range(3):
            for master in pods.masters:
                master.vanish()
            if dns == "no record":
                hosts.names.set({})
            elif dns == "other pods":
                hosts.names.set({"node1": hosts[1].address,
                                 "node2": hosts[0].address,
                                 "node3": hosts[3].address})
            elif dns == "current":
                hosts.publish_names()
            for master in pods.masters:
                master.start()
            time.sleep(2)  # The service lags behind its pods.
            if dns != "current":
                pods.update_service()
            jobs.advance()
            for master in pods.masters:
                master.wait("ready")
            hosts.publish_names()
    assert_short_pauses(jobs)


@pytest.mark.parametrize("end", ["terminates", "vanishes"])
def test_the_leader_returns_with_a_new_address(pods, end):
    with Jobs(pods.mount.mountpoint) as jobs:
        for _ in range(3):
            leader = pods.leader()
            if end == "terminates":
                leader.terminate()
                assert leader.exit_status() == 0
                leader.start().wait("ready")
            leader.vanish()
            jobs.advance()
            leader.start().wait("ready")
            pods.update_service()
            jobs.advance()
    assert_short_pauses(jobs)


def test_a_worker_returns_with_a_new_address_and_its_cache(pods):
    pods.run("fs", "load", "/stored")
    with Jobs(pods.mount.mountpoint) as jobs:
        for _ in range(3):
            pods.cache.vanish()
            pods.cache.start()
            jobs.advance()
    assert_short_pauses(jobs)
    open(pods.cluster.storage + "/data", "w").close()
    with open(pods.mount.at("stored", "data"), "rb") as f:
        assert f.read() == Jobs.DATA


def test_a_master_is_ready_only_with_a_leader_and_its_log(pods):
    leader = pods.leader()
    late, other = (m for m in pods.masters if m is not leader)
    late.kill()
    other.kill()
    leader.wait("unready")
    other.start().wait("ready")
    leader.wait("ready")
    with open(pods.mount.at("many"), "w") as f:
        for _ in range(600):
            f.write("x")
            f.flush()
            os.fsync(f.fileno())
    for master in leader, other:
        master.host.limit("200kbit")
    late.start()
    states = []

    def is_ready():
        states.append(probe(late.http, "readyz"))
        return states[-1] == (200, "ready")

    acached.wait_for("it has caught up", is_ready, 120)
    listed = json.loads(pods.run("admin", "quorum", "--json").stdout)
    assert max(m.get("behind") or 0 for m in listed["masters"]) <= 64
    assert {(503, "starting"), (503, "unready")} & set(states)
