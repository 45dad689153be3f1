"""`admin token`, `admin identity` and `admin tls`, and what they do to hosts
that have joined."""

import json
import os
import socket
import struct

import pytest

import acached
from quorum import Masters


def refused(cluster, command, *argv, status=1):
    p = cluster.admin(command, *argv, check=False)
    assert p.returncode == status, (p.stdout, p.stderr)
    return p.stderr


def join(cluster, name, role, token, *more):
    """Starts a role that has neither the key nor an address."""
    node = acached.Node(cluster, name, None)
    return join_again(node, role, token, *more)


def join_again(node, role, token, *more):
    env = node.cluster.env(ACACHED_TOKEN=token)
    del env["ACACHED_CLUSTER_KEY_FILE"]
    node.started = node.cluster.spawn("--role=" + role, "--state", node.state,
                                      *more, env=env)
    return node.wait_ready()


def create(cluster, *argv):
    return cluster.admin_json("token create", *argv)


def test_tokens_are_created_listed_and_revoked(cluster):
    cluster.master_node()
    scoped = ("--role", "client", "--path", "/a/", "--path", "/b",
              "--read-only", "--name", "team a", "--ttl", "2h")
    for wrong in ([], ["--role", "master"], ["--role=worker", "--path=/a"],
                  ["--role=client", "--path="],
                  ["--role=client", "--ttl=3600"]):
        refused(cluster, "token create", *wrong, status=2)

    p = cluster.admin("token create", *scoped)
    text, = p.stdout.split()
    assert "listens on loopback" in p.stderr
    token, = cluster.admin_json("token list")
    assert (token["paths"], token["read_only"], token["state"]) == \
        (["/a", "/b"], True, "active")
    assert token["expires_ms"] - token["created_ms"] == 2 * 3600 * 1000
    assert "read-only /a /b" in cluster.admin("token").stdout
    assert "no identity" in refused(cluster, "identity revoke", token["id"])

    assert "was revoked" in cluster.admin("token revoke", "team a").stdout
    assert "already" in cluster.admin("token revoke", text).stdout
    assert '"sealed":"(sealed)"' in cluster.admin("journal dump").stdout
    assert text[40:] not in cluster.log_text()


def test_a_revoked_worker_leaves_and_its_data_can_be_recovered(cluster):
    cluster.master_node()
    source = os.path.join(cluster.dir, "source")
    with open(source, "w") as f:
        f.write("only on the worker")
    token = create(cluster, "--role", "worker")
    worker = join(cluster, "w", "worker", token["token"])
    cluster.fs("copyFromLocal", source, "/file")
    identity, = cluster.admin_json("identity list")
    assert (identity["token_id"], identity["worker"]) == (token["id"], 1)

    p = cluster.admin("identity revoke", identity["id"])
    assert "worker 1 has left" in p.stdout
    assert "unpersisted data of 1 file of 18B" in p.stderr
    assert not cluster.workers()[1]["live"]

    if worker.started.process.poll() is None:
        worker.kill()
    join_again(worker, "worker", create(cluster, "--role", "worker")["token"])
    assert cluster.fs("cat", "/file").stdout == "only on the worker"


def test_a_user_enrolls_with_an_access_key(cluster):
    cluster.master_node()
    user = cluster.add_user("ann")
    env = cluster.env(ACACHED_ACCESS_KEY=user["access_key"],
                      ACACHED_SECRET_KEY=user["secret_key"])
    del env["ACACHED_CLUSTER_KEY_FILE"]
    ask = ("fs", "leader", "--master", cluster.master)
    cluster.run(*ask, env=env)
    cluster.admin("user set", "ann", "--rights", "none")
    p = cluster.run(*ask, env=env, check=False)
    assert "may neither read nor write" in p.stderr


@pytest.mark.long
@pytest.mark.timeout(300)
def test_tokens_survive_a_failover_and_a_restore(cluster):
    masters = Masters(cluster).start_all()

    def admin(*argv):
        return json.loads(masters.run("admin", *argv, "--json").stdout)

    kept, gone = (admin("token", "create", "--role=worker") for _ in range(2))
    assert set(kept["masters"].split(",")) == set(cluster.master.split(","))
    admin("token", "revoke", gone["id"])
    masters.run("admin", "fsck")
    masters[masters.leader()].kill()
    join(cluster, "w", "worker", kept["token"])
    with pytest.raises(acached.Failed, match="was revoked"):
        join(cluster, "revoked", "worker", gone["token"])

    tokens = admin("token", "list")
    backup = os.path.join(cluster.dir, "backup")
    masters.run("admin", "backup", backup)
    newer = acached.Node(cluster, "newer", None)
    mount = ("fuse", admin("token", "create", "--role=client")["token"],
             newer.mountpoint)
    join_again(newer, *mount)
    cluster.kill_tree()
    acached.Node(cluster, "restored", None).start(
        "master", "--restore", backup, "--set",
        "master.listen=" + cluster.master.split(",")[0])
    assert admin("token", "list") == tokens
    assert admin("tls")["required"]
    join(cluster, "later", "worker", kept["token"])
    # Its certificate is still valid, but its token can no longer be revoked.
    join_again(newer, *mount)
    with pytest.raises(PermissionError):
        os.listdir(newer.mountpoint)


def test_tls_is_always_required(cluster):
    cluster.master_node()
    for command in "tls", "tls require", "tls require --force", "tls status":
        assert cluster.admin_json(command) == {"required": True, "old": [],
                                               "recent": []}
    assert "upgrade those of releases" in refused(cluster, "tls allow-old")


def test_a_peer_without_tls_is_refused_with_the_upgrade_step(cluster):
    cluster.master_node()
    host, port = cluster.master.rsplit(":", 1)
    # A worker's hello as of release 0.1.0, in a frame of kind 1.
    frame = b"\x95\1\0\0\0\x96\1\1\3\xc4\0\xc4\x20" + bytes(32) + b"\xc3"
    with socket.create_connection((host, int(port)), timeout=60) as s:
        s.sendall(struct.pack(">II", len(frame), 0) + frame)
        answer = s.makefile("rb").read()
    reason = "the worker runs release 0.9.0 or older: upgrade it to 0.10.0"
    assert reason.encode() in answer
    acached.wait_for("the refusal is logged",
                     lambda: reason in cluster.log_text())
