"""A directory, a Google bucket and an Azure container, which count what a job
costs them as counting_s3.py does.  Each has a `mount`, put(), remove() and
contents()."""

import collections
import itertools
import json
import os
import pathlib
import re
import threading
import urllib.parse
from xml.sax.saxutils import escape

import azure_fakes
from azure_fakes import DATE, refusal
from google_bucket import GoogleBucket, json_error
from storages import Mount

Blob = collections.namedtuple("Blob", "body etag metadata")


def refill(storage, files):
    """Files that are right already keep their versions."""
    found = storage.contents()
    for key in sorted(found.keys() - files.keys(), reverse=True):
        storage.remove(key)
    for key, body in files.items():
        if found.get(key) != body:
            storage.put(key, body)


def page_of(keys, query, start, most):
    """Returns (name, whether it is a prefix) for each entry of a listing, and
    the first name of the next page."""
    prefix, names = query.get("prefix", ""), set()
    for key in keys:
        if key.startswith(prefix) and key >= start:
            end = key.find("/", len(prefix)) + 1 if "delimiter" in query else 0
            names.add((key[:end or None], bool(end)))
    names = sorted(names)
    return names[:most], names[most][0] if names[most:] else ""


def range_of(body, wanted, fields):
    if not wanted:
        return 200, fields, body
    first, last = map(int, re.findall(r"\d+", wanted))
    part = body[first:last + 1]
    return 206, fields | {"Content-Range": "bytes %d-%d/%d" % (
        first, first + len(part) - 1, len(body))}, part


class CountingDirectory:
    """Counts system calls, of which most are round trips on NFS or Lustre."""

    CALLS = {"getdents64": "LIST", "newfstatat": "HEAD", "fstat": "HEAD",
             "statx": "HEAD", "pread64": "GET", "preadv2": "GET",
             "write": "PUT", "pwrite64": "PUT", "unlinkat": "DELETE"}
    OTHERS = ("%file,fsync,fdatasync,fchmod,fchown,ftruncate,fstatfs,flock,"
              "fgetxattr,fsetxattr,fremovexattr,flistxattr")

    def __init__(self, top):
        self.top = pathlib.Path(top, "shared-directory")
        self.top.mkdir()
        self.mount = Mount("file://%s" % self.top, {})
        self.tracer = ["strace", "-ffqqy", "--seccomp-bpf", "-o", "calls",
                       "-s0", "--trace=" + ",".join([self.OTHERS, *self.CALLS])]

    def put(self, key, body):
        (self.top / key).parent.mkdir(parents=True, exist_ok=True)
        (self.top / key).write_bytes(body)

    def remove(self, key):
        path = self.top / key
        (path.rmdir if path.is_dir() else path.unlink)()
        if path.parent != self.top and not os.listdir(path.parent):
            self.remove(os.path.dirname(key))

    def contents(self):
        return {str(path.relative_to(self.top)): path.read_bytes()
                for path in self.top.rglob("*") if path.is_file()}

    def take_costs(self):
        costs = collections.Counter()
        for log in list(self.top.parent.glob("calls.*")):
            for call, arguments, result in re.findall(
                    r"(?m)^(\w+)\((.*/shared-directory.*)\) += (-?\d+)",
                    log.read_text()):
                if "AT_STATX_DONT_SYNC" in arguments:  # asks no server
                    continue
                cost = self.CALLS.get(call, "other")
                costs[cost] += 1
                costs["bytes"] += int(result) * (cost in ("GET", "PUT"))
                costs["names"] += sum(map(int, re.findall(
                    r"(\d+) entries", arguments)))
            log.unlink()
        return costs

    def close(self):
        pass


class CountingServer:
    """Its subclasses have `objects`, `costs` and a `lock`."""

    tracer = ()

    def remove(self, key):
        del self.objects[key]

    def contents(self):
        with self.lock:
            return {key: o.body for key, o in self.objects.items()}

    def take_costs(self):
        costs, self.costs = self.costs, collections.Counter()
        return costs


