"""Behaviour common to all HTTP gateways, tested through the S3 gateway:
permissions, coherence with mountpoints, downloads, limits, and starting and
stopping."""

import contextlib
import http.client
import os
import random
import resource
import select
import signal
import socket
import struct
import time

import pytest

import acached
import s3_gateway

MIB = 1 << 20
LARGE = 48 * MIB  # more than the socket buffers and a download's queue hold
ANN, STAFF = 4001, 4050


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program, "-o", "acl", "--set", "api.loops=2")


@pytest.fixture(scope="module")
def large():
    return random.Random(1).randbytes(LARGE)


def write(path, content, mode=0o644):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(content)
    os.chmod(path, mode)


def get(gateway, name, **kw):
    """The body of a GET, or its status if it fails."""
    answer = gateway.ask("GET", "/data/" + name, **kw)
    return answer.body if answer.status in (200, 206) else answer.status


def begin(gateway, target):
    """Starts a GET with a small receive window, and reads only the headers."""
    connection = http.client.HTTPConnection(gateway.address, timeout=60)
    connection.connect()
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
    connection.request("GET", target, headers=gateway.sign("GET", target))
    answer = connection.getresponse()
    assert answer.status == 200
    return answer


def rest_of(answer):
    """Reads the rest of a reply; returns it and whether it was complete."""
    got = bytearray()
    with contextlib.suppress(ConnectionError, http.client.IncompleteRead):
        while part := answer.read(MIB):
            got += part
    return bytes(got), answer.length == 0


def dial(gateway):
    host, _, port = gateway.address.rpartition(":")
    return socket.create_connection((host, int(port)), 30)


def begin_upload(gateway, name):
    target = "/data/" + name
    fields = gateway.sign("PUT", target, body=bytes(2 * MIB))
    s = dial(gateway)
    s.sendall(("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n%s"
               "Expect: 100-continue\r\n\r\n" % (
                   target, gateway.address, 2 * MIB,
                   "".join("%s: %s\r\n" % i for i in fields.items()))).encode())
    assert s.recv(100).startswith(b"HTTP/1.1 100 ")
    s.sendall(bytes(MIB))
    return s


def descriptors(pid):
    return len(os.listdir("/proc/%d/fd" % pid))


def descriptors_with_both_loops(gateway, name):
    """A loop keeps the descriptors that it opens for its first download."""
    with contextlib.closing(begin(gateway, "/data/" + name)), \
            contextlib.closing(begin(gateway, "/data/" + name)):
        return descriptors(gateway.cluster.child("api"))


def peak_memory(pid):
    with open("/proc/%d/status" % pid) as f:
        return next(int(line.split()[1]) << 10 for line in f
                    if line.startswith("VmHWM"))


class Apart(s3_gateway.Gateway):
    """A master with the gateway, and workers as separate processes."""

    def __init__(self, cluster, workers, *more):
        self.cluster = cluster
        self.storage = cluster.storage
        os.makedirs(self.storage)
        self.master = cluster.master_node("--set", "api.s3=0", *more)
        cluster.ready = self.master.ready
        self.workers = [cluster.worker_node("w%d" % i) for i in range(workers)]
        cluster.wait_workers(workers)
        cluster.fs("mount", "--writable", "/data", "file://" + self.storage)
        self.root = cluster.add_user("boss", "--uid", "0",
                                     "--rights", "read,write")

    def store(self, name, content):
        """Writes to the storage.  The file is streamed for some seconds,
        because it is too young to be cached."""
        write(os.path.join(self.storage, name), content)


# ---- the namespace ----

