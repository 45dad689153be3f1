"""Helpers for tests that write through the S3 gateway."""

import base64
import hashlib
import hmac
import json
import os
import random
import re
import socket
import zlib

import botocore.auth
import botocore.awsrequest
import botocore.credentials
from fileio import MIB
from s3_gateway import BUCKET

FIVE = random.Random(5).randbytes(5 * MIB)
OTHER = FIVE[::-1]


class Folder:
    """A world-writable directory (key prefix) for the objects of one test."""

    def __init__(self, gateway, name):
        self.gateway, self.name, self.s3 = gateway, name, gateway.s3
        os.mkdir(self.path())
        os.chmod(self.path(), 0o777)

    def key(self, key):
        return {"Bucket": BUCKET, "Key": self.name + "/" + key}

    def target(self, key):
        return "/%s/%s/%s" % (BUCKET, self.name, key)

    def path(self, *parts):
        return self.gateway.at(BUCKET, self.name, *parts)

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
        """All paths that a mountpoint shows, including temporary names."""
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


def audited(gateway, operation):
    """{path: result} of the audit log's entries for `operation`."""
    log = content(os.path.join(gateway.cluster.state, "audit", "api.jsonl"))
    events = map(json.loads, log.split(b"\n")[:-1])
    return {e.get("path"): e["result"] for e in events
            if e.get("operation") == operation}


def document(parts):
    return ("<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % "".join(
        "<Part><PartNumber>%(PartNumber)d</PartNumber><ETag>%(ETag)s</ETag>"
        "</Part>" % p for p in parts)).encode()


def send_head(gateway, method, target, fields, body=b""):
    """Sends the start of a request and returns the open socket."""
    host, port = gateway.address.rsplit(":", 1)
    s = socket.create_connection((host, int(port)), timeout=60)
    s.sendall(("%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n" % (
        method, target, gateway.address,
        "".join("%s: %s\r\n" % f for f in fields.items()))).encode() + body)
    return s


def chunked(gateway, method, target, chunks, trailer=None):
    """(headers, body) of a request in signed chunks.  It follows the S3 API
    reference and uses no SDK code for the chunks."""
    def mac(key, text):
        return hmac.new(key, text.encode(), "sha256").digest()

    def sha(data):
        return hashlib.sha256(data).hexdigest()

    date = gateway.sign("GET", "/")["X-Amz-Date"]
    scope = date[:8] + "/us-east-1/s3/aws4_request"
    key = b"AWS4" + gateway.root["secret_key"].encode()
    for word in scope.split("/"):
        key = mac(key, word)

    def sign(kind, *lines):
        return mac(key, "\n".join(["AWS4-HMAC-SHA256" + kind, date, scope,
                                   *lines])).hex()

    fields = {"content-encoding": "aws-chunked", "host": gateway.address,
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
            gateway.root["access_key"], scope, ";".join(fields), last))
    body = b""
    for chunk in (*chunks, b""):
        last = sign("-PAYLOAD", last, sha(b""), sha(chunk))
        body += b"%x;chunk-signature=%s\r\n" % (len(chunk), last.encode())
        body += chunk and chunk + b"\r\n"
    if trailer:
        body += ("%s\r\nx-amz-trailer-signature:%s\r\n" % (trailer, sign(
            "-TRAILER", last, sha(trailer.encode() + b"\n")))).encode()
    return fields, body + b"\r\n"


def presigned(gateway, target, fields):
    """The request target of a presigned PUT that signs these headers."""
    request = botocore.awsrequest.AWSRequest("PUT", gateway.url + target,
                                             fields)
    botocore.auth.S3SigV4QueryAuth(
        botocore.credentials.Credentials(gateway.root["access_key"],
                                         gateway.root["secret_key"]),
        "s3", "us-east-1").add_auth(request)
    return request.url[len(gateway.url):]
