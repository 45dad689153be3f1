"""A server serves few connections, and lets others wait until one is closed.

Nothing times out or is hedged, so a request that is left waiting hangs.
"""

import os
import pathlib
import ssl
import subprocess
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


def mount_with_tls(cluster, s3, tmp_path):
    """Returns the directory, and a list that gets each closed connection."""
    key, cert = tmp_path / "key", tmp_path / "cert"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj",
         "/CN=s3", "-keyout", key, "-out", cert, "-addext",
         "subjectAltName=IP:127.0.0.1"], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    serve, closed = s3.server.finish_request, []

    def serve_tls(connection, peer):
        try:
            with context.wrap_socket(connection, server_side=True) as tls:
                serve(tls, peer)
        finally:
            closed.append(peer)
    s3.server.finish_request = serve_tls
    cluster.start("--set", "worker.loops=1")
    cluster.mount_s3("/d", s3.name, s3.endpoint.replace("http:", "https:"),
                     "--option", "s3.ca-file=%s" % cert,
                     "--option", "s3.timeout=600")
    top = pathlib.Path(cluster.at("d"))
    os.listdir(top)
    return top, closed


def test_handshakes_get_their_turn(cluster, s3, tmp_path):
    names = fill(s3, 90)
    top, _ = mount_with_tls(cluster, s3, tmp_path)
    limit_connections(s3, 3)
    read_all(top, names)
    assert count(s3, "get") == len(names)


def test_a_slow_request_after_a_handshake_closes_nothing(cluster, s3, tmp_path):
    names = fill(s3, 4)
    top, closed = mount_with_tls(cluster, s3, tmp_path)
    together = threading.Barrier(len(names), closed.clear)

    def before(q):
        if q.operation == "get" and together.wait(60) == len(names) - 1:
            time.sleep(1.5)
    s3.before = before
    read_all(top, names)
    assert not closed
