"""The S3 driver lists and reads pinned versions, on Ceph and on MinIO."""

import json
import urllib.parse
import uuid

import pytest

import storages
from served import Bucket
from storages.s3 import Minio
from ufs_read import EACCES, EIO, ENOENT, ERR_CHANGED, KEYS, S3Driver, names

OFF, ON, UNKNOWN = "012"
ODD = "d/a b+c%41&<\u00fc"


@pytest.fixture(scope="module", params=["ceph", "minio"])
def server(request):
    if request.param == "ceph":
        yield request.getfixturevalue("rgw")
    elif Minio.missing():
        pytest.skip(Minio.absent)
    else:
        with storages.running(Minio) as minio:
            yield minio


@pytest.fixture
def b(server):
    made = Bucket(server, uuid.uuid4().hex)
    yield made
    made.proxy.close()


def set_versioning(b, status="Enabled"):
    b.s3.put_bucket_versioning(Bucket=b.name,
                               VersioningConfiguration={"Status": status})


def delete(b, key, **more):
    b.s3.delete_object(Bucket=b.name, Key=key, **more)


def pin(d, limit=1):
    """({name: version}, the versioning state, its note)"""
    a = d.run("list\t\t%d\tpinned" % limit)
    assert a.results[0] == 0, a.rest
    found = {e.name: e.version for e in a.entries.get(0, [])}
    assert names(a) == sorted(found)
    return found, *a.rest[0][2:]


def readable(d, limit=1):
    a = d.run("list\t\t%d\treadable" % limit)
    assert a.results[0] == 0, a.rest
    return sorted((e.name, e.version) for e in a.entries.get(0, []))


def id_of(version):
    return urllib.parse.unquote(version).partition("\n")[2]


def read(d, key, version):
    result, data, _ = d.read(key, version, 0, 100)
    return result if result < 0 else data


def test_pages_may_end_at_any_version(b, workdir):
    d = S3Driver(b, workdir)
    b.put("before", b"old")
    b.put("early", b"first")
    set_versioning(b)
    for key in ODD, "early", "gone/f", "z":
        b.put(key, b"older")
        delete(b, key)
        b.put(key, b"old")
    delete(b, "gone/f")
    pinned, state, _ = pin(d)
    assert (sorted(pinned), state) == (["before", ODD, "early", "z"], ON)
    assert id_of(pinned["before"]) == "null"
    assert pin(d, 0)[0] == pin(d, 2)[0] == pinned
    assert pin(S3Driver(b, workdir, *KEYS, "s3.metadata=rclone")) == pin(d)

    for key in pinned:
        b.put(key, b"new")
    delete(b, "z")
    assert {read(d, *item) for item in pinned.items()} == {b"old"}
    assert readable(d) == readable(d, 0)
    assert len(readable(d)) == 14 + 3  # The current objects are listed twice.
    assert set(pinned.items()) < set(readable(d))

    # The ETag of one version does not go with the ID of another.
    mixed = d.stat(ODD).version + "%0A" + id_of(pinned[ODD])
    assert read(d, ODD, mixed) == ERR_CHANGED
    delete(b, ODD, VersionId=id_of(pinned[ODD]))
    assert read(d, ODD, pinned[ODD]) == ENOENT
    assert (ODD, pinned[ODD]) not in readable(d)


def test_a_suspended_bucket_replaces_null_versions(b, workdir):
    d = S3Driver(b, workdir)
    b.put("changed", b"old")
    b.put("deleted", b"old")
    pinned, state, _ = pin(d)
    assert (state, [id_of(v) for v in pinned.values()]) == (OFF, ["", ""])
    set_versioning(b)
    b.put("kept", b"old")
    set_versioning(b, "Suspended")
    pinned, state, note = pin(d)
    assert state == UNKNOWN and "suspended" in note
    b.put("changed", b"new")
    b.put("kept", b"new")
    delete(b, "deleted")
    assert {key: read(d, key, v) for key, v in pinned.items()} == {
        "changed": ERR_CHANGED, "deleted": ENOENT, "kept": b"old"}
    assert [key for key, v in readable(d) if pinned[key] == v] == ["kept"]


def test_each_missing_permission_is_named(rgw, bucket, workdir):
    def allow(*actions):
        arn = "arn:aws:s3:::" + bucket.name
        bucket.s3.put_bucket_policy(Bucket=bucket.name, Policy=json.dumps({
            "Version": "2012-10-17", "Statement": [{
                "Effect": "Allow", "Principal": "*",
                "Action": ["s3:ListBucket", "s3:GetObject", *actions],
                "Resource": [arn, arn + "/*"]}]}))

    d = S3Driver(bucket, workdir, "s3.anonymous=true")
    set_versioning(bucket)
    bucket.put("a", b"old")
    bucket.put("b", b"old")
    allow()
    pinned, state, note = pin(d)
    assert state == OFF and "s3:ListBucketVersions" in note
    assert read(d, "b", pinned["b"]) == b"old"
    assert "s3:ListBucketVersions" in d.run("list\t\t0\treadable").error()

    allow("s3:ListBucketVersions")
    pinned, state, note = pin(d)
    assert state == UNKNOWN and "s3:GetBucketVersioning" in note
    assert read(d, "b", pinned["b"]) == b"old"
    newer = bucket.put("b", b"new")["VersionId"]
    result, _, answers = d.read("b", pinned["b"], 0, 3)
    bucket.s3.delete_object(Bucket=bucket.name, Key="b", VersionId=newer)
    assert result == EACCES and "s3:GetObjectVersion" in answers.error()

    allow("s3:ListBucketVersions", "s3:GetBucketVersioning",
          "s3:GetObjectVersion")
    assert pin(d) == (pinned, ON, "")
    assert read(d, "b", pinned["b"]) == b"old"


def test_only_a_missing_call_gives_a_plain_listing(rgw, bucket, workdir):
    d = S3Driver(bucket, workdir, env={"ACACHED_ATTEMPTS": "1"})
    set_versioning(bucket)
    bucket.put("a", b"old")
    bucket.put("b", b"old")
    fault = {"fault": "status", "kind": "any", "count": 2}
    for answer in ({"status": 501, "code": "NotImplemented"},
                   {"status": 200, "body": "<ListBucketResult/>"}):
        bucket.proxy.inject({**fault, **answer})
        pinned, state, note = pin(d)
        assert [id_of(v) for v in pinned.values()] == ["", ""]
        assert state == OFF and "not support ListObjectVersions" in note
    for after, status in (0, 503), (1, 503), (2, 501):
        bucket.proxy.inject({**fault, "count": 1, "after": after,
                             "status": status})
        assert d.run("list\t\t1\tpinned").results[0] == EIO


def test_pages_may_end_at_any_key(b, workdir):
    """Servers differ in whether they encode the marker of the next page."""
    keys = ["%", "%20", "%25", "%2B", "%7E", "%zz", "_a", "__a", "a\tb", "a\nb",
            "a\rb", "a\x01b", "a ", "a b", "a!", "a%20b", "a+", "a+b", "a[b]",
            "z", "\u00fc+"]
    set_versioning(b)
    for key in keys:
        b.put(key, b"x")
    for key in keys[::3]:
        delete(b, key)
    del keys[::3]
    assert sorted(pin(S3Driver(b, workdir))[0]) == sorted(keys)
