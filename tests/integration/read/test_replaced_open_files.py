"""An open file that is replaced or deleted in the storage can still be read to
its end from the cache."""

import os

import pytest

import acached
import data

SIZE = 300000


class Opened:
    """An open descriptor of the fully cached file /s3/f."""

    def __init__(self, cluster, bucket, workdir):
        top = os.path.join(workdir, "source")
        data.fill(os.path.join(top, "f"), SIZE, 1)
        bucket.upload(top, ["f"])
        with open(os.path.join(top, "f"), "rb") as f:
            self.bytes = f.read()
        cluster.start()
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
        self.cluster = cluster
        self.path = cluster.at("s3/f")
        self.fd = os.open(self.path, os.O_RDONLY)
        with open(self.path, "rb") as f:
            assert f.read() == self.bytes
        acached.wait_for("it is cached", lambda: "(100%)" in
                         cluster.fs("du", "/s3").stdout, 30)
        self.attributes = self.stat()

    def stat(self):
        s = os.fstat(self.fd)
        return s.st_ino, s.st_size, s.st_mtime_ns, s.st_mode, s.st_uid

    def reload(self):
        """Reloads the metadata and waits until the mountpoint shows the
        change."""
        self.cluster.fs("loadMetadata", "/s3")

        def seen():
            try:
                return os.stat(self.path).st_ino != self.attributes[0]
            except FileNotFoundError:
                return True
        acached.wait_for("another version, or none", seen, 15, 0.1)

    def check(self):
        """Reads the file twice, the second time without the page cache."""
        for _ in range(2):
            assert self.stat() == self.attributes
            os.lseek(self.fd, 0, os.SEEK_SET)
            got = b""
            part = os.read(self.fd, 1 << 16)
            while part:
                got += part
                part = os.read(self.fd, 1 << 16)
            assert got == self.bytes
            os.posix_fadvise(self.fd, 0, 0, os.POSIX_FADV_DONTNEED)


@pytest.fixture
def opened(cluster, bucket, workdir):
    made = Opened(cluster, bucket, workdir)
    yield made
    os.close(made.fd)


def test_an_open_file_that_is_replaced_is_read_to_its_end(opened, bucket):
    bucket.put("f", b"new")
    opened.reload()
    opened.check()
    with open(opened.path, "rb") as f:
        assert f.read() == b"new"


def test_an_open_file_that_is_deleted_is_read_to_its_end(opened, bucket):
    bucket.s3.delete_object(Bucket=bucket.name, Key="f")
    opened.reload()
    opened.check()


def test_a_replaced_open_file_survives_crashes(opened, bucket):
    """Each role is killed while the cache has the only copy of the bytes."""
    bucket.put("f", b"new")
    opened.reload()
    for role in ("fuse", "worker", "master", "fuse"):
        old = opened.cluster.kill(role)
        opened.cluster.wait_restarted(role, old)
        opened.check()
