"""What `acached run --s3` answers, and what it asks its storage."""

import base64
import collections
import http.client
import os
import random
import select
import socket
import threading
import time
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import acached
import pytest
import s3_job
from amazon_s3 import AmazonS3, S3Error

STORED = {"Content-Type": "text/csv", "Content-Encoding": "gzip",
          "Cache-Control": "max-age=5", "x-amz-meta-request-id": "mine",
          "x-amz-server-side-encryption": "aws:kms", "x-amz-version-id": "7"}
VIEW = ("--ufs", "s3://bucket/d", "data")


@pytest.fixture
def s3():
    with AmazonS3() as server:
        yield server


def job_on(endpoint: str, program: str, workdir: str, *options: str):
    home = Path(workdir)
    return s3_job.running(s3_job.S3Job(
        program, home, s3_job.environment(home, endpoint), options))


@pytest.fixture
def start(s3, program, workdir):
    return lambda *options: job_on(s3.endpoint, program, workdir,
                                   "--s3-max-age=1h", *options)


def take_requests(s3: AmazonS3) -> collections.Counter:
    requests, s3.requests = s3.requests, []
    return collections.Counter(q.operation for q in requests)


def deny(s3: AmazonS3, *operations: str) -> None:
    def before(q):
        if q.operation in operations:
            raise S3Error(403, "AccessDenied")
    s3.before = before


def cache(job: s3_job.S3Job, key: str) -> bytes:
    """The second read waits for the requests that follow the first one."""
    job.read("bucket", key)
    return job.read("bucket", key)


def outlast(seconds: float) -> None:
    """Waits until a time that the gateway promises has passed."""
    time.sleep(seconds + 0.05)


@pytest.mark.parametrize("options", [(), VIEW])
def test_a_cached_read_has_the_stored_headers(s3, start, options):
    stored = s3.put("d/k", b"data", STORED | {"x-amz-checksum-crc32": "sum"})
    with start(*options) as job:
        for asked in ({}, {"Range": "bytes=1-2"},
                      {"X-Amz-Tagging-Directive": "ACCESS"},
                      {"x-amz-checksum-crc32": "AAAAAA=="},
                      {"If-Match": stored.etag.strip('"')},
                      {"x-amz-checksum-mode": "ENABLED"}):
            got = job.ask("GET", "/bucket/d/k", asked).headers
            assert {name: got[name] for name in STORED} == STORED
            assert ("x-amz-checksum-crc32" in got) == (
                "x-amz-checksum-mode" in asked)
        # Tagging changes neither the ETag nor the time.
        stored.headers["x-amz-tagging-count"] = "1"
        job.ask("PUT", "/bucket/d/k?tagging", body=b"<Tagging/>")
        assert job.ask("GET", "/bucket/d/k").headers["x-amz-tagging-count"]
    assert "7 through the cache" in job.log.read_text()
    assert take_requests(s3)["get"] == 1


def test_a_reader_gets_ranges_of_one_version(s3, start):
    s3.put("k", b"o" * (24 << 20))
    with start() as job:
        assert job.read("bucket", "k", Range="bytes=0-0") == b"o"
        s3.put("k", b"n" * (24 << 20))
        outlast(1)
        for part in "bytes=0-0", "bytes=-1":
            assert job.read("bucket", "k", Range=part) == b"n"


def test_no_reader_of_ranges_begins_with_an_old_version(s3, start):
    """Like an eviction, the HEAD ends the old version between two ranges."""
    firsts = {"a": "bytes=0-0", "b": "bytes=0-", "c": "bytes=-9",
              "slow": "bytes=1-1"}
    with start() as job:
        for key in firsts:
            s3.put(key, b"ooo")
            job.read("bucket", key)
            s3.put(key, b"nnn")
        outlast(1)
        for key, first in firsts.items():
            _, release = hold_next(s3, "head" if key == "slow" else "none")
            got = job.read("bucket", key, Range=first)
            release.set()
            job.ask("HEAD", "/bucket/" + key)
            got += job.read("bucket", key, Range="bytes=2-2")
            assert set(got) == set(b"n"), key


