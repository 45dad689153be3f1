"""Large objects are copied in parallel parts, where that loses nothing."""

import contextlib
import errno
import itertools
import os
import threading
from collections.abc import Iterator

import pytest
from test_pushback import count, mount
from test_s3_checksums import driver_for, refuse

import storages
from acached import wait_for
from amazon_s3 import AmazonS3, Reply, Request, S3Error, document, xml
from fileio import MIB, noise
from storages.s3 import Minio
from ufs_read import ERR_CHANGED
from ufs_write import ATTRS, WriteDriver, Written

DATA = noise(MIB + 1, 1) * 64  # three parts
KEPT = {"content-type": "a/b", "cache-control": "no-cache", "x-amz-meta-a": "b",
        "x-amz-storage-class": "STANDARD_IA",
        "x-amz-server-side-encryption": "aws:kms",
        "x-amz-server-side-encryption-aws-kms-key-id": "arn:key"}
MINIO = {"x-amz-id-2": "5a" * 32}


def tagging(**tags: str) -> Reply:
    return document("Tagging", xml("TagSet", *(
        xml("Tag", Key=key, Value=value) for key, value in tags.items())))


@pytest.fixture
def s3() -> Iterator[AmazonS3]:
    """`tags` is its reply to GetObjectTagging."""
    with AmazonS3() as server:
        server.tags = tagging()
        server.serve_unknown = lambda q: server.tags
        server.put("a", DATA, KEPT | MINIO)
        yield server


@pytest.fixture
def driver(s3, workdir) -> WriteDriver:
    return driver_for(s3.endpoint, workdir).but({"s3.parallel-copy": "true"})


def source(s3: AmazonS3) -> dict:
    return {"version": s3.objects["a"].etag.strip('"'), "size": len(DATA)}


def copy(s3: AmazonS3, driver: WriteDriver, **keys: object) -> Written:
    written = driver.must("copy", "a", to="b", **source(s3), **keys)
    same = s3.get("b") == DATA
    assert same and written.version == s3.objects["b"].etag.strip('"')
    return written


def headers_of(s3: AmazonS3, operation: str) -> list:
    return [q.headers for q in s3.requests if q.operation == operation]


@pytest.mark.parametrize("tags", [
    tagging(), S3Error(501, "NotImplemented").reply, Reply(body=DATA)],
    ids=["none", "unsupported", "query-ignored"])
def test_parts_run_at_once_and_keep_metadata(s3, driver, tags) -> None:
    together = threading.Barrier(3, timeout=60)
    s3.before = lambda q: q.operation == "copy_part" and together.wait()
    s3.tags = tags
    copy(s3, driver)
    begin, = headers_of(s3, "begin")
    assert {name: begin[name] for name in KEPT} == KEPT
    # A tag would claim that the source was the version that the leader knows.
    assert "x-amz-meta-acached-tag" not in begin
    assert not count(s3, "copy") and len(s3.requests) == 9


@pytest.mark.parametrize("headers, tags", [
    ({}, tagging(team="a")), ({}, S3Error(403, "AccessDenied").reply),
    ({}, S3Error(500, "InternalError").reply), ({}, document("html")),
    ({"x-amz-tagging-count": "1"}, S3Error(501, "NotImplemented").reply),
    ({"x-amz-missing-meta": "1"}, tagging()), ({"x-amz-meta-a": ""}, tagging()),
    ({"x-amz-meta-%d" % i: "x" for i in range(50)}, tagging())])
def test_one_request_if_parts_may_lose_anything(s3, driver, headers,
                                                tags) -> None:
    s3.put("a", DATA, headers)
    s3.tags = tags
    copy(s3, driver)
    assert not count(s3, "begin")


def test_other_servers_than_amazon_get_one_request(s3, workdir) -> None:
    copy(s3, driver_for(s3.endpoint, workdir))
    assert [q.operation for q in s3.requests] == ["head", "copy", "head"]


