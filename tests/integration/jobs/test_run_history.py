"""`acached run` after other jobs, with several storages, and when it is killed
(doc/guides/run.md)."""

import contextlib
import os
import random
import select
import shutil
import signal
import time

import pytest
from test_run import Job, stored

import acached
from process import send
from s3proxy import S3Proxy

DENY = {"fault": "status", "kind": "put", "status": 403, "code": "AccessDenied"}

# What a job can see of the directory $d.  Times differ between two buckets.
LOOK = """find $d -mindepth 1 -printf '%p %y %m %U %n %l\\n' | sort
    find $d -type f | sort | xargs -r grep -H ''
    find $d -type f | sort | xargs -r python3 -c 'import os, sys
print([os.listxattr(name) for name in sys.argv[1:]])' || echo no xattrs
    $0 fs ls -R ./$d | grep -ci pinned || :
    $0 fs mount | wc -l
"""
OUTSIDE_NAMES = ["a", "b", "last", "last.rclonelink", "sub/a"]
NO_LINKS = "--option=acached.links-and-dirs=false"
ACTIONS = [
    "echo {n} >$d/{name}", "mkdir -p $d/sub; echo {n} >$d/sub/{name}",
    "rm $d/{name}", "mv $d/{name} $d/moved", "chmod 700 $d/{name}",
    "chown 7 $d/{name}", "ln $d/{name} $d/link{n}", "chmod 700 $d",
    "python3 -c \"import os; os.setxattr('$d/{name}', 'user.a', b'1')\"",
    "ln -sfn {name} $d/last", "ln -s sub $d/{name}", "mkdir -p $d/empty/{name}",
    "rm $d/sub/*", "rm -r $d/empty $d/last", "mkfifo $d/pipe",
    "$0 fs pin ./$d", "$0 fs setWriteType ./$d must_cache",
    "$0 fs mount ./$d/added $PWD/source/{name}"]


@pytest.fixture
def job(cluster):
    return Job(cluster)


def s3(bucket, prefix):
    return ["--ufs", f"s3://{bucket.name}/{prefix}",
            *acached.s3_options(bucket.proxy.endpoint)]


def random_job(rng, n):
    """Returns an outside change, the storages, and a script."""
    outside = (f"{rng.choice('pq')}/{rng.choice(OUTSIDE_NAMES)}",
               rng.choice([None, b"outside %d\n" % n]))
    storages = [(prefix, point, rng.choice([[], [], [], ["--read-only"],
                                            ["--read-only", NO_LINKS],
                                            ["--option=umask=027"]]))
                for prefix, point in rng.choice([
                    [("p", "data")], [("p", "data")], [("p", "data")],
                    [("p", "in"), ("q", "data")],
                    [("p", "in"), ("r", "data")]])]
    script = "".join(f"d={point}\n{LOOK}" for _, point, _ in storages)
    for action in rng.sample(ACTIONS, 8):
        script += "(%s) >/dev/null 2>&1 || echo failed\n" % action.format(
            n=n, name=rng.choice("ab"))
    return outside, storages, script


@pytest.mark.parametrize("seed", [pytest.param(1, marks=pytest.mark.full), *(
    pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 10))])
@pytest.mark.timeout(600)
def test_a_warm_node_gives_the_results_of_a_new_one(job, bucket, seed):
    def run(side, outside, storages, script):
        key, content = outside
        if content:
            bucket.put(f"{side}/{key}", content)
        else:
            bucket.s3.delete_object(Bucket=bucket.name, Key=f"{side}/{key}")
        job.storage = [word for prefix, point, options in storages for word in
                       (*s3(bucket, f"{side}/{prefix}"), *options, point)][:-1]
        task = job.start(script, "--cache-dir", side)
        out, _ = task.communicate(timeout=120)
        listed = bucket.s3.list_objects_v2(Bucket=bucket.name, Prefix=side)
        return out, task.returncode, {
            o["Key"][len(side):]: stored(bucket, o["Key"])
            for o in listed.get("Contents", [])}

    for name in "ab":
        (job.source / name).mkdir()
        (job.source / name / "file").write_text(name + "\n")
        for prefix in "warm/p", "warm/q", "cold/p", "cold/q":
            bucket.put(f"{prefix}/{name}", b"first\n")
    rng = random.Random(seed)
    for n in range(6):
        what = random_job(rng, n)
        shutil.rmtree(job.dir / "cold", ignore_errors=True)
        warm = run("warm", *what)
        assert warm == run("cold", *what), what
        assert warm[1] == 0


