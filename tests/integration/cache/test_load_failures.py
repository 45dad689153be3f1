"""A load that does not fit into one of several cache directories."""

import os

import pytest

from fileio import MIB, noise, put


def load(cluster, capacities, sizes):
    """Returns the command's status and its output.  The sizes are in MiB."""
    os.makedirs(cluster.storage)
    for i, size in enumerate(sizes):
        path = "%s/f%d" % (cluster.storage, i)
        put(path, noise(size * MIB, i))
        os.utime(path, (1e9, 1e9))
    cluster.start("--ufs", "file://" + cluster.storage, "--set",
                  "worker.dirs=" + ",".join(
                      "%s/disk%d=%dM:ssd" % (cluster.dir, i, capacity)
                      for i, capacity in enumerate(capacities)),
                  mountpoint=False)
    done = cluster.fs("load", "/", check=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize("capacities, size", [
    ([10, 10, 10], 16), ([10, 10, 10], 10), ([10], 16)])
def test_a_file_that_fits_into_no_directory(cluster, capacities, size):
    status, said = load(cluster, capacities, [size])
    assert status and "fits into no single cache directory" in said, said


def test_files_go_to_a_directory_that_is_large_enough(cluster):
    status, said = load(cluster, [4] * 8 + [32], [5] * 6)
    assert not status, said


def test_the_full_directory_is_named(cluster):
    status, said = load(cluster, [12, 12, 12], [7] * 4)
    assert status and "cache directory %s/disk" % cluster.dir in said, said
    assert "of 12.00MB is full" in said, said
