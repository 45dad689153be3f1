"""How the jobs of an account divide a disk, and `acached cache`
(doc/guides/job-cache.md)."""

import fcntl
import hashlib
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator

import pytest
from test_run_pool import MIB, CountingS3, Node

import acached
import released

full = pytest.mark.full
DAY = 24 * 3600
READ = "(cd data; ls | shuf | sed 's/.*/&  &/' | md5sum -c --quiet)"


class SmallNode(Node):
    """Sizes are shares of its disk.  A running job's journal takes 0.07."""

    def format(self, inodes: int = 8192) -> None:
        subprocess.run(
            "mkdir -p cache; umount -q cache; rm -f image; truncate -s 768M "
            f"image; mkfs.ext4 -qm0 -b4096 -I256 -N{inodes} image; "
            "mount -o loop image cache", shell=True, cwd=self.dir, check=True)
        self.size = sum(shutil.disk_usage(self.cache)[1:])
        self.root = self.cache / "acached-0"

    def put(self, name: str, share: float, each: int = 2 * MIB) -> None:
        for _ in range(round(share * self.size / each)):
            data = random.randbytes(1024) * (each // 1024)
            self.s3.put(f"{name}/{hashlib.md5(data).hexdigest()}", data)

    def read(self, name: str, options: str = "", script: str = READ,
             program: str | None = None) -> float:
        """Returns how much the job has fetched."""
        self.s3.fetched()
        self.sh(f"--ufs s3://bucket/{name} data --read-only {options}", script,
                [program or self.program])
        assert "warning" not in self.errors
        return self.s3.fetched() / self.size

    def hold(self, name: str, options: str = "",
             script: str = READ) -> subprocess.Popen:
        """The job goes on until release(), and then reads again."""
        task = self.launch(f"--ufs s3://bucket/{name} data {options}",
                           f"{script}; echo; read line; {script}")
        assert task.stdout.readline(), task.communicate()
        return task

    def release(self, *tasks: subprocess.Popen) -> None:
        for task in tasks:
            self.finish(task, text="\n", last=False)

    def occupy(self, share: float) -> None:
        subprocess.run(["fallocate", "-l", str(int(share * self.size)),
                        self.cache / "other"], check=True)

    def plant(self, size: int, age: float, suffix: str = "") -> pathlib.Path:
        """Makes a file in the pool that no slot links."""
        key = random.randbytes(16).hex()
        path = self.root / "objects-1" / key[:2] / (key[2:] + suffix)
        if not path.parent.exists():
            for folder in reversed(path.parents[:3]):
                folder.mkdir(0o700, exist_ok=True)
        with open(path, "wb") as f:
            if size:
                os.posix_fallocate(f.fileno(), 0, size)
        os.utime(path, (time.time() - age,) * 2)
        return path

    def cached(self) -> float:
        return self.cached_bytes() / self.size

    def command(self, *words: str, status: int = 0) -> str:
        done = subprocess.run(
            [self.program, "cache", "--cache-dir", self.cache, *words],
            env=self.env, text=True, capture_output=True, timeout=60)
        assert done.returncode == status, done.stderr
        return done.stdout + done.stderr


@pytest.fixture
def node(cluster: acached.Cluster) -> Iterator[SmallNode]:
    with CountingS3() as s3:
        made = SmallNode(cluster, s3)
        made.env = {k: v for k, v in made.env.items()
                    if "ACACHED_WORKER" not in k}
        made.format()
        s3.put("tiny/" + hashlib.md5(b"x").hexdigest(), b"x")
        yield made
        subprocess.run(["umount", "-l", made.cache], check=True)


# ---- saves ----

@pytest.mark.parametrize("running, options", [
    (2, ""), (0, ""),
    pytest.param(2, "--set=worker.min-free=0", marks=full)])
def test_a_save_gets_the_space_of_shared_files(
        node: SmallNode, running: int, options: str) -> None:
    node.put("a", .3)
    node.read("a")
    readers = [node.hold("a", options) for _ in range(running)]
    # Once the writer has its journal, a tenth of the disk is free.
    node.occupy(shutil.disk_usage(node.cache).free / node.size - .17)
    size = int(.18 * node.size) // 2 * 2
    assert shutil.disk_usage(node.cache).free < size
    # Only a file that is whole on the disk can be edited at its start.
    node.sh(f"--ufs {node.source} out {options}",
            f"(yes | head -c {size}; printf n 1<>out/save) >out/save")
    assert (node.source / "save").read_bytes() == \
        b"n\n" + b"y\n" * (size // 2 - 1)
    node.release(*readers)


# ---- idle files ----

def test_nothing_goes_until_space_is_needed(node: SmallNode) -> None:
    node.occupy(.35)
    node.put("a", .25)
    node.read("a")
    node.read("tiny")
    assert node.read("a", "--cache-size=5M") == 0
    assert node.read("a") == 0


@pytest.mark.parametrize("is_old", [False, pytest.param(True, marks=full)])
def test_the_least_recently_used_go_first(node: SmallNode,
                                          is_old: bool) -> None:
    old, why = released.program(released.PREVIOUS) if is_old else (None, "")
    if is_old and not old:
        pytest.skip(why)
    for name in "abc":
        node.put(name, .2)
    node.read("a")
    node.read("b", program=old)
    node.read("a")
    older, newer = node.plant(MIB, DAY), node.plant(MIB, 0)
    node.read("c")
    assert .46 < node.cached() <= .5
    assert newer.exists() and not older.exists()
    assert node.read("a") == node.read("c") == 0
    assert .08 < node.read("b") < .14


# With an output, a job cannot use the journal of the one before it.
OTHER_JOB = "--ufs s3://bucket/out out"


def slowly(folder: str = ".", pause: float = .02) -> str:
    return (f"(cd data/{folder}; for f in $(ls | shuf); do "
            f'echo "$f  $f" | md5sum -c --quiet; sleep {pause}; done); ')


@pytest.mark.parametrize("newer", [0, pytest.param(.1, marks=full)])
def test_a_job_keeps_the_idle_files_that_it_is_about_to_read(
        node: SmallNode, newer: float) -> None:
    """It does cache as much as `b` has displaced, at the expense of `a`."""
    node.put("a", .7)
    node.put("b", newer)
    node.read("a")
    if newer:
        node.read("b")
    node.plant(MIB, DAY)
    lacking = .7 + newer - node.cached()
    for job in range(2):
        fetched = node.read("a", f"--ufs s3://bucket/out{job} out", slowly())
        assert fetched < lacking + newer + .08
    assert node.cached() <= .51


@full
@pytest.mark.parametrize("epochs", [1, 10])
def test_a_moved_window_is_cached(node: SmallNode, epochs: int) -> None:
    """The first job lacks little room, so the second refuses little."""
    node.put("all/a", .2)
    node.put("all/b", .32)
    node.put("all/c", .14)
    epoch = ("(cd data; for f in $(ls -d a/* b/* | shuf); do "
             "dd if=$f iflag=direct bs=2M of=/dev/null status=none; done); ")
    node.sh("--ufs s3://bucket/all data --read-only --set=memory.limit=128M",
            epoch * epochs, [node.program])
    mixed = ("(cd data; for f in $(ls -d b/* c/* | shuf); do "
             'echo "${f#*/}  $f" | md5sum -c --quiet; sleep .02; done); ')
    node.read("all", OTHER_JOB, mixed)
    assert node.read("all", OTHER_JOB, mixed) < .06


@full
def test_releases_take_turns_on_a_full_disk(node: SmallNode) -> None:
    """Each release reads the ledgers that the other one has left."""
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    node.put("a", .7)
    node.put("b", .3)
    for job, program in enumerate([None, old, None]):
        node.read("a", f"--ufs s3://bucket/out{job} out", slowly(), program)
        assert node.cached() <= .51
    node.read("b", program=old)
    assert node.read("b", OTHER_JOB) == 0


@full
def test_an_unrelated_older_slot_goes_first(node: SmallNode) -> None:
    """The files of `a` were cached before those of `b`, but used later."""
    node.put("a", .22)
    node.put("b", .25)
    for name in "aba":
        node.read(name)
    node.put("a", .15)
    assert node.read("a", OTHER_JOB, slowly()) < .16


@pytest.mark.parametrize("each", [
    56 * MIB, pytest.param(2 * MIB, marks=full)])
def test_a_new_data_set_displaces_one_that_did_not_fit(node: SmallNode,
                                                       each: int) -> None:
    """All jobs begin with the same model."""
    node.put("all/model", .12)
    node.put("all/a", .7)
    node.put("all/b", .3, each)
    node.read("all", script=slowly("model", 0) + slowly("a", 0))
    for job, expected in enumerate([.3, 0]):
        fetched = node.read("all", f"--ufs s3://bucket/out{job} out",
                            slowly("model", .05) + slowly("b", .02))
        assert fetched == pytest.approx(expected, abs=.015 if expected else 0)


@full
def test_a_found_model_does_not_keep_older_files(node: SmallNode) -> None:
    """The saves displace `dead`, which was read with the model."""
    node.put("old/model", .08)
    node.put("old/dead", .2)
    node.put("newer", .21)
    node.read("old", script=slowly("model", 0) + slowly("dead", 0))
    node.read("newer")
    node.read("old", OTHER_JOB, slowly("model", .15) +
              "for i in $(seq 6); do head -c 16M /dev/urandom >out/$i; "
              "sleep 1; done")
    assert node.read("newer") == 0


@pytest.mark.parametrize("is_old", [False, pytest.param(True, marks=full)])
def test_a_trimmed_slot_is_not_damaged(node: SmallNode, is_old: bool) -> None:
    old, why = released.program(released.PREVIOUS) if is_old else (None, "")
    if is_old and not old:
        pytest.skip(why)
    node.put("a", .1)
    node.read("a", program=old)
    logs, = node.root.glob("*/log")
    node.plant(int(.415 * node.size), -DAY)
    task = node.hold("tiny")
    acached.wait_for("the limit", lambda: node.cached() <= .47)
    node.release(task)
    assert .04 < node.read("a", program=old) < .07
    text = "".join(path.read_text() for path in logs.glob("worker*"))
    assert text and "damaged" not in text and "No such file" not in text
    # After an unclean stop, a worker reads its whole cache.
    assert "unclean" not in text


@full
def test_the_files_of_a_removed_slot_keep_their_order(node: SmallNode) -> None:
    node.put("a", .2)
    node.put("b", .2)
    node.read("a")
    for path in node.pool_files():
        os.utime(path, (time.time() - 2 * DAY,) * 2)
    next(node.root.glob("*/slot")).write_text("damaged")
    older = node.plant(node.size // 5, DAY)
    node.read("b")
    assert not older.exists() and node.read("a") == 0


@pytest.mark.parametrize("others", [pytest.param(0, marks=full), .5])
def test_idle_files_count_as_free_space(node: SmallNode, others: float) -> None:
    if others:
        node.occupy(others)
    for _ in range(int(node.size * (.3 if others else .48)) // MIB):
        node.plant(MIB, DAY)
    node.put("a", .4 * (1 - others))
    node.read("a")
    assert node.read("a") < .02
    assert shutil.disk_usage(node.cache).free > .15 * node.size


def test_idle_files_yield_to_other_programs(node: SmallNode) -> None:
    node.put("a", .3)
    node.put("b", .1)
    node.read("a")
    task = node.hold("b")
    node.occupy(.47)
    acached.wait_for("free space", lambda:
                     shutil.disk_usage(node.cache).free > .155 * node.size)
    node.s3.fetched()
    node.release(task)
    assert node.s3.fetched() == 0 and node.cached() > .24


def test_idle_files_give_up_their_inodes(node: SmallNode) -> None:
    while os.statvfs(node.cache).f_favail > 20:
        node.plant(0, DAY, random.choice(["", ".sums", ".hint"]))
    node.put("a", 100 * 1024 / node.size, 1024)
    node.read("a")
    assert 1250 < os.statvfs(node.cache).f_favail < 1600
    assert node.read("a") == 0


def test_idle_files_expire(node: SmallNode) -> None:
    node.put("a", .01, 2 * MIB)
    node.read("a")
    used = list(node.root.glob("objects-1/??/*"))
    for path in node.root.glob("objects-1/**/*"):
        os.utime(path, (time.time() - 15 * DAY,) * 2)
    old, young = ([node.plant(1, days * DAY, suffix)
                   for suffix in ("", ".sums", ".hint")] for days in (15, 13))
    task = node.hold("tiny")
    acached.wait_for("expiry", lambda: not any(p.exists() for p in old))
    node.release(task)
    assert all(path.exists() for path in used + young)


@full
def test_a_sampled_pool_with_one_huge_file(node: SmallNode) -> None:
    node.format(inodes=65536)
    small = [node.plant(0, 60) for _ in range(40000)]
    huge = node.plant(int(.4 * node.size), DAY)
    node.put("a", .2)
    task = node.hold("a")
    acached.wait_for("its removal", lambda: not huge.exists())
    node.release(task)
    assert all(path.exists() for path in small)


# ---- running jobs ----

@pytest.mark.parametrize("each", [2 * MIB, pytest.param(72 * MIB, marks=full)])
def test_running_jobs_divide_half_of_the_disk(node: SmallNode,
                                              each: int) -> None:
    for name in "abc":
        node.put(name, .3, each)
    tasks = [node.hold(name) for name in "abc"]
    acached.wait_for("half of the disk", lambda: node.cached() <= .505)
    assert node.cached() > .3
    node.release(*tasks)
    assert .3 < node.cached() <= .505


@full
def test_a_larger_cache_size_holds(node: SmallNode) -> None:
    node.put("a", .62)
    node.put("b", .05)
    task = node.hold("a", "--cache-size=75%")
    node.read("b")
    node.release(task)
    node.read("tiny")
    assert node.read("a") == node.read("a", "--cache-size=75%") == 0


@full
def test_a_job_gets_the_space_of_one_that_ends(node: SmallNode) -> None:
    node.put("a", .25)
    node.put("b", .15)
    first = node.hold("a")
    node.occupy(.42)
    task = node.launch("--ufs s3://bucket/b data",
                       f"while {READ}; echo; read line; do :; done")
    assert task.stdout.readline()
    node.kill(first)

    def is_warm() -> bool:
        node.s3.fetched()
        print(file=task.stdin, flush=True)
        return bool(task.stdout.readline()) and not node.s3.fetched()

    acached.wait_for("a warm epoch", is_warm)
    node.finish(task, last=False)


def test_frozen_neighbours_stop_no_job(node: SmallNode) -> None:
    node.put("a", .3)
    frozen = node.hold("tiny")
    idle = node.plant(int(.4 * node.size), DAY)
    lock = os.open(node.root, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    try:
        for pid in acached.marked(frozen.mark):
            os.kill(pid, signal.SIGSTOP)
        task = node.launch("--ufs s3://bucket/a data", READ)
        task.wait(30)
        node.finish(task, last=False)
        assert not idle.exists()
        node.command("clean")
    finally:
        os.close(lock)
        node.kill(frozen)


# ---- the command ----

def test_the_command_shows_all_and_keeps_writes(node: SmallNode) -> None:
    assert "Running jobs: none" in node.command()
    for name in "abc":
        node.put(name, .1)
    node.kill(node.hold("a", "-o write_type=must_cache",
                        READ + "; echo saved >data/save"))
    node.read("b")
    task = node.hold("c")
    orphan = node.plant(1, 0, ".sums")
    shown = json.loads(node.command("--json"))
    assert shown["directory"] == str(node.root)
    assert shown["cached_bytes"] == pytest.approx(.3 * node.size, rel=.05)
    (job,), (left,) = shown["jobs"], shown["leftovers"]
    assert job["storages"] == ["s3://bucket/c"] and job["pid"] == task.pid
    assert left["storages"] == ["s3://bucket/a"] and left["bytes"]
    assert f"old, run {left['run']}, for s3://bucket/a" in node.command()

    cleaned = json.loads(node.command("clean", "--json"))
    assert cleaned["freed_bytes"] == pytest.approx(.2 * node.size, rel=.1)
    assert node.cached() < .11 and not orphan.exists()
    assert node.read("c") == 0
    node.release(task)
    assert node.sh("--ufs s3://bucket/a data", "cat data/save") == "saved\n"
    assert "Leftovers: none" in node.command("--cache-dir", str(node.root))
    assert "[clean]" in node.command("clear", status=2)
    assert "No such" in node.command("--cache-dir=/no/such", status=1)


def test_the_table_of_keys_goes_when_no_job_runs(node: SmallNode) -> None:
    task = node.hold("tiny")
    keys = node.root / "objects-1/latest-keys"
    keys.write_bytes(bytes(8 * MIB))
    node.command("clean")
    assert keys.exists()
    node.release(task)
    assert json.loads(node.command("clean", "--json"))["freed_bytes"] > 8 * MIB
    assert not keys.exists()


def test_unpersisted_writes_survive_a_full_disk(node: SmallNode) -> None:
    node.put("a", .2)
    node.put("b", .1)
    node.kill(node.hold("a", "-o write_type=must_cache",
                        READ + "; seq 1000000 >data/save"))
    task = node.hold("b")
    node.occupy(.5)
    acached.wait_for("less", lambda: node.cached() < .23)
    node.occupy(.66)
    acached.wait_for("no idle file", lambda: node.cached() < .1)
    node.release(task)
    node.sh("--ufs s3://bucket/a data", "seq 1000000 | cmp - data/save")
