"""PutObject, CopyObject, buckets, tags and ACLs on the S3 gateway, using boto3
and hand-built requests.  test_s3_gateway_writers.py covers other programs."""

import concurrent.futures
import hashlib
import http.client
import os
import signal
import struct
import time
import zlib
from xml.etree import ElementTree

import pytest
import s3_gateway
from acached import wait_for
from fileio import MIB
from s3_writes import (FIVE, OTHER, Folder, audited, b64, chunked, code_of,
                       content, crc32, document, etag, own_names, presigned,
                       send_head)
from doctor import Doctor
from s3_gateway import BUCKET, refusal


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program, "-o", "acl")


@pytest.fixture(scope="module")
def alice(gateway):
    return gateway.cluster.add_user("alice", "--uid", "4001",
                                    "--rights", "read,write")


@pytest.fixture
def folder(gateway, request):
    return Folder(gateway, "r%08x" % zlib.crc32(request.node.name.encode()))


# ---- PutObject ----

@pytest.mark.parametrize("size", [0, 1, 3 * MIB + 1])
def test_a_put_is_readable_at_once_and_reaches_the_storage(
        folder, gateway, size):
    key = "a/b c+\u00fc%/d"
    for body in (OTHER[:size + 1], FIVE[:size]):
        assert folder.put(key, body)["ETag"] == etag(body)
        assert content(folder.path(key)) == body
        assert folder.get(key) == body
    gateway.cluster.fs("persist", "/%s/%s" % (BUCKET, folder.name))
    assert content(os.path.join(gateway.storage, folder.name, key)) == body
    assert folder.head(key)["ETag"] == etag(body)


def test_metadata_and_tags_belong_to_the_version(folder):
    folder.put("k", ContentType="text/x", Metadata={"a": "b c"},
               Tagging="t=1%202&u=", ChecksumAlgorithm="SHA256")
    head = folder.head("k", ChecksumMode="ENABLED")
    assert (head["ContentType"], head["Metadata"]) == ("text/x", {"a": "b c"})
    assert head["ChecksumSHA256"] == b64(hashlib.sha256(b"x").digest())
    assert folder.tags("k") == {"t": "1 2", "u": ""}
    folder.put("k")
    assert folder.head("k")["Metadata"] == {} and folder.tags("k") == {}


def test_one_of_many_puts_with_if_none_match_wins(folder, gateway):
    def put(n):
        return code_of(
            gateway.ask("PUT", folder.target("k"), {"If-None-Match": "*"},
                        b"%d" % n))

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        codes = list(pool.map(put, range(8)))
    assert sorted(codes) == [(200, None)] + [(412, "PreconditionFailed")] * 7
    assert folder.get("k") == b"%d" % codes.index((200, None))
    assert folder.names() == ["k"]


def test_an_invalid_or_unsupported_put_changes_nothing(folder, gateway):
    folder.put("k", b"old")
    for field, value, expected in [
            ("Content-MD5", b64(bytes(16)), (400, "BadDigest")),
            ("Content-MD5", "x", (400, "InvalidDigest")),
            ("x-amz-checksum-crc32", crc32(b"other"), (400, "BadDigest")),
            ("x-amz-checksum-crc64nvme", b64(bytes(8)), (400, "BadDigest")),
            ("x-amz-checksum-xxhash64", b64(bytes(8)), (501, "NotImplemented")),
            ("If-Unmodified-Since", "Fri, 24 May 2013 00:00:00 GMT",
             (501, "NotImplemented")),
            ("If-None-Match", etag(b"new"), (501, "NotImplemented")),
            ("x-amz-server-side-encryption", "AES256", (501, "NotImplemented")),
            ("x-amz-object-lock-mode", "COMPLIANCE", (501, "NotImplemented")),
            ("x-amz-write-offset-bytes", "3", (501, "NotImplemented")),
            ("x-amz-acl", "public-read",
             (400, "AccessControlListNotSupported")),
            ("x-amz-storage-class", "GLACIER", (400, "InvalidStorageClass")),
            ("x-amz-tagging", "a=1&a=2", (400, "InvalidTag")),
            ("x-amz-meta-a", "x" * 3000, (400, "MetadataTooLarge"))]:
        for key in ("k", "new/k"):
            assert code_of(
                gateway.ask("PUT", folder.target(key), {field: value},
                            b"new")) == expected, field
    signed = gateway.sign("PUT", folder.target("k"), body=b"new")
    assert code_of(gateway.send("PUT", folder.target("k"), signed, b"bad")) == (
        400, "XAmzContentSHA256Mismatch")
    assert folder.get("k") == b"old"
    wait_for("nothing else is there", lambda: folder.names() == ["k"], 10)


