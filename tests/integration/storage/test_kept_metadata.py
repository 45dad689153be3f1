"""An edited or streamed object keeps its encryption key, type and metadata."""

import base64
import json
import os
import subprocess
import threading
from collections.abc import Iterator

import pytest
from test_gcs_mock import driver, server  # noqa: F401
from test_pushback import count, mount
from test_s3_checksums import driver_for, refuse
from test_s3_copies import tagging

import s3_gateway
from acached import wait_for
from amazon_s3 import AmazonS3, Reply, Request
from azure_fakes import DATE, Fake, refusal
from fileio import MIB, noise
from storages import Mount
from ufs_write import WriteDriver

SSE = "x-amz-server-side-encryption"
KEPT = {SSE: "aws:kms", SSE + "-aws-kms-key-id": "team",
        "content-type": "text/csv", "x-amz-meta-source": "clinic",
        "x-amz-meta-shard": "1", "x-amz-meta-git-hash": "abc",
        "x-amz-meta-modified-by": "me", "x-amz-meta-runtime": "9"}
OUTDATED = {"x-amz-meta-" + name: "1" for name in (
    "md5chksum", "sha256", "content-hash", "crc32c", "mtime", "s3cmd-attrs",
    "goog-reserved-file-mtime", "src_last_modified_millis")}
DATA = noise(9 * MIB, 1)


class EncryptingS3(AmazonS3):
    """Like SeaweedFS, it garbles an encrypted object that is copied in parts.
    """

    def serve_unknown(self, q: Request) -> Reply:
        return tagging(team="a")

    def serve_copy_part(self, q: Request) -> Reply:
        if SSE in self.source_of(q).headers:
            return Reply(body=b"<CopyPartResult><ETag>%s</ETag>"
                         b"</CopyPartResult>" % self.add_part(
                             q, bytes(5 * MIB)).encode())
        return super().serve_copy_part(q)


@pytest.fixture
def s3(monkeypatch) -> Iterator[AmazonS3]:
    monkeypatch.setattr("amazon_s3.KEPT_HEADERS", (
        "x-amz-meta-", "content-type", "x-amz-tagging", SSE))
    with EncryptingS3() as made:
        yield made


def headers(s3: AmazonS3, key: str) -> dict:
    return {name: value for name, value in s3.objects[key].headers.items()
            if name != "x-amz-meta-acached-tag"}


def edit(path, offset: int) -> None:
    with open(path, "r+b") as f:
        f.seek(offset)
        f.write(b"more")


# ---- edits ----

def test_an_edit_keeps_them_and_an_overwrite_does_not(cluster, s3) -> None:
    edits = {"appended": (b"old", 3), "patched": (b"old data", 0),
             "large": (DATA, len(DATA))}
    for key, (data, _) in {**edits, "replaced": (b"old", 0)}.items():
        s3.put(key, data, KEPT | OUTDATED)
    top = mount(cluster, s3)
    for _ in range(2):
        for key, (_, offset) in edits.items():
            edit(top / key, offset)
        (top / "replaced").write_text("new")
        cluster.fs("persist", "/d")
        for key, (data, offset) in edits.items():
            same = s3.get(key) == data[:offset] + b"more" + data[offset + 4:]
            assert same and headers(s3, key) == KEPT, key
    assert SSE not in headers(s3, "replaced")


@pytest.mark.parametrize("steps, name", [
    ("echo more >>f; mv f g", "g"), ("mv f g; echo more >>g", "g"),
    ("echo more >>f; mv f g; mv g h", "h"),
    ("echo more >>f; mv f g; echo more >>g", "g"),
    ("echo more >>f; mv f g; echo new >f", "g")])
def test_an_edit_keeps_them_across_renames(cluster, s3, steps, name) -> None:
    """The storage is slower than all the steps."""
    done = threading.Event()
    s3.put("f", b"old", KEPT)
    top = mount(cluster, s3)
    s3.before = lambda q: q.method in ("GET", "HEAD") or done.wait(60)
    subprocess.run(["sh", "-ec", steps], cwd=top, check=True)
    done.set()
    cluster.fs("persist", "/d")
    assert s3.get(name).startswith(b"oldmore") and headers(s3, name) == KEPT
    assert "f" not in s3.keys() or SSE not in headers(s3, "f")


