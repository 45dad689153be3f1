"""A storage class that cannot be kept gives way, and Ceph keeps tags."""

import errno
import json
from collections.abc import Iterator

import pytest
from test_pushback import count, mount
from test_s3_checksums import driver_for, refuse

from amazon_s3 import AmazonS3, Request, S3Error
from fileio import MIB, noise
from ufs_write import ATTRS, WriteDriver

CLASS = "x-amz-storage-class"
SSE = "x-amz-server-side-encryption"
KEY = {SSE: "aws:kms", SSE + "-aws-kms-key-id": "team"}
DATA = noise(9 * MIB, 1)
CHANGES = ("put", "upload", "stage", "copy", "copy-parts", "chmod")
WARNING = "changed objects get the default storage class"


@pytest.fixture
def s3(monkeypatch) -> Iterator[AmazonS3]:
    monkeypatch.setattr("amazon_s3.KEPT_HEADERS", ("x-amz-meta-", CLASS, SSE))
    with AmazonS3() as made:
        yield made


def change(driver: WriteDriver, how: str, version: str, **keys: object):
    """Changes the object `a`.  Returns the result, and the new object's key."""
    keys |= {"if": "absent"} if how.startswith("copy") else {}
    if how == "stage":
        staged = driver.stage("a", DATA, edits="a", **keys)
        return driver.do("publish", "a", **staged), "a"
    if how in ("put", "upload"):
        source = driver.file_of(DATA if how == "upload" else b"new")
        return driver.do("put", "a", file=source, edits="a", **keys), "a"
    if how == "chmod":
        return driver.but({"s3.metadata": "s3fs"}).do(
            "set_attrs", "a", **ATTRS, **keys), "a"
    if how == "copy-parts":
        driver = driver.but({"s3.copy-cutoff": "5M"})
    return driver.do("copy", "a", to="b", version=version.strip('"'),
                     size=len(DATA), **keys), "b"


def changed_headers(s3, workdir, how, headers, **options) -> dict:
    old = s3.put("a", DATA, headers | KEY | {"x-amz-id-2": "5a" * 32})
    written, key = change(driver_for(s3.endpoint, workdir).but(options), how,
                          old.etag)
    assert not written.code and not s3.uploads, written
    assert s3.objects[key].headers.items() >= KEY.items()
    return s3.objects[key].headers


# ---- storage classes ----

@pytest.mark.parametrize("how", CHANGES)
@pytest.mark.parametrize("status, code", [
    (400, "InvalidStorageClass"), (501, "NotImplemented")])
def test_a_rejected_class_gives_way(s3, workdir, how, status, code) -> None:
    s3.before = refuse(lambda q: CLASS in q.headers, status, code)
    assert CLASS not in changed_headers(s3, workdir, how, {CLASS: "TIER"})
    assert sum(CLASS in q.headers for q in s3.requests) == 1
    if how.startswith("copy"):
        assert any("If-None-Match" in q.headers and q.status == 200
                   for q in s3.requests)


@pytest.mark.parametrize("how", ["put", "upload", "copy"])
@pytest.mark.parametrize("name, is_restored, dialect, is_kept", [
    ("GLACIER", True, "s3", False), ("DEEP_ARCHIVE", False, "s3", False),
    ("TAPE", True, "s3", False), ("GLACIER_IR", False, "s3", True),
    ("INTELLIGENT_TIERING", True, "s3", True), ("ARCHIVE", False, "gcs", True)])
def test_an_archive_class_gives_way(s3, workdir, how, name, is_restored,
                                    dialect, is_kept) -> None:
    old = {CLASS: name} | (
        {"x-amz-restore": 'ongoing-request="false"'} if is_restored else {})
    new = changed_headers(s3, workdir, how, old, **{"s3.dialect": dialect})
    assert new.get(CLASS) == (name if is_kept else None)


@pytest.mark.parametrize("rejects_class", [False, True])
def test_a_rejected_checksum_costs_no_class(s3, workdir, rejects_class) -> None:
    s3.before = refuse(lambda q: "x-amz-checksum-type" in q.headers or (
        rejects_class and CLASS in q.headers), 400, "InvalidArgument")
    new = changed_headers(s3, workdir, "upload", {CLASS: "STANDARD_IA"})
    assert (CLASS in new) != rejects_class


