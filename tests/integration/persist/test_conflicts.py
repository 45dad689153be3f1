"""Write conflicts: an external writer changes a file in the storage while
acached writes the same name."""

import ctypes
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import released
from acached import s3_options, wait_for
from fileio import errno_of, get, put
from shared_storage import SharedBucket, SharedDirectory, files_in

MIB = 1 << 20
NOREPLACE = 1
libc = ctypes.CDLL(None, use_errno=True)


def rename_noreplace(old, new):
    if libc.renameat2(-100, old.encode(), -100, new.encode(), NOREPLACE):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def write_around_theirs(m, name, flags, sync=False):
    """Without `sync`, close fails unless the worker has read the old bytes
    before the external writer replaces them."""
    fd = os.open(m.at(name), os.O_WRONLY | flags)
    os.write(fd, b"ours")
    if sync:
        os.fsync(fd)
    m.theirs(name, b"theirs")
    os.close(fd)


def test_a_late_conflict_keeps_both_versions_and_is_reported(clusters):
    m = SharedDirectory(clusters(), "async_through")
    for name in ("appended", "edited", "overwritten"):
        put(m.at(name), b"first ")
    m.cluster.fs("persist", "/m")
    # Otherwise an upload could follow the fsync before the other writer does.
    for name in ("appended", "edited"):
        m.cluster.fs("setWriteType", "/m/" + name, "must_cache")
    write_around_theirs(m, "appended", os.O_APPEND, sync=True)
    write_around_theirs(m, "edited", 0, sync=True)
    write_around_theirs(m, "overwritten", os.O_TRUNC)
    write_around_theirs(m, "exclusive", os.O_CREAT | os.O_EXCL | os.O_TRUNC)
    write_around_theirs(m, "new-log", os.O_CREAT | os.O_APPEND)
    m.expect({"appended": b"theirs", "appended.conflict-ID": b"first ours",
              "edited": b"theirs", "edited.conflict-ID": b"ourst ",
              "overwritten": b"theirs", "overwritten.conflict-ID": b"ours",
              "exclusive": b"theirs", "exclusive.conflict-ID": b"ours",
              "new-log": b"theirs", "new-log.conflict-ID": b"ours"})

    def warnings():
        return " ".join(m.cluster.admin_json("report", check=False)["warnings"])

    assert "5 files were in conflict" in warnings()
    assert "/m/appended.conflict-" in m.cluster.log_text()
    assert m.cluster.fs("persist", "/m").stderr.count("of a conflict") == 5
    assert "edited.conflict-" in m.cluster.fs("persist", "/m/edited").stderr
    for name in os.listdir(m.at()):
        if ".conflict-" in name:
            os.unlink(m.at(name))
    assert "conflict" not in warnings()


@pytest.mark.parametrize("write_type", ["cache_through", "through"])
def test_a_writer_that_waits_gets_the_error(clusters, write_type):
    m = SharedDirectory(clusters(), write_type)
    put(m.at("log"), b"first ")
    assert errno_of(write_around_theirs, m, "log", os.O_APPEND) == "ESTALE"
    assert errno_of(write_around_theirs, m, "lock",
                    os.O_CREAT | os.O_EXCL) == "EEXIST"
    assert get(m.at("lock")) == b"theirs"
    put(m.at("log"), b" again", "ab")
    m.expect({"log": b"theirs again", "lock": b"theirs"})


def test_the_old_checkpoint_stays_if_the_new_one_has_a_conflict(clusters,
                                                                bucket):
    m = SharedBucket(clusters(), "async_through", bucket)
    put(m.at("step-1"), b"1")
    m.cluster.fs("persist", "/m")
    bucket.proxy.inject({"fault": "status", "kind": "put"})
    put(m.at("step-2"), b"2")
    os.unlink(m.at("step-1"))
    bucket.put("step-2", b"theirs")
    bucket.proxy.clear()
    warning = "/m/step-1 was not removed from the storage"
    assert warning in m.cluster.fs("persist", "/m").stderr
    assert warning in str(m.cluster.admin_json("report", check=False))
    assert '"removal dropped" path=/m/step-1 ' in m.cluster.log_text()
    kept = {"step-1": b"1", "step-2.conflict-ID": b"2"}
    m.expect({**kept, "step-2": b"theirs"})
    put(m.at("step-3"), b"3")
    os.unlink(m.at("step-2"))
    m.expect({**kept, "step-3": b"3"})


def test_a_change_long_before_an_overwrite_is_no_conflict(clusters, bucket):
    bucket.put("f", b"first")
    m = SharedBucket(clusters(), "async_through", bucket)
    assert get(m.at("f")) == b"first"
    bucket.put("f", b"theirs")
    time.sleep(5.5)  # The age of the cached version is the input.
    put(m.at("f"), b"ours")
    m.expect({"f": b"ours"})


