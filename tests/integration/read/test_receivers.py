"""Several threads serve a mountpoint's requests."""

import concurrent.futures
import contextlib
import fcntl
import os
import pathlib
import random
import signal
import subprocess
import threading

import pytest

import acached

THREADED = "acached_fuse_threaded_total"
UPCALLS = "acached_fuse_upcalls_total"
SIZES = [3000, 30000, 100000, 300000] * 8
READERS = 8


class OtherHost:
    address = "127.0.0.1"

    @staticmethod
    def argv(argv):
        return ["unshare", "--uts", "sh", "-c", 'hostname other && exec "$@"',
                "-", *argv]


class Site:
    def __init__(self, cluster, options, host=OtherHost, loops=4):
        self.files = {"f%d" % i: os.urandom(n) for i, n in enumerate(SIZES)}
        self.reads, self.jobs = 0, []
        writer = cluster.start_writable_nodes(1, 1)[1][0]
        self.other = pathlib.Path(writer.mountpoint)
        for name, content in self.files.items():
            (self.other / name).write_bytes(content)
        self.node = cluster.fuse_node(
            "fuse", "-o", options, "--set", "fuse.loops=%d" % loops, "--set",
            "fuse.attr-ttl=10ms", host=host)
        self.top = pathlib.Path(self.node.mountpoint)

    def read_one(self):
        name = random.choice(list(self.files))
        with open(self.top / name, "rb") as f:
            assert f.read() == self.files[name]
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.reads += 1

    @contextlib.contextmanager
    def load(self, *more):
        def repeat(step):
            while not stop.is_set():
                step()

        stop, steps = threading.Event(), [self.read_one] * READERS + list(more)
        with concurrent.futures.ThreadPoolExecutor(len(steps)) as pool:
            self.jobs = [pool.submit(repeat, step) for step in steps]
            try:
                yield
            finally:
                stop.set()
        for job in self.jobs:
            job.result()

    def wait(self, is_done):
        acached.wait_for("the load has run", lambda: is_done() or
                         any(job.done() for job in self.jobs), 60)

    def wait_reads(self, n):
        goal = self.reads + n
        self.wait(lambda: self.reads >= goal)

    def threads_that_replied(self):
        tasks = pathlib.Path("/proc/%d/task" % self.node.child("fuse"))
        return sum("syscw: 0" not in (t / "io").read_text()
                   for t in tasks.iterdir()
                   if (t / "comm").read_text().startswith("receive/"))

    def counts(self):
        m = self.node.metrics("fuse")
        return m[THREADED], sum(n for name, n in m.items() if UPCALLS in name)


@pytest.mark.parametrize("options,host", [
    ("general", OtherHost), ("dataset", OtherHost), ("writable", None)])
def test_other_threads_serve_all_requests_of_readers(cluster, options, host):
    site = Site(cluster, options, host)
    with site.load():
        acached.wait_for("three threads reply",
                         lambda: site.threads_that_replied() == 3, 20)
    before = site.counts()
    with site.load():
        site.wait_reads(300)
    threaded, requests = (b - a for a, b in zip(before, site.counts()))
    assert threaded >= 0.95 * requests > 200


class Log:
    """Has short lines, and lines that stay in a receiver's buffer."""

    def __init__(self, file):
        self.file, self.begun, self.written = file, b"", 0

    def append(self):
        line = os.urandom(random.choice([16, 1000]))
        self.begun += line
        self.written += self.file.write(line)

    def check(self):
        least = self.written
        with open(self.file.name, "rb", 0) as f:
            content = f.read(least + 5000)
        assert len(content) >= least and self.begun.startswith(content)


class Checkpoints:
    """Save n writes `save-n`, renames it to `latest`, and creates and removes
    `marker-n`.  A reader must see a state from the time of its call."""

    def __init__(self, top):
        self.top, self.begun, self.done = top, 0, 0
        self.save()

    @staticmethod
    def content(n):
        return b"%08d" % n * (500 + n % 4 * 50000)

    def save(self):
        n = self.begun = self.done + 1
        for name in ("save-%d" % n, "marker-%d" % n):
            (self.top / name).write_bytes(self.content(n))
        (self.top / ("save-%d" % n)).rename(self.top / "latest")
        (self.top / ("marker-%d" % n)).unlink()
        self.done = n

    def check(self):
        least = self.done
        content = (self.top / "latest").read_bytes()
        n = int(content[:8])
        assert least <= n <= self.begun and content == self.content(n)
        for name in ("save-%d", "marker-%d"):
            assert not (self.top / (name % least)).exists()
            assert name % least not in os.listdir(self.top)
            with contextlib.suppress(FileNotFoundError):
                assert self.content(least + 1).startswith(
                    (self.top / (name % (least + 1))).read_bytes())


