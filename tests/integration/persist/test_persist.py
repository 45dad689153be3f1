"""Write-back: written data reaches a real storage whichever process is killed,
and leaves no temporary name or partial upload there."""

import json
import os
import pathlib
import random
import signal
import struct
import subprocess

import pytest

from acached import s3_options, wait_for
from quorum import Masters

MIB = 1 << 20


class Writing:
    """A cluster without a mountpoint, and a writable storage at /m."""

    def __init__(self, cluster, masters=1, workers=1):
        self.cluster = cluster
        self.masters = Masters(cluster, masters)
        durable = ("--set", "replication.durable=%d" % workers)
        first, *others = self.masters.nodes
        self.masters.start(first, *durable)
        for name in others:
            self.masters.start(name, "--join", self.masters[first].address,
                               *durable)
        self.masters.wait_voters(masters)
        self.workers = [cluster.worker_node("w%d" % i) for i in range(workers)]

    def fs(self, *argv, **kw):
        return self.masters.run("fs", *argv, **kw)

    def mount(self, bucket):
        self.fs("mount", "--writable", "/m", bucket.uri,
                *s3_options(bucket.proxy.endpoint))
        return self

    def write(self, name, size):
        body = random.Random(os.fsencode(name + str(size))).randbytes(size)
        source = os.path.join(self.cluster.dir, "source")
        with open(source, "wb") as f:
            f.write(body)
        self.fs("copyFromLocal", source, "/m/" + name)
        return body

    def persist(self):
        self.fs("persist", "--timeout", "50s", "/m", seconds=60)

    def wait_refused(self, path, why):
        """Waits until `fs persist` names the cause of its failure, which it
        knows after the first attempt."""
        def named():
            p = self.fs("persist", "--timeout", "500", path, check=False)
            assert p.returncode
            return why in p.stderr
        wait_for("fs persist says " + why, named, 30)

    def warnings(self):
        p = self.masters.run("admin", "report", "--json", check=False)
        return " ".join(json.loads(p.stdout)["warnings"])


def objects(bucket):
    pages = bucket.s3.get_paginator("list_objects_v2").paginate(
        Bucket=bucket.name)
    return {o["Key"]: o["ETag"] for p in pages for o in p.get("Contents", [])}


def body_of(bucket, key):
    return bucket.s3.get_object(Bucket=bucket.name, Key=key)["Body"].read()


def uploads(bucket):
    return bucket.s3.list_multipart_uploads(Bucket=bucket.name).get(
        "Uploads", [])


def hold_an_upload(w, bucket):
    """Starts persisting /m/large and stalls it after some parts.  Returns the
    file's bytes and the uploading worker."""
    def requests(node):
        return node.metrics()['acached_ufs_requests_total{status="2xx"}']

    before = {node: requests(node) for node in w.workers}
    bucket.proxy.inject({"fault": "stall", "kind": "put", "after": 1})
    body = w.write("large", 40 * MIB)
    wait_for("a part is held", bucket.proxy.held, 30)
    assert uploads(bucket) and "large" not in objects(bucket)
    (putting,) = [node for node in w.workers if requests(node) > before[node]]
    return body, putting


def test_files_directories_and_renames_reach_a_directory(clusters, workdir):
    top = os.path.join(workdir, "storage")
    os.mkdir(top)
    w = Writing(clusters())
    w.fs("mount", "--writable", "/m", "file://" + top)
    w.fs("mkdir", "-p", "/m/d/empty")
    body = w.write("d/a", 3 * MIB + 1)
    w.write("d/b", 10)
    w.persist()
    w.fs("mv", "/m/d", "/m/e")
    w.fs("mv", "/m/e/a", "/m/e/c")
    w.fs("rm", "/m/e/b")
    w.persist()
    assert os.listdir(top) == ["e"]
    assert sorted(os.listdir(top + "/e")) == ["c", "empty"]
    with open(top + "/e/c", "rb") as f:
        assert f.read() == body
    w.fs("rm", "-R", "/m/e")
    w.persist()
    assert not os.listdir(top)


def test_another_worker_finishes_the_put_of_a_killed_one(clusters, bucket):
    w = Writing(clusters(), workers=2).mount(bucket)
    body, putting = hold_an_upload(w, bucket)
    putting.kill()
    bucket.proxy.clear()
    w.persist()
    assert list(objects(bucket)) == ["large"]
    assert body_of(bucket, "large") == body
    assert not uploads(bucket)


def test_the_next_leader_finishes_a_put_and_a_queued_rename(clusters, bucket):
    w = Writing(clusters(), masters=3).mount(bucket)
    body, putting = hold_an_upload(w, bucket)
    w.fs("mv", "/m/large", "/m/renamed")
    w.masters[w.masters.leader()].kill()
    putting.kill()
    bucket.proxy.clear()
    putting.restart()
    w.persist()
    assert list(objects(bucket)) == ["renamed"]
    assert body_of(bucket, "renamed") == body
    assert not uploads(bucket)