def test_an_edit_keeps_them_under_a_conflict_name(cluster, s3) -> None:
    def before(q: Request) -> None:
        if q.operation == "put" and s3.get("f") == b"old":
            s3.put("f", b"theirs", KEPT)
    s3.put("f", b"old", KEPT)
    s3.before = before
    edit(mount(cluster, s3) / "f", 3)
    cluster.fs("persist", "/d", check=False)
    key, = wait_for("the conflict", lambda: s3.keys("f.conflict-"))
    assert s3.get(key) == b"oldmore" and headers(s3, key) == KEPT


def test_a_conditional_replacement_is_no_edit(cluster, s3) -> None:
    s3.put("f", b"old", KEPT)
    gateway = s3_gateway.Gateway(cluster)
    cluster.mount_s3("/other", s3.name, s3.endpoint, "--writable")
    etag = gateway.s3.head_object(Bucket="other", Key="f")["ETag"]
    gateway.s3.meta.events.register(
        "before-sign.s3.PutObject",
        lambda request, **_: request.headers.add_header("If-Match", etag))
    gateway.s3.put_object(Bucket="other", Key="f", Body=b"new")
    cluster.fs("persist", "/other")
    assert s3.get("f") == b"new" and SSE not in headers(s3, "f")


def put_edit(s3, workdir, **options: str):
    made = driver_for(s3.endpoint, workdir).but(options)
    return made.do("put", "f", file=made.file_of(b"new"), edits="f")


@pytest.mark.parametrize("status, code, is_stored", [
    (403, "AccessDenied", True), (404, "NoSuchKey", True),
    (500, "InternalError", False)])
def test_only_an_outage_of_head_delays_an_edit(s3, workdir, status, code,
                                               is_stored) -> None:
    s3.put("f", b"old", KEPT)
    s3.before = refuse(lambda q: q.operation == "head", status, code)
    assert (not put_edit(s3, workdir).code) == is_stored
    assert s3.get("f") == (b"new" if is_stored else b"old")


@pytest.mark.parametrize("counted, is_allowed", [(1, True), (1, False),
                                                 (0, True)])
def test_an_edit_keeps_counted_tags(s3, workdir, counted, is_allowed) -> None:
    def before(q: Request) -> Reply | None:
        reads.append("tagging" in q.query)
        return None if is_allowed else deny(q)

    reads = []
    deny = refuse(lambda q: "x-amz-tagging" in q.headers, 403, "AccessDenied")
    s3.put("f", b"old", KEPT | {"x-amz-tagging-count": str(counted)})
    s3.before = before
    assert not put_edit(s3, workdir).code
    assert s3.get("f") == b"new" and sum(reads) == counted
    assert headers(s3, "f") == KEPT | (
        {"x-amz-tagging": "team=a"} if counted and is_allowed else {})
    assert bool(count(s3, "begin")) != is_allowed


def test_a_rejected_condition_costs_no_tags(s3, workdir) -> None:
    old = s3.put("f", b"old", {"x-amz-tagging-count": "1"})
    s3.before = refuse(Request.is_conditional, 501, "NotImplemented")
    driver_for(s3.endpoint, workdir).put(
        "f", b"new", edits="f", **{"if": old.etag.strip('"')})
    assert s3.get("f") == b"new" and not s3.uploads
    assert headers(s3, "f")["x-amz-tagging"] == "team=a"


def test_the_key_outranks_excess_metadata(s3, workdir) -> None:
    s3.put("f", b"old", {"x-amz-meta-%d" % i: "x" for i in range(60)} | KEPT)
    assert not put_edit(s3, workdir).code
    assert headers(s3, "f")[SSE + "-aws-kms-key-id"] == "team"


def test_encryption_without_a_key_is_restated(s3, workdir) -> None:
    s3.put("f", b"old", {SSE: "AES256"})
    assert not put_edit(s3, workdir).code
    assert headers(s3, "f")[SSE] == "AES256"


GOOGLE_KEY = "projects/p/locations/l/keyRings/r/cryptoKeys/k"


@pytest.mark.parametrize("size, value, kind", [
    (3, "clinic", "resumable"), (len(DATA), "clinic", "begin"),
    (len(DATA), "two\r\nlines", "resumable")])
