"""Reads of LOST files and `fs recover`, through a mountpoint."""

import errno
import os
import signal
from pathlib import Path

import pytest


def test_a_lost_file_gives_way_to_its_stored_version(cluster, workdir):
    storage = Path(workdir, "storage")
    storage.mkdir()
    (storage / "last").write_bytes(b"old")
    cluster.master_node()
    spot = cluster.worker_node("spot")
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/data",
               "file://%s" % storage)
    writer, reader = (Path(cluster.fuse_node(name, "-o", "writable").at("data"))
                      for name in ("writer", "reader"))
    (writer / "tmp").write_bytes(b"newer")
    (writer / "tmp").rename(writer / "last")
    (writer / "new").write_bytes(b"new")
    assert (writer / "last").read_bytes() == b"newer"
    spot.signal(signal.SIGTERM)
    assert spot.started.process.wait(20) == 0
    cluster.started.remove(spot.started)
    cluster.worker_node("other")
    restarting = cluster.fs_json("recover", "--force", "/data")
    assert (restarting["expected_back"], restarting["recovered"]) == (2, False)

    cluster.admin("removeWorker", "--all-lost")
    with pytest.raises(OSError) as e:
        (reader / "last").read_bytes()
    assert e.value.errno == errno.EIO
    assert "fs recover" in cluster.fs("cat", "/data/last", check=False).stderr
    unconfirmed = cluster.fs("recover", "/data", check=False)
    assert unconfirmed.returncode == 1 and "--force" in unconfirmed.stderr
    assert "/data/new" in unconfirmed.stdout
    assert cluster.fs_json("recover", "-n", "/data/last")["changes"] == [
        {"path": "/data/last", "kind": "lost"}]
    assert sorted(os.listdir(reader)) == ["last", "new"]

    assert cluster.fs_json("recover", "--force", "/")["lost"] == 2
    for top in (reader, writer):
        assert (top / "last").read_bytes() == b"old"
        assert os.listdir(top) == ["last"]
    assert "nothing to recover" in cluster.fs("recover", "/data").stdout
    assert cluster.fs("recover", "/data/typo", check=False).returncode == 1
