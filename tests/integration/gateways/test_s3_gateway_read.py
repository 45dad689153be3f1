"""Reading through the S3 gateway: signatures, buckets, objects and listings."""

import concurrent.futures
import datetime
import hashlib
import os
import random
import re
from unittest import mock

import botocore.auth
import pytest
import s3_gateway
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from s3_gateway import BUCKET, refusal

BLOB = random.Random(1).randbytes(300_000)
# Sorted as S3 sorts keys, which differs from a directory walk.
ORDER = ["a b", "a+b", "a-b/c", "a-c", "a.txt", "a/b-1", "a/b/c", "a/b/d/",
         "a/x", "a0", "e/", "odd/\x01\r<&>\"'%41", "odd/\u00e4\U0001f600", "z"]


def make(top, key, content=b"x"):
    path = os.path.join(top, key)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    if not key.endswith("/"):
        with open(path, "wb") as f:
            f.write(content)


@pytest.fixture(scope="module")
def gateway(program):
    for f in s3_gateway.serve(program, "--set", "api.s3-domain=s3.test"):
        make(f.storage, "get/blob", BLOB)
        make(f.storage, "get/empty", b"")
        for key in ORDER:
            make(f.storage, "order/" + key, key.encode())
        f.guest = f.cluster.add_user("guest", "--uid", "4711",
                                     "--rights", "read")
        yield f


def code_of(answer):
    return answer.status, re.search(rb"<Code>(\w+)", answer.body)[1].decode()


def get(gateway, key, **more):
    return gateway.s3.get_object(Bucket=BUCKET, Key=key, **more)


def keys_of(s3, operation="list_objects_v2", bucket=BUCKET, **query):
    """The keys and common prefixes of all pages of a listing."""
    found = []
    for page in s3.get_paginator(operation).paginate(Bucket=bucket, **query):
        objects = page.get("Contents", []) + page.get("Versions", [])
        found += sorted([o["Key"] for o in objects] +
                        [p["Prefix"] for p in page.get("CommonPrefixes", [])],
                        key=str.encode)
    return found


def target_of(url):
    return "/" + url.split("/", 3)[3]


def signed_at(minutes):
    """Shifts the clock with which botocore signs requests."""
    class Clock(datetime.datetime):
        @classmethod
        def now(cls, tz=None):
            return super().now(tz) + datetime.timedelta(minutes=minutes)

        @classmethod
        def utcnow(cls):  # Debian's botocore calls this one.
            return cls.now(datetime.UTC).replace(tzinfo=None)
    return mock.patch.object(datetime, "datetime", Clock)


# signatures

def test_authentication_errors_explain_the_fix(gateway):
    answer = gateway.send("GET", "/data/get/blob")
    assert code_of(answer) == (403, "AccessDenied")
    assert b"acached admin user add" in answer.body
    assert answer.headers["x-amz-request-id"].encode() in answer.body
    for wrong, code in (({"access_key": "NOBODY"}, "InvalidAccessKeyId"),
                        ({"secret_key": "other"}, "SignatureDoesNotMatch")):
        s3 = gateway.client({**gateway.root, **wrong})
        assert refusal(s3.list_buckets)[:2] == (403, code)
    old = gateway.client(signature_version="s3")
    assert "s3v4" in refusal(old.list_buckets)[2]
    url = old.generate_presigned_url(
        "get_object", {"Bucket": BUCKET, "Key": "get/blob"})
    assert code_of(gateway.send("GET",
                                target_of(url))) == (400, "InvalidRequest")


def test_any_region_will_do(gateway):
    s3 = gateway.client(region="moon-2")
    assert s3.head_bucket(Bucket=BUCKET)["ResponseMetadata"]["HTTPHeaders"][
        "x-amz-bucket-region"] == "moon-2"


def test_a_signature_is_valid_only_for_its_request(gateway):
    fields = gateway.sign("GET", "/data/get/blob", {"Range": "bytes=0-1"})
    assert gateway.send("GET", "/data/get/blob", fields).body == BLOB[:2]
    for method, target, more in (("GET", "/data/get/empty", {}),
                                 ("DELETE", "/data/get/blob", {}),
                                 ("GET", "/data/get/blob?partNumber=1", {}),
                                 ("GET", "/data/get/blob",
                                  {"Range": "bytes=0-2"})):
        assert code_of(gateway.send(method, target, {**fields, **more})) == (
            403, "SignatureDoesNotMatch")
    answer = gateway.send("GET", "/data/get/blob",
                          {**fields, "x-amz-copy-source": "a/b"})
    assert code_of(answer) == (403, "AccessDenied")
    fields = gateway.sign("GET", "/data?prefix=a%2Bb")
    assert gateway.send("GET", "/data?prefix=a+b", fields).status == 403


