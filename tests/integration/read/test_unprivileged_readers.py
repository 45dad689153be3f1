"""Users who may read a mountpoint, and have no part in its cluster."""

import json
import os
import shutil
import signal
import subprocess
import time

import pytest

import acached


@pytest.fixture
def nobody(cluster, workdir, tree):
    """nobody(argument...) runs acached as a user who owns nothing here."""
    if os.geteuid() != 0 or not shutil.which("setpriv"):
        pytest.skip("needs root, to be somebody else")
    program = os.path.join(workdir, "acached")
    shutil.copy(cluster.program, program)
    for d in workdir, cluster.dir, tree[0]:
        os.chmod(d, 0o755)

    def run(*argv, status=0):
        p = subprocess.run(
            ["setpriv", "--reuid", "nobody", "--regid", "nogroup",
             "--clear-groups", program, *argv], env=cluster.env(HOME="/"),
            capture_output=True, text=True, timeout=60, check=False)
        assert p.returncode == status, (argv, p.stdout, p.stderr)
        return p

    return run


@pytest.fixture
def old_tree(tree):
    """The tree, when its files can be cached: what a directory's files were
    changed to just now is not."""
    top, names = tree
    newest = max(os.stat(os.path.join(top, n)).st_ctime for n in names)
    acached.wait_for("files that are old enough to be cached",
                     lambda: time.time() > newest + 2.1)
    return tree


def test_who_may_read_files_may_load_and_explain_them(cluster, nobody,
                                                      old_tree):
    top, names = old_tree
    secret = os.path.join(top, names[0])
    os.chmod(secret, 0o600)
    size = sum(os.path.getsize(os.path.join(top, n)) for n in names)
    hidden = os.path.getsize(secret)
    cluster.start("--ufs", "file://" + top)
    where = cluster.mountpoint

    def du():
        p = nobody("fs", "du", "--json", where, status=3)
        assert names[0] in p.stderr and "ermission denied" in p.stderr
        return json.loads(p.stdout)[0]

    before = du()
    assert before["files"] == len(names) - 1
    assert before["bytes"] == size - hidden and before["cached"] == 0
    assert names[0] in nobody("fs", "load", where, status=3).stderr
    acached.wait_for("what was read is written to the cache",
                     lambda: du()["cached"] == size - hidden, 30)
    # By somebody who may: it was not loaded.
    assert cluster.fs_json("explain", "/" + names[0])["workers"][0][
        "present"] == 0
    last = os.path.join(where, names[-1])
    said = nobody("fs", "explain", last).stdout
    n = os.path.getsize(os.path.join(top, names[-1]))
    assert "%d of %d bytes cached" % (n, n) in said
    assert "last open" not in said  # it would be that of the command
    nobody("fs", "explain", os.path.join(where, names[0]), status=1)
    # The cluster itself stays closed.
    nobody("fs", "free", where, status=1)
    nobody("fs", "du", "--state", cluster.state, "/", status=1)


def test_a_link_to_what_is_meant_is_followed(cluster, nobody, old_tree,
                                             workdir):
    top, names = old_tree
    cluster.start("--ufs", "file://" + top)

    def all_cached(link):
        said = json.loads(nobody("fs", "du", "--json", link).stdout)[0]
        return said["cached"] == said["bytes"] > 0 and said

    for name, to in ("data", ""), ("file", names[-1]):
        link = os.path.join(workdir, name)
        os.symlink(os.path.join(cluster.mountpoint, to), link)
        files = len(names) if name == "data" else 1
        assert json.loads(nobody("fs", "load", "--json", link).stdout)[
            "files"] == files
        said = acached.wait_for("what was read is written to the cache",
                                lambda link=link: all_cached(link), 30)
        assert said["files"] == files


def test_copies_are_counted_once(cluster, nobody, old_tree):
    top, names = old_tree
    cluster.master_node("--ufs", "file://" + top)
    cluster.worker_node("one")
    mounted = cluster.fuse_node("fuse").mountpoint
    cluster.wait_workers(1)
    cluster.fs("load", "/")
    cluster.worker_node("two")
    cluster.wait_workers(2)
    cluster.fs("load", "/")  # what is the new one's now, it gets

    def bytes_of(name):
        workers = cluster.fs_json("explain", "/" + name)["workers"]
        return sum(w["present"] for w in workers)

    size = {n: os.path.getsize(os.path.join(top, n)) for n in names}
    twice = [n for n in names if bytes_of(n) == 2 * size[n] > 0]
    assert twice
    said = json.loads(nobody("fs", "explain", "--json",
                             os.path.join(mounted, twice[0])).stdout)
    assert said["present"] == size[twice[0]]
    assert not said["why"]


def test_a_worker_that_hangs_holds_nobody_up(cluster, nobody, old_tree):
    top, names = old_tree
    cluster.master_node("--ufs", "file://" + top)
    cluster.worker_node("one")
    two = cluster.worker_node("two")
    fuse = cluster.fuse_node("fuse")
    cluster.wait_workers(2)
    two.signal(signal.SIGSTOP)
    said = json.loads(nobody("fs", "du", "--json", fuse.mountpoint).stdout)
    assert said[0]["files"] == len(names)
    # Who has given up is less patient for a while, with others too.
    assert "gave up waiting for a worker" not in fuse.started.tail()
