"""Commands and metrics report unpersisted data and the space left for writers.
One mount's backlog leaves space for the other mounts."""

import errno
import os
import random
import signal
import subprocess

import pytest
from acached import s3_options, wait_for
from fault_fs import FaultFs

MIB = 1 << 20
DATA = random.Random(1).randbytes(MIB)


def put(path, mib=1):
    with open(path, "wb") as f:
        for _ in range(mib):
            f.write(DATA)


def available(path):
    st = os.statvfs(path)
    return st.f_bavail * st.f_frsize


def wait_available(path, low, high):
    wait_for("between %g and %g MiB are available" % (low, high),
             lambda: low * MIB <= available(path) <= high * MIB, 30, 0.1)
    return available(path)


def mount_dir(cluster, name, *more):
    top = os.path.join(cluster.storage, name)
    os.makedirs(top)
    cluster.fs("mount", "--writable", *more, "/" + name, "file://" + top)
    return top


def test_fs_persist_names_every_unpersisted_entry(cluster, bucket):
    cluster.start("-o", "writable")
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint, "--writable")
    os.mkdir(cluster.at("m/d"))
    put(cluster.at("m/d/closed"))
    assert cluster.fs("persist", "/m").stdout == "/m is persisted\n"
    put(cluster.at("nowhere"))
    os.symlink("closed", cluster.at("m/d/link"))
    os.mkfifo(cluster.at("m/d/pipe"))
    cluster.fs("setWriteType", "/m/d", "must_cache")
    with open(cluster.at("m/d/open"), "wb"):
        p = cluster.run("fs", "persist", "--state", cluster.state, "/",
                        close_fds=False, check=False)
        keys = [o["Key"] for o in bucket.s3.list_objects_v2(
            Bucket=bucket.name)["Contents"]]
    for name in "/nowhere", "/m/d/link", "/m/d/pipe":
        assert name + " is not persisted: " in p.stderr
    assert "d/closed" in keys and "closed is not" not in p.stderr
    assert ("d/open" in keys) != ("/m/d/open is not persisted" in p.stderr)
    assert p.returncode == 1 and "/ is persisted only in part" in p.stderr
    assert cluster.fs_json("persist", "/m")[0]["unpersisted_entries"] == 2


def test_df_shows_the_space_available_to_a_writer(cluster):
    cluster.start("-o", "writable", "--set", "worker.capacity=32M")
    mount_dir(cluster, "a", "--write-type", "must_cache")
    wait_available(cluster.at("a"), 31, 32)
    put(cluster.at("a/first"), 12)
    left = wait_available(cluster.at("a"), 19, 20)
    os.mkdir(cluster.at("a/small"))
    cluster.fs("setQuota", "/a/small", "2M")
    wait_available(cluster.at("a/small"), 2, 2)
    with open(cluster.at("a/rest"), "wb") as f:
        f.write(bytes(left))
    wait_available(cluster.at("a"), 0, 0.5)
    cluster.fs("persist", "/a")
    wait_available(cluster.at("a"), 31, 32)


def test_df_is_bounded_by_the_disk(cluster):
    disk = os.path.join(cluster.dir, "disk")
    os.mkdir(disk)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16M", "none",
                       disk]).returncode:
        pytest.skip("no tmpfs can be mounted")
    cluster.start_writable("--set", "worker.dirs=%s=1G" % disk)
    wait_available(cluster.mountpoint, 14, 16)


