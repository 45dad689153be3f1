"""What changes things through the face of S3: by Debian's boto3, and by
requests that are made by hand.  test_s3_gateway_writers.py has other programs."""

import base64
import concurrent.futures
import hashlib
import hmac
import http.client
import json
import os
import random
import re
import signal
import socket
import struct
import time
import zlib
from xml.etree import ElementTree

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import pytest
import s3face
from acached import wait_for
from s3face import BUCKET, refusal

MIB = 1 << 20
FIVE = random.Random(5).randbytes(5 * MIB)
OTHER = FIVE[::-1]


@pytest.fixture(scope="module")
def face(program):
    yield from s3face.serve(program, "-o", "acl")


@pytest.fixture(scope="module")
def alice(face):
    return face.cluster.add_user("alice", "--uid", "4001",
                                 "--rights", "read,write")


class Room:
    """The keys of one test, in a directory that everybody may write to."""

    def __init__(self, face, name):
        self.face, self.name, self.s3 = face, name, face.s3
        os.mkdir(self.path())
        os.chmod(self.path(), 0o777)

    def key(self, key):
        return {"Bucket": BUCKET, "Key": self.name + "/" + key}

    def target(self, key):
        return "/%s/%s/%s" % (BUCKET, self.name, key)

    def path(self, *parts):
        return self.face.at(BUCKET, self.name, *parts)

    def put(self, key, body=b"x", **more):
        return self.s3.put_object(**self.key(key), Body=body, **more)

    def get(self, key):
        return self.s3.get_object(**self.key(key))["Body"].read()

    def head(self, key, **more):
        return self.s3.head_object(**self.key(key), **more)

    def tags(self, key):
        return {t["Key"]: t["Value"] for t in
                self.s3.get_object_tagging(**self.key(key))["TagSet"]}

    def access(self, key):
        s = os.stat(self.path(key))
        return s.st_mode & 0o7777, s.st_uid, s.st_gid

    def names(self):
        """All that a mountpoint shows, the faces' own names too."""
        return sorted(os.path.relpath(os.path.join(top, n), self.path())
                      for top, dirs, files in os.walk(self.path())
                      for n in dirs + files)

    def begin(self, key, s3=None, **more):
        made = (s3 or self.s3).create_multipart_upload(**self.key(key), **more)
        return {**self.key(key), "UploadId": made["UploadId"]}

    def part(self, upload, number, body, s3=None, **more):
        made = (s3 or self.s3).upload_part(**upload, PartNumber=number,
                                           Body=body, **more)
        return {"PartNumber": number, **{
            k: made[k] for k in made if k.startswith(("ETag", "Checksum"))}}

    def complete(self, upload, parts, s3=None):
        return (s3 or self.s3).complete_multipart_upload(
            **upload, MultipartUpload={"Parts": parts})


@pytest.fixture
def room(face, request):
    return Room(face, "r%08x" % zlib.crc32(request.node.name.encode()))


def b64(data):
    return base64.b64encode(data).decode()


def crc32(data):
    return b64(zlib.crc32(data).to_bytes(4, "big"))


def etag(data):
    return '"%s"' % hashlib.md5(data).hexdigest()


def etag_of_parts(*parts):
    digests = b"".join(hashlib.md5(p).digest() for p in parts)
    return '"%s-%d"' % (hashlib.md5(digests).hexdigest(), len(parts))


def code_of(answer):
    found = re.search(rb"<Code>(\w+)</Code>", answer.body)
    return answer.status, found and found[1].decode()


def content(path):
    with open(path, "rb") as f:
        return f.read()


def own_names(top):
    return [n for n in os.listdir(top) if n.startswith(".acached-")]


def audited(face, operation):
    """The results that the audit log has of it, by their paths."""
    log = content(os.path.join(face.cluster.state, "audit", "api.jsonl"))
    events = map(json.loads, log.split(b"\n")[:-1])
    return {e.get("path"): e["result"] for e in events
            if e.get("operation") == operation}


def document(parts):
    return ("<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % "".join(
        "<Part><PartNumber>%(PartNumber)d</PartNumber><ETag>%(ETag)s</ETag>"
        "</Part>" % p for p in parts)).encode()


# ---- PutObject ----

@pytest.mark.parametrize("size", [0, 1, 3 * MIB + 1])
def test_what_is_put_is_read_at_once_and_reaches_the_storage(room, face, size):
    key = "a/b c+\u00fc%/d"
    for body in (OTHER[:size + 1], FIVE[:size]):
        assert room.put(key, body)["ETag"] == etag(body)
        assert content(room.path(key)) == body
        assert room.get(key) == body
    face.cluster.fs("persist", "/%s/%s" % (BUCKET, room.name))
    assert content(os.path.join(face.storage, room.name, key)) == body
    assert room.head(key)["ETag"] == etag(body)


def test_metadata_and_tags_belong_to_the_version(room):
    room.put("k", ContentType="text/x", Metadata={"a": "b c"},
             Tagging="t=1%202&u=", ChecksumAlgorithm="SHA256")
    head = room.head("k", ChecksumMode="ENABLED")
    assert (head["ContentType"], head["Metadata"]) == ("text/x", {"a": "b c"})
    assert head["ChecksumSHA256"] == b64(hashlib.sha256(b"x").digest())
    assert room.tags("k") == {"t": "1 2", "u": ""}
    room.put("k")
    assert room.head("k")["Metadata"] == {} and room.tags("k") == {}


