"""Replicas of hot files, minimum replication, decommissioning and rebalancing.
The simulated hosts are network namespaces with slow links."""

import glob
import os
import re
import signal
import threading
import time

import pytest

import data
import library
from acached import wait_for

MIB = 1 << 20
SIZE = 8 * MIB
RATE = "40mbit"
HOSTS = 4
CLIENTS = 8


class Readers:
    """Clients that repeatedly read and verify one file, each over its own
    connection."""

    def __init__(self, so, masters, path, content):
        self.bytes = 0
        self.wrong = []
        self.ended = False
        self.lock = threading.Lock()
        self.threads = [
            threading.Thread(target=self.run, args=(so, masters, path, content))
            for _ in range(CLIENTS)]
        for t in self.threads:
            t.start()

    def run(self, so, masters, path, content):
        try:
            lib = library.Library(so, masters=masters)
            f = lib.open(path)
            while not self.ended:
                for at in range(0, SIZE, MIB):
                    if f.read(MIB, at) != content[at:at + MIB]:
                        self.wrong.append("other bytes at %d" % at)
                    with self.lock:
                        self.bytes += MIB
                    if self.ended:
                        break
            f.close()
            lib.disconnect()
        except Exception as e:  # reported by the main thread
            self.wrong.append(repr(e))

    def rate(self, seconds):
        """The total throughput in MiB/s over the next `seconds`."""
        before, start = self.bytes, time.monotonic()
        time.sleep(seconds)
        return (self.bytes - before) / MIB / (time.monotonic() - start)

    def end(self):
        self.ended = True
        for t in self.threads:
            t.join(30)
        assert not self.wrong, self.wrong[:3]


def library_of(program):
    found = glob.glob(os.path.join(os.path.dirname(program),
                                   "libacached.so*"))
    if not found:
        pytest.skip("there is no libacached beside " + program)
    return found[0]


def replicas(cluster):
    """The number of replicas that readers are directed to, and the reasons."""
    output = [text for w in cluster.report()["workers"]
              for text in w.get("copies", [])]
    found = re.search(r"(\d+) copies", output[0]) if output else None
    return (int(found.group(1)) - output[0].count("coming") if found else 1,
            output)


def link_counters(hosts, column):
    with open("/proc/net/dev") as f:
        links = dict(line.strip().split(":") for line in f if ":" in line)
    return [int(links[h.veth].split()[column]) for h in hosts.all]


def sent(hosts):
    """The bytes that each host has sent over its link."""
    return link_counters(hosts, 0)


def received(hosts):
    return link_counters(hosts, 8)


def gain_over_one_link(hosts, readers):
    """Over the next 64 MiB that are read: the bytes that readers get for each
    byte on the busiest link, and the throughput in MiB/s."""
    before, first, start = sent(hosts), readers.bytes, time.monotonic()
    wait_for("reads go on", lambda: readers.bytes >= first + 64 * MIB, 60)
    read = readers.bytes - first
    busiest = max(b - a for a, b in zip(before, sent(hosts)))
    return read / busiest, read / MIB / (time.monotonic() - start)


@pytest.fixture
def four_hosts(make_hosts):
    hosts = make_hosts(HOSTS)
    for h in hosts.all:
        h.limit(RATE)
    return hosts