@pytest.mark.parametrize("options", [(), VIEW])
def test_a_range_is_checked_after_a_whole_read(s3, start, options):
    """Only the whole read may be as old as --s3-max-age."""
    firsts = {"d/a": {}, "d/b": {"Range": "bytes=0-8388607"},
              "d/" * 40 + "too-deep-for-a-lease": {}}
    with start(*options) as job:
        for key in firsts:
            s3.put(key, b"ooo")
            job.read("bucket", key)
            s3.put(key, b"nnn")
        outlast(1)
        for key, first in firsts.items():
            job.read("bucket", key, **first)
            assert job.read("bucket", key, Range="bytes=0-0") == b"n", key
            assert job.read("bucket", key, Range="bytes=1-") == b"nn", key


def test_whole_and_conditional_reads_need_no_check(s3, start):
    stored = s3.put("k", b"data")
    with start() as job:
        job.read("bucket", "k")
        outlast(1)
        for more in ({}, {"Range": "bytes=0-8388607"},
                     {"Range": "bytes=0-", "IfMatch": stored.etag}):
            assert job.read("bucket", "k", **more) == b"data"
        assert take_requests(s3) == {"get": 1}


@pytest.mark.parametrize("options", [(), VIEW])
def test_a_write_needs_no_other_request(s3, start, options):
    s3.put("d/k", b"old")
    with start(*options) as job:
        assert cache(job, "d/k") == b"old"
        take_requests(s3)
        deny(s3, "head", "get", "list")
        for key in "d/k", "d/new/k", "d/k":
            assert job.ask("PUT", "/bucket/" + key, body=b"new").status == 200
        assert take_requests(s3) == {"put": 3}
        assert job.ask("GET", "/bucket/d/k").status == 403
        deny(s3)
        assert job.read("bucket", "d/k") == b"new"


def hold_next(s3: AmazonS3, operation: str):
    """Delays a response that the storage has already made."""
    made, release, answer = threading.Event(), threading.Event(), s3.answer

    def answer_late(q):
        reply = answer(q)
        if q.operation == operation and not made.is_set():
            made.set()
            release.wait(acached.PATIENCE_S)
        return reply
    s3.answer = answer_late
    return made, release


def crc32(data: bytes) -> dict[str, str]:
    return {"x-amz-checksum-crc32":
            base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()}


def count_bytes(s3: AmazonS3) -> collections.Counter:
    """Counts the bytes of each key that the storage sends from now on."""
    sent, serve = collections.Counter(), s3.serve

    def counting(q):
        reply = serve(q)
        if q.operation == "get":
            sent[q.key] += len(reply.body)
        return reply
    s3.serve = counting
    return sent


def test_a_first_read_is_one_request_and_fills_the_cache(s3, start):
    reads = {  # key: length, Range, and the slice that it selects
        "whole": (20000, None, slice(None)),
        "empty": (0, None, slice(None)),
        "a/b/c/d/deep": (5 << 20, None, slice(None)),
        "range": (200000, "bytes=50000-59999", slice(50000, 60000)),
        "beyond": (700001, "bytes=0-8388607", slice(None)),
        "suffix": (200000, "bytes=-8", slice(-8, None)),
        "long/suffix": (3000001, "bytes=-300000", slice(-300000, None)),
        "middle": (3000001, "bytes=999999-1999999", slice(999999, 2000000)),
        "long/rest": (3000001, "bytes=2000000-", slice(2000000, None))}
    for key, (length, _, _) in reads.items():
        data = random.Random(key).randbytes(length)
        s3.put(key, data, STORED | crc32(data))

    def epoch() -> collections.Counter:
        for key, (length, wanted, part) in reads.items():
            stored = s3.objects[key]
            got = job.ask("GET", "/bucket/" + key, {"If-Match": stored.etag} |
                          ({"Range": wanted} if wanted else {}))
            first, end, _ = part.indices(length)
            assert got.status == (206 if wanted else 200)
            assert got.body == stored.data[part], key
            assert got.headers.get_all("Content-Range") == (
                wanted and [f"bytes {first}-{end - 1}/{length}"])
            assert {name: got.headers[name] for name in STORED} == STORED
            assert "x-amz-checksum-crc32" not in got.headers
        return take_requests(s3)

    deny(s3, "list")
    with start() as job:
        assert epoch() == {"get": len(reads)}
        assert not epoch()["get"]
        # The response to a range has no checksum, so this needs a check.
        got = job.ask("GET", "/bucket/range",
                      {"x-amz-checksum-mode": "ENABLED"})
        assert got.body == s3.get("range")
        assert crc32(got.body).items() <= dict(got.headers).items()
        assert take_requests(s3) == {"head": 1}
        for _ in range(2):
            assert b"NoSuchKey" in job.ask("GET", "/bucket/x/y/none").body
        s3.put("other", b"data")
        got = job.ask("GET", "/bucket/other", {"If-Match": '"0"'})
        assert got.status == 412
        assert take_requests(s3) == {"get": 3}
        assert job.read("bucket", "other") == b"data"
    take_requests(s3)
    with start() as job:
        assert job.read("bucket", "other") == b"data"
        assert epoch() == {"head": len(reads) + 1}


