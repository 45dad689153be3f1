"""The limit of an account's cached files (doc/reference/limits.md)."""

import hashlib
import os
import random
import shutil
import subprocess
import signal
import sys

import pytest
from test_run_pool import MIB
from test_run_space import DAY, READ, SmallNode, node

import acached
import released
from process import send

__all__ = ["node"]
full = pytest.mark.full
SEEDS = int(os.environ.get("LIMIT_SEEDS", "2"))
SLACK = 1.03  # for checksums, and for rounding to whole blocks
# Reads each piece that `pieces` names, and prints the checksum of all.
PIECES = ("for n in %s; do dd if=data/large bs=4M skip=$n count=1 status=none; "
          "done | md5sum")


def size(mib: int) -> str:
    return f"--cache-size={mib}M"


def save(mib: int, folder: str = "out") -> str:
    return f"yes $$ | head -c {mib}M >{folder}/save$$"


def put(node: SmallNode, name: str, mib: int) -> None:
    node.put(name, mib * MIB / node.size)


def cached_mib(node: SmallNode) -> float:
    return node.cached_bytes() / MIB


def old_program() -> str:
    program, why = released.program(released.PREVIOUS)
    if not program:
        pytest.skip(why)
    return program


@pytest.mark.parametrize("storages, script", [
    ("--ufs s3://bucket/a data --read-only --ufs s3://bucket/out{} out", READ),
    ("--ufs s3://bucket/out{} out", "true"),
    ("--s3 --ufs s3://bucket/out{} out", "true"),
    ("--ufs s3://bucket/out{} out --ufs s3://bucket/a data", READ)])
def test_jobs_that_differ_in_their_outputs_count_once(
        node: SmallNode, storages: str, script: str) -> None:
    put(node, "a", 14)
    for n in range(4):
        node.sh(f"{size(30)} {storages.format(n)}", f"{script}; {save(12)}")
        assert 12 <= cached_mib(node) <= 30


@pytest.mark.parametrize("access", ["--read-only", ""])
def test_data_sets_add_up(node: SmallNode, access: str) -> None:
    for name in "ab":
        put(node, name, 16)
    for fetched in 16 * MIB, 0:
        for name in "ab":
            node.sh(f"--ufs s3://bucket/{name} data {access} {size(20)}",
                    READ + ("" if access else "; (>data/.log echo)"))
            assert node.s3.fetched() == fetched
    idle = node.plant(20 * MIB, DAY)
    node.sh(f"--ufs s3://bucket/a data {access} {size(20)}", "true")
    assert not idle.exists() and cached_mib(node) >= 32


def test_a_common_first_input_does_not_merge_data_sets(node: SmallNode) -> None:
    for name in "ab":
        put(node, name, 16)
    for fetched in 16 * MIB, 0:
        for name in "ab":
            node.sh(f"{size(20)} --ufs s3://bucket/tiny config --read-only "
                    f"--ufs s3://bucket/{name} data --read-only", READ)
            assert node.s3.fetched() == fetched


@pytest.mark.parametrize("storages, folder", [
    ("--ufs s3://bucket/{} data", "data"),
    pytest.param("--ufs s3://bucket/out out --ufs s3://bucket/{} data", "out",
                 marks=full)])
def test_projects_that_save_more_than_they_read_add_up(
        node: SmallNode, storages: str, folder: str) -> None:
    for name in "ab":
        put(node, name, 16)
    for fetched in 16 * MIB, 0, 0:
        for name in "ab":
            node.sh(f"{size(40)} {storages.format(name)}",
                    f"{READ}; yes | head -c 18M >{folder}/.save-{name}")
            assert node.s3.fetched() == fetched


def test_a_request_outlasts_its_slot_for_14_days(node: SmallNode) -> None:
    def pass_days(days: int) -> None:
        for path in list(node.root.glob("cache-sizes/*")):
            rest, time_s = path.name.rsplit("-", 1)
            path.rename(path.with_name(f"{rest}-{int(time_s) - days * DAY}"))

    put(node, "a", 2)
    node.read("a", size(100))
    slot, = node.root.glob("*/slot")
    node.read("tiny", size(5))
    shutil.rmtree(slot.parent)
    idle = node.plant(80 * MIB, DAY)
    for days, stays in (13, True), (2, False):
        pass_days(days)
        node.read("tiny", size(5))
        assert idle.exists() == stays


def test_cleaning_forgets_the_requests(node: SmallNode) -> None:
    node.read("tiny")
    node.read("tiny", size(5))
    node.command("clean")
    idle = node.plant(20 * MIB, DAY)
    node.read("tiny", size(5))
    assert not idle.exists()


