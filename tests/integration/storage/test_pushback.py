"""Throttling, redirects, huge directories and limits on reads."""

import concurrent.futures
import errno
import itertools
import json
import os
import pathlib
import re
import subprocess
import threading
import time

import pytest

import acached
from amazon_s3 import AmazonS3, Reply, S3Error
from ufs_read import ERR_CHANGED, S3Driver

LARGE = os.urandom(9 << 20)


@pytest.fixture
def s3():
    with AmazonS3() as server:
        yield server


@pytest.fixture
def cdn():
    with AmazonS3() as server:
        yield server


def mount(cluster, s3, *options, path="", writable=True):
    """The root of a writable mount is listed in the background."""
    cluster.start("-o", "writable")
    cluster.mount_s3("/d", s3.name, s3.endpoint + path,
                     *["--writable"] * writable,
                     *(w for o in options for w in ("--option", o)))
    return pathlib.Path(cluster.at("d"))


def fill(s3, n):
    names = ["%06d" % i for i in range(n)]
    for name in names:
        s3.put(name, name.encode())
    return names


def read_all(top, names):
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        assert list(pool.map(lambda n: (top / n).read_text(), names)) == names


def count(s3, operation):
    return sum(q.operation == operation for q in s3.requests)


# ---- throttling ----

def throttle(s3, rate):
    lock, due = threading.Lock(), 0

    def before(q):
        nonlocal due
        if q.operation != "get":
            return
        with lock:
            if time.monotonic() < due:
                raise S3Error(503, "SlowDown")
            due = max(due, time.monotonic() - 0.5) + 1 / rate
    s3.before = before


@pytest.mark.parametrize("operation, status", [
    ("get", 503), ("get", 400), ("list", 429), ("put", 503)])
def test_throttling_uses_no_attempt_while_others_are_served(
        cluster, s3, operation, status):
    others = iter(fill(s3, 20))
    s3.put("slow/file", b"bytes")
    top = mount(cluster, s3, "s3.attempts=2", "acached.preload=false")
    refusals = itertools.count()

    def before(q):
        if (q.operation == operation and is_slow(q) and
                next(refusals) < 4):
            name = next(others)
            if operation == "list":
                cluster.fs("ls", "-f", "/d")
            else:
                assert cluster.fs("cat", "/d/" + name).stdout == name
            raise S3Error(status, "SlowDown")

    def is_slow(q):
        return (q.key or q.query.get("prefix", "")).startswith("slow/")

    s3.before = before
    assert "file" in cluster.fs("ls", "-f", "/d/slow").stdout
    assert cluster.fs("cat", "/d/slow/file").stdout == "bytes"
    (top / "slow/new").write_text("new")
    cluster.fs("persist", "/d")
    assert s3.get("slow/new") == b"new"
    assert next(refusals) > 4
    assert "attempts)" not in cluster.log_text()


@pytest.mark.full
def test_health_reports_throttling_and_its_end(cluster, s3):
    names = fill(s3, 100)
    top = mount(cluster, s3)
    throttle(s3, 10)
    read_all(top, names)
    reason, = cluster.report()["health"]["reasons"]
    assert reason["fault"] == "storage_throttled"
    assert re.search(r"storage of /d for \d+ s", reason["text"])
    acached.wait_for("health",
                     lambda: not cluster.report()["health"]["reasons"], 60, 1)


@pytest.mark.full
def test_the_summary_of_a_job_reports_throttling(cluster, s3):
    names = fill(s3, 50)
    throttle(s3, 10)
    at = cluster.dir + "/data"
    job = cluster.run("run", "--cache-dir", cluster.dir + "/cache", "--ufs",
                      "s3://bucket", *acached.s3_options(s3.endpoint), at,
                      "--", "cat", *(at + "/" + name for name in names))
    assert job.stdout == "".join(names)
    assert re.search(r"the storage throttled requests for [\d.]+ s", job.stderr)
    assert "mostly for the storage, which was throttling" in job.stderr


