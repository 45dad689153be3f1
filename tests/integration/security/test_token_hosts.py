"""Local commands on a host that has joined with a token, and has no secret."""

import json
import os
import re

import acached
import joined
import pytest


@pytest.mark.parametrize("role", ["client", "worker"])
def test_commands_act_as_the_role_that_runs(cluster, role):
    def run(*argv):
        return joined.run(cluster, *argv, "--state", node.state, check=False)

    def status():
        p = run("status", "--json")
        assert "cluster.key" not in p.stdout
        return p.returncode, json.loads(p.stdout)[0]["health"]

    cluster.master_node()
    start = joined.worker if role == "worker" else joined.mountpoint
    node = start(cluster, "host", joined.token(cluster, role))
    os.remove(node.token_file)
    if role == "client":  # It is not told the reasons.
        assert status() == (4, {"verdict": "down", "reasons": []})
        assert "use the cluster key" in run("admin", "report").stderr
        cluster.worker_node("w")
    assert run("restart").returncode == 0
    cluster.wait_workers(1)
    assert status() == (0, {"verdict": "healthy", "reasons": []})
    p = run("admin", "doctor")
    assert p.returncode == 0 and re.search("ok +cluster", p.stdout), p.stdout
    p = run("admin", "collect", cluster.dir)
    assert "no master runs on this host" in p.stderr, p.stderr

    identity, = cluster.admin_json("identity list")
    cluster.admin("identity revoke", identity["id"])
    acached.wait_for("it is refused", lambda: status()[0])
    code, health = status()
    assert (code, health["reasons"][0]["fault"]) == (4, "credential_refused")
    p = run("admin", "doctor")
    assert p.returncode == 1 and "was revoked" in p.stdout, p.stdout
    assert run("stop").returncode == 0