def cache_hot_file(cluster, hosts, workdir):
    """Starts a worker on each host, caches /data/hot on one of them, and
    returns its content."""
    source = os.path.join(workdir, "source")
    os.mkdir(source)
    data.fill(os.path.join(source, "hot"), SIZE, 1)
    with open(os.path.join(source, "hot"), "rb") as f:
        content = f.read()
    cluster.master_node(listen=hosts.gateway + ":0")
    for i, host in enumerate(hosts.all):
        cluster.worker_node("worker%d" % i, host=host)
    cluster.wait_workers(len(hosts.all))
    cluster.fs("mount", "/data", "file://" + source)
    cluster.fs("setReplication", "--max", "1", "/data")
    cluster.fs("load", "/data")
    return content


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_replica_crosses_a_saturated_link_beside_the_readers(
        cluster, make_hosts, program, workdir, monkeypatch, capsys):
    """Compares the bytes that the new replica's host receives with those that
    the readers get meanwhile."""
    hosts = make_hosts(2)
    for h in hosts.all:
        h.limit(RATE)
    content = cache_hot_file(cluster, hosts, workdir)
    monkeypatch.setenv("ACACHED_CLUSTER_KEY_FILE", cluster.key)
    readers = Readers(library_of(program), cluster.master, "/data/hot", content)

    def progress():
        """The bytes that have crossed to the replica and to the readers."""
        copied = received(hosts)[1 - holder]
        return copied, sent(hosts)[holder] - copied

    try:
        wait_for("the link is saturated", lambda: readers.bytes > SIZE, 60)
        holder = max(range(2), key=sent(hosts).__getitem__)
        start = progress()[0]
        cluster.fs("setReplication", "--max", "2", "/data")
        marks = []
        for goal in range(start + MIB // 16, start + SIZE, MIB // 2):
            wait_for("the replica grows", lambda n=goal: progress()[0] >= n,
                     60, 0.01)
            marks.append(progress())
    finally:
        readers.end()

    def share(a, b):
        return (b[0] - a[0]) / max(1, sum(b) - sum(a))

    overall = share(marks[0], marks[-1])
    most = max(share(a, b) for a, b in zip(marks, marks[2:]))
    with capsys.disabled():
        print("\n    beside %d readers, the replica got %.0f %% of the link, "
              "and at most %.0f %% during one MiB"
              % (CLIENTS, 100 * overall, 100 * most))
    assert overall > 0.7 / (CLIENTS + 1)
    assert most < 0.6


@pytest.mark.full
def test_a_hot_file_is_read_from_replicas(
        cluster, four_hosts, program, workdir, monkeypatch, capsys):
    """The links limit the readers.  They must get 2.5 times the bytes that
    the busiest link carries, including repeated reads and other overhead."""
    content = cache_hot_file(cluster, four_hosts, workdir)
    monkeypatch.setenv("ACACHED_CLUSTER_KEY_FILE", cluster.key)

    def explains(words):
        return lambda: words in cluster.fs("explain", "/data/hot",
                                           check=False).stdout

    readers = Readers(library_of(program), cluster.master, "/data/hot",
                      content)
    try:
        readers.rate(2)  # until all have started
        one = readers.rate(6)
        assert replicas(cluster)[0] == 1
        cluster.fs("setReplication", "--max", HOSTS, "/data")
        start = time.monotonic()
        wait_for("a copy on each host", lambda: replicas(cluster)[0] == HOSTS,
                 90, 0.5)
        took = time.monotonic() - start
        for _ in range(10):  # Readers learn of the replicas one by one.
            gain, all_of_them = gain_over_one_link(four_hosts, readers)
            if gain >= 2.5:
                break
        # Over a saturated link, a worker may reply too late for a command.
        why = wait_for("the report", lambda: replicas(cluster)[1], 60)[0]
        wait_for("explain names them", explains("replicas, on workers"), 60)
    finally:
        readers.end()
    with capsys.disabled():
        print("\n    %d clients, links of %s: %.1f MiB/s with 1 copy, %.1f "
              "with %d, which took %.0f s; %.1f times the busiest link\n    %s"
              % (CLIENTS, RATE, one, all_of_them, HOSTS, took, gain, why))
    assert gain >= 2.5
    wait_for("the copies are spare", lambda: replicas(cluster)[0] == 1, 120, 1)
    wait_for("explain says so", explains("a spare replica"), 30)


class Cached:
    """A directory of small files, cached by several workers."""

    def __init__(self, cluster, workdir, workers, files=60):
        self.cluster = cluster
        self.files = files
        self.source = os.path.join(workdir, "source")
        self.names = data.make_tree(self.source, files=files, sizes=(100000,))
        cluster.master_node()
        self.workers = [cluster.worker_node("worker%d" % (i + 1))
                        for i in range(workers)]
        cluster.wait_workers(workers)
        cluster.fs("mount", "/data", "file://" + self.source)
        cluster.fs("load", "/data")

    def held(self):
        """The number of files on each live worker."""
        return [w["numbers"]["files"] for w in self.cluster.report()["workers"]
                if w["live"] and "numbers" in w]

    def remove_storage(self):
        """Makes the storage unavailable, so only cached data can be read."""
        os.rename(self.source, self.source + ".away")

    def compare(self):
        m = self.cluster.fuse_node("fuse")
        for name in self.names:
            with open(m.at("data", name), "rb") as a, \
                    open(os.path.join(self.source + ".away", name), "rb") as b:
                assert a.read() == b.read(), name


@pytest.mark.failover
def test_the_minimum_number_of_replicas_is_maintained(cluster, workdir, capsys):
    c = Cached(cluster, workdir, 3)
    assert sum(c.held()) == c.files
    c.remove_storage()
    start = time.monotonic()
    cluster.fs("setReplication", "--min", "2", "/data")
    wait_for("two copies of each", lambda: sum(c.held()) == 2 * c.files, 40)
    first = time.monotonic() - start
    c.workers[0].kill()
    cluster.wait_workers(2)
    start = time.monotonic()
    wait_for("two again", lambda: sum(c.held()) == 2 * c.files, 40)
    with capsys.disabled():
        print("\n    %d files have 2 copies after %.1f s, and again %.1f s "
              "after a worker was found lost" % (
                  c.files, first, time.monotonic() - start))
    c.compare()


def test_a_directory_that_moves_under_a_policy_gets_it(cluster, workdir):
    source = os.path.join(workdir, "source")
    data.make_tree(os.path.join(source, "new"), files=10, sizes=(1000,))
    os.mkdir(os.path.join(source, "kept"))
    cluster.master_node()
    for name in "worker1", "worker2":
        cluster.worker_node(name)
    cluster.wait_workers(2)
    cluster.fs("mount", "--writable", "/data", "file://" + source)
    cluster.fs("setReplication", "--min", "2", "/data/kept")
    cluster.fs("load", "/data/new")

    def held():
        return sum(w["numbers"]["files"] for w in cluster.report()["workers"])

    assert held() == 10
    cluster.fs("mv", "/data/new", "/data/kept/new")
    wait_for("two replicas of each", lambda: held() == 20, 30)


@pytest.mark.failover
def test_a_worker_is_decommissioned_and_comes_back(cluster, workdir):
    c = Cached(cluster, workdir, 3)
    c.remove_storage()
    assert "may be stopped" in cluster.admin("decommission", "1").stdout
    assert cluster.workers()[1]["decommissioned"]
    c.workers[0].kill()
    c.compare()
    c.workers[0].restart()
    cluster.wait_workers(3)
    assert cluster.workers()[1]["decommissioned"]
    cluster.admin("recommission", "1")
    assert not cluster.workers()[1]["decommissioned"]
    cluster.admin("rebalance")
    c.workers[1].kill()
    cluster.wait_workers(2)
    c.workers[1].restart()
    cluster.wait_workers(3)
    for wrong in ("0", "-1", "x", "99999999999"):
        assert cluster.admin("decommission", wrong, check=False).returncode
    p = cluster.admin("decommission", "77", check=False)
    assert "no such worker has ever registered" in p.stderr


def test_a_worker_that_is_gone_is_not_called_drained(cluster, workdir):
    c = Cached(cluster, workdir, 2, 10)
    c.workers[0].signal(signal.SIGTERM)
    cluster.wait_workers(1)
    gone, = [i for i, w in cluster.workers().items() if not w["live"]]
    p = cluster.admin("decommission", gone, check=False)
    assert p.returncode == 3 and "it is not running" in p.stderr, p
    assert cluster.workers()[gone]["decommissioned"]


def test_the_last_worker_cannot_be_decommissioned(cluster, workdir):
    Cached(cluster, workdir, 1, 3)
    p = cluster.admin("decommission", "1", check=False)
    assert p.returncode and "no other" in p.stderr


def test_rebalance_moves_cached_files_to_a_new_worker(cluster, workdir):
    c = Cached(cluster, workdir, 1)
    c.workers.append(cluster.worker_node("worker2"))
    cluster.wait_workers(2)
    c.remove_storage()
    start = time.monotonic()
    cluster.admin("rebalance", "--rate", "1M")
    took = time.monotonic() - start
    new = c.held()[1]
    assert c.files / 4 < new < c.files * 3 / 4
    assert took > new * 0.1 * 0.8  # files of 0.1 MB