@pytest.mark.parametrize("host, options, parts", [
    ("s3.zz-test-1", {}, 3), ("s3-1.zz-test-1.elb", {}, 0),
    ("s3.zz-test-1", {"s3.copy-cutoff": "5120M"}, 0),
    ("s3.zz-test-1", {"s3.parallel-copy": "false"}, 0)])
def test_amazon_gets_parts(s3, workdir, host, options, parts) -> None:
    """The mock is its own proxy, so the host is only a name."""
    def before(q: Request) -> None:
        q.bucket, q.key = "bucket", q.key.partition("/bucket/")[2]
    s3.before = before
    s3.put("a", DATA, KEPT)
    copy(s3, driver_for("http://%s.amazonaws.com" % host, workdir).but({
        "s3.proxy": s3.endpoint, "s3.no-proxy": "127.0.0.1",
        "s3.path-style": "true", **options}))
    assert count(s3, "copy_part") == parts


@pytest.mark.parametrize("headers, code", [
    (MINIO, 0), ({"x-rgw-object-type": "Normal"}, 0), ({}, -errno.EXDEV),
    ({"Server": "MinIO"}, -errno.EXDEV),
    ({"Server": "MinIO", "Seaweed-X-Amz-Owner": "a"}, -errno.EXDEV)])
def test_only_known_servers_copy_encrypted_parts(s3, driver, headers,
                                                 code) -> None:
    s3.put("a", DATA, KEPT | headers)
    small_cutoff = driver.but({"s3.copy-cutoff": "32M"})
    assert small_cutoff.do("copy", "a", to="b", **source(s3)).code == code
    copy(s3, driver)
    assert bool(count(s3, "begin")) == (not code)


def test_attributes_do_not_garble_an_encrypted_object(s3, driver) -> None:
    s3.put("a", DATA, KEPT)
    driver = driver.but({"s3.copy-cutoff": "32M", "s3.metadata": "s3fs"})
    assert driver.do("set_attrs", "a", **ATTRS).code == -errno.EOPNOTSUPP
    assert not count(s3, "begin")


@pytest.mark.parametrize("headers, parts", [
    ({"x-rgw-object-type": "Normal"}, 1), ({"Server": "SeaweedFS"}, 0)])
def test_only_ceph_gets_parts_if_it_cannot_copy(s3, workdir, headers,
                                                parts) -> None:
    s3.put("a", DATA, KEPT | headers)
    s3.before = refuse(lambda q: q.operation == "copy", 501, "NotImplemented")
    written = driver_for(s3.endpoint, workdir).do("copy", "a", to="b",
                                                  **source(s3))
    same = "b" in s3.objects and s3.get("b") == DATA
    assert count(s3, "copy_part") == parts == same == (not written.code)


@pytest.mark.parametrize("is_replaced", [False, True])
def test_seaweedfs_copies_an_encrypted_upload_by_its_time(s3, workdir,
                                                          is_replaced) -> None:
    """A replacement within the same second passes that condition."""
    def source_of(q: Request):
        if "x-amz-copy-source-if-match" in q.headers:
            raise S3Error(412, "PreconditionFailed")
        assert "GMT" in q.headers["x-amz-copy-source-if-unmodified-since"]
        return s3.put("a", b"other") if is_replaced else s3.objects["a"]

    s3.put("a", DATA, KEPT | {"Server": "nginx", "Seaweed-X-Amz-Owner": "a"})
    s3.change("a", s3.objects["a"]._replace(etag='"%s-3"' % ("1" * 32)))
    s3.source_of = source_of
    written = driver_for(s3.endpoint, workdir).do("copy", "a", to="b",
                                                  **source(s3))
    assert written.code == (ERR_CHANGED if is_replaced else 0)


@pytest.mark.parametrize("operations, status, code", [
    (["begin"], 403, "AccessDenied"), (["complete"], 403, "AccessDenied"),
    (["copy_part", "abort", "list_uploads"], 403, "AccessDenied"),
    (["copy_part"], 500, "InternalError"), (["copy_part"], 404, "NoSuchUpload"),
    (["copy_part"], 412, "PreconditionFailed")])
