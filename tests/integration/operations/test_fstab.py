"""Mounting from fstab(5) with mount(8), and how the mount helper finds
acached."""

import os
import shutil
import subprocess

import pytest

import acached
import fstab


@pytest.fixture
def line(cluster, tree, workdir):
    """line(SOURCE) writes a one-line fstab and mounts it.  It may be called
    repeatedly."""
    cluster.start("--ufs", "file://" + tree[0])
    where = os.path.join(workdir, "by fstab")
    os.mkdir(where)
    file = os.path.join(workdir, "fstab")
    env = cluster.env(ACACHED_STATE_DIR=cluster.state)

    def mount(source):
        with open(file, "w") as f:
            f.write("%s  %s  fuse.acached  defaults,_netdev  0 0\n" % (
                source, where.replace(" ", "\\040")))
        return subprocess.run(["mount", "-a", "-T", file], env=env, text=True,
                              capture_output=True, timeout=60, check=False)

    with fstab.helper_installed(cluster.program):
        mount.where = where
        yield mount
        subprocess.run(["umount", where], timeout=20, check=False)


@pytest.mark.parametrize("source,shown", [
    ("none", ""), ("none:/", ""), ("none:/class1", "class1"),
    ("unix:{}/master/sock", ""), ("unix:{}/master/sock:/class1", "class1"),
    ("{tcp}", ""), ("{tcp}:/class1", "class1")])
def test_a_line_may_be_mounted_again(line, cluster, tree, source, shown):
    for _ in range(3):
        p = line(source.format(cluster.state,
                               tcp=cluster.ready["master"]))
        assert (p.returncode, p.stderr) == (0, "")
        assert len(acached.mounts_below(line.where)) == 1
        acached.read_all(line.where, os.path.join(tree[0], shown))


def test_a_dead_mountpoint_is_remounted_and_another_path_refused(
        line, cluster, tree):
    assert line("none:/class1").returncode == 0
    p = line("none:/class0")
    assert p.returncode == 32 and "acached stop " + line.where in p.stderr
    p = line("127.0.0.1:9:/class1")
    assert p.returncode == 32 and "acached stop " + line.where in p.stderr
    cluster.kill_tree()
    cluster.start()
    assert line("none:/class1").returncode == 0
    acached.read_all(line.where, os.path.join(tree[0], "class1"))


@pytest.mark.parametrize("link", [False, True])
def test_the_helper_finds_the_program_beside_it(cluster, tree, workdir, link):
    """The prefix was chosen at install time, not at build time."""
    prefix = os.path.join(workdir, "prefix")
    for d in "bin", "sbin", "mnt", "elsewhere":
        os.makedirs(os.path.join(prefix, d))
    shutil.copy(cluster.program, os.path.join(prefix, "bin/acached"))
    helper = fstab.make_helper(os.path.join(prefix, "sbin"),
                               "/nowhere/bin")
    if link:
        linked = os.path.join(prefix, "elsewhere/mount.fuse.acached")
        os.symlink(helper, linked)
        helper = linked
    cluster.start("--ufs", "file://" + tree[0])
    where = os.path.join(prefix, "mnt")
    env = cluster.env(ACACHED_STATE_DIR=cluster.state, PATH="/usr/bin:/bin")
    subprocess.run([helper, "none", where], check=True, env=env, timeout=30)
    acached.read_all(where, tree[0])