# ---- limits ----

def test_a_limit_on_reads_can_be_set_and_lifted(cluster, s3):
    names = fill(s3, 600)
    top = mount(cluster, s3, "acached.preload=false",
                "acached.reads-per-second=1000")
    read_all(top, names[:100])
    cluster.wait_idle()
    cluster.fs("updateMount", "--option", "acached.reads-per-second=1", "/d")
    cluster.mount_s3("/other", s3.name, s3.endpoint)
    cluster.fs("cat", "/other/" + names[0])  # The worker gets all mounts anew.
    began, before = time.monotonic(), count(s3, "get")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        cold = pool.submit(read_all, top, names[100:])
        acached.wait_for("reads", lambda: count(s3, "get") >= before + 3)
        assert cluster.fs("cat", "/d/" + names[0]).stdout == names[0]
        reads, seconds = count(s3, "get") - before, time.monotonic() - began
        cluster.fs("updateMount", "--option",
                   "acached.reads-per-second=unlimited", "/d")
        cold.result(120)
    assert reads <= seconds + 1


@pytest.mark.full
def test_a_directory_is_read_within_its_bandwidth(cluster, workdir):
    source = pathlib.Path(workdir, "source")
    source.mkdir()
    (source / "large").write_bytes(LARGE)
    cluster.start()
    for wrong in "0", "10%", "fast", "1K":
        assert "expected unlimited" in cluster.fs(
            "mount", "--option", "acached.read-bandwidth=" + wrong, "/d",
            source.as_uri(), check=False).stderr
    cluster.fs("mount", "--option", "acached.read-bandwidth=2M", "/d",
               source.as_uri())
    began = time.monotonic()
    assert pathlib.Path(cluster.at("d/large")).read_bytes() == LARGE
    assert time.monotonic() - began > 3


# ---- listing ----

def create_snapshot(cluster):
    return ["fs", "snapshot", "create", "--state", cluster.state, "/d",
            "/d/manifest"]


def count_ranges(s3):
    return sum(q.operation == "list" and "start-after" in q.query
               for q in s3.requests)


def await_root_listing(s3, names):
    """Lets the background listing ask for its last page, and forgets it."""
    token = names[-1001].encode().hex()
    acached.wait_for("the root's last page", lambda: any(
        q.query.get("continuation-token") == token for q in list(s3.requests)))
    s3.requests.clear()


def test_a_huge_directory_is_listed_in_ranges(cluster, s3):
    names = fill(s3, 25000)
    top = mount(cluster, s3, "acached.links-and-dirs=true")
    await_root_listing(s3, names)
    assert os.listdir(top) == names
    assert count_ranges(s3) and count(s3, "list") <= 1 + 25 * 1.3
    s3.requests.clear()
    created = cluster.run(*create_snapshot(cluster), "--json")
    assert json.loads(created.stdout)["files"] == len(names)
    assert count_ranges(s3)


def hold_page(s3, number):
    """Holds that page of the first range.  Returns the event that ends this."""
    go, last = threading.Event(), "%06d" % (number * 1000 - 1)

    def before(q):
        if q.query.get("continuation-token") == last.encode().hex():
            go.wait(120)
    s3.before = before
    return go


def test_a_page_that_was_fetched_ahead_undoes_no_newer_lookup(cluster, s3):
    names = fill(s3, 20000)
    top = mount(cluster, s3, "s3.timeout=120", writable=False)
    go = hold_page(s3, 7)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        listing = pool.submit(cluster.fs, "loadMetadata", "/d")
        acached.wait_for("later pages", lambda: count(s3, "list") >= 16)
        s3.put(names[14500], b"longer than before")
        s3.delete(names[14600])
        assert (top / names[14500]).stat().st_size == 18
        assert not (top / names[14600]).exists()
        go.set()
        listing.result()
    assert (top / names[14500]).stat().st_size == 18
    assert set(names) - set(os.listdir(top)) == {names[14600]}


