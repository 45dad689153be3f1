"""A run first has the account's mounts persist their changes
(doc/guides/mount.md)."""

import shutil
import signal

import pytest

import acached
import released
import test_run_mount
import test_run_nodes
from process import send
from s3proxy import S3Proxy
from test_run_mount import HELD, stored
from user_hosts import UserHosts, finish

desk = test_run_mount.desk
site = test_run_nodes.site
WAITING = "waiting until the mount"
# A run that waits for the mount fails soon.
IMPATIENT = "--persist-timeout=2s"
STALL = {"fault": "stall", "kind": "put", "key": "slow"}


def options(bucket):
    return acached.s3_options(bucket.proxy.endpoint)


def mount(desk, bucket, *words, below=""):
    bucket.put("a/ckpt/sub/last", b"old")
    desk.storage = [bucket.uri + below, *options(bucket)]
    desk.mount(*words)
    bucket.proxy.inject(STALL)


def delay_removal(bucket, folder):
    """The removal waits for an upload, which hangs until release()."""
    (folder / "slow").write_text("slow")
    shutil.rmtree(folder / "ckpt")
    acached.wait_for("the upload", bucket.proxy.held)


def release(bucket):
    bucket.proxy.clear()
    bucket.proxy.release()


def run(desk, bucket, script, *words, below="", folder="job", cwd=None):
    return desk.start(
        "acached", "run", "--cache-dir", desk.dir / "cache", "--ufs",
        bucket.uri + below, folder, *options(bucket), *words,
        "--", "sh", "-ec", script, cwd=cwd)


def await_waiting(job):
    line = job.stdout.readline()
    assert WAITING in line, line + job.communicate()[0]


def save(path):
    return f"test ! -e {path}/last; mkdir -p {path}; printf new >{path}/last"


@pytest.mark.parametrize("mounted, below, words, folder", [
    ("", "", [], "data"),
    ("/a", "", ["--cache-dir=other"], "job"),
    ("", "/a/ckpt/sub", [], "job"),
])
def test_a_late_removal_spares_the_next_save(desk, bucket, mounted, below,
                                             words, folder):
    mount(desk, bucket, below=mounted)
    top = desk.data / ("" if mounted else "a")
    delay_removal(bucket, top)
    (top / "ckpt").mkdir()
    job = run(desk, bucket, save(folder + "/a/ckpt/sub".removeprefix(below)),
              *words, below=below, folder=folder)
    await_waiting(job)
    release(bucket)
    finish(job)
    desk.unmount()
    assert stored(bucket, "a/ckpt/sub/last") == b"new"


@pytest.mark.parametrize("change", [
    "rm -r a; ln -s elsewhere a", "mv a old; ln -s old a", "rm -r a; : >a"])
def test_a_parent_of_the_storage_is_no_directory_now(desk, bucket, change):
    mount(desk, bucket)
    (desk.data / "slow").write_text("slow")
    finish(desk.start("sh", "-ec", change, cwd=desk.data))
    acached.wait_for("the upload", bucket.proxy.held)
    job = run(desk, bucket, save("job"), below="/a/ckpt/sub")
    await_waiting(job)
    release(bucket)
    finish(job)
    desk.unmount()
    assert stored(bucket, "a/ckpt/sub/last") == b"new"


@pytest.mark.full
def test_a_mount_of_the_last_release(desk, bucket):
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    bucket.put("ckpt/last", b"old")
    finish(desk.start(old, "mount", "--cache-dir=other", bucket.uri, "data",
                      *options(bucket)))
    bucket.proxy.inject(STALL)
    delay_removal(bucket, desk.data)
    job = run(desk, bucket, save(desk.dir / "job/ckpt"),
              folder=desk.dir / "job", cwd=desk.data)
    assert f"{WAITING} {desk.data} has" in job.stdout.readline()
    release(bucket)
    finish(job)
    desk.unmount()
    assert stored(bucket, "ckpt/last") == b"new"


def test_only_an_overlap_counts(desk, bucket):
    mount(desk, bucket)
    delay_removal(bucket, desk.data / "a")
    finish(run(desk, bucket, "true", IMPATIENT, below="/ab"))
    assert finish(run(desk, bucket, "ls job >/dev/null", "-q", "--read-only",
                      below="/ab")).count("mount") == 0
    server = S3Proxy(bucket.server.endpoint)
    try:
        finish(desk.start("acached", "run", "--cache-dir=cache", IMPATIENT,
                          "--ufs", bucket.uri, "job",
                          *acached.s3_options(server.endpoint), "--", "true"))
    finally:
        server.close()
    release(bucket)
    desk.unmount()


def test_later_changes_and_open_files_do_not_count(desk, bucket):
    mount(desk, bucket)
    bucket.proxy.inject(STALL, {"fault": "status", "kind": "put",
                                "key": "later"})
    with open(desk.data / "a/open", "w") as log:
        print("line", file=log, flush=True)
        delay_removal(bucket, desk.data / "a")
        job = run(desk, bucket,
                  "test ! -e job/a/open; " + save("job/a/ckpt/sub"))
        await_waiting(job)
        (desk.data / "a/later").write_text("later")
        bucket.proxy.release()
        finish(job)
    release(bucket)
    desk.unmount()
    assert stored(bucket, "a/ckpt/sub/last") == b"new"


def test_must_cache_files_stay_in_the_mount(desk, bucket):
    mount(desk, bucket, *HELD)
    (desk.data / "held").write_text("held")
    for words in [IMPATIENT], ["--read-only"]:
        assert finish(run(desk, bucket, "test ! -e job/held", "-q",
                          *words)) == ""
    desk.unmount()


