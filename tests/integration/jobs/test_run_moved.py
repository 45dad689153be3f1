"""A job is killed on one node, goes on at another, and comes back
(doc/guides/leftover-writes.md).  A node is a cache directory."""

import re
import signal
import subprocess
import threading

import pytest

import acached
import clients
from amazon_s3 import AmazonS3
from test_run import Job
from test_run_killed import kill_marked

full = pytest.mark.full
WARNING = "another writer has added, changed or removed"
SAVE = "mkdir 3; echo 3 >3/model; "


class StuckS3(AmazonS3):
    """Holds the changes of the keys that match `stuck`, until the kill."""

    def __init__(self):
        super().__init__()
        self.stuck = "3/model"
        self.holds, self.killed = threading.Event(), threading.Event()

    def answer(self, q):
        if (self.killed.is_set() or q.method in ("GET", "HEAD") or
                not re.search(self.stuck, q.key)):
            return super().answer(q)
        self.holds.set()
        self.killed.wait()
        raise ConnectionError

    def files(self):
        return {re.sub(r"recovered-[0-9a-f]+", "ID", key): self.get(key)
                for key in self.keys() if not key.endswith("/")}


@pytest.fixture
def s3():
    with StuckS3() as server:
        yield server
        server.killed.set()


@pytest.fixture
def job(cluster, s3):
    made = Job(cluster)
    made.env.update(s3.environment())
    made.storage = ["--ufs", "s3://bucket"]
    return made


def kill(job, task, s3):
    kill_marked(job.cluster.mark)
    task.communicate()
    s3.killed.set()


def interrupt(job, s3, script, is_ready=lambda: True):
    for key in "1/model", "2/model", "best":
        s3.put(key, b"old\n")
    task = job.start("cd data; %s; echo saved; read line" % script)
    assert task.stdout.readline() == "saved\n", task.stderr.read()
    acached.wait_for("the moment to kill", is_ready)
    kill(job, task, s3)


def change(s3, changes):
    for word in changes.split():
        s3.change(word[1:], None if word[0] == "-" else
                  s3.new_object(b"" if word[-1] == "/" else b"other\n"))
    return s3.files()


def cases(first, *others):
    return [first, *(pytest.param(*case, marks=full) for case in others)]


@pytest.mark.parametrize("script, changes", cases(
    ("ls >&2; rm -r 2", "+4/rank/model"),
    ("ls >&2; rm -r 2", "+4.pt"),
    ("ls >&2; rm -r 2", "-1/model"),
    ("ls >&2; rm -r 2", "-best"),
    ("ls >&2; rm -r 2", "+best"),
    ("ls >&2; mv 2 old", "+4/model"),
    ("ls >&2; rm 2/model; ls 2", "+2/done"),
    ("rm -r 2", "-2/model"),
    ("ls 2 >&2; $0 fs rm -R ./2 >&2", "-2/model"),
    ("rm -r 1 2 best", "-1/model -2/model -best"),
    ("rm -r 2 3; " + SAVE + "true", "-2/model")))
def test_stale_leftovers_change_nothing(job, s3, script, changes):
    interrupt(job, s3, SAVE + script)
    before = change(s3, changes)
    names = job.run("ls -A data").split()
    assert s3.files() == before | {".ID/3.kept/model": b"3\n"}
    kept, = s3.keys(".recovered-")
    assert WARNING in job.errors and kept + "; to restore one" in job.errors
    assert kept.split("/")[0] in names


@pytest.mark.parametrize("script, changes, removed", cases(
    ("rm -r 2", "+.recovered-1/a.kept +.a.recovered-1 +.a.incomplete-1 "
     "+a.conflict-1 +.acached-1.spill +empty/ +1/ +1/score "
     "+4/.recovered-2/a.kept", "2/model"),
    ("true", "+4/model +best -1/model", None)))
def test_other_writers_that_do_not_disturb(job, s3, script, changes, removed):
    interrupt(job, s3, "ls >&2; " + SAVE + script)
    before = change(s3, changes)
    before.pop(removed, None)
    job.run("true")
    assert s3.files() == before | {"3/model": b"3\n"}
    assert "warning" not in job.errors


HALF = "mkdir 3; echo 3 >3/weights; $0 fs persist . >&2; "


def put_dated(s3, key, date):
    s3.change(key, s3.new_object(b"other\n")._replace(modified=date))


def partial_dirs(job):
    return re.findall(r"s3://bucket/(\S*) may stay partial", job.errors)