def test_of_those_who_put_if_there_is_none_one_wins(room, face):
    def put(n):
        return code_of(face.ask("PUT", room.target("k"), {"If-None-Match": "*"},
                                b"%d" % n))

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        codes = list(pool.map(put, range(8)))
    assert sorted(codes) == [(200, None)] + [(412, "PreconditionFailed")] * 7
    assert room.get("k") == b"%d" % codes.index((200, None))
    assert room.names() == ["k"]


def test_what_is_wrong_or_cannot_be_honoured_changes_nothing(room, face):
    room.put("k", b"old")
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
            assert code_of(face.ask("PUT", room.target(key), {field: value},
                                    b"new")) == expected, field
    signed = face.sign("PUT", room.target("k"), body=b"new")
    assert code_of(face.send("PUT", room.target("k"), signed, b"bad")) == (
        400, "XAmzContentSHA256Mismatch")
    assert room.get("k") == b"old"
    wait_for("nothing else is there", lambda: room.names() == ["k"])


def send_head(face, method, target, fields, body=b""):
    """A socket on which a request was begun."""
    host, port = face.address.rsplit(":", 1)
    s = socket.create_connection((host, int(port)), timeout=60)
    s.sendall(("%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n" % (
        method, target, face.address,
        "".join("%s: %s\r\n" % f for f in fields.items()))).encode() + body)
    return s


def test_over_five_gib_are_refused_before_the_body(room, face):
    fields = {**face.sign("PUT", room.target("k")), "Expect": "100-continue",
              "Content-Length": (5 << 30) + 1}
    with send_head(face, "PUT", room.target("k"), fields) as s:
        answer = http.client.HTTPResponse(s)
        answer.begin()
        assert answer.status == 400 and b"EntityTooLarge" in answer.read()


def test_a_hang_up_leaves_the_old_object_and_nothing_else(room, face):
    room.put("k", b"old")
    for key in ("k", "new/k"):
        fields = {**face.sign("PUT", room.target(key), body=FIVE),
                  "Content-Length": len(FIVE)}
        with send_head(face, "PUT", room.target(key), fields) as s:
            s.sendall(FIVE[:MIB])
            wait_for("it is being written", lambda: own_names(room.path()), 30)
            assert room.get("k") == b"old"
        wait_for("nothing else is there", lambda: room.names() == ["k"], 30)
    assert room.get("k") == b"old"


def test_a_key_with_a_slash_at_its_end_is_a_directory(room):
    assert room.put("d/e/", b"")["ETag"] == etag(b"")
    room.put("d/e/", b"")
    assert os.path.isdir(room.path("d/e"))
    room.put("f")
    assert refusal(room.put, key="g/")[:2] == (400, "InvalidRequest")
    for key, body in (("d", b"x"), ("f/", b""), ("f/g", b"x")):
        assert refusal(room.put, key=key, body=body)[1] == "PathConflict"
    assert room.names() == ["d", "d/e", "f"]


def chunked(face, method, target, chunks, trailer=None):
    """(fields, body) of a request in signed chunks, by the rules of the S3 API
    reference and with no code of an SDK."""
    def mac(key, text):
        return hmac.new(key, text.encode(), "sha256").digest()

    def sha(data):
        return hashlib.sha256(data).hexdigest()

    date = face.sign("GET", "/")["X-Amz-Date"]
    scope = date[:8] + "/us-east-1/s3/aws4_request"
    key = b"AWS4" + face.root["secret_key"].encode()
    for word in scope.split("/"):
        key = mac(key, word)

    def sign(kind, *lines):
        return mac(key, "\n".join(["AWS4-HMAC-SHA256" + kind, date, scope,
                                   *lines])).hex()

    fields = {"content-encoding": "aws-chunked", "host": face.address,
              "x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" +
              ("-TRAILER" if trailer else ""), "x-amz-date": date,
              "x-amz-decoded-content-length": str(sum(map(len, chunks))),
              **({"x-amz-trailer": trailer.split(":")[0]} if trailer else {})}
    path, _, query = target.partition("?")
    last = sign("", sha("\n".join([
        method, path, query, *("%s:%s" % f for f in fields.items()), "",
        ";".join(fields), fields["x-amz-content-sha256"]]).encode()))
    fields["Authorization"] = (
        "AWS4-HMAC-SHA256 Credential=%s/%s,SignedHeaders=%s,Signature=%s" % (
            face.root["access_key"], scope, ";".join(fields), last))
    body = b""
    for chunk in (*chunks, b""):
        last = sign("-PAYLOAD", last, sha(b""), sha(chunk))
        body += b"%x;chunk-signature=%s\r\n" % (len(chunk), last.encode())
        body += chunk and chunk + b"\r\n"
    if trailer:
        body += ("%s\r\nx-amz-trailer-signature:%s\r\n" % (trailer, sign(
            "-TRAILER", last, sha(trailer.encode() + b"\n")))).encode()
    return fields, body + b"\r\n"


