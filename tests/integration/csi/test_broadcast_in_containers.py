"""Chain broadcast works although a reader's container has another IP address
than its node's worker."""

import hashlib
import os
import random

import pytest

from broadcast_readers import Reader, read

SIZE = 32 << 20
NODES = 8


@pytest.mark.long
@pytest.mark.timeout(300)
def test_workers_relay_a_file_for_readers_with_other_addresses(cluster,
                                                               make_hosts):
    hosts = make_hosts(2 * NODES)
    workers, pods = hosts.all[:NODES], hosts.all[NODES:]
    content = random.Random(1).randbytes(SIZE)
    os.makedirs(cluster.storage)
    with open(cluster.storage + "/weights", "wb") as f:
        f.write(content)
    cluster.master_node("--ufs", "file://" + cluster.storage,
                        listen=hosts.gateway + ":0")
    for worker, pod in zip(workers, pods, strict=True):
        worker.limit("40mbit")
        cluster.worker_node(worker.name, host=worker)
        pod.name = worker.name
    cluster.wait_workers(NODES)
    readers = [Reader(cluster, pod) for pod in pods]
    assert [r.line() for r in readers] == ["ready"] * NODES
    read(readers, "/weights", SIZE, hashlib.sha256(content).hexdigest())
    # Without the relay, the home worker sends the file 7 times.
    assert max(worker.bytes_sent() for worker in workers) < 4 * SIZE
