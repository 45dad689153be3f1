"""Servers that confirm a multipart upload, and show it late or never."""

import errno
import re

import pytest
from test_lone_writer import Job, count
from test_misjudged_conditions import driver_for, version_of

import rgw
import storages
from amazon_s3 import AmazonS3, S3Error
from fileio import MIB
from storages.s3 import Seaweed

LARGE = bytes(8 * MIB + 1)
REFUSED = -5012
CAUSE = "has confirmed the upload, but still shows"
SEAWEEDFS = {"Server": "SeaweedFS 30GB 4.18"}
VERSIONED = {"x-amz-version-id": "1"}


class LosingS3(AmazonS3):
    """Calls completed() after each completion, which by default undoes it."""

    def __init__(self):
        super().__init__()
        self.completion_headers = {}
        self.completed = self.restore

    def restore(self, key, old):
        self.change(key, old)

    def serve_complete(self, q):
        old = self.objects.get(q.key)
        reply = super().serve_complete(q)
        self.completed(q.key, old)
        return reply._replace(headers=self.completion_headers)

    def heads_after_completion(self):
        names = [q.operation for q in self.requests]
        return names[names.index("complete"):].count("head")


@pytest.fixture
def s3():
    with LosingS3() as server:
        yield server


@pytest.fixture
def driver(s3, workdir):
    return driver_for(s3.endpoint, workdir).but({"s3.attempts": "2"})


def run(program, workdir, env, script):
    return Job(program, workdir, env, "--ufs", "s3://bucket", "out").run(
        "large() { head -c %d /dev/zero; }\n%s" % (len(LARGE), script))


def overwrite(s3, driver, headers=VERSIONED):
    old = version_of(s3.put("f", b"old", headers))
    return driver.do("put", "f", file=driver.file_of(LARGE), **{"if": old})


def test_a_job_fails_and_names_the_cause(s3, program, workdir):
    s3.put("old", b"old")
    status, messages = run(program, workdir, s3.environment(),
                           "large >out/old; large >out/new")
    assert status == 125, messages
    assert f"{CAUSE} the old object" in messages
    assert f"{CAUSE} no object" in messages
    # A delete by another program would explain the first missing object.
    assert [count(s3, "complete", key) for key in ("old", "new")] == [1, 2]


def test_an_unconditional_upload_is_sent_only_twice(s3, driver, monkeypatch):
    monkeypatch.setenv("ACACHED_PARALLEL", "1")
    s3.put("f", b"old")
    put = driver.line("put", "f", file=driver.file_of(LARGE))
    rows = driver.run(put, put)
    assert [int(row[1]) for row in rows] == [-errno.EAGAIN, REFUSED]


def test_an_upload_may_show_late(s3, driver):
    def hide(key, old):
        new, stale = s3.objects[key], iter(range(3))
        s3.restore(key, old)
        s3.before = lambda q: next(stale, None) is None and s3.change(key, new)

    s3.completed = hide
    written = overwrite(s3, driver)
    assert (written.code, written.version) == (0, version_of(s3.objects["f"]))
    assert s3.heads_after_completion() == 4


@pytest.mark.parametrize("status, code", [(403, "AccessDenied"),
                                          (500, "InternalError")])
def test_an_error_after_the_old_version_is_no_success(s3, driver, status, code):
    def before(q):
        if count(s3, "complete") and s3.heads_after_completion():
            raise S3Error(status, code)

    s3.before = before
    assert overwrite(s3, driver).code in (-errno.EACCES, -errno.EIO)


@pytest.mark.parametrize("theirs", [b"theirs", None])
def test_a_later_writer_is_no_loss(s3, driver, theirs):
    s3.completed = lambda key, old: s3.change(
        key, theirs and s3.new_object(theirs))
    assert overwrite(s3, driver).code == 0
    assert s3.get("f") == theirs and s3.heads_after_completion() == 1


@pytest.mark.parametrize("headers, completion", [
    ({}, {}), ({}, SEAWEEDFS), (VERSIONED, VERSIONED | SEAWEEDFS),
    (VERSIONED, {"Server": "MinIO"})])
def test_a_healthy_upload_gets_no_other_request(s3, driver, headers,
                                                completion):
    s3.completed, s3.completion_headers = lambda key, old: None, completion
    assert overwrite(s3, driver, headers).code == 0
    assert s3.requests[-1].operation == "complete"


@pytest.mark.full
def test_seaweedfs_with_suspended_versioning(program, workdir):
    if Seaweed.missing():
        pytest.skip(Seaweed.absent)
    changes = {"old": "large >out/old", "log": "large >>out/log",
               "deleted": "large >out/deleted",
               "exclusive": "(set -C; large >out/exclusive)"}
    with storages.running(Seaweed) as server:
        client = server.client()

        def set_versioning(status):
            client.put_bucket_versioning(
                Bucket="bucket", VersioningConfiguration={"Status": status})

        client.create_bucket(Bucket="bucket")
        set_versioning("Enabled")
        for key in changes:
            client.put_object(Bucket="bucket", Key=key, Body=b"old")
        for key in "deleted", "exclusive":
            client.delete_object(Bucket="bucket", Key=key)
        set_versioning("Suspended")
        env = {"AWS_ENDPOINT_URL": server.endpoint,
               "AWS_ACCESS_KEY_ID": rgw.ACCESS_KEY,
               "AWS_SECRET_ACCESS_KEY": rgw.SECRET_KEY}
        status, messages = run(program, workdir, env, "\n".join(
            [*changes.values(), "large >out/new"]))
        assert status == 125, messages
        assert sorted(re.findall(r"s3://bucket/(\w+): the storage " + CAUSE,
                                 messages)) == sorted(changes), messages

        set_versioning("Enabled")
        status, messages = run(program, workdir, env, "true")
        assert status == 0, messages
        assert {key: client.get_object(Bucket="bucket", Key=key)["Body"].read()
                .removesuffix(LARGE) for key in [*changes, "new"]} == {
                    "old": b"", "log": b"old", "deleted": b"", "exclusive": b"",
                    "new": b""}, messages
