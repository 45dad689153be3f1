"""A clean stop persists the data that no other worker has, and reports what
remains unpersisted."""

import concurrent.futures
import contextlib
import fcntl
import json
import os
import pathlib
import random
import re
import signal
import subprocess

import pytest

from acached import s3_options, wait_for

DATA = random.Random(1).randbytes(1 << 20)


def put(path, data=DATA):
    with open(path, "wb") as f:
        f.write(data)
        os.fsync(f.fileno())


def stored(cluster, name):
    try:
        with open(os.path.join(cluster.storage, name), "rb") as f:
            return f.read()
    except FileNotFoundError:
        return None


def copy_in(cluster, name):
    source = os.path.join(cluster.dir, "source")
    put(source)
    cluster.fs("copyFromLocal", source, name)


def must_cache(cluster, name):
    os.mkdir(cluster.at("kept"))
    cluster.fs("setWriteType", "/kept", "must_cache")
    put(cluster.at("kept", name))


def on_s3(cluster, bucket, *more):
    cluster.start(*more, mountpoint=False)
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))


def test_sigterm_persists_files_renames_and_open_files(cluster):
    cluster.start_writable()
    for name in "old", "gone":
        put(cluster.at(name))
    cluster.fs("persist", "/")
    must_cache(cluster, "scratch")
    os.mkdir(cluster.at("empty"))
    put(cluster.at("new"))
    os.rename(cluster.at("old"), cluster.at("renamed"))
    os.unlink(cluster.at("gone"))
    fd = os.open(cluster.at("open"), os.O_WRONLY | os.O_CREAT)
    os.write(fd, b"not closed")
    cluster.stop()
    with pytest.raises(OSError):
        os.close(fd)
    assert set(os.listdir(cluster.storage)) - {"kept"} == {
        "empty", "new", "open", "renamed"}
    assert stored(cluster, "new") == stored(cluster, "renamed") == DATA
    assert stored(cluster, "open") == b"not closed"
    assert stored(cluster, "kept/scratch") is None
    assert re.search(r"stopping with unpersisted data.* files=1 bytes=1048576 "
                     ".*must_cache", cluster.log_text())


@pytest.mark.parametrize("separate", [False, True])
def test_a_signal_to_all_processes_at_once_persists(cluster, separate):
    if separate:
        (mountpoint,) = cluster.start_writable_nodes(1, 1)[1]
    else:
        mountpoint = cluster.start_writable()
    put(mountpoint.at("f"))
    for pid in sorted(cluster.pids()):
        # Its supervisor may have stopped it already.
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
    assert not any(s.process.wait(60) for s in cluster.started)
    assert stored(cluster, "f") == DATA


def test_a_master_waits_for_a_worker_that_is_slow_to_stop(cluster):
    os.mkdir(cluster.storage)
    master = cluster.master_node()
    worker = cluster.worker_node("w")
    cluster.fs("mount", "--writable", "/m", "file://" + cluster.storage)
    copy_in(cluster, "/m/f")
    worker.signal(signal.SIGSTOP)
    for node in worker, master:
        node.signal(signal.SIGTERM)
    with contextlib.suppress(subprocess.TimeoutExpired):
        master.started.process.wait(0.7)
    worker.signal(signal.SIGCONT)
    assert not any(s.process.wait(60) for s in cluster.started)
    assert stored(cluster, "f") == DATA


@pytest.mark.parametrize("removed", [False, True])
def test_a_master_tells_a_worker_that_nothing_is_pending(cluster, removed):
    """Otherwise the worker would wait for its whole worker.stop-timeout."""
    master = cluster.master_node("--set", "cluster.timeout-scale=10")
    worker = cluster.worker_node("w")
    copy_in(cluster, "/in-no-mount")
    if removed:
        cluster.fs("rm", "--force", "/in-no-mount")
    master.signal(signal.SIGTERM)
    wait_for("the signal", lambda: "master stopping" in cluster.log_text())
    worker.signal(signal.SIGTERM)
    assert not any(s.process.wait(30) for s in cluster.started)