@pytest.mark.failover
def test_a_stalled_worker_does_not_overwrite_newer_bytes(clusters, bucket):
    w = Writing(clusters(), workers=2).mount(bucket)
    body = w.write("small", 10)
    w.persist()
    _, frozen = hold_an_upload(w, bucket)
    frozen.signal(signal.SIGSTOP)
    bucket.proxy.clear()
    w.fs("rm", "--force", "/m/large")
    w.fs("mv", "/m/small", "/m/large")
    w.persist()
    frozen.signal(signal.SIGCONT)
    # It exits once all its requests have finished.
    frozen.signal(signal.SIGTERM)
    frozen.started.process.wait(30)
    assert body_of(bucket, "large") == body
    assert not uploads(bucket)


def test_a_refusing_storage_is_reported_and_retried(clusters, bucket):
    w = Writing(clusters()).mount(bucket)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    body = w.write("a", 1000)
    w.wait_refused("/m/a", "AccessDenied")
    assert "AccessDenied" in w.warnings()
    assert w.fs("cat", "/m/a", text=False).stdout == body
    bucket.proxy.clear()
    w.persist()
    assert body_of(bucket, "a") == body
    assert "persisted" not in w.warnings()


def test_a_directory_on_s3_is_renamed_at_once_and_copied_later(
        clusters, bucket):
    names = ["%d/%s/%d" % (i % 3, "x" * (i % 2 + 1), i) for i in range(60)]
    for name in names:
        bucket.put("d/" + name, name.encode())
    bucket.put("dd", b"stays")
    before = objects(bucket)
    w = Writing(clusters()).mount(bucket)
    w.fs("ls", "-R", "/m")
    bucket.proxy.inject({"fault": "stall", "kind": "put", "after": 10})
    w.fs("mv", "/m/d", "/m/e")
    wait_for("a copy is held", bucket.proxy.held, 30)
    assert w.fs("ls", "/m/d", check=False).returncode
    assert w.fs("cat", "/m/e/" + names[7]).stdout == names[7]
    assert all(key in objects(bucket) for key in before)

    bucket.proxy.clear()
    w.persist()
    assert objects(bucket) == {key.replace("d/", "e/", 1): etag
                               for key, etag in before.items()}
    assert w.fs("cat", "/m/e/" + names[8]).stdout == names[8]
    # one batch for all deletes
    assert bucket.proxy.counts()["requests"]["post"] == 1

    w.fs("rm", "-R", "/m/e")
    w.persist()
    assert list(objects(bucket)) == ["dd"]


def test_nothing_is_renamed_to_a_key_that_s3_cannot_hold(clusters, bucket):
    bad = os.fsdecode(b"caf\xe9")
    bucket.put("a", b"stays")
    w = Writing(clusters()).mount(bucket)
    refused = w.fs("mv", "/m/a", "/m/" + bad, check=False)
    assert refused.returncode and "UTF-8" in refused.stderr
    assert w.fs("cat", "/m/a").stdout == "stays"
    w.persist()
    assert list(objects(bucket)) == ["a"]


def test_a_temporary_name_may_be_longer_than_a_key(clusters, bucket):
    deep = "/".join(["d" * 254] * 4)
    w = Writing(clusters()).mount(bucket)
    w.fs("mkdir", "-p", "/m/" + deep)
    w.write(deep + "/fits", 10)
    assert "1024 bytes" in w.fs("touch", f"/m/{deep}/fits2", check=False).stderr
    w.persist()
    assert list(objects(bucket)) == [deep + "/fits"]


def test_a_key_that_s3_cannot_hold_blocks_nothing_else(clusters, bucket):
    bad = "d/" + os.fsdecode(b"caf\xe9")
    bucket.put("a", b"stays")
    w = Writing(clusters()).mount(bucket)
    w.fs("mkdir", "/m/d")
    assert "UTF-8" in w.fs("mkdir", "-p", "/m/new/" + bad, check=False).stderr
    w.fs("setWriteType", "/m/d", "must_cache")
    w.fs("mkdir", "/m/" + bad)
    w.write(bad + "/moved", 10)
    w.write(bad + "/removed", 10)
    w.fs("unsetWriteType", "/m/d")
    assert "UTF-8" in w.fs("cp", "/m/a", "/m/" + bad, check=False).stderr
    w.wait_refused("/m", "UTF-8")
    w.fs("mv", "/m/" + bad + "/moved", "/m/good")
    w.fs("rm", "-R", "--force", "/m/" + bad)
    w.fs("persist", "--timeout", "20s", "/m")
    assert list(objects(bucket)) == ["a", "good"]


def test_strict_fails_for_a_refused_rename(clusters, bucket):
    for name in "a", "cold":
        bucket.put("run/" + name, name.encode())
    w = Writing(clusters()).mount(bucket)
    w.fs("persist", "--strict", "/m")
    bucket.proxy.inject({"fault": "status", "kind": "put", "key": "cold",
                         "status": 403, "code": "InvalidObjectState"})
    w.fs("mv", "/m/run", "/m/old")
    wait_for("the cause", lambda: "archived" in w.warnings(), 30)
    for path in "/m", "/m/old":
        assert "only in part" in w.fs("persist", path).stdout
        p = w.fs("persist", "--strict", path, check=False)
        assert p.returncode == 1 and "run/cold" in p.stderr
    assert list(objects(bucket)) == ["old/a", "run/cold"]
    wait_for("the old name", lambda: w.fs(
        "cat", "/m/run/cold", check=False).stdout == "cold", 30)


