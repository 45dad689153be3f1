"""State directories written by released versions open without loss.

Their storage no longer exists, so every byte read here comes from the state
directory.  tests/lib/released.py creates them.
"""

import os

import pytest

import released


def read_everything(cluster):
    for name, size in released.FILES.items():
        with open(cluster.at("s3", name), "rb") as f:
            assert f.read() == released.content(name, size), name
    whole = released.content(released.PARTLY, released.PARTLY_SIZE)
    fd = os.open(cluster.at("s3", released.PARTLY), os.O_RDONLY)
    try:
        assert os.fstat(fd).st_size == released.PARTLY_SIZE
        got = os.pread(fd, released.PARTLY_READ, released.PARTLY_AT)
    finally:
        os.close(fd)
    assert got == whole[released.PARTLY_AT:][:released.PARTLY_READ]


def directory_times(cluster):
    """Early releases stored no times for directories in S3."""
    times = [os.stat(cluster.at(d)).st_mtime_ns
             for d in ("", "s3", "s3/a", "s3/a/b")]
    assert min(times) > 1700000000 * 10**9
    return times


def test_there_is_state_of_a_release():
    assert released.names() == ["080668f", "465326dc", "5f0e67af", "8b01c33d",
                                "a02107b", "a4345bb1", "b4a727e6", "d5188cf6",
                                "e00690f1", "fec39f79", "fec39f79_11"]


@pytest.mark.parametrize("how", ["stopped", "killed"])
@pytest.mark.parametrize("name", released.names())
def test_the_state_of_a_release_opens_without_loss(cluster, name, how):
    released.install_state(cluster, name, how)
    cluster.start()
    mounts = [m["path"] for m in cluster.fs_json("mount")]
    assert mounts == ["/s3"]
    read_everything(cluster)
    times = directory_times(cluster)
    cluster.stop()
    cluster.start()  # and again, after this version has written the state
    read_everything(cluster)
    assert directory_times(cluster) == times
    cluster.stop()


def test_dropping_the_unlisted_cache_directory_of_0_3_0_is_reported(cluster):
    """It may have unpersisted data."""
    released.install_state(cluster, "8b01c33d", "stopped")
    os.rename(cluster.state + "/worker/cache", cluster.dir + "/used")
    cluster.start("--set", "worker.dirs=%s/other=1G" % cluster.dir)
    assert "used other cache directories" in cluster.log_text()
