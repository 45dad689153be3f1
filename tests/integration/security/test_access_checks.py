"""Mountpoints and commands with a scoped token or a user's keys: the master
lets them do their everyday work, and nothing else."""

import errno
import fcntl
import json
import os

import pytest

import joined
from acached import wait_for
from quorum import Masters
from readtree import read_whole

CONTENT = bytes(range(256)) * 40


def long(test):
    return pytest.mark.long(pytest.mark.timeout(280)(test))


def start(cluster, masters=None):
    """Mounts a directory with teams/a and teams/secret at /data."""
    for team in ("a", "secret"):
        os.makedirs(os.path.join(cluster.storage, "teams", team, "dir"))
        with open(os.path.join(cluster.storage, "teams", team, "dir", "f"),
                  "wb") as f:
            f.write(CONTENT)
    if not masters:
        cluster.master_node()
    cluster.worker_node("w")
    cluster.fs("mount", "--writable", "/data", "file://" + cluster.storage)


def team_token(cluster, *more):
    return joined.token(cluster, "client", "--path", "/data/teams/a", *more)


def errno_of(action, *arguments):
    with pytest.raises(OSError) as caught:
        action(*arguments)
    return caught.value.errno


def commands(cluster, **credential):
    def fs(*argv, check=True):
        return joined.run(cluster, "fs", *argv, check=check, **credential)
    return fs


def test_a_mountpoint_of_the_root_shows_only_the_way(cluster):
    start(cluster)
    host = joined.mountpoint(cluster, "f", team_token(cluster),
                             "-o", "writable")
    own = host.at("data", "teams", "a")
    assert [os.path.relpath(top, host.mountpoint)
            for top, _, _ in os.walk(host.mountpoint)] == \
        [".", "data", "data/teams", "data/teams/a", "data/teams/a/dir"]
    assert read_whole(own + "/dir/f") == CONTENT
    assert os.statvfs(host.mountpoint).f_blocks > 0

    with open(own + "/new", "wb") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        f.write(CONTENT)
    with open(own + "/new", "ab") as f:
        f.write(b"more")
    os.link(own + "/new", own + "/link")
    os.rename(own + "/new", own + "/dir/f")
    assert read_whole(own + "/link") == CONTENT + b"more"

    os.symlink("../secret", own + "/out")
    assert errno_of(os.listdir, own + "/out") == errno.ENOENT
    assert errno_of(os.stat, own + "/../secret") == errno.ENOENT
    assert errno_of(os.mkdir, own + "/../x") in (errno.EACCES, errno.EROFS)

    # Changes by other hosts arrive, also those of the scope's own root.
    cluster.fs("rm", "/data/teams/a/link")
    assert not os.path.exists(own + "/link")
    cluster.fs("mv", "/data/teams/a", "/data/teams/gone")
    assert os.listdir(host.at("data", "teams")) == []
    assert not os.path.exists(own + "/dir/f")


@long
@pytest.mark.parametrize("profile", ["general", "dataset"])
def test_a_read_only_mountpoint_of_its_path(cluster, profile):
    start(cluster)
    host = joined.mountpoint(cluster, "f", team_token(cluster, "--read-only"),
                             "-o", profile + ",xattr",
                             path="/data/teams/a")
    assert os.listdir(host.mountpoint) == ["dir"]
    assert read_whole(host.at("dir", "f")) == CONTENT
    assert os.statvfs(host.mountpoint).f_bavail > 0
    assert os.getxattr(host.at("dir", "f"), "user.acached.ufs") \
        .endswith(b"/teams/a/dir/f")
    assert errno_of(os.mkdir, host.at("x")) == errno.EROFS


@long
def test_a_read_only_token_on_a_writable_mountpoint(cluster):
    start(cluster)
    host = joined.mountpoint(cluster, "f", team_token(cluster, "--read-only"),
                             "-o", "writable", path="/data/teams/a")
    assert errno_of(open, host.at("dir", "f"), "wb") == errno.EROFS
    assert errno_of(os.unlink, host.at("dir", "f")) == errno.EROFS
    assert read_whole(host.at("dir", "f")) == CONTENT


