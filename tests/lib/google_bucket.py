"""A mock of one Google bucket, with what the emulators lack: multipart uploads,
checksums of parts and requester pays.  It checks no token."""

import base64
import collections
import contextlib
import ctypes
import hashlib
import http.server
import itertools
import json
import re
import threading
import urllib.parse
from collections.abc import Callable
from typing import Any
from xml.sax.saxutils import escape

from storages import Mount

Reply = tuple[int, dict[str, str], bytes]
Request = collections.namedtuple("Request", "kind key query headers body")
Object = collections.namedtuple("Object", "body generation metadata")
Upload = collections.namedtuple("Upload", "key metadata parts")
OBJECTS = "/storage/v1/b/bucket/o"
XML_KINDS = {("POST", False): "begin", ("GET", False): "uploads",
             ("PUT", True): "part", ("POST", True): "complete",
             ("DELETE", True): "abort"}
ISAL = ctypes.CDLL("libisal.so.2")


def crc32c_field(data: bytes) -> str:
    crc = ~ISAL.crc32_iscsi(data, len(data), -1) & 0xffffffff
    return "crc32c=" + base64.b64encode(crc.to_bytes(4, "big")).decode()


def xml(root: str, text: str = "") -> bytes:
    return f"<?xml version='1.0'?><{root}>{text}</{root}>".encode()


def xml_error(status: int, code: str) -> Reply:
    return status, {}, xml(
        "Error", f"<Code>{code}</Code><Message>{code}.</Message>")


def json_error(status: int, message: str) -> Reply:
    return status, {}, json.dumps(
        {"error": {"code": status, "message": message}}).encode()


def route(method: str, path: str, query: dict[str, str]) -> tuple[str, str]:
    """The kind and the key of a request."""
    if path.startswith("/bucket"):
        return XML_KINDS[method, "uploadId" in query], path[len("/bucket/"):]
    if path.startswith("/upload/"):
        return ("cancel" if method == "DELETE" else
                query.get("uploadType", "chunk")), query.get("name", "")
    if path == OBJECTS:
        return "listing", ""
    read = "download" if query.get("alt") == "media" else "describe"
    return ({"GET": read, "POST": "rewrite", "DELETE": "delete"}[method],
            path.removeprefix(OBJECTS + "/"))


class Handler(http.server.BaseHTTPRequestHandler):
    server: "GoogleBucket"

    def do_GET(self) -> None:
        path, _, text = self.path.partition("?")
        query = dict(urllib.parse.parse_qsl(text))
        size = int(self.headers["Content-Length"] or 0)
        with contextlib.suppress(ConnectionError):
            r = Request(*route(self.command, urllib.parse.unquote(path), query),
                        query, self.headers, self.rfile.read(size))
            if len(r.body) == size and (reply := self.server.receive(r)):
                self.send_response_only(reply[0])
                for field in reply[1].items():
                    self.send_header(*field)
                self.send_header("Content-Length", str(len(reply[2])))
                self.end_headers()
                self.wfile.write(reply[2])

    do_PUT = do_POST = do_DELETE = do_GET


