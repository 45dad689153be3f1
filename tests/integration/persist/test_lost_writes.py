"""Races in which a call could report success although written bytes are
lost."""

import concurrent.futures
import contextlib
import errno
import os
import signal
import struct
import threading

import pytest
import s3_gateway
from acached import wait_for
from fileio import get, put
from master_socket import MasterSocket
from shared_storage import SharedBucket, SharedDirectory

MIB = 1 << 20
LARGE = b"n" * (24 * MIB)


@pytest.fixture
def pool():
    executor = concurrent.futures.ThreadPoolExecutor(1)
    yield executor
    executor.shutdown(wait=False)


def spill_keys(bucket):
    listed = bucket.s3.list_objects_v2(Bucket=bucket.name).get("Contents", [])
    return [o["Key"] for o in listed if o["Key"].endswith(".spill")]


def close_until_held(m, pool, kind, key):
    """Overwrites f with a file that spills, and closes it in `pool`.  The proxy
    holds the first request of that kind and key."""
    fd = os.open(m.at("f"), os.O_WRONLY | os.O_TRUNC)
    assert os.write(fd, LARGE) == len(LARGE)
    m.bucket.proxy.inject(
        {"fault": "stall", "kind": kind, "key": key, "count": 1})
    closed = pool.submit(os.close, fd)
    wait_for("the move is held",
             lambda: m.bucket.proxy.held() and spill_keys(m.bucket), 60)
    return closed


@pytest.mark.parametrize("names", ["f", "fg"])
def test_close_fails_if_the_spilled_upload_is_gone(
        clusters, bucket, pool, names):
    m = SharedBucket(clusters(), "through", bucket)
    put(m.at("f"), b"old")
    for name in names[1:]:
        os.link(m.at("f"), m.at(name))
    closed = close_until_held(m, pool, "put", bucket.name + "/f")
    bucket.s3.delete_object(Bucket=bucket.name, Key=spill_keys(bucket)[0])
    bucket.proxy.release()
    with pytest.raises(OSError) as e:
        closed.result(60)
    assert e.value.errno == errno.ESTALE
    m.expect(dict.fromkeys(names, b"old"))
    m.cluster.admin("fsck")


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_spill_whose_move_got_no_reply_succeeds(clusters, bucket, pool):
    m = SharedBucket(clusters(), "through", bucket)
    put(m.at("f"), b"old")
    closed = close_until_held(m, pool, "delete", ".spill")
    worker = m.cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)
    bucket.proxy.release()
    wait_for("the move is complete", lambda: not spill_keys(bucket), 60)
    os.kill(worker, signal.SIGKILL)
    closed.result(120)
    same = m.stored() == {"f": LARGE} and get(m.at("f")) == LARGE
    assert same


def test_an_external_file_of_our_length_is_kept_after_a_lost_reply(clusters):
    m = SharedDirectory(clusters(), "async_through")
    for name in "ab":
        put(m.at(name), b"first ")
    m.cluster.fs("persist", "/m")
    fds = [os.open(m.at(name), os.O_WRONLY | os.O_APPEND) for name in "ab"]
    for fd in fds:
        os.write(fd, b"ours")
    wait_for("the worker has the old bytes", lambda: all(
        os.fstat(fd).st_size == 10 for fd in fds) and
        get(m.at("a")) == get(m.at("b")) == b"first ours", 10)
    worker = m.cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)
    for old, new in ("a", "taken"), ("b", "free"):
        m.cluster.fs("mv", "/m/" + old, "/m/" + new)
        # Simulate an earlier attempt whose reply was lost.
        os.rename(os.path.join(m.cluster.storage, old),
                  os.path.join(m.cluster.storage, new))
    m.theirs("taken", b"theirs")
    os.kill(worker, signal.SIGCONT)
    for fd in fds:
        os.close(fd)
    m.expect({"taken": b"theirs", "taken.conflict-ID": b"first ours",
              "free": b"first ours"})


def test_a_delete_with_if_match_keeps_another_writers_file(cluster):
    gateway = s3_gateway.Gateway(cluster)
    etags = {key: gateway.s3.put_object(Bucket=s3_gateway.BUCKET, Key=key,
                                        Body=b"ours")["ETag"] for key in "ab"}
    cluster.fs("persist", "/")
    put(os.path.join(cluster.storage, "a"), b"mine")

    def if_match(request, **_):
        request.headers["If-Match"] = etags[request.url[-1]]

    gateway.s3.meta.events.register("before-sign.s3.DeleteObject", if_match)
    for key in "ab":
        gateway.s3.delete_object(Bucket=s3_gateway.BUCKET, Key=key)
    cluster.fs("persist", "/")
    assert {"a", "b"} & set(os.listdir(cluster.storage)) == {"a"}
    wait_for("their file is shown", lambda: cluster.fs(
        "cat", "/%s/a" % s3_gateway.BUCKET, check=False).stdout == "mine", 30)


class Relay:
    """A proxy for the master's unix socket, where requests are not encrypted.
    It can hold back what clients send."""

    def __init__(self, cluster):
        self.socket = MasterSocket(cluster)
        self.listener, self.address = self.socket.listener, self.socket.address
        self.marker = None
        self.holds, self.released = threading.Event(), threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                server = self.socket.connect()
                for ends in (client, server), (server, client):
                    threading.Thread(target=self.copy, args=ends,
                                     daemon=True).start()

    def copy(self, source, target):
        with contextlib.suppress(OSError), source:
            while data := source.recv(65536):
                if self.marker and self.marker in data:
                    self.holds.set()
                    self.released.wait(120)
                target.sendall(data)


def test_no_commit_escapes_stop_persist(cluster, pool):
    data = b"x" * 1234567
    os.makedirs(cluster.storage)
    cluster.master_node()
    worker = cluster.worker_node("w")
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    relay = Relay(cluster)
    master, cluster.master = cluster.master, relay.address
    at = cluster.fuse_node("fuse", "-o", "writable").at
    cluster.master = master
    fd = os.open(at("f"), os.O_WRONLY | os.O_CREAT)
    os.write(fd, data)
    # appears in the commit request
    relay.marker = struct.pack(">BI", 0xce, len(data))
    closed = pool.submit(os.close, fd)
    assert relay.holds.wait(60)
    cluster.run("stop", "--persist", worker.state)
    relay.released.set()
    with pytest.raises(OSError) as e:
        closed.result(60)
    assert e.value.errno == errno.EIO

    worker.restart()
    cluster.wait_workers(1)
    put(at("g"), b"again")
    cluster.fs("persist", "/g")
    assert get(os.path.join(cluster.storage, "g")) == b"again"
    relay.listener.close()
