"""`acached run` after other jobs, with several storages, and when it is killed
(doc/guides/slurm.md)."""

import os
import random
import select
import shutil
import signal

import pytest
from test_run import Job, stored

import acached
from s3proxy import S3Proxy

DENY = {"fault": "status", "kind": "put", "status": 403, "code": "AccessDenied"}

# What a job can see of the directory $d.  Times differ between two buckets.
LOOK = """find $d -mindepth 1 -printf '%p %y %m %U %n\\n' | sort
    find $d -type f | sort | xargs -r grep -H ''
    find $d -type f | sort | xargs -r python3 -c 'import os, sys
print([os.listxattr(name) for name in sys.argv[1:]])' || echo no xattrs
    $0 fs ls -R ./$d | grep -ci pinned || :
    $0 fs mount | wc -l
"""
ACTIONS = [
    "echo {n} >$d/{name}", "mkdir -p $d/sub; echo {n} >$d/sub/{name}",
    "rm $d/{name}", "mv $d/{name} $d/moved", "chmod 700 $d/{name}",
    "chown 7 $d/{name}", "ln $d/{name} $d/link{n}", "chmod 700 $d",
    "python3 -c \"import os; os.setxattr('$d/{name}', 'user.a', b'1')\"",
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
    outside = (f"{rng.choice('pq')}/{rng.choice('ab')}",
               rng.choice([None, b"outside %d\n" % n]))
    storages = [(prefix, point, rng.choice([[], [], [], ["--read-only"],
                                            ["--option=umask=027"]]))
                for prefix, point in rng.choice([
                    [("p", "data")], [("p", "data")], [("p", "data")],
                    [("p", "in"), ("q", "data")],
                    [("p", "in"), ("r", "data")]])]
    script = "".join(f"d={point}\n{LOOK}" for _, point, _ in storages)
    for action in rng.sample(ACTIONS, 6):
        script += "(%s) >/dev/null 2>&1 || echo failed\n" % action.format(
            n=n, name=rng.choice("ab"))
    return outside, storages, script


@pytest.mark.parametrize("seed", [1, *(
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


def test_a_directory_has_the_time_of_its_newest_file_again(job, bucket):
    job.use(bucket)
    job.run("mkdir data/d; echo 1 >data/d/f; touch -d 2001-01-01 data/d")
    times = job.run("ls data/d >&2; stat -c %Y data/d data/d/f").split()
    assert times[0] == times[1]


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
    assert len(list(job.dir.glob("cache/*/*"))) == 1


def test_leftovers_of_several_storages(job, bucket):
    job.storage = ["--ufs", "source", "in", "-o", "ro", *s3(bucket, "out")]
    bucket.proxy.inject(DENY)
    job.run("echo x >data/x", "--persist-timeout", "1s", status=125)
    assert "source is empty" in job.errors
    bucket.proxy.clear()
    job.storage = s3(bucket, "out")
    assert job.run("cat data/x") == "x\n"
    assert stored(bucket, "out/x") == b"x\n"


def test_leftovers_go_only_to_their_server(job, bucket):
    other = S3Proxy(bucket.server.endpoint)
    (job.dir / "config").write_text(
        f"[profile lab]\nendpoint_url = {bucket.proxy.endpoint}\n"
        f"[profile other]\nendpoint_url = {other.endpoint}\n")
    job.env.pop("AWS_ENDPOINT_URL", None)
    job.env.update(AWS_CONFIG_FILE=str(job.dir / "config"), AWS_PROFILE="lab",
                   AWS_ACCESS_KEY_ID=acached.ACCESS_KEY,
                   AWS_SECRET_ACCESS_KEY=acached.SECRET_KEY)
    job.storage = ["--ufs", bucket.uri]
    bucket.proxy.inject(DENY)
    try:
        job.run("echo x >data/x", "--persist-timeout", "1s", status=125)
        job.env["AWS_PROFILE"] = "other"
        assert job.run("ls data") == ""
        assert "may have unpersisted writes" in job.errors
    finally:
        other.close()
    bucket.proxy.clear()
    job.use(bucket)
    assert job.run("cat data/x") == "x\n"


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
    for name in victim.split():
        os.kill(pids[name], signal.SIGKILL)
    task.communicate(timeout=120)
    assert task.returncode
    job.await_end()
    assert not os.listdir(job.dir / "data")
    job.run(["true"])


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
