"""The next `acached run` continues from the last one
(doc/guides/leftover-writes.md)."""

import os
import pathlib
import signal
import threading

import pytest

import acached
import clients
import released
from amazon_s3 import AmazonS3
from test_run import Job
from test_run_killed import kill_marked

full = pytest.mark.full
SAVE = "echo 2 >{0}/model; echo 2 >{0}/state; "
SAVES = {
    "overwritten": SAVE.format("last"),
    "renamed": "for f in model state; do mv next/$f last/$f; done; ",
    "swapped": "ls last next >&2; mv last old; mv next last; rm -r old; ",
    "rewritten": "rm -r last; mkdir last; " + SAVE.format("last"),
}


class HeldS3(AmazonS3):
    """Holds all changes, or with `lands` only the answer for that key."""

    def __init__(self):
        super().__init__()
        self.open, self.landed = threading.Event(), threading.Event()
        self.lands = None

    def answer(self, q):
        if self.open.is_set() or q.method in ("GET", "HEAD"):
            return super().answer(q)
        if self.lands:
            reply = super().answer(q)
            if q.key != self.lands or q.operation not in ("put", "copy",
                                                          "complete"):
                return reply
            self.landed.set()
        self.open.wait()
        raise ConnectionError

    def contents(self):
        return {key: self.get(key) for key in self.keys()}


@pytest.fixture
def s3():
    with HeldS3() as server:
        yield server
        server.open.set()


@pytest.fixture
def job(cluster, s3):
    made = Job(cluster)
    made.env.update(s3.environment())
    made.storage = ["--ufs", "s3://bucket"]
    return made


def fill(s3, clock_error):
    s3.clock_error = clock_error
    for name in "model", "state":
        s3.put("last/" + name, b"1\n")
        s3.put("next/" + name, b"2\n")


def start(job, script, *options):
    task = job.start("cd data; %s echo saved; read line" % script, *options)
    assert task.stdout.readline() == "saved\n", task.stderr.read()
    return task


def kill(job, task, s3):
    kill_marked(job.cluster.mark)
    task.communicate()
    s3.open.set()


@pytest.mark.parametrize("save", [
    pytest.param(s, marks=() if s == "swapped" else full) for s in SAVES])
def test_an_unrecorded_write_is_not_another_writers(job, s3, save):
    fill(s3, 60)
    s3.lands = "last/model"
    task = start(job, SAVES[save])
    acached.wait_for("the write", s3.landed.is_set)
    kill(job, task, s3)
    assert job.run("cat data/last/*") == "2\n2\n"
    assert "warning" not in job.errors


@pytest.mark.parametrize("save, key, content", [
    ("overwritten", "last/state", b"3\n"),
    *(pytest.param(*case, marks=full) for case in (
        ("overwritten", "last/state", None),
        ("overwritten", "new/file", b"3\n"),
        ("renamed", "next/state", b"3\n"),
        ("swapped", "last/extra", b"3\n"),
        ("swapped", "next/state", None),
        ("rewritten", "last/model", b"3\n")))])
def test_one_foreign_object_sets_all_leftovers_aside(job, s3, save, key,
                                                     content):
    fill(s3, -60)
    kill(job, start(job, SAVES[save] + "mkdir new; echo new >new/file; "), s3)
    s3.change(key, content and s3.new_object(content))
    before = s3.contents()
    seen = job.run("cd data; grep . */*")
    assert "another writer has added, changed or removed" in job.errors
    assert seen == "".join(k + ":" + v.decode() for k, v in before.items())
    after = s3.contents()
    kept = {k: after.pop(k) for k in s3.keys() if ".recovered-" in k}
    assert after == before
    assert [v for k, v in kept.items() if "/new.kept/" in k] == [b"new\n"]


@full
@pytest.mark.parametrize("is_changed", [False, True])
def test_leftovers_for_a_directory(job, s3, is_changed):
    job.storage = ["--ufs", "source"]
    (job.source / "old").mkdir()
    for name in "model", "state":
        (job.source / "old" / name).write_text("1\n")
        os.utime(job.source / "old" / name, (2 ** 32, 2 ** 32))
    kill(job, start(job, "mv old last; " + SAVES["overwritten"], "-o",
                    "write_type=must_cache"), s3)
    if is_changed:
        state, = job.source.glob("*/state")
        state.write_text("3\n")
        os.utime(state, (1, 1))
    assert job.run("cat data/*/*") == ("1\n3\n" if is_changed else "2\n2\n")


