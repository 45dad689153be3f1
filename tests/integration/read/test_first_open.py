"""The check of a file's version at its first open: what it finds, and what it
costs.  jobs/test_run_refresh.py replaces files that are not cached."""

import concurrent.futures
import os
import pathlib
import random

import pytest

import acached
from fuse_counters import settle
from test_across_files import Tree
from test_remote_prefetch import OtherHost

KIB, MIB = 1 << 10, 1 << 20
NAMES = ["f%03d" % i for i in range(200)]


@pytest.mark.parametrize("how, host", [
    ("in order", "same"), ("in order", "other"), ("preload", "same"),
    ("list", "same"), ("list", "other"), ("writable", "same"),
    ("update", "same")])
def test_a_directory_shows_changes_of_files_that_were_only_fetched_ahead(
        cluster, workdir, how, host):
    def cached():
        return [os.path.basename(e["path"])
                for e in cluster.fs_json("du", "/m/*") if e["cached"]]

    source = pathlib.Path(workdir, "source")
    source.mkdir()
    for name in NAMES:
        (source / name).write_bytes(b"old")
    cluster.master_node()
    cluster.worker_node("worker")
    writes = how in ("writable", "update")
    cluster.fs("mount", *["--writable"] * writes, "/m", f"file://{source}")
    node = cluster.fuse_node(
        "fuse", *["-o", "writable"] * writes,
        **({"host": OtherHost} if host == "other" else {}))
    top = pathlib.Path(node.at("m"))
    settle(source)
    os.listdir(top)
    used = {"preload": random.Random(1).sample(NAMES, 80),
            "list": NAMES[-1:]}.get(how, NAMES[:20])
    with open(node.at(".acached", "prefetch"), "wb", buffering=0) as control:
        if how == "list":
            control.write("".join(f"m/{n}\n" for n in NAMES[:20]).encode())
        for name in used:
            assert (top / name).read_bytes() == b"old"
        acached.wait_for("files are fetched ahead",
                         lambda: len(set(cached()) - set(used)) >= 10)
        kept, removed, shared, *others = \
            sorted(set(cached()) - set(used))[:10]
        (source / removed).unlink()
        for name in used[0], shared, *others:
            (source / "new").write_bytes(b"newer")
            (source / "new").rename(source / name)

        assert (top / kept).read_bytes() == b"old"
        with pytest.raises(FileNotFoundError):
            (top / removed).read_bytes()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            assert set(pool.map(pathlib.Path.read_bytes,
                                [top / shared] * 8)) == {b"newer"}
        for name in others:
            with open(top / name, "r+b" if how == "update" else "rb") as f:
                assert f.read() == b"newer"
        # A file that has been read is served from the cache.
        assert (top / used[0]).read_bytes() == b"old"


@pytest.fixture
def tree(cluster, bucket):
    return Tree(cluster, bucket)


def requests(tree):
    """The kind and the bytes of each request since the last call."""
    tree.cluster.wait_idle()
    found = [(e[0], e[4]) for e in tree.proxy.log()]
    tree.proxy.reset()
    return found


def test_the_check_fetches_what_the_first_read_needs(tree):
    first_reads = {"small.png": (100 * KIB, 0, 100 * KIB),
                   "medium.png": (3 * MIB, 0, 3 * MIB),
                   "shard.tar": (6 * MIB, 0, 512),
                   "table.parquet": (6 * MIB + 9, 6 * MIB + 9 - 64 * KIB,
                                     64 * KIB)}
    for name, (size, _, _) in first_reads.items():
        tree.put([name], size)
    tree.start("acached.preload=false", workers=1)
    os.listdir(tree.fuse.at("s3"))
    requests(tree)
    for name, (_, at, n) in first_reads.items():
        with open(tree.fuse.at("s3", name), "rb") as f:
            assert [kind for kind, _ in requests(tree)] == ["get"], name
            assert os.pread(f.fileno(), n, at) == tree.contents[name][at:at + n]
        assert not requests(tree), name


def test_an_open_starts_to_stream_if_like_files_were_streamed(tree):
    """That ends if the program stops reading the files that it opens."""
    first, = tree.put(["first.tar"], 32 * MIB)
    others = tree.put(["%02d.tar" % i for i in range(18)], 5 * MIB)
    small = tree.put(["small"])
    tree.start("acached.preload=false", workers=1)
    # Files count as alike by their directory's name, once that is cached.
    tree.read(small)
    os.listdir(tree.fuse.at("s3"))
    with open(tree.fuse.at("s3", first), "rb", buffering=0) as f:
        assert b"".join(iter(lambda: f.read(64 * KIB), b"")) == \
            tree.contents[first]
    requests(tree)
    fetched = []
    for name in others:
        with open(tree.fuse.at("s3", name), "rb"):
            fetched.append(sum(n for _, n in requests(tree)))
    assert fetched[0] >= MIB
    assert fetched[-1] == 128 * KIB
