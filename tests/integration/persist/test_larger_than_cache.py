"""Spilling: files larger than the cache are uploaded while they are written,
with the write type `through` or `cache_through`.

The storage is a directory; test_storages_write.py covers the other storages.
"""

import concurrent.futures
import contextlib
import io
import os
import pathlib
import subprocess
import threading

import boto3.s3.transfer
import pytest
import s3_gateway
from acached import wait_for
from fileio import MIB, errno_of, get, noise, paths_below, put

CACHE = "worker.capacity=16M"
BODY = noise(40 * MIB + 12345)
HEAD = 30 * MIB  # A file has started to spill after this many bytes.


def hidden(storage):
    return [path for path in paths_below(storage)
            if os.path.basename(path).startswith(".acached-")]


def write(fd, data):
    """If the second request of a direct write fails, the write is short, and
    the next one gets the error."""
    at = 0
    while at < len(data):
        at += os.write(fd, data[at:at + MIB])


class Site:
    def __init__(self, cluster, workers=1, *more):
        self.cluster = cluster
        os.makedirs(cluster.storage)
        self.master = cluster.master_node("--set", "block.size=4M", *more)
        self.workers = [cluster.worker_node("w%d" % i, "--set", CACHE)
                        for i in range(workers)]
        cluster.wait_workers(workers)
        cluster.fs("mount", "--writable", "--write-type", "through", "/",
                   "file://" + cluster.storage)
        self.nodes = [cluster.fuse_node(name, "-o", "writable")
                      for name in "ab"]
        self.a, self.b = (node.at for node in self.nodes)

    def stored(self, name):
        return get(os.path.join(self.cluster.storage, name))

    def spilling(self, name, flags=os.O_RDWR):
        """Opens a file, writes BODY[:HEAD] so that it spills, and returns the
        descriptor."""
        fd = os.open(self.a(name), flags | os.O_CREAT | os.O_TRUNC, 0o640)
        write(fd, BODY[:HEAD])
        assert hidden(self.cluster.storage)
        return fd

    def assert_is(self, name, body):
        same = self.stored(name) == body and get(self.b(name)) == body
        assert same
        self.wait_clean()

    def wait_clean(self):
        wait_for("no debris", lambda: not hidden(self.cluster.storage), 60)
        for w in self.workers:
            notes = pathlib.Path(w.state, "worker", "spills")
            wait_for("no notes", lambda n=notes: not paths_below(n), 60)


@pytest.fixture
def site(cluster):
    return Site(cluster)


def test_a_shell_redirect_spills(cluster, site):
    source = os.path.join(cluster.dir, "source")
    put(source, BODY)
    put(site.a("old"), b"old")
    subprocess.run(["sh", "-c", 'cat "$0" >"$1"', source, site.a("old")],
                   check=True, timeout=120)
    site.assert_is("old", BODY)


def test_a_file_larger_than_the_cache_arrives_whole(cluster, site):
    os.mkdir(site.a("d"))
    cluster.fs("setWriteType", "/d", "cache_through")
    put(site.a("old"), b"old")
    fd = site.spilling("old")
    assert site.stored("old") == get(site.b("old")) == b"old"
    cluster.fs("loadMetadata", "-R", "/")
    assert sorted(os.listdir(site.b())) == ["d", "old"]
    wait_for("the cache is free for others", lambda: site.workers[0].metrics()[
        "acached_draft_bytes"] == 0, 30)
    write(fd, BODY[HEAD:])
    os.fchmod(fd, 0o604)
    os.close(fd)
    site.assert_is("old", BODY)
    there = os.stat(os.path.join(cluster.storage, "old"))
    assert there.st_mode & 0o777 == 0o604
    assert there.st_mtime_ns == os.stat(site.b("old")).st_mtime_ns

    # A length that is set in advance, an early fsync, and holes.
    fd = os.open(site.a("d/sparse"), os.O_WRONLY | os.O_CREAT | os.O_EXCL)
    os.ftruncate(fd, 50 * MIB)
    write(fd, BODY[:MIB])
    os.fsync(fd)
    write(fd, BODY[MIB:HEAD])
    os.pwrite(fd, b"tail", 45 * MIB)
    os.close(fd)
    site.assert_is("d/sparse", (BODY[:HEAD].ljust(45 * MIB, b"\0") +
                                b"tail").ljust(50 * MIB, b"\0"))

    source = os.path.join(cluster.dir, "source")
    put(source, BODY)
    for target in "copy", "d/copy":
        cluster.fs("copyFromLocal", source, "/" + target)
        site.assert_is(target, BODY)
    cluster.admin("fsck")