def test_one_request_if_parts_fail(s3, driver, operations, status,
                                   code) -> None:
    s3.before = refuse(lambda q: q.operation in operations, status, code)
    copy(s3, driver, **{"if": "absent"})
    assert [h["If-None-Match"] for h in headers_of(s3, "copy")] == ["*"]
    assert count(s3, "begin") == 1
    assert len(s3.uploads) == ("abort" in operations)


def test_a_server_without_parts_is_asked_once(s3, driver, monkeypatch) -> None:
    monkeypatch.setenv("ACACHED_PARALLEL", "1")
    s3.before = refuse(lambda q: q.operation == "copy_part", 501,
                       "NotImplemented")
    driver.run(*(driver.line("copy", "a", to=to, **source(s3)) for to in "bc"))
    assert s3.keys() == ["a", "b", "c"] and count(s3, "begin") == 1


def test_a_huge_object_is_copied_even_without_its_tags(s3, driver) -> None:
    s3.tags = tagging(a="b c", d="")
    s3.before = refuse(lambda q: "x-amz-tagging" in q.headers, 403,
                       "AccessDenied")
    copy(s3, driver.but({"s3.copy-cutoff": "32M"}))
    assert [h["x-amz-tagging"] for h in headers_of(s3, "begin")] == [
        "a=b%20c&d=", None]


def test_an_outage_does_not_cost_a_huge_object_its_tags(s3, driver) -> None:
    s3.put("a", DATA, {"x-amz-tagging-count": "1"})
    s3.tags = S3Error(500, "InternalError").reply
    driver = driver.but({"s3.copy-cutoff": "32M"})
    assert driver.do("copy", "a", to="b", **source(s3)).code == -errno.EIO
    assert not count(s3, "begin")
    s3.tags = S3Error(403, "AccessDenied").reply
    copy(s3, driver)


def test_parts_of_two_versions_are_never_joined(s3, driver) -> None:
    """The server ignores the condition on the source."""
    def before(q: Request) -> None:
        del q.headers["x-amz-copy-source-if-match"]
        if q.query.get("partNumber") == "2":
            s3.put("a", bytes(len(DATA)))
    s3.before = before
    assert driver.do("copy", "a", to="b", **source(s3)).code == ERR_CHANGED
    assert s3.keys() == ["a"] and not s3.uploads


@pytest.mark.parametrize("new, code", [(b"new", ERR_CHANGED),
                                       (None, -errno.ENOENT)])
def test_a_source_that_changes_is_not_copied(s3, driver, new, code) -> None:
    s3.before = lambda q: q.query.get("partNumber") == "2" and s3.change(
        "a", new and s3.new_object(new))
    assert driver.do("copy", "a", to="b", **source(s3)).code == code
    assert "b" not in s3.keys() and not s3.uploads


@pytest.mark.parametrize("operation", ["copy_part", "complete"])
def test_the_condition_protects_the_target(s3, driver, operation) -> None:
    s3.before = lambda q: q.operation == operation and s3.put("b", b"theirs")
    assert driver.do("copy", "a", to="b", **source(s3), **{"if": "absent"}).code
    assert s3.get("b") == b"theirs" and not s3.uploads


@pytest.mark.parametrize("operation", ["begin", "copy_part", "complete"])
def test_a_lost_response_leaves_nothing(s3, driver, operation) -> None:
    def before(q: Request) -> None:
        if q.operation == operation and next(attempts) == 0:
            s3.answer(q)
            raise ConnectionError
    attempts = itertools.count()
    s3.before = before
    copy(s3, driver, tagged=1)
    assert count(s3, "begin") == 1 or operation == "begin"
    assert not s3.uploads and not count(s3, "copy")