def test_a_warm_node_compares_only_the_names_that_it_uses(job, bucket):
    job.use(bucket)
    for n in range(30):
        bucket.put(f"set/{n}/f", b"old\n")
    job.run("cat data/set/*/f")
    bucket.put("set/2/f", b"new\n")
    bucket.proxy.reset()
    task = job.start("echo; read line; cat data/set/1/f data/set/2/f")
    task.stdout.readline()
    assert bucket.proxy.counts()["requests"].get("list", 0) <= 4  # probes
    assert job.finish(task, text="\n") == "old\nnew\n"
    assert bucket.proxy.gets() == 1

    task = job.start("echo; read line; ! cat data/set/3/f")
    task.stdout.readline()
    bucket.proxy.inject({**DENY, "kind": "any"})
    assert job.finish(task, text="\n") == ""
    bucket.proxy.clear()
    bucket.proxy.reset()
    assert job.run("cat data/set/*/f | sort -u") == "new\nold\n"
    assert bucket.proxy.gets() == 0


def test_a_directory_has_the_time_of_its_newest_file_again(job, bucket):
    job.use(bucket)
    job.run("mkdir data/d; echo 1 >data/d/f; touch -d 2001-01-01 data/d")
    times = job.run("ls data/d >&2; stat -c %Y data/d data/d/f").split()
    assert times[0] == times[1]


@pytest.mark.full
@pytest.mark.parametrize("kind", ["file", "s3"])
def test_a_warm_node_shows_the_times_of_a_new_one(job, bucket, kind):
    """A directory that has no time in the storage gets that of the start."""
    def times(cache):
        start = time.time()
        out = job.run("find data -printf '%p %T@\\n'", "--cache-dir", cache)
        return {path: at if float(at) < start else "now"
                for path, at in map(str.split, out.splitlines())}

    if kind == "s3":
        job.use(bucket)
    job.run("""cd data; mkdir -p links deep/er/est hollow/empty shrinks grows
        echo 1 >deep/er/est/f; echo 1 >shrinks/a; echo 1 >shrinks/b
        ln -s ../deep links/last; touch -d 2001-01-01 deep/er; find . >&2""")
    job.run("cd data; rm shrinks/b; echo 2 >grows/f; echo 2 >deep/er/est/f",
            "--cache-dir", "another node")
    assert times("cache") == times("new") == times("cache")


def test_users_of_an_earlier_job_are_gone(job):
    assert "bob" in job.run("$0 admin user add bob >&2; $0 admin user list")
    assert "bob" not in job.run("$0 admin user list")


def test_several_storages_share_a_cache(job, bucket):
    bucket.put("set/f", b"input")
    for out in "run7", "run8":
        job.storage = ["--ufs", f"s3://{bucket.name}//set/", "in",
                       *acached.s3_options(bucket.proxy.endpoint),
                       "--read-only", *s3(bucket, out)]
        bucket.proxy.reset()
        assert job.run("cp in/f data/f; ! touch in/x; $0 fs cat /data/f",
                       "--cache-size", "1GB") == "input"
        assert bucket.proxy.gets() == (out == "run7")
        assert stored(bucket, out + "/f") == b"input"
    assert len(list(job.dir.glob("cache/*/*-??????"))) == 1


def test_leftovers_of_several_storages(job, bucket):
    job.storage = ["--ufs", "source", "in", "-o", "ro", *s3(bucket, "out")]
    bucket.proxy.inject(DENY)
    job.run("echo x >data/x", "--persist-timeout", "1s", status=125)
    assert "source is empty" in job.errors
    assert "x is not persisted" in job.errors
    assert "outside all mounts" not in job.errors
    bucket.proxy.clear()
    job.storage = s3(bucket, "out")
    assert job.run("cat data/x") == "x\n"
    assert stored(bucket, "out/x") == b"x\n"


@pytest.fixture
def other(bucket):
    """Another address of the bucket's server."""
    with contextlib.closing(S3Proxy(bucket.server.endpoint)) as proxy:
        yield proxy


