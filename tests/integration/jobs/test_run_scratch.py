"""--scratch: a job's own files beside those of a read-only storage."""

import errno
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time

import pytest

import acached
import clients
import released
import s3_job
import scratch_model
import test_run
import test_run_mount
import test_run_nodes
from test_run import NOBODY
from test_run_nodes import AWAIT_NODES, PAUSE
from user_hosts import UserHosts

full = pytest.mark.full
job, desk, site = test_run.job, test_run_mount.desk, test_run_nodes.site
MB = 1 << 20

# Prints the changes to stored entries that do not fail with EROFS.
CHANGES = """
import errno, os
os.chdir("data")
open("own", "w").close()
os.mkdir("own-dir")
for change in '''
open("d/f", "w")
open("d/f", "a")
open("d/f", "r+")
os.open("d/f", os.O_RDONLY | os.O_TRUNC)
os.truncate("d/f", 0)
os.chmod("d/f", 0o600)
os.chmod("d/f", os.stat("d/f").st_mode)
os.chmod("d", 0o700)
os.chmod(".", 0o700)
os.chown("d/f", os.getuid(), os.getgid())
os.utime("d/f")
os.utime("d", (1, 1))
os.rename("d/f", "g")
os.rename("d", "own-dir/d")
os.rename("own", "d/f")
os.rename("own-dir", "empty")
os.unlink("d/f")
os.unlink("link")
os.rmdir("empty")
os.setxattr("d/f", "user.k", b"v")
os.setxattr("d", "user.k", b"v")
os.removexattr("d/f", "user.k")
os.link("d/f", "g")
'''.strip().splitlines():
    try:
        eval(change)
        print(change, "succeeds")
    except OSError as e:
        if e.errno != errno.EROFS:
            print(change, e)
"""


def fill(top):
    (top / "d").mkdir()
    (top / "empty").mkdir()
    (top / "d/f").write_text("stored\n")
    (top / "link").symlink_to("d/f")


def state(top):
    return {str(p): (p.lstat().st_mode, p.lstat().st_ctime_ns)
            for p in (top, *top.rglob("*"))}


def draft_bytes(top):
    return sum(p.stat().st_size for p in top.rglob("drafts-*/*"))


def pause(job, script, *options):
    task = job.start(script + "; " + PAUSE, *options)
    assert "paused\n" in task.stdout, task.stderr.read()
    return task


def kill(job, task):
    job.cluster.kill_tree()
    job.cluster.destroy()
    task.communicate()


def methods(proxy):
    return set(proxy.counts()["requests"])


def test_own_files_come_and_go_and_stored_ones_stay(job):
    fill(job.source)
    before = state(job.source)
    assert job.run([sys.executable, "-c", CHANGES], "--scratch") == ""
    assert "discarded 1 scratch file (0B)" in job.errors
    assert job.run("""cd data; ls; mkdir empty/x; echo 1 >empty/x/a
        mv empty/x d; rmdir d/x 2>/dev/null || cat d/x/a d/f
        head -c 3000 /dev/zero >d/index; ln d/index second; flock d/lock true
        $0 fs persist / 2>&1 | grep -q 'cannot be persisted.*--scratch'
        $0 fs persist /d/index 2>&1 | grep -q scratch
        ! $0 fs updateMount / --writable 2>/dev/null""",
                   "--scratch", "-o", "write_type=cache_through").startswith(
        "d\nempty\nlink\n1\nstored\n")
    assert "discarded 4 scratch files" in job.errors
    assert "warning" not in job.errors
    assert not draft_bytes(job.dir)
    assert job.run("ls data/d") == "f\n"
    assert state(job.source) == before


def test_the_next_run_frees_them_after_a_kill(job):
    fill(job.source)
    before = state(job.source)
    kill(job, pause(job, f"head -c {MB} /dev/urandom >data/d/x", "--scratch"))
    assert draft_bytes(job.dir) >= MB
    assert job.run("ls data/d") == "f\n"
    assert "warning" not in job.errors
    assert not draft_bytes(job.dir)
    assert state(job.source) == before


@pytest.mark.parametrize("options", [
    ("--read-only",), ("-o", "ro"), ("-o", "dataset")])
def test_the_mountpoint_must_be_writable(job, options):
    job.run("true", "--scratch", *options, status=2)
    assert "omit --read-only" in job.errors


@full
@pytest.mark.parametrize("next_run", ["other storage", "last release",
                                      "scratch"])