def test_a_supervised_master_waits_despite_two_signals(cluster, bucket):
    """A signal to all processes is followed by a second one from the
    supervisor."""
    cluster.start(mountpoint=False, separate=False)
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    copy_in(cluster, "/m/f")
    master = cluster.child("master")
    cluster.started[0].process.terminate()
    wait_for("the worker persists",
             lambda: "persisting files before" in cluster.log_text(), 30)
    for n in 1, 2:
        os.kill(master, signal.SIGTERM)
        wait_for("the master has the signal",
                 lambda n=n: cluster.log_text().count("master stopping") >= n,
                 30)
    bucket.proxy.clear()
    assert cluster.started[0].process.wait(60) == 0
    assert "unpersisted data" not in cluster.log_text()


def two_workers(cluster):
    """Each gets a replica of every written file."""
    cluster.master_node("--set", "replication.durable=2")
    workers = [cluster.worker_node(name) for name in "ab"]
    cluster.wait_workers(2)
    return workers


def test_only_the_last_worker_with_a_replica_waits(cluster, bucket):
    first, second = two_workers(cluster)
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    cluster.fs("setWriteType", "/m", "must_cache")
    copy_in(cluster, "/m/f")
    cluster.run("stop", "--persist", first.state)
    assert not bucket.s3.list_objects_v2(Bucket=bucket.name)["KeyCount"]
    cluster.run("stop", "--persist", second.state)
    assert bucket.s3.get_object(
        Bucket=bucket.name, Key="f")["Body"].read() == DATA


@pytest.mark.parametrize("failure", ["SIGKILL", "SIGSTOP"])
def test_a_stop_does_not_rely_on_a_worker_that_just_failed(cluster, failure):
    """The master still lists that worker as live."""
    first, second = two_workers(cluster)
    os.mkdir(cluster.storage)
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/m",
               "file://" + cluster.storage)
    copy_in(cluster, "/m/f")
    assert sorted(cluster.fs_json("stat", "/m/f")["holders"]) == [1, 2]
    second.signal(signal.Signals[failure])
    p = cluster.run("stop", "--persist", first.state)
    assert not p.stderr and stored(cluster, "f") == DATA


def test_a_stop_with_a_refusing_storage_reports_and_loses_nothing(
        cluster, bucket):
    limit = "--set", "worker.stop-timeout=2s"
    on_s3(cluster, bucket, *limit)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    copy_in(cluster, "/m/f")
    # The proxy may reset a connection before its error reply is read.
    wait_for("the refusal is known",
             lambda: "403" in " ".join(cluster.report()["warnings"]), 90, 0.2)
    p = cluster.run("stop", "--persist", "--timeout", "1s", cluster.state,
                    check=False)
    assert p.returncode == 1 and "not stopped" in p.stderr
    p = cluster.run("stop", "--json", cluster.state)
    assert json.loads(p.stdout)["unpersisted_bytes"] == len(DATA)
    assert re.search(r"stopping with unpersisted data.* files=1 .*403",
                     cluster.log_text()), cluster.log_text()
    p = cluster.run("stop", "--persist", cluster.state, check=False)
    assert p.returncode == 1 and "1 file of 1" in p.stderr
    cluster.stop()

    bucket.proxy.clear()
    cluster.start(*limit, mountpoint=False)
    cluster.run("stop", "--persist", cluster.state)
    assert bucket.s3.get_object(
        Bucket=bucket.name, Key="f")["Body"].read() == DATA


@pytest.mark.long
@pytest.mark.timeout(200)
def test_a_stop_outlasts_an_outage(cluster, bucket):
    on_s3(cluster, bucket)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    copy_in(cluster, "/m/f")
    cluster.started[0].process.terminate()
    with pytest.raises(subprocess.TimeoutExpired):
        cluster.started[0].process.wait(12)
    bucket.proxy.clear()
    assert cluster.started[0].process.wait(60) == 0
    assert bucket.s3.get_object(
        Bucket=bucket.name, Key="f")["Body"].read() == DATA


