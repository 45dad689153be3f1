"""Hedged reads: a hung worker does not delay reads of data that another worker
also has.

The targets, 99.9 % of reads within 150 ms for 2 % more bytes, are asserted on
the simulated clock in tests/unit/client/test_hedged_reads.c.
"""

import os
import random
import signal
import threading
import time

import pytest

import data
import library

KIB = 1 << 10
FILES = 16
SIZE = 6144 * KIB  # larger than the part that an open file keeps in memory
LEN = 16 * KIB
READS = 100000
READERS = 4
TOLERATED_S = 0.8  # A silent worker counts as reachable for this long.


class Reader(threading.Thread):
    """Reads at random offsets and records when each read started and ended.  It
    never reads two adjacent pieces, which would trigger read-ahead."""

    def __init__(self, files, contents, reads, seed):
        super().__init__()
        self.files, self.contents = files, contents
        self.reads, self.random = reads, random.Random(seed)
        self.times, self.wrong = [], []

    def run(self):
        try:
            for _ in range(self.reads):
                i = self.random.randrange(FILES)
                at = self.random.randrange(0, SIZE // LEN, 2) * LEN
                start = time.monotonic()
                got = self.files[i].read(LEN, at)
                self.times.append((start, time.monotonic()))
                if got != self.contents[i][at:at + LEN]:
                    self.wrong.append("file %d at %d" % (i, at))
        except Exception as e:  # reported by the main thread
            self.wrong.append(repr(e))


def sent(workers):
    """The bytes that the workers have sent to readers and to each other."""
    return sum(value for w in workers for name, value in w.metrics().items()
               if name.startswith("acached_read_bytes_total"))


def copy_twice(workers, files, contents):
    """Creates second replicas: while a home worker is stopped, its stand-in
    caches what is read."""
    for w in workers:
        w.signal(signal.SIGSTOP)
        try:
            for f, content in zip(files, contents):
                assert f.read(SIZE, 0) == content
        finally:
            w.signal(signal.SIGCONT)
        time.sleep(0.5)


@pytest.fixture
def three_hosts(make_hosts):
    return make_hosts(3)


@pytest.mark.failover
def test_a_worker_that_hangs_is_hardly_noticed(cluster, three_hosts, program,
                                               workdir, monkeypatch, capsys):
    source = os.path.join(workdir, "source")
    os.mkdir(source)
    contents = []
    for i in range(FILES):
        data.fill(os.path.join(source, "%d" % i), SIZE, i)
        with open(os.path.join(source, "%d" % i), "rb") as f:
            contents.append(f.read())
    cluster.master_node(listen=three_hosts.gateway + ":0")
    workers = [cluster.worker_node("worker%d" % i, host=h)
               for i, h in enumerate(three_hosts.all)]
    cluster.wait_workers(3)
    cluster.fs("mount", "/data", "file://" + source)
    cluster.fs("load", "/data")
    monkeypatch.setenv("ACACHED_CLUSTER_KEY_FILE", cluster.key)
    lib = library.Library(library.beside(program), masters=cluster.master)
    files = [lib.open("/data/%d" % i) for i in range(FILES)]
    copy_twice(workers, files, contents)

    before, frozen, chance = sent(workers), [], random.Random(1)
    readers = [Reader(files, contents, READS // READERS, i)
               for i in range(READERS)]
    for r in readers:
        r.start()
    while any(r.is_alive() for r in readers):
        w = chance.choice(workers)
        w.signal(signal.SIGSTOP)
        since, seconds = time.monotonic(), chance.uniform(0.1, 2)
        time.sleep(seconds)
        w.signal(signal.SIGCONT)
        frozen.append((since, since + min(seconds, TOLERATED_S)))
        time.sleep(chance.uniform(0.1, 2))
    for r in readers:
        r.join()
    wrong = [w for r in readers for w in r.wrong]
    times = [t for r in readers for t in r.times]
    took = sorted(end - start for start, end in times)
    meanwhile = sorted(sum(a <= start and end <= b for start, end in times)
                       for a, b in frozen)
    more = (sent(workers) - before) / (READS * LEN) - 1
    for f in files:
        f.close()
    lib.disconnect()
    assert not wrong, wrong[:3]
    with capsys.disabled():
        print("\n    %d reads while a worker of three hung %d times: "
              "99 %% in %.0f ms, 99.9 %% in %.0f ms, all in %.0f ms; "
              "%.2f %% more bytes; reads as it began to hang: %s" % (
                  len(took), len(frozen), took[len(took) * 99 // 100] * 1000,
                  took[len(took) * 999 // 1000] * 1000, took[-1] * 1000,
                  more * 100, meanwhile))
    # Without hedging, every reader would be blocked after about eight reads.
    assert meanwhile[len(meanwhile) * 2 // 3] >= 40, meanwhile
    # A third replica of everything, made if two workers stall at once, adds 6
    # %.
    assert more <= 0.1
