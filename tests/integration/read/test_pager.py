"""Mapped weights get pages ahead of their reader, although the kernel's window
is small."""

import contextlib
import mmap
import os
import pathlib
import signal
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import acached
import fuse_counters
import kernels
import page_cache
import pytest

MIB = 1 << 20
SIZE = 72 * MIB + 123
NAME = "a/b/model.safetensors"


class Model(contextlib.ExitStack):
    def __init__(self, cluster: acached.Cluster, bucket: Any) -> None:
        super().__init__()
        self.cluster, self.bucket = cluster, bucket
        self.body = os.urandom(SIZE)

    def open(self, name: str = NAME, cached: bool = False,
             writable: bool = False, window_kb: int = 120) -> None:
        self.bucket.put(name, self.body)
        self.cluster.start("--set", "fuse.passthrough=off",
                           "--set", "fuse.http=127.0.0.1:0",
                           *["-o", "writable"] * writable)
        self.cluster.mount_s3("/s3", self.bucket.name,
                              self.bucket.proxy.endpoint,
                              *["--writable"] * writable)
        if cached:
            self.cluster.fs("load", "/s3")
        # acached does not raise a window that an administrator has chosen.
        device = os.minor(os.stat(self.cluster.at("s3")).st_dev)
        self.window = pathlib.Path(f"/sys/class/bdi/0:{device}/read_ahead_kb")
        with contextlib.suppress(OSError):
            self.window.write_text(str(window_kb))
        self.file = self.enter_context(
            pathlib.Path(self.cluster.at("s3", name)).open("rb"))
        self.map = self.enter_context(
            mmap.mmap(self.file.fileno(), 0, prot=mmap.PROT_READ))

    def read(self, start: int, end: int) -> None:
        for at in range(start, end, 4096):
            assert self.map[at:at + 4096] == self.body[at:at + 4096]

    def counted_opens(self) -> float:
        return sum(n for name, n in fuse_counters.metrics(self.cluster).items()
                   if name.startswith("acached_opens_total"))

    def wait_for_pages(self, size: int) -> None:
        acached.wait_for("pages ahead of the reader",
                         lambda: page_cache.entered(self.file) >= size, 30)


@pytest.fixture
def model(cluster: acached.Cluster, bucket: Any) -> Iterator[Model]:
    with Model(cluster, bucket) as m:
        yield m