def test_the_request_of_an_older_release_counts(node: SmallNode) -> None:
    old = old_program()
    put(node, "a", 30)
    put(node, "b", 8)
    node.read("a", size(40), program=old)
    idle = node.plant(40 * MIB, DAY)
    node.read("b", size(10))
    assert not idle.exists()
    assert node.read("a", size(40), program=old) == node.read("b") == 0


@pytest.mark.parametrize("earlier", [
    "this", pytest.param(None, marks=full),
    pytest.param("last", marks=full)])
def test_the_default_is_half_of_what_others_leave(node: SmallNode,
                                                  earlier: str | None) -> None:
    """An earlier job's default was half of the empty disk."""
    if earlier:
        node.read("tiny", program=None if earlier == "this" else old_program())
    node.occupy(.5)
    for name in "abc":
        node.put(name, .12)
        node.read(name)
    assert .19 < node.cached() <= .25
    assert node.read("c") == 0


def test_a_journal_does_not_take_the_cache_of_a_nearly_full_disk(
        node: SmallNode) -> None:
    node.occupy(.71)
    node.put("a", .1)
    for _ in range(2):
        node.s3.fetched()
        node.sh("--ufs s3://bucket/a data --read-only", READ)
    assert node.s3.fetched() == 0 and "other users" in node.errors
    assert shutil.disk_usage(node.cache).free > .16 * node.size


def test_running_jobs_divide_their_common_limit(node: SmallNode) -> None:
    put(node, "a", 4)
    tasks = [node.hold("a", f"--read-only --ufs s3://bucket/out{n} out "
                       f"{size(40)}", f"{READ}; for i in 1 2 3 4 5 6; do "
                       "yes $$ | head -c 4M >out/$i; done") for n in range(3)]
    acached.wait_for("the uploads", lambda: len(node.s3.objects) == 3 + 18 and
                     not list(node.root.glob("*/worker/cache/drafts-*/*")))
    acached.wait_for("the limit", lambda: cached_mib(node) <= 40 * SLACK)
    node.release(*tasks)
    assert 20 < cached_mib(node) <= 40 * SLACK


@pytest.mark.parametrize("data", [
    "--ufs s3://bucket/a data --read-only",
    pytest.param("--ufs s3://bucket/tiny data --read-only", marks=full)])
def test_small_jobs_leave_the_idle_files_of_a_large_one(node: SmallNode,
                                                        data: str) -> None:
    put(node, "a", 76)
    node.read("a", size(100))
    for n in range(6):
        node.sh(f"{size(15)} {data} --ufs s3://bucket/out{n} out", save(10))
    assert cached_mib(node) <= (115 if "tiny" in data else 100) * SLACK
    assert node.read("a", size(100)) == 0


@pytest.mark.parametrize("is_running", [True, False])
def test_a_running_small_job_drops_its_checkpoints_first(
        node: SmallNode, is_running: bool) -> None:
    """Each save is stored before the next, since drafts displace idle files."""
    put(node, "a", 90)
    large = node.hold("a", f"--read-only {size(100)}")
    if not is_running:
        node.release(large)
    small = node.launch(
        f"{size(40)} --ufs s3://bucket/a data --read-only "
        "--ufs s3://bucket/out out",
        "while read n; do yes $n | head -c 4M >out/$n; done")
    for n in range(7):
        print(n, file=small.stdin, flush=True)
        acached.wait_for("the upload", lambda n=n:
                         len(node.s3.objects) == 47 + n and
                         not list(node.root.glob("*/worker/cache/drafts-*/*")))
        acached.wait_for("the limit", lambda: cached_mib(node) <= 100)
    node.finish(small, last=False)
    node.s3.fetched()
    if is_running:
        node.release(large)
    else:
        node.sh(f"--ufs s3://bucket/a data --read-only {size(100)}", READ)
    assert node.s3.fetched() == 0


@full
def test_a_small_job_drops_no_data_for_a_frozen_one(node: SmallNode) -> None:
    put(node, "a", 20)
    node.sh(f"--ufs s3://bucket/a data --read-only {size(100)}", "true")
    small = f"--read-only {size(40)} --ufs s3://bucket/%s out"
    frozen = node.hold("a", small % "frozen", save(30))
    reader = node.hold("a", small % "reader", f"{READ}; {save(1)}")
    acached.wait_for("the uploads", lambda: len(node.s3.objects) == 13 and
                     not list(node.root.glob("*/worker/cache/drafts-*/*")))
    assert cached_mib(node) >= 30 + 20 + 1
    pids = acached.marked(frozen.mark)
    send(pids, signal.SIGSTOP)
    idle = node.plant(70 * MIB, DAY)
    acached.wait_for("the end of the patience", lambda: not idle.exists())
    assert cached_mib(node) >= 30 + 18  # A file of 2 MiB goes whole.
    send(pids, signal.SIGCONT)
    node.release(reader, frozen)


