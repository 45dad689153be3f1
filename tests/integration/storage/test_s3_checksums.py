"""Parts of uploads have a CRC instead of an MD5 if the server verifies it."""

import base64
import ctypes
import errno
import hashlib
import itertools
import pathlib
import threading
from collections.abc import Callable, Iterator

import pytest
from test_hedging import PATIENT, hold_first, is_part, use_md5_etags
from test_pushback import count, mount

import acached
import released
import rgw
import storages
from amazon_s3 import AmazonS3, Reply, Request, S3Error
from fileio import MIB, noise
from handover import Installed, hand_over
from storages.s3 import Minio
from ufs_write import WriteDriver

ALGORITHM, TYPE = "x-amz-checksum-algorithm", "x-amz-checksum-type"
CRC = "x-amz-checksum-crc32c"
DATA = noise(17 * MIB, 1)  # three parts


def crc_of(data: bytes) -> str:
    crc = ~ctypes.CDLL("libisal.so.2").crc32_iscsi(data, len(data), -1)
    return base64.b64encode(crc.to_bytes(4, "big", signed=True)).decode()


class CheckingS3(AmazonS3):
    """Verifies checksums as Amazon does, unless a test changes its habits."""

    def __init__(self) -> None:
        super().__init__()
        self.repeats = {ALGORITHM, TYPE, CRC}
        self.verifies = True
        self.is_outdated = lambda q: False  # Its host knows no CRC.
        self.with_crc = set()  # upload IDs
        self.go = threading.Event()

    def repeated(self, q: Request) -> dict:
        return {name: q.headers[name] for name in self.repeats
                if name in q.headers}

    def serve_begin(self, q: Request) -> Reply:
        reply = super().serve_begin(q)
        if ALGORITHM in q.headers and self.verifies:
            self.with_crc.add(list(self.uploads)[-1])
        return reply._replace(headers=self.repeated(q))

    def serve_part(self, q: Request) -> Reply:
        md5 = q.headers["Content-MD5"]
        if md5 and base64.b64decode(md5) != hashlib.md5(q.body).digest():
            raise S3Error(400, "BadDigest")
        if self.is_outdated(q):
            return super().serve_part(q)
        if self.verifies:
            if (CRC in q.headers) != (q.query["uploadId"] in self.with_crc):
                raise S3Error(400, "InvalidRequest")
            if q.headers[CRC] not in (None, crc_of(q.body)):
                raise S3Error(400, "BadDigest")
        return Reply(headers=super().serve_part(q).headers | self.repeated(q))

    def serve_complete(self, q: Request) -> Reply:
        parts = sorted(self.upload_of(q).parts.items())
        stated = q.texts("ChecksumCRC32C")
        if stated and stated != [crc_of(part.data) for _, part in parts]:
            raise S3Error(400, "InvalidPart")
        if (not stated and TYPE not in self.repeats and
                q.query["uploadId"] in self.with_crc):
            raise S3Error(400, "InvalidRequest")
        return super().serve_complete(q)

    def checksums(self, key: str) -> list[str]:
        """Those of each part that was sent, sorted."""
        return sorted("crc" * (CRC in q.headers) +
                      "md5" * ("Content-MD5" in q.headers)
                      for q in self.requests
                      if (q.operation, q.key) == ("part", key))


@pytest.fixture
def s3() -> Iterator[CheckingS3]:
    with CheckingS3() as server:
        yield server
        server.go.set()


def driver_for(endpoint: str, workdir: str,
               bucket: str = "bucket") -> WriteDriver:
    return WriteDriver(storages.Mount("s3://" + bucket, {
        "s3.endpoint": endpoint, "s3.attempts": "2",
        "aws.accessKeyId": rgw.ACCESS_KEY, "aws.secretKey": rgw.SECRET_KEY}),
        workdir)


@pytest.fixture
def driver(s3, workdir, monkeypatch) -> WriteDriver:
    monkeypatch.setenv("ACACHED_PARALLEL", "1")
    return driver_for(s3.endpoint, workdir)


def assert_stored(s3: AmazonS3, *keys: str) -> None:
    assert tuple(key for key in keys if s3.get(key) == DATA) == keys
    assert not s3.uploads


def put_a_and_b(s3: AmazonS3, driver: WriteDriver) -> None:
    """One process uploads them in turn."""
    source = driver.file_of(DATA)
    rows = driver.run(*(driver.line("put", key, file=source) for key in "ab"))
    assert [row[1] for row in rows] == ["0", "0"], rows
    assert_stored(s3, "a", "b")


