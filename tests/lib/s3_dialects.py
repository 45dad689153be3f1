"""Fakes of the S3-compatible services that cannot be run locally.

Each fake has one bucket in memory, checks signatures, and rejects the features
that its vendor does not support.  It is addressed as localhost or
BUCKET.localhost, which curl resolves without DNS.
"""

import base64
import collections
import gzip
import hashlib
import http.server
import lzma
import re
import threading
import urllib.parse
import zlib
from xml.sax.saxutils import escape

import sigv4
from rgw import ACCESS_KEY, SECRET_KEY

PAGE = 7


def crc64ecma(body):
    """Takes the CRC-64 from an xz stream, where it precedes the index."""
    if not body:
        return "0"
    xz = lzma.compress(body, check=lzma.CHECK_CRC64, preset=0)
    end = -12 - 4 * (int.from_bytes(xz[-8:-4], "little") + 1)
    return str(int.from_bytes(xz[end - 8:end], "little"))


def in_base64(crc):
    return base64.b64encode(crc.to_bytes(4, "big")).decode()


def google_hash(body):
    crc = 0xffffffff
    for byte in body:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return "crc32c=" + in_base64(crc ^ 0xffffffff)


AMAZON_CRC32 = ("x-amz-checksum-crc32", lambda b: in_base64(zlib.crc32(b)))

# `path_refusal`: the error code for path-style requests.  `checksum`: a header
# and the function for its value.  `lacks`: unsupported listing parameters.
Dialect = collections.namedtuple(
    "Manner", "region path_refusal checksum lacks decompresses etag",
    defaults=(None, None, (), False, str.lower))
DIALECTS = {
    "oss": Dialect("cn-hangzhou", "SecondLevelDomainForbidden",
                   ("x-oss-hash-crc64ecma", crc64ecma), etag=str.upper),
    "cos": Dialect("ap-guangzhou", "PathStyleDomainForbidden",
                   ("x-cos-hash-crc64ecma", crc64ecma), ("list-type",)),
    "obs": Dialect("cn-north-4", "VirtualHostDomainRequired",
                   lacks=("list-type", "encoding-type")),
    "r2": Dialect("auto", checksum=AMAZON_CRC32, decompresses=True),
    "gcs": Dialect("auto", checksum=("x-goog-hash", google_hash),
                   decompresses=True),
    "minio": Dialect("us-east-1", checksum=AMAZON_CRC32),
}


class Refusal(Exception):
    """An S3 error; the arguments are the HTTP status and the error code."""


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        path, _, query = self.path.partition("?")
        try:
            key = self.find_key(urllib.parse.unquote(path[1:]))
            self.check_signature(path, query)
            status, fields, body = self.get(key) if key else self.listing(
                dict(urllib.parse.parse_qsl(query)))
        except Refusal as refusal:
            status, code = refusal.args
            if code != "NoSuchKey":
                self.server.refused.append(code)
            fields, body = {}, b"<Error><Code>%s</Code></Error>" % code.encode()
        self.send_response(status)
        for field in {**fields, "Content-Length": len(body)}.items():
            self.send_header(*field)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    do_HEAD = do_GET

    def find_key(self, path):
        bucket, in_host, _ = self.headers["Host"].partition(".localhost")
        if not in_host:
            if self.server.traits.path_refusal:
                raise Refusal(403, self.server.traits.path_refusal)
            bucket, _, path = path.partition("/")
        if bucket != self.server.bucket:
            raise Refusal(404, "NoSuchBucket")
        return path

    def check_signature(self, path, query):
        if "Authorization" not in self.headers:
            raise Refusal(403, "AccessDenied")
        parts = sigv4.parts_of(self.headers["Authorization"])
        names = parts["SignedHeaders"]
        scope, signature = sigv4.signature(
            SECRET_KEY, self.headers["x-amz-date"], self.server.traits.region,
            "\n".join(
                [self.command, path, "&".join(sorted(query.split("&")))] +
                ["%s:%s" % (n, self.headers[n]) for n in names.split(";")] +
                ["", names, self.headers["x-amz-content-sha256"]]))
        if (parts["Credential"], parts["Signature"]) != (
                ACCESS_KEY + "/" + scope, signature):
            raise Refusal(403, "SignatureDoesNotMatch")

    def get(self, key):
        server, traits = self.server, self.server.traits
        asked = "x-amz-checksum-mode" in self.headers
        if asked and traits.checksum != AMAZON_CRC32:
            raise Refusal(400, "InvalidArgument")
        if key not in server.objects:
            raise Refusal(404, "NoSuchKey")
        body, fields = server.objects[key], {"ETag": server.etag(key)}
        if self.headers.get("If-Match", fields["ETag"]) != fields["ETag"]:
            raise Refusal(412, "PreconditionFailed")
        if key.endswith(".gz"):
            if traits.decompresses and "Accept-Encoding" not in self.headers:
                return 200, fields, gzip.decompress(body)
            fields["Content-Encoding"] = "gzip"
        if traits.checksum and asked == (traits.checksum == AMAZON_CRC32):
            fields[traits.checksum[0]] = traits.checksum[1](body)
        if self.command == "GET" and key in server.damage_once:
            server.damage_once.remove(key)
            body = body[::-1]
        if "Range" not in self.headers:
            return 200, fields, body
        first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
        last = min(last, len(body) - 1)
        fields["Content-Range"] = "bytes %d-%d/%d" % (first, last, len(body))
        return 206, fields, body[first:last + 1]

    def listing(self, query):
        objects, prefix = self.server.objects, query.get("prefix", "")
        if set(query) & set(self.server.traits.lacks):
            raise Refusal(501, "NotImplemented")
        after = bytes.fromhex(query.get("continuation-token", "")).decode() \
            if "list-type" in query else query.get("marker", "")
        shown = re.compile(re.escape(prefix) +
                           ("[^/]*/?" if "delimiter" in query else ".*"))
        names = sorted({m[0] for m in map(shown.match, objects)
                        if m and m[0] > after})
        page = names[:min(PAGE, int(query["max-keys"]))]
        xml, encode = "", escape
        if "encoding-type" in query:
            xml, encode = "<EncodingType>url</EncodingType>", urllib.parse.quote
        for name in page:
            xml += element("Contents", element("Key", encode(name)) + element(
                "Size", len(objects[name])) + element(
                    "ETag", self.server.etag(name))) if name in objects else \
                element("CommonPrefixes", element("Prefix", encode(name)))
        xml += element("IsTruncated", "false" if page == names else "true")
        if page != names and "list-type" in query:
            xml += element("NextContinuationToken", page[-1].encode().hex())
        elif page != names:
            xml += element("NextMarker", encode(page[-1]))
        return 200, {}, element("ListBucketResult", xml).encode()

    def log_message(self, *args):
        pass


def element(name, text):
    return "<%s>%s</%s>" % (name, text, name)


class Fake(http.server.ThreadingHTTPServer):
    """Objects named *.gz are stored with Content-Encoding: gzip."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, dialect, bucket, objects):
        super().__init__(("127.0.0.1", 0), Handler)
        self.traits = DIALECTS[dialect]
        self.bucket = bucket
        self.objects = dict(objects)
        self.endpoint = "http://localhost:%d" % self.server_address[1]
        self.refused = []  # the error codes that were returned
        self.damage_once = set()  # The next GET of these has wrong bytes.
        threading.Thread(target=self.serve_forever, args=(0.02,),
                         daemon=True).start()

    def etag(self, key):
        return '"%s"' % self.traits.etag(
            hashlib.md5(self.objects[key]).hexdigest())

    def close(self):
        self.shutdown()
        self.server_close()
