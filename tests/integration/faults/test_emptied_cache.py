"""Another program removes files from a running worker's cache directory."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from acached import wait_for
from fileio import MIB, noise

FILES = {"f%d" % i: noise(8192, i) for i in range(40)}
SAVED = noise(12 * MIB, 99)


def backing(cache):
    return sorted(cache.glob("[0-9a-f][0-9a-f]/*"))


def empty(cache):
    for path in list(cache.iterdir()):
        shutil.rmtree(path) if path.is_dir() else path.unlink()


def replace(cache):
    shutil.rmtree(cache)
    cache.mkdir(exist_ok=True)


def thin_out(cache):
    for path in backing(cache)[::2]:
        path.unlink()


def remove_draft_data(cache):
    """Leaves the logs."""
    for path in cache.glob("drafts-*/*"):
        if path.name.count(".") == 1:
            path.unlink()


class Site:
    """Each worker has a directory for each of its capacities."""

    def __init__(self, cluster, *workers):
        self.cluster, self.storage = cluster, Path(cluster.storage)
        self.storage.mkdir()
        for name, content in FILES.items():
            (self.storage / name).write_bytes(content)
            os.utime(self.storage / name, (1e9, 1e9))
        cluster.master_node("--set", "replication.durable=%d" % len(workers))
        self.caches, self.workers = [], []
        for w, sizes in enumerate(workers):
            dirs = {Path(cluster.dir, "disk%d%d" % (w, i)): size
                    for i, size in enumerate(sizes.split())}
            self.caches += dirs
            self.workers.append(cluster.worker_node(
                "w%d" % w, "--set", "worker.dirs=" + ",".join(
                    "%s=%s:ssd" % d for d in dirs.items())))
        cluster.wait_workers(len(workers))
        cluster.fs("mount", "--writable", "--write-type", "must_cache", "/",
                   "file://" + cluster.storage)

    def mount(self):
        return Path(self.cluster.fuse_node("f", "-o", "writable").at())

    def cached(self):
        return sum(len(backing(cache)) for cache in self.caches)

    def wait_reported(self, cache):
        text = "has removed files from the cache directory %s" % cache
        wait_for("the warning",
                 lambda: text in self.cluster.admin("report").stdout, 30)

    def health(self):
        return self.cluster.report()["health"]

    def cat(self, name):
        return self.cluster.fs("cat", "/" + name, text=False).stdout


@pytest.mark.parametrize("remove, sizes", [
    (empty, "20M"), (shutil.rmtree, "20M"), (replace, "20M"),
    (thin_out, "20M"), (empty, "20M 20M")])
def test_a_load_fetches_what_was_removed(cluster, remove, sizes):
    s = Site(cluster, sizes)
    cluster.fs("load", "/")
    remove(s.caches[0])
    cluster.fs("load", "/")
    assert s.cached() == len(FILES)
    s.wait_reported(s.caches[0])
    assert s.health()["verdict"] == "healthy"

    wait_for("a new index", (s.caches[0] / "index").exists, 30)
    assert (s.caches[0] / "lock").exists()
    cluster.wait_idle()
    s.workers[0].kill()
    s.workers[0].restart()
    assert s.cached() == len(FILES)
    assert s.cat("f0") == FILES["f0"]


@pytest.mark.parametrize("remove", [empty, thin_out])
def test_an_idle_worker_notices(cluster, remove):
    s = Site(cluster, "20M")
    cluster.fs("load", "/")
    remove(s.caches[0])
    s.wait_reported(s.caches[0])
    wait_for("the block report", lambda: cluster.report()["numbers"][
        "files_with_holders"] == s.cached(), 30)


def test_writes_go_on_in_a_removed_directory(cluster):
    s = Site(cluster, "40M")
    top = s.mount()
    shutil.rmtree(s.caches[0])
    (top / "saved").write_bytes(SAVED)
    cluster.fs("persist", "/saved")
    assert (s.storage / "saved").read_bytes() == SAVED


@pytest.mark.parametrize("remove", [empty, shutil.rmtree, remove_draft_data])
def test_a_file_without_another_replica_is_lost(cluster, remove):
    s = Site(cluster, "20M")
    top = s.mount()
    (top / "saved").write_bytes(SAVED)
    remove(s.caches[0])
    wait_for("the loss", lambda: "files_lost" in json.dumps(s.health()), 60)
    assert "1 unpersisted)" in cluster.admin("report").stdout
    assert cluster.fs("persist", "--timeout", "1s", "/saved",
                      check=False).returncode
    assert not (s.storage / "saved").exists()
    (top / "next").write_bytes(SAVED)  # It needs the space of the lost file.
    assert s.cat("next") == SAVED


def test_a_file_is_restored_from_its_other_replica(cluster):
    s = Site(cluster, "40M", "40M")
    (s.mount() / "saved").write_bytes(SAVED)
    for cache in s.caches:
        empty(cache)
        wait_for("the copy", lambda c=cache: any(c.glob("drafts-*/*")), 60)
        wait_for("its record", lambda: len(
            cluster.fs_json("location", "/saved")["nodes"]) == 2, 60)
    assert s.health()["verdict"] == "healthy"
    cluster.fs("persist", "/saved")
    assert (s.storage / "saved").read_bytes() == SAVED


def test_an_open_file_goes_on_with_its_other_replica(cluster):
    s = Site(cluster, "40M", "40M")
    with open(s.mount() / "saved", "wb", 0) as f:
        f.write(b"first")
        os.fsync(f.fileno())
        empty(s.caches[0])
        f.write(SAVED)
    cluster.fs("persist", "/saved")
    assert (s.storage / "saved").read_bytes() == b"first" + SAVED


def test_an_open_file_without_another_replica_fails(cluster):
    s = Site(cluster, "40M")
    fd = os.open(s.mount() / "saved", os.O_CREAT | os.O_WRONLY)
    os.write(fd, b"first")
    os.fsync(fd)
    empty(s.caches[0])
    with pytest.raises(OSError), open(fd, "wb", 0) as f:
        f.write(b"second")
        os.fsync(fd)


def test_a_job_is_warned_and_loads_again(cluster):
    os.makedirs(cluster.storage)
    for name, content in FILES.items():
        Path(cluster.storage, name).write_bytes(content)
        os.utime(Path(cluster.storage, name), (1e9, 1e9))
    program, disk = os.path.abspath(cluster.program), Path(cluster.dir, "disk")
    with subprocess.Popen(
            [program, "run", "--read-only", "--cache-dir", "cache", "--set",
             "worker.dirs=%s=30M" % disk, "--ufs", cluster.storage, "./data",
             "--", "sh", "-ec", 'for i in 1 2; do "$0" fs load data >&2; echo; '
             'read x; done; diff -r data "$1"', program, cluster.storage],
            cwd=cluster.dir, env=cluster.env(HOME=cluster.dir), text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE) as job:
        assert job.stdout.readline() == "\n"
        empty(disk)
        print(file=job.stdin, flush=True)
        assert job.stdout.readline() == "\n"
        assert len(backing(disk)) == len(FILES)
        assert any("has removed files" in line for line in job.stderr)
        job.communicate("\n", timeout=60)
    assert job.returncode == 0