def test_released_bytes_and_a_completed_upload_refuse_access(site):
    fd = site.spilling("f", os.O_RDWR | os.O_DIRECT)
    assert errno_of(os.pread, fd, 4096, 0) == "ESPIPE"
    write(fd, BODY[HEAD:])
    os.fsync(fd)
    assert site.stored("f") == BODY
    assert errno_of(os.write, fd, b"more") == "EFBIG"
    assert os.pread(fd, 4096, 0) == BODY[:4096]
    os.close(fd)
    site.assert_is("f", BODY)

    fd = site.spilling("f")
    assert errno_of(os.pwrite, fd, b"header", 0) == "ESPIPE"
    assert errno_of(os.close, fd) == "ESPIPE"
    site.assert_is("f", BODY)

    # The write itself must fail, because a shell ignores the result of close.
    fd = os.open(site.b("f"), os.O_WRONLY | os.O_APPEND)
    assert errno_of(os.write, fd, b"more") == "ENOSPC"
    os.ftruncate(fd, 0)
    write(fd, BODY[MIB:])
    os.close(fd)
    site.assert_is("f", BODY[MIB:])


def test_an_exclusive_create_stays_exclusive(cluster, site):
    fd = site.spilling("f", os.O_WRONLY | os.O_EXCL)
    put(os.path.join(cluster.storage, "f"), b"theirs")
    assert errno_of(os.close, fd) in ("ESTALE", "EEXIST")
    site.wait_clean()
    assert site.stored("f") == b"theirs"


def test_the_file_and_its_directory_may_be_renamed_meanwhile(cluster, site):
    os.mkdir(os.path.join(cluster.storage, "d"))
    put(os.path.join(cluster.storage, "d/other"), b"other")
    cluster.fs("loadMetadata", "-R", "/")
    fd = site.spilling("d/f")
    os.rename(site.b("d/f"), site.b("d/g"))
    os.rename(site.b("d"), site.b("e"))
    cluster.fs("persist", "/e/other")
    write(fd, BODY[HEAD:])
    os.close(fd)
    site.assert_is("e/g", BODY)
    assert os.listdir(cluster.storage) == ["e"]

    fd = site.spilling("removed")
    os.unlink(site.a("removed"))
    os.close(fd)
    site.wait_clean()
    assert os.listdir(cluster.storage) == ["e"]


def spilling_in_stored_directory(site):
    os.mkdir(os.path.join(site.cluster.storage, "d"))
    put(os.path.join(site.cluster.storage, "d/other"), b"other")
    site.cluster.fs("loadMetadata", "-R", "/")
    return site.spilling("d/f")


def test_the_upload_follows_a_directory_that_is_merged(cluster, site):
    fd = spilling_in_stored_directory(site)
    os.mkdir(os.path.join(cluster.storage, "e"))
    put(os.path.join(cluster.storage, "e/theirs"), b"theirs")
    os.rename(site.b("d"), site.b("e"))
    cluster.fs("persist", "/e/other")
    write(fd, BODY[HEAD:])
    os.close(fd)
    site.assert_is("e/f", BODY)
    assert site.stored("e/theirs") == b"theirs"


def test_close_fails_if_the_directory_was_renamed_in_the_storage(cluster, site):
    fd = spilling_in_stored_directory(site)
    os.rename(os.path.join(cluster.storage, "d"),
              os.path.join(cluster.storage, "e"))
    assert errno_of(os.close, fd) == "EIO"


def test_a_file_that_another_worker_can_hold_does_not_spill(cluster):
    site = Site(cluster, 1, "--set", "replication.durable=2")
    cluster.worker_node("large", "--set", "worker.capacity=128M")
    cluster.wait_workers(2)
    at = cluster.fuse_node("c", "-o", "writable").at
    for name in "fgh":  # The order of the workers depends on the file.
        with open(at(name), "wb", buffering=0) as f:
            write(f.fileno(), BODY[:HEAD])
            os.pwrite(f.fileno(), b"header", 0)
        site.assert_is(name, b"header" + BODY[6:HEAD])


def test_a_file_that_fits_waits_for_space_and_does_not_spill(cluster, site):
    def archive():
        with open(site.a("zip"), "wb", buffering=0) as f:
            write(f.fileno(), BODY[:14 * MIB])
            os.pwrite(f.fileno(), b"header", 0)

    os.mkdir(site.a("d"))
    cluster.fs("setWriteType", "/d", "must_cache")
    put(site.a("d/scratch"), BODY[:10 * MIB])
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        written = pool.submit(archive)
        assert not concurrent.futures.wait([written], 6).done
        os.unlink(site.b("d/scratch"))
        written.result(60)
    site.assert_is("zip", b"header" + BODY[6:14 * MIB])


