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

from acached import wait_for

USUAL_S = 30  # the wait that all other calls keep

# Says when it is ready, and makes its call after a line of input.  Prints the
# errno of a failure.
PROGRAM = """
import os, signal, sys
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


class Site:
    def __init__(self, cluster):
        self.cluster = cluster
        os.makedirs(cluster.storage)
        for name in ("cached", "open"):
            pathlib.Path(cluster.storage, name).write_text(name)
        self.master = cluster.master_node()
        self.master.argv += ["--set", "master.listen=" + cluster.master]
        cluster.worker_node("worker")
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


def test_only_ordinary_calls_outlast_the_usual_wait(cluster):
    """One test has them all, since each takes half a minute."""
    site = Site(cluster)
    node, idle, squashed = (site.mountpoint("a"), site.mountpoint("idle"),
                            site.mountpoint("root", "-o", "root_squash"))
    top = node.mountpoint
    cached = pathlib.Path(node.at("cached"))
    assert cached.read_text() == "cached"
    write = "fd = os.open(top + '/%s', os.O_CREAT | os.O_WRONLY); " \
        "os.write(fd, b'saved')"
    closer = prepare(top, write % "closed", "os.close(fd)")
    warned = prepare(top, write % "warned", "os.fsync(fd)")
    unsaved = prepare(top, write % "unsaved", "pass")
    # The kernel sends this change without a lookup before it.
    killed = prepare(top, "fd = os.open(top + '/open', os.O_RDONLY)",
                     "os.utime(fd, (1, 1))")
    checked = prepare(squashed.mountpoint, "", "os.listdir(top)")
    opened = os.open(node.at("open"), os.O_RDONLY)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        site.master.kill()
        try:
            for p in closer, warned, killed:
                p.stdin.write(b"\n")
            time.sleep(6)  # The leases expire.
            checked.stdin.write(b"\n")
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
            warned.terminate()
            assert killed.wait(USUAL_S + 10) == -signal.SIGKILL
            assert checked.wait(USUAL_S + 10) == -signal.SIGKILL
            assert select.select([warned.stdout], [], [], USUAL_S + 10)[0]
            assert int(warned.stdout.readline()) == errno.ETIMEDOUT
            assert size.result(USUAL_S + 10) == len("open")
            assert umount.wait(USUAL_S + 10) == 0
            time.sleep(max(0, began + USUAL_S + 3 - time.monotonic()))
            assert closer.poll() is None
            assert not reader.done()
        finally:
            site.master.restart()
        assert reader.result(30) == "cached"
    os.close(opened)
    assert closer.wait(30) == 0
    assert warned.wait(30) == 1
    for name in "/closed", "/warned":
        assert cluster.fs("cat", name).stdout == "saved"
    assert "the masters have a leader again" in node.started.tail(100000)


def test_a_key_sets_the_wait(cluster):
    site = Site(cluster)
    node = site.mountpoint("a", "--set", "fuse.leader-wait=2s")
    site.master.kill()
    began = time.monotonic()
    with pytest.raises(TimeoutError):
        os.mkdir(node.at("new"))
    assert 1.9 < time.monotonic() - began < USUAL_S - 10
    site.master.restart()