@long
def test_leases_and_locks_survive_a_new_leader(cluster):
    masters = Masters(cluster, 1)
    masters["first"].state = cluster.state
    master = masters.start("first")
    start(cluster, masters)
    one, two = (joined.mountpoint(cluster, name, team_token(cluster), "-o",
                                  "writable", path="/data/teams/a")
                for name in ("f", "g"))
    with open(one.at("dir", "f"), "rb") as held, \
            open(two.at("dir", "f"), "rb") as other:
        fcntl.flock(held, fcntl.LOCK_EX)
        assert os.listdir(two.at("dir")) == ["f"]
        master.kill()
        master.restart()
        os.mkdir(one.at("dir", "new"))
        assert sorted(os.listdir(two.at("dir"))) == ["f", "new"]
        assert errno_of(fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB) \
            == errno.EAGAIN
        os.unlink(one.at("dir", "f"))
        assert other.read() == CONTENT


@long
def test_everyday_commands_with_a_scoped_token(cluster):
    start(cluster)
    fs = commands(cluster, ACACHED_TOKEN=team_token(cluster))
    a = "/data/teams/a"
    cluster.fs("load", "/data/teams/secret")
    local = os.path.join(cluster.storage, "teams/secret/dir/f")
    for argv in (["ls", "-R", "/"], ["stat", "/data"], ["du", "/"],
                 ["count", "/"], ["mount"], ["mkdir", "-p", a + "/x/y"],
                 ["cp", a + "/dir/f", a + "/x/f"], ["touch", a + "/x/t"],
                 ["cp", "-R", a + "/x", a + "/z"], ["mv", a + "/z", a + "/w"],
                 ["chmod", "-R", "700", a + "/w"], ["getfacl", a + "/w"],
                 ["distributedCp", a + "/w", a + "/v"], ["persist", a],
                 ["load", a], ["load", "--progress", a],
                 ["explain", a + "/dir/f"], ["location", a + "/dir/f"],
                 ["checksum", a + "/v/f"], ["checkConsistency", a],
                 ["syncMetadata", a], ["ls", "-f", a], ["free", a],
                 ["setWriteType", a, "through"], ["getCapacityBytes"],
                 ["rm", "-R", a + "/w"]):
        p = fs(*argv)
        assert "secret" not in p.stdout + p.stderr, argv
    fs("copyFromLocal", local, a + "/copy")
    assert read_whole(os.path.join(cluster.storage, "teams/a/copy")) == CONTENT

    for command in ("ls", "stat", "cat", "load", "free", "persist", "rm"):
        hidden, missing = (
            fs(command, "/data/teams/" + name, check=False)
            for name in ("secret", "absent"))
        assert hidden.returncode == missing.returncode != 0
        assert hidden.stderr.replace("secret", "absent") == missing.stderr
    for argv in (["pin", a], ["setQuota", a, "1GiB"], ["free", "/"],
                 ["rm", "-R", a], ["mv", a + "/copy", "/data/teams/b"]):
        assert fs(*argv, check=False).returncode != 0, argv
    assert os.path.exists(os.path.join(cluster.storage, "teams/a/copy"))


@long
def test_everyday_commands_of_a_user(cluster):
    start(cluster)
    keys = cluster.add_user("alice", "--uid", "1001", "--rights", "read,write")
    fs = commands(cluster, ACACHED_ACCESS_KEY=keys["access_key"],
                  ACACHED_SECRET_KEY=keys["secret_key"],
                  ACACHED_MASTER_ADDRESSES=cluster.master)
    a = "/data/teams/a"
    cluster.fs("chown", "1001", a)
    cluster.fs("chmod", "700", "/data/teams/secret")
    fs("mkdir", "-p", a + "/x/y")
    fs("cp", a + "/dir/f", a + "/x/y/f")
    fs("chmod", "400", a + "/x/y/f")
    fs("cp", "-R", a + "/x", a + "/z")
    fs("persist", a)
    assert json.loads(fs("stat", "--json", a + "/z/y/f").stdout)["uid"] == 1001
    assert read_whole(os.path.join(cluster.storage, "teams/a/z/y/f")) == CONTENT
    fs("rm", "-R", a + "/x")
    wait_for("the tree is removed", lambda: not os.path.exists(
        os.path.join(cluster.storage, "teams/a/x")))

    for argv in (["cat", "/data/teams/secret/dir/f"],
                 ["ls", "/data/teams/secret"], ["rm", "-R", a + "/dir"],
                 ["chmod", "777", a + "/dir"], ["chown", "0", a + "/z"]):
        assert fs(*argv, check=False).returncode != 0, argv
    assert cluster.fs("test", "-f", a + "/dir/f").returncode == 0
