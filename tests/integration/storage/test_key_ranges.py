"""Listings in parallel ranges equal the serial ones, with ListObjectVersions
and on Google Cloud Storage.  The mocks have short pages.  MinIO is listed
serially."""

import bisect
import contextlib
import hashlib
import json
import os
import urllib.parse

import pytest

import s3proxy
import storages
from amazon_s3 import AmazonS3, Reply, document, iso_time, xml
from storages.s3 import Minio
from ufs_read import S3Driver

PAGE = 50
MINIO_KEYS = 12500
KEYS = {
    "numbers": lambda i: "%06d" % i,
    "hashes": lambda i: hashlib.sha1(b"%d" % i).hexdigest(),
    "odd": lambda i: "ü +&%%41%s%03d" % (chr(0x4e00 + i // 300), i % 300),
    "tree": lambda i: "%04d%s%d" % (i // 3, "/" if i % 3 else ".", i),
}


class Versioned(AmazonS3):
    """Some keys are deleted, and some have more versions than fit a page."""

    def __init__(self, keys, ignores_start):
        super().__init__()
        self.ignores_start, self.starts = ignores_start, 0
        self.rows = [  # key, version, whether it is the newest, or a marker
            ("top/" + key, str(1000 - age), not age, not age and i % 11 == 5)
            for i, key in enumerate(sorted(keys))
            for age in range(2 * PAGE if i % 400 == 399 else 1 + i % 2)]

    def serve(self, q):
        if q.bucket == "storage":
            return Reply(body=json.dumps(self.google(q.query)).encode())
        if "versioning" in q.query:
            return document("VersioningConfiguration", Status="Enabled")
        return self.amazon(q.query)

    def start(self, key):
        self.starts += bool(key)
        return "" if self.ignores_start else key

    def amazon(self, query):
        key = query.get("key-marker", "")
        if "version-id-marker" in query:
            at = 1 + [r[:2] for r in self.rows].index(
                (key, query["version-id-marker"]))
        else:
            at = bisect.bisect([r[0] for r in self.rows], self.start(key))
        page, more = self.rows[at:at + PAGE], {"IsTruncated": "false"}
        if at + PAGE < len(self.rows):
            more = {"IsTruncated": "true", "NextVersionIdMarker": page[-1][1],
                    "NextKeyMarker": urllib.parse.quote(page[-1][0])}
        return document("ListVersionsResult", *(
            xml("DeleteMarker" if marker else "Version",
                Key=urllib.parse.quote(key), VersionId=version,
                IsLatest=str(newest).lower(), LastModified=iso_time(1),
                **({} if marker else {"ETag": '"e%s"' % version, "Size": 1}))
            for key, version, newest, marker in page),
            EncodingType="url", **more)

    def google(self, query):
        if "maxResults" not in query:
            return {"kind": "storage#bucket", "versioning": {"enabled": True}}
        start = self.start(query.get("startOffset", ""))
        after = tuple(json.loads(query.get("pageToken", "[]")))
        entries = {
            (key[:key.rindex("/") + 1], "", True)
            if "delimiter" in query and key.count("/") > 1
            else (key, version, newest)
            for key, version, newest, marker in self.rows
            if key >= start and not marker and (newest or "versions" in query)}
        rest = sorted(e for e in entries if e > after)
        page = {"kind": "storage#objects",
                "prefixes": [e[0] for e in rest[:PAGE] if not e[1]],
                "items": [{"name": key, "generation": version, "size": "1",
                           **({} if newest else {"timeDeleted": iso_time(1)})}
                          for key, version, newest in rest[:PAGE] if version]}
        if rest[PAGE:]:
            page["nextPageToken"] = json.dumps(rest[PAGE - 1])
        return page


@pytest.mark.parametrize("keys, ignores_start", [
    *((name, False) for name in KEYS), ("numbers", True)])
@pytest.mark.parametrize("scheme, kind", [
    ("s3", "pinned"), ("s3", "readable"),
    ("gs", ""), ("gs", "pinned"), ("gcs", "readable")])
def test_ranges_equal_the_serial_listing(workdir, scheme, kind, keys,
                                         ignores_start):
    def listing():
        a = driver.run(("list\t\t0\t" + kind).rstrip())
        assert a.results[0] == 0, a.rest
        return sorted((e.name, e.type, e.version) for e in a.entries[0])

    with Versioned(map(KEYS[keys], range(2000)), ignores_start) as server:
        driver = S3Driver(None, workdir, uri=scheme + "://bucket/top",
                          endpoint=server.endpoint)
        if scheme != "s3":
            driver.options = ["gs.endpoint=" + server.endpoint,
                              "gs.anonymous=true"]
        serial, requests = listing(), len(server.requests)
        assert len(serial) > 1000 and not server.starts
        driver.env["ACACHED_AHEAD"] = "1"
        assert listing() == serial
        assert server.starts
        assert len(server.requests) - requests <= 1.3 * requests


@pytest.fixture(scope="module")
def minio():
    """A small object is one file, so hard links stand in for slow uploads."""
    if Minio.missing():
        pytest.skip(Minio.absent)
    with storages.running(Minio) as server:
        s3, top = server.client(), server.dir + "/data/many/d/"
        s3.create_bucket(Bucket="many")
        s3.put_bucket_versioning(Bucket="many",
                                 VersioningConfiguration={"Status": "Enabled"})
        s3.put_object(Bucket="many", Key="d/first", Body=b"x")
        for i in range(MINIO_KEYS - 1):
            os.mkdir(top + "%06d" % i)
            os.link(top + "first/xl.meta", top + "%06d/xl.meta" % i)
        yield server


@pytest.mark.full
@pytest.mark.parametrize("kind, version", [("", 1), ("", 2), ("pinned", 2)])
def test_minio_is_listed_serially(workdir, minio, kind, version):
    with contextlib.closing(s3proxy.S3Proxy(minio.endpoint)) as proxy:
        driver = S3Driver(None, workdir, uri="s3://many/d",
                          endpoint=proxy.endpoint, env={"ACACHED_AHEAD": "1"})
        driver.options.append("s3.list-version=%d" % version)
        a = driver.run(("list\t\t0\t" + kind).rstrip())
        assert a.results[0] == 0 and len(a.entries[0]) == MINIO_KEYS, a.rest
        pages = [e[1] for e in proxy.log() if "max-keys" in e[1]]
    assert len(pages) == MINIO_KEYS // 1000 + 1
    assert all("continuation-token" in p or "minio_cache" in p
               for p in pages[1:])
