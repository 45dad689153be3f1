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

BY_COMMAND = "an administrator ran `admin upgrade finalize`"


def install_state(cluster, release):
    released.unpack(release, os.path.join(cluster.dir, "kept"))
    os.rename(os.path.join(cluster.dir, "kept", "killed"), cluster.state)
    cluster.key = os.path.join(cluster.dir, "key")
    released.write_key(cluster.key)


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
    assert cluster.admin_json("upgrade")["format"] == 7
    assert doctor(cluster)["found"] == "finalized"
    assert cluster.admin_json("upgrade finalize")["finalized"]
    assert_traces(cluster)


def test_each_step_from_0_2_0_is_logged_once(cluster):
    install_state(cluster, "080668f")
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
                     '"cluster format" format=7' in cluster.log_text())
    cluster.stop()
    cluster.start(mountpoint=False)  # It applies the same records again.
    assert_traces(cluster, (6, "the TLS policy was set"), (7, BY_COMMAND))


def test_automatic_finalizing_writes_what_0_3_0_reads(cluster):
    old, why = released.program("8b01c33d")
    if not old:
        pytest.skip(why)
    install_state(cluster, "080668f")
    cluster.start(mountpoint=False)
    os.mkdir(cluster.storage)
    cluster.fs("mount", "--writable", "/w", "file://" + cluster.storage)
    assert_traces(cluster, (6, "the first writable mount was requested"))
    cluster.program = old
    cluster.start(mountpoint=False)
    assert sorted(m["path"] for m in cluster.fs_json("mount")) == ["/s3", "/w"]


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
    install_state(cluster, "8b01c33d")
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
