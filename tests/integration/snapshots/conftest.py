"""The fixture that the tests of snapshots share."""

import os

import pytest
from snapshots import Snapshots


@pytest.fixture
def snap(cluster, workdir):
    cluster.start("-o", "writable")
    return Snapshots(cluster, os.path.join(workdir, "manifests"))
