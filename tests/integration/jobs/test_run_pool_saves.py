"""Jobs share checkpoints, and the objects that they read through --s3."""

import collections
import contextlib
import itertools
import os
import random
import shutil
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import acached
import pytest
import s3_job
from amazon_s3 import AmazonS3, Request, S3Error

MIB = 1 << 20
DATA = random.Random(1).randbytes(18 * MIB)
MODEL = DATA[:2 * MIB + 5]
OBJECTS = {"tiny": b"1", "a b/%41+é": DATA[1:300_000], "model": MODEL,
           "long": DATA}
PERSIST = '"$0" fs persist / >&2'
# Each script leaves a copy of $M at d/model.
SAVES = {
    "plain": "mkdir d; cp $M d/model",
    "synced": "mkdir d; dd if=$M of=d/model bs=1M conv=fsync",
    "synced in parts": "mkdir d; dd if=$M of=d/model bs=1M oflag=sync",
    "out of order": "mkdir d; (printf x; tail -c+2 $M; "
                    "dd if=$M of=d/model count=1 conv=notrunc) > d/model",
    "renamed": "mkdir t; cp $M t/t; mv t/t t/model; mv t d",
    "file renamed later": f"mkdir d; cp $M t; {PERSIST}; mv t d/model",
    "directory renamed later": f"mkdir t; cp $M t/model; {PERSIST}; mv t d",
    "replaced": f"mkdir d; tr a b < $M > d/model; {PERSIST}; cp $M d/model",
    "linked": f"mkdir d; cp $M t; {PERSIST}; ln t d/model; rm t",
    "mode changed": f"mkdir d; cp $M d/model; {PERSIST}; chmod 400 d/model",
    "appended": f"mkdir d; head -c9 $M > d/model; {PERSIST}; "
                "tail -c+10 $M >> d/model",
}


class Node:
    def __init__(self, program: str, home: Path, s3: AmazonS3) -> None:
        self.program, self.home, self.s3 = program, home, s3
        self.env = s3_job.environment(home, s3.endpoint)
        self.env["M"] = str(home / "model")
        self.options: list[str] = []
        (home / "model").write_bytes(MODEL)

    def run(self, prefix: str, script: str, *wrapper: str) -> bytes:
        """Jobs with different prefixes never inherit each other's files."""
        return subprocess.check_output(
            [*wrapper, self.program, "run", "--cache-dir=cache",
             "--cache-size=500M",
             "--ufs", f"s3://bucket/{prefix}", "mnt", *self.options, "--",
             "sh", "-ec", f"cd mnt; {script}", self.program],
            cwd=self.home, env=self.env)

    def start(self, *options: str) -> s3_job.S3Job:
        return s3_job.S3Job(self.program, self.home, self.env, options)

    def job(self, *options: str) -> contextlib.AbstractContextManager:
        return s3_job.running(self.start(*options))

    def take_requests(self) -> collections.Counter:
        requests, self.s3.requests = self.s3.requests, []
        return collections.Counter(q.operation for q in requests)

    def pooled(self) -> set[Path]:
        return set(self.home.glob("cache/*/objects-1/??/" + "?" * 30))

    def await_new_key(self, old: set[Path]) -> set[Path]:
        """Waits until the pool has only one large file, under a new key."""
        def is_done() -> bool:
            now = list(self.pooled())
            return (len(now) == 1 and now[0] not in old and
                    any(p.stat().st_size for p in
                        now[0].parent.glob(now[0].name + ".sums")))
        acached.wait_for("the new key", is_done)
        return self.pooled()


@pytest.fixture
def node(program: str, workdir: str) -> Iterator[Node]:
    with AmazonS3() as s3:
        s3.put("out/", b"")
        yield Node(program, Path(workdir), s3)


def put_objects(node: Node) -> str:
    """Returns a script that prints them."""
    for name, data in OBJECTS.items():
        node.s3.put(f"in/{name}", data)
    return "cat " + " ".join(f"'{name}'" for name in OBJECTS)


def read_objects(job: s3_job.S3Job) -> None:
    for name, data in OBJECTS.items():
        assert job.read("bucket", f"in/{name}") == data


def test_a_mountpoint_finds_what_a_gateway_has_read(node: Node) -> None:
    script = put_objects(node)
    with node.job() as job:
        read_objects(job)
    assert set(node.take_requests()) == {"get"}
    assert node.run("in", script) == b"".join(OBJECTS.values())
    assert not node.take_requests()["get"]