def append_to_replaced_log(m, fd):
    os.write(fd, b"ours")
    assert errno_of(os.close, fd) == "ESTALE"
    m.bucket.proxy.clear()
    put(m.at("log"), b" again", "ab")
    m.cluster.fs("persist", "/m")
    assert m.stored()["log"] == b"theirs again"


def test_a_writer_that_finds_the_change_before_the_master(clusters, bucket):
    """The worker cannot read the old bytes, and the master's check is slow."""
    bucket.put("log", b"first ")
    m = SharedBucket(clusters(), "cache_through", bucket)
    fd = os.open(m.at("log"), os.O_WRONLY | os.O_APPEND)
    bucket.put("log", b"theirs")
    bucket.proxy.inject({"fault": "latency", "kind": "head", "ms": 1000},
                        {"fault": "latency", "kind": "list", "ms": 1000})
    append_to_replaced_log(m, fd)


def test_a_writer_that_finds_a_change_just_after_an_upload(clusters, bucket):
    """The master ignores what the storage says about an uploaded file until
    all earlier listings of its directory have ended."""
    m = SharedBucket(clusters(), "through", bucket)
    with ThreadPoolExecutor() as pool:
        with open(m.at("log"), "wb") as f:
            f.write(b"first ")
            bucket.proxy.reset()
            bucket.proxy.inject({"fault": "latency", "kind": "list",
                                 "ms": 4000, "count": 1})
            pool.submit(m.cluster.fs, "ls", "-f", "/m")
            wait_for("the listing", lambda: bucket.proxy.log("list"), 30)
        m.cluster.fs("free", "/m/log")
        fd = os.open(m.at("log"), os.O_WRONLY | os.O_APPEND)
        bucket.put("log", b"theirs")
        append_to_replaced_log(m, fd)


def test_a_file_larger_than_the_cache_is_conditional_too(clusters):
    m = SharedDirectory(clusters(), "through")
    fd = os.open(m.at("big"), os.O_WRONLY | os.O_CREAT | os.O_EXCL)
    for _ in range(24):
        os.write(fd, b"o" * MIB)
    m.theirs("big", b"theirs")
    assert errno_of(os.close, fd) == "EEXIST"
    m.cluster.fs("persist", "/m")
    stored = m.stored()
    assert stored.pop("big") == b"theirs"
    assert {name: data.count(b"o") for name, data in stored.items()} == {
        "big.conflict-ID": 24 * MIB}


def test_a_conflict_below_a_renamed_directory(clusters, bucket):
    m = SharedBucket(clusters(), "async_through", bucket)
    os.mkdir(m.at("d"))
    put(m.at("d", "log"), b"first ")
    m.cluster.fs("persist", "/m")
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    fd = os.open(m.at("d", "log"), os.O_WRONLY | os.O_APPEND)
    os.write(fd, b"ours")
    os.fsync(fd)  # The worker has read the old bytes.
    bucket.put("d/log", b"theirs")
    os.close(fd)
    os.rename(m.at("d"), m.at("e"))
    bucket.proxy.clear()
    m.cluster.fs("persist", "/m")
    assert m.stored() == {"e/log": b"theirs",
                          "e/log.conflict-ID": b"first ours"}


def test_our_own_changes_are_no_conflict(clusters, bucket):
    m = SharedBucket(clusters(), "async_through", bucket)
    os.mkdir(m.at("d"))
    put(m.at("d", "a"), b"1", "xb")
    m.cluster.fs("persist", "/m")
    os.chmod(m.at("d", "a"), 0o600)
    put(m.at("d", "a"), b"2", "ab")
    m.cluster.fs("persist", "/m")
    os.rename(m.at("d"), m.at("e"))
    rename_noreplace(m.at("e", "a"), m.at("b"))
    put(m.at("b"), b"3", "ab")
    os.rmdir(m.at("e"))
    m.expect({"b": b"123"})


def land_held_uploads(proxy, count):
    """Their worker is stopped, so it neither reads a reply nor retries."""
    def statuses():
        return [entry[3] for entry in proxy.log("put")[-count:]]

    assert proxy.release() == count
    wait_for("the storage's replies", lambda: all(statuses()))
    assert statuses() == [200] * count


def test_an_upload_whose_reply_was_lost_is_no_conflict(clusters, bucket):
    m = SharedBucket(clusters(), "async_through", bucket)
    worker = m.cluster.child("worker")
    bucket.proxy.inject({"fault": "stall", "kind": "put", "count": 1})
    put(m.at("log"), b"1", "xb")
    wait_for("the upload is held", bucket.proxy.held, 30)
    os.kill(worker, signal.SIGSTOP)
    land_held_uploads(bucket.proxy, 1)
    assert m.stored() == {"log": b"1"}
    os.kill(worker, signal.SIGKILL)
    put(m.at("log"), b"2", "ab")
    m.expect({"log": b"12"})