class CountingGoogle(CountingServer, GoogleBucket):
    KINDS = {"listing": "LIST", "describe": "HEAD", "download": "GET",
             "media": "PUT", "multipart": "PUT", "rewrite": "PUT",
             "delete": "DELETE"}

    def __init__(self, top):
        super().__init__()
        self.costs = collections.Counter()
        self.mount = Mount(self.mount.uri, {
            "gs.endpoint": self.mount.options["gs.endpoint"],
            "gs.anonymous": "true"})

    def serve(self, r):
        with self.lock:
            self.costs[self.KINDS.get(r.kind, "other")] += 1
            if r.kind in ("media", "chunk", "part"):
                self.costs["bytes"] += len(r.body)
            old = self.objects.get(r.key.rpartition("/b/bucket/o/")[2])
        if old and r.query.get("ifGenerationMatch") not in (None,
                                                            old.generation):
            return json_error(412, "Precondition Failed")
        return super().serve(r)

    def multipart(self, r):
        reply = super().multipart(r)
        self.costs["bytes"] += len(self.objects[r.key].body)
        return reply

    def listing(self, r):
        page, token = page_of(
            self.objects, r.query,
            r.query.get("pageToken", r.query.get("startOffset", "")),
            min(int(r.query["maxResults"]), 1000))
        self.costs["names"] += len(page)
        return 200, {}, json.dumps({
            "kind": "storage#objects",
            "items": [self.item(name) for name, deep in page if not deep],
            "prefixes": [name for name, deep in page if deep],
            **({"nextPageToken": token} if token else {})}).encode()

    def download(self, r):
        found = self.objects[r.key]
        reply = range_of(found.body, r.headers["Range"],
                         {"x-goog-generation": found.generation})
        self.costs["bytes"] += len(reply[2])
        return reply


class CountingAzure(CountingServer, azure_fakes.Fake):
    """An account without a hierarchical namespace."""

    def __init__(self, top):
        super().__init__()
        self.objects, self.blocks = {}, {}
        self.costs, self.lock = collections.Counter(), threading.Lock()
        self.numbers = itertools.count(1)
        self.mount = Mount("abfs://bucket@account", {
            "azure.endpoint": self.url, "azure.auth": "none"})
        self.__enter__()

    def close(self):
        self.__exit__()

    def put(self, key, body, metadata=()):
        self.objects[key] = Blob(body, '"0x%X"' % next(self.numbers),
                                 dict(metadata))
        return 201, {"ETag": self.objects[key].etag, "Last-Modified": DATE}, ""

    def answer(self, request, path, query):
        size = int(request.headers["Content-Length"] or 0)
        body, key = request.rfile.read(size), path[len("/bucket/"):]
        if len(body) < size:
            return refusal(400, "InvalidInput")
        with self.lock:
            self.costs["LIST" if not key else "other" if "comp" in query
                       else request.command] += 1
            self.costs["bytes"] += size
            if not key:
                return self.listing(query)
            return self.blob(request.command, key, query, request.headers, body)

    def row(self, name, is_prefix):
        if is_prefix:
            return "<BlobPrefix><Name>%s</Name></BlobPrefix>" % escape(name)
        body, etag, metadata = self.objects[name]
        return (
            f"<Blob><Name>{escape(name)}</Name><Properties><Last-Modified>"
            f"{DATE}</Last-Modified><Etag>{etag[1:-1]}</Etag><Content-Length>"
            f"{len(body)}</Content-Length></Properties><Metadata>" + "".join(
                "<{0}>{1}</{0}>".format(k.removeprefix("x-ms-meta-"), escape(v))
                for k, v in metadata.items()) + "</Metadata></Blob>")

    def listing(self, query):
        page, marker = page_of(self.objects, query, query.get("marker", ""),
                               min(int(query["maxresults"]), 5000))
        self.costs["names"] += len(page)
        return 200, {}, (
            "<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker>"
            "</EnumerationResults>" % (
                "".join(itertools.starmap(self.row, page)), escape(marker)))

    def blob(self, method, key, query, head, body):
        old = self.objects.get(key)
        if not old and method != "PUT":
            return refusal(404, "BlobNotFound")
        if head["If-Match"] not in (None, old and old.etag):
            return refusal(412, "ConditionNotMet")
        if old and head["If-None-Match"]:
            return refusal(409, "BlobAlreadyExists")
        if method == "PUT":
            return self.write(key, query, head, body)
        if method == "DELETE":
            self.remove(key)
            return 202, {}, ""
        reply = range_of(old.body, head["Range"], {
            "ETag": old.etag, "Last-Modified": DATE, **old.metadata})
        self.costs["bytes"] += len(reply[2]) * (method == "GET")
        return reply

    def write(self, key, query, head, body):
        if "blockid" in query:
            self.blocks.setdefault(key, {})[query["blockid"]] = body
            return 201, {}, ""
        if source := head["x-ms-copy-source"]:
            found = self.objects.get(
                urllib.parse.unquote(source.partition("/bucket/")[2]))
            if not found:
                return refusal(404, "CannotVerifyCopySource")
            fields = self.put(key, found.body, found.metadata)[1]
            return 202, fields | {"x-ms-copy-status": "success"}, ""
        blocks = self.blocks.pop(key, {})
        if "comp" in query:
            ids = re.findall("<(?:Latest|Uncommitted)>(.*?)<", body.decode())
            if not blocks.keys() >= set(ids):
                return refusal(400, "InvalidBlockList")
            body = b"".join(map(blocks.get, ids))
        return self.put(key, body, (field for field in head.items()
                                    if field[0].startswith("x-ms-meta-")))


COUNTING = {"file": CountingDirectory, "gs": CountingGoogle,
            "az": CountingAzure}
