"""A running cluster of the last release that was never finalized is upgraded
under jobs, and rolled back.  The first new leader migrates it to format 12.

Such a cluster comes from opening the state of an older release with it."""

import pathlib

import pytest

import acached
import released
import released_quorum
from handover import Installed, Jobs, hand_over
from open_files import readers_of_old_versions, uncommitted_writes

VERSION = released.PREVIOUS_VERSION


@pytest.fixture
def old():
    program, why = released.program(released.PREVIOUS)
    return program or pytest.skip(why)


@pytest.fixture
def installed(cluster, old):
    Jobs.prepare(cluster.storage)
    made = Installed(cluster)
    made.install(old)
    return made


def files(top):
    return {p.name: p.read_bytes() for p in pathlib.Path(top).iterdir()}


def assert_same_files(one, other):
    same = files(one) == files(other)
    assert same


@pytest.mark.parametrize("state", [
    "e00690f1", *(pytest.param(state, marks=pytest.mark.full) for state in (
        "8b01c33d", released.RELEASE_0_8, released.RELEASE_0_9))])
def test_jobs_outlast_the_migration_and_a_rollback(cluster, installed, old,
                                                   state):
    def current_format():
        return cluster.admin_json("upgrade")["format"]

    top = pathlib.Path(cluster.at("d"))
    released.install_state(cluster, state)
    cluster.start("-o", "writable", "--set", "fuse.commit-interval=0")
    cluster.fs("mount", "--writable", "/d", "file://" + cluster.storage)
    assert current_format() == 11
    with Jobs(top) as jobs:
        with uncommitted_writes(cluster, top), \
                readers_of_old_versions(cluster, top):
            assert ": %s -> " % VERSION in hand_over(cluster, installed,
                                                     cluster.program)
        assert cluster.admin("upgrade").stdout == released.FINALIZED
        jobs.advance()

        assert " -> " + VERSION in hand_over(cluster, installed, old)
        assert current_format() == released.NEWEST_FORMAT
        jobs.advance()
        cluster.admin("fsck")

        hand_over(cluster, installed, cluster.program)
        jobs.advance()
    cluster.fs("persist", "/d")
    assert_same_files(top, cluster.storage)
    for name, size in released.FILES.items():
        same = (top.parent / "s3" / name).read_bytes() == \
            released.content(name, size)
        assert same, name
    cluster.admin("fsck")


@pytest.mark.failover
def test_a_new_leader_migrates_beside_old_masters(cluster, installed, old):
    def install(program, *nodes):
        installed.install(program)
        for node in nodes:
            cluster.run("restart", node.state)
            masters.wait_voters(3)
            jobs.advance()

    def current_format():
        site.run("admin", "fsck")  # It compares the masters' namespaces.
        return site.json("admin", "upgrade")["format"]

    site = released_quorum.Site(cluster)
    masters, top = site.masters, site.fuse.at("d")
    site.unpack("e00690f1", "killed")
    site.start_again()
    site.run("fs", "mount", "--writable", "/d", "file://" + cluster.storage)
    leader = masters.leader()
    upgraded, last = (name for name in masters.nodes if name != leader)
    with Jobs(top) as jobs:
        install(cluster.program, masters[upgraded], site.worker, site.fuse)
        assert (masters.leader(), current_format()) == (leader, 11)

        masters.transfer(upgraded)
        jobs.advance()
        assert current_format() == released.NEWEST_FORMAT
        acached.wait_for("every master has logged it", lambda: all(
            released.FINALIZED_IN_LOG in
            pathlib.Path(node.started.log).read_text()
            for node in masters.nodes.values()))
        masters.transfer(last)
        jobs.advance()

        install(old, site.fuse, site.worker, masters[upgraded])
        masters.transfer(upgraded)
        assert current_format() == released.NEWEST_FORMAT
    site.run("fs", "persist", "/d")
    assert_same_files(top, cluster.storage)
    for name in released_quorum.WRITTEN:  # Their storage is down.
        same = (site.top / name).read_bytes() == released_quorum.files()[name]
        assert same, name