def test_a_long_first_read_goes_on_through_the_cache(s3, start):
    data = random.Random(1).randbytes(17 << 20)
    for key in "whole", "rest":
        s3.put(key, data)
    sent = count_bytes(s3)
    with start("--s3-immutable") as job:
        for _ in range(2):
            assert job.read("bucket", "whole") == data
            assert job.read("bucket", "rest", Range="bytes=5-") == data[5:]
    assert not take_requests(s3)["head"]
    assert sent["rest"] == len(data)
    # The first response is cut off after 1 MiB, but counts in full here.
    assert sent["whole"] == 2 * len(data) - (1 << 20)


def test_readers_share_a_first_read(s3, start):
    data = random.Random(1).randbytes(2 << 20)
    s3.put("k", data)
    s3.put("halves", data)
    with start() as job, ThreadPoolExecutor(8) as pool:
        s3.before = lambda q: time.sleep(0.2)
        assert set(pool.map(lambda _: job.read("bucket", "k"),
                            range(8))) == {data}
        assert take_requests(s3) == {"get": 1}
        made, release = hold_next(s3, "get")
        first = pool.submit(job.read, "bucket", "halves", Range="bytes=0-9")
        assert made.wait(acached.PATIENCE_S)
        assert job.read("bucket", "halves",
                        Range="bytes=1048576-") == data[1 << 20:]
        release.set()
        assert first.result() == data[:10]


@pytest.mark.parametrize("fault", ["throttled", "damaged"])
def test_a_failed_first_read_is_repeated(s3, start, fault):
    s3.put("k", b"data", crc32(b"data"))
    serve = s3.serve

    def fail_once(q):
        s3.serve = serve
        if fault == "throttled":
            raise S3Error(503, "SlowDown")
        return serve(q)._replace(body=b"dada")
    with start() as job:
        s3.serve = fail_once
        for _ in range(2):
            assert job.ask("GET", "/bucket/k").body == b"data"
    assert take_requests(s3) == {"get": 2, "head": 1}


@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_a_storage_may_refuse_to_send_checksums(s3, start, method):
    def refuse(q):
        if "x-amz-checksum-mode" in q.headers:
            raise S3Error(403, "SignatureDoesNotMatch")
    s3.before = refuse
    with start() as job:
        for key in "a", "b":
            s3.put(key, b"data")
            assert job.ask(method, "/bucket/" + key).status == 200


def test_a_head_saves_the_check_of_a_read(s3, start):
    s3.put("d/k", b"data", STORED)
    for gets in 1, 0:
        with start() as job:
            for _ in range(2):
                got = job.ask("HEAD", "/bucket/d/k").headers
                assert {name: got[name] for name in STORED} == STORED
                assert got["Content-Length"] == "4"
                assert job.read("bucket", "d/k") == b"data"
        assert take_requests(s3) == collections.Counter(head=2, get=gets)