def test_over_five_gib_are_refused_before_the_body(folder, gateway):
    fields = {
        **gateway.sign("PUT", folder.target("k")), "Expect": "100-continue",
        "Content-Length": (5 << 30) + 1}
    with send_head(gateway, "PUT", folder.target("k"), fields) as s:
        answer = http.client.HTTPResponse(s)
        answer.begin()
        assert answer.status == 400 and b"EntityTooLarge" in answer.read()


def test_a_hang_up_leaves_the_old_object_and_nothing_else(folder, gateway):
    folder.put("k", b"old")
    for key in ("k", "new/k"):
        fields = {**gateway.sign("PUT", folder.target(key), body=FIVE),
                  "Content-Length": len(FIVE)}
        with send_head(gateway, "PUT", folder.target(key), fields) as s:
            s.sendall(FIVE[:MIB])
            wait_for("it is being written", lambda: own_names(folder.path()),
                     30)
            assert folder.get("k") == b"old"
        wait_for("nothing else is there", lambda: folder.names() == ["k"], 30)
    assert folder.get("k") == b"old"


def test_a_key_with_a_slash_at_its_end_is_a_directory(folder):
    assert folder.put("d/e/", b"")["ETag"] == etag(b"")
    folder.put("d/e/", b"")
    assert os.path.isdir(folder.path("d/e"))
    folder.put("f")
    assert refusal(folder.put, key="g/")[:2] == (400, "InvalidRequest")
    for key, body in (("d", b"x"), ("f/", b""), ("f/g", b"x")):
        assert refusal(folder.put, key=key, body=body)[1] == "PathConflict"
    assert folder.names() == ["d", "d/e", "f"]


@pytest.mark.parametrize("with_trailer", [False, True])
def test_signed_chunks_are_accepted_only_unmodified(
        folder, gateway, with_trailer):
    chunks = [b"a" * 65536, b"b" * 65536, FIVE[:MIB], b"end"]
    whole, target = b"".join(chunks), folder.target("k")
    trailer = with_trailer and "x-amz-checksum-crc32:" + crc32(whole)
    fields, body = chunked(gateway, "PUT", target, chunks, trailer)
    step = body.index(b"10000;", 1)
    folder.put("k", b"old")
    wrong = [(body.replace(b"\nend\r", b"\nEND\r"), "SignatureDoesNotMatch"),
             (body[step:2 * step] + body[:step] + body[2 * step:],
              "SignatureDoesNotMatch"),
             (body[:2 * step], "IncompleteBody")]
    if with_trailer:
        wrong += [(body.replace(crc32(whole).encode(), b"AAAAAA=="),
                   "SignatureDoesNotMatch"),
                  (body[:body.rindex(b"x-amz-trailer")],
                   "MalformedTrailerError")]
        assert code_of(
            gateway.send(
                "PUT", target,
                *chunked(gateway, "PUT", target, chunks,
                         "x-amz-checksum-crc32:AAAAAA=="))) == (400,
                                                                "BadDigest")
    for changed, code in wrong:
        assert code_of(gateway.send("PUT", target, fields, changed))[1] == code
    assert folder.get("k") == b"old"
    assert gateway.send("PUT", target, fields,
                        body).headers["ETag"] == etag(whole)
    assert folder.get("k") == whole and "ContentEncoding" not in folder.head(
        "k")


def test_a_presigned_url_takes_a_body(folder, gateway):
    url = folder.s3.generate_presigned_url("put_object", folder.key("k"))
    assert gateway.send("PUT", url[len(gateway.url):], {}, b"new").status == 200
    assert folder.get("k") == b"new"