def test_a_signature_expires(gateway):
    def presigned(seconds):
        request = AWSRequest("GET", gateway.url + "/data/order/a%2Bb")
        botocore.auth.S3SigV4QueryAuth(
            Credentials(gateway.root["access_key"], gateway.root["secret_key"]),
            "s3", "us-east-1", seconds).add_auth(request)
        return gateway.send("GET", target_of(request.url))

    for minutes in (-20, 20):
        with signed_at(minutes):
            assert code_of(gateway.ask("GET", "/")) == (403,
                                                        "RequestTimeTooSkewed")
    with signed_at(-60):
        assert presigned(7200).body == b"a+b"
        assert b"Request has expired" in presigned(3000).body
    assert code_of(presigned(8 * 86400)) == (
        400, "AuthorizationQueryParametersError")


def test_a_host_under_the_domain_names_the_bucket(gateway):
    for host, target in (("data.s3.test:9", "/order/z"),
                         ("s3.test", "/data/order/z"),
                         ("data.other.test", "/data/order/z")):
        assert gateway.ask("GET", target, {"Host": host}).body == b"z"


@pytest.mark.parametrize("method, query", [
    ("GET", "torrent"), ("PUT", "retention"), ("PUT", "legal-hold"),
    ("DELETE", "annotation"), ("PUT", "renameObject"), ("POST", "select")])
def test_an_unknown_subresource_is_not_implemented(gateway, method, query):
    answer = gateway.ask(method, "/data/order/z?" + query)
    assert code_of(answer) == (501, "NotImplemented")
    assert query.encode() in answer.body
    assert get(gateway, "order/z")["Body"].read() == b"z"


# buckets

@pytest.mark.root
def test_mounts_and_directories_at_the_top_are_buckets(gateway, tmp_path):
    make(tmp_path, "f", b"deep")
    gateway.cluster.fs("mount", "/sets/v1.2", "file://%s" % tmp_path)
    for name in ("Odd_Name", "with space"):
        os.mkdir(gateway.at(name))
    answer = gateway.s3.get_object(Bucket="sets.v1.2", Key="f")
    assert answer["Body"].read() == b"deep"
    assert keys_of(gateway.s3, bucket="sets") == ["v1.2/f"]
    assert [b["Name"] for b in gateway.s3.list_buckets()["Buckets"]] == [
        "Odd_Name", "data", "sets", "sets.v1.2"]
    assert gateway.ask("HEAD", "/with%20space").status == 200
    page = gateway.ask("GET",
                       "/?max-buckets=2&continuation-token=Odd_Name").body
    assert re.findall(rb"<(?:Name|ContinuationToken)>([^<]*)", page) == [
        b"data", b"sets", b"sets"]
    for bucket in ("nothing", "root", "data.get"):
        assert refusal(gateway.s3.get_object, Bucket=bucket, Key="f")[:2] == (
            404, "NoSuchBucket")
    status, _, why = refusal(gateway.s3.delete_bucket, Bucket="sets.v1.2")
    assert status == 409 and "acached fs unmount" in why


def test_a_mount_at_the_root_is_a_bucket_too(gateway, cluster):
    os.makedirs(cluster.storage)
    make(cluster.storage, "top")
    make(cluster.storage, "root/f")
    other = s3_gateway.Gateway.__new__(s3_gateway.Gateway)
    other.cluster = cluster.start("--ufs", "file://" + cluster.storage,
                                  "--set", "api.s3=0", mountpoint=False)
    s3 = other.client(cluster.add_user("u", "--uid", "0"))
    assert [b["Name"] for b in s3.list_buckets()["Buckets"]] == ["root"]
    assert keys_of(s3, bucket="root") == ["root/f", "top"]
    assert s3.get_object(Bucket="root", Key="top")["Body"].read() == b"x"


@pytest.mark.root
def test_a_bucket_is_made_and_removed(gateway):
    s3 = gateway.s3
    assert refusal(s3.create_bucket, Bucket="No_Good")[1] == "InvalidBucketName"
    assert refusal(
        gateway.client(gateway.guest).create_bucket,
        Bucket="new.one")[:2] == (403, "AccessDenied")
    s3.create_bucket(Bucket="new.one")
    s3.create_bucket(Bucket="new.one")
    assert refusal(gateway.client(region="eu-west-1").create_bucket,
                   Bucket="new.one")[1] == "BucketAlreadyOwnedByYou"
    make(gateway.at("new.one"), "f")
    make(gateway.at("new.one"), ".acached-unfinished/part")
    assert refusal(s3.delete_bucket, Bucket="new.one")[:2] == (
        409, "BucketNotEmpty")
    os.remove(gateway.at("new.one", "f"))
    s3.delete_bucket(Bucket="new.one")
    assert not os.path.exists(gateway.at("new.one"))
    assert refusal(s3.head_bucket, Bucket="new.one")[0] == 404


