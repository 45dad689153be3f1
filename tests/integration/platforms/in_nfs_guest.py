"""Tests that need guest.MOUNT_NFS.  test_guests.py runs them."""

import os
import shutil
import struct
import subprocess
from pathlib import Path

import acached
import guest

EXPORT, MOUNTED = Path(guest.SCRATCH, "export"), Path("/run/nfs")
OWNER, GROUP, COLLEAGUE = 65534, 4000, 4001
ACCESS_ACL = "system.posix_acl_access"
# u::rw, u:COLLEAGUE:r, g::-, mask::r, o::-
SHARED = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 4, COLLEAGUE, 4, 0, -1,
                     16, 4, -1, 32, 0, -1)
CHANGES = """echo new >overwritten; echo new >>appended
    echo new >hidden; chmod 600 hidden; echo new >plain
    mv renamed moved; echo new >moved
    echo new >tmp; mv tmp replaced; rm recreated; echo new >recreated"""


def permissions(top):
    return {p.name: (p.read_text(), oct(p.stat().st_mode), p.stat().st_gid,
                     ACCESS_ACL in os.listxattr(p) and
                     os.getxattr(p, ACCESS_ACL))
            for p in top.iterdir()}


def test_files_get_the_acls_that_they_would_get_directly(program):
    home = Path(guest.SCRATCH, "home")
    for top in home, EXPORT / "direct", EXPORT / "cached":
        top.mkdir()
        os.chown(top, OWNER, GROUP)
        for name in () if top == home else (
                "overwritten", "appended", "hidden", "plain", "renamed",
                "replaced", "recreated"):
            (top / name).write_text("old\n")
            os.chown(top / name, OWNER, GROUP)
            if name != "plain":
                os.setxattr(top / name, ACCESS_ACL, SHARED)
    os.chmod("/dev/fuse", 0o666)
    for argv in (["sh", "-ec", f"cd {MOUNTED}/direct; {CHANGES}"],
                 [shutil.copy(program, home), "run", "--cache-dir=cache",
                  "--cache-size=200M", "--ufs", MOUNTED / "cached", "out", "--",
                  "sh", "-ec", f"cd out; {CHANGES}"]):
        subprocess.run(argv, user=OWNER, group=GROUP, extra_groups=[], cwd=home,
                       env={**os.environ, "HOME": str(home)}, check=True)
    direct = permissions(EXPORT / "direct")
    assert direct["overwritten"][-1] == SHARED
    assert permissions(EXPORT / "cached") == direct


def test_the_same_export_resumes(cluster):
    (EXPORT / "old").write_text("old")
    cluster.start_writable(storage=f"file://{MOUNTED}")
    cluster.fs("load", "/old")
    acached.wait_for("umount", lambda: not subprocess.run(
        ["umount", MOUNTED], check=False).returncode)
    Path(cluster.at("new")).write_text("new")
    assert "not mounted" in cluster.fs("ls", "-f", "/", check=False).stderr
    assert not os.listdir(MOUNTED)
    # The tmpfs takes the device number and the mount ID.
    subprocess.run("mount -t tmpfs spare /mnt && " + guest.MOUNT_NFS[
        guest.MOUNT_NFS.index("mount -i"):], shell=True, check=True)
    cluster.fs("persist", "/")
    assert (EXPORT / "new").read_text() == "new"
    cluster.fs("ls", "-f", "/")
    assert cluster.fs_json("stat", "/old")["cached"] == "all"
