"""Retention of written data: workers keep it, in the configured number of
replicas, until it is persisted, and keep a replaced version while it is
open."""

import concurrent.futures
import os
import random
import signal
import time

import pytest

from acached import wait_for
from fileio import files_below

MIB = 1 << 20


class Site:
    """A master, workers keyed by ID, and a directory mounted at /data."""

    def __init__(self, cluster, workdir, workers, capacity="256M", durable=1,
                 write_type="must_cache"):
        self.cluster = cluster
        self.local = os.path.join(workdir, "local")
        self.storage = os.path.join(workdir, "storage")
        os.mkdir(self.storage)
        self.rng = random.Random(1)
        self.master = cluster.master_node(
            "--set", "replication.durable=%d" % durable,
            "--set", "block.size=4M")
        self.workers = {}
        for i in range(1, workers + 1):
            self.workers[i] = cluster.worker_node(
                "worker%d" % i, "--set",
                "worker.dirs=%s=%s" % (self.disk(i), capacity))
            cluster.wait_workers(i)
        cluster.fs("mount", "--writable", "--write-type", write_type, "/data",
                   "file://" + self.storage)

    def disk(self, worker):
        return os.path.join(self.cluster.dir, "disk%d" % worker)

    def write(self, name, size=MIB):
        content = self.rng.randbytes(size)
        with open(self.local, "wb") as f:
            f.write(content)
        self.cluster.fs("copyFromLocal", self.local, "/data/" + name)
        return content

    def read(self, name):
        return self.cluster.fs("cat", "/data/" + name, text=False).stdout

    def stored(self, name):
        try:
            with open(os.path.join(self.storage, name), "rb") as f:
                return f.read()
        except FileNotFoundError:
            return None

    def stat(self, name):
        return self.cluster.fs_json("stat", "/data/" + name)

    def state(self, name):
        return self.stat(name)["persistence"]

    def on_disks(self):
        return sum(st.st_blocks * 512 for i in self.workers
                   for st in files_below(self.disk(i)).values())

    def stop(self, worker):
        node = self.workers[worker]
        node.signal(signal.SIGTERM)
        assert node.started.process.wait(20) == 0
        self.cluster.started.remove(node.started)


def test_space_is_freed_when_files_are_persisted(cluster, workdir):
    s = Site(cluster, workdir, 1, "32M", write_type="async_through")
    files = {str(i): s.write(str(i), 8 * MIB) for i in range(12)}
    cluster.fs("persist", "/data")
    for name, content in files.items():
        assert s.stored(name) == content

    def all_is_free():
        cluster.fs("free", "/data")
        return s.on_disks() < MIB
    wait_for("no draft is left", all_is_free, 20, 0.2)


def test_free_and_replication_limits_keep_unpersisted_data(cluster, workdir):
    s = Site(cluster, workdir, 2)
    content = s.write("a", 5 * MIB)
    assert cluster.fs_json("free", "/data")[0]["bytes"] == 0
    assert s.read("a") == content
    cluster.fs("setReplication", "--max", "0", "/data")
    cluster.fs("free", "--force", "/data")
    assert s.stat("a")["cached"] == "all"
    assert s.read("a") == content
    cluster.admin("fsck")
    cluster.fs("persist", "/data")
    assert s.stored("a") == content


def test_a_file_is_lost_until_its_disk_is_back(cluster, workdir):
    s = Site(cluster, workdir, 1)
    content = s.write("a")
    s.stop(1)
    wait_for("its worker has left", lambda: s.state("a") == "LOST", 30)
    os.rename(s.disk(1), s.disk(1) + ".away")
    s.workers[1].restart()
    cluster.wait_workers(1)
    wait_for("the master knows", lambda: "a file is lost" in cluster.log_text())
    wait_for("it is lost", lambda: s.state("a") == "LOST")
    assert cluster.fs("cat", "/data/a", check=False, text=False).returncode
    s.stop(1)
    os.rename(s.disk(1), s.disk(1) + ".empty")
    os.rename(s.disk(1) + ".away", s.disk(1))
    s.workers[1].restart()
    wait_for("it is back", lambda: s.state("a") == "NOT_PERSISTED")
    assert s.read("a") == content


@pytest.mark.failover
def test_replicas_are_recreated_after_a_loss(cluster, workdir):
    s = Site(cluster, workdir, 3, durable=2)
    content = s.write("a", 5 * MIB)
    first, second = s.stat("a")["holders"]
    third, = set(s.workers) - {first, second}
    s.workers[first].kill()
    wait_for("the third has it", lambda: third in s.stat("a")["holders"], 30,
             0.2)
    s.stop(second)
    assert s.read("a") == content
    cluster.fs("persist", "/data")
    assert s.stored("a") == content