@pytest.mark.parametrize("options", [(), VIEW])
def test_an_immutable_object_is_checked_once(s3, start, options):
    data = random.Random(1).randbytes(5 << 20)
    s3.put("d/k", data, STORED)
    with start("--s3-immutable", "--s3-max-age=1ms", *options) as job:
        assert job.ask("HEAD", "/bucket/d/k").status == 200
        assert job.read("bucket", "d/k", Range="bytes=1-2") == data[1:3]
        take_requests(s3)
        outlast(1)
        got = job.ask("HEAD", "/bucket/d/k").headers
        assert {name: got[name] for name in STORED} == STORED
        assert got["Content-Length"] == str(len(data))
        assert job.read("bucket", "d/k", Range="bytes=1-2") == data[1:3]
        assert job.read("bucket", "d/k", Range="bytes=-1") == data[-1:]
        assert [n for name, n in take_requests(s3).items()
                if name != "list"] == [1]
        for body in b"new", b"":
            job.ask("PUT", "/bucket/d/k", body=body)
            assert job.s3.head_object(
                Bucket="bucket", Key="d/k")["ContentLength"] == len(body)
            assert job.read("bucket", "d/k") == body
        job.ask("DELETE", "/bucket/d/k")
        for method in "HEAD", "GET":
            assert job.ask(method, "/bucket/d/k").status == 404
        s3.put("d/k", b"created")
        assert job.ask("HEAD", "/bucket/d/k").status == 200
    assert "--s3-immutable" not in job.log.read_text()
    s3.put("d/k", b"between the runs")
    with start("--s3-immutable", *options) as job:
        assert job.read("bucket", "d/k") == b"between the runs"


def test_the_summary_names_the_flag_after_many_checks(s3, start):
    s3.put("k", b"data")
    for reads in 2, 12:
        with start("--s3-max-age=0") as job:
            for _ in range(reads):
                job.read("bucket", "k", Range="bytes=1-2")
        assert ("--s3-immutable" in job.log.read_text()) == (reads == 12)


@pytest.mark.parametrize("held", ["head", "get"])
@pytest.mark.parametrize("method", ["PUT", "HEAD"])
def test_an_earlier_check_brings_no_old_version_back(s3, start, method, held):
    s3.put("k", b"")  # Its read needs no GET that could notice the change.
    with (start(*["--s3-immutable"] * (method == "PUT")) as job,
          ThreadPoolExecutor() as pool):
        if held == "head":
            cache(job, "k")
            job.ask("PUT", "/bucket/k")
        made, release = hold_next(s3, held)
        reader = pool.submit(job.read, "bucket", "k")
        assert made.wait(acached.PATIENCE_S)
        s3.put("k", b"new")
        job.ask(method, "/bucket/k", body=b"new" * (method == "PUT"))
        release.set()
        reader.result()
        assert job.read("bucket", "k") == b"new"


@pytest.mark.parametrize("denied", [(), ("head",)])
def test_an_earlier_listing_hides_no_write(s3, start, workdir, denied):
    s3.put("d/sub/old", b"")
    sub = Path(workdir, "data/sub")
    with start(*VIEW) as job, ThreadPoolExecutor() as pool:
        cache(job, "d/sub/old")
        job.ask("PUT", "/bucket/d/sub/old")
        made, release = hold_next(s3, "list")
        lister = pool.submit(os.listdir, sub)
        assert made.wait(acached.PATIENCE_S)
        deny(s3, *denied)
        assert job.ask("PUT", "/bucket/d/sub/new").status == 200
        release.set()
        lister.result()
        assert sorted(os.listdir(sub)) == ["new", "old"]


def test_a_lookup_ends_beside_a_busy_writer(s3, start):
    wrote = threading.Event()

    def overlap_with_a_write(q):
        if q.operation == "head":
            wrote.clear()
            wrote.wait(0.5)  # The writer may be waiting for this lookup.

    s3.put("d/k", b"")
    # With an option, the lookup precedes the first read.
    with (start(*VIEW, "--option=s3.verify=crc32c") as job,
          ThreadPoolExecutor() as pool):
        s3.before = overlap_with_a_write
        lookup = pool.submit(job.read, "bucket", "d/k")
        heads = 0
        while not lookup.done():
            assert job.ask("PUT", "/bucket/d/k").status == 200
            wrote.set()
            heads += take_requests(s3)["head"]
            assert heads < 30
        assert lookup.result() == b""


def test_a_mountpoint_sees_a_directory_go(s3, start, workdir):
    for key in "d/empty/", "d/replaced/k":
        s3.put(key, b"")
    data = Path(workdir, "data")
    with start(*VIEW) as job:
        assert (data / "empty").is_dir() and (data / "replaced").is_dir()
        for key in "d/empty/", "d/replaced/k":
            job.ask("DELETE", "/bucket/" + key)
        job.ask("PUT", "/bucket/d/replaced", body=b"file")
        assert (data / "replaced").read_bytes() == b"file"
        assert not (data / "empty").exists()