@pytest.mark.parametrize("is_changed", [False, True])
def test_leftovers_of_the_last_release(job, s3, is_changed):
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    fill(s3, -60)
    current, job.program = job.program, old
    kill(job, start(job, SAVES["overwritten"]), s3)
    job.program, s3.clock_error = current, 0
    if is_changed:
        s3.put("last/state", b"3\n")
    assert job.run("cat data/last/*") == ("1\n3\n" if is_changed else "2\n2\n")


@full
@pytest.mark.parametrize("is_changed", [False, True])
def test_a_leftover_that_is_larger_than_the_cache(job, s3, is_changed):
    def drop_copies(request):
        if request.operation.startswith("copy"):
            copying.set()
            raise ConnectionError

    copying = threading.Event()
    s3.before = drop_copies
    s3.open.set()
    s3.put("model", b"1")
    task = job.start("head -c 50000000 /dev/zero | tee data/model >/dev/null",
                     "--cache-size=32M", "-o", "write_type=through")
    acached.wait_for("the copy",
                     lambda: copying.is_set() or task.poll() is not None, 120)
    assert copying.is_set(), task.stderr.read()
    kill(job, task, s3)
    s3.before = lambda request: None
    if is_changed:
        s3.put("model", b"3")
    assert int(job.run("wc -c <data/model")) == (1 if is_changed else 50000000)
    assert s3.keys("model") == ["model"]
    key, = [key for key in s3.keys()
            if key.endswith("/model.kept" if is_changed else "model")]
    assert s3.get(key) == bytes(50000000)


def test_a_run_waits_for_its_predecessor(job, s3):
    first = start(job, "echo 1 >latest; ", "--persist-timeout=0")
    job.finish(job.start("true"), last=False)  # That job is still running.
    first.kill()
    first.communicate()
    job.finish(job.start("true", "--persist-timeout=1ms"), 125, last=False)
    assert "raise --persist-timeout" in job.errors
    second = job.start("cat data/latest; echo 2 >data/latest", "-q")
    assert "still persisting" in second.stderr.readline()
    s3.open.set()
    assert job.finish(second) == "1\n"
    assert s3.contents() == {"latest": b"2\n"}


@pytest.mark.parametrize("by", ["background", pytest.param("next run",
                                                           marks=full)])
def test_another_job_continues_while_leftovers_are_persisted(job, s3, by):
    def hold_the_model(request):
        if request.method == "PUT" and request.key == "model":
            uploading.set()
            continued.wait()

    uploading, continued = threading.Event(), threading.Event()
    s3.before = hold_the_model
    s3.put("latest", b"1\n")
    task = start(job, "head -c 9M /dev/zero >model; echo 2 >latest; ")
    if by == "background":
        task.kill()
        task.communicate()
        s3.open.set()
    else:
        kill(job, task, s3)
    task = job.start("cat data/latest", "--persist-timeout=0")
    acached.wait_for("the upload", uploading.is_set)
    s3.put("latest", b"3\n")
    continued.set()
    assert job.finish(task) == "3\n"
    assert [s3.get(key) for key in s3.keys(".recovered-")
            if key.endswith("/latest.kept")] == [b"2\n"]
    assert "may stay partial" in job.errors
    assert not s3.uploads


@pytest.mark.parametrize("marker, removed, left", [
    ("2/done", "2/model", "0/model 1/model"),
    ("2/done", "0/model", "1/model 2/model"),
    pytest.param("latest", "2/model", "0/model 1/model", marks=full)])
def test_leftovers_publish_no_save_that_was_removed(job, s3, marker, removed,
                                                    left):
    def drop_the_marker(request):
        if request.method == "PUT" and request.key == marker:
            attempted.set()
            raise ConnectionError

    attempted = threading.Event()
    s3.before = drop_the_marker
    s3.open.set()
    task = start(job, """mkdir 0 1; echo >0/model; echo >1/model
        $0 fs persist . >&2; mkdir 2; head -c 2M /dev/zero >2/model
        echo 2 >%s; rm -r 1; """ % marker)
    acached.wait_for("the marker", attempted.is_set)
    kill(job, task, s3)
    s3.before = lambda request: None
    s3.delete(removed)
    assert job.run("cd data; echo */*") == left + "\n"


def test_leftovers_remove_no_save_that_was_completed(job, s3):
    s3.put("2/model", b"2\n")
    kill(job, start(job, "rm -r 2; "), s3)
    s3.put("2/done", b"")
    assert job.run("ls data/2") == "done\nmodel\n"


