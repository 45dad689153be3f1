"""Each process is killed repeatedly while readers verify every byte, in each
mode in which a mountpoint can serve a file."""

import mmap
import os
import random
import subprocess
import sys
import threading
import time

import data
import pytest
import readtree
import syscalls

import acached

SIZES = (1000, 40000, 100000, 1500000, 9000000)
FILES = 15
MODES = {
    "passthrough": (),
    "page-cache": ("--set", "fuse.passthrough=off"),
    "dataset": ("-o", "dataset"),
    "loops": ("--set", "worker.capacity=4M"),
}


def by_read(fd, size):
    return os.pread(fd, size + 1, 0)


def by_mapping(fd, _):
    with mmap.mmap(fd, 0, mmap.MAP_SHARED, mmap.PROT_READ) as m:
        copy = syscalls.memfd_create("copy")
        try:
            # Copy in a system call: its page faults let other threads run, and
            # a failure is an error instead of SIGBUS.
            return os.pread(copy, os.write(copy, m), 0)
        finally:
            os.close(copy)


class Reader(threading.Thread):
    """Reads random files.  It keeps the last `held` ones open and rereads them,
    so that opens overlap and outlive crashes."""

    def __init__(self, want, way, held):
        super().__init__(daemon=True)
        self.want, self.way, self.held = want, way, held
        self.files, self.failure, self.wanted = 0, None, True
        self.start()

    def check(self, path, fd):
        same = self.way(fd, len(self.want[path])) == self.want[path]
        assert same, path
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)

    def run(self):
        opened = []
        try:
            while self.wanted:
                path = random.choice(list(self.want))
                opened.append((path, os.open(path, os.O_RDONLY)))
                self.check(*opened[-1])
                if len(opened) > self.held:
                    self.check(*opened[0])
                    os.close(opened.pop(0)[1])
                self.files += 1
        except (OSError, AssertionError) as e:
            self.failure = e
        finally:
            for _, fd in opened:
                os.close(fd)

    def goes_on(self):
        before = self.files
        acached.wait_for("a reader goes on", lambda: self.failure or
                         self.files > before + 1, 60)
        assert not self.failure


@pytest.fixture
def tree(workdir):
    top = os.path.join(workdir, "source")
    return top, data.make_tree(top, FILES, sizes=SIZES, dirs=3)


@pytest.mark.parametrize("rounds", [3, pytest.param(100, marks=[
    pytest.mark.long, pytest.mark.timeout(900)])])
@pytest.mark.parametrize("mode", MODES)
def test_no_kill_is_seen_in_any_mode(serve, monkeypatch, mode, rounds):
    if mode == "loops":
        monkeypatch.setenv("FUSE_LOOPS", "3")
    served = serve(*MODES[mode])
    cluster, want = served.cluster, {}
    for name in served.names:
        with open(os.path.join(served.top, name), "rb") as f:
            want[os.path.join(served.data, name)] = f.read()
    readers = [Reader(want, way, held)
               for way in (by_read, by_mapping) for held in (0, 2)]
    try:
        for turn in range(rounds):
            began = time.monotonic()
            if turn % 3 == 2:  # Cold files are read too.
                cluster.fs("free", "/s3", check=False)
            for role in random.sample(("fuse", "worker", "master"), 3):
                cluster.wait_restarted(role, cluster.kill(role))
                for r in readers:
                    r.goes_on()
            # The supervisor gives up on a child that dies 60 times in a minute.
            time.sleep(max(0, began + 1.2 - time.monotonic()))
    finally:
        for r in readers:
            r.wanted = False
        for r in readers:
            r.join(60)
    assert not [r.failure for r in readers if r.failure or r.is_alive()]
    print("%s: %d kills under %d files" % (mode, 3 * rounds,
                                           sum(r.files for r in readers)))


# Without read-ahead the kernel waits for the READ synchronously, so it can
# interrupt it.
TOUCH = """
import mmap, os, sys
m = mmap.mmap(os.open(sys.argv[1], os.O_RDONLY), 0, prot=mmap.PROT_READ)
m.madvise(mmap.MADV_RANDOM)
m[0]
"""


def test_additional_loops_read_and_can_be_interrupted(serve):
    served = serve("--set", "fuse.loops=3")
    cluster = served.cluster
    cluster.fs("setReplication", "--max", "0", "/s3")

    def handed():
        (of,) = cluster.admin_json("metrics", "--target", "fuse").values()
        return of["acached_fuse_handed_total"]

    def read_small():
        acached.forget_pages(served.data, small)
        for name in small:
            assert not readtree.compare(served.data, served.top, name)[1]
        return handed()

    small = [n for n in served.names
             if os.path.getsize(os.path.join(served.top, n)) < 1 << 20]
    before = acached.wait_for("another loop reads", read_small, 60)
    served.proxy.inject({"fault": "stall"})
    large = set(served.names) - set(small)
    stuck = [subprocess.Popen([sys.executable, "-c", TOUCH,
                               os.path.join(served.data, n)]) for n in large]
    try:
        acached.wait_for("reads wait there", lambda: handed() > before)
        child = cluster.child("fuse")
    finally:
        for p in stuck:
            p.kill()
    for p in stuck:
        p.wait(10)
    served.proxy.clear()
    served.read_all()
    assert cluster.child("fuse") == child


READ_DIRECT = """
import os, sys
os.read(os.open(sys.argv[1], os.O_RDONLY | os.O_DIRECT), 4 << 20)
"""


@pytest.mark.parametrize("profile", ["general", "dataset"])
def test_a_direct_reader_is_killed_while_s3_hangs(serve, profile):
    served = serve("-o", profile)
    name = max(served.names,
               key=lambda n: os.path.getsize(os.path.join(served.top, n)))
    path = os.path.join(served.data, name)
    os.stat(path)

    def reads():
        (of,) = served.cluster.admin_json("metrics", "--target",
                                          "fuse").values()
        return of["acached_fuse_in_flight"]

    served.proxy.inject({"fault": "stall"})
    patient, *ended = [
        subprocess.Popen([sys.executable, "-c", READ_DIRECT, path])
        for _ in range(3)]
    try:
        # Each reader has four or five READs in flight.
        acached.wait_for("all of them wait", lambda: reads() >= 12, 30)
        ended[0].kill()
        ended[1].terminate()
        assert [p.wait(10) for p in ended] == [-9, -15]
    finally:
        served.proxy.clear()
    assert patient.wait(60) == 0
