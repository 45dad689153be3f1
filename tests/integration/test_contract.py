"""Seeded random calls on three real mountpoints, checked against a model of the
contract (tests/lib/contract.py).

CONTRACT_SEEDS=FIRST-LAST selects the seeds of the long test."""

import os

import acached
import contract
import pytest

STEPS = 250
LINKS = False
# A change waits until other hosts have dropped the name.  The kernel's caches
# still last for dozens of calls.
OPTIONS = ("-o", "writable", "--set", "fuse.attr-ttl=150ms")


def start_nodes(cluster, workers=1):
    cluster.start_writable_nodes(workers, 0)
    return [cluster.fuse_node("f%d" % i, *OPTIONS) for i in range(3)]


def run_seed(nodes, seed, steps=STEPS, name=None):
    name = name or "seed%d" % seed
    os.mkdir(nodes[0].at(name))
    run = contract.Run([node.at(name) for node in nodes], seed, LINKS)
    run.run(steps)
    return {os.path.join(name, n): c for n, c in run.contents().items()}


def check_seeds(cluster, nodes, seeds):
    """In the end the storage has the same files as the model."""
    wanted = {}
    for seed in seeds:
        wanted.update(run_seed(nodes, seed))
    cluster.fs("persist", "/")
    stored = [os.path.relpath(os.path.join(top, name), cluster.storage)
              for top, _, names in os.walk(cluster.storage) for name in names]
    assert sorted(stored) == sorted(wanted)
    for name, allowed in wanted.items():
        with open(os.path.join(cluster.storage, name), "rb") as f:
            assert f.read() in allowed, name


def test_three_mountpoints_keep_the_contract(cluster):
    check_seeds(cluster, start_nodes(cluster), range(1, 4))


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_three_mountpoints_keep_the_contract_with_many_seeds(cluster):
    first, last = os.environ.get("CONTRACT_SEEDS", "4-200").split("-")
    check_seeds(cluster, start_nodes(cluster, workers=2),
                range(int(first), int(last) + 1))