def test_saves_are_searched_for_only_near_the_limit(node: SmallNode) -> None:
    """A search lowers the recorded bound to what it has found."""
    def hidden_mib() -> float:
        record = (node.root / "objects-1/hidden-bytes").read_bytes()
        return int.from_bytes(record, sys.byteorder) / MIB

    node.format(inodes=65536)
    node.occupy(.3)
    for _ in range(20000):
        node.plant(0, -DAY)
    for n in 1, 2:
        node.sh(f"--ufs s3://bucket/out out {size(100)}",
                "yes | head -c 10M >out/save")
        assert hidden_mib() >= 10 * n


# ---- partly cached large files ----

class LargeFile:
    def __init__(self, node: SmallNode) -> None:
        self.node, self.data = node, random.randbytes(MIB + 1) * 160
        node.s3.put("l/large", self.data)

    def start(self, mib: int, pieces: range,
              then: str = "") -> subprocess.Popen:
        task = self.node.launch(
            f"--ufs s3://bucket/l data --read-only {size(mib)}",
            PIECES % " ".join(map(str, pieces)) + then)
        want = b"".join(self.data[4 * MIB * n:4 * MIB * (n + 1)]
                        for n in pieces)
        assert task.stdout.readline().startswith(hashlib.md5(want).hexdigest())
        return task

    def read(self, mib: int, pieces: range) -> None:
        self.node.finish(self.start(mib, pieces), last=False)


def test_a_large_file_is_cut_to_the_limit(node: SmallNode) -> None:
    large = LargeFile(node)
    for first in 30, 20, 10, 0:
        for slot in node.root.glob("*/slot"):
            shutil.rmtree(slot.parent)
        large.read(40, range(first, first + 9))
        assert 25 < cached_mib(node) <= 40 * SLACK
    large.read(40, range(40))


def test_a_running_job_cuts_the_pages_of_earlier_ones(node: SmallNode) -> None:
    large = LargeFile(node)
    large.read(40, range(30, 39))
    shutil.rmtree(next(node.root.glob("*/slot")).parent)
    task = large.start(40, range(9), "; read line")
    acached.wait_for("the limit", lambda: cached_mib(node) <= 40 * SLACK)
    node.release(task)


def test_a_small_job_leaves_a_large_file_of_a_large_one(
        node: SmallNode) -> None:
    large = LargeFile(node)
    large.read(80, range(10, 30))
    before = cached_mib(node)
    large.read(10, range(10, 11))
    assert cached_mib(node) >= before > 70
    task = large.start(20, range(4), "; read line")
    acached.wait_for("the limit", lambda: cached_mib(node) <= 80 * SLACK)
    node.release(task)
    assert 70 < cached_mib(node) <= 80 * SLACK


# ---- generated series ----

@pytest.mark.parametrize("seed", range(SEEDS))
def test_a_series_of_jobs_keeps_the_limit(node: SmallNode, seed: int) -> None:
    """Compares with a model.  Files go only if the limit needs that."""
    rng, requests = random.Random(seed), {}
    node.occupy(.55)
    room = shutil.disk_usage(node.cache).free / MIB
    for name in "abc":
        put(node, name, rng.choice([6, 24, 50]))
    for _ in range(50):
        node.plant(2 * MIB, DAY)

    def start(n: int) -> subprocess.Popen:
        name = rng.choice(["a", "a", "b", "c", "--s3", None])
        percent = rng.choice([None, None, None, 20])
        mib = room * percent / 100 if percent else rng.choice([20, 30, 60])
        requests[name] = max(requests.get(name, 0), mib)
        options = f"--cache-size={percent}%" if percent else size(mib)
        script = "true"
        if name == "--s3":
            options += " --s3"
        elif name:
            options += f" --ufs s3://bucket/{name} data --read-only"
            script = READ
        if script == "true" or rng.random() < .5:
            options += f" --ufs s3://bucket/out{n} out"
            script += f"; {save(rng.choice([4, 10]))}"
        print(options, script)
        return node.launch(options, script)

    for wave in range(6):
        before = cached_mib(node)
        for task in [start(2 * wave + i) for i in range(rng.choice([1, 1, 2]))]:
            node.finish(task, last=False)
        limit = min(sum(requests.values()), max(room / 2, *requests.values()))
        print(f"{cached_mib(node):.0f} of {limit:.0f} MiB")
        assert cached_mib(node) <= limit * SLACK
        # Two journals reduce the default size and a percentage by a third.
        assert cached_mib(node) >= min(before, limit * .66 - 10) - .1