def test_a_writer_fails_and_a_reader_warns(desk, bucket):
    mount(desk, bucket)
    bucket.proxy.inject({"fault": "status", "kind": "put"})
    (desk.data / "a/new").write_text("new")
    said = finish(run(desk, bucket, "echo begun", "-q", IMPATIENT), 125)
    assert f"the mount {desk.data} may have unpersisted changes" in said
    assert "begun" not in said and len(said.splitlines()) == 1
    said = finish(run(desk, bucket, "echo begun", "-q", "--read-only"))
    assert f"the mount {desk.data} may have unpersisted" in said
    assert "begun" in said
    desk.env.update(AWS_ACCESS_KEY_ID=acached.ACCESS_KEY,
                    AWS_SECRET_ACCESS_KEY=acached.SECRET_KEY)
    assert str(desk.data) in finish(desk.start(
        "acached", "run", "--cache-dir=cache", IMPATIENT, "--s3",
        "--s3-option=s3.endpoint=" + bucket.proxy.endpoint, "--", "true"), 125)
    release(bucket)
    desk.unmount()


def test_an_upload_that_hangs_is_no_progress(desk, bucket):
    mount(desk, bucket)
    delay_removal(bucket, desk.data / "a")
    said = finish(run(desk, bucket, "true", IMPATIENT), 125)
    assert WAITING in said and "uploads do not advance" in said
    release(bucket)
    desk.unmount()


def test_a_refused_file_fails_the_run_at_once(desk, bucket):
    mount(desk, bucket)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 400,
                         "code": "KeyTooLongError"})
    (desk.data / "a/new").write_text("new")
    said = finish(run(desk, bucket, "true", "--persist-timeout=0"), 125)
    assert f"{desk.data} may have" in said and "refuses a change" in said
    (desk.data / "a/new").unlink()
    finish(run(desk, bucket, "true", IMPATIENT))
    desk.unmount()


def test_a_frozen_mount(desk, bucket):
    mount(desk, bucket, below="/a")
    frozen = desk.processes()
    send(frozen, signal.SIGSTOP)
    try:
        finish(run(desk, bucket, "true", IMPATIENT, below="/b"))
        said = finish(run(desk, bucket, "true", IMPATIENT, folder="data"), 125)
        assert f"{desk.data} may have" in said and "does not answer" in said
        assert "may have" in finish(run(desk, bucket, "true", "--read-only"))
        job = run(desk, bucket, "echo begun", "--persist-timeout=0")
        await_waiting(job)
        job.terminate()
        assert "begun" not in finish(job, 128 + signal.SIGTERM)
    finally:
        send(frozen, signal.SIGCONT)
    desk.unmount()


def test_the_writes_of_a_killed_mount_become_leftovers(desk, bucket):
    mount(desk, bucket)
    delay_removal(bucket, desk.data / "a")
    victims = desk.processes()
    job = run(desk, bucket, "cat job/a/slow; " + save("job/a/ckpt/sub"))
    await_waiting(job)
    send(victims, signal.SIGSTOP)
    bucket.proxy.clear()
    send(victims, signal.SIGKILL)
    assert "slow" in finish(job)
    desk.unmount(status=125)
    assert stored(bucket, "a/ckpt/sub/last") == b"new"


def test_a_mount_that_is_stopping_in_another_cache(desk, bucket):
    mount(desk, bucket, "--cache-dir=other")
    delay_removal(bucket, desk.data / "a")
    unmount = desk.start("acached", "unmount", "data")
    acached.wait_for("the unmount",
                     lambda: not acached.mounts_below(desk.cluster.dir))
    job = run(desk, bucket, save("job/a/ckpt/sub"))
    await_waiting(job)
    release(bucket)
    assert "warning" not in finish(job)
    finish(unmount)
    assert stored(bucket, "a/ckpt/sub/last") == b"new"


def test_a_running_job_is_not_awaited(desk, bucket):
    bucket.proxy.inject(STALL)
    first = run(desk, bucket, "echo >first/slow; cat", folder="first")
    acached.wait_for("the upload", bucket.proxy.held)
    finish(run(desk, bucket, "true", IMPATIENT))
    release(bucket)
    finish(first)


def test_without_root(cluster):
    assert "saved" in UserHosts(cluster).sh("""
        mkdir source; acached mount -q --cache-dir one source data
        echo saved >data/out
        acached run -q --cache-dir two --ufs source data -- cat data/out
        acached unmount data""")


@pytest.mark.parametrize("site", [2], indirect=True)
def test_a_mount_on_another_node(site, desk):
    finish(desk.start(*site.hosts[1].argv([
        "acached", "mount", "--cache-dir", site.cache(1), site.bucket.uri,
        "data", *acached.s3_options(site.proxy.endpoint)])))
    site.proxy.inject(STALL)
    (desk.data / "slow").write_text("slow")
    (desk.data / "f00").unlink()
    # These hosts share their processes and mounts, but the first must not see
    # the mount.
    first = site.hosts[0].argv
    site.hosts[0].argv = lambda argv: first([
        "unshare", "-mpf", "--kill-child", "--mount-proc", "sh", "-c",
        'umount "$0"; "$@"', str(desk.data), *argv])
    tasks = site.start([0, 1], "test ! -e data/f00; cat data/slow")
    acached.wait_for("the wait", lambda: WAITING in tasks[1].log.read_text())
    site.proxy.clear()
    site.proxy.release()
    assert WAITING not in tasks[0].finish()
    tasks[1].finish()
    finish(desk.start(*site.hosts[1].argv(["acached", "unmount", "data"])))