def test_a_presigned_url_allows_only_what_was_signed(folder, gateway):
    for key in ("k", "a", "a,b"):
        folder.put(key, key.encode())
    url = presigned(gateway, folder.target("k"), {})
    for method, target, fields in [
            ("GET", url, {}), ("DELETE", url, {}),
            ("PUT", url.replace("/k?", "/a?"), {}),
            ("PUT", url + "&tagging", {}),
            ("PUT", url + "&x-amz-copy-source=" + folder.target("a"), {}),
            ("PUT", url, {"x-amz-copy-source": folder.target("a")}),
            ("PUT", url, {"x-amz-meta-a": "1"})]:
        assert gateway.send(method, target, fields).status == 403

    # Two headers with the same name sign like one with a comma.
    url = presigned(gateway, folder.target("k"),
                    {"x-amz-copy-source": folder.target("a,b")})
    with send_head(
            gateway, "PUT", url,
        {"x-amz-copy-source": folder.target("a"), "X-Amz-Copy-Source": "b"
         }) as s:
        assert s.makefile("rb").readline().split()[1] == b"400"

    fields = {"x-amz-content-sha256": hashlib.sha256(b"new").hexdigest()}
    url = presigned(gateway, folder.target("k"), fields)
    assert code_of(gateway.send("PUT", url, fields, b"bad")) == (
        400, "XAmzContentSHA256Mismatch")
    assert folder.get("k") == b"k"
    assert gateway.send("PUT", url, fields, b"new").status == 200


# ---- permissions of written objects ----

def ways_to_write(folder, s3, **more):
    """Functions that write a key by PutObject, multipart upload and
    CopyObject."""
    def in_parts(key):
        upload = folder.begin(key, s3, **more)
        folder.complete(upload, [folder.part(upload, 1, b"x", s3)], s3)

    folder.put("source")
    return [lambda key: s3.put_object(**folder.key(key), **more), in_parts,
            lambda key: s3.copy_object(**folder.key(key), **more,
                                       CopySource=folder.key("source"))]


def test_an_object_has_the_permissions_of_the_file_that_it_replaces(folder):
    folder.put("k")
    os.chown(folder.path("k"), 4001, 4002)
    for write, mode in zip(ways_to_write(folder, folder.s3),
                           (0o600, 0o4750, 0o664)):
        os.chmod(folder.path("k"), mode)
        write("k")
        assert folder.access("k") == (mode & 0o777, 4001, 4002)


def test_no_other_group_gets_what_a_replaced_file_granted(
        folder, gateway, alice):
    folder.put("k")
    os.chown(folder.path("k"), 4002, 4002)
    os.chmod(folder.path("k"), 0o660)
    gateway.client(alice).put_object(**folder.key("k"))
    assert folder.access("k")[:2] == (0o600, 4001)


def test_an_object_has_the_acl_of_the_file_that_it_replaces(
        folder, gateway, alice):
    def acl(of_alice):
        return struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, of_alice, 4001,
                           4, 4, -1, 16, 4, -1, 32, 0, -1)

    folder.put("listed")
    folder.put("plain")
    os.setxattr(folder.path("listed"), "system.posix_acl_access", acl(0))
    os.chmod(folder.path("plain"), 0o640)
    os.setxattr(folder.path(), "system.posix_acl_default", acl(4))
    for key in ("listed", "plain"):
        folder.put(key)
        assert refusal(gateway.client(alice).get_object,
                       **folder.key(key))[0] == 403
    assert os.getxattr(folder.path("listed"),
                       "system.posix_acl_access") == acl(0)


def test_a_chmod_during_a_put_is_preserved(folder, gateway):
    folder.put("k")
    fields = {**gateway.sign("PUT", folder.target("k"), body=b"new"),
              "Content-Length": 3}
    with send_head(gateway, "PUT", folder.target("k"), fields, b"ne") as s:
        wait_for("it is being written", lambda: own_names(folder.path()), 30)
        os.chmod(folder.path("k"), 0o600)
        s.sendall(b"w")
        assert s.makefile("rb").readline().split()[1] == b"200"
    assert folder.access("k")[0] == 0o600


def test_a_private_object_is_readable_only_by_its_owner(folder):
    for n, write in enumerate(ways_to_write(folder, folder.s3, ACL="private")):
        folder.put("old")
        os.chmod(folder.path("old"), 0o644)
        for key in ("old", "new%d" % n):
            write(key)
            assert folder.access(key)[0] == 0o600
    folder.s3.copy_object(**folder.key("source"),
                          CopySource=folder.key("source"),
                          MetadataDirective="REPLACE", ACL="private")
    assert folder.access("source")[0] == 0o600


