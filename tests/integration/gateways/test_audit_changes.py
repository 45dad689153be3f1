"""The audit log at its default level: who deleted what, and who changed
permissions, through each interface.  Also the opens of mountpoints."""

import glob
import json
import os
import struct
import subprocess

import pytest

import joined
import s3_gateway
import webhdfs
from acached import wait_for

ODD = 'a" b\n{"identity":"x"}\x1b[0m'


def lines_of(cluster, name):
    found = []
    for path in glob.glob("%s/audit/%s.jsonl" % (cluster.state, name)):
        with open(path) as f:
            found += map(json.loads, f.read().split("\n")[:-1])
    return found


def matching(cluster, name="master", **fields):
    return [x for x in lines_of(cluster, name) if fields.items() <= x.items()]


def line(cluster, name="master", **fields):
    try:
        return wait_for("a line with %r" % fields,
                        lambda: matching(cluster, name, **fields), 30)[-1]
    except AssertionError:
        print(*lines_of(cluster, name), sep="\n")
        raise


def touch(path):
    with open(path, "w") as f:
        f.write("x")


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program, "--set", "api.webhdfs=0", "-o", "acl",
                                "--set", "audit.opens=on")


def test_deletions_are_logged_from_every_interface(gateway):
    c = gateway.cluster
    for name in (ODD, "command", "s3", "hdfs", "old", "new"):
        touch(gateway.at("data", name))
    os.unlink(gateway.at("data", ODD))
    c.fs("rm", "--force", "/data/command")
    gateway.s3.delete_object(Bucket="data", Key="s3")
    webhdfs.WebHdfs(c.ready["api.webhdfs"], "boss").call("DELETE", "/data/hdfs")
    os.replace(gateway.at("data/new"), gateway.at("data/old"))

    me = "(uid %d)" % os.getuid()
    line(c, via="fuse", operation="remove", path="/data/" + ODD, result="ok",
         user=me, caller=me, role="admin", identity="(administrator)")
    line(c, via="client", operation="remove", path="/data/command")
    line(c, "api", user="boss", operation="DeleteObject", path="/data/s3")
    line(c, "api", user="boss", operation="DELETE", path="/data/hdfs")
    line(c, operation="rename", to="/data/old", detail="replaces", caller=me)


def test_permission_changes_are_logged_and_other_changes_are_not(gateway):
    c, path = gateway.cluster, gateway.at("data/p")
    gateway.s3.put_object(Bucket="data", Key="p", Body=b"x")
    os.utime(path, (1, 1))
    os.setxattr(path, "user.note", b"hush")
    os.chmod(path, 0o640)
    c.fs("chmod", "600", "/data/p")
    entries = ((1, 6, -1), (2, 4, 4001), (4, 0, -1), (16, 4, -1), (32, 0, -1))
    os.setxattr(path, "system.posix_acl_access", struct.pack("<I", 2) +
                b"".join(struct.pack("<HHi", *e) for e in entries))
    os.removexattr(path, "system.posix_acl_access")
    c.fs("chown", "4001", "/data/p")

    line(c, path="/data/p", detail="uid=4001")
    assert [(x["operation"], x["detail"], x.get("acl"))
            for x in matching(c, path="/data/p") + matching(c, to="/data/p")
            ] == [
        ("set_attr", "mode=0640", None), ("set_attr", "mode=0600", None),
        ("set_xattr", "system.posix_acl_access",
         "u::rw-,u:4001:r--,g::---,m::r--,o::---"),
        ("remove_xattr", "system.posix_acl_access", None),
        ("set_attr", "uid=4001", None)]


@pytest.mark.skipif(os.getuid() != 0, reason="needs root to change its uid")
def test_the_program_behind_a_mountpoint_is_named(gateway):
    os.mkdir(gateway.at("data/shared"))
    os.chmod(gateway.at("data/shared"), 0o777)
    subprocess.run("echo a > f && cat f && rm f", shell=True, check=True,
                   cwd=gateway.at("data/shared"), user=4001, timeout=60)
    line(gateway.cluster, operation="remove", path="/data/shared/f",
         user="(uid 0)", caller="(uid 4001)")
    line(gateway.cluster, "fuse-*", user="(uid 4001)", detail="read")


