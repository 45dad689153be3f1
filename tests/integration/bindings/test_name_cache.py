"""A busy program caches names under leases, and still sees each change."""

import contextlib
import errno
import os
import random
import re
import signal
import subprocess
import sys
import time

import acached
import library
import pytest
from fileio import put
from fuse_counters import wait_sessions
from process import die_with_parent

BUSY = 128  # lookups that start a session
FILE = "/a/b/file"


@pytest.fixture
def nodes(cluster):
    """A master, and a worker that appears to be on another host."""
    os.makedirs(cluster.storage + "/a/b")
    put(cluster.storage + FILE, b"old")
    os.symlink("a/b", cluster.storage + "/link")
    master = cluster.master_node("--set", "master.http=127.0.0.1:0")
    worker = cluster.worker_node("w", "--set", "host.name=far")
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    return master, worker


def calls(node, role="master"):
    return {m[1]: int(n) for name, n in node.metrics(role).items()
            if (m := re.search(r'calls_served_total{call="(\w+)', name))}


def lookups(master):
    served = calls(master)
    return sum(served.get(name, 0) for name in
               ("stat", "lookup", "getattr", "list", "page", "tickets"))


@pytest.fixture
def as_user(cluster, nodes, monkeypatch):
    ann = cluster.add_user("ann", "--uid", "1234", "--gid", "1234")
    monkeypatch.setenv("ACACHED_ACCESS_KEY", ann["access_key"])
    monkeypatch.setenv("ACACHED_SECRET_KEY", ann["secret_key"])
    lib = library.Library(library.beside(cluster.program),
                          masters=cluster.master)
    yield lib
    lib.disconnect()


def replace(cluster, data):
    """Returns how long the cluster took to accept the change."""
    put(cluster.storage + FILE, data)
    began = time.monotonic()
    cluster.fs("ls", "-f", "/a/b")
    return time.monotonic() - began


@contextlib.contextmanager
def script(cluster, text, masters=None):
    env = cluster.env(LIBACACHED=library.beside(cluster.program),
                      PYTHONPATH=acached.TOP + "/contrib/python/src")
    prelude = f"""if True:
        import acached, multiprocessing, os, random
        c = acached.Cluster({masters or cluster.master!r})
        def warm():
            assert set(c.read_many([{FILE!r}] * {BUSY})) == {{b"old"}}
        def forked(target):
            child = multiprocessing.get_context("fork").Process(target=target)
            child.start()
            child.join()
            assert child.exitcode == 0
        """
    with subprocess.Popen([sys.executable, "-Buc", prelude + text], env=env,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True, preexec_fn=die_with_parent) as p:
        try:
            yield p
        finally:
            p.kill()


def test_a_warm_read_is_one_call_to_the_worker(cluster, nodes, as_user, bucket):
    master, worker = nodes
    paths = ["/s3/d/%d" % i for i in range(250)]
    for path in paths:
        bucket.put(path[4:], path.encode())
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    cluster.fs("load", "/s3")
    for most in (10, 0):  # the first epoch and the second
        random.Random(most).shuffle(paths)
        asked, before = lookups(master), calls(worker, "worker")
        assert as_user.read_many(paths) == [p.encode() for p in paths]
        assert lookups(master) - asked <= most
    with contextlib.closing(as_user.open(paths[0])) as f:
        assert f.read(99, 0) == paths[0].encode()
    after = calls(worker, "worker")
    assert after.get("open") == before.get("open")
    assert after["read"] - before["read"] == len(paths) + 1

    with script(cluster, f"""
        def epoch():
            paths = {paths}
            assert c.read_many(paths) == [p.encode() for p in paths]
        epoch()
        forked(epoch)
        forked(epoch)
        epoch()
        """) as p:
        assert p.wait() == 0
    assert lookups(master) - asked <= 3 * 10


def test_descriptors_of_cached_files_are_returned_in_batches(cluster, bucket):
    cluster.master_node()
    worker = cluster.worker_node("w")
    cluster.wait_workers(1)
    paths = ["/s3/%d" % i for i in range(300)]
    for path in paths:
        bucket.put(path[4:], path.encode())
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    cluster.fs("load", "/s3")
    with script(cluster, f"""
        import resource
        resource.setrlimit(resource.RLIMIT_NOFILE, (512, 512))  # 128 grants
        for path in {paths}:
            with c.open(path) as f:
                assert f.read() == path.encode()
        """) as p:
        assert p.wait() == 0
    assert 0 < calls(worker, "worker")["release"] < 60


def test_each_change_is_seen_when_it_returns(cluster, nodes, as_user):
    def expect(result):
        paths = [FILE, "/link/file"]
        assert as_user.read_many(paths * (BUSY // 4)) == [result] * (BUSY // 2)
        before = lookups(nodes[0])
        if isinstance(result, bytes):
            assert [as_user.stat(p).length for p in paths] == [len(result)] * 2
            assert lookups(nodes[0]) == before

    cluster.fs("ls", "-R", "/")
    cluster.fs("setWriteType", "/", "must_cache")
    expect(b"old")
    assert as_user.read_many([FILE + "/x", "/a/x", "/x/y", "/"]) == [
        -errno.ENOTDIR, -errno.ENOENT, -errno.ENOENT, -errno.EISDIR]
    replace(cluster, b"newer")
    expect(b"newer")
    for path in (FILE, "/a/b", "/a", "/"):
        cluster.fs("chmod", "700", path)
        expect(-errno.EACCES)
        cluster.fs("chmod", "755", path)
        expect(b"newer")
    cluster.fs("mv", "/a", "/z")
    expect(-errno.ENOENT)
    cluster.fs("mv", "/z", "/a")
    cluster.fs("chown", "1234", "/a")
    cluster.fs("chmod", "700", "/a")
    expect(b"newer")
    cluster.admin("user", "set", "ann", "--uid", "1235")
    expect(-errno.EACCES)


def test_a_program_that_has_ended_delays_no_writer(cluster, nodes):
    """Its lease would last for at least four more seconds."""
    local = "unix:%s/master/sock" % cluster.state
    for text, masters in (("warm(); forked(warm)", None),
                          ("warm(); os.kill(os.getpid(), 9)", local)):
        with script(cluster, text, masters) as p:
            assert p.wait() == (-9 if masters else 0)
        assert replace(cluster, b"old") < 3
        wait_sessions(cluster, 0)


def test_a_stopped_program_resumes_without_old_names(cluster, nodes):
    with script(cluster, f"""
        warm()
        input("warm\\n")
        print(c.stat({FILE!r}).size)
        """, "unix:%s/master/sock" % cluster.state) as p:
        assert p.stdout.readline() == "warm\n"
        wait_sessions(cluster, 1)
        p.send_signal(signal.SIGSTOP)
        os.waitpid(p.pid, os.WUNTRACED)
        print(file=p.stdin, flush=True)
        assert replace(cluster, b"newer") < 10
        p.send_signal(signal.SIGCONT)
        assert p.stdout.readline() == "5\n"