def test_each_setting_of_a_bucket_has_an_answer(gateway):
    s3 = gateway.s3
    assert s3.get_bucket_location(Bucket=BUCKET)["LocationConstraint"] is None
    assert "Status" not in s3.get_bucket_versioning(Bucket=BUCKET)
    assert refusal(s3.get_bucket_policy, Bucket=BUCKET)[1] == \
        "NoSuchBucketPolicy"
    for setting in ("accelerate cors encryption lifecycle logging notification "
                    "object-lock ownershipControls policyStatus replication "
                    "publicAccessBlock requestPayment tagging website").split():
        assert gateway.ask("GET", "/data?" + setting).status in (200, 404)
    assert gateway.ask("PUT", "/data?versioning").status == 501


# objects

def test_ranges_and_parts(gateway):
    whole = get(gateway, "get/blob")
    assert whole["Body"].read() == BLOB and whole["AcceptRanges"] == "bytes"
    for asked, part in (("0-0", slice(0, 1)), ("7-", slice(7, len(BLOB))),
                        ("-5", slice(len(BLOB) - 5, len(BLOB))),
                        ("299990-400000", slice(299990, len(BLOB)))):
        answer = get(gateway, "get/blob", Range="bytes=" + asked)
        assert answer["Body"].read() == BLOB[part]
        assert answer["ContentRange"] == "bytes %d-%d/%d" % (
            part.start, part.stop - 1, len(BLOB))
    answer = gateway.ask("GET", "/data/get/empty", {"Range": "bytes=0-9"})
    assert code_of(answer) == (416, "InvalidRange")
    assert b"<ActualObjectSize>0<" in answer.body
    assert get(gateway, "get/empty")["Body"].read() == b""
    assert get(gateway, "get/blob", PartNumber=1)["Body"].read() == BLOB
    assert refusal(gateway.s3.get_object, Bucket=BUCKET, Key="get/blob",
                   PartNumber=2)[:2] == (416, "InvalidPartNumber")


def test_conditions(gateway):
    head = gateway.ask("HEAD", "/data/get/blob")
    etag, date = head.headers["ETag"], head.headers["Last-Modified"]
    assert head.headers["Content-Length"] == str(len(BLOB))
    for fields, status in (
            ({"If-Match": etag}, 200), ({"If-Match": '"x"'}, 412),
            ({"If-None-Match": etag}, 304), ({"If-Modified-Since": date}, 304),
            ({"If-Unmodified-Since": "Thu, 01 Jan 1998 00:00:00 GMT"}, 412),
            ({"Range": "bytes=0-1", "If-Range": etag}, 206),
            ({"Range": "bytes=0-1", "If-Range": '"x"'}, 200)):
        for method in ("GET", "HEAD"):
            assert gateway.ask(method, "/data/get/blob",
                               fields).status == status


def test_an_html_object_cannot_run_scripts_in_a_browser(gateway):
    answer = get(gateway, "order/z", ResponseContentType="text/html",
                 ResponseContentDisposition="inline",
                 ResponseCacheControl="max-age=5")
    fields = answer["ResponseMetadata"]["HTTPHeaders"]
    assert (answer["ContentType"], answer["ContentDisposition"],
            answer["CacheControl"]) == ("text/html", "inline", "max-age=5")
    assert fields["content-security-policy"].startswith("sandbox;")
    plain = gateway.ask("GET", "/data/order/z").headers
    assert plain["Content-Type"] == "application/octet-stream"
    assert "Cache-Control" not in plain
    assert plain["X-Content-Type-Options"] == "nosniff"
    assert gateway.ask("GET", "/data/order/z?response-expires=a%0D%0Ab%3Ac"
                       ).status == 400


def test_a_directory_is_an_object_with_its_slash_only(gateway):
    assert get(gateway, "order/a/")["Body"].read() == b""
    for key in ("order/a", "order/z/", "order/z/below", "order/none"):
        assert refusal(gateway.s3.get_object, Bucket=BUCKET, Key=key)[:2] == (
            404, "NoSuchKey")
    assert refusal(gateway.s3.get_object, Bucket=BUCKET, Key="order/z",
                   VersionId="3")[1] == "NoSuchVersion"


