"""Masters are known by name and identified by id, so they may return with other
IP addresses, and a new host may take over the name of an old one."""

import json
import os
import shutil

import pytest

import acached
import hosts as virtual_hosts
import released
import released_quorum
from quorum import Masters

PORT = 7000


class NamedMasters(Masters):
    """Masters on the hosts node1, node2 and node3, configured by name."""

    def __init__(self, cluster, hosts):
        super().__init__(cluster, hosts=hosts)
        self.hosts = hosts
        self.configure(lambda host: host.name)

    def configure(self, name_of):
        for node in self.nodes.values():
            node.address = "%s:%d" % (name_of(node.host), PORT)
        self.cluster.master = ",".join(n.address for n in self.nodes.values())

    def members(self):
        p = self.run("admin", "quorum", "--json")
        return {m["address"]: m["id"] for m in json.loads(p.stdout)["masters"]}

    def wait_recorded(self):
        """Waits until each master has saved the addresses of the others."""
        def recorded(node):
            try:
                with open(os.path.join(node.state, "master", "members")) as f:
                    words = f.read().split()
            except FileNotFoundError:
                return False
            return all(other.address in words
                       for other in self.nodes.values() if other is not node)
        acached.wait_for("the addresses are saved",
                         lambda: all(map(recorded, self.nodes.values())), 60)

    def rotate_addresses(self):
        """Gives each host the IP address of the next one."""
        old = [host.address for host in self.hosts.all]
        for host in self.hosts.all:
            host.readdress()
        for host, address in zip(self.hosts.all, old[1:] + old[:1],
                                 strict=True):
            host.readdress(address)


def wait_in_step(masters, n=3):
    """Waits until the leader hears from n masters that have its whole log."""
    def in_step():
        p = masters.run("admin", "quorum", "--json", check=False)
        listed = json.loads(p.stdout)["masters"] if p.stdout else []
        return n == sum(
            m["role"] == "leader" or
            (m["role"] == "follower" and m.get("behind") == 0 and
             m.get("heard_ms", 2000) < 2000) for m in listed) and \
            any(m["role"] == "leader" for m in listed)
    acached.wait_for("%d masters are in step" % n, in_step, 90)


@pytest.fixture
def named(cluster, make_hosts):
    if why := virtual_hosts.names_missing():
        pytest.skip(why)
    return NamedMasters(cluster, make_hosts(3))


def test_all_masters_return_with_new_addresses(named, tree):
    named.start_all()
    members = named.members()
    assert sorted(members) == ["node1:7000", "node2:7000", "node3:7000"]
    named.write("/before", tree[0])
    named.kill_all()
    for host in named.hosts.all:
        host.readdress()
    # The master that the others joined comes last, and has no name until then.
    named.hosts.publish_names(without=[named.hosts[0]])
    for name in ("third", "second"):
        named.start(name, wait=False)
    wait_in_step(named, 2)
    named.write("/between", tree[0])
    named.hosts.publish_names()
    named.start("first")
    wait_in_step(named)

    named.kill_all()
    named.rotate_addresses()
    for name in named.nodes:
        named.start(name, wait=False)
    wait_in_step(named)
    assert named.members() == members
    assert named.mounts() == {"/before", "/between"}