def test_restoring_a_kept_file_spares_another_writers(job, s3):
    s3.put("latest", b"1\n")
    s3.put(".latest.recovered-1", b"2\n")
    task = start(job, "head -c 9M /dev/zero >model; "
                 "mv .latest.recovered-1 latest; ")
    task.kill()
    task.communicate()
    s3.put("latest", b"3\n")
    s3.open.set()
    assert job.run("cat data/latest data/.latest.recovered-1") == "3\n2\n"


def test_a_process_that_outlives_the_command_is_reported(job):
    task = job.start("setsid sleep 600 >&- 2>&- & echo $!", "-q")
    pid = int(job.finish(task, last=False))
    os.kill(pid, signal.SIGKILL)
    assert "process %d has outlived the command" % pid in job.errors


@pytest.mark.parametrize("status", [0, 1])
def test_a_process_that_ends_soon_has_its_writes_stored(job, s3, status):
    s3.open.set()
    task = job.start("(while kill -0 $$; do sleep 0.1; done; sleep 0.3; "
                     "echo x >data/late) >&- 2>&- & exit %d" % status, "-q")
    job.finish(task, status)
    assert "outlived" not in job.errors
    assert job.run("cat data/late") == "x\n"


def test_a_process_that_ends_with_the_mountpoint_is_reported(job, s3):
    s3.open.set()
    job.finish(job.start(
        "cd data; (while stat -f . >/dev/null; do sleep 0.1; done) >&- 2>&- &",
        "-q"))
    assert "has outlived the command" in job.errors


@pytest.mark.parametrize("storages, options, warnings", [
    ([], ["--read-only"], 0),
    (["--ufs", "source", "in", "--read-only"], [], 1),
    pytest.param([], ["-o", "dataset"], 0, marks=full),
    pytest.param(["--s3"], ["--read-only"], 0, marks=full)])
def test_only_writable_storages_are_warned_about(job, s3, storages, options,
                                                 warnings):
    s3.put("input", b"1")
    job.storage = storages + job.storage
    task = job.start("setsid sleep 600 >&- 2>&- & echo $!", "-q", *options)
    os.kill(int(job.finish(task, last=False)), signal.SIGKILL)
    lines = [line for line in job.errors.splitlines() if "writ" in line]
    assert len(lines) == warnings, lines
    assert all("data will reach the storage" in line for line in lines)


@full
def test_a_write_below_the_mountpoint_fails_the_run(job, s3):
    task = job.start("""echo >data/x
        (while grep -q " $PWD/data " /proc/mounts; do sleep 0.1; done
         echo >data/late; echo written) &""")
    assert task.stdout.readline() == "written\n"
    s3.open.set()
    job.finish(task, 125)
    assert "are not in the storage" in job.errors


@full
def test_a_file_that_is_left_open_in_a_container(job, s3):
    s3.open.set()
    task = job.start(["unshare", "--mount", "sh", "-c", """
        mount --bind data source; exec 3>source/log
        sleep 600 >&- 2>&- & echo $!"""])
    os.kill(int(job.finish(task, 125, last=False)), signal.SIGKILL)
    assert "data/log is still open for writing" in job.errors


def test_a_failed_mount_names_the_variables(job):
    job.storage = ["--ufs", "s3://missing"]
    job.run("true", status=125)
    assert "NoSuchBucket" in job.errors and "AWS_ENDPOINT_URL" in job.errors


TRAIN = """
import pathlib, torch
model = torch.nn.Linear(1, 1)
model.bias.data.zero_()

def train(model, folder):
    model.bias.data += int(pathlib.Path(folder, "step").read_text())
    print(int(model.bias), flush=True)
    input()
"""


@full
@clients.needs_debian("torch")
def test_the_job_of_the_manual_resumes(job, s3):
    page = pathlib.Path(acached.TOP, "doc/guides/run.md").read_text()
    snippet = page.split("```python\n")[1].split("```")[0]
    command = [clients.DEBIAN_PYTHON, "-c", TRAIN + snippet]
    s3.put("data/step", b"1")
    job.storage = ["--ufs", "s3://bucket/run7", "./out",
                   "--ufs", "s3://bucket/data", "--read-only"]
    task = job.start(command)
    print("\n\n", file=task.stdin, flush=True)
    for epoch in "1234":
        assert task.stdout.readline() == epoch + "\n"
    kill(job, task, s3)
    out = job.finish(job.start(command), text="\n" * 10)
    assert out.split() == [str(n) for n in range(4, 11)]
    assert sorted(s3.keys()) == ["data/step", "run7/last.pt"]
