"""An S3 server in the test's process that gives the least convenient answers
which Amazon's documentation allows.  Ceph and MinIO are more lenient.

    with AmazonS3() as s3:
        s3.put("run/model.bin", b"old")
        subprocess.run([...], env=os.environ | s3.environment())
        assert s3.get("run/model.bin") == b"new"

* A write or delete of a key overtakes the multipart uploads that are open for
  it, even if the key did not exist.  Their completion answers 200 and changes
  nothing.  A conditional completion answers 409, however often it is repeated.
* If-Match on a missing key gives 404, not 412.
* A completed or aborted upload is unknown at once.
* Parts must be listed in order with their ETags, and have 5 MiB but the last.
* ETags are no MD5 sums, as under SSE-KMS, and a copy gets a new one.
* Times are whole seconds.  A multipart object has the time of its initiation.
* DeleteObjects is not atomic: it deletes the last key first.  It checks ETags.

With `fault_rate`, that share of the writes also meets one of FAULTS, and a
listing may end its page early.  It has one bucket, and checks no signature.
"""

import contextlib
import dataclasses
import email.utils
import http.server
import itertools
import random
import socketserver
import threading
import time
import typing
import urllib.parse
from xml.etree import ElementTree
from xml.sax.saxutils import escape

MIN_PART = 5 << 20
FAULTS = ("throttled", "failed", "failed after the change", "unanswered")
KEPT_HEADERS = ("x-amz-meta-", "content-type", "cache-control",
                "x-amz-storage-class")
# These send status 200 at once, and may report an error in the body.
SLOW_OPERATIONS = ("copy", "copy_part", "complete")


class Object(typing.NamedTuple):
    data: bytes
    etag: str
    modified: int
    headers: dict


@dataclasses.dataclass
class Upload:
    key: str
    begun: int
    headers: dict
    parts: dict = dataclasses.field(default_factory=dict)
    overtaken: bool = False


class Reply(typing.NamedTuple):
    status: int = 200
    body: bytes = b""
    headers: dict = {}
    sized: bool = True  # Only the reply to a HEAD may lack its length.


class S3Error(Exception):
    def __init__(self, status, code):
        self.reply = Reply(status, xml("Error", Code=code,
                                       Message=code).encode())


def xml(name, *children, **texts):
    return "<%s>%s%s</%s>" % (name, "".join(
        "<%s>%s</%s>" % (tag, escape(str(text)), tag)
        for tag, text in texts.items()), "".join(children), name)


def document(name, *children, **texts):
    return Reply(body=xml(name, *children, **texts).encode())


def iso_time(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(seconds))


def etag_matches(wanted, found):
    return wanted.strip('"') in ("*", found.etag.strip('"'))


def byte_range(text, size):
    if "," in text:  # S3 serves only one range.
        return 0, size
    first, last = text.removeprefix("bytes=").split("-")
    begin = int(first) if first else max(size - int(last), 0)
    end = min(int(last) + 1, size) if first and last else size
    if begin >= end:
        raise S3Error(416, "InvalidRange")
    return begin, end


