"""Servers that answer 412 although a write's condition holds."""

import json

import pytest
from test_lone_writer import WRITES, Job, count

import rgw as ceph
import storages
from amazon_s3 import AmazonS3, S3Error
from fileio import MIB
from ufs_write import WriteDriver

CONFLICT = -5008
WARNING = "answers 412 although the condition holds"


@pytest.fixture
def s3():
    """Fails each conditional request of the operations in `misjudges`."""
    def before(q):
        if q.operation in server.misjudges and server.header in q.headers:
            raise S3Error(412, "PreconditionFailed")

    with AmazonS3() as server:
        server.misjudges, server.header = WRITES, "If-Match"
        server.before = before
        yield server


def driver_for(endpoint, workdir, bucket="bucket"):
    return WriteDriver(storages.Mount("s3://" + bucket, {
        "s3.endpoint": endpoint, "aws.accessKeyId": ceph.ACCESS_KEY,
        "aws.secretKey": ceph.SECRET_KEY}), workdir)


@pytest.fixture
def driver(s3, workdir, monkeypatch):
    monkeypatch.setenv("ACACHED_PARALLEL", "1")
    return driver_for(s3.endpoint, workdir)


def version_of(stored):
    return stored.etag.strip('"')


def codes(driver, *writes):
    """Runs the writes in one process.  Each is (verb, path, keys)."""
    rows = driver.run(*(driver.line(verb, path, tag=tag, **keys)
                        for tag, (verb, path, keys) in enumerate(writes, 1)))
    return [int(row[1]) for row in rows if row[0].isdigit()]


def conditions(s3, operation):
    return [q.is_conditional() for q in s3.requests if q.operation == operation]


def overwrite(s3, driver):
    old = version_of(s3.put("f", b"old"))
    return driver.do("put", "f", file=driver.file_of(b"new"), **{"if": old})


@pytest.mark.parametrize("header", ["If-Match", "If-None-Match"])
@pytest.mark.parametrize("operation", WRITES)
def test_the_header_is_omitted_and_conflicts_are_still_found(
        s3, driver, operation, header):
    body = bytes(8 * MIB + 1) if operation == "complete" else b"new"
    source = version_of(s3.put("source", body))
    s3.header = header
    s3.put("a.next", b"")

    def write(key):
        known = (version_of(s3.put(key, b"old")) if header == "If-Match"
                 else "absent")
        if operation == "copy":
            return "copy", "source", {"to": key, "version": source, "if": known}
        return "put", key, {"file": driver.file_of(body), "if": known}

    writes = [write(key) for key in "abc"]
    s3.put("c", b"theirs")
    assert codes(driver, *writes) == [0, 0, CONFLICT]
    assert [s3.get(key) == body for key in "ab"] == [True, True]
    assert s3.get("c") == b"theirs" and not s3.uploads
    assert conditions(s3, operation) == [True] * 3 + [False] * 2
    assert count(s3, "list") == 1
    order = [q.operation for q in s3.requests]
    assert all(order[i - 1] == "head" for i, name in enumerate(order)
               if name == operation)


def test_other_headers_and_requests_keep_their_conditions(s3, driver):
    s3.misjudges = ("put",)
    old = {key: version_of(s3.put(key, b"old")) for key in "abc"}
    put = {"file": driver.file_of(b"new")}
    assert codes(driver, ("put", "a", put | {"if": old["a"]}),
                 ("put", "new", put | {"if": "absent"}),
                 ("copy", "b", {"to": "c", "version": old["b"],
                                "if": old["c"]})) == [0, 0, 0]
    assert conditions(s3, "put")[-2:] == [False, True]
    assert conditions(s3, "copy") == [True]


@pytest.mark.parametrize("listing", ["differs", "is denied"])
def test_a_stale_head_alone_overrules_no_412(s3, driver, listing):
    def deny(q):
        raise S3Error(403, "AccessDenied")

    old = version_of(s3.put("f", b"old"))
    s3.put("f", b"theirs")
    s3.misjudges = ()
    s3.serve_head = lambda q: s3.serve_get(q)._replace(headers={"ETag": old})
    if listing == "is denied":
        s3.serve_list = deny
    assert driver.do("put", "f", file=driver.file_of(b"new"),
                     **{"if": old}).code
    assert s3.get("f") == b"theirs" and all(conditions(s3, "put"))