def test_a_killed_worker_keeps_the_old_version_and_leaves_nothing(site):
    put(site.a("f"), b"old")
    fd = site.spilling("f")
    site.workers[0].kill()
    site.workers[0].restart()
    with contextlib.suppress(OSError):
        write(fd, BODY[HEAD:])
    assert errno_of(os.close, fd) == "EIO"
    site.assert_is("f", b"old")

    fd = site.spilling("f")
    site.workers[0].signal(15)
    assert site.workers[0].started.process.wait(60) == 0
    assert not hidden(site.cluster.storage)
    site.workers[0].restart()
    assert errno_of(os.close, fd) == "EIO"
    site.assert_is("f", b"old")


def test_the_upload_outlives_the_master_and_the_fuse_process(cluster):
    site = Site(cluster, 2, "--set", "replication.durable=2")
    fd = site.spilling("f")
    site.master.kill()
    site.master.argv += ["--set", "master.listen=" + cluster.master]
    site.master.restart()
    os.kill(site.nodes[0].child("fuse"), 9)
    # This is how the kernel resends a write that the killed process did not
    # answer.
    assert os.pwrite(fd, BODY[HEAD - 4096:HEAD], HEAD - 4096) == 4096
    write(fd, BODY[HEAD:])
    os.close(fd)
    site.assert_is("f", BODY)


def test_each_name_of_a_linked_file_gets_the_bytes(site):
    put(site.a("f"), b"old")
    os.link(site.a("f"), site.a("g"))
    put(site.a("g"), BODY)
    site.assert_is("g", BODY)
    site.cluster.fs("persist", "/")
    site.assert_is("f", BODY)


def test_a_refusal_of_the_bucket_keeps_the_old_version(cluster, bucket):
    def uploads():
        return bucket.s3.list_multipart_uploads(
            Bucket=bucket.name).get("Uploads", [])

    bucket.put("f", b"old")
    cluster.start("-o", "writable,write_type=through", "--set", CACHE,
                  "--set", "block.size=4M")
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint, "--writable")
    fd = os.open(cluster.at("m/f"), os.O_WRONLY | os.O_TRUNC)
    write(fd, BODY[:HEAD])
    assert len(uploads()) == 1
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403,
                         "code": "AccessDenied"})
    write(fd, BODY[HEAD:HEAD + MIB])
    assert errno_of(os.close, fd) == "EACCES"
    wait_for("the upload is aborted", lambda: not uploads(), 60, 0.1)
    assert [(o["Key"], o["Size"]) for o in bucket.s3.list_objects_v2(
        Bucket=bucket.name)["Contents"]] == [("f", 3)]
    wait_for("the old version", lambda: get(cluster.at("m/f")) == b"old", 30)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_files_that_fit_only_one_at_a_time_can_be_written_concurrently(site):
    body, half = BODY[:14 * MIB], threading.Barrier(3)

    def writer(name):
        with open(site.a(name), "wb", buffering=0) as f:
            write(f.fileno(), body[:4 * MIB])
            half.wait(60)
            write(f.fileno(), body[4 * MIB:])

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(writer, "xyz"))
    for name in "xyz":
        site.assert_is(name, body)


def test_other_write_types_and_other_orders_still_have_to_fit(cluster, site):
    def backwards(path):
        with open(path, "wb", buffering=0) as f:
            for at in range(HEAD, 0, -MIB):
                os.pwrite(f.fileno(), BODY[:MIB], at)

    os.mkdir(site.a("d"))
    cluster.fs("setWriteType", "/d", "async_through")
    assert errno_of(put, site.a("d/f"), BODY) == "ENOSPC"
    assert errno_of(backwards, site.a("g")) == "ENOSPC"
    assert not hidden(cluster.storage)


def test_the_s3_gateway_takes_an_object_larger_than_the_cache(cluster):
    gateway = s3_gateway.Gateway(cluster, "--set", CACHE, "--set",
                                 "block.size=4M")
    cluster.fs("setWriteType", "/" + s3_gateway.BUCKET, "through")
    gateway.s3.put_object(Bucket=s3_gateway.BUCKET, Key="d/f", Body=BODY)
    same = get(os.path.join(cluster.storage, "d/f")) == BODY == \
        gateway.s3.get_object(Bucket=s3_gateway.BUCKET,
                              Key="d/f")["Body"].read()
    assert same
    assert not hidden(cluster.storage)

    gateway.s3.upload_fileobj(
        io.BytesIO(BODY), s3_gateway.BUCKET, "d/parts",
        Config=boto3.s3.transfer.TransferConfig(multipart_chunksize=5 * MIB,
                                                max_concurrency=2))
    same = get(os.path.join(cluster.storage, "d/parts")) == BODY
    assert same
    wait_for("the parts are gone", lambda: not hidden(cluster.storage), 60)