class Request:
    """`operation` names the method of AmazonS3 that serves it."""

    def __init__(self, method, target, headers, body):
        path, _, query = target.partition("?")
        self.bucket, _, self.key = urllib.parse.unquote(path[1:]).partition("/")
        self.query = dict(urllib.parse.parse_qsl(query, True))
        self.method, self.headers, self.body = method, headers, body
        self.operation = self.operations().get(method, "unknown")
        self.status = None

    def __repr__(self):
        return "%s %s: %s" % (self.operation, self.key, self.status)

    def operations(self):
        copies = "x-amz-copy-source" in self.headers
        if self.query.keys() & {"acl", "tagging", "versions", "versioning"}:
            return {}
        if "uploadId" in self.query:
            return {"PUT": "copy_part" if copies else "part", "DELETE": "abort",
                    "POST": "complete", "GET": "list_parts"}
        if "uploads" in self.query:
            return {"POST": "begin", "GET": "list_uploads"}
        if self.key:
            return {"PUT": "copy" if copies else "put", "GET": "get",
                    "HEAD": "head", "DELETE": "delete"}
        return {"GET": "bucket" if "location" in self.query else "list",
                "HEAD": "bucket", "PUT": "bucket", "POST": "delete_many"}

    def is_conditional(self):
        return "If-Match" in self.headers or "If-None-Match" in self.headers

    def kept_headers(self):
        return {name.lower(): value for name, value in self.headers.items()
                if name.lower().startswith(KEPT_HEADERS)}

    def texts(self, tag):
        return [e.text for e in
                ElementTree.fromstring(self.body).findall(".//{*}" + tag)]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        with contextlib.suppress(ConnectionError):  # Clients get killed.
            super().handle()

    def serve(self):
        size = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        if len(body) < size:
            raise ConnectionError
        reply = self.server.s3.answer(
            Request(self.command, self.path, self.headers, body))
        self.send_response(reply.status)
        for name, value in reply.headers.items():
            self.send_header(name, value)
        if reply.sized:
            self.send_header("Content-Length", len(reply.body))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(reply.body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 1024


class AmazonS3:
    """A test may replace two hooks:

    * before(request) runs without the lock.  It may wait, raise S3Error, or
      raise ConnectionError to drop the request.
    * changed(key) runs with the lock, after each change of an object."""

    def __init__(self, name="bucket", fault_rate=0, seed=0, host="127.0.0.1",
                 port=0):
        self.clock_error = 0  # seconds
        self.name, self.fault_rate = name, fault_rate
        self.random = random.Random(seed)
        self.lock = threading.RLock()
        self.objects, self.uploads = {}, {}
        self.requests = []  # ordered by their ends, without their bodies
        self.overtaken = []  # the key of each completion that was overtaken
        self.before = lambda request: None
        self.changed = lambda key: None
        self.numbers = itertools.count(1)
        self.server = Server((host, port), Handler)
        self.server.s3 = self
        self.port = self.server.server_address[1]
        self.endpoint = "http://%s:%d" % (host, self.port)
        threading.Thread(target=self.server.serve_forever, args=(0.1,),
                         daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self):
        self.server.shutdown()
        self.server.server_close()

    def environment(self):
        return {"AWS_ENDPOINT_URL": self.endpoint, "AWS_REGION": "us-east-1",
                "AWS_EC2_METADATA_DISABLED": "true",
                "AWS_ACCESS_KEY_ID": "test",
                "AWS_SECRET_ACCESS_KEY": "test-only"}

    # ---- direct access, as another user of the bucket ----

    def put(self, key, data, headers=()):
        return self.change(key, self.new_object(data, headers))

    def delete(self, key):
        self.change(key, None)

    def get(self, key):
        """The object's content, or None."""
        found = self.objects.get(key)
        return found and found.data

    def keys(self, prefix=""):
        with self.lock:
            return sorted(k for k in self.objects if k.startswith(prefix))

    # ---- rules ----

    def now(self):
        return int(time.time() + self.clock_error)

    def new_object(self, data, headers=(), suffix=""):
        return Object(data, '"%032x%s"' % (next(self.numbers), suffix),
                      self.now(), dict(headers))

    def change(self, key, new):
        with self.lock:
            for upload in self.uploads.values():
                upload.overtaken |= upload.key == key
            if new:
                self.objects[key] = new
            if new or self.objects.pop(key, None):
                self.changed(key)
        return new

    def find(self, key, if_match):
        if key not in self.objects:
            raise S3Error(404, "NoSuchKey")
        if not etag_matches(if_match or "*", self.objects[key]):
            raise S3Error(412, "PreconditionFailed")
        return self.objects[key]

    def check_condition(self, q):
        if "If-Match" in q.headers:
            self.find(q.key, q.headers["If-Match"])
        if "If-None-Match" in q.headers and q.key in self.objects:
            raise S3Error(412, "PreconditionFailed")

    def source_of(self, q):
        path = urllib.parse.unquote(q.headers["x-amz-copy-source"])
        return self.find(path.lstrip("/").partition("/")[2],
                         q.headers["x-amz-copy-source-if-match"])

    def upload_of(self, q):
        upload = self.uploads.get(q.query["uploadId"])
        if not upload or upload.key != q.key:
            raise S3Error(404, "NoSuchUpload")
        return upload

    def is_unlucky(self):
        return self.random.random() < self.fault_rate

    def serve(self, q):
        fault = (q.method not in ("GET", "HEAD") and self.is_unlucky() and
                 self.random.choice(FAULTS))
        if q.bucket != self.name:
            raise S3Error(404, "NoSuchBucket")
        if fault == "throttled":
            raise S3Error(503, "SlowDown")
        if fault != "failed":
            reply = getattr(self, "serve_" + q.operation)(q)
        if fault == "unanswered":
            raise ConnectionError
        if fault:
            raise S3Error(200 if q.operation in SLOW_OPERATIONS else 500,
                          "InternalError")
        return reply

    def answer(self, q):
        try:
            self.before(q)
            with self.lock:
                reply = self.serve(q)
        except S3Error as e:
            reply = e.reply
        finally:
            q.body = None
            self.requests.append(q)
        q.status = reply.status
        if q.operation in SLOW_OPERATIONS and reply.status == 200:
            return reply._replace(body=b" \n" + reply.body)
        return reply

    # ---- objects ----

    def serve_unknown(self, q):
        raise S3Error(501, "NotImplemented")

    def serve_bucket(self, q):
        return document("LocationConstraint") if q.method == "GET" else Reply()

    def serve_get(self, q):
        found = self.find(q.key, q.headers["If-Match"])
        size = len(found.data)
        headers = found.headers | {
            "ETag": found.etag, "Accept-Ranges": "bytes", "Last-Modified":
            email.utils.formatdate(found.modified, usegmt=True)}
        if etag_matches(q.headers.get("If-None-Match", ""), found):
            return Reply(304, b"", headers)
        if "Range" not in q.headers:
            return Reply(200, found.data, headers)
        begin, end = byte_range(q.headers["Range"], size)
        return Reply(206, found.data[begin:end], headers | {
            "Content-Range": "bytes %d-%d/%d" % (begin, end - 1, size)})

    serve_head = serve_get

    def serve_put(self, q):
        self.check_condition(q)
        new = self.put(q.key, q.body, q.kept_headers())
        return Reply(headers={"ETag": new.etag})

    def serve_copy(self, q):
        source = self.source_of(q)
        replaces = q.headers["x-amz-metadata-directive"] == "REPLACE"
        if source is self.objects.get(q.key) and not replaces:
            raise S3Error(400, "InvalidRequest")
        self.check_condition(q)
        new = self.put(q.key, source.data,
                       q.kept_headers() if replaces else source.headers)
        return document("CopyObjectResult", ETag=new.etag,
                        LastModified=iso_time(new.modified))

    def serve_delete(self, q):
        self.check_condition(q)
        self.delete(q.key)
        return Reply(204)

    def batch_refusal(self, key, etag):
        if key not in self.objects:
            return "NoSuchKey"
        if not etag_matches(etag, self.objects[key]):
            return "PreconditionFailed"
        return None

    def serve_delete_many(self, q):
        keys, quiet, results = q.texts("Key"), q.texts("Quiet") == ["true"], []
        if not 0 < len(keys) <= 1000:
            raise S3Error(400, "MalformedXML")
        etags = {o.findtext("{*}Key"): o.findtext("{*}ETag") for o in
                 ElementTree.fromstring(q.body).findall("{*}Object")}
        for key in reversed(keys):
            if self.is_unlucky():
                results.append(xml("Error", Key=key, Code="InternalError"))
                continue
            if etags[key] and (code := self.batch_refusal(key, etags[key])):
                results.append(xml("Error", Key=key, Code=code))
                continue
            self.delete(key)
            if not quiet:
                results.append(xml("Deleted", Key=key))
        return document("DeleteResult", *results)

    def serve_list(self, q):
        prefix, delimiter = q.query.get("prefix", ""), q.query.get("delimiter")
        after = (bytes.fromhex(q.query.get("continuation-token", "")).decode()
                 or q.query.get("start-after") or q.query.get("marker", ""))
        encoded = "encoding-type" in q.query
        encode = urllib.parse.quote if encoded else str
        entries = {}  # A common prefix has no object.
        for key in self.keys(prefix):
            at = key.find(delimiter, len(prefix)) if delimiter else -1
            name = key if at < 0 else key[:at + len(delimiter)]
            if key > after and name != after:
                entries[name] = self.objects[key] if at < 0 else None
        limit = min(int(q.query.get("max-keys", 1000)),
                    1 if self.is_unlucky() else 1000)
        page = list(entries.items())[:limit]
        texts = {"Name": self.name, "Prefix": encode(prefix),
                 "KeyCount": len(page), "IsTruncated": "false"}
        if encoded:
            texts["EncodingType"] = "url"
        if 0 < limit < len(entries):
            last = page[-1][0]
            texts.update(IsTruncated="true", NextMarker=encode(last),
                         NextContinuationToken=last.encode().hex())
        return document("ListBucketResult", *(
            xml("Contents", Key=encode(name), ETag=o.etag, Size=len(o.data),
                LastModified=iso_time(o.modified)) for name, o in page if o), *(
            xml("CommonPrefixes", Prefix=encode(name))
            for name, o in page if not o), **texts)

    # ---- multipart uploads ----

    def serve_begin(self, q):
        name = "upload-%d" % next(self.numbers)
        self.uploads[name] = Upload(q.key, self.now(), q.kept_headers())
        return document("InitiateMultipartUploadResult", Bucket=self.name,
                        Key=q.key, UploadId=name)

    def add_part(self, q, data):
        part = self.new_object(data)
        self.upload_of(q).parts[int(q.query["partNumber"])] = part
        return part.etag

    def serve_part(self, q):
        return Reply(headers={"ETag": self.add_part(q, q.body)})

    def serve_copy_part(self, q):
        data = self.source_of(q).data
        begin, end = byte_range(
            q.headers.get("x-amz-copy-source-range", "0-"), len(data))
        return document("CopyPartResult",
                        ETag=self.add_part(q, data[begin:end]))

    def serve_complete(self, q):
        upload = self.upload_of(q)
        numbers = [int(n) for n in q.texts("PartNumber")]
        parts = [upload.parts.get(n) for n in numbers]
        if not numbers or numbers != sorted(set(numbers)):
            raise S3Error(400, "InvalidPartOrder")
        if not all(parts) or not all(map(etag_matches, q.texts("ETag"), parts)):
            raise S3Error(400, "InvalidPart")
        if any(len(part.data) < MIN_PART for part in parts[:-1]):
            raise S3Error(400, "EntityTooSmall")
        if upload.overtaken:
            self.overtaken.append(q.key)
            if q.is_conditional():
                raise S3Error(409, "ConditionalRequestConflict")
        self.check_condition(q)
        del self.uploads[q.query["uploadId"]]
        new = self.new_object(b"".join(part.data for part in parts),
                              upload.headers, "-%d" % len(parts))
        if not upload.overtaken:
            self.change(q.key, new._replace(modified=upload.begun))
        return document("CompleteMultipartUploadResult", Bucket=self.name,
                        Key=q.key, ETag=new.etag)

    def serve_abort(self, q):
        self.upload_of(q)
        del self.uploads[q.query["uploadId"]]
        return Reply(204)

    def serve_list_parts(self, q):
        return document("ListPartsResult", *(
            xml("Part", PartNumber=n, ETag=part.etag, Size=len(part.data))
            for n, part in sorted(self.upload_of(q).parts.items())),
            IsTruncated="false")

    def serve_list_uploads(self, q):
        encode = urllib.parse.quote if "encoding-type" in q.query else str
        return document("ListMultipartUploadsResult", *(
            xml("Upload", xml("Initiator", ID="test"), Key=encode(upload.key),
                UploadId=name, Initiated=iso_time(upload.begun))
            for name, upload in self.uploads.items()
            if upload.key.startswith(q.query.get("prefix", ""))),
            IsTruncated="false")