@pytest.mark.full
@pytest.mark.parametrize("old, new", [("t/a", "t/b"), ("t", "u")])
def test_a_worker_is_killed_in_mid_copy(cluster, s3, old, new) -> None:
    def before(q: Request) -> None:
        if q.query.get("partNumber") == "2" and not killed:
            killed.append(cluster.kill("worker"))
    killed = []
    s3.put("t/a", DATA)
    s3.before = before
    top = mount(cluster, s3, "s3.parallel-copy=true")
    (top / old).rename(top / new)
    cluster.fs("persist", "/d")
    assert [key for key in s3.keys() if s3.get(key) == DATA] == [
        "a", "t/a".replace(old, new)]
    assert killed and not s3.uploads


def test_a_worker_is_killed_in_a_conflict_copy(cluster, s3: AmazonS3) -> None:
    """A directory gets the name of an object that an outage hides."""
    def before(q: Request) -> None:
        if q.query.get("partNumber") == "2" and not killed:
            killed.append(cluster.kill("worker"))
    killed = []
    s3.put("t/a", DATA)
    mount(cluster, s3, "s3.attempts=1", "s3.parallel-copy=true")
    cluster.fs("stat", "/d/t")
    s3.before = refuse(lambda q: True, 500, "InternalError")
    cluster.fs("mkdir", "/d/t/a")
    s3.before = before
    cluster.fs("persist", "/d")
    assert [s3.get(key) == DATA for key in s3.keys("t/a.conflict-")] == [True]
    assert killed and not s3.uploads


