"""Changes of the cluster's format leave a trace, and formats of libraft's
files that acached does not know are refused."""

import json
import os
import pathlib
import re

import pytest

import acached
import released
import released_quorum

NEWEST = released.NEWEST_FORMAT
BY_COMMAND = "an administrator ran `admin upgrade finalize`"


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


def test_a_new_cluster_needs_no_finalizing(cluster):
    cluster.start(mountpoint=False)
    assert cluster.admin_json("upgrade")["format"] == NEWEST
    assert doctor(cluster)["found"] == "finalized"
    assert cluster.admin_json("upgrade finalize")["finalized"]
    assert_traces(cluster)


def test_new_entries_keep_the_format_of_0_1_0(cluster):
    released.install_state(cluster, "a02107b")
    cluster.start(mountpoint=False)
    before = os.umask(0o027)
    try:
        cluster.fs("mkdir", "-p", "/a/b")
        cluster.fs("touch", "/a/f")
    finally:
        os.umask(before)
    assert cluster.admin_json("upgrade")["format"] == 3
    assert [cluster.fs_json("stat", path)["mode"]
            for path in ("/a", "/a/b", "/a/f")] == ["0750", "0750", "0640"]


def test_each_step_from_0_2_0_is_logged_once(cluster):
    released.install_state(cluster, "080668f")
    cluster.start(mountpoint=False)
    found = doctor(cluster)
    assert found["level"] == "warning" and "upgrade finalize" in found["mend"]
    assert "0.2.0 is possible; these features wait: conflict detection, " in \
        found["found"]
    cluster.admin("tls require")
    assert doctor(cluster)["found"].startswith(
        "format 7 is not finalized, so a rollback to 0.3.0 is possible; "
        "these features wait: ")
    cluster.admin("upgrade finalize")
    acached.wait_for("the worker knows it", lambda:
                     '"cluster format" format=%d' % NEWEST in
                     cluster.log_text())
    cluster.stop()
    cluster.start(mountpoint=False)  # It applies the same records again.
    assert_traces(cluster, (6, "the TLS policy was set"), (NEWEST, BY_COMMAND))


def test_the_first_writable_mount_finalizes_with_a_trace(cluster):
    released.install_state(cluster, "080668f")
    cluster.start(mountpoint=False)
    os.mkdir(cluster.storage)
    cluster.fs("mount", "--writable", "/w", "file://" + cluster.storage)
    assert_traces(cluster, (6, "the first writable mount was requested"))


@pytest.mark.parametrize("release, before, rollback_to", [
    ("8b01c33d", 6, "0.3.0"), ("b4a727e6", 7, "0.4.0"),
    ("e00690f1", 8, "0.5.0"), ("5f0e67af", 9, "0.6.0"),
    (released.RELEASE_0_8, 10, "0.8.0"), (released.PREVIOUS, 11, "0.9.0")])
def test_one_command_reaches_the_newest_format(cluster, release, before,
                                               rollback_to):
    released.install_state(cluster, release)
    cluster.start(mountpoint=False)
    status = cluster.admin_json("upgrade")
    assert (status["format"], status["rollback_to"]) == (before, rollback_to)
    assert doctor(cluster)["found"].startswith(
        "format %d is not finalized, so a rollback to %s is possible; " %
        (before + 1, rollback_to))
    status = cluster.admin_json("upgrade finalize")
    assert (status["format"], status["rollback_to"]) == (NEWEST, None)
    assert doctor(cluster)["found"] == "finalized"
    assert_traces(cluster, (NEWEST, BY_COMMAND))


def test_a_hard_link_finalizes_with_a_trace_on_every_master(cluster):
    """`git add` makes one."""
    site = released_quorum.Site(cluster)
    site.unpack("080668f", "stopped")
    site.start_again()
    acached.wait_for("all masters have reported their release",
                     lambda: not site.json("admin", "upgrade")["silent"])
    # The storage is down, so use a name that is known to be free.
    os.link(site.top / "new/small", site.top / "removed")
    assert site.json("admin", "upgrade")["format"] == 6
    for node in site.masters.nodes.values():
        (line,) = acached.wait_for("the audit line",
                                   lambda node=node: audited(node.state))
        assert (line["detail"], line["path"]) == (
            "format=6 because a hard link was requested", "/s3/removed")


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
