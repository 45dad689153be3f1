"""Prefetch lists on a host without a worker: the files are copied into the
fuse process before the program opens them."""

import os
import signal
import subprocess
import sys
import time

import data
import pytest
import readtree

import acached

MIB = 1 << 20
CALLS = 'acached_rpc_calls_made_total{call="%s"}'
FILES = 'acached_prefetch_remote_files_total{outcome="%s"}'
HELD = "acached_prefetch_remote_bytes"


class OtherHost:
    address = "127.0.0.1"

    @staticmethod
    def argv(argv):
        return ["unshare", "--uts", "sh", "-c", 'hostname other && exec "$@"',
                "-", *argv]


class Remote:
    """A mountpoint that has not been used yet, and uncached files."""

    def __init__(self, cluster, workdir, sizes, *more, mount=()):
        self.cluster = cluster
        self.top = os.path.join(workdir, "source")
        self.sizes = {"d/f%d" % i: size for i, size in enumerate(sizes)}
        self.names = list(self.sizes)
        for i, name in enumerate(self.names):
            data.fill(os.path.join(self.top, name), self.sizes[name], i)
        cluster.master_node()
        self.worker = cluster.worker_node("worker")
        cluster.fs("mount", *mount, "/data", "file://" + self.top)
        self.node = cluster.fuse_node("fuse", *more, host=OtherHost)

    def metric(self, name):
        return self.node.metrics("fuse").get(name, 0)

    def received(self):
        return sum(n for name, n in self.node.metrics("fuse").items()
                   if name.startswith("acached_read_bytes_total"))

    def submit(self, names):
        control = open(self.node.at(".acached", "prefetch"), "wb", buffering=0)
        control.write("".join("data/%s\n" % n for n in names).encode())
        return control

    def wait_received(self, n):
        acached.wait_for("the bytes have arrived", lambda: self.received() >= n)

    def read(self, names):
        for name in names:
            assert not readtree.compare(self.node.at("data"), self.top, name)[1]

    def wait_released(self):
        acached.wait_for("the memory is free", lambda: not self.metric(HELD))


@pytest.mark.parametrize("profile", ["general", "dataset"])
def test_a_reader_of_listed_files_makes_no_calls(cluster, workdir, profile):
    """The files are uncached, then in the page cache, then on the worker."""
    sizes = [100000] * 30 + [1, 3 * MIB + 5]
    r = Remote(cluster, workdir, sizes, "-o", profile, "--set", "fuse.loops=2")

    def prefetch_and_read():
        received = r.received()
        with r.submit(r.names):
            r.wait_received(received + sum(sizes))
            before = r.node.metrics("fuse")
            r.read(r.names)
            after = r.node.metrics("fuse")
        calls = {call: after.get(CALLS % call, 0) - before.get(CALLS % call, 0)
                 for call in ("open", "read")}
        # An open goes to the worker while a lease is being renewed.
        assert calls["read"] == 0 and calls["open"] < len(sizes) / 2
        served = after[FILES % "read"] - before.get(FILES % "read", 0)
        assert served == len(sizes)
        r.wait_released()

    prefetch_and_read()
    with r.submit(r.names):
        # The kernel may have reclaimed a few of them.
        acached.wait_for("they are found in the page cache", lambda: r.metric(
            FILES % "in_page_cache") > len(sizes) / 2)
    acached.wait_for("both lists have ended", lambda: cluster.log_text().count(
        "prefetch list ended") == 2)
    cluster.fs("load", "/data")
    acached.forget_pages(r.node.at("data"), r.names)
    r.wait_released()
    prefetch_and_read()


def test_a_list_stays_within_the_memory_limit(cluster, workdir):
    """With this limit, a mountpoint has 4 MiB for the files of its lists."""
    sizes = [MIB] * 12 + [3 * MIB]
    r = Remote(cluster, workdir, sizes, "--set", "memory.limit=64M")
    with r.submit(r.names):
        for i, name in enumerate(r.names):
            r.wait_received(min(i + 4, len(sizes)) * MIB)
            assert r.metric(HELD) <= 4 * MIB
            r.read([name])
    assert r.metric(FILES % "read") == len(sizes)


def test_a_replaced_file_is_not_served_from_a_list(cluster, workdir):
    r = Remote(cluster, workdir, [100000])
    with r.submit(r.names):
        r.wait_received(100000)
        data.fill(os.path.join(r.top, "new"), 100000, 99)
        os.rename(os.path.join(r.top, "new"), os.path.join(r.top, r.names[0]))
        cluster.fs("loadMetadata", "-R", "/data")
        r.read(r.names)
    r.wait_released()
    assert r.metric(FILES % "unread") == 1


def test_a_partly_copied_writable_file_is_opened_remotely(cluster, workdir):
    """The rest may be uncached, and is retained only for known readers."""
    r = Remote(cluster, workdir, [3 * MIB], "--set", "memory.limit=64M",
               mount=["--writable"])
    acached.wait_for("the load", lambda: not cluster.fs(
        "load", "/data", check=False).returncode, every=0.3)
    with r.submit(r.names):
        r.wait_received(MIB)
        before = r.metric(CALLS % "open")
        r.read(r.names)
        assert r.metric(CALLS % "open") > before


def test_readers_wait_for_a_file_that_is_on_its_way(cluster, workdir):
    """Meanwhile one of them is killed, and the list ends."""
    r = Remote(cluster, workdir, [100000] * 3, "-o", "dataset")
    r.read(r.names[:1])
    reads = 'acached_fuse_upcalls_total{kind="read"}'
    before = r.metric(reads)
    r.worker.signal(signal.SIGSTOP)
    with r.submit(r.names[1:]):
        acached.wait_for("both are requested",
                         lambda: r.metric(HELD) >= 200000)
        killed, patient = [subprocess.Popen(
            [sys.executable, "-c", "import filecmp, sys\n"
             "sys.exit(not filecmp.cmp(*sys.argv[1:], shallow=False))",
             r.node.at("data", name), os.path.join(r.top, name)])
            for name in r.names[1:]]
        acached.wait_for("both wait", lambda: r.metric(reads) >= before + 2)
        killed.kill()
        killed.wait(20)
    acached.wait_for("the list has ended",
                     lambda: "prefetch list ended" in cluster.log_text())
    r.worker.signal(signal.SIGCONT)
    assert patient.wait(30) == 0
    assert r.metric(FILES % "read") >= 1


def test_without_a_list_one_call_opens_checks_and_reads(
        cluster: acached.Cluster, workdir: str) -> None:
    # Read-ahead would cache the last files before they are replaced.
    remote = Remote(cluster, workdir, [1000] * 4 + [MIB, 2 * MIB, 6 * MIB],
                    mount=["--option=acached.preload=false"])
    for name in remote.names:
        os.stat(remote.node.at("data", name))
    written = os.stat(os.path.join(remote.top, remote.names[-1])).st_ctime
    acached.wait_for("files may be cached", lambda: time.time() > written + 3)
    remote.read(remote.names[:1])  # The mountpoint learns of the worker.
    before = [remote.metric(CALLS % call) for call in ("open", "read")]
    remote.read(remote.names[1:3])
    assert remote.metric(CALLS % "open") == before[0]
    assert remote.metric(CALLS % "read") == before[1] + 2
    for name in remote.names[3:]:
        with open(os.path.join(remote.top, name), "wb") as f:
            f.write(b"newer")
        with open(remote.node.at("data", name), "rb") as g:
            assert g.read() == b"newer"
