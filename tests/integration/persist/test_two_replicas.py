"""replication.durable=auto and zones: where replicas go, and how readers and
writers get around a worker that is dead or has a full disk."""

import glob
import os
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import s3_gateway
from acached import wait_for
from fileio import MIB

DATA = random.Random(1).randbytes(12 * MIB)  # more than a writer buffers
LONG = [pytest.mark.long, pytest.mark.timeout(300)]


class Site:
    """Workers, each on the host that the first letter of its name gives, and a
    mountpoint on host a."""

    def __init__(self, cluster, *more, write_type="must_cache"):
        self.cluster = cluster
        self.workers = {}
        os.makedirs(cluster.storage)
        self.master = cluster.master_node("--set", "host.name=a", *more)
        cluster.fs("mount", "--writable", "--write-type", write_type, "/data",
                   "file://" + cluster.storage)
        self.top = Path(cluster.fuse_node("fuse", "-o", "writable", "--set",
                                          "host.name=a").at("data"))

    def disk(self, name):
        return Path(self.cluster.dir, "disk-" + name)

    def add(self, name, zone="", size="400M", tmpfs=False):
        self.disk(name).mkdir(mode=0o755)
        if tmpfs:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100M,mode=755",
                            "disk", self.disk(name)], check=True)
        self.workers[name] = self.cluster.worker_node(
            name, "--set", "host.name=" + name[0],
            "--set", "worker.zone=" + zone,
            "--set", "worker.dirs=%s/cache=%s:ssd" % (self.disk(name), size))
        self.cluster.wait_workers(len(self.workers))

    def fill(self, name):
        filler = self.disk(name) / "filler"
        subprocess.run(["dd", "if=/dev/zero", "of=%s" % filler, "bs=1M"],
                       stderr=subprocess.DEVNULL, check=False)
        return filler

    def hosts(self, name):
        found = self.cluster.fs_json("location", "/data/" + name)
        return "".join(sorted(found["nodes"]))

    def number(self, name):
        return self.cluster.report()["numbers"][name]

    def read(self, name):
        return self.cluster.fs("cat", "/data/" + name, text=False).stdout


def test_the_second_replica_goes_to_another_host(cluster):
    s = Site(cluster)
    s.add("a")
    s.add("a2")
    (s.top / "early").write_bytes(b"early")
    assert s.hosts("early") == "a"
    assert s.number("under_replicated_files") == 0
    s.add("b")
    (s.top / "late").write_bytes(b"late")
    assert glob.glob("%s/cache/drafts-*/*" % s.disk("b"))
    assert s.hosts("late") == "ab"
    wait_for("the repair", lambda: s.number("replicas_restored"))
    assert s.hosts("early") == "ab"


def test_replicas_are_spread_over_zones(cluster):
    s = Site(cluster)
    for name, zone in zip("abcd", "xxxy", strict=True):
        s.add(name, zone)
    assert [w["zone"] for w in cluster.workers().values()] == list("xxxy")
    names = list("012345")
    Path(cluster.storage, "stored").mkdir()
    (s.top / "new").mkdir()
    for name in names:
        stored = Path(cluster.storage, "stored", name)
        stored.write_text(name)
        os.utime(stored, (1, 1))
        (s.top / "new" / name).write_text(name)
    cluster.fs("distributedCp", "/data/new", "/data/copy")
    assert {s.hosts(d + n) for d in ("new/", "copy/") for n in names} == {"ad"}
    cluster.fs("distributedLoad", "--replication", "2", "--hosts", "a,b",
               "/data/stored")
    cluster.fs("setReplication", "-R", "--min", "2", "/data/stored")
    wait_for("a replica in the other zone",
             lambda: all("d" in s.hosts("stored/" + n) for n in names))


@pytest.mark.parametrize("victim", ["a", pytest.param("b", marks=LONG)])
def test_readers_and_writers_survive_either_worker(cluster, victim):
    s = Site(cluster, "--set", "api.s3=0")
    s.add("a")
    s.add("b")
    gateway = s3_gateway.Gateway.__new__(s3_gateway.Gateway)
    gateway.cluster = s.master
    s3 = gateway.client(
        cluster.add_user("boss", "--uid", "0", "--rights", "read,write"))
    upload = {"Bucket": "data", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [{"PartNumber": n, "ETag": s3.upload_part(
                  **upload, PartNumber=n, Body=body)["ETag"]}
             for n, body in ((1, DATA), (2, b"end"))]
    for name in "whole", "appended", "changed":
        (s.top / name).write_bytes(DATA)

    def change(name, mode):
        with open(s.top / name, mode) as f:
            f.write(b"end")

    def finish(f):
        assert os.pread(f.fileno(), len(DATA), 0) == DATA
        f.write(b"end")
        f.close()

    with (open(s.top / "whole", "rb", 0) as reader,
          open(s.top / "open", "a+b", 0) as writer,
          open(s.top / "synced", "a+b", 0) as synced,
          ThreadPoolExecutor(10) as pool):
        assert reader.read(10) == DATA[:10]
        synced.write(DATA)
        os.fsync(synced.fileno())
        writer.write(DATA)
        s.workers[victim].kill()
        jobs = [pool.submit(*job) for job in (
            [reader.readall],
            [lambda: s3.get_object(Bucket="data", Key="whole")["Body"].read()],
            [lambda: s3.complete_multipart_upload(
                **upload, MultipartUpload={"Parts": parts})],
            [finish, writer], [finish, synced],
            [change, "appended", "ab"], [change, "changed", "r+b"],
            [cluster.fs, "cp", "/data/whole", "/data/cp"],
            [cluster.fs, "distributedCp", "/data/whole", "/data/job"])]
        assert [job.result() for job in jobs][:2] == [DATA[10:], DATA]
    cluster.fs("persist", "/data")
    for names, content in (("whole cp job", DATA),
                           ("changed", b"end" + DATA[3:]),
                           ("open synced appended parts", DATA + b"end")):
        for name in names.split():
            assert Path(cluster.storage, name).read_bytes() == content, name


@pytest.mark.root
@pytest.mark.parametrize("durable, full, other", [
    ("auto", "b", "a"), ("1", "a", "b"),
    pytest.param("auto", "a", "b", marks=LONG)])
def test_a_full_disk_is_avoided(cluster, durable, full, other):
    s = Site(cluster, "--set", "replication.durable=" + durable,
             "--set", "master.http=127.0.0.1:0")
    for name in "ab":
        s.add(name, size="64M", tmpfs=name == full)
    with open(s.top / "large", "wb", 0) as f:
        f.write(DATA)
        filler = s.fill(full)
        f.write(DATA)
    assert s.read("large") == 2 * DATA
    assert other in s.hosts("large")
    advice = cluster.admin("doctor", check=False).stdout
    assert ("set replication.durable to auto" in advice) == (durable == "1")
    if durable == "auto":
        assert "too few replicas" in advice
        assert "too few replicas" in str(cluster.report()["warnings"])
        wait_for("the metric", lambda: s.master.metrics("master")[
            "acached_under_replicated_files"] == 1)
        filler.unlink()
        wait_for("the repair", lambda: s.number("replicas_restored"))
        assert s.hosts("large") == "ab"


def test_a_file_larger_than_both_caches_spills(cluster):
    s = Site(cluster, write_type="cache_through")
    s.add("a", size="32M")
    s.add("b", size="32M")
    (s.top / "large").write_bytes(5 * DATA)
    assert Path(cluster.storage, "large").read_bytes() == 5 * DATA
