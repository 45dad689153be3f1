"""`acached run` under Debian's Slurm, as an ordinary account
(doc/guides/slurm.md)."""

import hashlib
import os
import re

import pytest

import acached
import slurm as real
from capture import Capture
from s3proxy import S3Proxy

RUN = "acached run --ufs s3://$BUCKET/data ./data --"
SECRET = b"a line that only the job may see"
FILES = {"f%02d" % i: (SECRET + b"%32d" % i) * 2048 for i in range(24)}
SIZE = 3 << 20

# Reports each SIGUSR1 and SIGTERM.  After one of them, and once ~/go exists, it
# saves a checkpoint.
SAVER = """#!/usr/bin/python3
import os, signal
signals, saving = {signal.SIGUSR1, signal.SIGTERM}, False
signal.pthread_sigmask(signal.SIG_BLOCK, signals)
os.write(1, b"training\\n")
while not (saving and os.path.exists("go")):
    if got := signal.sigtimedwait(signals, 0.05):
        os.write(1, b"got %s\\n" % signal.Signals(got.si_signo).name.encode())
        saving = True
with open("data/f00") as source:
    with open("data/saved" + os.environ["SLURM_PROCID"], "w") as f:
        f.write(source.read())
"""

# Reads the data set.  Then the tasks take turns to create, replace and delete a
# key, and all read it as soon as that call has returned.
S3_PROGRAM = """#!/usr/bin/python3
import boto3, hashlib, os, subprocess
s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL_S3"])
bucket, rank = os.environ["BUCKET"], int(os.environ["SLURM_PROCID"])

def read(key):
    try:
        return s3.get_object(Bucket=bucket, Key=key)["Body"].read()
    except s3.exceptions.NoSuchKey:
        return None

def barrier(name):
    name += os.environ["SLURM_JOB_ID"]
    open(f"{name}.{rank}", "w").close()
    for other in range(int(os.environ["SLURM_NTASKS"])):
        subprocess.run(["./await", f"{name}.{other}"], check=True)

listed = s3.list_objects_v2(Bucket=bucket, Prefix="data/f")["Contents"]
print(hashlib.md5(b"".join(read(o["Key"]) for o in listed)).hexdigest())
for turn, body in enumerate([None, b"1", b"2", b"3", None, b"4", b"5"]):
    if turn % 4 == rank and body:
        s3.put_object(Bucket=bucket, Key="data/shared", Body=body)
    elif turn % 4 == rank:
        s3.delete_object(Bucket=bucket, Key="data/shared")
    barrier(f"written{turn}")
    assert read("data/shared") == read("data/shared") == body, turn
    barrier(f"read{turn}")
"""


@pytest.fixture(scope="module")
def site(program):
    if real.missing():
        pytest.skip(real.missing())
    made = real.Slurm()
    try:
        yield made.start(program)
    finally:
        made.close()


@pytest.fixture
def proxy(site, bucket):
    made = S3Proxy(bucket.server.endpoint, host=site.hosts.gateway)
    yield made
    made.close()


@pytest.fixture
def slurm(site, bucket, proxy):
    """Gives the account a bucket, and checks that its jobs leave nothing."""
    for name, content in FILES.items():
        bucket.put("data/" + name, content)
    site.environment = {
        "BUCKET": bucket.name, "AWS_ENDPOINT_URL": proxy.endpoint,
        "AWS_ACCESS_KEY_ID": acached.ACCESS_KEY,
        "AWS_SECRET_ACCESS_KEY": acached.SECRET_KEY}
    site.write("await", '#!/bin/sh\nuntil [ -e "$1" ]; do sleep 0.05; done\n')
    site.write("digest", "#!/bin/sh\ncat data/f* | md5sum\n")
    site.write("saver", SAVER)
    yield site
    site.login.sh("scancel --quiet --user " + real.USER)
    site.wait_idle()
    try:
        acached.wait_for("no leftovers", lambda: not site.leftovers())
    finally:
        files = site.sh(f"""find {real.HOME} -mindepth 2 ! -type d
                            find {real.HOME} -mindepth 1 -delete""")
        assert (site.leftovers(), files) == ([], "")


def digest(files=FILES):
    return hashlib.md5(b"".join(files[k] for k in sorted(files))).hexdigest()


def stored(bucket, key):
    return bucket.s3.get_object(Bucket=bucket.name, Key=key)["Body"].read()