def test_a_dead_storage_leaves_space_for_other_mounts(cluster, bucket):
    cluster.start("-o", "writable", "--set", "worker.capacity=32M")
    healthy = mount_dir(cluster, "b")
    cluster.fs("mount", "--writable", "/a", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    os.listdir(cluster.at("a"))
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    wait_available(cluster.at("a"), 23, 24)
    filler = subprocess.Popen(
        ["sh", "-c", 'for i in $(seq 40); do head -c1M /dev/zero >"$0/$i"; '
         "done", cluster.at("a")], stderr=subprocess.DEVNULL)
    try:
        wait_available(cluster.at("a"), 0, 1)
        wait_available(cluster.at("b"), 5, 8)
        for i in range(3):
            put(cluster.at("b", str(i)), 4)
        cluster.fs("persist", "/b")
        for i in range(3):
            with open(os.path.join(healthy, str(i)), "rb") as f:
                assert f.read() == 4 * DATA
        assert len(os.listdir(cluster.at("a"))) < 30
        bucket.proxy.clear()
        assert filler.wait(120) == 0
    finally:
        filler.kill()


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_mount_over_its_share_gets_enospc_while_others_write(cluster):
    cluster.start("-o", "writable", "--set", "worker.capacity=32M")
    mount_dir(cluster, "a", "--write-type", "must_cache")
    mount_dir(cluster, "b")
    with subprocess.Popen(["sh", "-c", 'while :; do echo >"$0/f"; sleep 1; '
                           "done", cluster.at("b")]) as other:
        try:
            with pytest.raises(OSError) as e:
                for i in range(30):
                    put(cluster.at("a", str(i)))
        finally:
            other.kill()
    assert e.value.errno == errno.ENOSPC and i >= 20
    put(cluster.at("b/large"), 5)


def test_one_large_file_leaves_space_for_other_mounts(cluster):
    cluster.start("-o", "writable", "--set", "worker.capacity=32M")
    mount_dir(cluster, "a", "--write-type", "must_cache")
    through = mount_dir(cluster, "b", "--write-type", "cache_through")
    with pytest.raises(OSError) as e:
        put(cluster.at("a/large"), 29)
    assert e.value.errno == errno.ENOSPC
    wait_available(cluster.at("a"), 23, 24)
    put(cluster.at("a/fits"), 22)
    put(cluster.at("b/larger than the rest"), 20)
    with open(os.path.join(through, "larger than the rest"), "rb") as f:
        assert f.read() == 20 * DATA


@pytest.fixture
def server(workdir):
    """A file system whose server can be frozen."""
    fs = FaultFs(workdir, os.path.join(workdir, "remote"))
    yield fs
    fs.close()


def test_a_file_system_that_hangs_leaves_threads_for_other_mounts(
        server, cluster, workdir):
    cluster.start("-o", "writable")
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/a",
               "file://" + server.where)
    healthy = mount_dir(cluster, "b")
    for i in range(20):
        put(cluster.at("a", str(i)))
    cluster.fs("persist", "/a/0")
    frozen = server.process.pid
    os.kill(frozen, signal.SIGSTOP)
    try:
        waited = cluster.fs("persist", "--timeout", "500", "/a", check=False)
        # A server that has exited or was continued does not hang.
        assert os.WIFSTOPPED(
            os.waitpid(frozen, os.WUNTRACED | os.WCONTINUED)[1])
        assert os.listdir(os.path.join(workdir, "backing")) == ["0"]
        assert waited.returncode
        put(cluster.at("b/f"))
        cluster.fs("persist", "--timeout", "30s", "/b")
        assert os.path.getsize(os.path.join(healthy, "f")) == MIB
    finally:
        os.kill(frozen, signal.SIGCONT)
    cluster.fs("persist", "/a")


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_bucket_that_hangs_is_reported_everywhere(cluster, bucket):
    cluster.start("-o", "writable")
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint, "--writable")
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    put(cluster.at("m/f"))
    wait_for("a warning", lambda: "below /m" in " ".join(
        cluster.report()["warnings"]), 60, 0.5)
    p = cluster.fs("persist", "--timeout", "2s", "/m", check=False)
    assert p.returncode and "does not respond" in p.stderr
    numbers = cluster.report()["numbers"]
    assert numbers["persist_stalled"] == 1
    assert numbers["unpersisted_age_seconds"] >= 20
    assert "not being persisted to its storage" in cluster.admin(
        "doctor", check=False).stdout
