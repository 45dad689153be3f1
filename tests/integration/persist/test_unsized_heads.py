"""Cloudflare's reply to a HEAD of text has no length, since a GET would be
compressed."""

import errno

import pytest
from test_lone_writer import Job, count
from test_misjudged_conditions import CONFLICT, driver_for, version_of

from amazon_s3 import AmazonS3, S3Error
from fileio import MIB
from ufs_read import ERR_CHANGED, S3Driver

TEXT = b"some text\n"


class CompressingS3(AmazonS3):
    is_weak = True

    def serve_head(self, q):
        reply = self.serve_get(q)
        return reply._replace(sized=False, headers=reply.headers | {
            "Content-Encoding": "gzip",
            "ETag": "W/" * self.is_weak + reply.headers["ETag"]})


@pytest.fixture(params=["strong", "weak"])
def s3(request):
    with CompressingS3() as server:
        server.is_weak = request.param == "weak"
        yield server


@pytest.fixture
def driver(s3, workdir):
    return driver_for(s3.endpoint, workdir).but({"s3.dialect": "r2",
                                                 "s3.attempts": "2"})


def deny(s3, *operations):
    def before(q):
        if q.operation in operations:
            raise S3Error(403, "AccessDenied")
    s3.before = before


@pytest.mark.parametrize("body, denied", [
    (TEXT, "list"), (TEXT, "get"), (b"", None)])
def test_a_lookup_gets_the_size(s3, driver, body, denied):
    version = version_of(s3.put("f", body))
    deny(s3, denied)
    found = driver.stat("f")
    assert (found.size, found.version) == (len(body), version)


def test_an_unknown_size_is_not_zero(s3, driver):
    s3.put("f", TEXT)
    deny(s3, "get", "list")
    assert driver.stat("f") == -errno.EIO
    assert driver.do("remove", "f", mode="40755").code == -errno.EIO
    assert s3.get("f") == TEXT


def test_the_size_belongs_to_the_version(s3, driver):
    def before(q):
        if q.operation == "get" and s3.get("f") == TEXT:
            s3.put("f", b"new")

    s3.put("f", TEXT)
    s3.before = before
    found = driver.stat("f")
    assert (found.size, found.version) == (3, version_of(s3.objects["f"]))


def test_reads_at_the_end_of_an_object(s3, workdir):
    driver = S3Driver(None, workdir, uri="r2://bucket", endpoint=s3.endpoint)
    empty, text = (version_of(s3.put(*o)) for o in (("e", b""), ("f", TEXT)))
    for key, version, offset, length in [
            ("e", empty, 0, 0), ("e", empty, 0, 5), ("f", text, len(TEXT), 5)]:
        assert driver.read(key, version, offset, length)[:2] == (0, b"")
    assert driver.read("f", empty, 0, 0)[0] == ERR_CHANGED

    def refuse_ranges(q):
        if q.operation == "get":
            raise S3Error(416, "InvalidRange")
    s3.before = refuse_ranges
    assert driver.read("f", text, 2, 5)[0] == -errno.EIO


def test_a_condition_needs_only_the_version(s3, driver):
    old = version_of(s3.put("f", TEXT))
    new = driver.put("f", b"new", tag=1, **{"if": old}).version
    assert count(s3, "get") == s3.is_weak
    assert driver.put("f", b"new", tag=1, **{"if": old}).version == new
    assert driver.do("put", "f", file=driver.source, tag=2,
                     **{"if": old}).code == CONFLICT
    assert count(s3, "put") == 1


def test_an_upload_in_parts_is_verified(s3, driver):
    written = driver.put("f", bytes(8 * MIB + 1))
    assert written.version == version_of(s3.objects["f"])


@pytest.mark.parametrize("kept", [{}, {"Content-Encoding": "gzip"}])
def test_only_the_stored_encoding_is_restated(s3, driver, kept):
    version = version_of(s3.put("f", TEXT, kept))
    driver.must("copy", "f", to="g", version=version, tagged=1)
    driver.put("f", TEXT * 2, edits="f")
    assert [q.headers["Content-Encoding"] for q in s3.requests
            if q.operation in ("copy", "put")] == [
                kept.get("Content-Encoding")] * 2


def test_only_an_empty_object_is_a_directory_marker(s3, driver):
    s3.put("marker", b"")
    s3.put("file", TEXT)
    driver.must("remove", "marker", "file", mode="40755")
    assert s3.keys() == ["file"]


def test_a_job_stores_each_change(s3, program, workdir):
    for key in "old", "log", "moved", "gone", "d/f":
        s3.put(key, TEXT)
    s3.put("empty", b"")
    job = Job(program, workdir, s3.environment(), "--ufs", "r2://bucket", "out",
              "--option", "s3.endpoint=" + s3.endpoint)
    status, messages = job.run(
        "cd out; cat empty; echo new >old; echo new >>log; mv moved there\n"
        "mv empty void; mv d e; rm gone")
    assert status == 0, messages
    assert {key: s3.get(key) for key in s3.keys() if key[-1] != "/"} == {
        "old": b"new\n", "log": TEXT + b"new\n", "there": TEXT, "void": b"",
        "e/f": TEXT}