@pytest.mark.parametrize("looks", [os.path.exists, lambda path:
                                   path.name in os.listdir(path.parent)],
                         ids=["stat", "listing"])
def test_a_directory_goes_with_its_last_key(s3, start, workdir, looks):
    removed = "d/a/1/k", "d/a/2/k", "d/marked/k", "d/empty/"
    for key in *removed, "d/marked/":
        s3.put(key, b"")
    data = Path(workdir, "data")
    with start(*VIEW) as job:
        assert len(list(data.rglob("k"))) == 3
        kept = os.open(data / "marked", os.O_RDONLY)
        for key in removed:
            assert job.ask("DELETE", "/bucket/" + key).status == 204
        assert [name for name in ("a", "empty", "marked")
                if looks(data / name)] == ["marked"]
        os.close(os.open("new", os.O_CREAT | os.O_WRONLY, dir_fd=kept))
        os.close(kept)
    assert s3.keys() == ["d/marked/", "d/marked/new"]


def test_a_change_of_a_directory_needs_no_other_request(s3, start):
    s3.put("d/sub/k", b"")
    with start(*VIEW) as job:
        cache(job, "d/sub/k")
        take_requests(s3)
        for method, key in ("PUT", ""), ("DELETE", "k"), ("DELETE", ""):
            job.ask(method, "/bucket/d/sub/" + key)
        assert take_requests(s3) == {"put": 1, "delete": 2}


def test_an_idle_mountpoint_is_not_listed(s3, start, workdir):
    def is_quiet() -> bool:
        outlast(1.5)
        return not take_requests(s3)

    s3.put("d/k", b"old")
    data = Path(workdir, "data")
    with start(*VIEW, "--s3-max-age=500ms"):
        assert [p.read_bytes() for p in data.iterdir()] == [b"old"]
        take_requests(s3)
        acached.wait_for("three intervals without a request", is_quiet)
        s3.put("d/k", b"longer")
        acached.wait_for("the change", lambda: (data / "k").stat().st_size == 6)
        s3.put("d/new", b"")
        acached.wait_for("the new key", lambda: "new" in os.listdir(data))


def test_reads_are_cached_without_the_right_to_list(s3, start):
    s3.put("a/b/k", b"data")
    deny(s3, "list")
    with start() as job:
        for _ in range(3):
            assert job.read("bucket", "a/b/k") == b"data"
        assert take_requests(s3)["get"] == 1
        for _ in range(3):
            assert job.ask("GET", "/bucket/a/c/none").status == 404
        assert take_requests(s3) == {"get": 3}


def test_a_directory_is_listed_only_while_that_pays(s3, start):
    dense = ["dense/%d" % i for i in range(150)]
    sparse = ["sparse/%05d" % i for i in range(12000)]
    for key in dense + sparse:
        s3.put(key, b"", STORED)

    def cost(keys: list[str]) -> int:
        for key in keys:
            answer = job.ask("GET", "/bucket/" + key)
            assert answer.body == s3.get(key)
            assert answer.headers["Content-Encoding"] == "gzip"
        n = take_requests(s3)
        return n["head"] + 12 * n["list"]

    with start("--s3-max-age=300ms") as job:
        assert cost(dense) == 0 and cost(sparse[::200]) == 0
        outlast(1)
        assert not take_requests(s3)
    s3.put(dense[-1], b"new", STORED)
    with start() as job:
        assert not take_requests(s3)
        assert cost(dense) < 140
        assert cost(sparse[::200]) <= 60 + 2 * 12


@pytest.mark.full
def test_damaged_headers_of_the_last_run_are_not_served(s3, start, workdir):
    for i in range(60):
        s3.put(str(i), b"", STORED)
    for _ in range(2):
        with start() as job:
            for key in s3.keys():
                answer = job.ask("GET", "/bucket/" + key)
                assert answer.headers["Content-Type"] == "text/csv"
        file, = Path(workdir).rglob("answers")
        file.write_bytes(b"bad".join(file.read_bytes().rsplit(b"csv", 1)))


def test_a_slow_storage_does_not_stop_cached_reads(s3, start):
    s3.put("k", b"")
    with start("--s3-max-age=1ms") as job:
        job.read("bucket", "k")
        _, release = hold_next(s3, "head")
        outlast(0.001)
        for _ in range(3):
            job.read("bucket", "k")
        release.set()
    assert "4 through the cache" in job.log.read_text()