def fetched(proxy):
    """The bytes of objects since the last call."""
    return proxy.reset()["bytes"].get("get", 0)


def test_one_encrypted_cluster_that_is_warm_next_time(slurm, bucket, proxy):
    out = slurm.sh(f"srun -N 3 {RUN} ./digest")
    assert out.count(digest()) == 3
    assert fetched(proxy) == SIZE
    assert re.findall("acached: .*read .*", out) == [
        "acached: 3 nodes read 9.00MB, fetched 3.00MB from the storage, "
        "and wrote 0B to it"]
    assert "incomplete" not in out

    files = {**FILES, "f01": b"x" * len(FILES["f01"]), "f99": b"new"}
    del files["f02"]
    bucket.s3.delete_object(Bucket=bucket.name, Key="data/f02")
    for name in "f01", "f99":
        bucket.put("data/" + name, files[name])
    with Capture(slurm.hosts.bridge) as wire:
        out = slurm.sh(f"srun -N 3 {RUN} ./digest")
    assert out.count(digest(files)) == 3
    assert fetched(proxy) == len(files["f01"] + files["f99"])
    assert b"xxxxxxxx" in wire.data and SECRET not in wire.data


def test_s3_programs_share_the_cache_and_see_each_others_writes(slurm, proxy):
    slurm.write("program", S3_PROGRAM)
    for cold in SIZE, 0:
        out = slurm.sh("srun -K -N 3 -n 4 acached run --s3 --s3-max-age=1h "
                       "-- ./program")
        assert out.count(digest()) == 4
        assert "%d through the cache" % (4 * (len(FILES) + 10)) in out
        assert sum(size for _, target, *_, size in proxy.log("get")
                   if "data/f" in target) == cold
        proxy.reset()


def test_tasks_of_a_node_share_one_acached(slurm, proxy):
    """Task 1 starts only when the command of its neighbour has ended."""
    slurm.write("task", f"""#!/bin/sh
        [ $SLURM_PROCID != 1 ] || ./await done0
        exec {RUN} sh -c './digest
            echo device $(hostname) $(stat -c %d data); touch done$SLURM_PROCID'
        """)
    out = slurm.sh("srun -N 2 -n 5 -m block ./task")
    assert out.count(digest()) == 5
    assert len(set(re.findall("device .*", out))) == 2
    assert fetched(proxy) == SIZE
    assert out.count("from the storage") == 1


def test_two_jobs_use_the_same_directory(slurm, bucket):
    bucket.put("other/f", b"other")
    jobs = {name: slurm.spawn(f"""
        srun -w node1 -N 1 -n 2 acached run --ufs s3://$BUCKET/{prefix} ./data \
            -- sh -c 'echo training; ./await {name}; ./digest
                      echo {name} >data/{name}$SLURM_PROCID'""")
            for name, prefix in (("a", "data"), ("b", "other"), ("c", "data"))}
    for job in jobs.values():
        job.wait_for("training", 2)
    for name, files in ("a", FILES), ("b", {"f": b"other"}), ("c", FILES):
        slurm.write(name)
        assert jobs[name].finish().count(digest(files)) == 2
    assert [stored(bucket, key) for key in ("data/a1", "other/b0", "data/c1")] \
        == [b"a\n", b"b\n", b"c\n"]


def test_nodes_that_end_first_keep_serving(slurm, bucket, proxy):
    job = slurm.spawn(f"""srun -N 3 {RUN} sh -ec '
        [ $SLURM_PROCID = 2 ] || exec ./digest
        ./await go; ./digest; cp data/f00 data/last'""")
    job.wait_for(digest(), 2)
    acached.wait_for("the end of two commands", lambda: not any(
        line.endswith("/bin/sh ./digest") for line in slurm.leftovers()))
    slurm.write("go")
    assert job.finish().count(digest()) == 3
    assert fetched(proxy) == SIZE
    assert stored(bucket, "data/last") == FILES["f00"]


@pytest.mark.parametrize("rank", [0, 1])
def test_a_failing_task_ends_the_step(slurm, bucket, rank):
    """The other task waits for ever, as in a collective operation."""
    job = slurm.spawn(f"""srun -N 2 --kill-on-bad-exit \
        acached run --linger 1s --ufs s3://$BUCKET/data ./data -- sh -c '
        [ $SLURM_PROCID = {rank} ] || {{ echo training; exec ./await never; }}
        ./await go; echo why >data/crash; exit 7'""")
    job.wait_for("training")
    slurm.write("go")
    assert "task %d: Exited with exit code 7" % rank in job.finish(128 + 15)
    assert stored(bucket, "data/crash") == b"why\n"


