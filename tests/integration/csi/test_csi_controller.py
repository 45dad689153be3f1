"""The Controller service creates, expands and deletes volumes."""

import concurrent.futures
import contextlib
import json
import os
import random
import stat
import threading

import pytest

import csi
import joined
from acached import s3_options, wait_for

MIB = 1 << 20


class Provisioner:
    """A driver, and a token for /volumes."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.token = joined.token(cluster, "provisioner", "--path", "/volumes")
        self.driver = csi.Driver(cluster).start()

    def request(self, name, size=8 * MIB, token=None, **parameters):
        return {"name": name, "volume_capabilities": [csi.capability()],
                "capacity_range": {"required_bytes": size, "limit_bytes": size},
                "parameters": {"path": "/volumes", **parameters},
                "secrets": {"token": token or self.token}}

    def create(self, name, **how):
        request = self.request(name, **how)
        return self.driver.call("CreateVolume", **request)["volume"]

    def refuses(self, code, name, **how):
        return self.driver.refuses(code, "CreateVolume",
                                   **self.request(name, **how))

    def call(self, method, volume_id, **more):
        return self.driver.call(method, volume_id=volume_id,
                                secrets={"token": self.token}, **more)

    def failure(self, method, volume_id, **more):
        with pytest.raises(csi.CallFailed) as failed:
            self.call(method, volume_id, **more)
        return failed.value

    def delete(self, volume_id, **more):
        self.call("DeleteVolume", volume_id, **more)

    def delete_with_retries(self, volume_id):
        def deleted():
            with contextlib.suppress(csi.CallFailed):
                self.delete(volume_id, seconds=5)
                return True
        wait_for("the volume is deleted", deleted, 120)

    def has_quota(self, path):
        return "quota:" in self.cluster.fs("stat", path).stdout

    def names(self, path="/volumes"):
        entries = json.loads(self.cluster.fs("ls", "--json", path).stdout)
        return sorted(os.path.basename(e["path"]) for e in entries)

    def write(self, path, text):
        """Makes a file that is not persisted unless somebody asks for it."""
        self.cluster.fs("setWriteType", os.path.dirname(path), "must_cache")
        source = os.path.join(self.cluster.dir, "source")
        write(source, text)
        self.cluster.fs("copyFromLocal", source, path)


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as f:
        f.write(text)


def read(path):
    with open(path) as f:
        return f.read()


@pytest.fixture
def p(cluster):
    workers, _ = cluster.start_writable_nodes(1, 0)
    provisioner = Provisioner(cluster)
    provisioner.worker = workers[0]
    return provisioner


def test_the_life_of_a_volume(cluster, p):
    top = cluster.storage + "/volumes"
    volume = p.create("kept", writeType="through",
                      **{"csi.storage.k8s.io/pvc/name": "claim"})
    assert volume == {
        "volume_id": "/volumes/kept", "capacity_bytes": 8 * MIB,
        "volume_context": {"path": "/volumes/kept", "writeType": "through"}}
    assert p.has_quota("/volumes/kept")
    assert p.create("kept", writeType="through") == volume
    p.refuses("ALREADY_EXISTS", "kept", writeType="through", size=9 * MIB)
    p.refuses("ALREADY_EXISTS", "kept", writeType="through", deleteData="true")
    p.refuses("ALREADY_EXISTS", "kept")

    for size in 16 * MIB, MIB:
        assert p.call("ControllerExpandVolume", "/volumes/kept",
                      capacity_range={"required_bytes": size}) == {
            "capacity_bytes": 16 * MIB, "node_expansion_required": False}
    block = {"block": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
    assert [bool(p.call("ValidateVolumeCapabilities", "/volumes/kept",
                        volume_capabilities=[c])["confirmed"])
            for c in (csi.capability(), block)] == [True, False]

    p.create("empty")
    p.create("scratch", deleteData="true")
    p.write("/volumes/kept/file", "unpersisted")
    p.write("/volumes/scratch/file", "temporary")
    cluster.fs("persist", "/volumes/scratch")
    for name in 2 * ["kept", "empty", "scratch"]:
        p.delete("/volumes/" + name)
    assert read(top + "/kept/file") == "unpersisted"
    assert stat.S_IMODE(os.stat(top + "/kept").st_mode) == 0o777
    assert p.names() == ["kept"] and not p.has_quota("/volumes/kept")
    cluster.fs("persist", "/")
    assert os.listdir(top) == ["kept"]
    p.refuses("ALREADY_EXISTS", "kept", deleteData="true")


def test_other_directories_are_left_alone(cluster, p):
    top = cluster.storage + "/volumes"
    p.create("first", deleteData="true")
    cluster.fs("persist", "/")
    write(top + "/theirs/file", "data")  # the leader's listing lacks it
    write(cluster.storage + "/other/file", "data")
    p.refuses("ALREADY_EXISTS", "theirs", deleteData="true")
    cluster.fs("mv", "/volumes/first", "/volumes/moved")
    for hostile in ("/volumes/theirs", "/volumes/moved", "/volumes/../other",
                    "/volumes/theirs/file", "/volumes/", "/", "volumes/theirs",
                    "/volumes/" + "x" * 5000):
        p.delete(hostile)
    for outside in "/volumes", "/other":
        assert p.failure("DeleteVolume", outside).code == "PERMISSION_DENIED"
    p.refuses("PERMISSION_DENIED", "v", path="/other")
    client = joined.token(cluster, "client", "--path", "/volumes")
    assert "provisioner" in p.refuses("PERMISSION_DENIED", "v", token=client)
    for bad in ({"path": "/volumes/.."}, {"path": "/volumes/" + "x" * 87},
                {"deleteData": "maybe"}, {"size": -1}, {"token": "none"}):
        p.refuses("INVALID_ARGUMENT", "v", **bad)
    assert "deleteData" in p.refuses("INVALID_ARGUMENT", "v", deletedata="true")
    assert p.names() == ["moved", "theirs"]

    names = ["..", "../other", "a/b", "a b", "ä", "x" * 128, "x" * 129]
    ids = {p.create(name, deleteData="true")["volume_id"] for name in names}
    assert len(ids) == len(names)
    for volume_id in ids:
        assert os.path.dirname(volume_id) == "/volumes"
        assert len(volume_id) <= 128
        p.delete(volume_id)
    cluster.fs("persist", "/")
    assert sorted(os.listdir(top)) == ["moved", "theirs"]
    assert read(top + "/theirs/file") == "data"
    assert read(cluster.storage + "/other/file") == "data"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_data_is_kept_until_it_can_be_persisted(cluster, p):
    for name in "waiting", "unseen":
        p.create(name)
    cluster.fs("persist", "/")
    write(cluster.storage + "/volumes/unseen/file", "by another program")
    p.delete("/volumes/unseen")
    cluster.fs("persist", "/")
    assert read(cluster.storage + "/volumes/unseen/file")

    p.write("/volumes/waiting/file", "data")
    p.worker.kill()
    failure = p.failure("DeleteVolume", "/volumes/waiting", seconds=10)
    assert failure.code == "UNAVAILABLE" and "persist" in failure.message
    assert p.has_quota("/volumes/waiting")
    p.worker.restart()
    p.delete_with_retries("/volumes/waiting")
    assert read(cluster.storage + "/volumes/waiting/file") == "data"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_volume_without_a_storage_or_a_master(cluster):
    master = cluster.master_node()
    cluster.worker_node("w")
    cluster.wait_workers(1)
    p = Provisioner(cluster)
    p.create("v")
    p.write("/volumes/v/file", "data")
    failure = p.failure("DeleteVolume", "/volumes/v")
    assert failure.code == "FAILED_PRECONDITION", failure
    assert "outside all mounts" in failure.message
    assert cluster.fs("cat", "/volumes/v/file").stdout == "data"
    cluster.admin("token", "revoke", p.token)
    assert "revoked" in p.refuses("PERMISSION_DENIED", "w")
    master.kill()
    failure = p.failure("DeleteVolume", "/volumes/v", seconds=10)
    assert failure.code == "UNAVAILABLE" and cluster.master in failure.message


@pytest.mark.long
@pytest.mark.timeout(300)
def test_of_overlapping_calls_one_size_wins(cluster, p):
    def create(name, size):
        try:
            return p.create(name, size=size)["capacity_bytes"]
        except csi.CallFailed as e:
            assert e.code == "ALREADY_EXISTS", e
            return None

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        for i in range(20):
            sizes = list(pool.map(create, 8 * ["v%d" % i], 4 * [MIB, 2 * MIB]))
            assert sizes in (4 * [MIB, None], 4 * [None, 2 * MIB])
        assert p.names() == sorted("v%d" % i for i in range(20))
        list(pool.map(p.delete, ["/volumes/v%d" % (i // 4) for i in range(80)]))
    assert p.names() == []


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_retry_completes_the_call_of_a_killed_driver(cluster, p):
    def killed_once(function, *args):
        killer = threading.Timer(random.uniform(0, 0.04), p.driver.kill)
        killer.start()
        with contextlib.suppress(csi.CallFailed):
            function(*args)
        killer.join()
        p.driver.restart()
        function(*args)

    names = ["v%02d" % i for i in range(30)]
    for name in names:
        killed_once(p.create, name)
        assert p.has_quota("/volumes/" + name)
        p.write("/volumes/%s/file" % name, name)
    assert p.names() == names
    for name in names:
        killed_once(p.delete, "/volumes/" + name)
        assert not p.has_quota("/volumes/" + name)
        assert read("%s/volumes/%s/file" % (cluster.storage, name)) == name
    assert sorted(os.listdir(cluster.storage + "/volumes")) == names


@pytest.mark.long
@pytest.mark.timeout(600)
def test_volumes_in_a_slow_bucket(cluster, bucket):
    def keys():
        pages = bucket.s3.get_paginator("list_objects_v2").paginate(
            Bucket=bucket.name)
        return {o["Key"] for page in pages for o in page.get("Contents", [])}

    cluster.master_node()
    cluster.worker_node("w")
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "/", bucket.uri, "--option",
               "s3.attempts=1", *s3_options(bucket.proxy.endpoint))
    p = Provisioner(cluster)
    for name in "kept", "emptied", "unseen":
        p.create(name)
    p.create("scratch", deleteData="true")
    top = joined.mountpoint(cluster, "f", p.token, "-o",
                            "writable,write_type=must_cache",
                            path="/volumes").mountpoint
    assert "trusted.acached.volume" not in os.listxattr(top + "/kept")

    # S3 has no empty directories, but the volume must stay.
    write(top + "/emptied/file", "x")
    cluster.fs("persist", "/")
    os.unlink(top + "/emptied/file")
    cluster.fs("persist", "/")
    cluster.fs("ls", "-f", "-R", "/")
    assert p.create("emptied")["capacity_bytes"] == 8 * MIB
    assert stat.S_IMODE(os.stat(top + "/emptied").st_mode) == 0o777

    for i in range(1500):
        write("%s/scratch/%d/%d" % (top, i % 10, i), "x")
    cluster.fs("persist", "/")
    for i in range(300):
        write("%s/kept/%d" % (top, i), "x")
    os.symlink("0", top + "/kept/link")
    bucket.put("volumes/unseen/file", b"by another program")

    bucket.proxy.inject({"fault": "status", "kind": "any"})
    for _ in range(3):
        assert "storage" in p.refuses("UNAVAILABLE", "during-outage")
    bucket.proxy.clear()
    bucket.proxy.inject({"fault": "latency", "kind": "put", "ms": 4000})
    failure = p.failure("DeleteVolume", "/volumes/kept", seconds=3)
    assert "still being persisted" in failure.message
    bucket.proxy.clear()
    for name in "kept", "emptied", "unseen", "scratch":
        p.delete_with_retries("/volumes/" + name)
    cluster.fs("persist", "/")
    assert keys() == {"volumes/unseen/file",
                      *("volumes/kept/%d" % i for i in range(300))}
    assert os.readlink(top + "/kept/link") == "0"
    assert not [name for name in p.names() if name.startswith(".")]
    p.create("during-outage")


@pytest.mark.long
@pytest.mark.timeout(300)
def test_other_parent_directories(cluster, p, workdir):
    everything = joined.token(cluster, "provisioner", "--path", "/")
    for parent, volume_id in ("/", "/v"), ("a//b/", "/a/b/v"):
        assert p.create("v", token=everything,
                        path=parent)["volume_id"] == volume_id
        assert p.has_quota(volume_id)
    deep = joined.token(cluster, "provisioner", "--path", "/a/new")
    p.create("v", token=deep, path="/a/new")

    write(workdir + "/second/file", "data")
    cluster.fs("mount", "/read-only", "file://%s/second" % workdir)
    assert "read-only" in p.refuses("FAILED_PRECONDITION", "v",
                                    token=everything, path="/read-only")
    p.write("/a/file", "data")
    p.refuses("FAILED_PRECONDITION", "v", token=everything, path="/a/file")


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_storage_that_is_mounted_in_a_volume_is_kept(cluster, p, workdir):
    p.create("v", deleteData="true")
    write(workdir + "/second/file", "data")
    cluster.fs("mount", "--writable", "/volumes/v/inner",
               "file://%s/second" % workdir)
    assert p.failure("DeleteVolume", "/volumes/v").code == "FAILED_PRECONDITION"
    cluster.fs("persist", "/")
    assert read(workdir + "/second/file") == "data"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_file_that_is_open_outlives_its_volume(cluster, p):
    p.create("v")
    top = joined.mountpoint(cluster, "f", p.token, "-o", "writable",
                            path="/volumes/v").mountpoint
    with open(top + "/file", "wb", buffering=0) as f:
        f.write(b"before ")
        os.fsync(f.fileno())
        with contextlib.suppress(csi.CallFailed):
            p.delete("/volumes/v", seconds=10)
        f.write(b"after")
    p.delete_with_retries("/volumes/v")
    cluster.fs("persist", "/")
    assert read(cluster.storage + "/volumes/v/file") == "before after"