@pytest.mark.failover
def test_an_abandoned_upload_is_distinguished_from_an_external_one(
        cluster, bucket):
    cluster.master_node()
    first = cluster.worker_node("first")
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    top = cluster.fuse_node("fuse", "-o", "writable").at("m")
    m = SharedBucket.__new__(SharedBucket)
    m.bucket = bucket
    for name in "ab":  # small files of one directory would take turns
        os.mkdir(os.path.join(top, name))
    cluster.fs("persist", "/m")
    bucket.proxy.inject({"fault": "stall", "kind": "put", "count": 2})
    for name in ("a/landed", "b/taken"):
        put(os.path.join(top, name), b"1", "xb")
    wait_for("both uploads are held", lambda: bucket.proxy.held() == 2, 30)
    first.signal(signal.SIGSTOP)
    land_held_uploads(bucket.proxy, 2)
    assert m.stored() == {"a/landed": b"1", "b/taken": b"1"}
    bucket.put("b/taken", b"T")  # the same length as ours
    first.kill()
    cluster.worker_node("second")
    for name in ("a/landed", "b/taken"):
        put(os.path.join(top, name), b"22")
    cluster.fs("persist", "/m")
    assert m.stored() == {"a/landed": b"22", "b/taken": b"T",
                          "b/taken.conflict-ID": b"22"}


def test_a_rename_or_link_that_waits_gets_eexist(clusters, bucket):
    m = SharedBucket(clusters(), "cache_through", bucket)
    put(m.at("tmp"), b"ours")
    assert m.race("v1", rename_noreplace, m.at("tmp"), m.at("v1")) == "EEXIST"
    assert (get(m.at("tmp")), get(m.at("v1"))) == (b"ours", b"theirs")
    assert m.race("v2", os.link, m.at("tmp"), m.at("v2")) == "EEXIST"
    assert (os.stat(m.at("tmp")).st_nlink, get(m.at("v2"))) == (1, b"theirs")
    rename_noreplace(m.at("tmp"), m.at("v3"))
    assert m.stored() == {"v1": b"theirs", "v2": b"theirs", "v3": b"ours"}
    assert m.cluster.log_text().count("our writer gets an error") == 2


def test_a_rename_or_link_that_does_not_wait_becomes_a_conflict_file(
        clusters, bucket):
    def link_and_unlink(old, new):
        os.link(old, new)
        os.unlink(old)

    m = SharedBucket(clusters(), "async_through", bucket)
    for name in ("a", "b", "c"):
        put(m.at(name), name.encode())
    m.cluster.fs("persist", "/m")
    assert not m.race("v1", rename_noreplace, m.at("a"), m.at("v1"))
    assert not m.race("v2", link_and_unlink, m.at("b"), m.at("v2"))
    assert not m.race("v3", os.rename, m.at("c"), m.at("v3"))
    m.expect({"v1": b"theirs", "v1.conflict-ID": b"a",
              "v2": b"theirs", "v2.conflict-ID": b"b",
              "v3": b"theirs", "v3.conflict-ID": b"c"})


def test_removing_our_lock_file_leaves_theirs(clusters, bucket):
    m = SharedBucket(clusters(), "async_through", bucket)
    bucket.proxy.inject({"fault": "stall", "kind": "put", "count": 1})
    put(m.at("lock"), b"ours", "xb")
    wait_for("the upload is held", bucket.proxy.held, 30)
    bucket.put("lock", b"theirs")
    os.unlink(m.at("lock"))
    bucket.proxy.release()
    m.expect({"lock": b"theirs"})


@pytest.mark.timeout(900)  # It may build the release.
def test_an_old_worker_destroys_nothing_and_keeps_writing(clusters):
    release, why = released.program(released.PREVIOUS)
    if not release:
        pytest.skip(why)
    c = clusters()
    os.makedirs(c.storage)
    removed = ["removed-%d" % i for i in range(5)]
    for name in ("vanished", *removed):
        put(os.path.join(c.storage, name), b"first")
    c.master_node()
    c.fs("mount", "--writable", "/m", "file://" + c.storage)
    ours, c.program = c.program, release
    c.worker_node("old")
    c.program = ours
    top = c.fuse_node("fuse", "-o", "writable").at("m")
    assert len(files_in(top)) == 6
    put(c.storage + "/removed-3", b"theirs")
    os.unlink(c.storage + "/vanished")
    for name in removed:
        os.unlink(os.path.join(top, name))
    c.fs("persist", "/m")
    put(top + "/vanished", b"ours")
    put(top + "/new", b"ours")
    c.fs("persist", "/m")
    assert files_in(c.storage) == {"removed-3": b"theirs", "vanished": b"ours",
                                   "new": b"ours"}
