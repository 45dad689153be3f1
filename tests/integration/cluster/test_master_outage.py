"""Programs on a mountpoint wait for a leader for longer than for a worker,
unless they are being killed or manage the mountpoint."""

import concurrent.futures
import errno
import json
import os
import pathlib
import select
import signal
import subprocess
import time

import pytest

from acached import NamedHost, wait_for

USUAL_S = 30  # the wait that all other calls keep

# Says when it is ready, and makes its call after a line of input.  Prints the
# errno of a failure.
PROGRAM = """
import fcntl, os, signal, sys
signal.signal(signal.SIGTERM, lambda *_: None)
top = sys.argv[1]
%s
print(flush=True)
input()
try:
    %s
except OSError as e:
    print(e.errno, flush=True)
    raise
"""


class OtherHost(NamedHost):
    address = "127.0.0.1"


class Site:
    def __init__(self, cluster):
        self.cluster = cluster
        os.makedirs(cluster.storage)
        for name in ("cached", "open", "reopened", "examined", "held", "one",
                     "two"):
            pathlib.Path(cluster.storage, name).write_text(name)
        self.master = cluster.master_node()
        self.master.argv += ["--set", "master.listen=" + cluster.master]
        self.worker = cluster.worker_node("worker")
        cluster.wait_workers(1)
        cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)

    def mountpoint(self, name, *more):
        return self.cluster.fuse_node(name, "-o", "writable", *more)