@pytest.mark.parametrize("script, key, age, is_applied", [
    (HALF, "notes", 1, True), *cases(
        (HALF, "notes", 0, False),
        (HALF, "best", 1, True),
        (HALF, "4/model", 1000, False),
        (HALF, "2/model", 1000, False),
        (HALF, "link.rclonelink", 1000, False),
        (HALF.replace("3", "t") + "mv t 3; $0 fs persist . >&2; ", "notes", 1,
         True),
        (HALF.replace("weights", "t") +
         "mv 3/t 3/weights; $0 fs persist . >&2; ", "notes", 1, True))])
def test_a_file_from_before_the_last_upload_is_ignored(job, s3, script, key,
                                                       age, is_applied):
    """The nodes' clocks would give the opposite result."""
    s3.clock_error = 5000 if is_applied else -5000
    interrupt(job, s3, "ls >&2; " + script + "echo 3 >3/model; rm -r 2")
    put_dated(s3, key, s3.objects["3/weights"].modified - age)
    job.run("true")
    assert ("3/model" in s3.objects) == is_applied
    assert ("2/model" in s3.objects) != is_applied
    assert partial_dirs(job) == ([] if is_applied else ["3"])


def test_an_upload_of_the_same_bytes_dates_nothing(job, s3):
    interrupt(job, s3, "ls >&2; " + HALF + "echo 3 >3/model; rm -r 2")
    ours = s3.objects["3/weights"]
    put_dated(s3, "4.pt", ours.modified + 100)
    s3.change("3/weights",
              ours._replace(modified=ours.modified + 200, headers={}))
    job.run("true")
    assert WARNING in job.errors and "2/model" in s3.objects


@full
def test_a_time_from_metadata_dates_nothing(job, s3):
    job.storage += ["--option=s3.metadata=rclone"]
    interrupt(job, s3, "ls >&2; " + HALF + "echo 3 >3/model; rm -r 2")
    s3.put("4.pt", b"other\n", {"x-amz-meta-mtime": "1000"})
    job.run("true")
    assert WARNING in job.errors and "2/model" in s3.objects


@full
def test_an_upload_after_the_command_dates_nothing(job, s3):
    """acached outlives its task, and another job continues meanwhile."""
    change(s3, "+2/model")
    s3.before = lambda q: q.operation == "put" and task.wait()
    task = job.start("cd data; ls >&2; mkdir 3; echo 3 >3/weights; "
                     "echo 3 >3/model; rm -r 2; echo saved; read line")
    assert task.stdout.readline() == "saved\n"
    task.kill()
    versions, = job.dir.glob("cache/*/*/versions")
    acached.wait_for("the upload",
                     lambda: b"3/weights" in versions.read_bytes())
    kill(job, task, s3)
    put_dated(s3, "4.pt", s3.objects["3/weights"].modified - 1)
    job.run("true")
    assert WARNING in job.errors and "2/model" in s3.objects


@pytest.mark.parametrize("script, partial", cases(
    ("mkdir -p a/b c; $0 fs persist . >&2; echo >a/b/model; echo >c/model; " +
     SAVE + "rm -r 2", ["a/b", "c"]),
    ("echo >model; rm -r 2", [""]),
    (SAVE + "mv 2 old", []),
    ("echo >2/a; $0 fs persist . >&2; rm 2/a; $0 fs persist . >&2; " + SAVE +
     "rm -r 2", ["2"])))
def test_the_warning_names_the_partial_directories(job, s3, script, partial):
    s3.stuck = "model"
    interrupt(job, s3, "ls >&2; " + script)
    change(s3, "+4/model")
    job.run("true")
    assert WARNING in job.errors and partial_dirs(job) == partial


@full
def test_a_result_that_is_renamed_only_adds(job, s3):
    s3.stuck = "tmp|result"
    task = job.start("cd data; ls; echo 3 >tmp; read line; mv tmp result; "
                     "echo saved; read line")
    acached.wait_for("the upload", s3.holds.is_set)
    print(file=task.stdin, flush=True)
    assert task.stdout.readline() == "saved\n"
    kill(job, task, s3)
    before = change(s3, "+another")
    job.run("true")
    assert s3.files() == before | {"result": b"3\n"}


def test_the_advice_for_leftovers_that_stay(job, s3):
    interrupt(job, s3, SAVE + "true")
    job.run("true", "--read-only")
    assert "without --read-only" in job.errors and "replica" not in job.errors
    flag = re.search(r"--discard-writes=\w+", job.errors)[0]
    said = subprocess.check_output(
        [job.program, "run", flag, "--cache-dir", job.dir / "typo"],
        env=job.env, stderr=subprocess.STDOUT, text=True)
    assert re.search(r"0 runs .*/typo/.* the same --cache-dir", said)