def test_google(server, driver, size, value, kind) -> None:  # noqa: F811
    def describe(r):
        return 200, {}, json.dumps(server.item("f") | {
            "kmsKeyName": GOOGLE_KEY + "/cryptoKeyVersions/3",
            "md5Hash": "old", "contentType": "text/csv"}).encode()

    seen = []
    server.put("f", b"old", {"source": value, "md5": "1", "acached-tag": "1"})
    server.hooks["describe"] = describe
    server.hooks[kind] = lambda r: seen.append(r) or server.serve(r)
    driver.put("f", DATA[:size], edits="f")
    assert server.objects["f"].metadata == {"source": value,
                                            "acached-tag": "%016x" % 7}
    r, = seen
    assert (GOOGLE_KEY, "text/csv") == (
        (r.headers["x-goog-encryption-kms-key-name"], r.headers["Content-Type"])
        if kind == "begin" else
        (r.query["kmsKeyName"], json.loads(r.body)["contentType"]))
    if kind == "resumable":  # describe() has ignored `fields`.
        assert sorted(json.loads(r.body)) == ["contentType", "metadata"]


class Container(Fake):
    """It has one blob, and records the headers of writes."""

    def __init__(self) -> None:
        super().__init__()
        self.writes = []

    def answer(self, request, path, query):
        fields = {"ETag": '"0x1"', "Last-Modified": DATE}
        if request.command == "HEAD":
            return 200, fields | {
                "x-ms-encryption-scope": "team", "Content-Type": "text/csv",
                "x-ms-meta-source": "clinic", "x-ms-meta-mtime": "1"}, b"old"
        request.rfile.read(int(request.headers["Content-Length"]))
        self.writes.append(request.headers)
        if request.headers["x-ms-encryption-scope"] != "team":
            return refusal(409, "BlobUsesCustomerSpecifiedEncryption")
        return 201, fields, b""


@pytest.mark.parametrize("size", [3, len(DATA)])
def test_azure(workdir, size) -> None:
    with Container() as azure:
        WriteDriver(Mount("abfs://c@account.dfs.core.windows.net", {
            "azure.endpoint": azure.url,
            "azure.key": base64.b64encode(b"test-only").decode()}),
            workdir).put("f", DATA[:size], edits="f")
    assert [azure.writes[-1][name] for name in (
        "x-ms-blob-content-type", "x-ms-meta-source", "x-ms-meta-mtime")] == [
            "text/csv", "clinic", None]


# ---- renames that the server cannot make ----

def test_an_unknown_server_copies_no_encrypted_parts(cluster, s3) -> None:
    """Six files exceed the streams of one worker."""
    old = ["file", *("dir/%d" % i for i in range(6))]
    for key in old:
        s3.put(key, DATA, KEPT | OUTDATED)
    s3.put("dir/plain", DATA)
    top = mount(cluster, s3, "s3.copy-cutoff=5M")
    for name in "file", "dir":
        (top / name).rename(top / ("new-" + name))
    os.link(top / "new-file", top / "link")
    cluster.fs("persist", "/d")
    new = ["link", *("new-" + key for key in old)]
    assert s3.keys() == sorted([*new, "new-dir/plain"])
    assert all(s3.get(key) == DATA for key in s3.keys())
    for key in new[1:]:
        assert headers(s3, key) == KEPT | OUTDATED | {
            "x-amz-tagging": "team=a"}
    assert count(s3, "copy_part") == 2 and not s3.uploads


def test_a_stream_is_stored_even_without_its_tags(cluster, s3) -> None:
    s3.put("a", DATA, KEPT)
    s3.before = refuse(lambda q: "x-amz-tagging" in q.headers, 403,
                       "AccessDenied")
    top = mount(cluster, s3, "s3.copy-cutoff=5M")
    (top / "a").rename(top / "b")
    cluster.fs("persist", "/d")
    assert s3.keys() == ["b"] and headers(s3, "b") == KEPT


def test_a_server_that_refuses_its_own_etag(cluster, s3) -> None:
    s3.put("a", b"data", KEPT)
    s3.before = refuse(lambda q: q.operation == "copy", 412,
                       "PreconditionFailed")
    top = mount(cluster, s3)
    (top / "a").rename(top / "b")
    cluster.fs("persist", "/d")
    assert s3.keys() == ["b"] and s3.get("b") == b"data"
    assert headers(s3, "b").items() >= KEPT.items()


def test_an_unknown_server_may_keep_empty_directories(cluster, s3) -> None:
    """SeaweedFS removes one only for a DELETE of its marker."""
    s3.put("tmp/f", b"data")
    top = mount(cluster, s3)
    (top / "tmp").rename(top / "final")
    cluster.fs("persist", "/d")
    assert ("delete", "tmp/") in [(q.operation, q.key) for q in s3.requests]
