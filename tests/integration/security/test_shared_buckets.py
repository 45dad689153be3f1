"""Accounts share a bucket, which has no permissions of its own."""

import os
import re
import shlex
import stat
import struct
import subprocess
from pathlib import Path

import pytest

import acached
import joined
import released
import s3_job
import webhdfs
from fileio import ACCESS, DEFAULT, acl

pytestmark = pytest.mark.skipif(os.geteuid() != 0,
                                reason="needs root, to be somebody else")

VISION, SPEECH = 2001, 2002
ANN, BOB, EVE = 4001, 4002, 4003
TEAM_OF = {ANN: VISION, BOB: VISION, EVE: SPEECH}
MODES = "--option=acached.dir-mode=2770", "--option=acached.file-mode=660"
# What `setfacl -d -m group::rwx` sets on a directory of mode 2770.
FOR_THE_GROUP = struct.pack("<I" + "HHi" * 3, 2, 1, 7, -1, 4, 7, -1, 32, 0, -1)


def sh(uid, script, umask=0o007):
    """Returns the output, or None if permission was denied."""
    p = subprocess.run(["sh", "-ec", script], user=uid, group=uid, umask=umask,
                       extra_groups=[TEAM_OF[uid]], env={"PATH": os.defpath},
                       capture_output=True, text=True, timeout=60, check=False)
    assert not p.returncode or "Permission denied" in p.stderr, p.stderr
    return None if p.returncode else p.stdout


def access(path):
    st = os.stat(path)
    return st.st_uid, st.st_gid, stat.S_IMODE(st.st_mode)


def mount(cluster, bucket, path, *more, **kw):
    return cluster.mount_s3(path, bucket.name + path, bucket.proxy.endpoint,
                            *more, **kw)


@pytest.fixture
def top(cluster, monkeypatch):
    """It is the working directory, so users need no access to its parents."""
    cluster.start("-o", "writable,acl")
    monkeypatch.chdir(cluster.mountpoint)


def run_recipe(cluster, bucket):
    page = Path(acached.TOP, "doc/operators/teams.md").read_text()
    page = page.replace("\\\n", "").replace("BUCKET", bucket.name)
    for line in re.findall(r"^    acached fs (.*)", page, re.M):
        words = shlex.split(line)
        if words[0] == "mount":
            words += acached.s3_options(bucket.proxy.endpoint)
        cluster.fs(*words)


@pytest.mark.parametrize("how", ["umask", "default ACL"])
def test_the_recipe_for_two_teams(cluster, bucket, monkeypatch, how):
    for key in "data/a/shard", "vision/run1/config", "speech/run1/config":
        bucket.put(key, b"old")
    cluster.master_node()
    cluster.worker_node("w")
    run_recipe(cluster, bucket)
    monkeypatch.chdir(joined.mountpoint(
        cluster, "host", joined.token(cluster, "client"), "-o",
        "writable,acl").mountpoint)
    umask = 0o007 if how == "umask" else 0o077
    if how == "default ACL":
        for path, _, _ in os.walk("vision"):
            os.setxattr(path, DEFAULT, FOR_THE_GROUP)

    assert sh(ANN, "cat data/a/shard") == sh(EVE, "cat data/a/shard") == "old"
    assert sh(ANN, "cd -P vision/run1; mkdir -p a/b; printf 1 >a/b/f; "
              "printf 1 >>config", umask) == ""
    assert sh(BOB, "cd -P vision/run1; printf 2 >>a/b/f; touch a/b/g ../h; "
              "mv a c; cat c/b/f config", umask) == "12old1"
    assert sh(EVE, "touch speech/run1/f") == ""
    for script in "ls vision", "cat vision/run1/config", "touch vision/f":
        assert sh(EVE, script) is None
    assert sh(ANN, "ls speech") is None

    cluster.fs("persist", "/")
    bucket.put("vision/run2/config", b"later")
    cluster.fs("syncMetadata", "/")
    assert access("vision/run1/c/b") == (ANN, VISION, 0o2770)
    assert access("vision/run1/c/b/g") == (BOB, VISION, 0o660)
    assert access("vision/run2") == (0, VISION, 0o2770)
    assert access("vision/run2/config") == (0, VISION, 0o660)
    assert "2.00TB" in cluster.fs("stat", "/vision/run2").stdout


def test_commands_inherit_like_programs(cluster, bucket, top):
    mount(cluster, bucket, "/m", "--writable", "--option=gid=2001", *MODES)
    os.mkdir("m/shared")
    os.setxattr("m/shared", DEFAULT, FOR_THE_GROUP)
    before = os.umask(0o027)
    try:
        for where in "m", "m/shared":
            cluster.fs("mkdir", "-p", "/%s/a/b" % where)
            cluster.fs("touch", "/%s/a/f" % where)
            os.makedirs(where + "/c/b")
            Path(where, "c/f").touch()
            for name in "", "b", "f":
                assert access(Path(where, "a", name)) == \
                    access(Path(where, "c", name))
    finally:
        os.umask(before)
    assert access("m/a/f") == (0, VISION, 0o640)
    assert access("m/shared/a/f") == (0, VISION, 0o660)