def use_profiles(job, bucket, **proxies):
    (job.dir / ".aws").mkdir()
    (job.dir / ".aws/config").write_text("".join(
        f"[profile {name}]\nendpoint_url = {proxy.endpoint}\n"
        for name, proxy in proxies.items()))
    job.env = {k: v for k, v in job.env.items() if not k.startswith("AWS_")}
    job.env.update(AWS_EC2_METADATA_DISABLED="true",
                   AWS_ACCESS_KEY_ID=acached.ACCESS_KEY,
                   AWS_SECRET_ACCESS_KEY=acached.SECRET_KEY)
    job.storage = ["--ufs", bucket.uri]


def leave_a_write(job, bucket):
    bucket.proxy.inject(DENY)
    job.run("echo x >data/x", "--persist-timeout", "1s", status=125)
    bucket.proxy.clear()


def test_leftovers_go_only_to_their_server(job, bucket, other):
    """`fs mount` takes options that the driver would refuse as they are."""
    use_profiles(job, bucket, default=bucket.proxy, other=other)
    job.storage += ["--option=umask=077", "--option=umask=022"]
    leave_a_write(job, bucket)
    job.env["AWS_PROFILE"] = "other"
    assert job.run("ls data", "--adopt-writes") == ""
    assert "may have unpersisted writes" in job.errors
    job.use(bucket)
    assert job.run("cat data/x") == "x\n"


@pytest.mark.full
def test_leftovers_whose_worker_cannot_start_stop_no_job(job, bucket):
    job.use(bucket)
    leave_a_write(job, bucket)
    worker, = job.dir.glob("cache/*/*/worker")
    worker.rename(job.dir / "aside")
    worker.write_text("")
    assert job.run("ls data") == ""
    assert "cannot be persisted" in job.errors
    worker.unlink()
    (job.dir / "aside").rename(worker)
    assert job.run("cat data/x") == "x\n"


@pytest.mark.full
def test_a_job_does_not_wait_for_the_output_of_another(job, bucket):
    data = ["--ufs", "source", "in", "-o", "ro"]
    job.storage = data + s3(bucket, "run7") + ["--option=s3.attempts=1"]
    leave_a_write(job, bucket)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 503})
    job.storage = data + s3(bucket, "run8")
    job.run(["true"], "--persist-timeout", "0")
    assert "may have unpersisted writes" in job.errors


def test_a_denied_write_shows_at_once_and_stops_no_later_job(job, bucket):
    job.use(bucket)
    bucket.put("in", b"input")
    bucket.proxy.inject(DENY)
    task = job.start("echo x >data/x; read line", "-q", "--persist-timeout=1s")
    assert select.select([task.stderr], [], [], 120)[0]
    assert "AccessDenied" in task.stderr.readline()
    job.finish(task, 125, text="\n")
    assert job.run("cat data/*") == "input"
    assert "cannot be persisted" in job.errors
    bucket.proxy.clear()
    assert job.run("cat data/*") == "inputx\n"


@pytest.mark.full
@pytest.mark.parametrize("kind, script", [
    ("put", "echo x >data/x"), ("get", "cat data/d/f"), ("any", "ls data/d")])
def test_expired_credentials_show_at_once(job, bucket, kind, script):
    job.use(bucket)
    bucket.put("d/f", b"input")
    task = job.start(f"echo started; read line; {script} 2>&- || :; read line",
                     "-q")
    assert task.stdout.readline() == "started\n"
    bucket.proxy.inject({"fault": "status", "kind": kind, "status": 400,
                         "code": "ExpiredToken"})
    os.write(task.stdin.fileno(), b"\n")
    assert select.select([task.stderr], [], [], 120)[0]
    assert "ExpiredToken" in task.stderr.readline()
    bucket.proxy.clear()
    job.finish(task, text="\n")


@pytest.mark.full
def test_a_cache_that_is_too_small_shows_at_once(job):
    task = job.start("head -c 60M /dev/zero >data/x 2>&- || :; read line", "-q",
                     "--cache-size", "32MB")
    assert select.select([task.stderr], [], [], 120)[0]
    assert "--cache-size" in task.stderr.readline()
    job.finish(task, 125, text="\n")


def test_a_refused_setting_always_gets_its_message(job):
    """The keeper may exit before it has read the task's greeting."""
    for _ in range(30):
        job.run(["true"], "--cache-size", "2X", status=2)
        assert '"2X" is not valid' in job.errors