def test_masters_are_replaced_and_managed_by_name(named, tree):
    def quorum(*argv):
        return named.run("admin", "quorum", *argv, check=False)

    def ask_node3(*argv):
        return named.cluster.run("admin", "quorum", "--master", "node3:7000",
                                 *argv)

    # All masters have the same configuration.
    join = ("--set", "master.join=" + named.cluster.master)
    named.start("first", "--bootstrap", *join)
    named.start("second", *join)
    named.start("third", *join)
    wait_in_step(named)
    named.write("/kept", tree[0])
    old = named.members()

    named["first"].kill()
    shutil.rmtree(named["first"].state)
    named.hosts[0].readdress()
    named.start("first", *join)
    acached.wait_for("node1 has a new id", lambda: named.members().get(
        "node1:7000") not in (None, old["node1:7000"]), 60)
    wait_in_step(named)
    assert sorted(named.members()) == sorted(old)
    named.transfer("first", typed="node1")
    assert named.mounts() == {"/kept"}

    wait_in_step(named)
    p = quorum("add", "node2:7000")
    assert p.returncode == 1 and "already the member" in p.stderr
    p = quorum("remove", "node2:7001")
    assert p.returncode == 1 and "has no master node2:7001" in p.stderr
    assert old["node3:7000"] in quorum("remove", "NODE3").stdout
    assert "node3:7000" not in named.members()
    # The removed master still lists itself as a member.
    acached.wait_for("node3 knows no leader",
                     lambda: "no leader" in ask_node3().stderr, 60)
    assert ask_node3("add", "node3").stdout == "masters: 3\n"
    assert named.members()["node3:7000"] == old["node3:7000"]


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_released_quorum_is_upgraded_and_moved_at_once(cluster):
    site = released_quorum.Site(cluster)
    archive = site.unpack("080668f", "killed")
    masters = site.masters
    for i, node in enumerate(masters.nodes.values(), 1):
        node.address = "127.0.21.%d:17000" % i
    cluster.master = ",".join(n.address for n in masters.nodes.values())
    # As after growing from one master, only the first one is configured.
    masters.start("first", wait=False)
    for name in ("second", "third"):
        masters.start(name, "--join", masters["first"].address, wait=False)
    wait_in_step(masters)
    assert set(masters.quorum()) == set(masters.nodes)
    described = json.loads((archive / "described.json").read_text())
    assert [u["name"] for u in site.json("admin", "user", "list")] == \
        [u["name"] for u in described["users"]]
    assert site.json("admin", "upgrade")["format"] == released.NEWEST_FORMAT


@pytest.mark.long
@pytest.mark.timeout(300)
def test_masters_follow_updated_ip_literals(named, tree):
    def start_all():
        named.configure(lambda host: host.address)
        for name in named.nodes:
            named.start(name, "--master", named.cluster.master, wait=False)
        wait_in_step(named)

    named.configure(lambda host: host.address)
    named.start_all()
    ids = {name: m["id"] for name, m in named.quorum().items()}
    named.write("/kept", tree[0])
    named.kill_all()
    for host in named.hosts.all:
        host.readdress()
    start_all()
    named.kill_all()
    named.rotate_addresses()
    start_all()
    assert {name: m["id"] for name, m in named.quorum().items()} == ids
    assert named.mounts() == {"/kept"}


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_running_quorum_follows_its_names(named, tree):
    named.start_all()
    for move in (named.rotate_addresses, named.hosts[0].readdress):
        move()
        wait_in_step(named)
        named.write("/" + move.__name__, tree[0])
    wait_in_step(named)
    assert named.mounts() == {"/rotate_addresses", "/readdress"}


@pytest.mark.long
@pytest.mark.timeout(300)
def test_add_tells_the_leader_where_a_lost_member_is(named):
    named.configure(lambda host: host.address)
    named.start_all()
    named.wait_recorded()
    named.kill_all()
    for host in named.hosts.all:
        host.readdress()
    named.configure(lambda host: host.address)
    named.start("first", wait=False)
    named.start("second", "--join", named["first"].address, wait=False)
    named.start("third")  # knows none of the new addresses
    named.cluster.master = named["first"].address
    wait_in_step(named, 2)
    p = named.run("admin", "quorum", "add", named["third"].address)
    assert p.stdout == "masters: 3\n"
    wait_in_step(named)


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_add_fails_unless_the_leader_reaches_the_master(named):
    def add(name):
        return named.run("admin", "quorum", "add", name, check=False)

    named.cluster.master = named.start("first").address
    named.start("second", "--join", "127.0.0.1:1")  # waits to be added
    named.start("third")  # creates its own cluster
    p = add("node3")
    assert p.returncode == 1 and "another cluster" in p.stderr
    named.hosts[0].drop_to(named.hosts[1])
    p = add("node2")
    assert p.returncode == 1 and "does not hear from it" in p.stderr
    named.hosts[0].reach(named.hosts[1])
    wait_in_step(named, 2)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_replacement_can_continue_alone(named, tree):
    """Its log lists its predecessor, at the address where it now listens."""
    named.start_all()
    named.write("/kept", tree[0])
    old = named.members()["node3:7000"]
    named["third"].kill()
    shutil.rmtree(named["third"].state)
    named.start("third", "--join", "node1:7000")
    acached.wait_for("node3 has a new id", lambda: named.members().get(
        "node3:7000") not in (None, old), 60)
    wait_in_step(named)
    named.kill_all()
    named.start("third", "--alone")
    assert named.mounts() == {"/kept"}
