"""Fixtures for tests that write through two mountpoints of one cluster.

A module that needs a different cluster defines its own `shared` fixture.
"""

import os
import tempfile

import acached
import pytest
from two_mountpoints import Two


@pytest.fixture(scope="module")
def shared(program):
    top = tempfile.mkdtemp(prefix="ac-")
    os.chmod(top, 0o755)
    cluster = acached.Cluster(top, program)
    try:
        yield cluster, cluster.start_writable_nodes()[1]
        cluster.stop()
    finally:
        cluster.remove()


@pytest.fixture
def two(shared):
    return Two(*shared)


@pytest.fixture
def opened():
    """os.open() of descriptors that are closed after the test."""
    fds = []

    def open_one(path, flags, mode=0o644):
        fds.append(os.open(path, flags, mode))
        return fds[-1]

    yield open_one
    for fd in fds:
        os.close(fd)