def test_a_refused_rename_mixes_no_contents(cluster, s3: AmazonS3) -> None:
    """Source and target have the same ETag and size."""
    size = 16 * MIB
    s3.numbers = itertools.repeat(1)
    s3.put("a", b"a" * size)
    s3.put("b", b"b" * size)
    s3.before = refuse(lambda q: q.operation == "copy", 403,
                       "InvalidObjectState")
    top = mount(cluster, s3, "acached.preload=false")
    with open(top / "a", "rb") as f:
        assert os.pread(f.fileno(), 1, size // 2) == b"a"
        (top / "a").rename(top / "b")
        cluster.fs("persist", "/d", check=False)
        with contextlib.suppress(OSError):
            assert os.pread(f.fileno(), 1, size - 1) == b"a"
    assert (top / "b").read_bytes().count(b"a") in (0, size)


@contextlib.contextmanager
def refused_renames(cluster, s3, *renames, delay_s=60):
    """Yields the directory after the storage has refused these renames.  A
    slow listing of its parent keeps them from being settled until the block
    ends, or for `delay_s` at most."""
    def before(q: Request) -> None:
        if q.operation == "copy":
            renamed.wait(60)
            raise S3Error(403, "InvalidObjectState")
        if q.query.get("delimiter") and not q.query.get("prefix") \
                and lister.ident:
            listing.set()
            released.wait(60)
    listing, renamed, released = (threading.Event() for _ in range(3))
    lister = threading.Thread(target=cluster.fs, args=("ls", "-f", "/d"))
    for key in "t/a", "t/b", "t/dir/f":
        s3.put(key, key.encode())
    s3.before = before
    top = mount(cluster, s3, "acached.preload=false") / "t"
    assert len(list(top.rglob("*"))) == 4
    lister.start()
    assert listing.wait(60)
    for old, new in renames:
        (top / old).rename(top / new)
    renamed.set()
    wait_for("the refusal", lambda: "InvalidObjectState" in str(
        cluster.report()))
    timer = threading.Timer(delay_s, released.set)
    timer.start()
    try:
        yield top
    finally:
        timer.cancel()
        released.set()
        lister.join()


def test_the_target_exists_right_after_a_refused_rename(cluster, s3):
    with refused_renames(cluster, s3, ("a", "b"), delay_s=2) as top:
        assert (top / "b").read_text() == "t/b"


@pytest.mark.parametrize("renames, name", [
    ([("a", "b")], "a"), ([("a", "new")], "a"), ([("dir", "new")], "dir/f"),
    ([("b", "new"), ("a", "b")], "a")])
def test_a_write_right_after_a_refused_rename_keeps_both_files(
        cluster, s3, renames, name):
    with refused_renames(cluster, s3, *renames) as top:
        (top / name).parent.mkdir(exist_ok=True)
        (top / name).write_text("written")
    cluster.fs("persist", "/d/t", check=False)
    assert s3.get("t/" + name) == b"t/" + name.encode()
    assert [s3.get(key) for key in s3.keys()
            if ".conflict-" in key] == [b"written"]


@pytest.mark.parametrize("copies, width", [(1, 48), (4, 32)])
def test_copies_share_the_parts_in_flight(s3, workdir, copies, width) -> None:
    """The source claims 20 GiB, and no part is replaced, as all fail."""
    class Huge(bytes):
        def __len__(self) -> int:
            return 20 << 30

    def before(q: Request) -> None:
        if q.operation == "begin":
            begun.wait()
        elif q.operation == "copy_part":
            together.wait()
            raise S3Error(400, "InvalidRequest")
    begun = threading.Barrier(copies, timeout=60)
    together = threading.Barrier(copies * width, timeout=60)
    s3.put("a", Huge())
    driver = driver_for(s3.endpoint, workdir).but({"s3.min-requests": "256"})
    s3.before = before
    driver.run(*(driver.line("copy", "a", to=i, **source(s3))
                 for i in range(copies)))
    assert not together.broken and not together.n_waiting
    assert count(s3, "abort") == copies


def assert_copies(s3, bucket: str, driver: WriteDriver) -> None:
    """One request by default.  Above the cutoff, the copy keeps the tags."""
    etag = s3.put_object(Bucket=bucket, Key="a", Body=DATA, Metadata={"a": "b"},
                         Tagging="a%20b=c%2Bd%3D")["ETag"].strip('"')
    assert driver.but({"s3.copy-cutoff": "32M"}).must(
        "copy", "a", to="b", version=etag).version.endswith("-3")
    assert s3.get_object_tagging(Bucket=bucket, Key="b")["TagSet"] == [
        {"Key": "a b", "Value": "c+d="}]
    assert s3.head_object(Bucket=bucket, Key="b")["Metadata"] == {"a": "b"}
    s3.delete_object_tagging(Bucket=bucket, Key="a")
    assert driver.must("copy", "a", to="c", version=etag).version == etag


def test_ceph_is_recognized(rgw, bucket, workdir) -> None:
    assert_copies(bucket.s3, bucket.name,
                  driver_for(rgw.endpoint, workdir, bucket.name))


@pytest.mark.full
def test_minio_is_recognized(workdir) -> None:
    if Minio.missing():
        pytest.skip(Minio.absent)
    with storages.running(Minio) as minio:
        minio.client().create_bucket(Bucket="bucket")
        assert_copies(minio.client(), "bucket",
                      driver_for(minio.endpoint, workdir))


def test_a_server_behind_a_load_balancer_is_not_trusted(
        s3: AmazonS3, driver: WriteDriver) -> None:
    """The mock is its own proxy, and ignores conditions as Ceph 16 does."""
    def before(q: Request) -> None:
        q.bucket, q.key = "bucket", q.key.partition("/bucket/")[2]
        del q.headers["If-None-Match"]
    s3.before = before
    s3.put("a", b"ours")
    s3.put("b", b"theirs")
    driver = driver.but({
        "s3.endpoint": "http://s3-1.us-east-1.elb.amazonaws.com",
        "s3.proxy": s3.endpoint, "s3.no-proxy": "127.0.0.1",
        "s3.path-style": "true"})
    for to in "bc":
        driver.run(driver.line("copy", "a", to=to, **{"if": "absent"},
                               version=source(s3)["version"]))
    assert (s3.get("b"), s3.get("c")) == (b"theirs", b"ours")
