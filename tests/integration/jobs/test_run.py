"""`acached run` on one host.  test_slurm.py has several."""

import os
import pathlib
import pty
import shutil
import signal
import subprocess

import pytest

import acached

full = pytest.mark.full
NOBODY = 65534
PIPE = subprocess.PIPE

# Prints the signals that it gets, and saves a checkpoint after SIGTERM.
LISTENER = """
import os, signal, sys
if sys.argv[1] == "own group":
    os.setpgid(0, 0)
wanted = signal.valid_signals()
signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
print("ready", flush=True)
while (number := signal.sigwait(wanted)) != signal.SIGTERM:
    print(number.name, flush=True)
with open("data/checkpoint", "w") as f:
    f.write("saved")
"""


class Job:
    """Runs commands in a directory in which ./data shows ./source."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.dir = pathlib.Path(cluster.dir)
        self.source = self.dir / "source"
        self.source.mkdir()
        self.program = os.path.abspath(cluster.program)
        self.storage = ["--ufs", "./source"]
        self.env = {
            k: v for k, v in cluster.env(HOME=cluster.dir).items()
            if not k.startswith("SLURM_") and not k.lower().endswith("_proxy")}

    def use(self, bucket):
        self.storage = ["--ufs", bucket.uri,
                        *acached.s3_options(bucket.proxy.endpoint)]

    def start(self, command, *options, before=(), **more):
        if isinstance(command, str):
            command = ["sh", "-ec", command, self.program]
        return subprocess.Popen(
            [*before, self.program, "run", "--cache-dir", "cache",
             *self.storage, *options, "./data", "--", *command],
            cwd=self.dir, env=self.env, text=True, stdout=PIPE, stderr=PIPE,
            **{"stdin": PIPE, **more})

    def finish(self, task, status=0, last=True, text=None):
        out, self.errors = task.communicate(text, timeout=120)
        assert task.returncode == status, self.errors
        if last:
            assert not self.processes()
            assert not acached.mounts_below(self.cluster.dir)
        return out

    def run(self, command, *options, status=0, **more):
        return self.finish(self.start(command, *options, **more), status)

    def processes(self):
        return acached.marked(self.cluster.mark)

    def await_end(self):
        acached.wait_for("the last process", lambda: not self.processes())
        assert not acached.mounts_below(self.cluster.dir)


@pytest.fixture
def job(cluster):
    return Job(cluster)


def stored(bucket, key):
    return bucket.s3.get_object(Bucket=bucket.name, Key=key)["Body"].read()


def test_a_second_run_is_warm_and_sees_changes(job, bucket):
    job.use(bucket)
    for name in "changed", "deleted", "same":
        bucket.put("d/" + name, name.encode() + b"\n")
    # The stop caches `out` only if the worker responds within a scaled timeout.
    assert job.run("cat data/d/*; echo result >data/out",
                   "--set", "cluster.timeout-scale=10") == \
        "changed\ndeleted\nsame\n"
    assert "from the storage" in job.errors
    assert stored(bucket, "out") == b"result\n"

    bucket.put("d/added", b"added\n")
    bucket.put("d/changed", b"CHANGED\n")
    bucket.s3.delete_object(Bucket=bucket.name, Key="d/deleted")
    bucket.proxy.reset()
    assert job.run("cat data/d/* data/out; ! touch data/x", "-o", "ro") == \
        "added\nCHANGED\nsame\nresult\n"
    assert bucket.proxy.gets() == 2


@full
def test_names_in_unlisted_directories_are_revalidated(job):
    for name in "a/changed", "a/deleted", "b/c/deleted":
        (job.source / name).parent.mkdir(parents=True, exist_ok=True)
        (job.source / name).write_text("old")
    sizes = "cd data; stat -c %s a/changed a/deleted b/c/deleted || :"
    assert job.run(sizes, "-o", "dataset") == "3\n3\n3\n"
    (job.source / "a/changed").write_text("longer")
    (job.source / "a/deleted").unlink()
    shutil.rmtree(job.source / "b")
    assert job.run(sizes + "; touch now-writable") == "6\n"


@full
@pytest.mark.root
def test_an_ordinary_account(job):
    job.program = shutil.copy(job.program, job.dir)
    os.chmod(job.dir.parent, 0o755)
    for path in job.dir, job.source:
        os.chown(path, NOBODY, NOBODY)
    become = ["unshare", "-m", "sh", "-ec", f"""
        mount -t tmpfs none mnt; mknod -m 666 mnt/fuse c 10 229
        mount --bind mnt/fuse /dev/fuse
        exec setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups "$@"
        """, "-"]
    assert job.run("id -u >data/id; $0 fs cat /id", before=become) == \
        (job.source / "id").read_text() == f"{NOBODY}\n"


@full
def test_the_command_inherits_what_it_would_without_acached(job):
    script = ("grep -E '^(SigBlk|SigIgn|Umask)' /proc/self/status; "
              "cat /proc/self/limits /proc/self/coredump_filter -; "
              'ls /proc/self/fd; echo "$0 $AWS_X"')
    command = ["sh", "-c", script, "--option=a=b"]
    job.env["AWS_X"] = "'quoted'"
    task = job.start(command, "--quiet", before=["nohup"])
    assert job.finish(task, text="input") == subprocess.check_output(
        ["nohup", *command], env=job.env, input="input", text=True)
    assert job.errors == ""


@full
@pytest.mark.parametrize("script, status", [
    ("exit 7", 7), ("kill -9 $$", 137), (None, 127)])
def test_the_status_of_a_command_in_the_storage(job, script, status):
    if script:
        (job.source / "go").write_text("#!/bin/sh\necho x >data/x\n" + script)
        (job.source / "go").chmod(0o755)
    job.run(["data/go"], "-o", "write_type=must_cache", status=status)
    assert not script or (job.source / "x").read_text() == "x\n"


def test_the_end_of_the_command_sends_no_hangup(job):
    """Without a terminal, a script's process group is orphaned.  The kernel
    hangs up on a group that becomes so while one of its members is stopped."""
    script = """sleep 100 >&- 2>&- & trap "kill -9 $!" EXIT; kill -STOP $!
        until grep -q stopped /proc/$!/status; do sleep .01; done
        "$@"; grep -c stopped /proc/$!/status"""
    assert job.run("true", before=["bash", "-c", script, "-"],
                   start_new_session=True) == "1\n"


@full
def test_another_cluster_on_the_host_is_left_alone(job):
    other = job.dir / "other"
    (job.dir / "conf").write_text("not a configuration")
    job.env.update(
        ACACHED_CONFIG=str(job.dir / "conf"), ACACHED_TOKEN="other",
        ACACHED_MASTER=f"unix:{other}/sock", ACACHED_STATE_DIR=str(other),
        ACACHED_CLUSTER_KEY_FILE=f"{other}/key",
        ACACHED_WORKER_DIRS=f"{other}=1G")
    out = job.run("$0 status; $0 fs getCapacityBytes",
                  "--set", "worker.capacity=100M")
    assert str(job.dir / "data") in out and str(100 << 20) in out
    assert not other.exists()


@full
def test_writes_that_the_storage_denies_fail_the_run_and_are_kept(job, bucket):
    job.use(bucket)
    bucket.put("in", b"input")
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403,
                         "code": "AccessDenied"})
    assert job.run("cat data/in") == "input"
    job.run("cp data/in data/out", "--persist-timeout", "1s", status=125)
    assert "AccessDenied" in job.errors
    assert f"kept in {job.dir}/cache/" in job.errors
    bucket.proxy.clear()
    job.run(["true"])
    assert stored(bucket, "out") == b"input"


@full
def test_a_permanent_refusal_fails_the_run(job, bucket):
    job.use(bucket)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 400,
                         "code": "EntityTooLarge"})
    job.run("echo x >data/x", "--persist-timeout", "0", status=125)
    assert "/x is not persisted: the storage refuses it" in job.errors
    bucket.proxy.clear()
    job.run(["true"])
    assert stored(bucket, "x") == b"x\n"


@full
def test_a_conflict_fails_only_the_run_that_has_it(job):
    (job.source / "f").write_text("old\n")
    job.run("echo ours >>data/f; echo theirs >source/f",
            "-o", "write_type=must_cache", status=125)
    assert "but as /f.conflict-" in job.errors and "kept" not in job.errors
    assert job.run("cat data/f data/f.conflict-*") == "theirs\nold\nours\n"


# The other program writes after the job, and before the upload.
HELD = "-o", "write_type=must_cache"


def test_an_overwrite_destroys_no_later_file(job):
    (job.source / "f").write_text("old\n")
    script = "echo ours >data/f; echo theirs, later >source/f"
    job.run(script, *HELD, status=125)
    assert "but as /f.conflict-" in job.errors
    assert (job.source / "f").read_text() == "theirs, later\n"
    job.run(script, *HELD, "--option", "acached.last-upload-wins=true")
    assert (job.source / "f").read_text() == "ours\n"


def test_a_conflict_fails_a_run_that_has_removed_the_file(job):
    job.run("echo ours >data/f; echo theirs >source/f; $0 fs persist data; "
            "rm data/f.conflict-*", *HELD, status=125)
    assert "but as /f.conflict-" in job.errors
    assert os.listdir(job.source) == ["f"]


def test_a_dropped_removal_is_only_a_warning(job):
    (job.source / "f").write_text("old\n")
    job.run("cat data/f; echo theirs, later >source/f; rm data/f")
    assert "/f was not removed from the storage" in job.errors
    assert (job.source / "f").read_text() == "theirs, later\n"
    job.run("rm data/f")
    assert "not removed" not in job.errors and not os.listdir(job.source)


@full
def test_links_and_empty_directories_are_there_next_time(job, bucket):
    job.use(bucket)
    job.run("cd data; mkdir -p d e/e p; echo 1 >d/f; ln -s f d/latest; "
            "mkfifo p/pipe")
    for _ in "warm", "cold":
        assert job.run("cd data; cat d/latest; find e p") == "1\ne\ne/e\np\n"
        shutil.rmtree(job.dir / "cache")


@full
def test_empty_directories_have_the_same_times_on_every_node(job, bucket):
    job.use(bucket)
    job.run("mkdir -p data/d/empty")
    times = "stat -c %y data/d data/d/empty"
    warm = job.run(times)
    shutil.rmtree(job.dir / "cache")
    assert job.run(times) == warm


@full
def test_a_name_that_is_reserved_for_links_is_explained(job, bucket):
    job.use(bucket)
    write = "echo x >data/a.rclonelink"
    job.run(write + " || exit 3", status=3)
    assert "acached.links-and-dirs=false" in job.errors
    job.run(write, "--option", "acached.links-and-dirs=false")
    assert stored(bucket, "a.rclonelink") == b"x\n"


@full
def test_a_lost_link_fails_the_run_and_hides_no_object(job, bucket):
    job.use(bucket)
    job.storage += ["--option", "acached.links-and-dirs=false"]
    job.run("cd data; mkdir -p d e/e; echo 1 >d/f; ln -s f d/latest",
            status=125)
    assert "/d/latest is not persisted" in job.errors
    bucket.put("d/latest", b"2\n")
    bucket.put("e", b"3\n")
    assert job.run("cd data; cat d/* e; mkdir empty") == "1\n2\n3\n"


@full
def test_a_file_that_is_left_mapped_fails_the_run(job):
    (job.source / "f").write_text("old")
    task = job.start(["/usr/bin/python3", "-c", """if True:
        import mmap, os, signal
        mapped = mmap.mmap(os.open("data/f", os.O_RDWR), 0)
        if not (child := os.fork()):
            os.closerange(0, 100)
            signal.pause()
        print(child)"""])
    os.kill(int(job.finish(task, 125, last=False)), signal.SIGKILL)
    assert "is still open for writing" in job.errors
    job.await_end()


@full
def test_a_shell_can_tell_that_the_command_was_interrupted(job):
    job.run("echo x >data/x; kill -INT $$", status=-signal.SIGINT,
            before=["env", "--default-signal=INT"])
    assert (job.source / "x").read_text() == "x\n"


@full
def test_an_ignored_error_of_close_fails_the_run(job):
    (job.source / "f").write_text("old")
    job.run("head -c 60M /dev/zero | tee data/f >/dev/null || :",
            "--set", "worker.capacity=32M", status=125)
    assert "1 closed file was not committed" in job.errors
    assert job.run("cat data/f") == "old"


@full
def test_a_slow_upload_is_not_cut_off(job, bucket):
    job.use(bucket)
    bucket.proxy.inject({"fault": "latency", "kind": "put", "ms": 2500})
    job.run("echo x >data/x", "--persist-timeout", "100ms")
    assert stored(bucket, "x") == b"x\n"


@full
def test_staged_uploads_are_progress(job, bucket):
    """No file counts as stored until all are uploaded, one at a time.  Those
    that have waited for 20 s are reported as stalled."""
    names = [f"save/shard-{i}" for i in range(6)]
    for name in names:
        bucket.put(name, b"old")
    job.use(bucket)
    bucket.proxy.inject({"fault": "latency", "kind": "put", "ms": 7000})
    job.run("for s in data/save/*; do echo new >$s; done",
            "--persist-timeout=10s", "--option=s3.max-requests=1")
    assert "no progress" in job.errors
    for name in names:
        assert stored(bucket, name) == b"new\n"


@full
def test_a_file_that_is_left_open_fails_the_run(job):
    task = job.start("exec 3>data/removed 4>data/log; echo half >&4; "
                     "rm data/removed; $0 fs mv /log /moved >&2; "
                     "test ! -e data/log; sleep 600 >&- 2>&- & echo $!")
    os.kill(int(job.finish(task, 125, last=False)), signal.SIGKILL)
    assert "data/moved is still open for writing" in job.errors
    assert (job.source / "moved").read_text() == "half\n"
    job.await_end()


@full
@pytest.mark.parametrize("group", ["same group", "own group"])
def test_the_command_gets_each_signal_once(job, group):
    keyboard, terminal = pty.openpty()
    task = job.start(["/usr/bin/python3", "-c", LISTENER, group],
                     before=["setsid", "--ctty"], stdin=terminal)
    assert task.stdout.readline() == "ready\n"
    os.write(keyboard, b"\3")
    assert task.stdout.readline() == "SIGINT\n"
    task.send_signal(signal.SIGHUP)
    assert task.stdout.readline() == "SIGHUP\n"
    for pid in [*acached.descendants(task.pid), task.pid]:
        os.kill(pid, signal.SIGUSR1)
    assert task.stdout.readline() == "SIGUSR1\n"
    task.terminate()
    assert task.stdout.read() == ""
    job.finish(task)
    assert (job.source / "checkpoint").read_text() == "saved"
    os.close(keyboard)
    os.close(terminal)


@full
def test_a_start_can_be_interrupted_and_shows_no_secret(job, bucket):
    job.use(bucket)
    bucket.proxy.inject({"fault": "stall", "kind": "any"})
    task = job.start("echo started")
    acached.wait_for("a request", bucket.proxy.held)
    for pid in job.processes():
        assert acached.SECRET_KEY not in str(acached.argv_of(pid))
    task.terminate()
    acached.wait_for("the end of fs mount", lambda: not any(
        "mount" in acached.argv_of(pid) for pid in job.processes()))
    bucket.proxy.clear()
    assert job.finish(task, 143) == job.errors == ""


@full
def test_the_writes_of_a_killed_task_are_persisted(job):
    task = job.start("echo x >data/x; echo written; exec sleep 600",
                     "-o", "write_type=must_cache")
    assert task.stdout.readline() == "written\n"
    task.kill()
    job.finish(task, -signal.SIGKILL, last=False)
    job.await_end()
    assert (job.source / "x").read_text() == "x\n"


@full
def test_the_command_does_not_outlive_its_mountpoint(job):
    task = job.start("cat $ACACHED_STATE_DIR/master/lock; exec sleep 600")
    os.kill(acached.parent_of(int(task.stdout.readline())), signal.SIGKILL)
    job.finish(task, 137, last=False)
    assert "ended unexpectedly" in job.errors
    job.await_end()


@full
def test_a_failed_task_returns_while_its_peers_go_on(job):
    def start(rank, script):
        return job.start(script, "--rank", str(rank), "--size", "3",
                         "--job", job.cluster.mark, "--linger", "0")

    failing = start(0, "echo 0 >data/0; exit 3")
    early = start(1, "true")
    late = start(2, "read line; cp data/0 data/2")
    job.finish(failing, 3, last=False)
    assert (job.source / "0").read_text() == "0\n"
    assert early.poll() is None
    job.finish(late, last=False, text="\n")
    assert (job.source / "2").read_text() == "0\n"
    job.finish(early)


@full
def test_a_late_task_finds_the_cluster(job):
    def start(rank):
        job.env.update(
            SLURM_JOB_ID=str(os.getpid()), SLURM_STEP_ID="0", SLURM_NODEID="0",
            SLURM_STEP_NUM_NODES="1", SLURM_STEP_NUM_TASKS="2",
            SLURM_STEP_TASKS_PER_NODE="2", SLURM_STEP_NODELIST="localhost",
            SLURM_PROCID=str(rank), SLURM_LOCALID=str(rank))
        return job.start("head -1 $ACACHED_STATE_DIR/master/lock")

    first = start(0)
    master = first.stdout.readline()
    assert job.finish(start(1), last=False) == master
    job.finish(first)