@pytest.mark.parametrize("with_trailer", [False, True])
def test_signed_chunks_are_taken_only_as_they_were_signed(room, face,
                                                          with_trailer):
    chunks = [b"a" * 65536, b"b" * 65536, FIVE[:MIB], b"end"]
    whole, target = b"".join(chunks), room.target("k")
    trailer = with_trailer and "x-amz-checksum-crc32:" + crc32(whole)
    fields, body = chunked(face, "PUT", target, chunks, trailer)
    step = body.index(b"10000;", 1)
    room.put("k", b"old")
    wrong = [(body.replace(b"\nend\r", b"\nEND\r"), "SignatureDoesNotMatch"),
             (body[step:2 * step] + body[:step] + body[2 * step:],
              "SignatureDoesNotMatch"),
             (body[:2 * step], "IncompleteBody")]
    if with_trailer:
        wrong += [(body.replace(crc32(whole).encode(), b"AAAAAA=="),
                   "SignatureDoesNotMatch"),
                  (body[:body.rindex(b"x-amz-trailer")],
                   "MalformedTrailerError")]
        assert code_of(face.send("PUT", target, *chunked(
            face, "PUT", target, chunks, "x-amz-checksum-crc32:AAAAAA=="))) == (
                400, "BadDigest")
    for changed, code in wrong:
        assert code_of(face.send("PUT", target, fields, changed))[1] == code
    assert room.get("k") == b"old"
    assert face.send("PUT", target, fields, body).headers["ETag"] == etag(whole)
    assert room.get("k") == whole and "ContentEncoding" not in room.head("k")


def test_a_presigned_url_takes_a_body(room, face):
    url = room.s3.generate_presigned_url("put_object", room.key("k"))
    assert face.send("PUT", url[len(face.url):], {}, b"new").status == 200
    assert room.get("k") == b"new"


def presigned(face, target, fields):
    """The target of a PUT whose URL has signed these fields."""
    request = botocore.awsrequest.AWSRequest("PUT", face.url + target, fields)
    botocore.auth.S3SigV4QueryAuth(
        botocore.credentials.Credentials(face.root["access_key"],
                                         face.root["secret_key"]),
        "s3", "us-east-1").add_auth(request)
    return request.url[len(face.url):]


def test_a_presigned_url_allows_only_what_was_signed(room, face):
    for key in ("k", "a", "a,b"):
        room.put(key, key.encode())
    url = presigned(face, room.target("k"), {})
    for method, target, fields in [
            ("GET", url, {}), ("DELETE", url, {}),
            ("PUT", url.replace("/k?", "/a?"), {}),
            ("PUT", url + "&tagging", {}),
            ("PUT", url + "&x-amz-copy-source=" + room.target("a"), {}),
            ("PUT", url, {"x-amz-copy-source": room.target("a")}),
            ("PUT", url, {"x-amz-meta-a": "1"})]:
        assert face.send(method, target, fields).status == 403

    # Two fields of one name have the signature of one with a comma.
    url = presigned(face, room.target("k"),
                    {"x-amz-copy-source": room.target("a,b")})
    with send_head(face, "PUT", url, {"x-amz-copy-source": room.target("a"),
                                      "X-Amz-Copy-Source": "b"}) as s:
        assert s.makefile("rb").readline().split()[1] == b"400"

    fields = {"x-amz-content-sha256": hashlib.sha256(b"new").hexdigest()}
    url = presigned(face, room.target("k"), fields)
    assert code_of(face.send("PUT", url, fields, b"bad")) == (
        400, "XAmzContentSHA256Mismatch")
    assert room.get("k") == b"k"
    assert face.send("PUT", url, fields, b"new").status == 200


# ---- who may read what is written ----

def ways_to_write(room, s3, **more):
    """Functions that each write a key by other operations."""
    def in_parts(key):
        upload = room.begin(key, s3, **more)
        room.complete(upload, [room.part(upload, 1, b"x", s3)], s3)

    room.put("source")
    return [lambda key: s3.put_object(**room.key(key), **more), in_parts,
            lambda key: s3.copy_object(**room.key(key), **more,
                                       CopySource=room.key("source"))]


def test_an_object_has_the_permissions_of_the_file_that_it_replaces(room):
    room.put("k")
    os.chown(room.path("k"), 4001, 4002)
    for write, mode in zip(ways_to_write(room, room.s3),
                           (0o600, 0o4750, 0o664)):
        os.chmod(room.path("k"), mode)
        write("k")
        assert room.access("k") == (mode & 0o777, 4001, 4002)


def test_no_other_group_gets_what_a_replaced_file_granted(room, face, alice):
    room.put("k")
    os.chown(room.path("k"), 4002, 4002)
    os.chmod(room.path("k"), 0o660)
    face.client(alice).put_object(**room.key("k"))
    assert room.access("k")[:2] == (0o600, 4001)


def test_an_object_has_the_acl_of_the_file_that_it_replaces(room, face, alice):
    def acl(of_alice):
        return struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, of_alice, 4001,
                           4, 4, -1, 16, 4, -1, 32, 0, -1)

    room.put("listed")
    room.put("plain")
    os.setxattr(room.path("listed"), "system.posix_acl_access", acl(0))
    os.chmod(room.path("plain"), 0o640)
    os.setxattr(room.path(), "system.posix_acl_default", acl(4))
    for key in ("listed", "plain"):
        room.put(key)
        assert refusal(face.client(alice).get_object, **room.key(key))[0] == 403
    assert os.getxattr(room.path("listed"), "system.posix_acl_access") == acl(0)