def test_no_later_run_takes_them_for_leftovers(job, next_run):
    fill(job.source)
    before = state(job.source)
    kill(job, pause(job, f"mkdir data/n; head -c {MB} /dev/urandom >data/n/x",
                    "--scratch"))
    program, options = job.program, ["--scratch"] * (next_run == "scratch")
    if next_run == "other storage":
        (job.dir / "other").mkdir()
        job.storage = ["--ufs", "other"]
    elif next_run == "last release":
        job.program, reason = released.program(released.PREVIOUS)
        if not job.program:
            pytest.skip(reason)
    out = job.run("test ! -e data/n; $0 cache --cache-dir cache", *options)
    assert not re.search("warning|unpersisted", out + job.errors)
    job.program = program
    if next_run == "last release":
        job.run("true")
    assert not draft_bytes(job.dir)
    assert state(job.source) == before


@full
@pytest.mark.parametrize("is_killed", [False, True])
def test_beside_a_writable_storage(job, is_killed):
    fill(job.source)
    before = state(job.source)
    (job.dir / "results").mkdir()
    job.storage = ["--ufs", "results", "out", "-o", "write_type=must_cache",
                   *job.storage]
    task = pause(job, f"""head -c {MB} /dev/urandom >data/x; echo 1 >data/moved
        mv data/moved out; echo 2 >out/saved; ! ln data/x out/x 2>/dev/null
        ! $0 fs persist /data 2>/dev/null; $0 fs stat --json / >stat
        (exec >data/open 2>&1 </dev/null; sleep 20 &)""", "--scratch")
    assert json.loads((job.dir / "stat").read_text())["unpersisted_bytes"] == 4
    if is_killed:
        kill(job, task)
        assert job.run("ls data", "--scratch") == "d\nempty\nlink\n"
        assert not re.search("scratch.*persist|data/", job.errors)
    else:
        job.finish(task, text="\n", last=False)
        assert "discarded 2 scratch files" in job.errors
    assert sorted(os.listdir(job.dir / "results")) == ["moved", "saved"]
    assert not draft_bytes(job.dir)
    assert state(job.source) == before


@full
def test_a_signal_and_the_gateway_upload_nothing(job, rgw, bucket):
    job.env.update(s3_job.environment(job.dir, bucket.proxy.endpoint))
    job.storage = ["--s3", "--ufs", bucket.uri]
    bucket.put("d/f", b"stored")
    bucket.proxy.reset()
    task = job.start([sys.executable, "-c", f"""if True:
        import boto3, os, signal
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL_S3"])
        os.mkdir("data/n")
        for key in "d/x", "n/x":
            with open("data/" + key, "w") as f:
                f.write("scratch")
        print(flush=True)
        signal.sigwait([signal.SIGTERM])
        with open("data/late", "w") as f:
            os.fsync(f.fileno())
        for key in "d/f", "d/x", "n/x", "late":
            try:
                print(s3.get_object(Bucket="{bucket.name}", Key=key)
                      ["Body"].read().decode())
            except s3.exceptions.NoSuchKey:
                print("missing")
        """], "--scratch")
    assert task.stdout.readline(), task.stderr.read()
    bucket.put("d/x", b"object")
    task.send_signal(signal.SIGTERM)
    assert job.finish(task).split() == [
        "stored", "object", "missing", "missing"]
    assert methods(bucket.proxy) <= {"get", "head", "list"}


@full
@pytest.mark.parametrize("storage", ["file", "s3"])
def test_they_survive_refreshes_and_hide_new_objects(job, bucket, storage):
    def put(name, text):
        if storage == "s3":
            bucket.put(name, text.encode())
        else:
            (job.source / name).parent.mkdir(exist_ok=True)
            (job.source / name).write_text(text)

    def await_names(name, names):
        acached.wait_for(name, lambda: sorted(os.listdir(data / name)) == names)

    if storage == "s3":
        job.use(bucket)
    put("gone/f", "stored")
    task = pause(job, """cd data; mkdir dir was-dir
        for f in file was-file dir/own gone/own; do printf own >$f; done
        cd ..""", "--scratch", "--refresh", "1s")
    data = job.dir / "data"
    for name in "file", "was-file/f", "dir/f", "was-dir", "z":
        put(name, "stored")
    if storage == "s3":
        bucket.s3.delete_object(Bucket=bucket.name, Key="gone/f")
    else:
        shutil.rmtree(job.source / "gone")
    await_names(".", ["dir", "file", "gone", "was-dir", "was-file", "z"])
    await_names("gone", ["own"])
    for name in "file", "was-file", "dir/own", "gone/own":
        assert (data / name).read_text() == "own"
    assert os.listdir(data / "dir") == ["own"]
    assert os.listdir(data / "was-dir") == []
    (data / "file").unlink()
    (data / "dir").rename(data / "moved")
    (data / "gone/own").unlink()
    await_names(".", ["dir", "file", "moved", "was-dir", "was-file", "z"])
    assert (data / "file").read_text() == (data / "dir/f").read_text()
    job.finish(task, text="\n")
    assert job.run("cat data/was-dir data/was-file/f", "--scratch") == \
        "storedstored"