@pytest.mark.parametrize("how", ["put", "upload", "copy"])
@pytest.mark.parametrize("header, status, code", [
    (SSE, 400, "KMS.NotFoundException"), (CLASS, 403, "AccessDenied"),
    (CLASS, 500, "InternalError")])
def test_a_key_a_denial_and_an_outage_block_it(s3, workdir, how, header, status,
                                               code) -> None:
    old = s3.put("a", DATA, KEY | {CLASS: "STANDARD_IA"})
    s3.before = refuse(lambda q: header in q.headers, status, code)
    written, _ = change(driver_for(s3.endpoint, workdir), how, old.etag)
    assert written.code and code in written.why
    assert s3.objects == {"a": old}


def test_the_target_is_checked_again(s3, workdir) -> None:
    """The server ignores conditions."""
    def before(q: Request) -> None:
        del q.headers["If-None-Match"]
        if CLASS in q.headers:
            s3.put("b", b"theirs")
            raise S3Error(400, "InvalidStorageClass")
    old = s3.put("a", DATA, {CLASS: "TIER"})
    s3.before = before
    assert change(driver_for(s3.endpoint, workdir), "copy", old.etag)[0].code
    assert s3.get("b") == b"theirs" and count(s3, "copy") == 1


@pytest.mark.parametrize("name, status, code", [
    ("TIER", 400, "InvalidStorageClass"), ("STANDARD_IA", 403, "AccessDenied"),
    ("GLACIER", 500, "InternalError")])
def test_there_is_one_warning(cluster, s3, name, status, code) -> None:
    for key in "abc":
        s3.put(key, b"old", {CLASS: name})
    s3.before = refuse(lambda q: CLASS in q.headers, status, code)
    top = mount(cluster, s3)
    for key in "ab":
        with open(top / key, "a") as f:
            f.write("er")
    (top / "c").rename(top / "d")
    cluster.fs("persist", "/d")
    assert {key: s3.get(key) for key in s3.keys()} == {
        "a": b"older", "b": b"older", "d": b"old"}
    assert cluster.log_text().count(WARNING) == 1


# ---- tags on Ceph ----

TAGS = [{"Key": "a b", "Value": "c+d=<&>"}, {"Key": "e", "Value": "f"}]


def put_tagged(bucket) -> str:
    etag = bucket.put("a", DATA)["ETag"]
    bucket.s3.put_object_tagging(Bucket=bucket.name, Key="a",
                                 Tagging={"TagSet": TAGS})
    return etag


def tags_of(bucket, key: str) -> list:
    return bucket.s3.get_object_tagging(Bucket=bucket.name, Key=key)["TagSet"]


@pytest.mark.parametrize("how", CHANGES)
def test_ceph_keeps_tags(rgw, bucket, workdir, how) -> None:
    driver = driver_for(rgw.endpoint, workdir, bucket.name)
    written, key = change(driver, how, put_tagged(bucket))
    assert not written.code and tags_of(bucket, key) == TAGS
    assert driver.stat(key).version == written.version


def test_a_copy_is_complete_only_with_its_tags(rgw, bucket, workdir) -> None:
    """The second attempt finds the object of the first."""
    etag = put_tagged(bucket)
    driver = driver_for(bucket.proxy.endpoint, workdir, bucket.name)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 500,
                         "after": 1})
    written, _ = change(driver, "copy", etag)
    assert (written.code, written.unsure) == (-errno.EIO, True)
    bucket.proxy.clear()
    assert not change(driver, "copy", etag)[0].code
    assert tags_of(bucket, "b") == TAGS


@pytest.mark.parametrize("action, tags", [("s3:GetObjectTagging", TAGS),
                                          ("s3:PutObjectTagging", [])])
def test_denied_tags_block_no_copy(rgw, bucket, workdir, action, tags) -> None:
    etag = put_tagged(bucket)
    bucket.s3.put_bucket_policy(Bucket=bucket.name, Policy=json.dumps({
        "Version": "2012-10-17", "Statement": [{
            "Effect": "Deny", "Principal": "*", "Action": action,
            "Resource": "arn:aws:s3:::%s/*" % bucket.name}]}))
    driver = driver_for(rgw.endpoint, workdir, bucket.name)
    assert not change(driver, "copy", etag)[0].code
    bucket.s3.delete_bucket_policy(Bucket=bucket.name)
    assert tags_of(bucket, "b") == tags