def test_an_unrecorded_removal_is_not_another_writers(job, s3):
    s3.stuck = ""
    task = job.start("cd data; read line; rm best; read line; %s"
                     "echo saved; read line" % SAVE)
    s3.put("best", b"old\n")
    print(file=task.stdin, flush=True)
    acached.wait_for("the removal", s3.holds.is_set)
    s3.delete("best")
    print(file=task.stdin, flush=True)
    assert task.stdout.readline() == "saved\n"
    kill(job, task, s3)
    job.run("true")
    assert s3.files() == {"3/model": b"3\n"}


@full
def test_the_jobs_own_changes_do_not_count(job, s3):
    interrupt(job, s3, """ls >&2; mkdir -p empty/below; ln -s 1 link
        head -c 20M /dev/zero >a; ln a b; mkfifo pipe; $0 fs persist . >&2 || :
        mv a c; chmod 700 b; rm 1/model; $0 fs persist . >&2 || :
        %s echo 3 >best; rm -r 2""" % SAVE)
    assert job.run("cat data/best; echo data/*/model") == "3\ndata/3/model\n"
    assert WARNING not in job.errors


@full
@pytest.mark.parametrize("is_changed", [False, True])
def test_the_names_in_a_local_directory(job, s3, is_changed):
    job.storage = ["--ufs", "source"]
    (job.source / "input").write_text("1\n")
    interrupt(job, s3, """ls >&2; mkdir empty; ln -s a link; echo 1 >a
        echo 1 >last; $0 fs persist . >&2; ln a b; mv a c; chmod 700 input
        touch b; $0 fs persist . >&2; $0 fs setWriteType . must_cache >&2
        echo 2 >last""")
    if is_changed:
        (job.source / "newer").touch()
    assert job.run("cat data/last") == ("1\n" if is_changed else "2\n")
    kept = [p.read_text() for p in job.source.glob(".recovered-*/last.kept")]
    assert kept == ["2\n"] * is_changed


@full
def test_a_sync_does_not_replace_the_jobs_listing(job, s3):
    job.storage += ["--option", "acached.sync.interval=5m"]
    interrupt(job, s3, SAVE + "ls >&2; rm -r 2")
    before = change(s3, "+4/model")
    job.run("true")
    assert s3.files() == before | {".ID/3.kept/model": b"3\n"}


def test_a_pointer_counts_without_a_listing(job, s3):
    s3.stuck = ""
    job.run("true")
    interrupt(job, s3, "cat best >&2; rm -r 2")
    before = change(s3, "+best")
    job.run("true")
    assert s3.files() == before


def test_interrupted_jobs_do_not_replace_the_listing(job, s3):
    def hold_listings(q):
        if (q.operation == "list" and q.query["max-keys"] != "1" and
                s3.get("hold") is not None):
            is_held.set()
            s3.killed.wait()

    def all_jobs_run():
        log, = job.dir.glob("cache/*/*/log/master.log")
        return is_held.is_set() and log.read_text().count("job started") >= 20

    is_held = threading.Event()
    s3.stuck, s3.before = "model", hold_listings
    interrupt(job, s3, "ls -R >&2; touch hold; $0 fs persist hold >&2; "
              "rm -r 2; for i in $(seq 20); do $0 fs loadMetadata . >&2 & "
              "done", all_jobs_run)
    before = change(s3, "+best")
    job.run("true")
    assert s3.files() == before


@pytest.mark.parametrize("changes, kept", cases(
    ("-2/model", ".ID/2.kept/state"), ("+2/model", "2/.ID/state.kept")))
def test_a_kept_file_does_not_bring_its_directory_back(job, s3, changes, kept):
    s3.stuck = "state"
    interrupt(job, s3, "echo 2 >2/model; $0 fs persist . >&2; echo 2 >2/state")
    before = change(s3, changes)
    job.run("true")
    assert s3.files() == before | {kept: b"2\n"}


