"""Counts the calls that reach the master while a program opens the files of a
data set by path, in random order and without listing them.

FILES in the environment sets the size of the long test.
"""

import array
import os
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from fileio import get, put
from fuse_counters import metrics
from pages import A_DIR, Pages

MEMORY_LIMIT = 64 << 20
CALLS = ("lookup", "getattr", "stat", "list", "file")


def calls_to_master(cluster):
    """By the mountpoint and the worker together."""
    return sum(made.get('acached_rpc_calls_made_total{call="%s"}' % call, 0)
               for made in (metrics(cluster), metrics(cluster, "worker"))
               for call in CALLS)


def anonymous_bytes(pid):
    """The memory that the kernel cannot take back."""
    with open("/proc/%d/status" % pid) as f:
        return sum(int(line.split()[1]) << 10 for line in f
                   if line.startswith(("RssAnon", "RssShmem")))


def path_in_tree(i):
    return "t/%05d/image-%06d.png" % divmod(i, A_DIR)


def path_in_flat(i):
    return "p/%07d" % i


def epoch(cluster, order, path_of, readers):
    """Returns the number of calls."""
    before = calls_to_master(cluster)
    top = cluster.at("s3") + "/"

    def read_share(reader):
        for i in order[reader::readers]:
            os.close(os.open(top + path_of(i), os.O_RDONLY))

    random.shuffle(order)
    with ThreadPoolExecutor(readers) as pool:
        list(pool.map(read_share, range(readers)))
    return calls_to_master(cluster) - before


def run_two_epochs(cluster, files, path_of, readers):
    server = Pages(files)
    try:
        cluster.start("--set", "memory.limit=%dM" % (MEMORY_LIMIT >> 20),
                      "--set", "fuse.http=127.0.0.1:0",
                      "--set", "worker.http=127.0.0.1:0")
        cluster.fs("mount", "/s3", "s3://bucket", "--option",
                   "s3.anonymous=true", "--option",
                   "s3.endpoint=" + server.endpoint)
        cluster.fs("loadMetadata", "-R", "/s3/" + path_of(0)[0], seconds=1500)
        order = array.array("I", range(files))
        first = epoch(cluster, order, path_of, readers)
        second = epoch(cluster, order, path_of, readers)
    finally:
        server.close()
    memory = anonymous_bytes(cluster.child("fuse"))
    size = [metrics(cluster, role)["acached_metadata_cache_bytes"] / files
            for role in ("fuse", "worker")]
    print("\n%d files: %d calls in the first epoch, %d in the second; the "
          "mountpoint has %d MiB of memory; a file takes %.0f bytes in its "
          "cache and %.0f in the worker's" %
          (files, first, second, memory >> 20, *size))
    assert first <= files / 100
    assert second <= files / 1000
    assert memory <= MEMORY_LIMIT


def test_a_shuffled_epoch_makes_few_calls(cluster):
    # With more readers, the count would depend on the speed of the master.
    run_two_epochs(cluster, 10000, path_in_tree, readers=1)


@pytest.mark.long
@pytest.mark.timeout(7200)
@pytest.mark.parametrize("path_of", [path_in_tree, path_in_flat])
def test_five_million_files_make_few_calls(cluster, path_of):
    run_two_epochs(cluster, int(os.environ.get("FILES", 5000000)), path_of,
                   readers=16)


@pytest.mark.parametrize("renamed", ["d/f", "d"])
def test_a_link_at_an_outdated_location_is_no_error(cluster, renamed):
    """The worker still has the old path, where the storage now refuses to
    follow a symbolic link."""
    os.makedirs(os.path.join(cluster.storage, "d"))
    for name in "af":
        put(os.path.join(cluster.storage, "d", name), name.encode())
    cluster.start_writable()
    # With one file's location, the worker learns that of the next.
    get(cluster.at("d", os.listdir(cluster.at("d"))[0]))
    os.rename(cluster.at(renamed), cluster.at(renamed + ".1"))
    os.symlink(cluster.at(renamed + ".1"), cluster.at(renamed))
    cluster.fs("persist", "/")
    assert get(cluster.at("d/f")) == b"f"
