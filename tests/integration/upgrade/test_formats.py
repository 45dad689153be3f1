"""Changes of the cluster's format leave a trace, and formats of libraft's
files that acached does not know are refused."""

import json
import pathlib
import re

import pytest

import acached
import released
import released_quorum

NEWEST = released.NEWEST_FORMAT
MIGRATED = NEWEST, "the leader has migrated an older format"


def doctor(cluster):
    return next(c for c in cluster.admin_json("doctor", check=False)
                if c["check"] == "upgrade")


def audited(state):
    lines = "".join(p.read_text() for p in
                    pathlib.Path(state).glob("audit/master.jsonl"))
    return [e for e in map(json.loads, lines.splitlines())
            if e["operation"] == "upgrade_finalized"]


def assert_traces(cluster, *expected):
    """`expected` has the format and the reason of each finalizing."""
    cluster.stop()
    logs = "".join(p.read_text() for p in
                   sorted(pathlib.Path(cluster.dir).glob("acached.*.log")))
    assert re.findall('"upgrade finalized".* (format=.*)', logs) == [
        'format=%d reason="%s"' % e for e in expected]
    assert [e["detail"] for e in audited(cluster.state)] == [
        "format=%d because %s" % e for e in expected]


@pytest.mark.parametrize("release", [None, released.PREVIOUS])
def test_a_new_cluster_needs_no_finalizing(cluster, release):
    if release:
        released.install_state(cluster, release)
    cluster.start(mountpoint=False)
    assert cluster.admin_json("upgrade")["format"] == NEWEST
    assert doctor(cluster)["found"] == "finalized"
    assert cluster.admin_json("upgrade finalize")["finalized"]
    assert_traces(cluster)


@pytest.mark.parametrize("release", [
    "a02107b", "080668f", "8b01c33d", "b4a727e6", "e00690f1", "5f0e67af",
    released.RELEASE_0_8, released.RELEASE_0_9, released.PREVIOUS_11])
def test_a_leader_migrates_before_it_serves(cluster, release):
    released.install_state(cluster, release)
    cluster.start(mountpoint=False)
    assert cluster.admin_json("upgrade") == {
        "format": NEWEST, "finalized": True, "rollback_to": None, "older": [],
        "silent": []}
    cluster.admin("token create", "--role", "client", "--read-only")
    assert cluster.admin("upgrade finalize").stdout == released.FINALIZED
    assert doctor(cluster)["found"] == "finalized"
    acached.wait_for("the worker knows it", lambda:
                     '"cluster format" format=%d' % NEWEST in
                     cluster.log_text())
    cluster.stop()
    cluster.start(mountpoint=False)  # It applies the same records again.
    assert_traces(cluster, MIGRATED)


def test_a_migration_leaves_a_trace_on_every_master(cluster):
    site = released_quorum.Site(cluster)
    site.unpack("080668f", "stopped")
    site.start_again()
    assert site.json("admin", "upgrade")["format"] == NEWEST
    for node in site.masters.nodes.values():
        (line,) = acached.wait_for("the audit line",
                                   lambda node=node: audited(node.state))
        assert line["detail"] == "format=%d because %s" % MIGRATED


@pytest.mark.parametrize("kind", ["metadata1", "0*-0*", "open-*",
                                  "snapshot-*.meta"])
def test_an_unknown_libraft_format_is_refused_and_left_alone(cluster, kind):
    released.install_state(cluster, "8b01c33d")
    master = pathlib.Path(cluster.state, "master")
    path = min((master / "raft").glob(kind))
    with open(path, "r+b") as f:
        f.write(b"\2")
    # A start would clean these up.
    (master / "raft/cut").write_text("1000\n")
    (master / "raft/open-99").write_bytes(bytes(4096))

    def journal():
        return {p: p.read_bytes() for pattern in ("raft/*", "ckpt-*")
                for p in master.glob(pattern)}

    before = journal()
    p = cluster.run("--role=master", "--state", cluster.state, check=False)
    assert p.returncode == 1
    assert path.name + ": unknown libraft format 2" in p.stderr
    unchanged = journal() == before
    assert unchanged