def test_a_file_that_is_closed_during_a_put_stays_so(room, face):
    room.put("k")
    fields = {**face.sign("PUT", room.target("k"), body=b"new"),
              "Content-Length": 3}
    with send_head(face, "PUT", room.target("k"), fields, b"ne") as s:
        wait_for("it is being written", lambda: own_names(room.path()), 30)
        os.chmod(room.path("k"), 0o600)
        s.sendall(b"w")
        assert s.makefile("rb").readline().split()[1] == b"200"
    assert room.access("k")[0] == 0o600


def test_what_is_written_as_private_is_for_its_owner_alone(room):
    for n, write in enumerate(ways_to_write(room, room.s3, ACL="private")):
        room.put("old")
        os.chmod(room.path("old"), 0o644)
        for key in ("old", "new%d" % n):
            write(key)
            assert room.access(key)[0] == 0o600
    room.s3.copy_object(**room.key("source"), CopySource=room.key("source"),
                        MetadataDirective="REPLACE", ACL="private")
    assert room.access("source")[0] == 0o600


def test_a_new_copy_of_a_private_file_is_private(room):
    room.put("a", ACL="private")
    room.s3.copy_object(**room.key("b"), CopySource=room.key("a"))
    upload = room.begin("c")
    part = room.s3.upload_part_copy(**upload, PartNumber=1,
                                    CopySource=room.key("a"))["CopyPartResult"]
    room.complete(upload, [{"PartNumber": 1, "ETag": part["ETag"]}])
    assert [room.access(key)[0] for key in "bc"] == [0o600] * 2


# ---- CopyObject ----

def test_a_copy_has_what_its_directives_say(room):
    room.put("a b", FIVE, ContentType="text/x", Metadata={"a": "1"},
             Tagging="t=1", ChecksumAlgorithm="CRC32")
    source = room.key("a b")
    made = room.s3.copy_object(**room.key("d/same"), CopySource=source,
                               Metadata={"not": "this"})["CopyObjectResult"]
    assert (made["ETag"], made["ChecksumCRC32"]) == (etag(FIVE), crc32(FIVE))
    assert room.head("d/same")["Metadata"] == {"a": "1"}
    assert room.tags("d/same") == {"t": "1"} and room.get("d/same") == FIVE
    room.s3.copy_object(**room.key("other"), CopySource=source,
                        MetadataDirective="REPLACE", Metadata={"b": "2"},
                        TaggingDirective="REPLACE", Tagging="u=2")
    assert room.head("other")["Metadata"] == {"b": "2"}
    assert room.tags("other") == {"u": "2"}

    assert refusal(room.s3.copy_object, **source,
                   CopySource=source)[:2] == (400, "InvalidRequest")
    room.s3.copy_object(**source, CopySource=source,
                        MetadataDirective="REPLACE", Metadata={"c": "3"})
    head = room.head("a b")
    assert (head["Metadata"], head["ETag"]) == ({"c": "3"}, etag(FIVE))
    assert room.tags("a b") == {"t": "1"} and room.get("a b") == FIVE


def test_a_copy_heeds_conditions_and_permissions(room, face, alice):
    room.put("a")
    copy = {**room.key("b"), "CopySource": room.key("a")}
    for condition in ({"CopySourceIfMatch": '"other"'},
                      {"CopySourceIfNoneMatch": etag(b"x")},
                      {"CopySourceIfUnmodifiedSince": "2001-01-01"}):
        assert refusal(room.s3.copy_object, **copy, **condition)[0] == 412
    assert refusal(room.s3.copy_object, **room.key("b"),
                   CopySource=room.key("none"))[1] == "NoSuchKey"
    os.chmod(room.path("a"), 0o600)
    assert refusal(face.client(alice).copy_object, **copy)[0] == 403
    assert room.names() == ["a"]
    room.s3.copy_object(**copy, CopySourceIfMatch=etag(b"x"))


@pytest.mark.slow
def test_a_slow_answer_is_blanks_and_then_a_result_or_a_reset(room, face):
    def ask(method, target, fields, body=b""):
        return send_head(face, method, target, {
            **face.sign(method, target, fields, body),
            "Content-Length": len(body)}, body)

    room.put("a", FIVE)
    upload = room.begin("c")
    parts = document([room.part(upload, 1, FIVE)])
    source = {"x-amz-copy-source": room.target("a")}
    worker = face.cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)
    try:
        answers, began = [], time.monotonic()
        for s in [ask("PUT", room.target("b"), source),
                  ask("POST", room.target("c?uploadId=" + upload["UploadId"]),
                      {"x-amz-checksum-crc32": "AAAAAA=="}, parts),
                  ask("PUT", room.target("hung-up"), source)]:
            with s:
                answers.append(http.client.HTTPResponse(s))
        for answer in answers:
            answer.begin()
            assert answer.status == 200
            assert answer.readline().startswith(b"<?xml")
        # Until then a failure has its own status.
        assert time.monotonic() - began > 20
        answers.pop().close()
        assert [answer.read(1) for answer in answers] == [b" "] * 2
    finally:
        os.kill(worker, signal.SIGCONT)
    copied = ElementTree.fromstring(answers[0].read())
    assert copied.findtext("{*}ETag") == etag(FIVE) and room.get("b") == FIVE
    # Some clients take every complete 200 for a success.
    with pytest.raises((http.client.IncompleteRead, ConnectionError)) as cut:
        answers[1].read()
    assert not getattr(cut.value, "partial", b"").strip()
    wait_for("the audit log tells of it", lambda: audited(
        face, "CompleteMultipartUpload").get(room.target("c")) == "failed", 30)
    room.s3.abort_multipart_upload(**upload)
    wait_for("nothing else is there",
             lambda: set(room.names()) - {"hung-up"} == {"a", "b"}, 30)