def test_another_key_needs_a_flag(s3, start):
    other = {"access_key": "OTHER", "secret_key": "other"}
    with start() as job:
        answer = job.ask("DELETE", "/bucket/k", user=other)
        assert answer.status == 403 and b"--s3-any-key" in answer.body
        # With awscrt installed, botocore refuses a lifetime of 0.
        expired = job.s3.generate_presigned_url(
            "get_object", {"Bucket": "bucket", "Key": "k"}, 1)
        time.sleep(2)
        assert job.send("GET", expired).status == 403
        assert not s3.requests
    with start("--s3-any-key") as job:
        assert job.ask("DELETE", "/bucket/k", user=other).status == 204


def receive(s: socket.socket, end: bytes = b"\r\n\r\n") -> bytes:
    s.settimeout(acached.PATIENCE_S)
    data = b""
    while not data.endswith(end):
        byte = s.recv(1)
        assert byte, data
        data += byte
    return data


def test_requests_stay_below_the_path_of_an_endpoint(program, workdir):
    with socket.create_server(("127.0.0.1", 0)) as server, job_on(
            "http://%s:%d/team" % server.getsockname(), program,
            workdir) as job:
        server.settimeout(acached.PATIENCE_S)
        for target in "/", "/bucket", "/bucket/k":
            with (job.send_head("GET", target, {}) as client,
                  server.accept()[0] as storage):
                assert receive(storage).decode().split()[1] == "/team" + target
                storage.sendall(b"HTTP/1.1 204 \r\nConnection: close\r\n\r\n")
                receive(client)


def test_both_directions_are_relayed_step_by_step(program, workdir):
    """The test is the client and the storage, so nothing can be held back."""
    refusal = (b"HTTP/1.1 403 No\r\nConnection: close\r\n"
               b"Content-Length: 8\r\n\r\n<Error/>")

    def put(length: int, **headers: str) -> socket.socket:
        return job.send_head("PUT", "/bucket/k",
                             {"Content-Length": length, **headers})

    with socket.create_server(("127.0.0.1", 0)) as server, job_on(
            "http://%s:%d" % server.getsockname(), program, workdir) as job:
        server.settimeout(acached.PATIENCE_S)
        for length in 10, 1 << 30:
            with put(length) as client, server.accept()[0] as storage:
                client.sendall(b"first")
                receive(storage, b"first")
                storage.sendall(refusal)
                assert receive(client, b"<Error/>").startswith(b"HTTP/1.1 403")

        for late in "refusal", "continue", "body":
            with (put(4, Expect="100-continue") as client,
                  server.accept()[0] as storage):
                receive(storage)
                # curl stops waiting for the storage after a second.
                assert not select.select([client], [], [], 1.3)[0]
                if late == "continue":
                    storage.sendall(b"HTTP/1.1 100 Go on\r\n\r\n")
                    assert receive(client).startswith(b"HTTP/1.1 100")
                if late != "refusal":
                    client.sendall(b"body")
                    receive(storage, b"body")
                storage.sendall(refusal)
                got = receive(client, b"<Error/>")
                assert late == "body" or got.startswith(b"HTTP/1.1 403")

        with (put(4, Expect="100-continue") as client,
              server.accept()[0] as storage):
            assert b"100-continue" in receive(storage)
            for status in 100, 102:
                storage.sendall(b"HTTP/1.1 %d Go on\r\n\r\n" % status)
                assert receive(client).startswith(b"HTTP/1.1 %d" % status)
                if status == 100:
                    client.sendall(b"body")
                    receive(storage, b"body")
            storage.sendall(
                b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
            response = http.client.HTTPResponse(client)
            response.begin()
            for _ in range(2):
                storage.sendall(b"1\r\n \r\n")
                assert response.read(1) == b" "
            storage.sendall(b"4\r\n<a/>\r\n0\r\n\r\n")
            assert response.read() == b"<a/>"

            # The same connection to the storage now loses a response.
            job.send_head("PUT", "/bucket/k", {"Content-Length": 0}, client)
            receive(storage)
            storage.close()
            with server.accept()[0] as second:
                second.settimeout(acached.PATIENCE_S)
                assert second.recv(1) == b""
            assert receive(client).startswith(b"HTTP/1.1 503")