@pytest.mark.parametrize("absent", ["node1", "node3"])
def test_a_node_that_never_arrives(slurm, absent):
    out = slurm.sh(f"""srun -N 3 sh -c '[ $(hostname) = {absent} ] ||
        exec acached run --timeout 2s --ufs s3://$BUCKET/data ./data -- \
        echo training'""", status=125)
    assert "training" not in out
    assert re.search("acached run: .*" + absent, out), out


def test_a_warning_and_then_a_cancellation(slurm, bucket):
    job = slurm.spawn(f"srun -N 2 -n 3 {RUN} ./saver || true")
    job.wait_for("training", 3)
    slurm.sh("scancel --signal=USR1 --me")
    job.wait_for("got SIGUSR1", 3)
    slurm.sh("scancel --me")
    job.wait_for("got SIGTERM", 3)
    slurm.write("go")
    out = job.finish()
    assert out.count("got SIGUSR1") == 3, out
    for rank in range(3):
        assert stored(bucket, "data/saved%d" % rank) == FILES["f00"]


def test_a_batch_script_without_srun_is_one_node(slurm, bucket):
    """--batch signals only `acached run`, as proctrack/cgroup always does."""
    job = slurm.spawn(f"""touch out
        sbatch -N 3 -o out --wrap 'exec {RUN} ./saver'
        tail -f out | sed -u '/acached: waited/q'""")
    job.wait_for("training")
    slurm.sh("scancel --batch --signal=USR1 --me")
    job.wait_for("got SIGUSR1")
    slurm.write("go")
    assert "acached: read 128.00KB" in job.finish()
    assert stored(bucket, "data/saved0") == FILES["f00"]


def test_the_next_run_persists_the_writes_of_a_killed_step(slurm, bucket,
                                                           proxy):
    job = slurm.spawn(f"""srun -N 2 {RUN} sh -ec 'echo training; ./await go
        cp data/f00 data/saved$SLURM_PROCID; sync data/saved$SLURM_PROCID
        echo synced; ./await never' || true""")
    job.wait_for("training", 2)
    proxy.inject({"fault": "status", "kind": "put"})
    slurm.write("go")
    job.wait_for("synced", 2)
    slurm.sh("scancel $(squeue --steps -h -o %i)")
    job.finish()
    proxy.clear()
    slurm.wait_idle()
    assert slurm.sh(f"srun -N 2 {RUN} ./digest").count(digest()) == 2
    for rank in range(2):
        assert stored(bucket, "data/saved%d" % rank) == FILES["f00"]


# Each task prints a checksum of its cluster's key.  Only the master's copy ends
# with a newline.
REPORT = f"""#!/bin/sh
exec {RUN} sh -c '
    echo "$0 $(hostname) $(head -c 64 $ACACHED_CLUSTER_KEY_FILE | cksum)"' $1
"""


def clusters(out, name):
    """The sorted numbers of tasks in the clusters that `report NAME` formed."""
    keys = re.findall(name + r" node\d (\d+) \d+", out)
    return sorted(keys.count(key) for key in set(keys))


# Runs its arguments on a terminal, and types one line after the first prompt.
TYPIST = """#!/usr/bin/python3
import os, pty, sys
pid, terminal = pty.fork()
if not pid:
    os.execvpe(sys.argv[1], sys.argv[1:], {**os.environ, "PS1": "prompt>"})
seen = b""
try:
    while b"prompt>" not in seen:
        seen += os.read(terminal, 4096)
    os.write(terminal, b". ./typed; exit\\n")
    while True:
        seen += os.read(terminal, 4096)
except OSError:
    os.write(1, seen)
os.wait()
"""


@pytest.mark.parametrize("shell", ["srun -N 2 --pty", "salloc -N 2"])
def test_commands_in_an_interactive_shell(slurm, shell):
    """With `srun --pty`, the shell on the second node has no input, and ends.
    The second command is in another session, as in tmux."""
    slurm.write("report", REPORT)
    slurm.write("typist", TYPIST)
    slurm.write("typed", f"""./report alone
        setsid --wait ./report detached </dev/null
        srun --overlap --overcommit -N 2 -n 3 ./report step
        sh -c 'srun --overlap -N 2 ./report script'
        {RUN} srun --overlap -N 1 -n 1 true || true""")
    out = slurm.sh(f"./typist {shell} bash --norc")
    assert [clusters(out, name) for name in (
        "alone", "detached", "step", "script")] == [[1], [1], [3], [2]], out
    assert out.count("a cluster of 2 nodes for this Slurm step") == 2, out
    assert out.count("Put srun first") == 1, out


