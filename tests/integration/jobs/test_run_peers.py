"""A job finds cached files in the pools of its other nodes
(doc/guides/job-cache.md)."""

from __future__ import annotations

import ctypes
import os
import random
import re
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
from test_run_pool import KIB, MIB, CountingS3, Node, data_set, epoch, storage

import acached
from process import send

full = pytest.mark.full
SMALL = [1, 4097, 128 * KIB + 1] + [20 * KIB] * 77
# Each rank reads and checks its share of the files.
SHARE = ('(cd data; ls | awk "NR % $SIZE == $RANK" | sed "s/.*/&  &/" | '
         "md5sum -c --quiet); ")
SHELL = 'echo; while read -r line; do eval "$line"; echo END; done'
MNT_DETACH = 2


class Running:
    """A job whose ranks run the commands that they are sent."""

    def __init__(self, site: Site, nodes: Sequence[int], options: str) -> None:
        self.site = site
        name = next(site.numbers)
        self.tasks = []
        for rank, node in enumerate(nodes):
            site.cache = site.dir / ("cache%d" % node)
            self.tasks.append(site.launch(
                "--job=%d --rank=%d --size=%d --cache-size=300M %s %s" % (
                    name, rank, len(nodes), storage(), options),
                SHELL, program=site.on_node, NODE=str(node + 1),
                RANK=str(rank), SIZE=str(len(nodes)), HOME=str(site.dir)))
        site.tasks += self.tasks
        for task in self.tasks:
            assert task.stdout.readline(), task.stderr.read()

    def sh(self, script: str, rank: int | None = None) -> str:
        tasks = self.tasks if rank is None else [self.tasks[rank]]
        out = ""
        for task in tasks:
            print(script, file=task.stdin, flush=True)
        for task in tasks:
            for line in iter(task.stdout.readline, "END\n"):
                assert line, task.stderr.read()
                assert "FAILED" not in line
                out += line
        return out

    def calls(self) -> Counter[str]:
        """Counts the calls about pools that all workers have served."""
        out = self.sh("%s admin metrics acached_rpc_calls_served_total"
                      % self.site.program, 0)
        assert 'call="read"' in out or 'call="open"' in out
        calls: Counter[str] = Counter()
        for name, n in re.findall(r'call="pool_(\w+)".*?(\d+)$', out, re.M):
            calls[name] += int(n)
        return +calls

    def end(self) -> None:
        for task in self.tasks:
            print("exit", file=task.stdin, flush=True)
        for task in self.tasks:
            self.site.finish(task, last=False)


class Site(Node):
    """A node is a host name and a cache directory."""

    def __init__(self, cluster: acached.Cluster, s3: CountingS3) -> None:
        super().__init__(cluster, s3)
        self.tasks: list[subprocess.Popen[str]] = []
        self.on_node = ["unshare", "-u", "sh", "-c",
                        'hostname 127.0.0.$NODE; exec "$@"', "sh", self.program]

    def job(self, nodes: Sequence[int], options: str = "") -> Running:
        return Running(self, nodes, options)

    def read(self, nodes: Sequence[int], script: str = SHARE,
             options: str = "") -> tuple[int, Counter[str]]:
        """Returns the bytes that the job has fetched, and its calls."""
        job = self.job(nodes, options)
        job.sh(script)
        job.sh("%s admin waitIdle" % self.program, 0)
        calls = job.calls()
        job.end()
        return self.s3.fetched(), calls

    def pool(self, node: int) -> Path:
        return next(self.dir.glob("cache%d/*/objects-1" % node))

    def files(self, *nodes: int) -> list[Path]:
        return [p for node in nodes for p in self.dir.glob(
            "cache%d/*/objects-1/??/%s" % (node, "?" * 30))]

    def held(self, *nodes: int) -> int:
        return sum({p.name: p.stat().st_size
                    for p in self.files(*nodes)}.values())

    def private_files(self) -> list[Path]:
        return [p for p in self.dir.glob("cache*/*/*/worker/cache/??/*")
                if p.stat().st_nlink == 1]

    def forget_journals(self) -> None:
        """Leaves only the pools, so that the next job has other homes."""
        slots = [p.parent for p in self.dir.glob("cache*/*/*/slot")]
        subprocess.run(["rm", "-r", *slots], check=True)


@pytest.fixture
def site(cluster: acached.Cluster) -> Iterator[Site]:
    if subprocess.run(["unshare", "-u", "true"]).returncode:
        pytest.skip("no UTS namespaces here")
    with CountingS3() as s3:
        made = Site(cluster, s3)
        yield made
        for task in made.tasks:
            if task.returncode is None:
                made.kill(task)


@pytest.mark.parametrize("gone", [
    0, 3, *(pytest.param(n, marks=full) for n in (1, 2))])
def test_a_node_is_replaced(site: Site, gone: int) -> None:
    size = data_set(site.s3, SMALL)
    assert site.read(range(4)) == (size, {})  # Fresh nodes make no call.
    nodes = [n for n in range(5) if n != gone]
    lacked = size - site.held(*nodes)
    fetched, calls = site.read(nodes)
    assert fetched == lacked < size
    assert calls["read"] < calls["find"] <= len(SMALL)
    assert not site.private_files()


