"""Listings bring attributes to the programs that examine their entries."""

import os
import subprocess

import pytest
from fuse_counters import cost_of

FILES = 3000


@pytest.fixture
def top(cluster):
    for d in range(4):
        os.makedirs("%s/%d" % (cluster.storage, d))
        for f in range(FILES):
            with open("%s/%d/%d" % (cluster.storage, d, f), "wb") as file:
                file.truncate(f)
    cluster.start("--ufs", "file://" + cluster.storage,
                  "--set", "fuse.http=127.0.0.1:0", "--set", "fuse.attr-ttl=1h")
    return cluster.mountpoint


def lookups(cluster, what):
    return cost_of(cluster, what).get("lookup", 0)


def examine(directory, names):
    for name in names:
        assert os.stat(directory + "/" + name).st_size == int(name)


def test_du_needs_no_lookups(cluster, top):
    def du():
        out = subprocess.check_output(["du", "-sb", top + "/0"], text=True)
        assert int(out.split()[0]) >= sum(range(FILES))

    assert lookups(cluster, du) < 10


def test_only_programs_that_examine_entries_get_attributes(cluster, top):
    def list_and_examine():
        for d in ("/2", "/3"):
            examine(top + d, os.listdir(top + d))

    names = [os.listdir(top + d) for d in ("/0", "/1")][1]
    assert lookups(cluster, lambda: examine(top + "/1", names)) > FILES * 0.8
    assert lookups(cluster, list_and_examine) < 10
