"""Entries that exist only in the cache, outside any mount: commands change
them, and mountpoints show them."""

import errno
import json
import os

import pytest

import acached


@pytest.fixture
def mixed(cluster, tree):
    """A cluster whose only mount is a read-only storage at /s."""
    cluster.start()
    cluster.fs("mount", "/s", "file://" + tree[0])
    cluster.name = sorted(os.listdir(tree[0]))[0]
    return cluster


def refused(c, message, *words):
    p = c.fs(*words, check=False)
    assert p.returncode == 1, p
    assert message in p.stderr, p.stderr


def listed(c, path):
    """Mode, state and name of each entry."""
    lines = [w.split() for w in c.fs("ls", path).stdout.splitlines()]
    return [(w[0], w[4], w[-1]) for w in lines]


def test_entries_are_made_moved_and_removed(mixed):
    c = mixed
    old = os.umask(0o022)
    try:
        assert c.fs("mkdir", "/d").stdout == (
            "Successfully created directory /d\n")
        assert c.fs("touch", "/d/f").stdout == "/d/f has been created\n"
    finally:
        os.umask(old)
    assert listed(c, "/d") == [("-rw-r--r--", "NOT_PERSISTED", "/d/f")]
    refused(c, "/d: ", "mkdir", "/d")
    refused(c, "/d/f: ", "touch", "/d/f")
    refused(c, "/x/y/z: the parent directory does not exist; use -p to",
            "mkdir", "/x/y/z")
    c.fs("mkdir", "-p", "/x/y/z", "/d")
    assert c.fs("mv", "/d/f", "/x/y").stdout == "Renamed /d/f to /x/y\n"
    assert listed(c, "/x/y") == [
        ("-rw-r--r--", "NOT_PERSISTED", "/x/y/f"),
        ("drwxr-xr-x", "NOT_PERSISTED", "/x/y/z")]
    c.fs("touch", "/f")
    refused(c, "/x/y: ", "mv", "/f", "/x/y")
    refused(c, "/f to /none/f: No such file", "mv", "/f", "/none/f")
    refused(c, 'use "rm -R /x"', "rm", "/x")
    assert c.fs("rm", "-R", "/x", "/f").stdout == (
        "/x has been removed\n/f has been removed\n")
    refused(c, "/x: ", "rm", "-R", "/x")
    assert [e[2] for e in listed(c, "/")] == ["/d", "/s"]


def test_permissions_and_owners_are_changed(mixed):
    c = mixed
    c.fs("mkdir", "-p", "/d/e")
    c.fs("touch", "/d/e/f")
    assert c.fs("chmod", "640", "/d/e/f").stdout == (
        "Changed permission of /d/e/f to 640\n")
    assert c.fs("chown", "12:34", "/d/e/f").stdout == (
        "Changed owner:group of /d/e/f to 12:34\n")
    st = os.stat(c.at("d", "e", "f"))
    assert (st.st_mode & 0o7777, st.st_uid, st.st_gid) == (0o640, 12, 34)
    c.fs("chmod", "-R", "700", "/d")
    c.fs("chown", "-R", ":56", "/d")
    for name in ("d", "d/e", "d/e/f"):
        value = c.fs_json("stat", "/" + name)
        assert (value["mode"], value["gid"]) == ("0700", 56)
    for words in (["chmod", "rwx", "/d"], ["chmod", "--", "-1", "/d"],
                  ["chown", "no-such-user", "/d"], ["chown", ":", "/d"]):
        assert c.fs(*words, check=False).returncode == 2


def test_recursive_changes_skip_a_read_only_mount(mixed):
    c = mixed
    c.fs("mkdir", "-p", "/a/before/x", "/a/then/y")
    c.fs("mount", "/a/mount", c.fs_json("mount")[0]["uri"])
    mode = c.fs_json("stat", "/a/mount")["mode"]
    c.fs("chmod", "-R", "700", "/a")
    for name in ("/a", "/a/before", "/a/before/x", "/a/then", "/a/then/y"):
        assert c.fs_json("stat", name)["mode"] == "0700", name
    assert c.fs_json("stat", "/a/mount")["mode"] == mode
    refused(c, "has a mount at or below it", "rm", "-R", "/a")


def test_entries_of_a_read_only_mount_cannot_be_changed(mixed):
    c = mixed
    stored = "/s/" + c.name
    for words in (["mkdir", "/s/new"], ["touch", "/s/new"], ["rm", stored],
                  ["rm", "-R", "/s"], ["mv", stored, "/x"],
                  ["chmod", "600", stored], ["chown", "1", "/s"]):
        refused(c, "is on a read-only mount", *words)
    refused(c, "", "rm", "-R", "/")
    assert listed(c, stored)[0][1] == "PERSISTED"
    p = c.fs("rm", "--json", stored, check=False)
    assert "is on a read-only mount" in json.loads(p.stdout)["error"]


def test_a_read_only_mountpoint_shows_cache_only_entries(mixed):
    c = mixed
    assert sorted(os.listdir(c.at())) == ["s"]
    c.fs("mkdir", "/d")
    c.fs("touch", "/d/f")
    acached.wait_for("it is seen", lambda: os.path.exists(c.at("d", "f")), 10)
    with open(c.at("d", "f"), "rb") as f:
        assert f.read() == b""
    assert os.listdir(c.at("d")) == ["f"]
    assert c.fs("cat", "/d/f").stdout == ""
    with pytest.raises(OSError) as e:
        open(c.at("d", "f"), "wb")
    assert e.value.errno == errno.EROFS
    c.fs("mv", "/d/f", "/d/g")
    acached.wait_for("it is moved", lambda: os.listdir(c.at("d")) == ["g"], 10)
    c.fs("rm", "-R", "/d")
    acached.wait_for("it is gone", lambda: not os.path.exists(c.at("d")), 10)


def test_cache_only_entries_outlive_a_crash(mixed):
    c = mixed
    c.fs("mkdir", "-p", "/a/b")
    c.fs("touch", "/a/b/f")
    c.wait_restarted("master", c.kill("master"))
    assert [e[2] for e in listed(c, "/a/b")] == ["/a/b/f"]
