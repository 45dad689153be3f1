"""No account gains access through an ACL's mask, or because acached has dropped
a name."""

import os
import struct
import subprocess

import acached
import pytest

OWNER, COLLEAGUE, MEMBER, GROUP = 4001, 4002, 4003, 4100
SHARED = f"u::6 u:{COLLEAGUE}:4 g::0 m::4 o::0"

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def run_as(uid, script):
    return subprocess.run(["sh", "-c", script], user=uid, group=GROUP,
                          extra_groups=[], capture_output=True,
                          check=False).returncode == 0


def readers(path):
    return [uid for uid in (OWNER, COLLEAGUE, MEMBER)
            if run_as(uid, f"cat {path}")]


def make_file(path, mode=0o600):
    with open(path, "w") as f:
        f.write("labels")
    os.chown(path, OWNER, GROUP)
    os.chmod(path, mode)


def set_acl(path, text, kind="access"):
    tags, entries = {"u": 1, "g": 4, "m": 16, "o": 32}, b""
    for tag, who, may in (entry.split(":") for entry in text.split()):
        entries += struct.pack("<HHi", tags[tag] << bool(who), int(may),
                               int(who or -1))
    os.setxattr(path, "system.posix_acl_" + kind, b"\2\0\0\0" + entries)


@pytest.fixture
def stored(cluster):
    os.makedirs(cluster.storage)
    for path in cluster.dir, os.path.dirname(cluster.dir), cluster.storage:
        os.chmod(path, os.stat(path).st_mode | 0o055)
    return cluster.storage


@pytest.mark.parametrize("options", ["writable", "writable,acl"])
def test_a_stored_acl_is_never_exceeded(cluster, stored, options):
    for name in "f", "edited":
        make_file(f"{stored}/{name}")
        set_acl(f"{stored}/{name}", SHARED)
    make_file(stored + "/barred")
    set_acl(stored + "/barred", f"u::6 u:{MEMBER}:0 g::4 m::4 o::4")
    cluster.start_writable("-o", options)
    f = cluster.at("f")
    assert readers(f) == readers(cluster.at("barred")) == [OWNER]
    for change in f"touch {f}", f"echo new >{f}", f"chmod 660 {f}":
        assert run_as(OWNER, change)
        assert readers(f) == [OWNER]
        cluster.fs("persist", "/")
        assert readers(stored + "/f") == [OWNER, COLLEAGUE]
    assert run_as(OWNER, f"chmod 600 {f}")
    subprocess.run(["sed", "-i", "s/a/b/", cluster.at("edited")], check=True)
    cluster.fs("persist", "/")
    assert readers(stored + "/f") == readers(stored + "/edited") == [OWNER]


@pytest.mark.parametrize("below", ["", "/d"])
def test_a_new_file_follows_the_default_acl(cluster, stored, below):
    os.makedirs(stored + below, exist_ok=True)
    set_acl(stored + below, f"u::7 u:{COLLEAGUE}:7 g::0 m::7 o::0", "default")
    cluster.start_writable()
    new = cluster.at(below.lstrip("/"), "new")
    with open(new, "w") as f:
        f.write("labels")
    os.chown(new, OWNER, GROUP)
    assert readers(new) == [OWNER]
    cluster.fs("persist", "/")
    assert readers(stored + below + "/new") == [OWNER, COLLEAGUE]


def test_an_acl_of_the_journal_is_never_exceeded(cluster, stored):
    make_file(stored + "/f")
    _, (node,) = cluster.start_writable_nodes(1, 1)
    plain = node.mountpoint + "/f"
    checked = cluster.fuse_node("acl", "-o", "writable,acl").mountpoint + "/f"
    set_acl(checked, SHARED)
    assert run_as(OWNER, f"echo more >>{plain}")
    cluster.fs("persist", "/")
    assert readers(plain) == readers(stored + "/f") == [OWNER]
    cluster.fs("copyToLocal", "/f", stored + "/../copy")
    assert not os.stat(stored + "/../copy").st_mode & 0o077
    for _ in range(2):
        assert readers(checked) == [OWNER, COLLEAGUE]
        cluster.fs("rm", "--cache-only", "/f")


def test_permissions_outlive_a_removal_from_the_cache(cluster, stored, bucket):
    bucket.put("top/old", b"old")
    cluster.start_writable()
    cluster.fs("mount", "--writable", "/b", bucket.uri,
               *acached.s3_options(bucket.proxy.endpoint))
    top = cluster.at("b", "top")
    os.makedirs(top + "/a/private")
    make_file(top + "/a/f")
    make_file(top + "/a/private/f", 0o644)
    os.chown(top + "/a/private", OWNER, GROUP)
    os.chmod(top + "/a/private", 0o700)
    cluster.fs("persist", "/b")
    assert sorted(os.listdir(top)) == ["a", "old"]
    bucket.put("top/added", b"new")
    bucket.put("top/a/f", b"replaced")
    for _ in range(2):
        cluster.fs("rm", "-R", "--cache-only", "/b/top")
        assert sorted(os.listdir(top)) == ["a", "added", "old"]
        assert readers(top + "/a/f") == readers(top + "/a/private/f") == [OWNER]
        assert os.stat(top + "/a/f").st_size == len("replaced")


def test_permissions_outlive_a_dropped_removal(cluster, bucket):
    cluster.start_writable()
    cluster.fs("mount", "--writable", "/b", bucket.uri,
               *acached.s3_options(bucket.proxy.endpoint))
    top = cluster.at("b", "top")
    os.makedirs(top + "/private")
    make_file(top + "/private/f")
    os.chmod(top + "/private", 0o700)
    was = os.stat(top + "/private/f").st_mode
    cluster.fs("persist", "/b")
    bucket.put("top/private/f", b"another program's")
    os.unlink(top + "/private/f")
    os.rmdir(top + "/private")
    os.rmdir(top)
    cluster.fs("persist", "/b")
    acached.wait_for("the file is back",
                     lambda: os.path.exists(top + "/private/f"))
    assert os.stat(top + "/private").st_mode & 0o777 == 0o700
    assert os.stat(top + "/private/f").st_mode == was


@pytest.mark.parametrize("created_again", [False, True])
def test_a_tree_that_comes_back_exposes_no_file(cluster, stored, bucket,
                                                created_again):
    cluster.start_writable()
    cluster.fs("mount", "--writable", "/b", bucket.uri,
               *acached.s3_options(bucket.proxy.endpoint))
    top = cluster.at("b", "top")
    os.makedirs(top + "/public")
    make_file(top + "/public/f")
    cluster.fs("persist", "/b")
    bucket.put("top/public/f", b"another program's")
    cluster.fs("rm", "-R", "/b/top")
    if created_again:
        os.makedirs(top + "/public", exist_ok=True)
    cluster.fs("persist", "/b")

    def is_back():
        cluster.fs("ls", "-R", "-f", "/b")
        return os.path.exists(top + "/public/f")
    acached.wait_for("the file is back", is_back)
    assert run_as(MEMBER, f"test -d {top}/public")
    assert not {COLLEAGUE, MEMBER} & set(readers(top + "/public/f"))