def prepare(top, first, call):
    p = subprocess.Popen(
        ["/usr/bin/python3", "-c", PROGRAM % (first, call), top],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    assert p.stdout.readline() == b"\n"
    return p


def outcome(p):
    """The next number that the program prints."""
    assert select.select([p.stdout], [], [], USUAL_S + 10)[0]
    return int(p.stdout.readline())


def test_only_ordinary_calls_outlast_the_usual_wait(cluster):
    """One test has them all, since each takes half a minute."""
    site = Site(cluster)
    node, idle, squashed = (site.mountpoint("a"), site.mountpoint("idle"),
                            site.mountpoint("root", "-o", "root_squash"))
    deferring = site.mountpoint("deferring", "-o", "async_close")
    top = node.mountpoint
    cached = pathlib.Path(node.at("cached"))
    assert cached.read_text() == "cached"
    write = "fd = os.open(top + '/%s', os.O_CREAT | os.O_WRONLY); " \
        "os.write(fd, b'saved')"
    closer = prepare(top, write % "closed", "os.close(fd)")
    warned = prepare(top, write % "warned", "os.fsync(fd)")
    unsaved = prepare(top, write % "unsaved", "pass")
    reads = "fd = os.open(top + '/%s', os.O_RDONLY)"
    edits = "fd = os.open(top + '/%s', os.O_RDWR)"
    # Their last close is in exit(2), which no signal interrupts.
    finished = prepare(top, write % "finished", "os._exit(0)")
    terminated = prepare(top, write % "terminated", "os._exit(143)")
    holder = prepare(top, edits % "held" + "; fcntl.lockf(fd, fcntl.LOCK_EX)",
                     "os._exit(143)")
    # Both wait for their mountpoint's first lock session.
    locker, quitter = (prepare(deferring.mountpoint, reads % name,
                               "fcntl.flock(fd, fcntl.LOCK_EX)")
                       for name in ("one", "two"))
    examiner = prepare(top, edits % "examined",
                       "print(os.fstat(fd).st_size, flush=True)")
    opener = prepare(top, reads % "reopened",
                     "os.open('/proc/self/fd/%d' % fd, os.O_WRONLY)")
    # The kernel sends this change without a lookup before it.
    killed = prepare(top, reads % "open", "os.utime(fd, (1, 1))")
    checked = prepare(squashed.mountpoint, "", "os.listdir(top)")
    opened = os.open(node.at("open"), os.O_RDONLY)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        # The command is already waiting for a commit when the leader is lost.
        site.worker.signal(signal.SIGSTOP)
        try:
            pathlib.Path(deferring.at("deferred")).write_text("saved")
            persist = pool.submit(cluster.fs, "persist",
                                  deferring.at("deferred"), check=False)
            time.sleep(1)
            site.master.kill()
        finally:
            site.worker.signal(signal.SIGCONT)
        try:
            for p in (opener, killed, closer, warned, finished, terminated,
                      holder, locker, quitter):
                p.stdin.write(b"\n")
            time.sleep(6)  # The leases expire.
            checked.stdin.write(b"\n")
            examiner.stdin.write(b"\n")
            began = time.monotonic()
            reader = pool.submit(cached.read_text)
            size = pool.submit(lambda: os.fstat(opened).st_size)
            umount = subprocess.Popen(["umount", idle.mountpoint])
            interrupted = subprocess.Popen(["cat", node.at("missing")])

            wait_for("the log says so", lambda: "waiting for a leader" in
                     node.started.tail())
            status = cluster.run("status", "--state", node.state, check=False)
            assert "calls wait for a leader" in status.stdout
            status = cluster.run("status", "--state", node.state, "--json",
                                 check=False)
            assert json.loads(status.stdout)[0]["leader_waits"] >= 4

            interrupted.send_signal(signal.SIGINT)
            assert interrupted.wait(5) == -signal.SIGINT
            unsaved.kill()
            assert unsaved.wait(5) == -signal.SIGKILL
            killed.kill()
            checked.kill()
            for p in warned, opener, quitter:
                p.terminate()
            assert killed.wait(USUAL_S + 10) == -signal.SIGKILL
            assert checked.wait(USUAL_S + 10) == -signal.SIGKILL
            for p in warned, opener, quitter:
                assert outcome(p) == errno.ETIMEDOUT
            for p in terminated, holder:
                assert p.wait(USUAL_S + 10) == 143
            assert "master" in persist.result(USUAL_S + 10).stderr
            assert outcome(examiner) == len("examined")
            assert size.result(USUAL_S + 10) == len("open")
            assert umount.wait(USUAL_S + 10) == 0
            time.sleep(max(0, began + USUAL_S + 3 - time.monotonic()))
            for p in closer, finished, locker:
                assert p.poll() is None
            assert not reader.done()
        finally:
            site.master.restart()
        assert reader.result(30) == "cached"
    os.close(opened)
    for p in closer, finished, locker, examiner:
        assert p.wait(30) == 0
    for p in warned, opener, quitter:
        assert p.wait(30) == 1
    for name in "/closed", "/warned", "/finished":
        assert cluster.fs("cat", name).stdout == "saved"
    assert "the masters have a leader again" in node.started.tail(100000)


def test_open_files_wait_for_a_worker_that_has_moved(cluster):
    """Only a leader can report the worker's new port."""
    site = Site(cluster)
    cluster.fs("updateMount", "--write-type", "must_cache", "/")
    node = site.mountpoint("a")
    pathlib.Path(node.at("unpersisted")).write_text("unpersisted")
    read = "fd = os.open(top + '/%s', os.O_RDONLY | os.O_DIRECT)"
    write = "fd = os.open(top + '/%s', os.O_CREAT | os.O_WRONLY)"
    remote = cluster.fuse_node("b", "-o", "writable", host=OtherHost("b"))
    readers = {name: prepare(remote.mountpoint, read % name,
                             "print(len(os.read(fd, 99)), flush=True)")
               for name in ("open", "unpersisted")}
    saver, warned = (prepare(remote.mountpoint, write % name,
                             "os.write(fd, b'saved'); os.fsync(fd)")
                     for name in ("saved", "warned"))
    site.master.kill()
    site.worker.kill()
    site.worker.restart(wait=False)
    try:
        for p in *readers.values(), saver, warned:
            p.stdin.write(b"\n")
        time.sleep(USUAL_S + 3)
        assert all(p.poll() is None for p in (*readers.values(), saver, warned))
        warned.terminate()
        assert outcome(warned) == errno.ETIMEDOUT
    finally:
        site.master.restart()
    for name, p in readers.items():
        assert outcome(p) == len(name)
    assert saver.wait(60) == 0 and warned.wait(60) == 1
    assert cluster.fs("cat", "/saved").stdout == "saved"


def test_a_key_sets_the_wait(cluster):
    site = Site(cluster)
    node = site.mountpoint("a", "--set", "fuse.leader-wait=2s")
    site.master.kill()
    began = time.monotonic()
    with pytest.raises(TimeoutError):
        os.mkdir(node.at("new"))
    assert 1.9 < time.monotonic() - began < USUAL_S - 10
    site.master.restart()