# ---- buckets ----

def test_a_bucket_of_another_user_is_not_created_again(face, alice):
    face.s3.create_bucket(Bucket="of-root")
    assert refusal(face.client(alice).create_bucket,
                   Bucket="of-root")[:2] == (409, "BucketAlreadyExists")
    os.chown(face.at("of-root"), 4001, -1)
    face.client(alice).create_bucket(Bucket="of-root")
    assert refusal(face.s3.create_bucket, Bucket="of-root")[0] == 409


def test_a_new_bucket_has_a_name_that_s3_allows(face):
    for name in ("192.168.5.4", "a-.b", "a.-b", "a..b", "xn--abc", "a-s3alias",
                 "sthree-a", "a--ol-s3", "a--x-s3", "a.mrap", "ab", "abc-"):
        assert code_of(face.ask("PUT", "/" + name)) == (
            400, "InvalidBucketName"), name
    for name in "1.2.3", "1.2.3.a", "a--b":
        assert face.ask("PUT", "/" + name).status == 200


def test_the_expected_owner_of_a_bucket_is_checked(room):
    owner = room.s3.get_bucket_acl(Bucket=BUCKET)["Owner"]["ID"]
    other = "111122223333"
    room.put("a", ExpectedBucketOwner=owner)
    room.head("a", ExpectedBucketOwner=owner.zfill(12))
    copy = {**room.key("b"), "CopySource": room.key("a")}
    for call, arguments in [(room.s3.get_object, room.key("a")),
                            (room.s3.put_object, room.key("b")),
                            (room.s3.delete_object, room.key("a")),
                            (room.s3.list_objects_v2, {"Bucket": BUCKET}),
                            (room.s3.copy_object, copy)]:
        assert refusal(call, **arguments, ExpectedBucketOwner=other)[:2] == (
            403, "AccessDenied")
    assert refusal(room.s3.copy_object, **copy,
                   ExpectedSourceBucketOwner=other)[0] == 403
    assert room.names() == ["a"]
    room.s3.copy_object(**copy, ExpectedSourceBucketOwner=owner)


def test_a_listing_ignores_the_metadata_argument_of_minio(room, face):
    room.put("a")
    for form in "", "list-type=2&", "versions=&":
        answer = face.ask("GET", "/%s?%smetadata=true&prefix=%s" % (
            BUCKET, form, room.name))
        assert answer.status == 200 and b"/a</Key>" in answer.body


# ---- multipart ----

def test_the_attributes_of_an_object_list_its_parts(room):
    def parts_of(key, **more):
        return room.s3.get_object_attributes(
            **room.key(key), ObjectAttributes=["ObjectParts"],
            **more).get("ObjectParts")

    bodies = FIVE, OTHER, b"end"
    upload = room.begin("k", ChecksumAlgorithm="CRC32")
    room.complete(upload, [room.part(upload, n, body, ChecksumCRC32=crc32(body))
                           for n, body in enumerate(bodies, 1)])
    parts = [{"PartNumber": n, "Size": len(body), "ChecksumCRC32": crc32(body)}
             for n, body in enumerate(bodies, 1)]
    assert parts_of("k")["Parts"] == parts and not parts_of("k")["IsTruncated"]
    assert parts_of("k", MaxParts=1, PartNumberMarker=1) == {
        "TotalPartsCount": 3, "PartNumberMarker": 1, "NextPartNumberMarker": 2,
        "MaxParts": 1, "IsTruncated": True, "Parts": parts[1:2]}
    assert "Parts" not in parts_of("k", PartNumberMarker=3)
    assert room.head("k", PartNumber=3)["ContentLength"] == 3
    assert refusal(parts_of, key="k", MaxParts=-1)[1] == "InvalidArgument"