def test_permissions_are_those_of_the_mountpoint(gateway):
    ann = gateway.cluster.add_user("ann", "--uid", ANN, "--rights", "read")
    path = gateway.at("data/private/f")
    write(path, b"secret", 0o600)
    refusal = gateway.ask("GET", "/data/private/f", user=ann)
    assert refusal.status == 403
    assert b"mode 0600) does not let the user ann (uid 4001)" in refusal.body
    os.chown(path, ANN, STAFF)
    assert get(gateway, "private/f", user=ann) == b"secret"
    os.chmod(os.path.dirname(path), 0o700)
    assert get(gateway, "private/f", user=ann) == 403
    assert get(gateway, "private/missing", user=ann) == 403
    assert get(gateway, "private/f") == b"secret"
    for granted, answer in ((1, b"secret"), (4, 403)):
        acl = struct.pack("<I" + "HHi" * 5, 2, 1, 7, -1, 2, granted, ANN,
                          4, 0, -1, 16, 7, -1, 32, 0, -1)
        os.setxattr(os.path.dirname(path), "system.posix_acl_access", acl)
        assert get(gateway, "private/f", user=ann) == answer


def test_links_are_followed_inside_of_the_namespace_only(gateway):
    write(gateway.at("data/links/real/f"), b"linked")
    outside = os.path.join(gateway.cluster.dir, "outside")
    write(outside, b"not to be served")
    for name, to in (("dir", "real"), ("file", "../links/dir/f"),
                     ("absolute", outside), ("up", "../../../outside")):
        os.symlink(to, gateway.at("data/links", name))
    assert get(gateway, "links/dir/f") == get(gateway,
                                              "links/file") == b"linked"
    assert get(gateway, "links/absolute") == get(gateway, "links/up") == 404


def test_a_get_sees_the_last_write_acknowledged_to_a_mountpoint(gateway):
    path = gateway.at("data/turns/f")
    for i in range(30):
        content = b"%d" % i * (1 + i % 3 * 40000)
        write(path, content)
        assert get(gateway, "turns/f") == get(gateway, "turns/f") == content
        if i % 10 == 3:
            with open(path, "ab") as f:
                f.write(b"more")
            assert get(gateway, "turns/f") == content + b"more"
        if i % 10 == 6:
            os.unlink(path)
            assert get(gateway, "turns/f") == 404
    os.rename(gateway.at("data/turns"), gateway.at("data/turned"))
    assert (get(gateway, "turns/f"), get(gateway, "turned/f")) == (404, content)


def test_a_warm_get_needs_neither_master_nor_worker(gateway):
    write(os.path.join(gateway.storage, "warm/f"), b"warm" * 25000)
    gateway.cluster.fs("loadMetadata", "-R", "/data")
    gateway.cluster.fs("load", "/data/warm")
    others = [gateway.cluster.child(role) for role in ("master", "worker")]

    def answers_alone():
        """A lease lasts only seconds, so this is retried if the machine
        stalls."""
        assert get(gateway, "warm/f") == b"warm" * 25000
        with dial(gateway) as s:
            fields = gateway.sign("GET", "/data/warm/f")
            try:
                for pid in others:
                    os.kill(pid, signal.SIGSTOP)
                s.sendall(("GET /data/warm/f HTTP/1.1\r\nHost: %s\r\n%s\r\n" % (
                    gateway.address, "".join(
                        "%s: %s\r\n" % i for i in fields.items()))).encode())
                return select.select([s], [], [], 0.5)[0] and \
                    s.recv(100).startswith(b"HTTP/1.1 200 ")
            finally:
                for pid in others:
                    os.kill(pid, signal.SIGCONT)
    acached.wait_for("an answer", answers_alone, 30)


def test_a_cold_get_costs_as_many_storage_requests_as_a_read(
        gateway, bucket, large):
    sizes = {"a/b/small": 100000, "a/b/middle": 3 * MIB, "a/large": LARGE}
    for name, size in sizes.items():
        bucket.put(name, large[:size])

    def cost(mount, read):
        bucket.proxy.reset()
        gateway.cluster.mount_s3("/" + mount, bucket.name,
                                 bucket.proxy.endpoint)
        gateway.cluster.fs("ls", "-R", "/" + mount)
        for name, size in sizes.items():
            assert read(mount + "/" + name) == large[:size]
        return bucket.proxy.counts()

    def by_mountpoint(path):
        with open(gateway.at(path), "rb") as f:
            return f.read()

    theirs = cost("theirs", by_mountpoint)
    ours = cost("ours", lambda path: gateway.ask("GET", "/" + path).body)
    assert ours["bytes"]["get"] == sum(sizes.values())
    # The counts are equal unless something stalls.
    assert ours["requests"]["get"] <= 2 * theirs["requests"]["get"]
    assert ours["requests"].get("head", 0) <= theirs["requests"].get("head", 0)

    # The read detects an object that was replaced in the storage.
    bucket.put("late", b"one")
    gateway.cluster.fs("loadMetadata", "/ours/late")
    assert gateway.ask("HEAD", "/ours/late").status == 200
    bucket.put("late", b"another")
    bucket.proxy.inject({"fault": "latency", "kind": "head", "ms": 500},
                        {"fault": "latency", "kind": "list", "ms": 500})
    assert gateway.ask("GET", "/ours/late").body == b"another"