def test_a_gateway_finds_what_a_mountpoint_has_read(node: Node) -> None:
    node.run("in", put_objects(node))
    node.take_requests()
    with node.job() as job:
        read_objects(job)
        assert node.take_requests() == {"head": len(OBJECTS)}


def test_gateways_share_ranges_but_not_old_versions(node: Node) -> None:
    ranges = {"0-9": DATA[:10], "-10": DATA[-10:],
              "9000000-9299999": DATA[9_000_000:9_300_000]}
    for key in ranges:
        node.s3.put(key, DATA)
    node.s3.put("replaced", b"old")
    node.s3.put("collected", b"12345")
    with node.job() as second:
        with node.job() as first:
            assert first.read("bucket", "replaced") == b"old"
            assert first.read("bucket", "collected") == b"12345"
            for key, data in ranges.items():
                assert first.read("bucket", key, Range=f"bytes={key}") == data
        assert node.take_requests() == {"get": 5}
        for key, data in ranges.items():
            assert second.read("bucket", key, Range=f"bytes={key}") == data
            assert node.take_requests() == {"head": 1}, key
        next(p for p in node.pooled() if p.stat().st_size == 5).unlink()
        assert second.read("bucket", "collected") == b"12345"
        assert node.take_requests() == {"get": 1}
        node.s3.put("replaced", b"new")
        assert second.read("bucket", "replaced") == b"new"


def test_a_sweep_of_gateways_fetches_one_copy(node: Node) -> None:
    objects = {str(i): DATA[i:i + 50_000] for i in range(40)}
    for key, data in objects.items():
        node.s3.put(key, data)
    jobs = [node.start() for _ in range(3)]
    with s3_job.running(*jobs), ThreadPoolExecutor(3) as threads:
        for key, data in objects.items():
            reads = [threads.submit(job.read, "bucket", key) for job in jobs]
            assert all(read.result() == data for read in reads)
    requests = node.take_requests()
    assert requests["get"] <= 1.1 * len(objects)
    assert requests.total() <= 3.1 * len(objects)


def test_a_frozen_gateway_does_not_stop_another(node: Node) -> None:
    arrived, thawed = threading.Event(), threading.Event()

    def hold_first(_: Request) -> None:
        if not arrived.is_set():
            arrived.set()
            thawed.wait(acached.PATIENCE_S)

    node.s3.put("k", MODEL)
    with node.job() as a, node.job() as b, ThreadPoolExecutor() as threads:
        node.s3.before = hold_first
        held = threads.submit(a.read, "bucket", "k")
        assert arrived.wait(acached.PATIENCE_S)
        frozen = acached.marked(a.mark)
        try:
            for pid in frozen:
                os.kill(pid, signal.SIGSTOP)
            assert b.read("bucket", "k") == MODEL
        finally:
            for pid in frozen:
                os.kill(pid, signal.SIGCONT)
            thawed.set()
        assert held.result() == MODEL


@pytest.mark.full
def test_a_hit_leaves_the_next_reads_to_the_workers(
        node: Node, make_hosts: Callable) -> None:
    hosts, sizes = make_hosts(2), set(range(1, 50))

    def read(*keys: int) -> collections.Counter:
        jobs = [s3_job.S3Job(
            node.program, node.home, s3_job.environment(node.home, s3.endpoint),
            ["--job=j", "--size=2", f"--rank={i}", f"--cache-dir={cache}"],
            hosts[i].argv([])) for i, cache in enumerate(["cache", "other"])]
        with s3_job.running(*jobs) as job:
            urls = [job.s3.generate_presigned_url(
                "get_object", {"Bucket": "bucket", "Key": str(key)})
                for key in keys]
            assert subprocess.check_output(hosts[0].argv(
                ["curl", "-sf", "--noproxy", "*", *urls])) == b"".join(
                    DATA[:key] for key in keys)
        return node.take_requests()

    with AmazonS3(host=hosts.gateway) as s3:
        node.s3 = s3
        for size in *sizes, 50:
            s3.put(str(size), DATA[:size])
        assert read(*sizes) == {"get": len(sizes)}
        for worker in list(node.home.glob("*/*/*/worker")):
            shutil.rmtree(worker.parent)
        here = {path.stat().st_size for path in node.pooled()}
        assert read(min(here), *list(sizes - here)[:4], 50)["head"] == 5