def test_parts_come_in_any_order_again_and_at_once(room, face):
    upload = room.begin("d/k", ContentType="text/x", Tagging="t=1")
    room.part(upload, 10000, b"replaced")
    room.part(upload, 5, b"left out")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        last, second, first, _ = pool.map(
            lambda p: room.part(upload, *p),
            [(10000, b"end"), (7, OTHER), (1, FIVE), (1, FIVE)])
    pages = room.s3.get_paginator("list_parts").paginate(
        **upload, PaginationConfig={"PageSize": 3})
    assert [[(p["PartNumber"], p["Size"]) for p in page["Parts"]]
            for page in pages] == [[(1, 5 * MIB), (5, 8), (7, 5 * MIB)],
                                   [(10000, 3)]]
    assert room.names() == []
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        made = list(pool.map(
            lambda _: room.complete(upload, [first, second, last]), range(2)))
    made += [room.complete(upload, [first, second, last]), room.head("d/k")]
    assert {m["ETag"] for m in made} == {etag_of_parts(FIVE, OTHER, b"end")}
    assert content(room.path("d/k")) == FIVE + OTHER + b"end"
    assert made[-1]["ContentType"] == "text/x"
    assert room.tags("d/k") == {"t": "1"}
    assert room.head("d/k", PartNumber=3)["ContentLength"] == 3
    assert refusal(room.complete, upload=upload,
                   parts=[first])[1] == "NoSuchUpload"
    face.cluster.fs("persist", "/" + BUCKET)
    assert not own_names(face.at(BUCKET)) and not own_names(face.storage)


def test_a_wrong_complete_leaves_the_upload_as_it_was(room, face):
    room.put("k", b"old")
    upload = room.begin("k")
    one, two, three = (room.part(upload, *p)
                       for p in [(1, FIVE), (2, b"2"), (3, b"3")])
    for parts, code in [
            ([], "MalformedXML"), ([two, one], "InvalidPartOrder"),
            ([one, two, three], "EntityTooSmall"),
            ([one, {**three, "PartNumber": 4}], "InvalidPart"),
            ([one, {**two, "ETag": three["ETag"]}], "InvalidPart"),
            ([{**one, "ChecksumCRC32": "AAAAAA=="}], "InvalidPart")]:
        assert refusal(room.complete, upload=upload, parts=parts)[1] == code
    target = room.target("k") + "?uploadId=" + upload["UploadId"]
    for fields, code in [({"If-None-Match": "*"}, "PreconditionFailed"),
                         ({"x-amz-mp-object-size": "2"}, "InvalidRequest"),
                         ({"x-amz-checksum-crc32": "AAAAAA=="}, "BadDigest")]:
        assert code_of(face.ask("POST", target, fields,
                                document([two])))[1] == code
    assert code_of(face.send(
        "POST", target, face.sign("POST", target, body=document([two])),
        document([three])))[1] == "XAmzContentSHA256Mismatch"
    assert refusal(room.part, upload=upload, number=10001, body=b"")[0] == 400
    assert room.get("k") == b"old"
    room.complete(upload, [one, three])
    assert room.get("k") == FIVE + b"3"


def test_the_checksum_of_an_upload_is_made_of_those_of_its_parts(room):
    upload = room.begin("k", ChecksumAlgorithm="SHA256")
    assert refusal(room.part, upload=upload, number=1, body=b"x",
                   ChecksumAlgorithm="CRC32")[1] == "InvalidRequest"
    parts = [room.part(upload, 1, FIVE, ChecksumAlgorithm="SHA256"),
             room.part(upload, 2, b"end")]
    expected = b64(hashlib.sha256(hashlib.sha256(FIVE).digest() +
                                  hashlib.sha256(b"end").digest()).digest())
    assert room.complete(upload, parts)["ChecksumSHA256"] == expected + "-2"


def test_parts_are_copied_from_objects(room):
    room.put("a", FIVE)
    upload = room.begin("k")
    copy = {**upload, "CopySource": room.key("a")}
    for wrong in ("bytes=1-", "bytes=-1", "bytes=2-1",
                  "bytes=0-%d" % len(FIVE)):
        assert refusal(room.s3.upload_part_copy, **copy, PartNumber=1,
                       CopySourceRange=wrong)[1] == "InvalidArgument"
    room.complete(upload, [
        {"PartNumber": n, "ETag": room.s3.upload_part_copy(
            **copy, PartNumber=n, **more)["CopyPartResult"]["ETag"]}
        for n, more in ((1, {}), (2, {"CopySourceRange": "bytes=7-99"}))])
    assert room.get("k") == FIVE + FIVE[7:100]


def test_an_upload_belongs_to_its_key_and_user(room, face, alice):
    hers = face.client(alice)
    twin = face.client(face.cluster.add_user("twin", "--uid", "4001",
                                             "--rights", "read,write"))
    upload = room.begin("k\n", hers)
    part = room.part(upload, 1, b"hers", hers)
    for s3, wrong in [(twin, upload), (hers, {**upload, **room.key("other")}),
                      (hers, {**upload, "UploadId": "../" + room.name})]:
        for call, more in [
                (s3.upload_part, {"PartNumber": 1}), (s3.list_parts, {}),
                (s3.abort_multipart_upload, {}),
                (s3.complete_multipart_upload,
                 {"MultipartUpload": {"Parts": [part]}})]:
            assert refusal(call, **wrong, **more)[:2] == (404, "NoSuchUpload")
    assert "Uploads" not in twin.list_multipart_uploads(Bucket=BUCKET)
    room.complete(upload, [part], hers)
    assert os.stat(room.path("k\n")).st_uid == 4001