def test_a_short_cold_range_costs_one_storage_request(gateway, bucket, large):
    bucket.put("f", large)
    gateway.cluster.mount_s3("/short", bucket.name, bucket.proxy.endpoint)
    answer = gateway.ask("GET", "/short/f", {
        "Range": "bytes=%d-%d" % (8 * MIB, 11 * MIB - 1)})
    assert answer.body == large[8 * MIB:11 * MIB]
    assert [size for *_, size in bucket.proxy.log("get")] == [3 * MIB]


# ---- downloads ----

def test_ranges_are_right_from_memory_and_from_the_disk(gateway, large):
    write(os.path.join(gateway.storage, "ranges/f"), large)
    gateway.cluster.fs("loadMetadata", "-R", "/data")
    rng = random.Random(2)

    def ranges():
        for length in (1, 4097, 256 << 10, MIB + 1, 17 * MIB):
            at = rng.randrange(LARGE - length)
            assert get(gateway, "ranges/f", headers={"Range": "bytes=%d-%d" % (
                at, at + length - 1)}) == large[at:at + length]

    ranges()
    gateway.cluster.fs("load", "/data/ranges")
    ranges()
    for where, _, names in os.walk(gateway.cluster.state + "/worker/cache"):
        for name in names:
            with contextlib.suppress(FileNotFoundError), \
                    open(os.path.join(where, name), "rb") as f:
                os.fdatasync(f.fileno())
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    ranges()
    assert get(gateway, "ranges/f") == large


def test_a_version_that_is_replaced_is_sent_to_its_end(gateway, large):
    path = gateway.at("data/replaced/f")
    write(path, large)
    answer = begin(gateway, "/data/replaced/f")
    first = answer.read(MIB)
    write(path + ".new", b"new")
    os.rename(path + ".new", path)
    assert get(gateway, "replaced/f") == b"new"
    gateway.cluster.fs("persist", "/data/replaced")
    rest, whole = rest_of(answer)
    assert first + rest == large[:MIB + len(rest)]
    assert whole


def test_a_download_is_aborted_if_the_storage_loses_its_version(cluster, large):
    """The file is longer than the worker's read-ahead."""
    gateway = Apart(cluster, 1)
    gateway.store("f", large)
    os.truncate(gateway.storage + "/f", 16 << 30)
    answer = begin(gateway, "/data/f")
    assert answer.read(MIB) == large[:MIB]
    gateway.store("g", b"new" * 8 * MIB)
    os.rename(gateway.storage + "/g", gateway.storage + "/f")
    rest, whole = rest_of(answer)
    assert not whole
    assert rest == large[MIB:].ljust(len(rest), b"\0")[:len(rest)]
    assert get(gateway, "f", headers={"Range": "bytes=-3"}) == b"new"


def test_a_download_outlives_its_worker(cluster, large):
    gateway = Apart(cluster, 1)
    gateway.store("f", large)
    api = gateway.master.child("api")
    before = peak_memory(api)
    answer = begin(gateway, "/data/f")
    first = answer.read(MIB)
    gateway.workers[0].kill()
    gateway.workers[0].restart()
    assert first + answer.read() == large
    assert peak_memory(api) - before < LARGE // 2


def test_a_client_that_hangs_up_leaks_nothing(gateway, large):
    write(gateway.at("data/spark/f"), large)
    api = gateway.cluster.child("api")
    before = descriptors_with_both_loops(gateway, "spark/f")
    for _ in range(30):
        answer = begin(gateway, "/data/spark/f")
        assert answer.read(4096) == large[:4096]
        answer.close()
    # Grants and connections to the worker remain open.
    acached.wait_for("closed", lambda: descriptors(api) < before + 10, 25)
    assert get(gateway, "spark/f") == large