class GoogleBucket(http.server.ThreadingHTTPServer):
    """Each kind of request has a method.  A hook replaces it, and may call
    serve().  If a hook returns None, the connection closes without a reply."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, Object] = {}
        self.open: dict[str, Upload] = {}  # multipart uploads
        self.sessions: dict[str, Upload] = {}
        self.hooks: dict[str, Callable[[Request], Reply | None]] = {}
        self.kinds: list[str] = []
        self.payers: list[str | None] = []
        self.requester_pays = False
        self.terse = False  # It words a 404 as fake-gcs-server does.
        self.numbers = itertools.count(1000)
        self.lock = threading.Lock()
        self.mount = Mount("gs://bucket", {
            "gs.endpoint": "http://127.0.0.1:%d" % self.server_port,
            "gs.attempts": 2, "gs.hedge": "false"})
        threading.Thread(target=self.serve_forever, args=[0.02],
                         daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def once(self, kind: str, hook: Callable[[Request], Reply | None]) -> None:
        calls = itertools.count()
        self.hooks[kind] = lambda r: self.serve(r) if next(calls) else hook(r)

    def lose_reply(self, r: Request) -> None:
        self.serve(r)

    def receive(self, r: Request) -> Reply | None:
        is_xml = r.kind in XML_KINDS.values()
        payer = (r.headers["x-goog-user-project"] if is_xml
                 else r.query.get("userProject"))
        self.kinds.append(r.kind)
        self.payers.append(payer)
        if self.requester_pays and not payer:
            return (xml_error(400, "UserProjectMissing") if is_xml
                    else json_error(400, "This is a requester pays bucket."))
        return self.hooks.get(r.kind, self.serve)(r)

    def serve(self, r: Request) -> Reply:
        with self.lock:
            if "uploadId" in r.query and r.query["uploadId"] not in self.open:
                return xml_error(404, "NoSuchUpload")
            if (r.kind in ("download", "describe", "rewrite", "delete") and
                    r.key.partition("/rewriteTo/")[0] not in self.objects):
                text = "Not Found" if self.terse else "No such object: it"
                return ((404, {}, text.encode() + b"\n")
                        if r.kind == "download" else json_error(404, text))
            return getattr(self, r.kind)(r)

    def item(self, key: str) -> dict[str, Any]:
        body, generation, metadata = self.objects[key]
        return {"name": key, "size": str(len(body)), "generation": generation,
                "metadata": metadata}

    def put(self, key: str, body: bytes, metadata: Any = None) -> Reply:
        self.objects[key] = Object(body, str(next(self.numbers)), metadata)
        return 200, {}, json.dumps(self.item(key)).encode()

    # The JSON API

    def listing(self, r: Request) -> Reply:
        prefix = r.query.get("prefix", "")
        keys = sorted(k for k in self.objects if k.startswith(prefix))
        deep = {k: k[:k.index("/", len(prefix)) + 1] for k in keys
                if "delimiter" in r.query and "/" in k[len(prefix):]}
        return 200, {}, json.dumps({
            "kind": "storage#objects", "prefixes": sorted({*deep.values()}),
            "items": [self.item(k) for k in keys if k not in deep]}).encode()

    def describe(self, r: Request) -> Reply:
        return 200, {}, json.dumps(self.item(r.key)).encode()

    def download(self, r: Request) -> Reply:
        body, generation, _ = self.objects[r.key]
        return 200, {"x-goog-generation": generation}, body

    def delete(self, r: Request) -> Reply:
        del self.objects[r.key]
        return 204, {}, b""

    def rewrite(self, r: Request) -> Reply:
        source, _, to = r.key.partition("/rewriteTo/b/bucket/o/")
        return 200, {}, b'{"done":true,"resource":%s}' % self.put(
            to, self.objects[source].body)[2]

    def media(self, r: Request) -> Reply:
        return self.put(r.key, r.body)

    def multipart(self, r: Request) -> Reply:
        boundary = b"\r\n--" + r.headers.get_boundary("").encode()
        text, body = [part.partition(b"\r\n\r\n")[2] for part in
                      (b"\r\n" + r.body).split(boundary)[1:3]]
        about = json.loads(text)
        assert "crc32c=" + about["crc32c"] == crc32c_field(body)
        return self.put(r.key, body, about["metadata"])

    def resumable(self, r: Request) -> Reply:
        name = str(next(self.numbers))
        self.sessions[name] = Upload(
            r.key, json.loads(r.body or "{}").get("metadata"), [])
        return 200, {"Location": "%s/upload/o?upload_id=%s" % (
            self.mount.options["gs.endpoint"], name)}, b""

    def chunk(self, r: Request) -> Reply:
        key, metadata, parts = self.sessions[r.query["upload_id"]]
        parts.append(r.body)
        body = b"".join(parts)
        if not r.headers["Content-Range"].endswith("/%d" % len(body)):
            return 308, {"Range": "bytes=0-%d" % (len(body) - 1)}, b""
        assert not body or r.headers["x-goog-hash"] == crc32c_field(body)
        return self.put(key, body, metadata)

    def cancel(self, r: Request) -> Reply:
        del self.sessions[r.query["upload_id"]]
        return 499, {}, b""

    # The XML API

    def begin(self, r: Request) -> Reply:
        name = "%d+/=" % next(self.numbers)
        self.open[name] = Upload(r.key, {
            k.removeprefix("x-goog-meta-"): v for k, v in r.headers.items()
            if k.startswith("x-goog-meta-")}, {})
        return 200, {}, xml(
            "InitiateMultipartUploadResult",
            f"<Key>{escape(r.key)}</Key><UploadId>{name}</UploadId>")

    def part(self, r: Request) -> Reply:
        if r.headers["x-goog-hash"] != crc32c_field(r.body):
            return xml_error(400, "BadDigest")
        md5 = hashlib.md5(r.body).digest()
        etag = '"%s"' % md5.hex()
        parts = self.open[r.query["uploadId"]].parts
        parts[r.query["partNumber"], etag] = r.body
        return 200, {"ETag": etag, "x-goog-hash":
                     "md5=" + base64.b64encode(md5).decode()}, b""

    def complete(self, r: Request) -> Reply:
        key, metadata, parts = self.open.pop(r.query["uploadId"])
        chosen = [parts[name] for name in re.findall(
            r"<PartNumber>(\d+)</PartNumber><ETag>(.*?)<", r.body.decode())]
        assert all(len(part) >= 5 << 20 for part in chosen[:-1])
        self.put(key, b"".join(chosen), metadata)
        return (200, {"x-goog-generation": self.objects[key].generation},
                b" \n" + xml("CompleteMultipartUploadResult", "<ETag>e</ETag>"))

    def abort(self, r: Request) -> Reply:
        del self.open[r.query["uploadId"]]
        return 204, {}, b""

    def uploads(self, r: Request) -> Reply:
        return 200, {}, xml("ListMultipartUploadsResult", "".join(
            f"<Upload><Key>{escape(u.key)}</Key><UploadId>{name}</UploadId>"
            "</Upload>" for name, u in self.open.items()
            if u.key.startswith(r.query["prefix"])))