@pytest.mark.parametrize("key", ["order//z", "/order/z", "order/../order/z",
                                 "order/./z", ".acached-x/y", "n" * 300])
def test_a_key_that_is_not_a_valid_path_is_refused(gateway, key):
    assert refusal(gateway.s3.get_object, Bucket=BUCKET, Key=key)[0] == 400
    assert keys_of(gateway.s3, Prefix=key) == []


def test_the_etag_of_a_version_never_changes(gateway):
    def etag():
        head = gateway.s3.head_object(Bucket=BUCKET, Key="etag/f")
        page = gateway.s3.list_objects(Bucket=BUCKET, Prefix="etag/")
        listed, = page["Contents"]
        assert listed["LastModified"] == head["LastModified"]
        assert listed["ETag"] == head["ETag"] == get(gateway, "etag/f")["ETag"]
        assert gateway.s3.get_object_attributes(
            Bucket=BUCKET, Key="etag/f", ObjectAttributes=["ETag"])["ETag"] == \
            head["ETag"].strip('"')
        return head["ETag"]

    make(gateway.at(BUCKET), "etag/f", b"one")
    first = etag()
    assert re.fullmatch(r'"[0-9a-f]{32}-1"', first)
    make(gateway.at(BUCKET), "etag/f", b"two")
    second = etag()
    assert second != first and get(gateway, "etag/f")["Body"].read() == b"two"
    gateway.cluster.fs("persist", "/data/etag/f")
    assert etag() == second
    gateway.restart()
    assert etag() == second


@pytest.mark.root
def test_metadata_is_that_of_the_version_that_was_put(gateway):
    def seen():
        head = gateway.s3.head_object(Bucket=BUCKET, Key="meta/f")
        page = gateway.s3.list_objects_v2(Bucket=BUCKET, Prefix="meta/f")
        assert page["Contents"][0]["ETag"] == head["ETag"]
        return head["ETag"], head["ContentType"], head["Metadata"]

    given = {"a": "b: c", "none": ""}
    gateway.s3.put_object(Bucket=BUCKET, Key="meta/f", Body=b"one",
                          Metadata=given, ContentType="text/x",
                          ChecksumAlgorithm="CRC32")
    put = '"%s"' % hashlib.md5(b"one").hexdigest(), "text/x", given
    assert seen() == put
    assert "ChecksumCRC32" in get(gateway, "meta/f", ChecksumMode="ENABLED")
    assert "ChecksumCRC32" not in get(gateway, "meta/f", ChecksumMode="ENABLED",
                                      Range="bytes=0-0")
    gateway.cluster.fs("persist", "/data/meta/f")
    gateway.restart()
    assert seen() == put
    with open(gateway.at(BUCKET, "meta/f"), "r+b") as f:
        f.write(b"two")
    etag, *rest = seen()
    assert etag.endswith('-1"') and rest == ["application/octet-stream", {}]


def test_a_multipart_object_is_read_by_part_number(gateway):
    parts = [b"a" * (5 << 20), b"tail"]
    at = {"Bucket": BUCKET, "Key": "meta/parts"}
    upload = gateway.s3.create_multipart_upload(**at)["UploadId"]
    gateway.s3.complete_multipart_upload(
        **at, UploadId=upload, MultipartUpload={
            "Parts": [{
                "PartNumber":
                n, "ETag":
                gateway.s3.upload_part(**at, UploadId=upload, PartNumber=n,
                                       Body=body)["ETag"]}
                      for n, body in enumerate(parts, 1)]})
    for n, body in enumerate(parts, 1):
        answer = gateway.s3.get_object(**at, PartNumber=n)
        assert (answer["Body"].read(), answer["PartsCount"]) == (body, 2)
    assert refusal(gateway.s3.get_object, **at, PartNumber=3)[0] == 416
    reported = gateway.s3.get_object_attributes(
        **at, ObjectAttributes=["ObjectParts", "ObjectSize"])
    assert (reported["ObjectParts"]["TotalPartsCount"],
            reported["ObjectSize"]) == (2, sum(map(len, parts)))


def test_bytes_and_etag_agree_while_an_object_is_replaced(gateway):
    def put(times):
        for i in range(times):
            assert gateway.ask("PUT", "/data/meta/busy", body=b"%d" % i
                               ).status == 200

    put(1)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(put, 60)
        while not writer.done():
            answer = gateway.ask("GET", "/data/meta/busy")
            assert answer.status == 200, answer.body
            assert answer.headers["ETag"] == '"%s"' % hashlib.md5(
                answer.body).hexdigest()
        writer.result()


