"""Rolling upgrades: processes of a released version work with masters of
the current build, are replaced one by one, and can be rolled back."""

import pytest

import acached
import released
from quorum import Clients, Masters

# These tests build other versions of acached.
pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def old():
    program, why = released.program(released.PREVIOUS)
    if not program:
        pytest.skip(why)
    return program


def start_old(cluster, old, start, *argv):
    """Calls `start` with the release's binary."""
    program, cluster.program = cluster.program, old
    try:
        return start(*argv)
    finally:
        cluster.program = program


def test_released_roles_work_with_new_masters_until_they_are_replaced(
        cluster, old, tree):
    top, _ = tree
    masters = Masters(cluster).start_all()
    masters.run("fs", "mount", "/data", "file://" + top)
    workers = [start_old(cluster, old, cluster.worker_node, name)
               for name in ("one", "two")]
    reading = start_old(cluster, old, cluster.fuse_node, "reading")
    acached.read_all(reading.at("data"), top)
    masters.run("fs", "pin", "/data")
    assert "1 mounted, all reachable" in cluster.run(
        "admin", "doctor", "--master", cluster.master, check=False).stdout
    masters[masters.leader()].kill()
    acached.read_all(reading.at("data"), top)
    reader = acached.Reader(reading.at("data"), top, "--times", 20)
    for node in workers:
        node.started.process.terminate()
        assert node.started.process.wait(20) == 0
        cluster.started.remove(node.started)
        node.restart()
    r = reader.result()
    assert r["failed"] == 0, r["wrong"]
    new = cluster.fuse_node("new")
    acached.read_all(new.at("data"), top)
    # A released command works with new masters, too.
    p = cluster.run("fs", "ls", "--master", cluster.master, "/data")
    assert start_old(cluster, old, cluster.run, "fs", "ls", "--master",
                     cluster.master, "/data").stdout == p.stdout


def test_masters_are_replaced_one_by_one_by_the_next_version_and_back(
        cluster, tree):
    masters = Masters(cluster).start_all()
    clients = Clients(masters, tree[0])
    this = cluster.program
    try:
        for program in (released.next_program(), this):
            for node in masters.nodes.values():
                node.started.process.terminate()
                assert node.started.process.wait(20) == 0
                cluster.started.remove(node.started)
                cluster.program = program
                node.restart()
                masters.wait_voters(3)
    finally:
        clients.end()
    clients.history.read(masters.mounts)
    assert clients.history.faults() == []
    assert len(clients.history.adds) > 20