def test_uploads_are_listed_in_order_until_they_are_aborted(room, face):
    uploads = [room.begin(k) for k in ("b", "a/2", "b", "a/1", "c")]

    def listed(**more):
        pages = room.s3.get_paginator("list_multipart_uploads").paginate(
            Bucket=BUCKET, Prefix=room.name + "/", **more,
            PaginationConfig={"PageSize": 1})
        return [x for page in pages for x in
                [p["Prefix"] for p in page.get("CommonPrefixes", [])] +
                [(u["Key"], u["UploadId"]) for u in page.get("Uploads", [])]]

    expected = sorted((u["Key"], u["UploadId"]) for u in uploads)
    assert listed() == expected
    assert listed(Delimiter="/") == [room.name + "/a/"] + expected[2:]
    room.part(uploads[0], 1, b"x")
    for upload in uploads:
        room.s3.abort_multipart_upload(**upload)
    assert listed() == []
    assert refusal(room.part, upload=uploads[0], number=2,
                   body=b"x")[1] == "NoSuchUpload"


@pytest.mark.slow
def test_processes_share_uploads_and_lose_nothing_when_killed(cluster):
    master = cluster.master_node("--set", "api.s3=0")
    worker = cluster.worker_node("w", "--set", "api.s3=0")
    cluster.wait_workers(1)
    fuse = cluster.fuse_node("f", "-o", "writable")
    user = cluster.add_user("boss", "--uid", "0", "--rights", "read,write")

    def client_of(node):
        face = s3face.Face.__new__(s3face.Face)
        face.cluster = node
        return face.client(user, retries={"max_attempts": 8})

    one, two = client_of(master), client_of(worker)
    one.create_bucket(Bucket="bucket")
    key = {"Bucket": "bucket", "Key": "k"}
    upload = {**key, "UploadId": one.create_multipart_upload(**key)["UploadId"]}
    parts = [{"PartNumber": n, "ETag": s3.upload_part(
        **upload, PartNumber=n, Body=body)["ETag"]}
        for n, s3, body in ((1, two, FIVE), (2, one, b"end"))]
    two.put_object(Bucket="bucket", Key="whole", Body=OTHER)
    os.kill(worker.child("api"), signal.SIGKILL)
    one.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    os.kill(master.child("api"), signal.SIGKILL)
    assert content(fuse.at("bucket", "k")) == FIVE + b"end"
    assert content(fuse.at("bucket", "whole")) == OTHER


def test_an_abandoned_upload_expires(cluster):
    face = s3face.Face(cluster)
    face.s3.put_object(Bucket=BUCKET, Key="stays")
    face.s3.create_multipart_upload(Bucket=BUCKET, Key="k")
    assert own_names(face.at(BUCKET))
    face.argv += ["--set", "api.upload-expiry=500ms"]
    face.restart()
    wait_for("it is aborted", lambda: "Uploads" not in
             face.s3.list_multipart_uploads(Bucket=BUCKET), 30, every=0.1)
    assert os.listdir(face.at(BUCKET)) == ["stays"]


# ---- removing ----

def test_a_prefix_ends_with_its_last_key(room):
    for key in ("a/b/c/1", "a/b/c/2", "a/3"):
        room.put(key)
    for key, left in [("a/b/c/none", 6), ("a/3/x", 6), ("a/3/", 6), ("a/b", 6),
                      ("a/b/", 6), ("a/b/c/1", 5), ("a/b/c/2", 2), ("a/3", 0)]:
        answer = room.s3.delete_object(**room.key(key))
        assert answer["ResponseMetadata"]["HTTPStatusCode"] == 204
        assert len(room.names()) == left, key


def test_a_directory_that_somebody_cares_for_stays(room, face):
    room.put("marked/", b"")
    room.put("unmarked/", b"")
    kept = ["marked", "owned", "private", "ruled"]
    for name in kept + ["unmarked"]:
        room.put(name + "/k")
    room.s3.delete_object(**room.key("unmarked/"))
    os.chown(room.path("owned"), 4001, 4001)
    os.chmod(room.path("private"), 0o700)
    face.cluster.fs("setWriteType", room.target("ruled"), "cache_through")
    for name in kept + ["unmarked"]:
        room.s3.delete_object(**room.key(name + "/k"))
    assert room.names() == kept
    room.s3.delete_object(**room.key("marked/"))
    assert room.names() == kept[1:]


def test_a_directory_stays_for_keys_that_only_its_storage_knows(room, face,
                                                                workdir):
    stored = os.path.join(workdir, "unlisted")
    os.mkdir(stored)
    for name in "ab":
        open(os.path.join(stored, name), "w").close()
    face.cluster.fs("mount", "--writable", "/again", "file://" + workdir)
    room.s3.delete_object(Bucket="again", Key="unlisted/a")
    face.cluster.fs("persist", "/again")
    room.s3.head_object(Bucket="again", Key="unlisted/b")
    assert os.listdir(stored) == ["b"]
    face.cluster.fs("unmount", "/again")


def test_keys_are_put_beside_the_removal_of_their_directory(room):
    def come_and_go(n):
        for _ in range(10):
            room.put("a/b/%d" % n)
            assert room.get("a/b/%d" % n) == b"x"
            room.s3.delete_object(**room.key("a/b/%d" % n))

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(come_and_go, range(3)))
    assert room.names() == []