@pytest.mark.parametrize("how", SAVES)
def test_a_save_just_before_the_exit_is_shared(node: Node, how: str) -> None:
    node.run("out", SAVES[how])
    node.take_requests()
    assert node.run("out/d", "cat model") == MODEL
    assert not node.take_requests()["get"]
    assert len(node.pooled()) == 1


# Each script leaves $M under the names d/a and d/b.
LINKS = {
    "at once": "cp $M t; mv t d/a; ln d/a d/b",
    "later": f"cp $M d/a; {PERSIST}; ln d/a d/b",
    "renamed": f"cp $M a; ln a b; {PERSIST}; mv a b d",
    "first name removed": f"cp $M t; ln t d/a; ln t d/b; {PERSIST}; rm t",
    "rewritten": f"echo > d/a; ln d/a d/b; {PERSIST}; cp $M d/b",
}


@pytest.mark.parametrize("how", LINKS)
def test_each_hard_link_of_a_save_is_shared(node: Node, how: str) -> None:
    node.run("out", "mkdir d; " + LINKS[how])
    assert len(node.pooled()) == 1
    node.take_requests()
    assert node.run("out/d", "cat a b") == MODEL * 2
    assert not node.take_requests()["get"]


def test_a_large_save_costs_the_same_under_each_link(node: Node) -> None:
    (node.home / "model").write_bytes(DATA)
    node.options = ["--set", "cluster.timeout-scale=10"]
    node.run("out", "mkdir d; cp $M d/a; ln d/a d/b")
    node.take_requests()
    heads = []
    for name in "ab":
        assert node.run("out/d", f"ls -l >&2; cat {name}") == DATA
        heads.append(node.take_requests()["head"])
    assert heads[0] == heads[1]


def test_a_link_stays_shared_if_a_later_job_replaces_the_other_name(
        node: Node) -> None:
    (node.home / "model").write_bytes(DATA)
    node.run("out", "mkdir d; cp $M d/last; ln d/last d/best")
    node.run("out", "cmp d/last $M; echo new > t; mv t d/last")
    assert node.run("out/d", "cat last best") == b"new\n" + DATA
    assert not node.take_requests()["get"]


def test_a_gateway_finds_a_hard_link(node: Node) -> None:
    (node.home / "model").write_bytes(MODEL[:1000])
    node.run("out", "cp $M a; ln a b")
    with node.job() as job:
        assert job.read("bucket", "out/b") == MODEL[:1000]
    assert not node.take_requests()["get"]


def test_a_link_that_another_writer_has_replaced_is_fetched(node: Node) -> None:
    node.run("out", "mkdir d; cp $M d/a; ln d/a d/b")
    node.s3.put("out/d/b", MODEL[::-1])
    assert node.run("out/d", "cat a b") == MODEL + MODEL[::-1]


def test_a_save_leaves_the_pool_with_its_last_link(node: Node) -> None:
    node.run("out", f"cp $M a; ln a b; {PERSIST}; rm a b")
    assert not node.pooled()


@pytest.mark.full
def test_many_files_are_linked(node: Node) -> None:
    """Their names do not fit into one reply of the leader."""
    node.run("out", "mkdir -p d/0; split -n 120 $M d/0/; "
                    "for i in $(seq 19); do cp -al d/0 d/$i; done")
    assert len(node.pooled()) == 120
    assert node.run("out/d", "LC_ALL=C; cat */*") == MODEL * 20
    assert not node.take_requests()["get"]


@pytest.mark.full
def test_many_files_are_renamed_and_deleted(node: Node) -> None:
    node.run("out", f"mkdir t u; split -n 400 $M t/; split -n 200 $M u/; "
                    f"{PERSIST}; mv t d; rm -r u")
    assert node.run("out/d", "LC_ALL=C; cat *") == MODEL
    assert not node.take_requests()["get"]
    assert len(node.pooled()) == 400


@pytest.mark.parametrize("rename", ["mkdir d; mv t/model d", "mv t d"])
def test_a_copy_in_parts_stays_shared(node: Node, rename: str) -> None:
    (node.home / "model").write_bytes(DATA * 4)
    node.options = ["--option", "s3.parallel-copy=true"]
    node.run("out", f"mkdir t; cp $M t/model; {PERSIST}; {rename}")
    node.run("out/d", "cmp model $M")
    requests = node.take_requests()
    assert requests["copy_part"] and not requests["get"]
    assert len(node.pooled()) == 1