@full
def test_a_name_that_was_never_looked_up_is_not_hidden(job):
    fill(job.source)
    job.run("""echo 1 >data/own; ! $0 fs mv /own /d/f; ! $0 fs mkdir /link
        ! $0 fs rm /d/f; $0 fs cp /d/f /d/copy; $0 fs mv /own /empty
        cmp data/d/copy source/d/f; test -f data/empty/own
        $0 admin fsck""", "--scratch")
    assert "discarded 2 scratch files" in job.errors


@full
@pytest.mark.parametrize("beside", [False, True])
def test_a_full_cache_gives_enospc_at_once_and_evicts_none(job, beside):
    for i in range(12):
        (job.source / f"s{i}").write_bytes(bytes([i]) * 8 * MB)
    if beside:
        (job.dir / "results").mkdir()
        job.storage = ["--ufs", "results", "out", *job.storage]
    task = pause(job, "cat data/s* >/dev/null", "--scratch",
                 "--cache-size", "64M")
    data, content = job.dir / "data", os.urandom(4 * MB)
    with pytest.raises(OSError) as failure:
        for n in range(20):
            start = time.monotonic()
            (data / f"own{n}").write_bytes(content)
    assert failure.value.errno == errno.ENOSPC
    assert time.monotonic() - start < 10  # Other writers wait for 20 s.
    assert n >= 8
    if beside:
        (job.dir / "out/saved").write_bytes(content)
    for i in range(12):
        assert (data / f"s{i}").read_bytes() == bytes([i]) * 8 * MB
    for i in range(n):
        assert (data / f"own{i}").read_bytes() == content
    for i in 0, 1, n:
        (data / f"own{i}").unlink()
    (data / "again").write_bytes(content)
    job.finish(task, text="\n")


@full
def test_reads_cost_the_same_requests(job, bucket):
    job.use(bucket)
    for i in range(12):
        bucket.put(f"d{i % 3}/f{i}", b"x")
    costs = []
    for option in "--read-only", "--scratch":
        shutil.rmtree(job.dir / "cache", ignore_errors=True)
        for _ in "cold", "warm":
            bucket.proxy.reset()
            job.run("cat data/d0/f0; ! cat data/d0/no; ls -lR data; "
                    "cat data/*/*", option, "--option=acached.preload=false")
            costs.append(bucket.proxy.counts()["requests"])
    assert costs[:2] == costs[2:]


@full
@pytest.mark.root
@pytest.mark.parametrize("has_fusermount", [True, False])
def test_an_account_needs_only_the_right_to_read(cluster, has_fusermount):
    hosts = UserHosts(cluster)
    source = hosts.top / "source"
    source.mkdir()
    fill(source)
    (source / "d/f").chmod(0o444)
    (source / "d").chmod(0o555)
    (source / "secret").touch(0o600)
    os.chown(source / "d", NOBODY, NOBODY)
    (hosts.home / "changes.py").write_text(CHANGES)
    if not has_fusermount:
        hosts.sh("mount --bind /dev/null /usr/bin/fusermount3", root=True)
    out = hosts.sh(f"""acached run -q --cache-dir cache --ufs {source} data \
        --scratch -- sh -ec 'python3 changes.py; echo own >data/d/x
            cat data/d/x data/d/f; test ! -r data/secret'""")
    assert out == "own\nstored\n"


@full
def test_commands_do_not_take_them_for_pending_writes(desk):
    def ask(*words):
        return test_run_mount.finish(desk.start("acached", *words))

    def is_pending():
        row, = json.loads(ask("cache", "--json", "--cache-dir=cache"))["mounts"]
        return row["pending"]

    desk.mount("--scratch")
    assert "nothing to persist" in ask("fs", "persist", "data")
    (desk.data / "dir").mkdir()
    (desk.data / "dir/own").write_text("own")
    with open(desk.data / "open", "w"):
        assert is_pending() is False
    assert "with --scratch" in ask("fs", "cp", "data/in", "data/copy")
    assert "a scratch file" in ask("fs", "explain", "data/dir/own")
    assert "cannot be persisted" in test_run_mount.finish(
        desk.start("acached", "fs", "persist", "data"), status=1)
    desk.unmount()
    desk.mount()
    with open(desk.data / "open", "w"):
        assert is_pending()
        assert "files that are open" in ask("cache", "--cache-dir=cache")
    desk.unmount()


