"""file:// storages on a mounted disk, NFS and CephFS, while another client
writes to them."""

import errno
import os
import pathlib
import shutil
import tempfile
import threading
import time

import pytest

import acached
import data
import doctable
from filesystems import CephFs, Disk, Nfs

MIB = 1 << 20
LIMIT_S = 280


@pytest.fixture(scope="module", params=[Disk, Nfs, CephFs],
                ids=lambda kind: kind.name)
def fs(request, program):
    missing = ["root"] if os.geteuid() else request.param.missing()
    if missing:
        pytest.skip("%s missing (contrib/install-deps --test)" % missing)
    made = request.param(tempfile.mkdtemp(prefix="ac-fs-"))
    # Signals cannot interrupt a hung FUSE request; aborting the connection can.
    limit = threading.Timer(LIMIT_S, made.kill)
    limit.start()
    try:
        made.start()
        yield made
    finally:
        limit.cancel()
        made.stop()
        shutil.rmtree(made.dir, ignore_errors=True)


def settle(path):
    """Waits until the file is old enough to be cached."""
    acached.wait_for("2 s", lambda: time.time() > os.stat(path).st_ctime + 2.1)


def test_the_quick_start_shows_every_byte_and_time(fs, cluster):
    top = fs.there + "/pictures/train"
    names = data.make_tree(top, files=20)
    settle(os.path.join(top, names[-1]))
    cluster.start()
    script = "\n".join(doctable.block("storage/file.md"))
    cluster.shell(script.replace("/mnt/shared", fs.here))
    acached.read_all(cluster.at("pictures/train"), top)
    for name in names:
        assert os.stat(cluster.at("pictures/train", name)).st_mtime_ns == \
            os.stat(os.path.join(top, name)).st_mtime_ns


def test_a_directory_of_several_pages_has_each_name(fs, cluster):
    names = ["%04d \u00fc%%20\n" % i for i in range(2100)]
    os.mkdir(fs.there + "/many")
    for name in names:
        os.mknod(os.path.join(fs.there, "many", name))
    fs.end_writing()
    cluster.start("--ufs", "file://" + fs.here)
    assert sorted(os.listdir(cluster.at("many"))) == names


def test_a_change_that_keeps_size_and_mtime_is_another_version(fs, cluster):
    source = pathlib.Path(fs.there, "changes", "file")
    source.parent.mkdir()
    source.write_bytes(b"a" * 32 * MIB)
    settle(source)
    before = source.stat()
    cluster.start("--ufs", "file://%s/changes" % fs.here)
    with open(cluster.at("file"), "rb", buffering=0) as reader:
        assert os.pread(reader.fileno(), 4, 31 * MIB) == b"aaaa"
        with open(source, "r+b", buffering=0) as writer:
            os.pwrite(writer.fileno(), b"bbbb", 16 * MIB)
            os.fsync(writer.fileno())
        os.utime(source, ns=(before.st_atime_ns, before.st_mtime_ns))
        with pytest.raises(OSError) as refusal:
            os.pread(reader.fileno(), 4, 16 * MIB)
        assert refusal.value.errno == errno.ESTALE

    def is_new():
        try:
            with open(cluster.at("file"), "rb", buffering=0) as f:
                return os.pread(f.fileno(), 4, 16 * MIB) == b"bbbb"
        except OSError as e:
            assert e.errno == errno.ESTALE
            return False

    acached.wait_for("the new version", is_new, 30)
