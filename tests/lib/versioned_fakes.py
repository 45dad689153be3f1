"""Fakes of a versioned Google bucket and a versioned Azure container, written
from the API references.  The emulators keep no old versions."""

import collections
import json
import re

from azure_fakes import Fake, blob_row, etag, listing, refusal
from storages import Mount

Version = collections.namedtuple("Version", "key number body")
PAGE = 2


class Versioned(Fake):
    def __init__(self):
        super().__init__()
        self.versions, self.current = [], {}
        self.port = self.server_port

    def put(self, key, body):
        number = self.versions[-1].number + 1 if self.versions else 1
        self.current[key] = Version(key, number, body)
        self.versions.append(self.current[key])

    def remove(self, key):
        del self.current[key]

    def expire(self, key):
        self.versions = [v for v in self.versions
                         if v.key != key or self.is_current(v)]

    def is_current(self, v):
        return self.current.get(v.key) == v

    def select(self, query, old):
        return sorted(v for v in self.versions if (old or self.is_current(v))
                      and v.key.startswith(query.get("prefix", "")))

    def find(self, key, wanted):
        return next((v for v in self.versions if v.key == key and (
            self.id_of(v) == wanted if wanted else self.is_current(v))), None)

    @staticmethod
    def send(request, fields, body):
        if "Range" not in request.headers:
            return 200, fields, body
        first, last = map(int, re.findall(r"\d+", request.headers["Range"]))
        return 206, {**fields, "Content-Range": "bytes %d-%d/%d" % (
            first, last, len(body))}, body[first:last + 1]


class VersionedGcs(Versioned):
    bucket = 200, {"kind": "storage#bucket", "versioning": {"enabled": True}}

    @staticmethod
    def id_of(v):
        return str(v.number)

    def mount(self, directory, port):
        return Mount("gs://storage/" + directory, {
            "gs.endpoint": "http://127.0.0.1:%d" % port,
            "gs.anonymous": "true"})

    def item(self, v, query):
        item = {"name": v.key, "size": str(len(v.body)),
                "generation": self.id_of(v)}
        if not self.is_current(v) and "timeDeleted" in query["fields"]:
            item["timeDeleted"] = "2020-09-01T10:00:00Z"
        return item

    def answer(self, request, path, query):
        path = path.removeprefix("/storage/v1/b/storage")
        if not path:
            return self.bucket[0], {}, json.dumps(self.bucket[1])
        if path == "/o":
            first = int(query.get("pageToken", 0))
            rest = self.select(query, query.get("versions") == "true")[first:]
            return 200, {}, json.dumps({
                "kind": "storage#objects",
                "items": [self.item(v, query) for v in rest[:PAGE]],
                "nextPageToken": str(first + PAGE) if rest[PAGE:] else None})
        v = self.find(path.removeprefix("/o/"), query.get("generation"))
        if not v:
            return 404, {}, "No such object"
        if "alt" not in query:
            return 200, {}, json.dumps(self.item(v, query))
        return self.send(request, {"x-goog-generation": v.number}, v.body)


class VersionedAzure(Versioned):
    @staticmethod
    def id_of(v):
        return "2020-09-01T10:00:00.%07dZ" % v.number

    def mount(self, directory, port):
        return Mount("wasb://storage@lake.blob.localhost/" + directory, {
            "azure.endpoint": "http://127.0.0.1:%d" % port,
            "azure.sas": "sig=s"})

    def row(self, v):
        return blob_row(v.key, v.body).replace(
            "</Name>", "</Name><VersionId>%s</VersionId>" % self.id_of(v) +
            "<IsCurrentVersion>true</IsCurrentVersion>" * self.is_current(v))

    def answer(self, request, path, query):
        if query.get("sig") != "s":
            return refusal(403, "AuthenticationFailed")
        if query.get("comp") == "list":
            old = "versions" in query["include"].split(",")
            return listing(query, self.select(query, old), self.row, PAGE)
        v = self.find(path.removeprefix("/storage/"), query.get("versionid"))
        if not v:
            return refusal(404, "BlobNotFound")
        return self.send(request, {"ETag": '"%s"' % etag(v.body)}, v.body)