# The arguments are the last step, the best one, and one after which to hang.
TRAINER = """
import subprocess, sys, transformers
from transformers.trainer_utils import get_last_checkpoint
last, best, hang = map(int, sys.argv[2:])

class Hang(transformers.TrainerCallback):
    def on_save(self, args, state, *_, **more):
        if state.global_step == hang - 1:
            subprocess.run([sys.argv[1], "fs", "persist", "./data"], check=True)
        if state.global_step == hang:
            print("saved", flush=True)
            input()

def score(_):
    return {"score": {1: 1, best: 2}.get(trainer.state.global_step, 0)}

rows = [{"input_ids": [3, 4], "labels": 1}] * 80
model = transformers.BertForSequenceClassification(transformers.BertConfig(
    vocab_size=8, hidden_size=8, num_hidden_layers=1, num_attention_heads=1,
    intermediate_size=8, max_position_embeddings=4))
trainer = transformers.Trainer(model, transformers.TrainingArguments(
    "data", max_steps=last, save_steps=1, eval_steps=1, eval_strategy="steps",
    save_total_limit=2, load_best_model_at_end=True, learning_rate=0.1,
    metric_for_best_model="score", use_cpu=True, report_to=[],
    disable_tqdm=True, dataloader_pin_memory=False), train_dataset=rows,
    eval_dataset=rows[:1], compute_metrics=score, callbacks=[Hang()])
found = get_last_checkpoint("data")
trainer.train(found)
print(found, trainer.state.best_model_checkpoint,
      model.classifier.weight.tolist())
"""

# Lightning saves on the warning, calls scontrol, and finds the save by itself.
LIGHTNING = """
import os, sys, time, torch
import pytorch_lightning as L

class Model(L.LightningModule):
    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(1))

    def on_train_start(self):
        print("from", self.global_step, flush=True)

    def training_step(self, batch, _):
        if self.global_step == int(sys.argv[1]):
            print("ready", flush=True)
            while not os.path.exists("requeued"):
                time.sleep(0.05)
            sys.exit()
        return ((self.weight - batch) ** 2).sum()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1)

L.Trainer(
    default_root_dir="data", max_steps=8, accelerator="cpu", logger=False,
    enable_checkpointing=False, enable_progress_bar=False,
    enable_model_summary=False,
).fit(Model(), torch.utils.data.DataLoader(torch.ones(100)))
"""


def python(script, *arguments):
    return [clients.home("frameworks/env/bin/python"), "-c", script,
            *map(str, arguments)]


@full
@pytest.mark.timeout(600)
def test_the_trainer_keeps_its_best_checkpoint(job, s3):
    def train(last, *options):
        out = job.run(python(TRAINER, job.program, last, 0, 0), *options)
        return out.splitlines()[-1].split(maxsplit=2)

    clients.skip_without("frameworks")
    job.env.update(HF_HUB_OFFLINE="1", OMP_NUM_THREADS="1")
    s3.stuck = "checkpoint-3"
    task = job.start(python(TRAINER, job.program, 7, 3, 3))
    assert "saved\n" in task.stdout, task.stderr.read()
    kill(job, task, s3)
    found, best, weights = train(6, "--cache-dir", "B")
    assert (found, best) == ("data/checkpoint-2", "data/checkpoint-1")
    assert train(7) == ["data/checkpoint-6", best, weights]
    assert WARNING in job.errors
    assert {key.split("/")[0] for key in s3.files()} == {
        ".ID", "checkpoint-1", "checkpoint-7"}


@full
@pytest.mark.timeout(600)
def test_lightning_is_requeued(job, s3):
    def warn_at(step, *options):
        task = job.start(slurm + python(LIGHTNING, step), *options)
        assert "ready\n" in task.stdout, task.stderr.read()
        task.send_signal(signal.SIGUSR1)
        return task

    clients.skip_without("frameworks")
    (job.dir / "scontrol").write_text('#!/bin/sh\necho "$@" >requeued\n')
    (job.dir / "scontrol").chmod(0o755)
    slurm = ["env", "PATH=%s:%s" % (job.dir, job.env["PATH"]), *(
        "SLURM_" + word for word in
        "JOB_ID=7 NTASKS=1 PROCID=0 LOCALID=0 NODEID=0".split())]
    s3.stuck = "hpc_ckpt"
    task = warn_at(2)
    acached.wait_for("the upload", s3.holds.is_set)
    kill(job, task, s3)
    job.finish(warn_at(5, "--cache-dir", "B"))
    assert (job.dir / "requeued").read_text() == "requeue 7\n"
    assert job.run(slurm + python(LIGHTNING, -1)) == "from 5\n"
    assert WARNING in job.errors
    assert set(s3.files()) == {"hpc_ckpt_1.ckpt", ".ID/hpc_ckpt_1.ckpt.kept"}