@full
def test_one_file_that_exceeds_their_share(job):
    (job.dir / "results").mkdir()
    job.storage = ["--ufs", "results", "out", *job.storage]
    job.run("! head -c 60M /dev/zero >data/big", "--scratch",
            "--cache-size", "64M")
    assert "scratch files get at most three quarters" in job.errors


@full
def test_a_mount_and_its_python_call(desk):
    desk.mount("--scratch")
    (desk.data / "own").write_text("own")
    assert "other options" in desk.mount(
        "-o", "write_type=must_cache", status=125)
    desk.mount("--scratch")
    assert "discarded 1 scratch file (3B)" in desk.unmount()
    assert desk.python("""if True:
        import acached, os
        with acached.mount("source", "data", scratch=True, cache_dir="cache",
                           quiet=True) as m:
            (m / "second").write_text("own")
            print(sorted(os.listdir(m)))""") == "['in', 'second']\n"
    desk.await_end()
    assert os.listdir(desk.source) == ["in"]


@full
@pytest.mark.parametrize("site, size", [(1, 1), (4, 4)], indirect=["site"])
def test_generated_operations_end_as_on_a_local_disk(site, size):
    """With four nodes, workers serve the names of stored directories."""
    nodes = list(range(size))
    for name in site.stored():
        site.s3.delete_object(Bucket=site.bucket.name, Key=name)
    for name, data in scratch_model.STORED.items():
        site.put(name, data)
    for seed in map(int, os.environ.get("SCRATCH_SEEDS", "1").split()):
        tasks = site.pause(
            nodes, AWAIT_NODES.format(program=site.program, nodes=len(nodes)) +
            f"{PAUSE}; [ $RANK != 0 ] || {site.program} admin fsck",
            "--scratch", *["--refresh=1s"] * (len(nodes) == 1))
        files = scratch_model.compare(
            [f"/proc/{t.process.pid}/root{t.dir}/data" for t in tasks],
            str(site.dir / f"local{seed}"), seed, 600)
        for task in tasks:
            task.resume()
        out = "".join(task.finish() for task in tasks)
        assert f"discarded {files} scratch files" in out
    assert site.stored() == scratch_model.STORED
    assert methods(site.proxy) <= {"get", "head", "list"}
    assert not draft_bytes(site.dir)


@full
@pytest.mark.parametrize("site", [2], indirect=True)
@pytest.mark.parametrize("rank", [0, 1])
def test_the_nodes_must_agree_on_the_option(site, rank):
    tasks = site.start([0, None], "true", *["--scratch"] * (rank == 0)) + \
        site.start([None, 1], "true", *["--scratch"] * (rank == 1))
    for task in tasks:
        assert "all need the same --scratch" in task.finish(125)


SHUFFLE = """
import datasets, glob, os, time
rank = int(os.environ["RANK"])
while rank and not os.path.exists("data/set/shuffled"):
    time.sleep(.1)
rows = datasets.load_from_disk("data/set")
indexes = {p: os.stat(p).st_mtime_ns for p in glob.glob("data/set/cache-*")}
assert len(indexes) >= rank
order = list(rows.shuffle(seed=1)["n"])
assert sorted(order) == list(range(5000)) != order
assert all(os.stat(p).st_mtime_ns == t for p, t in indexes.items())
print("first rows", order[:5])
open("data/set/shuffled", "a").close()
doubled = rows.shuffle(seed=2).map(lambda row: {"n": 2 * row["n"]})
assert sum(doubled["n"]) == 2 * sum(order)
"""


@full
@pytest.mark.parametrize("site", [2], indirect=True)
def test_hugging_face_datasets_shuffles_on_two_nodes(site):
    """The second node uses the index of the first.  Then both write the same
    files side by side."""
    clients.skip_without("datasets")
    python = (f"PYTHONPATH={clients.home('datasets')}/site-packages "
              f"HF_HUB_OFFLINE=1 HF_HOME={site.dir}/hf {sys.executable}")
    subprocess.run(python, shell=True, check=True, cwd=site.dir, input=b"""
import datasets
datasets.Dataset.from_dict({"n": range(5000)}).save_to_disk("set", num_shards=3)
""")
    for path in (site.dir / "set").iterdir():
        site.put("set/" + path.name, path.read_bytes())
    before = site.stored()
    (site.dir / "shuffle.py").write_text(SHUFFLE)
    script = python + " ../shuffle.py"
    assert "Read-only file system" in site.run(
        [0], script, "--read-only", status=1)[0]
    out = "".join(site.run([0, 1], script, "--scratch"))
    first, second = re.findall("first rows.*", out)
    assert first == second
    assert "discarded 4 scratch files" in out
    assert site.stored() == before
    assert methods(site.proxy) <= {"get", "head", "list"}
