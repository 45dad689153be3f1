"""Write-back beside another program, on each real server.

The servers differ in which conditions they enforce, and in how an upload
carries its tag.  persist/test_conflicts.py has the rules themselves.
"""

import contextlib
import os
from collections.abc import Iterator

import pytest
import storages
from fileio import MIB, noise, put
from s3proxy import S3Proxy
from shared_storage import without_ids
from storages.azure import Azure
from storages.gcs import FakeGcsServer, Gcs
from storages.hdfs import Hdfs
from storages.s3 import BUCKET, S3, Minio, OtherS3, Rclone, Seaweed
from ufs_write import WriteDriver

SERVERS = {"ceph": S3, "minio": Minio, "seaweedfs": Seaweed, "rclone": Rclone,
           "azurite": Azure, "firebase": Gcs, "fake-gcs-server": FakeGcsServer,
           "hadoop": Hdfs}
LARGE = noise(34 * MIB, 1)  # Every object store takes this in parts.


@pytest.fixture(scope="module", params=SERVERS)
def storage(request) -> Iterator[storages.Storage]:
    cls = SERVERS[request.param]
    if cls.missing():
        pytest.skip("needs contrib/install-deps --test")
    with storages.running(cls) as server:
        if isinstance(server, OtherS3):
            server.client().create_bucket(Bucket=BUCKET)
        yield server


class Site:
    """A writable mount /m behind a proxy.  `other` bypasses both."""

    def __init__(self, cluster, proxy, mount, other: WriteDriver) -> None:
        self.cluster, self.proxy, self.other = cluster, proxy, other
        cluster.start("-o", "writable")
        cluster.fs("mount", "--writable", "/m", *mount.words())

    def at(self, name: str) -> str:
        return self.cluster.at("m", name)

    def persist(self) -> str:
        """Returns the warnings, without the lines of progress."""
        lines = self.cluster.fs("persist", "/m").stderr.splitlines(True)
        return "".join(line for line in lines if "to be persisted" not in line)

    def assert_stored(self, directory: str, files: dict) -> None:
        listed = self.other.list(directory)
        names = without_ids({name: name for name in listed})
        assert (sorted(names), len(listed)) == (sorted(files), len(files))
        for short, name in names.items():
            self.other.assert_is(directory + "/" + name, files[short],
                                 listed[name].version)


@pytest.fixture
def site(request, storage, cluster, workdir) -> Iterator[Site]:
    def mount(port: int) -> storages.Mount:
        top = request.node.originalname[5:45]
        return S3.mount(storage, top, port) if is_s3 else \
            storage.writable(top, port)

    is_s3 = isinstance(storage, OtherS3)
    other = WriteDriver(mount(storage.port), workdir)
    for name in "overwritten", "large", "removed", "source", "target", "log":
        other.put("d/" + name, b"first")
    with contextlib.closing(S3Proxy("127.0.0.1:%d" % storage.port) if is_s3
                            else storage.proxy()) as proxy:
        yield Site(cluster, proxy, mount(proxy.port), other)


def test_a_lone_writer_has_no_conflict(site: Site) -> None:
    for turn in b"1", b"2":
        files = {"overwritten": turn, "large": LARGE + turn, "empty": b"",
                 "source": turn * 2, "removed": turn}
        for name, data in files.items():
            put(site.at("d/" + name), data)
        put(site.at("d/log"), turn, "ab")
        assert not site.persist()
        os.rename(site.at("d/source"), site.at("d/target"))
        os.unlink(site.at("d/removed"))
        assert not site.persist()
    os.rename(site.at("d"), site.at("e"))
    assert not site.persist()
    assert list(site.other.list()) == ["e"]
    site.assert_stored("e", {"overwritten": b"2", "large": LARGE + b"2",
                             "empty": b"", "target": b"22", "log": b"first12"})


def test_later_objects_survive(site: Site) -> None:
    assert len(os.listdir(site.at("d"))) == 6
    site.proxy.inject({"fault": "reset", "kind": "any"})
    os.unlink(site.at("d/removed"))
    os.rename(site.at("d/source"), site.at("d/target"))
    ours = {"overwritten": b"ours", "created": b"ours", "large": LARGE}
    for name, data in ours.items():
        put(site.at("d/" + name), data)
    theirs = dict.fromkeys([*ours, "removed", "target"], b"theirs")
    for name, data in theirs.items():
        site.other.put("d/" + name, data)
    site.proxy.clear()
    warnings = site.persist()
    site.assert_stored("d", {
        **theirs, "log": b"first", "target.conflict-ID": b"first",
        **{name + ".conflict-ID": data for name, data in ours.items()}})
    assert warnings.count("of a conflict") == 4, warnings
    assert "/m/d/removed was not removed from the storage" in warnings