def test_each_open_is_logged_if_that_is_switched_on(gateway):
    c, path = gateway.cluster, gateway.at("data/opened")
    with open(path, "w"):
        written = line(c, "fuse-*", path="/data/opened")
    assert written["detail"].startswith("write")
    assert written["mountpoint"] == c.mountpoint
    assert written["from"] == "local pid %d" % os.getpid()
    for _ in range(50):
        os.close(os.open(path, os.O_RDONLY))
    wait_for("all opens are logged", lambda: len(matching(
        c, "fuse-*", operation="open", path="/data/opened", detail="read")
        ) == 50, 30)


@pytest.mark.parametrize("opens, lines", [("on", 2), ("off", 0)])
def test_opens_of_a_dataset_mountpoint(cluster, opens, lines):
    os.makedirs(cluster.storage)
    touch(cluster.storage + "/f")
    cluster.start("--ufs", "file://" + cluster.storage, "-o", "dataset",
                  "--set", "audit.opens=" + opens)
    for _ in range(2):
        with open(cluster.at("f")) as f:
            assert f.read() == "x"
    wait_for("the opens are logged", lambda: len(matching(
        cluster, "fuse-*", path="/f")) == lines, 30)
    cluster.stop()
    assert len(lines_of(cluster, "fuse-*")) == lines


@pytest.mark.long
@pytest.mark.timeout(550)
def test_a_mass_deletion_loses_no_line(cluster):
    n = 10000
    cluster.start("-o", "writable")
    os.mkdir(cluster.at("many"))
    for i in range(n):
        os.symlink("x", cluster.at("many/%d" % i))
    subprocess.run(["rm", "-rf", cluster.at("many")], check=True, timeout=400)
    cluster.stop()
    assert len(matching(cluster, operation="remove", result="ok")) == n + 1
    assert not matching(cluster, operation="lost")


def test_tokens_identities_and_users_are_named(cluster):
    cluster.master_node()
    cluster.fs("mkdir", "-p", "/a/one", "/b")
    cluster.admin("tls require")
    writer = joined.token(cluster, "client", "--name", "team", "--path", "/a")
    reader = joined.token(cluster, "client", "--name", "guest", "--read-only")
    host = joined.mountpoint(cluster, "host", writer, "-o", "writable",
                             "--set", "audit.opens=on")
    os.close(os.open(host.at("a/f"), os.O_CREAT | os.O_RDONLY))
    line(host, "fuse-*", path="/a/f")
    os.rmdir(host.at("a/one"))
    (identity,) = cluster.admin_json("identity list")
    line(cluster, operation="remove", path="/a/one", result="ok", via="fuse",
         role="client", identity=identity["name"], identity_id=identity["id"],
         token_id=identity["token_id"], caller="(uid %d)" % os.getuid())

    for command in (("fs", "chmod", "777", "/b"), ("admin", "token", "list")):
        assert joined.run(cluster, *command, check=False,
                          ACACHED_TOKEN=reader).returncode
    line(cluster, operation="set_attr", path="/b", detail="mode=0777",
         result="refused", identity="guest")
    line(cluster, operation="subjects", result="refused", identity="guest")

    ann = cluster.add_user("ann", "--uid", "4001")
    assert joined.run(cluster, "fs", "chmod", "--master", cluster.master, "777",
                      "/b", check=False, ACACHED_ACCESS_KEY=ann["access_key"],
                      ACACHED_SECRET_KEY=ann["secret_key"]).returncode
    line(cluster, operation="set_attr", path="/b", result="refused",
         role="user", user="ann", identity="ann")

    cluster.admin("identity revoke", identity["id"])
    cluster.admin("token revoke", identity["token_id"])
    for fields in (
            dict(operation="require_tls", role="admin"),
            dict(operation="create_token",
                 detail="role=client name=team path=/a"),
            dict(operation="enroll", token_id=identity["token_id"]),
            dict(operation="revoke_identity", detail="id=" + identity["id"]),
            dict(operation="revoke_token",
                 detail="id=" + identity["token_id"])):
        line(cluster, result="ok", **fields)
    assert writer not in json.dumps(lines_of(cluster, "master"))
