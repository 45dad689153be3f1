"""`acached run --s3` fetches the next objects of a program's listings."""

import collections
import os
import random
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import acached
import pytest
import s3_job
from amazon_s3 import AmazonS3, S3Error
from botocore.exceptions import ClientError

STORED = {"Content-Type": "text/csv", "x-amz-meta-label": "cat"}


@pytest.fixture
def s3():
    with AmazonS3() as server:
        yield server


@pytest.fixture
def start(s3, program, workdir):
    home = Path(workdir)
    return lambda *options: s3_job.running(s3_job.S3Job(
        program, home, s3_job.environment(home, s3.endpoint),
        ("--s3-max-age=1h", *options)))


def fill(s3: AmazonS3, prefix: str, n: int, size: int = 3000) -> list[str]:
    keys = ["%s%04d.jpg" % (prefix, i) for i in range(n)]
    for key in keys:
        s3.put(key, os.urandom(size), STORED)
    return keys


def listing(job: s3_job.S3Job, prefix: str, page: int = 1000) -> list[str]:
    pages = job.s3.get_paginator("list_objects_v2").paginate(
        Bucket="bucket", Prefix=prefix, PaginationConfig={"PageSize": page})
    return [o["Key"] for p in pages for o in p["Contents"]]


def read(job: s3_job.S3Job, s3: AmazonS3, keys: list[str]) -> None:
    for key in keys:
        got = job.s3.get_object(Bucket="bucket", Key=key)
        assert got["Body"].read() == s3.get(key)
        assert got["ETag"] == s3.objects[key].etag
        assert got["ContentType"] == "text/csv"
        assert got["Metadata"] == {"label": "cat"}


def asked(s3: AmazonS3, operation: str = "get") -> collections.Counter:
    return collections.Counter(
        q.key for q in list(s3.requests) if q.operation == operation)


def await_guesses(s3: AmazonS3, keys: list[str]) -> None:
    acached.wait_for("%s and others are fetched" % keys[0],
                     lambda: asked(s3).keys() >= set(keys))


def test_listed_objects_are_fetched_once_and_ahead(s3, start):
    keys = fill(s3, "d/", 120)
    fill(s3, "e/", 20)
    with start() as job:
        listing(job, "e/")
        read(job, s3, listing(job, "d/", page=25)[:20])
        await_guesses(s3, keys[20:40])
        read(job, s3, keys[20:])
        assert asked(s3) == collections.Counter(keys)
        assert len(s3.requests) == len(keys) + 6
        assert len({q.headers["User-Agent"].split()[0]
                    for q in s3.requests}) == 1
        s3.requests.clear()
        read(job, s3, listing(job, "d/"))
    assert [q.operation for q in s3.requests] == ["list"]
    assert "240 through the cache" in job.log.read_text()
    assert "fetched 351.56KB from" in job.log.read_text()  # 120 * 3000
    s3.requests.clear()
    with start() as job:
        read(job, s3, listing(job, "d/")[:8])
    assert not asked(s3) and asked(s3, "head").keys() <= set(keys[:8])


@pytest.mark.parametrize("order", ["stride", "two prefixes", "folders",
                                   "threads", "ranges", "view", "options"])
def test_other_orders_are_followed(s3, start, order):
    # On a busy machine, a run may begin only after 16 files of each thread.
    n = 200 if order == "threads" else 60
    if order == "folders":
        keys = [k for i in range(20) for k in fill(s3, "d/%02d/" % i, 6)]
    elif order == "two prefixes":
        keys = [k for pair in zip(fill(s3, "d/images/", 60),
                                  fill(s3, "d/labels/", 60)) for k in pair]
    else:
        keys = fill(s3, "d/", 480)[::4] if order == "stride" else fill(
            s3, "d/", n + 60)
    view = ("--ufs", "s3://bucket/d", "data")
    options = {"view": view,
               "options": (*view, "--option=acached.reads-per-second=9999")}
    with start(*options.get(order, ())) as job:
        listing(job, "d/")
        if order == "threads":
            with ThreadPoolExecutor(8) as pool:
                list(pool.map(lambda key: read(job, s3, [key]), keys[:n]))
        elif order == "ranges":
            for key in keys[:n]:
                for part in "bytes=0-999", "bytes=1000-":
                    job.read("bucket", key, Range=part)
        else:
            read(job, s3, keys[:n])
        await_guesses(s3, keys[n:n + 20])
        read(job, s3, keys[n:])
    assert asked(s3) == collections.Counter(keys)


@pytest.mark.parametrize("size, n", [(3000, 20), (6 << 20, 4)])
def test_a_program_that_stops_has_paid_for_the_guesses(s3, start, size, n):
    keys = fill(s3, "d/", 4 * n, size)
    with start() as job:
        read(job, s3, listing(job, "d/")[:n])
        await_guesses(s3, keys[n:n + 1])
        read(job, s3, keys[n:n + 1])
    assert len(asked(s3) | asked(s3, "head")) <= 3 * (n + 1)


@pytest.mark.parametrize("case", [
    "unlisted", "shuffled", "headers", "HEAD", "unsigned",
    "--s3-option=acached.preload=false", "--s3-max-age=0"])
