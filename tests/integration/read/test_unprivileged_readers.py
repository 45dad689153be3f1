"""Commands for users who can read a mountpoint but have no access to its
cluster."""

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
    """nobody(argument...) runs acached as the unprivileged user nobody."""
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
    """The tree, once its files are old enough to be cached."""
    top, names = tree
    newest = max(os.stat(os.path.join(top, n)).st_ctime for n in names)
    acached.wait_for("files that are old enough to be cached",
                     lambda: time.time() > newest + 2.1)
    return tree


def test_a_user_may_load_and_explain_the_files_that_it_can_read(
        cluster, nobody, old_tree):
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
    # Check as a privileged user that the unreadable file was not loaded.
    assert cluster.fs_json("explain", "/" + names[0])["workers"][0][
        "present"] == 0
    last = os.path.join(where, names[-1])
    output = nobody("fs", "explain", last).stdout
    n = os.path.getsize(os.path.join(top, names[-1]))
    assert "%d of %d bytes cached" % (n, n) in output
    assert "last open" not in output  # It would be the command's own open.
    nobody("fs", "explain", os.path.join(where, names[0]), status=1)
    # The cluster itself remains inaccessible.
    nobody("fs", "free", where, status=1)
    nobody("fs", "du", "--state", cluster.state, "/", status=1)


def test_a_symlink_into_the_mountpoint_is_followed(
        cluster, nobody, old_tree, workdir):
    top, names = old_tree
    cluster.start("--ufs", "file://" + top)

    def all_cached(link):
        output = json.loads(nobody("fs", "du", "--json", link).stdout)[0]
        return output["cached"] == output["bytes"] > 0 and output

    for name, to in ("data", ""), ("file", names[-1]):
        link = os.path.join(workdir, name)
        os.symlink(os.path.join(cluster.mountpoint, to), link)
        files = len(names) if name == "data" else 1
        assert json.loads(nobody("fs", "load", "--json", link).stdout)[
            "files"] == files
        output = acached.wait_for("what was read is written to the cache",
                                  lambda link=link: all_cached(link), 30)
        assert output["files"] == files


def test_replicas_are_counted_once(cluster, nobody, old_tree):
    top, names = old_tree
    cluster.master_node("--ufs", "file://" + top)
    cluster.worker_node("one")
    mounted = cluster.fuse_node("fuse").mountpoint
    cluster.wait_workers(1)
    cluster.fs("load", "/")
    cluster.worker_node("two")
    cluster.wait_workers(2)
    # The new worker gets the files that are now its share.
    cluster.fs("load", "/")

    def bytes_of(name):
        workers = cluster.fs_json("explain", "/" + name)["workers"]
        return sum(w["present"] for w in workers)

    size = {n: os.path.getsize(os.path.join(top, n)) for n in names}
    twice = [n for n in names if bytes_of(n) == 2 * size[n] > 0]
    assert twice
    output = json.loads(nobody("fs", "explain", "--json",
                               os.path.join(mounted, twice[0])).stdout)
    assert output["present"] == size[twice[0]]
    assert not output["why"]


def test_a_hung_worker_does_not_block_du(cluster, nobody, old_tree):
    top, names = old_tree
    cluster.master_node("--ufs", "file://" + top)
    cluster.worker_node("one")
    two = cluster.worker_node("two")
    fuse = cluster.fuse_node("fuse")
    cluster.wait_workers(2)
    two.signal(signal.SIGSTOP)
    output = json.loads(nobody("fs", "du", "--json", fuse.mountpoint).stdout)
    assert output[0]["files"] == len(names)
    # A timeout would shorten the mountpoint's later waits, also for other
    # users.
    assert "gave up waiting for a worker" not in fuse.started.tail()
