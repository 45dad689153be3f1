"""The leader's estimate of a pin's cache space, against a real worker."""

import os

import pytest
from acached import wait_for
from fileio import put
from fuse_counters import settle

CAPACITY = 10 << 20


@pytest.mark.parametrize("size", (4097, 40000, (1 << 20) + 1))
def test_the_largest_whole_pin_stays_cached(cluster, size):
    def fits(n):
        """Leaves n files in the storage, and pins them."""
        for i in range(most):
            path = os.path.join(cluster.storage, str(i))
            if i < n and not os.path.exists(path):
                put(path, content)
            elif i >= n and os.path.exists(path):
                os.remove(path)
        cluster.fs("loadMetadata", "/s")
        return "keeps" not in cluster.fs_json("pin", "/s")

    cluster.master_node()
    worker = cluster.worker_node("w", "--set", "worker.capacity=%d" % CAPACITY)
    cluster.wait_workers(1)
    os.makedirs(cluster.storage, exist_ok=True)
    cluster.fs("mount", "/s", "file://" + cluster.storage)
    content, most = os.urandom(size), CAPACITY // max(size, 8192)
    assert not fits(most)
    assert "kept:       up to 6.67MB" in cluster.fs("stat", "/s").stdout

    low, high = most // 2, most
    while high - low > 1:
        n = (low + high) // 2
        low, high = (n, high) if fits(n) else (low, n)
    assert fits(low)
    settle(cluster.storage)
    cluster.fs("load", "/s")
    assert "(100%)" in cluster.fs("du", "/s").stdout
    wait_for("the cache is nearly full", lambda: worker.metrics()[
        "acached_cache_used_bytes"] > 0.75 * CAPACITY)
