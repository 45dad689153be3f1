"""A cluster that is recreated after losing its state reuses file IDs.  An old
mountpoint must not read the new files under them."""

import errno
import os
import shutil
import signal

import pytest

import acached
import data
from process import send


def test_an_old_mountpoint_reads_no_file_of_a_recreated_cluster(
        cluster, workdir):
    old, new = (os.path.join(workdir, n) for n in ("old", "new"))
    for top, seed in ((old, 1), (new, 1000)):
        os.mkdir(top)
        for i in range(30):
            data.fill(os.path.join(top, "f%02d" % i), 50000, seed + i)
    cluster.start(separate=True)
    cluster.fs("mount", "/d", "file://" + old)
    names = sorted(os.listdir(cluster.at("d")))
    files = [open(cluster.at("d", n), "rb", 0) for n in names]

    for s in cluster.started[:2]:  # master and worker
        send([*acached.descendants(s.process.pid), s.process.pid],
             signal.SIGKILL)
        s.process.wait(10)
    del cluster.started[:2]
    for role in ("master", "worker"):
        shutil.rmtree(os.path.join(cluster.state, role))
        cluster.spawn("--role=" + role, "--state", cluster.state).wait_ready()
    cluster.fs("mount", "/d", "file://" + new)
    cluster.fs("ls", "/d")  # Now other files have the same IDs.

    failed = 0
    for name, file in zip(names, files):
        with open(os.path.join(old, name), "rb") as f:
            want = f.read()
        try:
            assert file.read() == want
        except OSError as e:
            assert e.errno == errno.ESTALE
            failed += 1
    assert failed  # Otherwise no read reached the new cluster.
    with pytest.raises(OSError, match="Stale file handle"):
        os.stat(cluster.at("d", "f"))

    # A new mountpoint belongs to the new cluster.
    second = os.path.join(cluster.dir, "second")
    os.mkdir(second)
    cluster.spawn("--role=fuse", "--state", cluster.state, second).wait_ready()
    acached.read_all(os.path.join(second, "d"), new)
