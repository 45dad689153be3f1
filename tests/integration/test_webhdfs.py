"""The face of WebHDFS, by requests of our own and by fsspec."""

import os
import tempfile

import acached
import pytest
import webhdfs


@pytest.fixture(scope="module")
def served(program):
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        yield cluster, webhdfs.start(cluster)
    finally:
        cluster.destroy()
        cluster.remove()


def test_smoke(served):
    cluster, fs = served
    b = os.urandom(3 << 20)
    fs.put("/a/b/c", b)
    assert fs.get("/a/b/c") == b
    assert fs.call("RENAME", "/a/b/c", destination="/a") == {"boolean": True}
    assert fs.names("/a") == ["b", "c"]
    assert fs.call("MKDIRS", "/a/d") == {"boolean": True}
    assert fs.call("DELETE", "/a", recursive="true") == {"boolean": True}