def test_a_new_copy_of_a_private_file_is_private(folder):
    folder.put("a", ACL="private")
    folder.s3.copy_object(**folder.key("b"), CopySource=folder.key("a"))
    upload = folder.begin("c")
    part = folder.s3.upload_part_copy(
        **upload, PartNumber=1, CopySource=folder.key("a"))["CopyPartResult"]
    folder.complete(upload, [{"PartNumber": 1, "ETag": part["ETag"]}])
    assert [folder.access(key)[0] for key in "bc"] == [0o600] * 2


# ---- CopyObject ----

def test_a_copy_follows_its_metadata_and_tagging_directives(folder):
    folder.put("a b", FIVE, ContentType="text/x", Metadata={"a": "1"},
               Tagging="t=1", ChecksumAlgorithm="CRC32")
    source = folder.key("a b")
    made = folder.s3.copy_object(**folder.key("d/same"), CopySource=source,
                                 Metadata={"not": "this"})["CopyObjectResult"]
    assert (made["ETag"], made["ChecksumCRC32"]) == (etag(FIVE), crc32(FIVE))
    assert folder.head("d/same")["Metadata"] == {"a": "1"}
    assert folder.tags("d/same") == {"t": "1"} and folder.get("d/same") == FIVE
    folder.s3.copy_object(**folder.key("other"), CopySource=source,
                          MetadataDirective="REPLACE", Metadata={"b": "2"},
                          TaggingDirective="REPLACE", Tagging="u=2")
    assert folder.head("other")["Metadata"] == {"b": "2"}
    assert folder.tags("other") == {"u": "2"}

    assert refusal(folder.s3.copy_object, **source,
                   CopySource=source)[:2] == (400, "InvalidRequest")
    folder.s3.copy_object(**source, CopySource=source,
                          MetadataDirective="REPLACE", Metadata={"c": "3"})
    head = folder.head("a b")
    assert (head["Metadata"], head["ETag"]) == ({"c": "3"}, etag(FIVE))
    assert folder.tags("a b") == {"t": "1"} and folder.get("a b") == FIVE


def test_a_copy_checks_conditions_and_permissions(folder, gateway, alice):
    folder.put("a")
    copy = {**folder.key("b"), "CopySource": folder.key("a")}
    for condition in ({"CopySourceIfMatch": '"other"'},
                      {"CopySourceIfNoneMatch": etag(b"x")},
                      {"CopySourceIfUnmodifiedSince": "2001-01-01"}):
        assert refusal(folder.s3.copy_object, **copy, **condition)[0] == 412
    assert refusal(folder.s3.copy_object, **folder.key("b"),
                   CopySource=folder.key("none"))[1] == "NoSuchKey"
    os.chmod(folder.path("a"), 0o600)
    assert refusal(gateway.client(alice).copy_object, **copy)[0] == 403
    assert folder.names() == ["a"]
    folder.s3.copy_object(**copy, CopySourceIfMatch=etag(b"x"))


def test_a_slow_reply_sends_blanks_and_then_a_result_or_a_reset(
        folder, gateway):
    def ask(method, target, fields, body=b""):
        return send_head(gateway, method, target, {
            **gateway.sign(method, target, fields, body),
            "Content-Length": len(body)}, body)

    folder.put("a", FIVE)
    upload = folder.begin("c")
    parts = document([folder.part(upload, 1, FIVE)])
    source = {"x-amz-copy-source": folder.target("a")}
    worker = gateway.cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)
    try:
        answers, began = [], time.monotonic()
        for s in [ask("PUT", folder.target("b"), source),
                  ask("POST", folder.target("c?uploadId=" + upload["UploadId"]),
                      {"x-amz-checksum-crc32": "AAAAAA=="}, parts),
                  ask("PUT", folder.target("hung-up"), source)]:
            with s:
                answers.append(http.client.HTTPResponse(s))
        for answer in answers:
            answer.begin()
            assert answer.status == 200
            assert answer.readline().startswith(b"<?xml")
        # Before that, a failure still gets its own status.
        assert time.monotonic() - began > 20
        answers.pop().close()
        assert [answer.read(1) for answer in answers] == [b" "] * 2
    finally:
        os.kill(worker, signal.SIGCONT)
    copied = ElementTree.fromstring(answers[0].read())
    assert copied.findtext("{*}ETag") == etag(FIVE) and folder.get("b") == FIVE
    # Some clients treat every complete 200 reply as a success.
    with pytest.raises((http.client.IncompleteRead, ConnectionError)) as cut:
        answers[1].read()
    assert not getattr(cut.value, "partial", b"").strip()
    wait_for(
        "the audit log tells of it",
        lambda: audited(gateway, "CompleteMultipartUpload").get(
            folder.target("c")) == "failed", 30)
    folder.s3.abort_multipart_upload(**upload)
    wait_for("nothing else is there",
             lambda: set(folder.names()) - {"hung-up"} == {"a", "b"}, 30)


