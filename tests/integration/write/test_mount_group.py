"""-o mount_group gives one group access to everything, and leaves the stored
owners and modes alone."""

import os
import shutil
import stat
import struct
import subprocess

import pytest

import joined

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("setpriv"),
    reason="needs root, to be somebody else")

ANN, BOB, TEAM, GROUP = 4001, 4002, 4100, 4200
OPTION = "mount_group=%d" % GROUP
ACCESS_ACL = "system.posix_acl_access"


@pytest.fixture
def storage(cluster, workdir):
    """A storage with entries that give ANN no access."""
    os.makedirs(cluster.storage + "/dir")
    for name, owner, mode in (("dir/secret", BOB, 0o400), ("own", ANN, 0o644)):
        path = os.path.join(cluster.storage, name)
        with open(path, "w") as f:
            f.write(name)
        os.chown(path, owner, TEAM)
        os.chmod(path, mode)
    os.chmod(cluster.storage + "/dir", 0o700)
    shutil.copy(cluster.program, workdir + "/acached")
    for d in workdir, cluster.dir:
        os.chmod(d, 0o755)
    return cluster.storage


def as_ann(cluster, script, member=True):
    """Runs a shell script in the mountpoint, without the cluster key."""
    groups = "--groups=%d" % GROUP if member else "--clear-groups"
    program = os.path.join(os.path.dirname(cluster.dir), "acached")
    return subprocess.run(
        ["setpriv", "--reuid=%d" % ANN, "--regid=%d" % ANN, groups,
         "sh", "-ec", "umask 022; " + script],
        cwd=cluster.mountpoint, env=joined.env(cluster, HOME="/", A=program),
        capture_output=True, text=True, timeout=120, check=False)


def succeeds(cluster, script):
    p = as_ann(cluster, script)
    assert p.returncode == 0, p.stderr
    return p.stdout


def attributes(path):
    st = os.stat(path)
    return stat.S_IMODE(st.st_mode), st.st_uid, st.st_gid


def acl(owner, bob, group, mask, others):
    entries = ((1, owner, -1), (2, bob, BOB), (4, group, -1), (16, mask, -1),
               (32, others, -1))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *e)
                                           for e in entries)


def test_a_member_writes_and_nothing_shown_is_stored(cluster, storage):
    cluster.start_writable("-o", OPTION)
    assert attributes(cluster.at("dir")) == (0o2770, 0, GROUP)
    assert attributes(cluster.at("dir/secret")) == (0o660, BOB, GROUP)
    for reader in "cat", "$A fs cat":
        script = reader + " $PWD/dir/secret"
        assert succeeds(cluster, script) == "dir/secret"
        refused = as_ann(cluster, script, member=False)
        assert "permission" in refused.stderr.lower()
    succeeds(cluster, """
        echo more >>dir/secret; mkdir new; touch dir/gone; rm dir/gone
        chmod +x own; chgrp %d own; cp -a own new/copy; chmod 750 new
        (umask 077; echo key >key); cp -a key key2; $A fs cp $PWD/key $PWD/dir
        git init -q repo; cd repo; echo x >run; chmod +x run; git add run
        git -c user.name=a -c user.email=a@b commit -qm one
        test -z "$(git status --short)"; git ls-files -s | grep ^100755
        """ % GROUP)
    cluster.fs("persist", "/")
    assert {name: attributes(os.path.join(storage, name)) for name in (
        "dir", "dir/secret", "own", "new", "new/copy", "key2", "repo/run")} == {
            "dir": (0o700, 0, 0), "dir/secret": (0o400, BOB, TEAM),
            "own": (0o755, ANN, TEAM), "new": (0o750, ANN, GROUP),
            "new/copy": (0o755, ANN, GROUP), "key2": (0o600, ANN, GROUP),
            "repo/run": (0o755, ANN, GROUP)}
    with open(storage + "/dir/secret") as f:
        assert f.read() == "dir/secretmore\n"
    succeeds(cluster, "rm -r dir")


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("profile", ["dataset", "general"])
def test_a_member_reads_across_a_handover(cluster, storage, profile):
    data = os.urandom(1 << 20).hex()
    with open(storage + "/dir/secret", "w") as f:
        f.write(data)
    cluster.start("--ufs", "file://" + storage, "-o", profile + "," + OPTION,
                  "--set", "fuse.passthrough=1M")
    for _ in range(2):
        assert succeeds(cluster, "ls dir") == "secret\n"
        assert attributes(cluster.at("dir")) == (0o2750, 0, GROUP)
        for reader in "cat", "cat", "$A fs cat":
            assert succeeds(cluster, reader + " $PWD/dir/secret") == data
        assert as_ann(cluster, "cat dir/secret", member=False).returncode
        cluster.run("restart", cluster.state)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_an_acl_is_shown_with_the_group_and_stored_without(cluster, storage):
    cluster.start_writable("-o", "acl," + OPTION)
    secret = cluster.at("dir/secret")
    os.setxattr(secret, ACCESS_ACL, acl(4, 4, 0, 4, 0))
    shown = os.getxattr(secret, ACCESS_ACL)
    assert shown == acl(6, 4, 6, 6, 0)
    succeeds(cluster, "echo x >dir/secret")
    assert succeeds(cluster, "$A fs cat $PWD/dir/secret") == "x\n"
    os.setxattr(secret, ACCESS_ACL, shown)
    succeeds(cluster, "cp -a own copy")
    cluster.fs("persist", "/")
    assert attributes(storage + "/dir/secret") == (0o440, BOB, TEAM)
    assert attributes(storage + "/copy") == (0o644, ANN, GROUP)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_chmod_without_cached_attributes(cluster, storage):
    cluster.start_writable("-o", OPTION)
    with open(cluster.at("own")) as f:
        cluster.run("restart", cluster.state)
        os.fchmod(f.fileno(), 0o775)
        cluster.fs("persist", "/")
        assert attributes(storage + "/own") == (0o755, ANN, TEAM)
        cluster.fs("rm", "/own")
        os.fchmod(f.fileno(), 0o600)
        assert stat.S_IMODE(os.fstat(f.fileno()).st_mode) == 0o660