# listings

@pytest.mark.parametrize("operation", ["list_objects", "list_objects_v2"])
@pytest.mark.parametrize("size", [1, 3, 1000])
def test_keys_are_listed_in_byte_order(gateway, operation, size):
    def listed(prefix, **query):
        return [k[len("order/"):] for k in keys_of(
            gateway.s3, operation, Prefix="order/" + prefix,
            PaginationConfig={"PageSize": size}, **query)]

    assert listed("") == ORDER
    assert listed("a/b") == ["a/b-1", "a/b/c", "a/b/d/"]
    assert listed("e/") == ["e/"]
    assert listed("a", Delimiter="/") == ["a b", "a+b", "a-b/", "a-c", "a.txt",
                                          "a/", "a0"]
    assert listed("a", Delimiter="b") == ["a b", "a+b", "a-b", "a-c", "a.txt",
                                          "a/b", "a/x", "a0"]
    after = "Marker" if operation == "list_objects" else "StartAfter"
    assert listed("", **{after: "order/a-bz"}) == ORDER[3:]


def test_each_key_that_is_listed_can_be_read(gateway):
    for key in ORDER:
        assert get(gateway, "order/" + key)["Body"].read() == (
            b"" if key.endswith("/") else key.encode())


def test_listings_without_encoding_and_of_versions(gateway):
    body = gateway.ask("GET", "/data?prefix=order%2Fodd%2F").body
    assert b"<Key>order/odd/&#x1;&#xD;&lt;&amp;&gt;&quot;'%41</Key>" in body
    assert keys_of(gateway.s3, "list_object_versions", Prefix="order/a/",
                   PaginationConfig={"PageSize": 1}) == [
        "order/" + k for k in ORDER if k.startswith("a/")]
    for query in ("max-keys=-1", "list-type=3", "encoding-type=rot13",
                  "continuation-token=zz&list-type=2"):
        assert code_of(gateway.ask("GET", "/data?" + query)) == (
            400, "InvalidArgument")


def test_links_to_files_are_objects(gateway):
    make(gateway.at(BUCKET), "links/dir/f", b"12345")
    for name, target in (("file", "dir/f"), ("loop", "."), ("lost", "none")):
        os.symlink(target, gateway.at(BUCKET, "links", name))
    page = gateway.s3.list_objects_v2(Bucket=BUCKET, Prefix="links/")
    assert [(o["Key"], o["Size"]) for o in page["Contents"]] == [
        ("links/dir/f", 5), ("links/file", 5)]
    assert get(gateway, "links/file")["ETag"] == page["Contents"][1]["ETag"]


def test_permissions_hold_for_objects_and_listings(gateway):
    for key in ("own/open", "own/shut", "own/dir/f"):
        make(gateway.at(BUCKET), key)
    os.chmod(gateway.at(BUCKET, "own/shut"), 0o600)
    os.chmod(gateway.at(BUCKET, "own/dir"), 0o700)
    s3 = gateway.client(gateway.guest)
    assert s3.get_object(Bucket=BUCKET, Key="own/open")["Body"].read() == b"x"
    for key in ("own/shut", "own/dir/f", "own/dir/none"):
        assert refusal(s3.get_object, Bucket=BUCKET, Key=key)[:2] == (
            403, "AccessDenied")
    assert keys_of(s3, Prefix="own/", Delimiter="/") == [
        "own/dir/", "own/open", "own/shut"]
    for prefix in ("own/", "own/dir/"):
        status, _, why = refusal(s3.list_objects, Bucket=BUCKET, Prefix=prefix)
        assert status == 403 and "/data/own/dir" in why
    blind = gateway.client(
        gateway.cluster.add_user("blind", "--rights", "write"))
    assert refusal(blind.list_buckets)[0] == 403


def test_a_large_directory_comes_page_by_page(gateway, tmp_path):
    names = sorted("part-%d-x.bin" % i for i in range(2500))
    for name in names:
        (tmp_path / name).touch()
    gateway.cluster.fs("mount", "/large", "file://%s" % tmp_path)
    try:
        assert keys_of(gateway.s3, bucket="large") == names
    finally:
        gateway.cluster.fs("unmount", "/large")


def test_an_absolute_request_target(gateway):
    path = "/data/order/a%20b"
    assert gateway.send("GET", gateway.url + path,
                        gateway.sign("GET", path)).body == b"a b"
    assert b"<Bucket>" in gateway.send("GET", gateway.url,
                                       gateway.sign("GET", "/")).body