def test_nothing_else_is_fetched_ahead(s3, start, case):
    keys = fill(s3, "d/", 400 if case == "shuffled" else 60,
                600_000 if case == "headers" else 3000)
    chosen = random.Random(1).sample(keys, 30) if case == "shuffled" else (
        keys[:30])
    with start(*[case] * case.startswith("--")) as job:
        if case != "unlisted":
            listing(job, "d/")
        s3.requests.clear()
        for key in chosen:
            if case == "headers":
                job.read("bucket", key, Range="bytes=0-99")
            elif case == "HEAD":
                job.s3.head_object(Bucket="bucket", Key=key)
            elif case == "unsigned":
                with job.send_head("GET", "/bucket/" + key, {}) as s:
                    assert s.recv(4096).startswith(b"HTTP/1.1 200")
            else:
                read(job, s3, [key])
    assert sorted(q.key for q in s3.requests) == sorted(chosen)


@pytest.mark.parametrize("status, code, size", [
    (403, "InvalidObjectState", 3000), (403, "InvalidObjectState", 5 << 20),
    (403, "AccessDenied", 3000), (404, "NoSuchKey", 3000)])
def test_a_failed_guess_leaves_no_trace(s3, start, status, code, size):
    keys = fill(s3, "d/", 200 if size == 3000 else 12, size)

    def refuse(q):
        if q.operation == "get" and q.key >= keys[10]:
            raise S3Error(status, code)
    s3.before = refuse
    with start() as job:
        read(job, s3, listing(job, "d/")[:10])
        await_guesses(s3, keys[10:11])
        s3.before = lambda q: None
        read(job, s3, keys[10:12])
    assert len(asked(s3)) <= 3 * 12
    assert "warning" not in job.log.read_text()


def test_headers_of_small_objects_are_fetched_ahead(s3, start):
    keys = fill(s3, "d/", 30, 300_000)
    with start() as job:
        for n, key in enumerate(listing(job, "d/")):
            if n >= 4:
                await_guesses(s3, [key])
            head = job.read("bucket", key, Range="bytes=0-99")
            assert head == s3.get(key)[:100]
    assert asked(s3) == collections.Counter(keys)


@pytest.mark.parametrize("tries", [False, True])
def test_objects_that_cannot_be_fetched_are_skipped(s3, start, tries):
    keys = fill(s3, "d/", 100)
    archived = keys[10::6]

    def refuse(q):
        if q.operation == "get" and q.key in archived:
            raise S3Error(403, "InvalidObjectState")
    s3.before = refuse
    with start() as job:
        for n, key in enumerate(listing(job, "d/")):
            if n >= 4:
                await_guesses(s3, [key])
            if key not in archived:
                read(job, s3, [key])
            elif tries:
                with pytest.raises(ClientError, match="InvalidObjectState"):
                    job.read("bucket", key)


def test_a_guess_hides_no_write(s3, start):
    keys = fill(s3, "d/", 40)
    made, release, answer = threading.Event(), threading.Event(), s3.answer

    def answer_late(q):
        reply = answer(q)
        if (q.operation, q.key) == ("get", keys[12]) and not made.is_set():
            made.set()
            release.wait(acached.PATIENCE_S)
        return reply
    s3.answer = answer_late
    with start() as job:
        read(job, s3, listing(job, "d/")[:10])
        await_guesses(s3, keys[10:15])
        for key in keys[11:13]:
            job.s3.put_object(Bucket="bucket", Key=key, Body=b"new")
        job.s3.delete_object(Bucket="bucket", Key=keys[13])
        release.set()
        for key in 2 * keys[11:13]:
            assert job.read("bucket", key) == b"new"
        with pytest.raises(ClientError, match="NoSuchKey"):
            job.read("bucket", keys[13])


def test_guesses_are_background_requests(s3, start):
    """The storage holds the guesses, and the program's own read passes them."""
    keys = fill(s3, "d/", 100)
    other = fill(s3, "e/", 1)
    held, release = [], threading.Event()

    def hold(q):
        if q.key in keys[20:] and not release.is_set():
            held.append(q.key)
            release.wait(acached.PATIENCE_S)
    s3.before = hold
    with start("--s3-option=acached.background-requests=3") as job:
        read(job, s3, listing(job, "d/")[:20])
        acached.wait_for("three guesses", lambda: len(held) >= 3)
        read(job, s3, other)
        assert len(held) == 3
        release.set()
        await_guesses(s3, keys[20:40])
        read(job, s3, keys[20:])
    assert asked(s3) == collections.Counter(keys + other)


def test_a_full_cache_fetches_no_guess_twice(s3, start):
    keys = fill(s3, "d/", 120, 1 << 20)
    with start("--cache-size=64M") as job:
        read(job, s3, listing(job, "d/")[:100])
        await_guesses(s3, keys[100:105])
        read(job, s3, keys[100:])
    assert asked(s3) == collections.Counter(keys)


@pytest.mark.parametrize("option", ["acached.preload=no",
                                    "acached.background-requests=0"])
def test_a_wrong_limit_is_refused(s3, program, workdir, option):
    done = subprocess.run(
        [program, "run", "--s3", "--s3-option", option, "--", "true"],
        env=s3_job.environment(Path(workdir), s3.endpoint), cwd=workdir,
        capture_output=True, text=True, check=False)
    assert done.returncode and option + ": expected" in done.stderr
