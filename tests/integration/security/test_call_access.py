"""Tries every call as every role against a real master and worker, and compares
the refusals with the table in src/wire/call_access.h."""

import os
import re
import subprocess

import acached

TABLE = os.path.join(os.path.dirname(__file__),
                     "../../../src/wire/call_access.h")

# The columns of the table that each role falls under.
COLUMNS = {
    "enrolling": {"BY_ENROLLING", "BY_ANYONE"},
    "read-only": {"BY_READER", "BY_ANYONE"},
    "client": {"BY_READER", "BY_WRITER", "BY_ANYONE"},
    "user": {"BY_READER", "BY_WRITER", "BY_ANYONE"},
    "worker": {"BY_WORKER", "BY_READER", "BY_WRITER", "BY_ANYONE"},
    "gateway": {"BY_GATEWAY", "BY_WORKER", "BY_READER", "BY_WRITER",
                "BY_ANYONE"},
}

# What doc/operators/security.md promises, whatever the table says.
ADMINISTRATION = set("""
    mount unmount update_mount set_user users create_token revoke tls_policy
    backup checkpoint journal_dump raft join remove_member hand_over upgrade
    decommission log_lines settings carry_out carry_out_if drop load
    carry_out_links carry_out_staged carry_out_seen load_files preload_files
    keys master_keys subjects fitness""".split())
WORKERS_WORK = set("register_worker heartbeat holds permit copy".split())
CHANGES = set("""
    create rename rename_if link remove set_attr set_xattr commit
    draft_write""".split())


def read_table():
    with open(TABLE) as f:
        rows = re.findall(r"^#define CALL_ACCESS_(\w+) +(.*)$", f.read(), re.M)
    return {call: set(re.findall(r"BY_\w+", roles)) for call, roles in rows}


def try_calls(server, address, secret, role):
    """Returns {call: whether the server refused it to the role}."""
    program = os.path.join(os.path.dirname(acached.binary()), "tests", "lib",
                           "try_calls")
    out = subprocess.run([program, server, address, secret, role], check=True,
                         stdout=subprocess.PIPE, text=True, timeout=60).stdout
    return {line.split()[0]: bool(re.search(
        "may not make the call|the credential is read-only", line))
        for line in out.splitlines()}


def test_each_role_can_make_exactly_the_calls_of_its_rows(cluster):
    table = read_table()
    cluster.master_node()
    servers = {"master": cluster.master,
               "worker": cluster.worker_node("w").ready["worker"]}
    token = cluster.admin("token create", "--role", "client").stdout.strip()
    refused = {}
    for role in [*COLUMNS, "admin"]:
        tried = set()
        for server, address in servers.items():
            if role == "enrolling" and server == "worker":
                continue  # Only masters accept a token.
            answers = try_calls(server, address, token if role == "enrolling"
                                else cluster.key, role)
            found = {call for call in answers if answers[call]}
            assert found == {call for call in answers if role != "admin" and
                             not table[call] & COLUMNS[role]}, (server, role)
            refused.setdefault(role, set()).update(found)
            tried.update(answers)
        assert role == "enrolling" or tried == set(table)
    assert refused["worker"] >= ADMINISTRATION
    assert ADMINISTRATION - refused["gateway"] == {"users", "log_lines",
                                                   "settings"}
    for role in ("client", "user"):
        assert refused[role] >= ADMINISTRATION | WORKERS_WORK
    assert refused["read-only"] >= ADMINISTRATION | WORKERS_WORK | CHANGES
    assert {call for call, roles in table.items()
            if roles & COLUMNS["enrolling"]} == {"leader", "quorum", "enroll"}
