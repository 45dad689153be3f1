"""On each storage, a snapshot's uncached file has its old bytes or fails."""

import contextlib
import errno
import pathlib
import random

import pytest

import storages
from rgw import ACCESS_KEY, SECRET_KEY
from s3proxy import S3Proxy
from storages.s3 import Minio
from versioned_fakes import VersionedAzure, VersionedGcs

ODD = "d/a b+c%41&\u00fc"
OLD = {"large": random.Random(1).randbytes(5 << 20),
       **{name: b"old " + name.encode()
          for name in ("same", ODD, "deleted", "expired")}}
CHANGED = set(OLD) - {"same"}
LONG = [pytest.mark.long, pytest.mark.timeout(600)]


class S3Bucket:
    def __init__(self, server, versioned):
        self.s3, self.port = server.client(), server.port
        self.name = "snapshot-%d" % versioned
        self.s3.create_bucket(Bucket=self.name)
        if versioned:
            self.s3.put_bucket_versioning(
                Bucket=self.name, VersioningConfiguration={"Status": "Enabled"})

    def mount(self, directory, port):
        return storages.Mount("s3://%s/%s" % (self.name, directory), {
            "s3.endpoint": "http://127.0.0.1:%d" % port,
            "aws.accessKeyId": ACCESS_KEY, "aws.secretKey": SECRET_KEY})

    def put(self, key, body):
        self.s3.put_object(Bucket=self.name, Key=key, Body=body)

    def remove(self, key):
        self.s3.delete_object(Bucket=self.name, Key=key)

    def expire(self, key):
        """Deletes the oldest version, as a lifecycle rule does."""
        found = self.s3.list_object_versions(Bucket=self.name, Prefix=key)
        self.s3.delete_object(Bucket=self.name, Key=key,
                              VersionId=found["Versions"][-1]["VersionId"])


class Directory:
    def __init__(self, top):
        self.top = pathlib.Path(top)

    def mount(self, directory, port):
        return storages.Mount("file://%s/%s" % (self.top, directory), {})

    def put(self, key, body):
        (self.top / key).parent.mkdir(parents=True, exist_ok=True)
        (self.top / key).write_bytes(body)

    def remove(self, key):
        (self.top / key).unlink()


def start(cls):
    if cls.missing():
        pytest.skip("missing: %s (contrib/install-deps --test)" % cls.missing())
    return storages.running(cls)


def proxy_for(server, kind):
    return contextlib.closing(S3Proxy("127.0.0.1:%d" % server.port,
                                      more=("--storage", kind)))


def check(snap, server, proxy, promise, keeps, requests=("get",)):
    """Changes the storage after `create`; then verifies and reads."""
    for name, body in OLD.items():
        server.put("set/" + name, body)
    snap.cluster.fs("mount", "/live",
                    *server.mount("set", proxy and proxy.port).words())
    assert snap.create("/live", "v1")["old_bytes"] == promise
    snap.run("verify", "/manifests/v1")

    server.put("set/large", b"short")
    for name in ODD, "expired":
        server.put("set/" + name, OLD[name].upper())
    server.remove("set/deleted")
    if keeps:
        server.expire("set/expired")
    lost = {"expired"} if keeps else CHANGED
    report = snap.json("verify", "/manifests/v1", check=False)
    assert {p["path"] for p in report} == lost

    top = snap.mount("v1")
    if proxy:
        proxy.reset()
    for name, body in OLD.items():
        if name not in lost:
            assert (top / name).read_bytes() == body
            continue
        with pytest.raises(OSError) as e, open(top / name, "rb") as f:
            f.seek(len(body) - 1)
            f.read()
        assert e.value.errno == errno.EIO
        p = snap.cluster.fs("cat", "/v1/" + name, check=False)
        assert not p.stdout and "after the snapshot" in p.stderr
    if proxy:
        assert {e[0] for e in proxy.log()} == set(requests)


@pytest.fixture(scope="module")
def minio():
    with start(Minio) as server:
        yield server


@pytest.mark.parametrize("versioned", [True, False])
@pytest.mark.parametrize("name", ["rgw", "minio"])
def test_s3_keeps_old_bytes_if_versioned(snap, request, name, versioned):
    server = S3Bucket(request.getfixturevalue(name), versioned)
    with proxy_for(server, "s3") as proxy:
        check(snap, server, proxy, "kept" if versioned else "not_kept",
              versioned)


def test_old_generations_are_read(snap):
    with VersionedGcs() as server, proxy_for(server, "gcs") as proxy:
        check(snap, server, proxy, "kept", True)
        server.bucket = 200, {"kind": "storage#bucket"}
        assert snap.create("/live", "v2")["old_bytes"] == "not_kept"
        server.bucket = 403, {}
        p = snap.run("create", "/live", "/manifests/v3")
        assert "may not keep" in p.stdout and "storage.buckets.get" in p.stderr
        server.bucket = 404, {}
        proxy.reset()
        assert snap.create("/live", "v4")["old_bytes"] == "unknown"
        assert sum("versioning" in e[1] for e in proxy.log()) == 1


def test_old_blob_versions_are_read(snap):
    with VersionedAzure() as server, proxy_for(server, "azure") as proxy:
        check(snap, server, proxy, "unknown", True)


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name, promise", [("gcs", "unknown"),
                                           ("azure", "not_kept")])
def test_the_emulators_give_no_other_bytes(snap, name, promise):
    with start(storages.find_all()[name]) as server, \
            proxy_for(server, name) as proxy:
        check(snap, server, proxy, promise, False)


@pytest.mark.parametrize("name", ["http", *(
    pytest.param(name, marks=LONG) for name in ("webdav", "hdfs"))])
def test_other_servers_give_no_other_bytes(snap, name):
    with start(storages.find_all()[name]) as server, \
            contextlib.closing(server.proxy()) as proxy:
        check(snap, server, proxy, "not_kept", False,
              ["get", "head"] + ["other"] * (name == "hdfs"))
        if name != "http":
            return
        for n, option in enumerate(["http.version=size", "http.recheck=false"]):
            assert option in snap.refusal(
                "mount", "/weak", "/manifests/v1", "-o", option, "--from",
                server.mount("set", proxy.port).uri)
            snap.cluster.fs("mount", "/weak%d" % n, "-o", option,
                            server.mount("set", server.port).uri)
            assert option in snap.refusal("create", "/weak%d" % n,
                                          "/manifests/weak")


def test_a_directory_gives_no_other_bytes(snap, workdir):
    check(snap, Directory(workdir), None, "not_kept", False)
