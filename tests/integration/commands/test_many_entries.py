"""Commands keep the calls for many entries in flight, in the right order."""

import concurrent.futures
import contextlib
import hashlib
import os
import re

import acached
import pytest
import s3proxy
from fileio import put

DIRS = ["top/d%d" % d for d in range(3)] + ["top/d0/deep"]
FILES = ["%s/f%03d" % (d, f) for d in DIRS for f in range(150)]


@pytest.fixture
def as_owner(cluster):
    """Runs a command as the user who owns a tree of FILES."""
    for name in DIRS:
        os.makedirs(cluster.storage + "/" + name)
    for name in FILES:
        put(cluster.storage + "/" + name, b"")
    master = cluster.master_node("--set", "master.http=127.0.0.1:0")
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    cluster.fs("chown", "-R", "1234:1234", "/")
    ann = cluster.add_user("ann", "--uid", "1234", "--gid", "1234")
    env = cluster.env(ACACHED_ACCESS_KEY=ann["access_key"],
                      ACACHED_SECRET_KEY=ann["secret_key"])
    del env["ACACHED_CLUSTER_KEY_FILE"]

    def run(*words, check=True):
        return cluster.run("fs", *words, "--master", cluster.master, env=env,
                           check=check)
    run.master = master
    return run


def test_recursive_changes_share_journal_entries(cluster, as_owner):
    def journal():
        now = as_owner.master.metrics("master")
        return [now["acached_journal_%s_total" % n]
                for n in ("records", "entries")]

    for command, mode in (("chmod -R 750", "rwxr-x---"),
                          ("setfacl -R -m other::r--", "rwxr-xr--"),
                          ("rm -R -f", None)):
        before = journal()
        as_owner(*command.split(), "/top")
        records, entries = (b - a for a, b in zip(before, journal()))
        assert records >= len(FILES) and entries < len(FILES) / 2, command
        if mode:
            shown = cluster.fs("ls", "-R", "/top").stdout
            assert shown.count(mode) == len(FILES) + len(DIRS)
    assert cluster.fs("ls", "/").stdout == ""


def test_the_matches_of_a_wildcard_share_journal_entries(cluster, as_owner):
    def entries():
        now = as_owner.master.metrics("master")
        return now["acached_journal_entries_total"]

    paths = ["/" + name for name in FILES if "/d1/" in name]
    for command, mode in (("chmod 600", "rw-------"),
                          ("chmod g=u", "rw-rw----"), ("rm -f", None)):
        before = entries()
        told = as_owner(*command.split(), "/top/d1/*").stdout
        assert entries() - before < len(paths) / 2, command
        assert re.findall(r"/top/\S+", told) == paths
        shown = cluster.fs("ls", "/top/d1").stdout
        assert shown.count(mode) == len(paths) if mode else not shown


def test_dependent_arguments_keep_their_order(cluster, as_owner):
    cluster.fs("chmod", "-R", "000", "/top")
    as_owner("chmod", "u+rwx", "/top", "/top/d0", "/top/d0/deep",
             "/top/d0/deep/f000")
    as_owner("chmod", "o=g,g=u", "/top/d1", *["/top/d0/deep/f000"] * 2)
    assert "rwxrwxrwx" in cluster.fs("ls", "/top/d0/deep/f000").stdout


@pytest.mark.parametrize("command", ["chmod -R u+rwx",
                                     "setfacl -R -m user::rwx"])
def test_a_directory_is_changed_before_it_is_listed(cluster, as_owner, command):
    cluster.fs("chmod", "-R", "000", "/top")
    assert as_owner("ls", "/top", check=False).returncode == 1
    as_owner(*command.split(), "/top")
    shown = cluster.fs("ls", "-R", "/top").stdout
    assert shown.count("rwx------") == len(FILES) + len(DIRS)


def test_rm_keeps_only_the_way_to_what_it_may_not_remove(cluster, as_owner):
    cluster.fs("chmod", "500", "/top/d0/deep")
    p = as_owner("rm", "-R", "-f", "/top", check=False)
    assert p.returncode == 3 and "/top/d0/deep/f149" in p.stderr
    left = {e["path"][1:] for e in cluster.fs_json("ls", "-R", "/top")}
    assert left == {"top/d0", *(n for n in DIRS + FILES if "deep" in n)}


@pytest.fixture
def proxy(cluster, bucket):
    with contextlib.closing(s3proxy.S3Proxy(
            bucket.server.endpoint, more=["--storage", "s3"])) as p:
        cluster.start(mountpoint=False)
        cluster.mount_s3("/b", bucket.name, p.endpoint)
        yield p


def run_when_held(cluster, proxy, n, *words):
    """Lets the stalled requests go on when `n` of them wait at once."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(cluster.fs, *words, check=False)
        try:
            acached.wait_for("%d requests" % n, lambda: proxy.held() >= n)
        finally:
            proxy.clear()
        return result.result()


def test_many_files_are_read_at_once_and_printed_in_order(cluster, bucket,
                                                          proxy):
    files = {"/b/f%02d" % i: b"%d." % i * i for i in reversed(range(80))}
    files["/b/f40"] = b"long" * (1 << 19)
    for path, data in files.items():
        bucket.put(path[3:], data)
    words = list(files)
    words[30:30] = ["/b/none", "/b"]
    proxy.inject({"fault": "stall", "kind": "get", "after": 1})
    p = run_when_held(cluster, proxy, 8, "checksum", *words)
    assert p.stdout.splitlines() == [
        "md5sum: %s  %s" % (hashlib.md5(data).hexdigest(), path)
        for path, data in files.items()]
    assert p.returncode == 3 and len(p.stderr.splitlines()) == 2
    assert "/b/none: No such" in p.stderr and "/b: is a directory" in p.stderr
    for command, part in (("cat", slice(None)), ("head -c 9", slice(9)),
                          ("tail -c 9", slice(-9, None))):
        assert cluster.fs(*command.split(), *files, text=False).stdout == \
            b"".join(data[part] for data in files.values())


def test_several_directories_are_compared_at_once(cluster, bucket, proxy):
    for i in range(20):
        bucket.put("d%02d/f" % i, b"x")
    cluster.fs("ls", "-R", "/b")
    bucket.put("d07/new", b"x")
    proxy.inject({"fault": "stall", "kind": "list", "key": "prefix=d"})
    p = run_when_held(cluster, proxy, 4, "checkConsistency", "/b")
    assert (p.returncode, p.stdout.splitlines()[1:]) == \
        (1, ["/b/d07/new  (new)"])


def test_differences_are_printed_in_a_fixed_order(cluster, bucket, proxy):
    for name in "abcd":
        bucket.put(name + "/f", b"x")
    cluster.fs("ls", "-R", "/b")
    for name in "abcd":
        bucket.put(name + "/new", b"x")
    proxy.inject({"fault": "stall", "kind": "list", "key": "prefix=a"})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(cluster.fs, "checkConsistency", "/b", check=False)
        try:
            acached.wait_for("the first listing", proxy.held)
            cluster.fs("checkConsistency", "/b/d", check=False)
        finally:
            proxy.clear()
    assert result.result().stdout.splitlines()[1:] == \
        ["/b/%s/new  (new)" % name for name in "abcd"]
