"""The number of calls to a file server, in all and at a time."""

from __future__ import annotations

import contextlib
import ctypes
import mmap
import os
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from test_run import Job

import acached
from acached import Cluster

FILES = 200
NAMES = sorted(map(str, range(FILES)))
ALL = 2**32 - 1


class Gate(ctypes.Structure):
    """See tests/lib/gated_fs.c."""

    _fields_ = [(name, ctypes.c_uint32)
                for name in ("calls", "running", "most", "passes")]

    @contextlib.contextmanager
    def shut(self, after: int = 0) -> Iterator[None]:
        self.passes = self.calls + after
        try:
            yield
        finally:
            self.passes = ALL

    def await_running(self, n: int) -> None:
        acached.wait_for(f"{n} calls at once", lambda: self.running >= n)


class Server:
    def __init__(self, path: str) -> None:
        self.uri = "file://" + path
        build = os.environ.get("top_builddir", acached.TOP)
        with tempfile.TemporaryFile() as f:
            f.truncate(2 * ctypes.sizeof(Gate))
            self.stats, self.reads = (Gate * 2).from_buffer(
                mmap.mmap(f.fileno(), 0))
            self.stats.passes = self.reads.passes = ALL
            self.process = subprocess.Popen(
                [build + "/tests/lib/gated_fs", path], stdin=f)
        acached.wait_for("gated_fs", lambda: acached.is_mounted(path))


@pytest.fixture
def server(cluster: Cluster) -> Iterator[Server]:
    path = os.path.join(cluster.dir, "server")
    os.mkdir(path)
    made = Server(path)
    yield made
    made.process.kill()
    made.process.wait()
    subprocess.run(["fusermount3", "-uz", path], check=True)


@pytest.fixture
def threads() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(FILES) as made:
        yield made


def mount(cluster: Cluster, server: Server, *options: str) -> pathlib.Path:
    cluster.start()
    cluster.fs("mount", "--option=acached.preload=false", *options, "/s",
               server.uri)
    return pathlib.Path(cluster.at("s"))


def test_each_reader_has_a_call_in_flight(
        cluster: Cluster, server: Server, threads: ThreadPoolExecutor) -> None:
    top = mount(cluster, server) / "3"
    assert sorted(os.listdir(top)) == NAMES
    assert server.stats.calls == FILES
    with server.reads.shut():
        read = threads.map(lambda i: (top / str(i)).read_bytes(), range(64))
        server.reads.await_running(64)
    assert list(read) == [bytes([3, i]) for i in range(64)]
    cluster.wait_idle()
    assert server.stats.calls - FILES == 2 * server.reads.calls


def test_a_listing_gets_attributes_in_parallel(
        cluster: Cluster, server: Server, threads: ThreadPoolExecutor) -> None:
    top = mount(cluster, server)
    with server.stats.shut(after=1):
        names = threads.submit(os.listdir, top / "0")
        server.stats.await_running(64)
    assert sorted(names.result()) == NAMES


def test_a_listing_beside_lookups_begins_with_few_calls(
        cluster: Cluster, server: Server, threads: ThreadPoolExecutor) -> None:
    """Some kernels would make the next lookup wait for all of them."""
    top = mount(cluster, server)
    (top / "3/0").stat()
    with server.stats.shut(after=1):
        names = threads.submit(os.listdir, top / "3")
        server.stats.await_running(16)
        assert not (top / "4/none").exists()
        assert server.stats.running == 16
    assert sorted(names.result()) == NAMES


def test_stalled_lookups_delay_no_other_mount(
        cluster: Cluster, server: Server, threads: ThreadPoolExecutor) -> None:
    top = mount(cluster, server)
    healthy = pathlib.Path(cluster.dir, "healthy")
    healthy.mkdir()
    (healthy / "f").write_text("fine")
    cluster.fs("mount", "/h", f"file://{healthy}")
    with server.stats.shut():
        read = threads.map(lambda i: (top / f"{i % 16}/{i}").read_bytes(),
                           range(64))
        server.stats.await_running(64)
        assert pathlib.Path(cluster.at("h/f")).read_text() == "fine"
    assert list(read) == [bytes([i % 16, i]) for i in range(64)]


def test_the_limit_on_background_requests_holds(
        cluster: Cluster, server: Server) -> None:
    top = mount(cluster, server, "--option=acached.background-requests=2")
    cluster.fs("load", "/s/0")
    assert server.reads.calls == FILES and server.reads.most <= 2
    server.stats.most = 0
    for name in os.listdir(top)[:7]:
        assert sorted(os.listdir(top / name)) == NAMES
    assert server.stats.most <= 2 + 1  # The program's own is not limited.


@pytest.mark.parametrize("limit", ["--nofile=192", "--nproc=256"])
def test_threads_keep_to_a_share_of_a_low_limit(
        cluster: Cluster, server: Server, limit: str) -> None:
    if os.geteuid() and "nproc" in limit:
        pytest.skip("needs root, since the user's other threads count")
    job = Job(cluster)
    job.storage = ["--ufs", server.uri, "--read-only"]
    with server.reads.shut():
        task = job.start("ls data/1 >/dev/null; for i in $(seq 65 122); do "
                         "cat data/1/$i & done; wait",
                         before=["prlimit", limit])
        server.reads.await_running(8 + 16)
    read = job.finish(task, last=False).encode()
    assert sorted(read) == [1] * 58 + [*range(65, 123)]
    assert server.reads.most == 8 + 16


def test_a_local_disk_keeps_few_threads(cluster: Cluster) -> None:
    top = pathlib.Path(cluster.dir, "disk")
    top.mkdir()
    for name in NAMES:
        (top / name).write_bytes(bytes(100000))
    cluster.start("--ufs", f"file://{top}")
    cluster.fs("load", "/")
    names = subprocess.check_output(
        ["ps", "-Lo", "comm=", "-p", str(cluster.child("worker"))], text=True)
    assert 0 < names.count("ufs/") <= 8 + 1  # One is for other storages.