def damage_last_parts(s3: AmazonS3) -> None:
    """The first attempt in each upload arrives with other bytes."""
    def before(q: Request) -> None:
        if is_part(3)(q) and q.query["uploadId"] not in damaged:
            damaged.add(q.query["uploadId"])
            q.body = q.body[::-1]
    damaged = set()
    s3.before = before


def refuse(matches: Callable, status: int, code: str) -> Callable:
    def before(q: Request) -> None:
        if matches(q):
            raise S3Error(status, code)
    return before


def test_only_the_first_upload_has_a_probe_and_md5s(s3, driver) -> None:
    put_a_and_b(s3, driver)
    assert s3.checksums("a") == ["crc", "crc", "crcmd5", "crcmd5"]
    assert s3.checksums("b") == ["crc"] * 3


def test_a_late_probe_does_not_enter_the_object(s3, driver) -> None:
    """A host that ignores the CRC stores it after the real first part."""
    def before(q: Request) -> None:
        if q.operation == "complete":
            s3.upload_of(q).parts[1] = s3.new_object(b"?")
    s3.before = before
    assert driver.do("put", "a", file=driver.file_of(DATA)).code == -errno.EIO
    assert not s3.keys() and not s3.uploads


def test_a_damaged_part_is_sent_again(s3, driver) -> None:
    damage_last_parts(s3)
    put_a_and_b(s3, driver)
    assert s3.checksums("b") == ["crc"] * 4


@pytest.mark.parametrize("habits, restarts", [
    pytest.param({"verifies": False, "repeats": ()}, 0, id="ignores"),
    pytest.param({"verifies": False}, 1, id="pretends"),
    pytest.param({"repeats": ()}, 0, id="demands-silently"),
    pytest.param({"is_outdated": is_part(3)}, 1, id="one-old-host")])
def test_no_server_stores_damage(s3, driver, habits, restarts) -> None:
    vars(s3).update(habits)
    damage_last_parts(s3)
    put_a_and_b(s3, driver)
    assert s3.checksums("b") == ["md5"] * 4
    assert count(s3, "begin") == 2 + restarts


@pytest.mark.parametrize("verifies", [True, False])
def test_an_announced_crc_is_in_each_part(s3, driver, verifies) -> None:
    """Garage records the algorithm without naming it in its reply."""
    s3.repeats, s3.verifies = (), verifies
    driver.must("publish", "a", **driver.stage("a", DATA))
    assert_stored(s3, "a")
    assert s3.checksums("a") == ["crcmd5"] * 3 and count(s3, "begin") == 1


def test_an_ignored_announcement_and_a_rejected_crc(s3, driver) -> None:
    s3.repeats, s3.verifies = (), False
    s3.before = refuse(lambda q: CRC in q.headers, 501, "NotImplemented")
    put_a_and_b(s3, driver)
    assert s3.checksums("b") == ["md5"] * 3 and count(s3, "begin") == 3


@pytest.mark.parametrize("headers, status, code", [
    ([ALGORITHM], 501, "NotImplemented"), ([TYPE], 400, "InvalidArgument"),
    ([ALGORITHM], 403, "SignatureDoesNotMatch"), ([CRC], 403, "AccessDenied"),
    ([CRC, "Content-MD5"], 400, "InvalidRequest")])
def test_a_refusal_is_remembered(s3, driver, headers, status, code) -> None:
    s3.before = refuse(lambda q: all(h in q.headers for h in headers),
                       status, code)
    put_a_and_b(s3, driver)
    assert s3.checksums("b") == ["md5"] * 3 and count(s3, "begin") == 3


def test_a_denied_key_does_not_disable_the_crc(s3, driver) -> None:
    s3.before = refuse(lambda q: q.key == "a", 403, "AccessDenied")
    source = driver.file_of(DATA)
    rows = driver.run(*(driver.line("put", key, file=source) for key in "ab"))
    assert [int(row[1]) for row in rows] == [-errno.EACCES, 0]
    assert "crc" in s3.checksums("b")


@pytest.mark.parametrize("matches, status, code", [
    (lambda q: ALGORITHM in q.headers, 500, "InternalError"),
    (lambda q: CRC in q.headers, 400, "BadDigest"),
    (lambda q: q.operation == "complete" and b"CRC" in q.body, 400,
     "MalformedXML")])