# ---- buckets ----

def test_a_bucket_of_another_user_is_not_created_again(gateway, alice):
    gateway.s3.create_bucket(Bucket="of-root")
    assert refusal(gateway.client(alice).create_bucket,
                   Bucket="of-root")[:2] == (409, "BucketAlreadyExists")
    os.chown(gateway.at("of-root"), 4001, -1)
    gateway.client(alice).create_bucket(Bucket="of-root")
    assert refusal(gateway.s3.create_bucket, Bucket="of-root")[0] == 409


def test_a_new_bucket_has_a_name_that_s3_allows(gateway):
    for name in ("192.168.5.4", "a-.b", "a.-b", "a..b", "xn--abc", "a-s3alias",
                 "sthree-a", "a--ol-s3", "a--x-s3", "a.mrap", "ab", "abc-"):
        assert code_of(gateway.ask("PUT", "/" + name)) == (
            400, "InvalidBucketName"), name
    for name in "1.2.3", "1.2.3.a", "a--b":
        assert gateway.ask("PUT", "/" + name).status == 200


def test_the_expected_owner_of_a_bucket_is_checked(folder):
    owner = folder.s3.get_bucket_acl(Bucket=BUCKET)["Owner"]["ID"]
    other = "111122223333"
    folder.put("a", ExpectedBucketOwner=owner)
    folder.head("a", ExpectedBucketOwner=owner.zfill(12))
    copy = {**folder.key("b"), "CopySource": folder.key("a")}
    for call, arguments in [(folder.s3.get_object, folder.key("a")),
                            (folder.s3.put_object, folder.key("b")),
                            (folder.s3.delete_object, folder.key("a")),
                            (folder.s3.list_objects_v2, {"Bucket": BUCKET}),
                            (folder.s3.copy_object, copy)]:
        assert refusal(call, **arguments, ExpectedBucketOwner=other)[:2] == (
            403, "AccessDenied")
    assert refusal(folder.s3.copy_object, **copy,
                   ExpectedSourceBucketOwner=other)[0] == 403
    assert folder.names() == ["a"]
    folder.s3.copy_object(**copy, ExpectedSourceBucketOwner=owner)


def test_a_listing_ignores_the_metadata_argument_of_minio(folder, gateway):
    folder.put("a")
    for form in "", "list-type=2&", "versions=&":
        answer = gateway.ask("GET", "/%s?%smetadata=true&prefix=%s" % (
            BUCKET, form, folder.name))
        assert answer.status == 200 and b"/a</Key>" in answer.body


# ---- tags, ACLs, refusals ----

def test_tags_are_set_and_removed(folder):
    tags = [{"Key": "a&=", "Value": "<\u00fc +>"}, {"Key": "b", "Value": ""}]
    folder.put("k", Metadata={"m": "1"})
    folder.s3.put_object_tagging(**folder.key("k"), Tagging={"TagSet": tags})
    assert folder.s3.get_object_tagging(**folder.key("k"))["TagSet"] == tags
    assert refusal(folder.s3.put_object_tagging, **folder.key("k"), Tagging={
        "TagSet": [{"Key": str(n), "Value": ""} for n in range(11)]})[0] == 400
    folder.s3.delete_object_tagging(**folder.key("k"))
    head = folder.head("k")
    assert (head["ETag"], head["Metadata"]) == (etag(b"x"), {"m": "1"})
    assert folder.tags("k") == {}

    folder.s3.put_bucket_tagging(Bucket=BUCKET, Tagging={"TagSet": tags})
    assert folder.s3.get_bucket_tagging(Bucket=BUCKET)["TagSet"] == tags
    folder.s3.delete_bucket_tagging(Bucket=BUCKET)
    assert refusal(folder.s3.get_bucket_tagging,
                   Bucket=BUCKET)[:2] == (404, "NoSuchTagSet")