@pytest.mark.parametrize("case", ["cold", "cached", "old kernel"])
def test_pages_arrive_ahead_of_a_load(model: Model, case: str,
                                      monkeypatch: pytest.MonkeyPatch) -> None:
    if case == "old kernel":
        kernels.act_as((4, 18), monkeypatch)
    model.open(cached=case == "cached")
    model.read(0, 16 * MIB + MIB // 2)
    model.wait_for_pages(18 * MIB)
    assert page_cache.entered(model.file) <= 19 * MIB
    opens = fuse_counters.requests(model.cluster)["open"]
    counted = model.counted_opens()
    model.read(0, SIZE)
    acached.wait_for("further batches", lambda:
                     fuse_counters.requests(model.cluster)["open"] > opens)
    assert model.bucket.proxy.counts()["bytes"]["get"] == SIZE
    assert model.counted_opens() == counted


@pytest.mark.full
@pytest.mark.parametrize("window_kb", [32, 64, 100, 124])
def test_a_narrow_window_leaves_no_gaps(model: Model, window_kb: int) -> None:
    model.open(cached=True, window_kb=window_kb)
    if not os.access(model.window, os.W_OK):
        pytest.skip("needs root")
    model.read(0, 16 * MIB + MIB // 2)
    model.wait_for_pages(18 * MIB)


@pytest.mark.parametrize("case", ["slices", "MADV_RANDOM", "no weights"])
def test_other_reads_get_no_batch(model: Model, case: str) -> None:
    model.open("tokens.bin" if case == "no weights" else NAME)
    if case == "MADV_RANDOM":
        model.map.madvise(mmap.MADV_RANDOM)
    for at in range(0, 60, 12) if case == "slices" else range(0, 20, 4):
        model.read(at * MIB, (at + 4) * MIB)
    assert fuse_counters.requests(model.cluster)["open"] == 1


def test_holes_between_scattered_reads_get_no_batch(model: Model) -> None:
    model.open()
    for at in range(MIB // 2, SIZE, MIB):
        model.read(at, at + 1)
    model.read(0, 32 * MIB)
    assert fuse_counters.requests(model.cluster)["open"] == 1


def test_a_file_that_has_taken_the_name_is_not_read(model: Model) -> None:
    model.open(cached=True)
    model.read(0, MIB)
    model.bucket.put(NAME, bytes(32 * MIB))
    model.cluster.fs("loadMetadata", "-R", "/s3")
    acached.wait_for("the new version",
                     lambda: os.path.getsize(model.file.name) != SIZE)
    model.read(0, SIZE)
    assert model.bucket.proxy.counts()["bytes"]["get"] == SIZE


def test_a_load_outlives_the_fuse_process(model: Model) -> None:
    model.open()
    fuse = model.cluster.child("fuse")
    model.read(0, 16 * MIB + 4096)
    os.kill(fuse, signal.SIGKILL)
    model.read(0, SIZE)


@pytest.mark.full
def test_a_burst_of_threads_does_not_end_the_batches(model: Model) -> None:
    """The memory limits of only so many threads are looked up each second."""
    def in_new_thread(function: Callable[[], None]) -> None:
        with ThreadPoolExecutor() as pool:
            pool.submit(function).result()

    def open_other() -> None:
        os.close(os.open(model.cluster.at("s3", "other"), os.O_RDONLY))

    def gets_batch() -> bool:
        at = next(starts)
        model.read(at, at + MIB // 4)
        return fuse_counters.requests(model.cluster)["open"] > opens

    model.bucket.put("other", bytes(8 * MIB))
    model.open()
    model.read(0, 15 * MIB)
    for _ in range(130):
        in_new_thread(open_other)
    in_new_thread(lambda: model.read(15 * MIB, 17 * MIB))
    opens = fuse_counters.requests(model.cluster)["open"]
    starts = iter(range(17 * MIB, SIZE, MIB // 4))
    acached.wait_for("a batch", gets_batch, 15, every=0.1)


@pytest.mark.parametrize("event", [
    "stop", "kill", pytest.param("restart", marks=pytest.mark.full)])
def test_a_stalled_batch_holds_nothing_up(model: Model, event: str) -> None:
    model.open()
    cluster = model.cluster
    model.bucket.proxy.inject({"fault": "stall"})
    for at in range(0, 17 * MIB, 65536):  # This does not wait for the bytes.
        os.posix_fadvise(model.file.fileno(), at, 65536, os.POSIX_FADV_WILLNEED)
    acached.wait_for("a batch",
                     lambda: fuse_counters.requests(cluster)["open"] > 1)
    if event == "stop":
        model.close()
        cluster.stop()
        return
    if event == "kill":
        cluster.wait_restarted("fuse", cluster.kill("fuse"))
    else:
        cluster.run("restart", "--state", cluster.state)
    model.bucket.proxy.clear()
    model.bucket.proxy.release()
    model.read(0, 20 * MIB)


def test_a_write_replaces_the_pages_of_a_batch(model: Model) -> None:
    model.open(writable=True)
    model.read(0, 16 * MIB + MIB // 2)
    model.wait_for_pages(18 * MIB)
    with open(model.file.name, "r+b") as f:
        f.seek(17 * MIB)
        f.write(bytes(4 * MIB))
    model.body = model.body[:17 * MIB] + bytes(4 * MIB) + model.body[21 * MIB:]
    model.read(0, 32 * MIB)