def output_of_all_jobs(slurm):
    """Shortens the two minutes for which a requeued job waits.  Slurm kills a
    job that restarts in the second in which it revoked the job's credential."""
    def is_over():
        slurm.login.sh("for job in $(squeue -h -t PD -o %A); do sleep 2; "
                       "scontrol update job=$job StartTime=now; done || :")
        return not slurm.sh("squeue -h")

    acached.wait_for("the end of the job", is_over, seconds=300, every=0.5)
    return slurm.sh("cat $(ls -v out*)")


def test_a_job_that_resubmits_itself(slurm, bucket):
    """The command of a step submits the next job, which has fewer nodes."""
    slurm.write("report", REPORT)
    slurm.write("batch", f"""#!/bin/sh
        ./report alone$1
        srun {RUN} sh -c 'echo $SLURM_PROCID >data/shard$0-$SLURM_PROCID
            [ $SLURM_PROCID != 1 ] || sbatch -N $(($0 - 1)) -n $(($0 - 1)) \\
                -d afterok:$SLURM_JOB_ID -o out%j batch $(($0 - 1))' $1
        """)
    slurm.sh("sbatch -N 3 -o out%j batch 3")
    out = output_of_all_jobs(slurm)
    assert re.findall(r"cluster of (\d) nodes? for this Slurm step", out) == \
        ["3", "2", "1"], out
    for nodes in 3, 2, 1:
        assert clusters(out, f"alone{nodes}") == [1], out
        for rank in range(nodes):
            assert stored(bucket, f"data/shard{nodes}-{rank}") == b"%d\n" % rank


@pytest.mark.parametrize("option, starts", [
    ("", 1), ("--array=0-1", 2), ("--requeue", 2)])
@pytest.mark.timeout(400)
def test_a_job_that_a_step_has_submitted(slurm, option, starts):
    """The batch script inherits the variables of a step of the same size."""
    slurm.write("report", REPORT)
    slurm.write("batch", f"""#!/bin/sh
        ./report alone; srun ./report step
        [ "{option}$SLURM_RESTART_COUNT" != --requeue ] ||
            {{ scontrol requeue $SLURM_JOB_ID; ./await never; }}""")
    slurm.sh(f"""srun -N 2 sh -c '[ $SLURM_PROCID = 1 ] ||
        sbatch -N 2 {option} --open-mode=append -o out%a batch'""")
    out = output_of_all_jobs(slurm)
    assert len(re.findall("alone node", out)) == starts, out
    assert sum(clusters(out, "step")) == 2 * starts, out
    assert out.count("a cluster of 2 nodes for this Slurm step") == starts, out
    assert out.count("although the Slurm job has 2") == starts, out


def test_srun_inside_the_command_causes_a_warning(slurm):
    slurm.write("script", "#!/bin/sh\nsrun true\n")
    assert "Put srun first" in slurm.sh(
        f"sbatch --wait -N 2 -o out --wrap '{RUN} ./script'; cat out")


def test_a_task_that_cannot_start_tells_the_others(slurm):
    out = slurm.sh(f"""srun -N 2 -n 3 sh -c 'exec {RUN} \
        $([ $SLURM_PROCID = 2 ] && echo pyhton || echo true)'""", status=127)
    assert re.search(r"node 1 \(node.\): pyhton: command not found", out), out


def test_the_examples_of_the_manual(slurm, bucket):
    text = ""
    for page in ("run.md", "slurm.md", "leftover-writes.md"):
        with open(os.path.join(acached.TOP, "doc", "guides", page)) as f:
            text += f.read().replace("BUCKET", bucket.name)
    slurm.write("python", "#!/bin/sh\n./digest >>trained\n")
    for example in re.findall(r"^```sh\n(.*?)^```$", text, re.M | re.S):
        slurm.write("example", re.sub(r"\b16\b", "2", example))
        slurm.sh("PATH=~:$PATH; mkdir -p dataset; %s example" %
                 ("sbatch --wait" if "#SBATCH" in example else "bash -e"))
    assert slurm.sh("cat trained").count(digest()) == 1 + 2 + 4 + 1 + 2