def test_a_repeated_upload_uses_md5(cluster, s3, matches, status, code) -> None:
    s3.before = refuse(matches, status, code)
    top = mount(cluster, s3, "s3.attempts=1")
    (top / "new").mkdir()
    for name in "new/a", "new/b":
        (top / name).write_bytes(DATA)
    cluster.fs("persist", "/d")
    assert_stored(s3, "new/a", "new/b")


@pytest.mark.parametrize("keys", [{}, {"if": "absent"}])
def test_an_unanswered_completion_is_recognized(s3, driver, keys) -> None:
    def before(q: Request) -> None:
        if q.operation == "complete" and next(completions) == 0:
            s3.answer(q)
            raise ConnectionError
    completions = itertools.count()
    s3.before = before
    version = driver.put("a", DATA, **keys).version
    assert version == s3.objects["a"].etag.strip('"')
    assert "crc" in s3.checksums("a") and count(s3, "begin") == 1


@pytest.mark.hedging
def test_a_part_without_an_md5_is_hedged(cluster, s3) -> None:
    use_md5_etags(s3)
    top = mount(cluster, s3, *PATIENT)
    (top / "a").write_bytes(DATA)
    cluster.fs("persist", "/d")
    hold_first(s3, is_part(1))
    (top / "b").write_bytes(DATA)
    cluster.fs("persist", "/d")
    assert_stored(s3, "b")
    assert set(s3.checksums("b")) == {"crc"}


def test_a_receipt_has_the_crcs(s3, driver) -> None:
    s3.repeats.remove(TYPE)
    driver.must("publish", "a", **driver.stage("a", DATA))
    driver.must("discard", "b", **driver.stage("b", DATA))
    assert_stored(s3, "a")
    assert "crc" in s3.checksums("a") and not count(s3, "list_uploads")


def test_the_reply_of_rclone_begins_an_upload(s3, driver) -> None:
    def serve_begin(q, plain=s3.serve_begin):
        reply = plain(q)
        return reply._replace(body=reply.body.replace(b"Result", b""))
    s3.serve_begin = serve_begin
    driver.must("publish", "a", **driver.stage("a", DATA))
    assert_stored(s3, "a")


@pytest.mark.parametrize("way", [
    "rollback", pytest.param("upgrade", marks=pytest.mark.full)])
def test_a_receipt_survives_a_handover(cluster, s3, way) -> None:
    def is_journaled() -> bool:
        return any(name.encode() + b"\n" in segment.read_bytes()
                   for name in list(s3.uploads) for segment in
                   pathlib.Path(cluster.state, "master/raft").glob("open-*"))

    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    first, then = (old, acached.binary())[::1 if way == "upgrade" else -1]
    s3.before = refuse(lambda q: (q.operation, q.key) == ("begin", "new/b") and
                       not s3.go.is_set(), 500, "InternalError")
    installed = Installed(cluster)
    installed.install(old)
    cluster.start()  # The cluster gets that release's format.
    cluster.stop()
    installed.install(first)
    top = mount(cluster, s3)
    (top / "new").mkdir()
    for name in "new/b", "new/a":
        (top / name).write_bytes(DATA)
    acached.wait_for("the staged upload is journaled", is_journaled, 60, 0.2)
    sent = s3.checksums("new/a")
    assert "crc" in sent
    hand_over(cluster, installed, then)
    s3.go.set()
    cluster.fs("persist", "/d")
    assert_stored(s3, "new/a", "new/b")
    assert s3.checksums("new/a") == sent


@pytest.mark.full
def test_minio_gets_the_crc(workdir) -> None:
    if Minio.missing():
        pytest.skip(Minio.absent)
    with storages.running(Minio) as minio:
        minio.client().create_bucket(Bucket="bucket")
        driver = driver_for(minio.endpoint, workdir)
        keys = driver.stage("a", DATA)
        lines = keys["receipt"].split("\n")
        lines[1] = lines[1][0]  # This is all that 0.7.0 reads.
        assert driver.do("publish", "a", **keys | {
            "receipt": "\n".join(lines)}).code == -errno.ESTALE
        driver.assert_is("a", DATA, driver.must("publish", "a", **keys).version)
        head = minio.client().head_object(Bucket="bucket", Key="a",
                                          ChecksumMode="ENABLED")
        assert head["ChecksumCRC32C"] == crc_of(DATA)
