"""`acached admin user`, and how users are kept in the journal and in
backups."""

import json
import os
import pathlib
import pwd
import tempfile

import acached
import pytest
from webhdfs import WebHdfs
from webhdfs_auth import basic, user_of


@pytest.fixture(scope="module")
def one(program):
    c = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        yield c.start("--set", "api.webhdfs=0", mountpoint=False)
    finally:
        c.remove()


def users(c):
    return {u["name"]: u for u in c.admin_json("user")}


def test_a_secret_is_printed_once(one):
    output = dict(line.split("=") for line in one.admin(
        "user add", "once").stdout.splitlines() if "=" in line)
    assert user_of(one.ready["api.webhdfs"],
                   basic(output["access_key"], output["secret_key"])) == "once"
    for words in (["list"], ["list", "--json"], ["set", "once", "--uid", "9"]):
        assert output["secret_key"] not in one.admin("user", *words).stdout
    assert users(one)["once"]["access_key"] == output["access_key"]


def test_ids_come_from_the_system_account_or_are_allocated(one):
    account = pwd.getpwnam("daemon")
    made = one.add_user("daemon")
    assert (made["uid"], made["gid"], made["rights"]) == (
        account.pw_uid, account.pw_gid, ["read", "write"])
    first = one.add_user("no-account")["uid"]
    one.admin("user remove", "no-account")
    one.add_user("in-the-way", "--uid", first + 1)
    made = one.add_user("no-account")
    assert made["uid"] == made["gid"] == first + 2


def test_set_changes_only_what_is_given(one):
    made = one.add_user("changed", "--uid", "7", "--gid", "8", "--groups",
                        "root,9", "--rights", "admin,read")
    assert (made["groups"], made["rights"]) == ([0, 9], ["read", "admin"])
    del made["secret_key"]
    one.admin("user set", "changed", "--groups", "", "--rights", "none")
    assert users(one)["changed"] == {**made, "groups": [], "rights": []}


def test_keys_come_from_a_file_and_belong_to_one_user(one, tmp_path):
    keys = tmp_path / "credentials"
    keys.write_text("[default]\r\naws_access_key_id = MINE\r\n"
                    "export AWS_SECRET_ACCESS_KEY = a/b+c=d:e f\r\n")
    assert "secret_key" not in one.add_user("own", "--keys", keys)
    assert user_of(one.ready["api.webhdfs"], basic("MINE",
                                                   "a/b+c=d:e f")) == "own"
    for text, message in (
            (keys.read_text(), "another user has that access key"),
            ("access_key=K\nsecret_key=hidden1\n", "8 characters"),
            ("access_key=K/K\nsecret_key=hidden-too\n",
             "an access key must have"),
            ("access_key=K\nsecret_key=" + "hidden" * 22, "128 characters"),
            ("secret_key=hidden-too\n" * 2, "found a second key")):
        keys.write_text(text)
        p = one.admin("user add", "second", "--keys", keys, check=False)
        assert p.returncode == 1 and message in p.stderr
        assert "hidden" not in p.stderr
    assert "second" not in users(one)


@pytest.mark.parametrize("words, status, message", [
    ("add", 2, "needs a NAME"), ("adopt x", 2, "list, add"),
    ("add a/b", 2, "a user name must have"),
    ("add 1000", 2, "a user name must have"),
    ("add " + "x" * 65, 2, "a user name must have"),
    ("add x --uid -1", 2, "--uid must be a number"),
    ("add x --uid 4294967296", 2, "--uid must be a number"),
    ("add x --rights all", 2, "read, write and admin"),
    ("add x --gid no-such-group", 2, "no group"),
    ("add x --groups " + "1," * 33, 2, "32 supplementary groups"),
    ("set x", 2, "set needs"), ("rotate x --uid 1", 2, "with add and set"),
    ("list x", 2, "list takes no NAME"),
    ("set x --uid 1", 1, "there is no user x"),
    ("rotate x", 1, "there is no user x"),
    ("remove x", 1, "there is no user x")])
def test_invalid_user_commands_are_reported(one, words, status, message):
    p = one.admin("user", *words.split(), "--json", check=False)
    assert p.returncode == status
    assert message in p.stderr and message in json.loads(p.stdout)["error"]


def test_the_key_of_another_cluster_cannot_add_a_user(one, tmp_path):
    acached.write_key(tmp_path / "cluster.key")
    p = one.run("admin", "user", "add", "foreign", "--master",
                "unix:%s/master/sock" % one.state, "--state", tmp_path,
                check=False)
    assert p.returncode == 1 and "key of another cluster" in p.stderr
    assert "foreign" not in users(one)


def test_users_outlive_a_crash_and_a_backup_and_no_file_has_a_secret(clusters):
    c = clusters("c")
    options = ("--set", "api.webhdfs=0", "--set", "log.level=debug")
    c.start(*options, mountpoint=False)
    before = c.add_user("before")
    c.admin("backup", os.path.join(c.dir, "backup"))  # takes a checkpoint
    after = c.add_user("after")
    assert c.admin("user add", "after", check=False).returncode == 1
    WebHdfs(c.ready["api.webhdfs"], "after").call("GETDELEGATIONTOKEN", "/")
    c.kill_tree()
    c.start(*options, mountpoint=False)
    for u in (before, after):
        assert user_of(c.ready["api.webhdfs"],
                       basic(u["name"], u["secret_key"])) == u["name"]
    c.admin("fsck")
    dump = c.admin("journal dump").stdout
    assert '"name":"after"' in dump and after["access_key"] not in dump
    c.stop()
    everything = dump.encode() + b"".join(
        p.read_bytes() for p in pathlib.Path(c.dir).rglob("*") if p.is_file())
    assert after["access_key"].encode() in everything
    for u in (before, after):
        assert u["secret_key"].encode() not in everything

    restored = clusters("restored")
    restored.key = os.path.join(c.state, "cluster.key")
    ready = restored.spawn("--role=master", "--state", restored.state, *options,
                           "--restore", os.path.join(c.dir, "backup")
                           ).wait_ready()
    assert list(users(restored)) == ["before"]
    assert user_of(ready["api.webhdfs"],
                   basic("before", before["secret_key"])) == "before"