def test_a_write_after_the_listing_is_a_conflict(s3, driver):
    def serve_list(q):
        reply = AmazonS3.serve_list(s3, q)
        s3.put("f", b"theirs")
        return reply

    s3.serve_list = serve_list
    assert overwrite(s3, driver).code == CONFLICT
    assert s3.get("f") == b"theirs"


def test_an_empty_page_does_not_show_that_a_key_is_free(s3, driver):
    def serve_head(q):
        raise S3Error(404, "NoSuchKey")

    def serve_list(q):
        reply = AmazonS3.serve_list(s3, q)
        return reply if "continuation-token" in q.query else reply._replace(
            body=b"<ListBucketResult><IsTruncated>true</IsTruncated>"
                 b"<NextContinuationToken>61</NextContinuationToken>"
                 b"</ListBucketResult>")

    s3.put("f", b"theirs")
    s3.serve_head, s3.serve_list = serve_head, serve_list
    assert driver.do("put", "f", file=driver.file_of(b"new"),
                     **{"if": "absent"}).code
    assert s3.get("f") == b"theirs" and count(s3, "list") == 2


@pytest.mark.parametrize("host", [
    "s3.zz-test-1.amazonaws.com", "storage.googleapis.com", None])
def test_amazon_and_google_are_believed(s3, driver, host):
    """The mock is also the proxy, so no request goes to these hosts."""
    answer = s3.answer

    def as_proxy(q):
        q.bucket, q.key = "bucket", q.key.partition("/bucket")[2][1:]
        q.operation = q.operations()[q.method]
        return answer(q)

    if host:
        s3.answer = as_proxy
        driver = driver.but({
            "s3.endpoint": "http://" + host, "s3.proxy": s3.endpoint,
            "s3.no-proxy": "127.0.0.1", "s3.path-style": "true"})
    else:
        driver = driver.but({"s3.dialect": "gcs"})
    assert overwrite(s3, driver).code
    assert conditions(s3, "put") == [True] * 3 and not count(s3, "list")


@pytest.mark.parametrize("head", ["allowed", "denied"])
@pytest.mark.parametrize("versioning", ["Enabled", "Suspended"])
def test_a_job_on_ceph_stores_its_changes_and_finds_conflicts(
        rgw, program, workdir, versioning, head):
    client, bucket = rgw.client(), f"misjudged-{versioning.lower()}-{head}"

    def put(key, body):
        client.put_object(Bucket=bucket, Key=key, Body=body)

    def set_versioning(status):
        client.put_bucket_versioning(
            Bucket=bucket, VersioningConfiguration={"Status": status})

    client.create_bucket(Bucket=bucket)
    set_versioning("Enabled")
    for key in "old", "log", "deleted", "contested":
        put(key, b"0\n")
    client.delete_object(Bucket=bucket, Key="deleted")
    set_versioning(versioning)
    if head == "denied":
        client.put_bucket_policy(Bucket=bucket, Policy=json.dumps({
            "Version": "2012-10-17", "Statement": [{
                "Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
                "Resource": [f"arn:aws:s3:::{bucket}/{key}" for key in (
                    "old", "deleted", "contested", "new")]}]}))
    job = Job(program, workdir, {
        "AWS_ENDPOINT_URL": rgw.endpoint, "AWS_ACCESS_KEY_ID": ceph.ACCESS_KEY,
        "AWS_SECRET_ACCESS_KEY": ceph.SECRET_KEY}, "--ufs", "s3://" + bucket,
        "out")
    # Files that wait for each other would be staged, as multipart uploads.
    status, messages = job.run(
        "ls out >&2; echo 1 >out/old; sync_; echo 1 >>out/log; sync_\n"
        f"echo 1 >out/deleted; sync_; {program} fs ls -f out >&2\n"
        "echo 1 >out/contested; echo 1 >out/new; theirs",
        lambda: [put(key, b"theirs") for key in ("contested", "new")])

    if head == "denied":
        client.delete_bucket_policy(Bucket=bucket)
    keys = [o["Key"] for o in client.list_objects_v2(Bucket=bucket)["Contents"]]
    assert {key.partition("-")[0]: client.get_object(
        Bucket=bucket, Key=key)["Body"].read() for key in keys} == {
            "old": b"1\n", "log": b"0\n1\n", "deleted": b"1\n",
            "contested": b"theirs", "contested.conflict": b"1\n",
            "new": b"theirs", "new.conflict": b"1\n"}, messages
    assert status == 125 and messages.count(WARNING) == 1, messages