def test_an_acl_shows_read_access_and_can_only_revoke_it(
        folder, gateway, alice):
    s3, bucket = folder.s3, {"Bucket": "with-acl"}
    folder.put("k", ACL="bucket-owner-full-control")
    assert refusal(s3.create_bucket, **bucket,
                   ACL="public-read")[1] == "AccessControlListNotSupported"
    s3.create_bucket(**bucket)
    for get, put, what, path in [
            (s3.get_object_acl, s3.put_object_acl, folder.key("k"),
             folder.path("k")),
            (s3.get_bucket_acl, s3.put_bucket_acl, bucket,
             gateway.at("with-acl"))]:
        acl = {k: get(**what)[k] for k in ("Owner", "Grants")}
        owner, group, others = acl["Grants"]
        assert owner == {"Permission": "FULL_CONTROL", "Grantee": {
            **acl["Owner"], "Type": "CanonicalUser"}}
        assert group["Permission"] == others["Permission"] == "READ"
        assert others["Grantee"]["URI"].endswith("/AuthenticatedUsers")
        put(**what, AccessControlPolicy=acl)
        assert get(**what)["Grants"] == acl["Grants"]
        mode = os.stat(path).st_mode
        for private in ({"ACL": "private"},
                        {"AccessControlPolicy": {**acl, "Grants": [owner]}}):
            os.chmod(path, mode | 0o066)
            assert refusal(getattr(gateway.client(alice), put.__name__), **what,
                           **private)[0] == 403
            put(**what, **private)
            assert os.stat(path).st_mode == mode & ~0o077
            assert get(**what)["Grants"] == [owner]
        for wrong in ({"ACL": "public-read"}, {"GrantRead": "id=4002"},
                      {"AccessControlPolicy": acl}):
            assert refusal(put, **what,
                           **wrong)[1] == "AccessControlListNotSupported"
    s3.create_bucket(Bucket="closed", ACL="private")
    assert os.stat(gateway.at("closed")).st_mode & 0o777 == 0o700


def test_a_user_without_write_access_changes_nothing(
        folder, gateway, alice, workdir):
    folder.put("his/k", b"old")
    os.mkdir(os.path.join(workdir, "his"))
    with open(os.path.join(workdir, "his", "k"), "wb") as f:
        f.write(b"old")
    gateway.cluster.fs("mount", "/fixed", "file://" + workdir)
    reader = gateway.cluster.add_user("reader", "--uid", "0", "--rights",
                                      "read")
    for s3, key in [(gateway.client(reader), folder.key("his/k")),
                    (gateway.client(alice), folder.key("his/k")),
                    (folder.s3, {"Bucket": "fixed", "Key": "his/k"})]:
        for call, more in [
                (s3.put_object, {}),
                (s3.put_object, {"Key": key["Key"] + "2/"}),
                (s3.delete_object, {}), (s3.create_multipart_upload, {}),
                (s3.put_object_tagging, {"Tagging": {"TagSet": []}}),
                (s3.copy_object, {"CopySource": key,
                                  "MetadataDirective": "REPLACE"})]:
            assert refusal(call, **{**key, **more})[:2] == (403, "AccessDenied")
        assert s3.get_object(**key)["Body"].read() == b"old"
    gateway.cluster.fs("unmount", "/fixed")


def test_the_doctor_names_objects_outside_all_mounts(gateway):
    gateway.s3.create_bucket(Bucket="a-stray")
    gateway.s3.put_object(Bucket="a-stray", Key="d/k", Body=b"x")
    found = Doctor(gateway.cluster, gateway.cluster.dir).ask()["unmounted"]
    assert found["level"] == "warning" and "/a-stray/d/k" in found["found"]
    assert "/data/" not in found["found"]