@full
@pytest.mark.timeout(900)
@pytest.mark.parametrize("nodes,each", [(6, 3), (16, 8)])
def test_ten_jobs_on_random_nodes(site: Site, nodes: int, each: int) -> None:
    size = data_set(site.s3, SMALL * 3)
    choose, total = random.Random(nodes), Counter[str]()
    for _ in range(10):
        these = choose.sample(range(nodes), each)
        lacked = size - site.held(*these)
        fetched, calls = site.read(these)
        total += calls + Counter(lacked=lacked, fetched=fetched)
    print(size, total)
    assert not site.private_files()
    assert total["fetched"] <= 1.15 * total["lacked"]
    assert total["read"] <= total["find"]


def test_the_blocks_of_a_file_lie_on_many_nodes(site: Site) -> None:
    """There are more nodes than holders in one answer."""
    size = data_set(site.s3, [40 * MIB + 5])
    read = "[ $RANK != 0 ] || " + epoch()
    assert site.read(range(6), read, "--set=block.size=1M")[0] >= size
    site.forget_journals()
    fetched, calls = site.read(range(6, -1, -1), read, "--set=block.size=1M")
    assert fetched == 0 < calls["read"]


def test_damaged_pages_come_from_another_node_or_the_storage(
        site: Site) -> None:
    page = 128 * KIB
    data_set(site.s3, [7 * page + 9] * 12 + [9 * page + 9] * 12)
    for node, pages in (0, (1, 3)), (1, (3, 5)):
        site.read([node])
        for path in site.files(node):
            with open(path, "r+b") as f:
                for n in pages:
                    os.pwrite(f.fileno(), b"damaged", n * page)
    site.forget_journals()
    assert site.read([2, 1, 0])[0] == 24 * page


@full
def test_another_job_caches_files_after_the_start(site: Site) -> None:
    data_set(site.s3, SMALL * 8)
    job = site.job([0, 1], "--option acached.preload=false")
    names = job.sh("ls data | shuf", 0).split()

    def finds_all() -> bool:
        time.sleep(1)
        job.sh("cat %s >/dev/null" % " ".join(
            "data/" + names.pop() for _ in range(15)), 0)
        return not site.s3.fetched()

    site.job([1]).end()
    acached.wait_for("a listing", lambda: finds_all() or job.calls()["list"])
    site.read([1])
    acached.wait_for("the new files", finds_all)
    job.end()


@pytest.mark.failover
@pytest.mark.parametrize("number", [
    signal.SIGSTOP, pytest.param(signal.SIGKILL, marks=full)])
def test_a_node_is_frozen_or_dead(site: Site, number: int) -> None:
    size = data_set(site.s3, SMALL * 2)
    site.read([1, 2])
    site.forget_journals()
    job = site.job([0, 1, 2])
    send(acached.marked(job.tasks[2].mark), signal.SIGSTOP)
    send(acached.marked(job.tasks[2].mark), number)
    began = time.monotonic()
    job.sh(epoch(), 0)
    assert time.monotonic() - began < 30
    assert site.s3.fetched() < size


@full
@pytest.mark.failover
def test_the_pool_of_a_node_hangs(site: Site) -> None:
    """Its subdirectories are FUSE mounts that nobody serves."""
    libc = ctypes.CDLL(None)
    size = data_set(site.s3, SMALL)
    site.read([0, 1])
    site.forget_journals()
    job = site.job([2, 1, 0])
    used = {p.parent.name for p in site.files(0, 1)}
    hung = {}
    try:
        for name in {"%02x" % n for n in range(0, 256, 8)} - used:
            path = bytes(site.pool(1) / name)
            os.mkdir(path)
            hung[path] = os.open("/dev/fuse", os.O_RDWR)
            assert 0 == libc.mount(
                b"hung", path, b"fuse", 0,
                b"fd=%d,rootmode=40000,user_id=0,group_id=0" % hung[path])
        began = time.monotonic()
        job.sh(epoch(), 0)
        assert time.monotonic() - began < 30
    finally:
        for path, fd in hung.items():
            os.close(fd)
            libc.umount2(path, MNT_DETACH)
    assert 0 < site.s3.fetched() < size
    job.end()


@pytest.mark.long
@pytest.mark.timeout(900)
def test_large_pools_are_listed_only_as_needed(site: Site) -> None:
    data_set(site.s3, SMALL)
    site.read([0])
    site.forget_journals()
    pool, names = site.pool(0), random.Random(0)
    for n in range(256):
        subdir = pool / ("%02x" % n)
        subdir.mkdir(exist_ok=True)
        (subdir / "seed").touch()
        for _ in range(4000):
            os.link("%s/seed" % subdir,
                    "%s/%030x" % (subdir, names.getrandbits(120)))
    job = site.job([1, 2, 0])
    job.sh("cat data/$(ls data | head -1) >/dev/null", 0)
    assert job.calls()["list"] <= 1
    job.sh(SHARE)
    assert site.s3.fetched() == 0
    job.end()


def test_local_replicas_enter_the_pool(site: Site) -> None:
    size = data_set(site.s3, [20 * KIB] * 20 + [2 * MIB + 1] * 4)
    job = site.job([0, 1])

    def has_all() -> bool:
        job.sh("for f in data/*; do dd if=$f of=/dev/null bs=4M iflag=direct "
               "status=none; done; %s admin waitIdle" % site.program, 1)
        return site.held(1) == size

    acached.wait_for("the replicas", has_all)
    has_all()
    job.end()
    site.s3.fetched()
    assert site.read([1])[0] == 0