def test_a_drain_moves_unpersisted_data(cluster, workdir):
    s = Site(cluster, workdir, 2)
    content = s.write("a", 5 * MIB)
    worker, = s.stat("a")["holders"]
    assert "may be stopped" in cluster.admin("decommission", worker).stdout
    s.stop(worker)
    assert s.state("a") == "NOT_PERSISTED"
    assert s.read("a") == content


def test_a_drain_of_unpersisted_data_leaves_cached_files(cluster, workdir):
    s = Site(cluster, workdir, 1)
    s.write("too-large", 20 * MIB)
    cluster.fs("persist", "/data")
    s.read("too-large")
    content = s.write("a")
    s.workers[2] = cluster.worker_node("worker2", "--set", "worker.capacity=8M")
    cluster.wait_workers(2)
    for _ in range(2):
        assert "no unpersisted data depends on it" in cluster.admin(
            "decommission", "--unpersisted", 1).stdout
    s.workers[1].kill()
    assert s.read("a") == content


def test_a_drain_reports_why_it_is_not_finished(cluster, workdir):
    s = Site(cluster, workdir, 1)
    content = s.write("a", 20 * MIB)
    s.workers[2] = cluster.worker_node("worker2", "--set", "worker.capacity=8M")
    cluster.wait_workers(2)
    p = cluster.admin("decommission", 1, check=False, seconds=120)
    assert p.returncode == 3 and "must not be stopped" in p.stderr, p
    assert "1 files are not persisted" in p.stderr
    cluster.fs("persist", "/data")
    assert s.stored("a") == content


@pytest.mark.failover
@pytest.mark.timeout(300)
@pytest.mark.parametrize("outage", [
    "frozen", pytest.param("killed", marks=pytest.mark.long)])
def test_an_old_version_is_read_through_an_outage(cluster, workdir, outage):
    """One of its workers is away for 9.5 s, and is declared lost after 9."""
    s = Site(cluster, workdir, 2, write_type="cache_through")
    content = s.rng.randbytes(64 * MIB)
    overwrite(os.path.join(s.storage, "a"), content)
    reader = cluster.fuse_node("reader")
    worker = s.workers[1]
    with open(reader.at("data", "a"), "rb", buffering=0) as f:
        cluster.fs("rm", "/data/a")
        cluster.fs("persist", "/data")
        assert s.stored("a") is None
        if outage == "frozen":
            worker.signal(signal.SIGSTOP)
        else:
            worker.kill()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            read = pool.submit(f.readall)
            time.sleep(9.5)
            if outage == "frozen":
                worker.signal(signal.SIGCONT)
            else:
                worker.restart()
            assert read.result() == content


def overwrite(path, content):
    with open(path, "wb") as f:
        f.write(content)


def rename_over(path, content):
    overwrite(path + ".new", content)
    os.rename(path + ".new", path)


def unlink(path, _):
    os.unlink(path)


@pytest.mark.parametrize("write_type", ["async_through", "cache_through"])
def test_an_open_file_keeps_its_version(cluster, workdir, write_type):
    """Whether the version was unpersisted, cached, or only in the storage."""
    s = Site(cluster, workdir, 2, write_type=write_type)
    cluster.fs("mkdir", "/data/staged")
    cluster.fs("setWriteType", "/data/staged", "must_cache")
    files = {}
    for change in (overwrite, rename_over, unlink):
        name = "staged/" + change.__name__
        files[name] = change, s.write(name, 6 * MIB)
        for where in ("cached-", "cold-"):
            name = where + change.__name__
            files[name] = change, s.rng.randbytes(6 * MIB)
            overwrite(os.path.join(s.storage, name), files[name][1])
    cluster.fs("ls", "-f", "/data")
    for name in files:
        if name.startswith("cached"):
            cluster.fs("load", "/data/" + name)
    writer = cluster.fuse_node("writer", "-o", "writable")
    reader = cluster.fuse_node("reader")
    opened = {name: open(reader.at("data", name), "rb", buffering=0)
              for name in files}
    for name, (change, _) in files.items():
        change(writer.at("data", name), b"new")
    changed = time.monotonic()
    wait_for("the storage has lost the old versions", lambda: all(
        s.stored(name) == (None if change is unlink else b"new")
        for name, (change, _) in files.items() if "staged" not in name), 30)
    # A version that is not open anywhere would be dropped after 4 s.
    time.sleep(max(0, changed + 7 - time.monotonic()))
    for name, (change, content) in files.items():
        with opened[name] as f:
            assert f.readall() == content, name
        if change is not unlink:
            with open(reader.at("data", name), "rb") as f:
                assert f.read() == b"new"