def test_a_batch_tells_of_each_key(room, face, alice):
    hers = face.client(alice)
    room.put("his/k")
    mine = ["a/1", "a/<2>&", "b/c/3", "a/4"]
    for key in mine + ["kept"]:
        hers.put_object(**room.key(key))
    objects = [{"Key": room.key(k)["Key"]} for k in mine + ["none", "his/k"]]
    objects.append({"Key": room.key("kept")["Key"], "VersionId": "7"})
    done = hers.delete_objects(Bucket=BUCKET, Delete={"Objects": objects})
    assert done["Deleted"] == objects[:5]
    assert [e["Code"] for e in done["Errors"]] == ["AccessDenied",
                                                   "NoSuchVersion"]
    assert room.names() == ["his", "his/k", "kept"]
    wait_for("the audit log tells of each", lambda: {
        (room.target("a/1"), "ok"), (room.target("his/k"), "refused")} <=
        set(audited(face, "DeleteObjects").items()), 30)
    assert refusal(hers.delete_objects, Bucket=BUCKET, Delete={
        "Objects": objects[:1] * 1001})[1] == "MalformedXML"
    many = ["m/"] + ["m/%d/%d" % (n % 3, n) for n in range(999)]
    for key in many[::10]:
        hers.put_object(**room.key(key))
    quiet = hers.delete_objects(Bucket=BUCKET, Delete={
        "Objects": [{"Key": room.key(k)["Key"]} for k in many], "Quiet": True})
    assert "Deleted" not in quiet and "Errors" not in quiet
    assert room.names() == ["his", "his/k", "kept"]


# ---- tags, ACLs, refusals ----

def test_tags_are_set_and_taken_away(room):
    tags = [{"Key": "a&=", "Value": "<\u00fc +>"}, {"Key": "b", "Value": ""}]
    room.put("k", Metadata={"m": "1"})
    room.s3.put_object_tagging(**room.key("k"), Tagging={"TagSet": tags})
    assert room.s3.get_object_tagging(**room.key("k"))["TagSet"] == tags
    assert refusal(room.s3.put_object_tagging, **room.key("k"), Tagging={
        "TagSet": [{"Key": str(n), "Value": ""} for n in range(11)]})[0] == 400
    room.s3.delete_object_tagging(**room.key("k"))
    head = room.head("k")
    assert (head["ETag"], head["Metadata"]) == (etag(b"x"), {"m": "1"})
    assert room.tags("k") == {}

    room.s3.put_bucket_tagging(Bucket=BUCKET, Tagging={"TagSet": tags})
    assert room.s3.get_bucket_tagging(Bucket=BUCKET)["TagSet"] == tags
    room.s3.delete_bucket_tagging(Bucket=BUCKET)
    assert refusal(room.s3.get_bucket_tagging,
                   Bucket=BUCKET)[:2] == (404, "NoSuchTagSet")


def test_an_acl_shows_who_may_read_and_can_only_take_that_away(room, face,
                                                               alice):
    s3, bucket = room.s3, {"Bucket": "with-acl"}
    room.put("k", ACL="bucket-owner-full-control")
    assert refusal(s3.create_bucket, **bucket,
                   ACL="public-read")[1] == "AccessControlListNotSupported"
    s3.create_bucket(**bucket)
    for get, put, what, path in [
            (s3.get_object_acl, s3.put_object_acl, room.key("k"),
             room.path("k")),
            (s3.get_bucket_acl, s3.put_bucket_acl, bucket,
             face.at("with-acl"))]:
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
            assert refusal(getattr(face.client(alice), put.__name__), **what,
                           **private)[0] == 403
            put(**what, **private)
            assert os.stat(path).st_mode == mode & ~0o077
            assert get(**what)["Grants"] == [owner]
        for wrong in ({"ACL": "public-read"}, {"GrantRead": "id=4002"},
                      {"AccessControlPolicy": acl}):
            assert refusal(put, **what,
                           **wrong)[1] == "AccessControlListNotSupported"
    s3.create_bucket(Bucket="closed", ACL="private")
    assert os.stat(face.at("closed")).st_mode & 0o777 == 0o700


def test_who_may_not_write_changes_nothing(room, face, alice, workdir):
    room.put("his/k", b"old")
    os.mkdir(os.path.join(workdir, "his"))
    with open(os.path.join(workdir, "his", "k"), "wb") as f:
        f.write(b"old")
    face.cluster.fs("mount", "/fixed", "file://" + workdir)
    reader = face.cluster.add_user("reader", "--uid", "0", "--rights", "read")
    for s3, key in [(face.client(reader), room.key("his/k")),
                    (face.client(alice), room.key("his/k")),
                    (room.s3, {"Bucket": "fixed", "Key": "his/k"})]:
        for call, more in [
                (s3.put_object, {}),
                (s3.put_object, {"Key": key["Key"] + "2/"}),
                (s3.delete_object, {}), (s3.create_multipart_upload, {}),
                (s3.put_object_tagging, {"Tagging": {"TagSet": []}}),
                (s3.copy_object, {"CopySource": key,
                                  "MetadataDirective": "REPLACE"})]:
            assert refusal(call, **{**key, **more})[:2] == (403, "AccessDenied")
        assert s3.get_object(**key)["Body"].read() == b"old"
    face.cluster.fs("unmount", "/fixed")