def test_a_log_does_not_stop_the_other_threads(cluster):
    site = Site(cluster, "writable")
    with open(site.top / "log", "ab", 0) as f:
        log, before = Log(f), site.counts()
        with site.load(log.append):
            site.wait(lambda: site.reads > 300 and log.written > 50000)
        threaded, requests = (b - a for a, b in zip(before, site.counts()))
    assert threaded >= 0.95 * requests
    assert (site.other / "log").read_bytes() == log.begun


@pytest.mark.parametrize("host", [OtherHost, None], ids=["remote", "local"])
def test_reads_race_with_writes_renames_and_removals(cluster, host):
    site = Site(cluster, "writable", host, loops=3)
    with open(site.top / "log", "ab", 0) as f:
        log, saves = Log(f), Checkpoints(site.top)
        with site.load(log.append, log.check, saves.save, *[saves.check] * 2):
            for n in range(2, 10):
                site.wait(lambda: saves.done >= n)
    threaded, requests = site.counts()
    assert threaded > requests / 2
    assert (site.other / "log").read_bytes() == log.begun
    assert (site.other / "latest").read_bytes() == saves.content(saves.done)


@pytest.mark.parametrize("kernel", ["resends", "does not resend"])
def test_no_request_is_lost_in_a_crash_or_a_handover(cluster, monkeypatch,
                                                     kernel):
    if kernel != "resends":
        monkeypatch.setenv("ACACHED_TEST_NO_RESEND", "1")
    site = Site(cluster, "writable")
    log = Log(open(site.top / "log", "ab", 0))
    with log.file, site.load(log.append):
        for i in range(3):
            site.wait_reads(50)
            acached.wait_for("threads reply", site.threads_that_replied)
            if i % 2:
                cluster.run("restart", site.node.state)
            else:
                os.kill(site.node.child("fuse"), signal.SIGKILL)
        site.wait_reads(50)
    assert (site.other / "log").read_bytes() == log.begun


def test_an_overwrite_on_another_host_is_seen_at_once(cluster):
    def read_latest():
        least = closed
        content = (site.top / "changing").read_bytes()
        assert content[0] >= least and content == version(content[0])

    def version(n):
        return bytes([n]) * (50000 + n)

    site, closed = Site(cluster, "general"), 0
    (site.other / "changing").write_bytes(version(0))
    with site.load(read_latest, read_latest):
        for n in range(1, 20):
            (site.other / "changing").write_bytes(version(n))
            closed = n
            read_latest()
    assert site.counts()[0]


def test_a_lock_does_not_overtake_the_release_before_it(cluster, monkeypatch):
    """The kernel does not wait for the RELEASE that ends a flock."""
    monkeypatch.setenv("FUSE_LOOPS", "4")
    site = Site(cluster, "writable")
    with site.load(), open(site.top / "log", "ab", 0) as log:
        for _ in range(100):
            with open(site.top / "f0", "rb") as f:
                fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
        for content in site.files.values():
            log.write(content)
    assert (site.other / "log").read_bytes() == b"".join(site.files.values())
    assert site.counts()[0]


def test_lookups_in_one_directory_do_not_wait_for_each_other(cluster):
    def lookups():
        return node.metrics("fuse")[UPCALLS + '{kind="lookup"}']

    master = cluster.master_node()
    node = cluster.fuse_node("fuse", "-o", "dataset")
    assert not os.path.exists(node.at("first"))
    goal = lookups() + READERS
    with concurrent.futures.ThreadPoolExecutor(READERS) as pool:
        master.signal(signal.SIGSTOP)
        try:
            for i in range(READERS):
                pool.submit(os.path.exists, node.at(str(i)))
            acached.wait_for("all have arrived", lambda: lookups() >= goal, 10)
        finally:
            master.signal(signal.SIGCONT)


@pytest.mark.parametrize("killed", [0, 2])
def test_readers_of_a_dataset_share_one_listing(cluster, killed):
    def count(name):
        return node.metrics("fuse").get(name, 0)

    master = cluster.master_node()
    node = cluster.fuse_node("fuse", "-o", "dataset")
    assert not os.path.exists(node.at("first"))
    readers = []
    master.signal(signal.SIGSTOP)
    try:
        for _ in range(READERS):
            readers.append(subprocess.Popen(["ls", "-a", node.mountpoint],
                                            stdout=subprocess.PIPE))
            acached.wait_for("it has arrived", lambda: count(
                UPCALLS + '{kind="readdirplus"}') == len(readers), 10)
        for reader in reversed(readers[:killed]):
            reader.kill()
            reader.communicate(timeout=10)
    finally:
        master.signal(signal.SIGCONT)
    for reader in readers[killed:]:
        assert reader.communicate(timeout=10)[0] == b".\n..\n"
    assert 0 < count('acached_rpc_calls_made_total{call="list"}') <= 2
