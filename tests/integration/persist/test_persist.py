"""Write-back: written data reaches a real storage whichever process is killed,
and leaves no temporary name or partial upload there."""

import json
import os
import pathlib
import random
import signal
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


def test_a_key_that_s3_cannot_hold_blocks_nothing_else(clusters, bucket):
    bad = "d/" + os.fsdecode(b"caf\xe9")
    bucket.put("a", b"stays")
    w = Writing(clusters()).mount(bucket)
    w.fs("mkdir", "/m/d")
    w.fs("mkdir", "/m/" + bad)
    w.write(bad + "/moved", 10)
    w.write(bad + "/removed", 10)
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
        (top / name).chmod(0o700)
    other = top / "other"
    subprocess.run(["mount", "-t", "tmpfs", "none", other], check=True)
    try:
        w = Writing(cluster)
        w.fs("mount", "--writable", "/m", "file://%s" % top)
        for name in "f", "d":
            w.fs("mv", "/m/" + name, "/m/other")
        w.persist()
        assert os.listdir(top) == ["other"]
        assert sorted(os.listdir(other / "d/sub")) == ["empty", "g"]
        assert all((other / n).read_bytes() == body for n in ("f", "d/link"))
        assert {(other / n).stat().st_mode & 0o777 for n in private} == {0o700}
    finally:
        subprocess.run(["umount", "-l", other], check=True)