def test_a_save_with_the_same_etag_stays_shared(node: Node) -> None:
    node.s3.numbers = itertools.repeat(1)
    node.run("out", f"mkdir d; cp $M d/model; {PERSIST}; cp $M d/model")
    assert node.run("out/d", "cat model") == MODEL
    assert not node.take_requests()["get"]


def test_the_key_follows_a_running_writer(node: Node) -> None:
    out, keys = node.home / "out", set()

    def check(name: str, data: bytes) -> None:
        writer.s3.list_objects_v2(Bucket="bucket")  # This persists all.
        keys.update(node.await_new_key(keys))
        assert reader.read("bucket", f"out/{name}") == data
        assert not node.take_requests()["get"]

    with (node.job("--ufs", "s3://bucket/out", "out") as writer,
          node.job("--s3-max-age=0") as reader):
        (out / "t").mkdir()
        (out / "t/t").write_bytes(MODEL)
        check("t/t", MODEL)
        (out / "t/t").rename(out / "t/model")
        check("t/model", MODEL)
        (out / "t").rename(out / "d")
        check("d/model", MODEL)
        with open(node.pooled().pop(), "rb") as shared:
            with open(out / "d/model", "r+b") as f:
                f.write(b"edit")
                f.truncate(2 * MIB)
            check("d/model", b"edit" + MODEL[4:2 * MIB])
            assert shared.read() == MODEL
        (out / "d/model").unlink()
        acached.wait_for("an empty pool", lambda: not node.pooled())


@pytest.mark.parametrize("rename", ["mkdir d; mv t/model d", "mv t d"])
def test_a_rename_of_foreign_bytes_gives_ours_no_key(node: Node,
                                                     rename: str) -> None:
    def replace(key: str) -> None:
        if key == "out/trigger":
            node.s3.put("out/t/model", MODEL[::-1])

    node.s3.changed = replace
    node.run("out", f"mkdir t; cp $M t/model; {PERSIST}; : > trigger; "
                    f"{PERSIST}; {rename}")
    assert node.run("out/d", "cat model") == node.s3.get("out/d/model")


@pytest.mark.parametrize("fault", ["refused", "missing"])
@pytest.mark.parametrize("rename", ["mkdir d; mv t/model d", "mv t d"])
def test_a_failed_rename_gives_no_key(node: Node, rename: str,
                                      fault: str) -> None:
    """Another writer then gives the target the ETag of our source."""
    def fail(q: Request) -> None:
        if q.operation == "copy" and q.key == "out/d/model":
            if fault == "refused":
                raise S3Error(400, "KeyTooLongError")
            node.s3.delete("out/t/model")

    node.s3.numbers = itertools.repeat(1)
    node.s3.before = fail
    with contextlib.suppress(subprocess.CalledProcessError):
        node.run("out", f"mkdir t; cp $M t/model; {PERSIST}; {rename}")
    assert node.take_requests()["copy"]
    node.s3.put("out/d/model", MODEL[::-1])
    assert node.run("out/d", "head -c9 model") == MODEL[::-1][:9]


@pytest.mark.failover
@pytest.mark.full
def test_the_exit_waits_for_a_slow_copy_into_the_cache(node: Node) -> None:
    (node.home / "model").write_bytes(DATA * 2)
    node.run("out", SAVES["out of order"], "strace", "-fo/dev/null",
             "--seccomp-bpf", "-etrace=pwrite64",
             "-einject=pwrite64:delay_enter=25000")
    assert node.run("out/d", "cat model") == DATA * 2
    assert not node.take_requests()["get"]


def test_deleted_checkpoints_leave_the_disk(node: Node) -> None:
    def copies() -> int:
        stats = [p.stat() for p in node.home.glob("cache/**/*") if p.is_file()]
        return len({s.st_ino for s in stats if s.st_size == len(MODEL)})

    node.run("out", f"mkdir d; tee a b c < $M > d/d; {PERSIST}; rm a")
    assert len(node.pooled()) == copies() == 3
    node.run("out", "rm -r b d")
    assert len(node.pooled()) == copies() == 1
