"""A request that takes far longer than its like is sent a second time.

The slow requests here last until the test ends them, and nothing times out.
"""

import hashlib
import itertools
import os
import threading

import pytest
from test_pushback import count, fill, mount, read_all

from amazon_s3 import AmazonS3, Handler, S3Error

pytestmark = pytest.mark.hedging

PATIENT = "s3.timeout=600", "acached.preload=false"
LARGE = os.urandom(24 << 20)


@pytest.fixture
def s3():
    with AmazonS3() as server:
        server.go = threading.Event()
        yield server
        server.go.set()


def hold_first(s3, matches, then=lambda q: None):
    """Holds the first matching request until s3.go.  Returns those so far."""
    seen, numbers = [], itertools.count()

    def before(q):
        if matches(q):
            seen.append(q)
            if next(numbers):
                then(q)
            else:
                s3.go.wait(600)
    s3.before = before
    return seen


def is_part(number):
    return lambda q: q.query.get("partNumber") == str(number)


def test_reads_lookups_and_pages_are_hedged(cluster, s3):
    names = fill(s3, 2100)
    top = mount(cluster, s3, *PATIENT, writable=False)
    for missing in False, True:
        name = "missing" if missing else names[-1]
        seen = hold_first(s3, lambda q, name=name: name in (
            q.key, q.query.get("prefix")))
        assert (top / name).exists() != missing
        assert len(seen) >= 2
    seen = hold_first(s3, lambda q: "continuation-token" in q.query)
    assert os.listdir(top) == names
    read_all(top, names[1:50])
    seen = hold_first(s3, lambda q: q.key == names[0])
    read_all(top, names[:1])
    assert len(seen) == 2


def test_a_body_that_stops_is_continued(cluster, s3):
    s3.put("large", LARGE)
    top = mount(cluster, s3, *PATIENT)
    numbers = itertools.count()

    class Halting(Handler):
        def do_GET(self):
            if "Range" not in self.headers or next(numbers) != 2:
                return self.serve()
            write = self.wfile.write

            def write_some(data):
                write(data[:10000])
                if len(data) > 10000:
                    s3.go.wait(600)
            self.wfile.write = write_some
            self.serve()
            self.close_connection = True
    s3.server.RequestHandlerClass = Halting
    same = (top / "large").read_bytes() == LARGE
    assert same and next(numbers) > 3


def test_the_first_request_may_still_win(cluster, s3):
    names = fill(s3, 20)
    top = mount(cluster, s3, *PATIENT, "s3.attempts=1")
    read_all(top, names[1:])

    def refuse(_):
        threading.Timer(0.5, s3.go.set).start()
        raise S3Error(403, "AccessDenied")
    seen = hold_first(s3, lambda q: q.operation == "get", refuse)
    read_all(top, names[:1])
    assert len(seen) == 2


def use_md5_etags(s3):
    new_object = s3.new_object
    s3.new_object = lambda data, headers=(), suffix="": new_object(
        data, headers)._replace(
            etag='"%s%s"' % (hashlib.md5(data).hexdigest(), suffix))


def test_a_part_is_hedged(cluster, s3):
    use_md5_etags(s3)
    top = mount(cluster, s3, *PATIENT)
    seen = hold_first(s3, is_part(2))
    (top / "large").write_bytes(LARGE)
    cluster.fs("persist", "/d")
    same = s3.get("large") == LARGE
    assert same and count(s3, "begin") == 1
    assert len(seen) == 2 and seen[0].query == seen[1].query


def test_no_part_is_hedged_unless_etags_are_md5s(cluster, s3):
    """No header of this server says that it encrypts."""
    top = mount(cluster, s3, "s3.timeout=4")
    hold_first(s3, is_part(2))
    (top / "large").write_bytes(LARGE)
    cluster.fs("persist", "/d")
    same = s3.get("large") == LARGE
    assert same and count(s3, "begin") == 1
    assert "no data received for 4 seconds" in cluster.log_text()


@pytest.mark.parametrize("write_type, mode", [
    ("async_through", "wb"), ("through", "xb")])
def test_an_upload_begins_again_without_hedges(cluster, s3, write_type, mode):
    use_md5_etags(s3)
    top = mount(cluster, s3, "s3.timeout=4")
    cluster.fs("setWriteType", "/d", write_type)
    hold_first(s3, is_part(2))
    hold = s3.before

    def before(q):
        if count(s3, "begin") > 1:
            hold(q)
        elif q.operation == "complete":
            raise S3Error(400, "InvalidPart")
    s3.before = before
    with open(top / "large", mode) as f:
        f.write(LARGE)
    cluster.fs("persist", "/d")
    same = s3.get("large") == LARGE
    assert same and not s3.uploads and count(s3, "begin") == 2
    assert "no data received for 4 seconds" in cluster.log_text()


@pytest.mark.parametrize("operation, options", [
    ("put", ()), ("get", ("s3.hedge=false",))])
def test_other_requests_wait_for_their_timeout(cluster, s3, operation, options):
    """A retry comes only after the first request has been given up."""
    names = fill(s3, 20)
    top = mount(cluster, s3, "s3.timeout=4", "acached.preload=false", *options)
    read_all(top, names[1:])
    seen = hold_first(s3, lambda q: q.operation == operation)
    read_all(top, names[:1])
    (top / "new").write_text("new")
    cluster.fs("persist", "/d")
    assert len(seen) == 2
    assert "no data received for 4 seconds" in cluster.log_text()