def test_a_stop_ends_at_its_time_limit(cluster, bucket):
    on_s3(cluster, bucket, "--set", "worker.stop-timeout=1s")
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    copy_in(cluster, "/m/f")
    cluster.stop(40)
    # With this limit, the master has only 0.6 s to spare for its reply.
    assert re.search(r"stopping with unpersisted data.* files=1 |"
                     r"stopping and may have unpersisted data.* drafts=1 ",
                     cluster.log_text())


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_a_worker_that_persists_for_a_long_time_is_not_killed(cluster, bucket):
    """It takes longer than the supervisor normally allows a child to stop."""
    on_s3(cluster, bucket, "--set", "worker.stop-timeout=10m")
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    copy_in(cluster, "/m/f")
    cluster.started[0].process.terminate()
    status = os.path.join(cluster.state, "worker", "stop-status")
    wait_for("it persists", lambda: os.path.exists(status), 30)
    begin = os.stat(status).st_mtime
    wait_for("it goes on", lambda: os.stat(status).st_mtime > begin + 12, 60)
    bucket.proxy.clear()
    assert cluster.started[0].process.wait(60) == 0
    assert bucket.s3.get_object(
        Bucket=bucket.name, Key="f")["Body"].read() == DATA


def test_stop_persist_includes_must_cache_files(cluster):
    cluster.start_writable()
    must_cache(cluster, "f")
    p = cluster.run("stop", "--persist", cluster.state)
    assert not p.stderr and stored(cluster, "kept/f") == DATA


def test_stop_persist_refuses_to_leave_a_file_in_no_mount(cluster):
    cluster.start(mountpoint=False)
    copy_in(cluster, "/nowhere")
    p = cluster.run("stop", "--persist", cluster.state, check=False)
    assert p.returncode == 1 and "/nowhere is not persisted" in p.stderr
    assert cluster.fs("cat", "/nowhere", text=False).stdout == DATA


def stall_the_first_upload(cluster, bucket):
    """Leaves the must_cache file /m/early to persist.  Returns the master."""
    master = cluster.master_node()
    cluster.worker_node("w")
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "/m", bucket.uri,
               *s3_options(bucket.proxy.endpoint))
    cluster.fs("setWriteType", "/m", "must_cache")
    copy_in(cluster, "/m/early")
    bucket.proxy.inject({"fault": "stall", "kind": "put", "count": 1})
    return master


def test_stop_persist_of_a_master_fails_after_a_late_commit(cluster, bucket):
    stall_the_first_upload(cluster, bucket)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        stopped = pool.submit(cluster.run, "stop", "--persist", cluster.state,
                              check=False)
        wait_for("the command persists the first file", bucket.proxy.held, 60)
        copy_in(cluster, "/m/late")
        bucket.proxy.release()
        p = stopped.result(60)
    assert p.returncode == 1
    assert "the master has stopped before 1 file" in p.stderr
    listed = bucket.s3.list_objects_v2(Bucket=bucket.name)["Contents"]
    assert [o["Key"] for o in listed] == ["early"]


@pytest.mark.failover
def test_stop_persist_waits_for_a_slow_master_to_report_a_late_commit(
        cluster, bucket):
    master = stall_the_first_upload(cluster, bucket)
    # A full pipe holds the command at its warning about the late file, which
    # is just before its last request.
    reading, writing = os.pipe()
    os.write(writing, b"\n" * fcntl.fcntl(writing, fcntl.F_GETPIPE_SZ))
    stop = subprocess.Popen(
        [cluster.program, "stop", "--persist", cluster.state],
        env=cluster.env(), stderr=writing)
    os.close(writing)
    with open(reading, "rb", buffering=0) as errors:
        wait_for("the command persists the first file", bucket.proxy.held, 60)
        copy_in(cluster, "/m/late")
        bucket.proxy.release()
        wchan = pathlib.Path("/proc/%d/wchan" % stop.pid)
        wait_for("the command warns", lambda: "pipe_w" in wchan.read_text())
        master.signal(signal.SIGSTOP)
        errors.read(1 << 20)
        with pytest.raises(subprocess.TimeoutExpired):
            stop.wait(1.3)
        master.signal(signal.SIGCONT)
        assert stop.wait(60) == 1
        assert b"the master has stopped before 1 file" in errors.readall()


def test_a_timeout_of_zero_stops_at_once(cluster):
    cluster.start_writable("--set", "worker.stop-timeout=0")
    must_cache(cluster, "f")
    cluster.stop()
    assert "worker.stop-timeout is 0" in cluster.log_text()
    cluster.start_writable()
    with open(cluster.at("kept", "f"), "rb") as f:
        assert f.read() == DATA