@pytest.mark.parametrize("slurm, warns", [
    ("", True), ("SLURM_JOB_NUM_NODES=1", True),
    ("SLURM_JOB_NUM_NODES=1 SLURM_NODEID=0", False)])
def test_srun_in_a_nested_script_on_a_login_node(job, slurm, warns):
    for name, text in ("srun", ""), ("go", "sh in.sh"), ("in.sh", "srun true"):
        (job.dir / name).write_text("#!/bin/sh\n" + text)
        (job.dir / name).chmod(0o755)
    job.env["PATH"] = f"{job.dir}:{job.env['PATH']}"
    job.run(["go"], before=["env", *slurm.split()])
    assert ("Put srun first" in job.errors) == warns


def test_each_run_warns_of_an_empty_prefix(job, bucket):
    job.storage = s3(bucket, "imgaes")
    for _ in range(2):
        job.run("true", "--read-only")
        assert job.errors.count("imgaes is empty") == 1


@pytest.mark.parametrize("victim", ["task", "guard", "keeper", "task keeper",
                                    "mountpoint"])
def test_no_process_of_a_killed_job_outlives_the_mountpoint(job, victim):
    task = job.start("""echo $PPID $(cat $ACACHED_STATE_DIR/master/lock)
        setsid sh -c 'trap "" TERM; echo started
            until echo x >data/x && ! mountpoint -q data; do sleep 0.05; done
            ' & wait""")
    guard, master = map(int, task.stdout.readline().split()[:2])
    assert task.stdout.readline() == "started\n"
    keeper = acached.parent_of(master)
    mountpoint, = [pid for pid in job.processes()
                   if "--role=fuse" in acached.argv_of(pid)
                   and acached.parent_of(pid) == keeper]
    pids = {"task": task.pid, "guard": guard, "keeper": keeper,
            "mountpoint": mountpoint}
    send([pids[name] for name in victim.split()], signal.SIGKILL)
    task.communicate(timeout=120)
    assert task.returncode
    job.await_end()
    assert not os.listdir(job.dir / "data")
    job.run(["true"])


@pytest.mark.full
def test_a_job_ends_before_a_mountpoint_that_is_given_up(job):
    task = job.start("""echo started
        until echo x >data/x && ! mountpoint -q data; do sleep 0.01
        done 2>&-""")
    assert task.stdout.readline() == "started\n"

    def kill_the_server():
        for pid in job.processes():
            with contextlib.suppress(OSError):
                if "--child=fuse" in acached.argv_of(pid):
                    os.kill(pid, signal.SIGKILL)
        return task.poll() is not None

    acached.wait_for("the end of the job", kill_the_server, seconds=200)
    job.finish(task, 137)
    assert not os.listdir(job.dir / "data")


def test_a_waiting_task_says_so_and_hears_of_a_failure(job):
    def start(rank, command):
        return job.start([command], "--rank", str(rank), "--size", "2",
                         "--job", job.cluster.mark)

    waiting = start(0, "true")
    assert "--size 1" in waiting.stderr.readline()
    job.finish(start(1, "pyhton"), 127, last=False)
    job.finish(waiting, 125)
    assert "pyhton: command not found" in job.errors


def test_acached_gets_the_cpus_of_all_tasks(job):
    cpus = sorted(os.sched_getaffinity(0))[:2]
    job.env.update(SLURM_JOB_ID=str(os.getpid()), SLURM_STEP_ID="0",
                   SLURM_NODEID="0", SLURM_STEP_NUM_NODES="1",
                   SLURM_STEP_TASKS_PER_NODE="2")
    tasks = []
    for cpu in cpus[0], cpus[-1]:
        tasks.append(job.start("echo started; read line",
                               before=["taskset", "-c", str(cpu)]))
        assert tasks[-1].stdout.readline() == "started\n"
    worker, = [pid for pid in job.processes()
               if "--child=worker" in acached.argv_of(pid)]
    acached.wait_for("both CPUs", lambda: all(
        os.sched_getaffinity(int(thread)) == set(cpus)
        for thread in os.listdir(f"/proc/{worker}/task")))
    os.write(tasks[0].stdin.fileno(), b"\n")
    job.finish(tasks[1], last=False, text="\n")
    job.finish(tasks[0])
