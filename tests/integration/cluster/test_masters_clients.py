"""Workers, mountpoints, commands and readers keep working through failovers of
three masters, even if they were given the address of only one."""

import os
import re
import signal
import threading
import time

import pytest

import acached
from quorum import Masters, times

# The limit from an election until a worker has registered.  A unit test of the
# heartbeat shows, on a simulated clock, that it does not wait for a heartbeat.
FOLLOW_S = 5


@pytest.fixture
def masters(cluster):
    return Masters(cluster).start_all()


@pytest.fixture
def mounted(masters, tree):
    """A mountpoint with cached files that knows only the third master's
    address."""
    cluster = masters.cluster
    everywhere = cluster.master
    cluster.master = masters["third"].address
    worker = cluster.worker_node("worker")
    fuse = cluster.fuse_node("fuse")
    cluster.master = everywhere
    masters.write("/data", tree[0])
    masters.run("fs", "load", "/data")
    return worker, fuse


def check_followed(worker, leader):
    """Asserts that the worker registered soon after the last election."""
    elected = acached.wait_for("its term has begun",
                               lambda: times(leader, "elected leader"))[-1]

    def registered():
        return [t for t in times(worker, "registered") if t >= elected]
    after = acached.wait_for("the worker is registered", registered)
    seconds = (after[0] - elected).total_seconds()
    print("the worker followed after %.3f s" % seconds)
    assert seconds < FOLLOW_S


def wait_heard(masters, top, names):
    """Waits until every master knows that the worker has cached the files."""
    held = sum(os.path.getsize(os.path.join(top, name)) > 0 for name in names)
    acached.wait_for("all masters know what is cached", lambda: all(
        node.metrics("master")["acached_held_files"] == held
        for node in masters.nodes.values()), 30)


def kept_reports(leader):
    """Whether the leader had the worker's block reports from its time as a
    follower."""
    with open(leader.started.log) as f:
        return re.findall(r'event="worker registered" .*kept_reports=(\d)',
                          f.read())[-1] == "1"


def wait_listed(fuse, name):
    """Asserts that the name appears in time: cached metadata lasts 1 s at
    most."""
    end = time.monotonic() + 2

    def listed():
        late = time.monotonic() > end
        found = name in os.listdir(fuse.mountpoint)
        assert found or not late, name
        return found
    acached.wait_for(name, listed, 60)


class Epochs(threading.Thread):
    """Reads all files repeatedly until end() is called."""

    def __init__(self, *where):
        super().__init__(daemon=True)
        self.where = where
        self.ended = threading.Event()
        self.failure = None
        self.epochs = 0
        self.start()

    def run(self):
        try:
            while not self.ended.is_set():
                acached.read_all(*self.where, "--times", 5, "--shuffle",
                                 self.epochs)
                self.epochs += 5
        except AssertionError as e:
            self.failure = e

    def end(self):
        self.ended.set()
        self.join()
        assert not self.failure, self.failure
        assert self.epochs


@pytest.mark.failover
def test_leaders_die_while_files_are_read(masters, mounted, tree):
    worker, fuse = mounted
    seconds = []
    epochs = Epochs(fuse.at("data"), tree[0])
    for i in range(3):
        wait_heard(masters, *tree)
        old = masters[masters.leader()]
        old.kill()
        seconds.append(masters.write("/after%d" % i, tree[0]))
        wait_listed(fuse, "after%d" % i)
        new = masters[masters.leader()]
        check_followed(worker, new)
        assert kept_reports(new)
        old.restart()
        masters.wait_voters(3)
    epochs.end()
    print("seconds to the next write:", *["%.2f" % s for s in seconds])


@pytest.mark.failover
def test_clients_leave_an_unresponsive_leader(masters, mounted, tree):
    worker, fuse = mounted
    leader = masters[masters.leader()]
    leader.signal(signal.SIGSTOP)
    try:
        seconds = masters.write("/meanwhile", tree[0])
        print("%.2f s to the next write" % seconds)
        assert seconds < 10  # the handshake timeout
        wait_listed(fuse, "meanwhile")
        acached.read_all(fuse.at("data"), tree[0])
        check_followed(worker, masters[masters.leader()])
    finally:
        leader.signal(signal.SIGCONT)


@pytest.mark.failover
def test_a_leader_that_pauses_for_two_seconds_stays(masters, mounted, tree):
    def elections():
        return sum(len(times(node, "elected leader"))
                   for node in masters.nodes.values())

    _, fuse = mounted
    name, before = masters.leader(), elections()
    masters[name].signal(signal.SIGSTOP)
    resume = threading.Timer(2, masters[name].signal, [signal.SIGCONT])
    resume.start()
    masters.write("/meanwhile", tree[0])
    resume.join()
    wait_listed(fuse, "meanwhile")
    assert (masters.leader(), elections()) == (name, before)


def test_open_files_are_read_while_no_master_leads(masters, mounted, tree):
    _, fuse = mounted
    top, names = tree
    files = [os.open(fuse.at("data", name), os.O_RDONLY) for name in names]
    for name in ("first", "second"):
        masters[name].kill()
    for fd, name in zip(files, names, strict=True):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        with open(os.path.join(top, name), "rb") as f:
            want = f.read()
        assert os.pread(fd, len(want) + 1, 0) == want
        os.close(fd)
