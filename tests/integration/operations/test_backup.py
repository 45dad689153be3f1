"""Backing up a cluster, and starting new clusters from the backup."""

import os
import re
import shutil

import pytest

import acached
from quorum import Masters


@pytest.fixture
def saved(cluster, bucket, tree, workdir):
    """A cluster with a bucket and a directory mounted, and a backup of it."""
    top, names = tree
    bucket.upload(top, names)
    cluster.start()
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    cluster.fs("mount", "/local", "file://" + top)
    acached.read_all(cluster.at("s3"), top)
    file = os.path.join(workdir, "saved")
    output = cluster.admin_json("backup", file)
    assert output["file"] == file
    assert output["bytes"] == os.path.getsize(file)
    assert output["cluster"] == cluster.report()["cluster"]
    assert os.stat(file).st_mode & 0o777 == 0o600
    return file


def other(clusters, cluster):
    """A new cluster that shares only the key with the first one."""
    new = clusters("new")
    new.key = os.path.join(cluster.state, "cluster.key")
    return new


def test_a_backup_is_restored_to_a_different_number_of_masters(
        clusters, tree, workdir):
    old, new = Masters(clusters("old"), 2), Masters(clusters("new"), 3)
    shutil.copy(old.cluster.key, new.cluster.key)
    file = os.path.join(workdir, "saved")
    old.start_all()
    old.write("/data", tree[0])
    old.run("admin", "backup", file)
    old.write("/later", tree[0])

    new.start("first", "--restore", file)
    for name in ("second", "third"):
        new.start(name, "--join", new["first"].address)
    new.wait_voters(3)
    new["first"].kill()
    assert new.mounts() == {"/data"}
    new["first"].restart()  # with --restore, as before
    new.wait_voters(3)
    new.write("/more", tree[0])
    acached.wait_for("the one that came back is compared too", lambda:
                     "3 masters: all have the same tree" in
                     new.run("admin", "fsck", check=False).stdout, 60, 0.2)
    assert new.mounts() == {"/data", "/more"}
    assert old.mounts() == {"/data", "/later"}


def refuse(cluster, file, *message):
    """Asserts that the restore fails with one error; returns the journal files
    in the state directory."""
    p = cluster.run("--role=master", "--state", cluster.state, "--restore",
                    file, check=False)
    assert p.returncode == 1
    errors = [line for line in p.stderr.splitlines() if "error=" in line]
    assert len(errors) == 1, p.stderr
    for s in message:
        assert s in errors[0]
    master = os.path.join(cluster.state, "master")
    return sorted(f for f in os.listdir(master)
                  if f.startswith(("raft", "ckpt")))


def test_another_cluster_starts_from_the_backup(clusters, cluster, saved, tree):
    top, _ = tree
    cluster.fs("unmount", "/local")  # after the backup was made
    new = other(clusters, cluster).start("--restore", saved)
    assert new.report()["cluster"] != cluster.report()["cluster"]
    assert {m["path"] for m in new.fs_json("mount")} == {"/s3", "/local"}
    acached.read_all(new.at("s3"), top)
    acached.read_all(new.at("local"), top)

    # The old cluster keeps running alongside.
    acached.read_all(cluster.at("s3"), top)
    assert {m["path"] for m in cluster.fs_json("mount")} == {"/s3"}

    # A restarted master keeps the changes made since the restore.
    new.fs("unmount", "/local")
    new.wait_restarted("master", new.kill("master"))
    assert {m["path"] for m in new.fs_json("mount")} == {"/s3"}
    acached.read_all(new.at("s3"), top)


def test_a_failed_restore_changes_nothing(clusters, cluster, saved, workdir):
    new = other(clusters, cluster)
    cut = os.path.join(workdir, "cut")
    with open(saved, "rb") as f, open(cut, "wb") as g:
        g.write(f.read()[:-50])
    assert refuse(new, cut, cut, "it is truncated") == []
    with open(saved, "rb") as f, open(cut, "wb") as g:
        whole = f.read()
        middle = len(whole) // 2
        g.write(whole[:middle] + bytes([whole[middle] ^ 1]) +
                whole[middle + 1:])
    assert refuse(new, cut, cut, "damaged") == []
    assert refuse(new, cut + "no", "No such file") == []

    new.key = os.path.join(workdir, "key")
    acached.write_key(new.key, "12" * 32)
    assert refuse(new, saved, saved, "another key") == []
    new.key = None  # No key is generated; it could not be the right one.
    p = new.run("--role=master", "--state", new.state, "--restore", saved,
                check=False)
    assert p.returncode == 1 and "cluster.key does not exist" in p.stderr

    cluster.stop()
    before = refuse(cluster, saved, "a master already")
    assert "raft" in before


def test_a_backup_overwrites_a_file_only_with_force(cluster, saved, workdir):
    with open(saved, "rb") as f:
        before = f.read()
    assert acached.SECRET_KEY.encode() not in before
    p = cluster.admin("backup", saved, check=False)
    assert p.returncode == 1 and "already exists" in p.stderr
    with open(saved, "rb") as f:
        assert f.read() == before
    cluster.fs("unmount", "/local")
    cluster.admin("backup", "--force", saved)
    with open(saved, "rb") as f:
        assert f.read() != before
    assert not os.path.exists(saved + ".part")

    # A backup into a directory gets a generated name; "-" writes to stdout.
    folder = os.path.join(workdir, "backups")
    os.mkdir(folder)
    cluster.admin("backup", folder)
    name, = os.listdir(folder)
    assert re.fullmatch(r"acached-%s-\d{8}T\d{6}Z\.backup" %
                        cluster.report()["cluster"][:8], name)

    def both_are_the_same():
        """Compares all but the creation time and the checksums."""
        piped = cluster.admin("backup", "-", text=False).stdout
        file = os.path.join(folder, name)
        with open(file, "rb") as f:
            if f.read()[:-80] == piped[:-80]:
                return True
        cluster.admin("backup", "--force", file)
        return False

    # Listing prefetch may change the tree between the two backups.
    acached.wait_for("the same of a tree at rest", both_are_the_same, 30)