# ---- limits ----

@pytest.mark.parametrize("first,again", [
    (b"GET /", b"a"), (b"GET / HTTP/1.1\r\nA: ", b"b"),
    (b"GET / HTTP/1.1\r\n", b"A: b\r\n"),
    (b"PUT /data/x HTTP/1.1\r\nHost: a\r\nContent-Length: 1099511627776\r\n"
     b"\r\n", b"x"),
    (b"PUT /data/x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n",
     b"1000\r\n" + bytes(4096) + b"\r\n")],
    ids=["line", "field", "fields", "body", "chunks"])
def test_an_endless_request_is_refused_early(gateway, first, again):
    block = again * (MIB // len(again))
    with dial(gateway) as s, pytest.raises(ConnectionError):
        s.sendall(first)
        for _ in range(64):
            s.sendall(block)
    assert get(gateway, "x") == 404


@contextlib.contextmanager
def silent(gateway, n):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    if limits[1] < n + 200:
        pytest.skip("%d descriptors are too few" % limits[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    try:
        with contextlib.ExitStack() as stack:
            yield [stack.enter_context(dial(gateway)) for _ in range(n)]
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


@pytest.mark.parametrize("n", [1000, 9000])
def test_idle_connections_do_not_block_other_clients(gateway, n):
    """A gateway accepts at most 8,192 connections."""
    write(gateway.at("data/crowd/f"), b"served")
    api = gateway.cluster.child("api")
    before = descriptors_with_both_loops(gateway, "crowd/f")
    kept = http.client.HTTPConnection(gateway.address, timeout=60)

    def get_by_kept():
        kept.request("GET", "/data/crowd/f",
                     headers=gateway.sign("GET", "/data/crowd/f"))
        return kept.getresponse().read()

    assert get_by_kept() == b"served"
    with silent(gateway, n):
        assert get(gateway, "crowd/f") == get_by_kept() == b"served"
    kept.close()
    acached.wait_for("closed", lambda: descriptors(api) < before + 10, 30)


# ---- the process ----

def seconds_to_stop(pid):
    began = time.monotonic()
    os.kill(pid, signal.SIGTERM)
    acached.wait_for("the api has ended", lambda: not acached.alive(pid),
                     every=0.002)
    return time.monotonic() - began


@pytest.mark.parametrize("away", [None, "master", "worker"])
@pytest.mark.failover
def test_the_gateway_stops_within_a_second(cluster, large, away):
    gateway = Apart(cluster, 1)
    gateway.store("f", large)
    other = gateway.workers[0].pid if away == "worker" else \
        gateway.master.child("master")
    api = acached.wait_for("the api", lambda: listening(gateway))
    download, upload = begin(gateway, "/data/f"), begin_upload(gateway, "new")
    with silent(gateway, 100), upload:
        if away:
            os.kill(other, signal.SIGSTOP)
        try:
            assert seconds_to_stop(api) < 1
        finally:
            os.kill(other, signal.SIGCONT)
    got, whole = rest_of(download)
    assert not whole and got == large[:len(got)]
    assert cluster.fs("stat", "/data/new", check=False).returncode


def listening(gateway):
    """The PID of the api process if it is serving, else None."""
    with contextlib.suppress(ConnectionError):
        gateway.send("GET", "/")
        return gateway.master.child("api")
    return None


def test_the_gateway_returns_on_its_port_after_kill_9(cluster):
    gateway = Apart(cluster, 1)
    assert gateway.address.startswith("127.0.0.1:")
    gateway.store("f", b"again")
    assert get(gateway, "f") == b"again"
    with dial(gateway):
        old = gateway.master.child("api")
        os.kill(old, signal.SIGKILL)
        acached.wait_for("another api",
                         lambda: listening(gateway) not in (None, old), 20)
    assert get(gateway, "f") == b"again"
    cluster.fs("rm", "/data/f")
    assert get(gateway, "f") == 404
