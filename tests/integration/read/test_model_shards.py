"""Which jobs get the next shard of a model fetched ahead of them."""

import collections
import concurrent.futures
import pathlib
import random
import subprocess
import sys
from typing import Any

import acached
import pytest
import scoped_tokens

MIB = 1 << 20
SIZE = 48 * MIB + 123
USUAL = "model-%05d-of-00004.safetensors"

# Maps or reads shards, and compares `step` bytes from each start.
JOB = """
import mmap, os, sys
how, source, starts, step, *paths = sys.argv[1:]
want = open(source, "rb").read()
for path in paths:
    fd = os.open(path, os.O_RDONLY)
    body = os.path.basename(path).encode().ljust(123) + want
    if how == "mmap":
        mapped = mmap.mmap(fd, 0, prot=mmap.PROT_READ)
    for at in map(int, starts.split()):
        end = at + int(step)
        got = mapped[at:end] if how == "mmap" else os.pread(fd, end - at, at)
        assert got == body[at:end], (path, at)
"""
TENSORS = random.Random(1).sample(range(0, SIZE, 8 * MIB), 7)


class Model:
    """Four shards in a bucket."""

    def __init__(self, cluster: acached.Cluster, bucket: Any) -> None:
        self.cluster, self.bucket = cluster, bucket
        self.source = pathlib.Path(cluster.dir, "source")
        self.source.write_bytes(random.randbytes(SIZE - 123))

    def start(self, *options: str, names: str = USUAL, workers: int = 1,
              program: str | None = None) -> None:
        cluster = self.cluster
        self.names = [names % n for n in range(1, 5)]
        for name in self.names:
            self.bucket.put(name, name.encode().ljust(123) +
                            self.source.read_bytes())
        ours, cluster.program = cluster.program, program or cluster.program
        cluster.master_node("--set", "block.size=8M")
        for i in range(workers):
            cluster.worker_node("w%d" % i, *options)
        cluster.wait_workers(workers)
        cluster.mount_s3("/s3", self.bucket.name, self.bucket.proxy.endpoint)
        cluster.program = ours
        self.node = cluster.fuse_node("fuse")

    def read(self, *shards: int, starts: Any = TENSORS, step: int = 8 * MIB,
             how: str = "mmap") -> None:
        """In a new process."""
        subprocess.run(
            [sys.executable, "-c", JOB, how, self.source,
             " ".join(map(str, starts)), str(step),
             *(self.node.at("s3", self.names[n - 1]) for n in shards)],
            check=True, timeout=120)

    def fetched(self) -> list[int]:
        """The bytes of each shard."""
        self.cluster.wait_idle()
        sums: collections.Counter[str] = collections.Counter()
        for _, target, _, _, size in self.bucket.proxy.log("get"):
            sums[target.rpartition("/")[2]] += size
        return [sums[name] for name in self.names]


@pytest.fixture
def model(cluster: acached.Cluster, bucket: Any) -> Model:
    return Model(cluster, bucket)


@pytest.mark.parametrize("case", [
    "tensors", "mapped in order", "read in order", "three workers", "token",
    "other names", "no weights"])
def test_two_shards_start_the_third(model: Model, case: str,
                                    monkeypatch: pytest.MonkeyPatch) -> None:
    if case == "token":
        scoped_tokens.restrict_mountpoints(monkeypatch, "/s3")
    model.start(workers=3 if case == "three workers" else 1,
                names={"other names": "part.%d.pth",
                       "no weights": "tokens-%d.bin"}.get(case, USUAL))
    if "order" in case:
        model.read(1, 2, starts=range(0, SIZE, 4096), step=4096,
                   how="mmap" if "mapped" in case else "pread")
    else:
        model.read(1, 2)
    acached.wait_for("the third shard", lambda: model.fetched()[2] >= 16 * MIB)
    model.read(3, 4)
    assert model.fetched() == [SIZE] * 4


@pytest.mark.parametrize("ranks", [1, 8])
def test_a_whole_load_fetches_each_byte_once(model: Model, ranks: int) -> None:
    model.start(workers=2)
    with concurrent.futures.ThreadPoolExecutor(ranks) as pool:
        list(pool.map(lambda _: model.read(1, 2, 3, 4), range(ranks)))
    assert model.fetched() == [SIZE] * 4


@pytest.mark.parametrize("case", [
    "one shard", "one tensor", "slices", "headers", "no preloading"])
def test_other_jobs_leave_the_next_shard_alone(model: Model, case: str) -> None:
    model.start()
    if case == "one shard":
        model.read(2)
    elif case == "one tensor":
        model.read(1)
        model.read(2, starts=[8 * MIB])
    elif case == "slices":
        model.read(1, 2, step=4 * MIB)
    elif case == "headers":
        model.read(1, 2, starts=[0], step=4096)
    else:
        model.cluster.fs("updateMount", "/s3", "--option",
                         "acached.preload=false")
        model.read(1, 2)
    assert model.fetched()[2:] == [0, 0]


def test_a_full_cache_gets_only_the_start_of_a_guess(model: Model) -> None:
    model.start("--set", "worker.capacity=64M")
    model.read(1, 2)
    assert max(model.fetched()[2:]) <= 4 * MIB