def test_close_fails_if_the_storage_refuses_the_file(cluster, bucket):
    cluster.start("-o", "writable,write_type=cache_through")
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    bucket.proxy.inject({"fault": "status", "kind": "put", "key": "/huge",
                         "status": 400, "code": "EntityTooLarge"})
    with pytest.raises(OSError, match="too large"):
        pathlib.Path(cluster.at("m/huge")).write_bytes(b"kept")
    os.rename(cluster.at("m/huge"), cluster.at("m/good"))
    cluster.fs("persist", "--strict", "/m")
    assert body_of(bucket, "good") == b"kept"


def test_a_spill_succeeds_where_nothing_can_be_deleted(cluster, bucket):
    cluster.start("-o", "writable,write_type=through",
                  "--set", "worker.capacity=8M", "--set", "block.size=1M")
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    body = random.Random(1).randbytes(12 * MIB)
    bucket.proxy.inject({"fault": "status", "kind": "delete", "status": 409,
                         "code": "ObjectLockedByBucketPolicy"})
    pathlib.Path(cluster.at("m/f")).write_bytes(body)
    cluster.fs("persist", "--strict", "--timeout", "30s", "/m")
    assert body_of(bucket, "f") == body
    assert any(key.endswith(".spill") for key in objects(bucket))


@pytest.mark.root
def test_immutable_files_end_their_changes(cluster):
    top = pathlib.Path(cluster.storage)
    names = "dir/f", "removed", "spilled"
    (top / "dir").mkdir(parents=True)
    for name in names:
        (top / name).write_bytes(b"old")
    master = cluster.master_node("--set", "block.size=1M",
                                 "--set", "master.http=127.0.0.1:0")
    cluster.worker_node("w", "--set", "worker.capacity=8M")
    cluster.fs("mount", "--writable", "/", "file://%s" % top)
    node = cluster.fuse_node("f", "-o", "writable,write_type=through")
    body = random.Random(1).randbytes(12 * MIB)
    fixed = list(top.iterdir())
    subprocess.run(["chattr", "+i", *fixed], check=True)
    try:
        cluster.fs("mv", "/dir/f", "/moved")
        cluster.fs("rm", "/removed")
        with pytest.raises(OSError):
            pathlib.Path(node.at("spilled")).write_bytes(body)
        p = cluster.fs("persist", "--strict", "--timeout", "30s", "/",
                       check=False)
        assert p.returncode and "timed out" not in p.stderr
        assert "chattr" in p.stderr
        assert master.metrics("master")["acached_persist_refusals_total"] == 3
        aside, = top.glob("spilled.conflict-*")
        assert aside.read_bytes() == body
        assert pathlib.Path(node.at(aside.name)).read_bytes() == body
        wait_for("the old files", lambda: all(cluster.fs(
            "cat", "/" + n, check=False).stdout == "old" for n in names), 30)
    finally:
        subprocess.run(["chattr", "-i", *fixed], check=True)


def acl_for(uid):
    """Gives access only to the owner and to `uid`, in the kernel's format."""
    entries = (1, 7, -1), (2, 7, uid), (4, 0, -1), (16, 7, -1), (32, 0, -1)
    return b"\2\0\0\0" + b"".join(struct.pack("<HHi", *e) for e in entries)


def access_of(path):
    st = path.stat()
    return st.st_mode, st.st_uid, st.st_gid, {
        name: os.getxattr(path, name) for name in os.listxattr(path)
        if "acl" in name}


@pytest.mark.root
def test_a_rename_crosses_file_systems(cluster):
    top = pathlib.Path(cluster.storage)
    body = random.Random(1).randbytes(9 * MIB)
    for name in "other", "d/sub/empty":
        (top / name).mkdir(parents=True)
    for name in "f", "d/sub/g":
        (top / name).write_bytes(body)
    (top / "d/link").symlink_to("sub/g")
    private = "f", "d", "d/sub", "d/sub/g"
    for name in private:
        (top / name).chmod(0o750)
        os.chown(top / name, 7, 8)
    for name in "f", "d/sub":
        os.setxattr(top / name, "system.posix_acl_access", acl_for(9))
    before = [access_of(top / n) for n in private]
    other = top / "other"
    subprocess.run(["mount", "-t", "tmpfs", "none", other], check=True)
    try:
        os.setxattr(other, "system.posix_acl_default", acl_for(10))
        w = Writing(cluster)
        w.fs("mount", "--writable", "/m", "file://%s" % top)
        for name in "f", "d":
            w.fs("mv", "/m/" + name, "/m/other")
        w.persist()
        assert os.listdir(top) == ["other"]
        assert sorted(os.listdir(other / "d/sub")) == ["empty", "g"]
        assert all((other / n).read_bytes() == body for n in ("f", "d/link"))
        assert [access_of(other / n) for n in private] == before
    finally:
        subprocess.run(["umount", "-l", other], check=True)
