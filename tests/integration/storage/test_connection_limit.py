"""A server serves few connections, and lets others wait until one is closed.

Nothing times out or is hedged, so a request that is left waiting hangs.
"""

import os
import pathlib
import threading
import time

import pytest
from test_pushback import count, fill, read_all

import acached
from amazon_s3 import AmazonS3

pytestmark = pytest.mark.timeout(120)


@pytest.fixture
def s3():
    with AmazonS3() as server:
        yield server


def mount(cluster, s3, loops):
    cluster.start("-o", "writable", "--set", "worker.loops=%d" % loops)
    cluster.mount_s3("/d", s3.name, s3.endpoint, "--writable",
                     "--option", "s3.timeout=600")
    top = pathlib.Path(cluster.at("d"))
    os.listdir(top)
    return top


def limit_connections(s3, limit):
    """Answers nothing until a connection has to wait.  Returns the places."""
    places, full = threading.Semaphore(limit), threading.Event()
    serve = s3.server.finish_request

    def serve_in_turn(*connection):
        if not places.acquire(blocking=False):
            full.set()
            places.acquire()
        try:
            serve(*connection)
        finally:
            places.release()

    def before(q):
        if q.operation in ("get", "part"):
            full.wait(60)
            time.sleep(0.02)
    s3.server.finish_request, s3.before = serve_in_turn, before
    return places


@pytest.mark.parametrize("limit, loops", [(3, 1), (8, 3), (20, 1)])
def test_reads_get_their_turn(cluster, s3, limit, loops):
    names = fill(s3, 30 * limit)
    top = mount(cluster, s3, loops)
    places = limit_connections(s3, limit)
    read_all(top, names)
    assert count(s3, "get") == len(names)
    acached.wait_for("a place for another client",
                     lambda: places.acquire(blocking=False))


@pytest.mark.parametrize("loops", [1, 3])
def test_parts_get_their_turn(cluster, s3, loops):
    data = os.urandom(40 << 20)
    top = mount(cluster, s3, loops)
    with open(top / "large", "wb") as f:
        limit_connections(s3, 3)
        f.write(data)
    cluster.fs("persist", "/d")
    same = s3.get("large") == data
    assert same and count(s3, "part") == 5