def inherited(path):
    names = {ACCESS, DEFAULT} & set(os.listxattr(path))
    return access(path)[1:], {name: os.getxattr(path, name) for name in names}


@pytest.mark.parametrize("default", [None, FOR_THE_GROUP, acl(EVE, 7)],
                         ids=["no ACL", "group", "named user"])
def test_all_front_ends_inherit_like_a_local_disk(cluster, bucket, workdir,
                                                  default):
    cluster.start("-o", "writable,acl", "--set=api.s3=0", "--set=api.webhdfs=0")
    mount(cluster, bucket, "/team", "--writable")
    s3 = s3_job.Endpoint("http://" + cluster.ready["api.s3"], cluster.add_user(
        "hdfs", "--uid", "0", "--rights", "read,write")).client()
    hdfs = webhdfs.WebHdfs(cluster.ready["api.webhdfs"])
    local, top = Path(workdir, "local"), Path(cluster.mountpoint, "team")
    local.mkdir()
    source = Path(workdir, "source")
    for tree in source, top / "source":
        tree.mkdir()
        (tree / "f").write_bytes(b"data")
        (tree / "f").chmod(0o664)
        tree.chmod(0o775)
    for mode in 0o600, 0o660:
        (top / oct(mode)).write_bytes(b"data")
        (top / oct(mode)).chmod(mode)
    for path in local, top:
        os.chown(path, 0, VISION)
        path.chmod(0o2770)
        if default:
            os.setxattr(path, DEFAULT, default)

    def copy_in_parts(key, **more):
        at = {"Bucket": "team", "Key": key}
        at["UploadId"] = s3.create_multipart_upload(**at)["UploadId"]
        part = s3.upload_part_copy(**at, PartNumber=1, **more)["CopyPartResult"]
        s3.complete_multipart_upload(**at, MultipartUpload={
            "Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})

    before = os.umask(0o022)
    try:
        for name, umask in ("unmasked", 0), ("tree", 0o022):
            os.umask(umask)
            (local / name).mkdir(0o775)
            (local / name / "f").touch(0o664)
        (local / "dir").mkdir()
        (local / "file").touch()
        (local / "private").touch(0o600)
        (local / "of the group").touch(0o660 if default else 0o600)
        cluster.fs("mkdir", "-p", "/team/mkdir/d")
        cluster.fs("copyFromLocal", str(source), "/team/copied")
        cluster.fs("cp", "-R", "/team/source", "/team/cp")
        cluster.fs("distributedCp", "/team/source", "/team/job")
    finally:
        os.umask(before)
    for key in "s3/f", "s3-dir/":
        s3.put_object(Bucket="team", Key=key)
    s3.put_object(Bucket="team", Key="s3/private", ACL="private")
    for name in "0o600", "0o660", "source/f":
        s3.copy_object(Bucket="team", Key="copy/" + name,
                       CopySource="team/" + name)
        copy_in_parts("parts/" + name, CopySource="team/" + name)
    hdfs.put("/team/hdfs/f", b"")
    hdfs.put("/team/hdfs/hadoop", b"", permission="644",
             unmaskedpermission="666")
    hdfs.put("/team/hdfs/private", b"", permission="600")
    hdfs.call("MKDIRS", "/team/mkdirs/d")
    hdfs.call("CREATESYMLINK", "/team/links/l", destination="/team/hdfs/f",
              createparent="true")

    models = {
        "dir": "mkdir mkdir/d s3 s3-dir hdfs mkdirs mkdirs/d links",
        "file": "s3/f copy/source/f parts/source/f hdfs/f hdfs/hadoop",
        "private": "s3/private copy/0o600 parts/0o600 hdfs/private",
        "of the group": "copy/0o660 parts/0o660",
        "tree": "copied cp", "tree/f": "copied/f cp/f",
        "unmasked": "job", "unmasked/f": "job/f"}
    assert [name for model, names in models.items() for name in names.split()
            if inherited(top / name) != inherited(local / model)] == []


def test_other_changes_set_no_permissions(cluster, bucket, top):
    for key in "emptied/f", "d/f", "appended", "touched":
        bucket.put("m/" + key, b"old")
    mount(cluster, bucket, "/m", "--writable")
    subprocess.run(["sh", "-ec", "cd m; mv emptied/f f; mv d e; touch touched; "
                    "echo >>appended"], check=True)
    cluster.fs("persist", "/m")
    bucket.put("m/emptied/later", b"new")
    cluster.fs("updateMount", "/m", "--option=gid=2001", *MODES)
    cluster.fs("syncMetadata", "/m")
    assert [str(p) for p in sorted(Path("m").rglob("*")) if access(p) !=
            (0, VISION, 0o2770 if p.is_dir() else 0o660)] == []


def test_the_modes_of_a_mount_can_change(cluster, bucket, top):
    def modes_after(*update):
        cluster.fs("updateMount", "/m", *update)
        cluster.fs("syncMetadata", "/m")
        return [access(path)[2] for path in ("m", "m/d", "m/d/f", "m/d/own")]

    bucket.put("m/d/f", b"old")
    mount(cluster, bucket, "/m", "--writable", "--option=umask=002")
    Path("m/d/own").touch(0o400)
    cluster.fs("persist", "/m")
    assert modes_after("--option=gid=1") == [0o755, 0o755, 0o644, 0o400]
    assert modes_after(*MODES) == [0o2770, 0o2770, 0o660, 0o400]
    assert modes_after("--option=umask=027") == [0o2750, 0o2750, 0o640, 0o400]
    assert modes_after("--unset=acached.dir-mode") == \
        [0o750, 0o750, 0o640, 0o400]
    for option in ("file-mode=", "file-mode=68", "file-mode=4755",
                   "file-mode=-1", "file-mode=u+rw", "dir-mode=4770",
                   "dir-mode=40000000000770"):
        p = cluster.fs("updateMount", "/m", "--option=acached." + option,
                       check=False)
        assert p.returncode == 1 and "expected an octal mode" in p.stderr


def test_a_storage_with_modes_keeps_them(cluster, top):
    os.mkdir(cluster.storage)
    Path(cluster.storage, "f").touch(0o600)
    cluster.fs("mount", "/m", "file://" + cluster.storage, *MODES)
    assert (access("m")[2], access("m/f")[2]) == (0o2770, 0o600)


def test_a_migrated_cluster_takes_the_mode_options(cluster, bucket):
    released.install_state(cluster, released.RELEASE_0_8)
    cluster.start(mountpoint=False)
    mount(cluster, bucket, "/m", *MODES)


@pytest.mark.parametrize("metadata", ["none", "s3fs"])
def test_a_replaced_object_stays_private(cluster, bucket, top, metadata):
    """Each refresh follows `fs persist` at once."""
    mount(cluster, bucket, "/m", "--writable",
          "--option=s3.metadata=" + metadata)
    for i, refresh in enumerate((["syncMetadata", "/m"], ["syncMetadata", "/"],
                                 ["ls", "-f", "/m"], ["syncMetadata", "/m/3"])):
        path = "m/%d" % i
        Path(path).write_text("labels")
        os.chown(path, ANN, VISION)
        os.setxattr(path, ACCESS, acl(BOB, 4))
        os.chmod(path, 0o6750)
        before = os.getxattr(path, ACCESS)
        cluster.fs("persist", "/m")
        bucket.put(path, b"new")
        cluster.fs(*refresh)
        assert cluster.fs_json("stat", "/" + path)["length"] == 3
        acached.wait_for("the new version",
                         lambda path=path: os.path.getsize(path) == 3)
        assert access(path) == (ANN, VISION, 0o750)
        assert os.getxattr(path, ACCESS) == before
        assert [sh(uid, "cat " + path) for uid in (ANN, BOB, EVE)] == \
            ["new", "new", None]
        assert sh(ANN, "printf er >>%s; cat %s" % (path, path)) == "newer"
    cluster.admin("fsck")


@pytest.mark.parametrize("how", ["conflict", "check", "interval", "read"])
def test_it_stays_private_however_that_is_noticed(cluster, bucket, top, how):
    bucket.put("m/f", b"labels")
    mount(cluster, bucket, "/m", "--writable")
    if how != "read":
        assert Path("m/f").read_text() == "labels"
    os.chown("m/f", ANN, VISION)
    os.chmod("m/f", 0o600)
    cluster.fs("persist", "/m")
    bucket.put("m/f", b"new")
    if how == "conflict":
        assert sh(ANN, "printf 2 >>m/f") == ""
        cluster.fs("persist", "/m", check=False)
        assert any(".conflict-" in name for name in os.listdir("m"))
    elif how == "check":
        acached.wait_for("the repair", lambda: "repaired" in cluster.fs(
            "checkConsistency", "-r", "/m", check=False).stdout)
    elif how == "interval":
        cluster.fs("updateMount", "/m", "--option=acached.sync.interval=0")
    acached.wait_for("the new version", lambda: cluster.fs(
        "cat", "/m/f", check=False).stdout == "new")
    assert access("m/f") == (ANN, VISION, 0o600)
    cluster.admin("fsck")
