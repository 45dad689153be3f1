"""Reads of LOST files and `fs recover`, through a mountpoint."""

import errno
import os
import shutil
import signal
from pathlib import Path

import pytest

from acached import wait_for
from scoped_tokens import token_file


def stop_worker(cluster, node):
    node.signal(signal.SIGTERM)
    assert node.started.process.wait(20) == 0
    cluster.started.remove(node.started)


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
    stop_worker(cluster, spot)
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


@pytest.mark.failover
def test_a_job_that_outlives_a_loss_learns_of_it(cluster, workdir):
    storage = Path(workdir, "storage")
    storage.mkdir()
    cluster.master_node()
    spot = cluster.worker_node("spot")
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "--option",
               "acached.recover=auto", "/data", "file://%s" % storage)
    top = Path(cluster.fuse_node("job", "-o", "writable").at("data"))
    for name in ("out", "out/task", "other"):
        (top / name).mkdir()
    (top / "out").chmod(0o1777)
    (top / "out/task").chmod(0o700)
    for name in ("out/again", "out/task/part"):
        (top / name).write_bytes(b"lost")
    os.chown(top / "out/again", 1234, 1234)
    stop_worker(cluster, spot)
    cluster.worker_node("other")
    cluster.admin("removeWorker", "--all-lost")
    wait_for("the recovery", lambda: "recovered from" in cluster.log_text(), 60)
    for name in ("again", "task/part"):
        assert '/data/out/%s effect="lost file dropped"' % name in \
            cluster.log_text()
    shutil.rmtree(top / "out/task")
    (top / "out/_SUCCESS").touch()

    def fs(*argv, **credentials):
        env = cluster.env(**credentials)
        if credentials:
            del env["ACACHED_CLUSTER_KEY_FILE"]
        return cluster.fs(*argv, "--master", cluster.master, "/data/out",
                          env=env, check=False)

    def reported(**credentials):
        p = fs("persist", "--strict", **credentials)
        assert p.returncode == 1 and "only in part" in p.stderr
        return [name for name in ("again", "task/part")
                if "/data/out/%s is not persisted: it was lost" % name
                in p.stderr]

    user = cluster.add_user("ann", "--uid", "1234")
    ann = {"ACACHED_ACCESS_KEY": user["access_key"],
           "ACACHED_SECRET_KEY": user["secret_key"]}
    token = Path(token_file(cluster, "--path", "/data/out")).read_text().strip()
    assert reported() == reported(ACACHED_TOKEN=token) == ["again", "task/part"]
    assert reported(**ann) == ["again"]
    assert fs("recover", "--dry-run", **ann).stdout == \
        "dropped  /data/out/again: the earlier loss is acknowledged\n"
    cluster.fs("persist", "--strict", "/data/other")
    assert fs("persist").returncode == fs("persist", **ann).returncode == 1

    (top / "out/again").write_bytes(b"new")
    assert (reported(), reported(**ann)) == (["task/part"], [])
    assert cluster.fs_json("recover", "--force", "/data/out")["changes"] == [
        {"path": "/data/out/task/part", "kind": "dropped"}]
    cluster.fs("persist", "--strict", "/data")