@pytest.mark.full
def test_a_master_stops_with_an_abandoned_listing(cluster, s3):
    names = fill(s3, 20000)
    mount(cluster, s3, "s3.timeout=120")
    await_root_listing(s3, names)
    go, ranges = hold_page(s3, 7), []
    hold, end = s3.before, threading.Event()

    def before(q):
        hold(q)
        if "start-after" in q.query:
            ranges.append(q)
            end.wait(120)
    s3.before = before
    with subprocess.Popen([cluster.program, *create_snapshot(cluster)],
                          env=cluster.env()) as create:
        acached.wait_for("a range", lambda: ranges)
        create.kill()
    go.set()
    acached.wait_for("the first range", lambda: count(s3, "list") >= 12)
    cluster.stop()
    end.set()
    assert "Assertion" not in cluster.log_text()


# ---- redirects ----

def redirect(s3, cdn):
    cdn.objects.update(s3.objects)
    s3.serve_get = lambda q: Reply(302, b"", {
        "Location": "%s/bucket/%s?Signature=hidden" % (cdn.endpoint, q.key)})


def test_downloads_follow_a_redirect_without_credentials(cluster, s3, cdn):
    s3.put("large", LARGE)
    s3.put("small", b"small")
    redirect(s3, cdn)
    statuses = [403, 404]

    def expire(q):
        if statuses:
            raise S3Error(statuses.pop(), "NoSuchKey")
    cdn.before = expire
    top = mount(cluster, s3, "aws.sessionToken=token")
    assert (top / "small").read_bytes() == b"small"
    assert (top / "large").read_bytes() == LARGE
    assert {name.lower() for q in cdn.requests for name in q.headers} <= {
        "host", "accept", "user-agent", "range", "if-match"}
    assert "Signature" not in cluster.log_text()


def test_a_redirect_never_gives_another_version(cluster, s3, cdn):
    s3.put("file", b"new")
    redirect(s3, cdn)
    cdn.objects["file"] = s3.new_object(b"old")
    cdn.before = lambda q: q.headers.__delitem__("If-Match")
    top = mount(cluster, s3)
    with pytest.raises(OSError) as failure:
        (top / "file").read_bytes()
    assert failure.value.errno == errno.ESTALE


def test_a_redirected_head_never_describes_the_object(s3, cdn, workdir):
    new = s3.put("file", b"new")
    for key in "empty", "marker", "marker/f", "dir/f", "gone.txt":
        s3.put(key, b"")
    redirect(s3, cdn)
    s3.serve_head = s3.serve_get
    cdn.objects["file"] = cdn.objects["gone"] = s3.new_object(b"older")
    driver = S3Driver(None, workdir, uri="s3://bucket", endpoint=s3.endpoint)
    found = driver.stat("file")
    assert (found.size, found.version) == (3, new.etag.strip('"'))
    assert driver.run("stat\tgone").results[0] == -errno.ENOENT
    assert driver.stat("empty").type == found.type
    assert driver.stat("marker").type == driver.stat("dir").type != found.type
    cdn.before = lambda q: q.headers.__delitem__("If-Match")
    for offset in 0, 100:  # A HEAD confirms the end of the object.
        assert driver.read("file", found.version, offset, 3)[0] == ERR_CHANGED


def test_an_endpoint_may_have_a_path(cluster, s3):
    def strip_path(q):
        assert q.bucket == "team"
        q.bucket, _, q.key = q.key.partition("/")
        q.operation = q.operations()[q.method]
    s3.before = strip_path
    names = fill(s3, 3)
    top = mount(cluster, s3, path="/team/")
    read_all(top, names)
    (top / "new").write_text("new")
    cluster.fs("persist", "/d")
    assert s3.get("new") == b"new"
