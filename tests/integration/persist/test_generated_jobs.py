"""Generated programs on a real mountpoint (even seeds) and under `acached run`
(odd seeds), over a bucket with Amazon's rules that is judged after each change.
Each seed runs alone, and beside a second writer of the bucket.

JOB_SEEDS=FIRST-LAST chooses the seeds, and JOB_LANES how many run at once.
Their servers share one process, so too many lanes make requests time out."""

import contextlib
import os
import random
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import generated_jobs
import pytest
from acached import s3_options, wait_for
from amazon_s3 import AmazonS3, S3Error
from bucket_judge import Judge, content
from generated_jobs import STUCK, Program
from second_writer import SecondWriter, conflict_names

BOUNDS = os.environ.get("JOB_SEEDS", "1-4").split("-")
SEEDS = range(int(BOUNDS[0]), int(BOUNDS[-1]) + 1)
LANES = int(os.environ.get("JOB_LANES", 4))
# Empty for a release that lacks the option.
STEP_WAIT = os.environ.get("JOB_STEP_WAIT", "5s")
PATIENCE_S = 150
# For this long after a call, acached may look for the version that the call
# replaces.  An object counts as later only if it is written after that.
CHECK_S = 2
HELD_S = 4  # No upload of a program's last seconds ends before it does.


class Trial:
    """With `drains`, everything must reach the bucket although nobody asks for
    it, a removal is denied, and a new directory is never finished."""

    def __init__(self, cluster, s3, seed):
        self.cluster, self.s3, self.seed = cluster, s3, seed
        self.random = random.Random(seed)
        self.under_run = seed % 2
        self.drains = self.denies = self.stays = seed % 4 >= 2
        self.judge = Judge(Program(seed), s3)
        self.times = []
        s3.before = self.before_request

    def before_request(self, q):
        if self.denies and q.operation.startswith("delete") and (
                q.key == STUCK or STUCK.encode() in q.body):
            raise S3Error(403, "AccessDenied")
        if q.operation in ("put", "part", "copy"):
            longest_s = 3 if len(q.body) > 1000 else 0.3
            time.sleep(longest_s * self.random.random() ** 3)

    def start(self):
        cluster = self.cluster
        options = s3_options(self.s3.endpoint)
        if STEP_WAIT:
            options += ["--option", "acached.step-wait=" + STEP_WAIT]
        argv = [sys.executable, generated_jobs.__file__, str(self.seed),
                cluster.mountpoint]
        if self.under_run:
            argv = [os.path.abspath(cluster.program), "run", "-q",
                    "--cache-dir", "cache", "--ufs", "s3://bucket", *options,
                    cluster.mountpoint, "--", *argv]
        else:
            cluster.start_writable(*options, storage="s3://bucket")
        return subprocess.Popen(
            argv, cwd=cluster.dir, env=cluster.env(HOME=cluster.dir), text=True,
            stdin=subprocess.PIPE if self.stays else subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def run(self):
        task = self.start()
        while line := task.stdout.readline().strip():
            self.times.append(float(line))
        if self.drains:
            with contextlib.suppress(AssertionError):
                wait_for("write-back", lambda: task.poll() or
                         self.judge.has_all_but_stuck(), PATIENCE_S, 0.2)
            assert task.poll() or self.judge.has_all_but_stuck(), \
                "withheld: %s" % sorted(self.judge.differences())
            self.denies = False
        _, errors = task.communicate(timeout=PATIENCE_S)
        assert not task.returncode, errors
        if not self.under_run:
            self.cluster.fs("persist", "/", seconds=PATIENCE_S)
        assert not conflict_names(self.s3)
        assert not self.judge.differences(), \
            "wrong at the end: %s" % sorted(self.judge.differences())
        wait_for("no multipart upload is left", lambda: not self.s3.uploads)


class SecondWriterTrial(Trial):
    """The second writer acts after the program's last call, before it exits."""

    def __init__(self, cluster, s3, seed):
        super().__init__(cluster, s3, seed)
        self.denies, self.stays = False, True
        self.other = SecondWriter(self.judge, seed)

    def before_request(self, q):
        super().before_request(q)
        self.other.before_request(q)

    def interfere(self, task):
        calls = self.judge.program.calls
        while line := task.stdout.readline().strip():
            if calls[len(self.times)].due_s > calls[-1].due_s - HELD_S:
                self.other.may_upload.clear()
            self.times.append(float(line))
        time.sleep(CHECK_S)
        self.other.write()
        print("seed %d: the second writer stores" % self.seed,
              *self.other.objects)

    def run(self):
        task = self.start()
        try:
            self.interfere(task)
        finally:
            self.other.may_upload.set()
        _, errors = task.communicate(timeout=PATIENCE_S)
        if not self.under_run:
            self.cluster.fs("persist", "/", seconds=PATIENCE_S)
        assert self.other.objects, "no change was pending"
        assert not self.other.violations(), self.s3.keys()
        assert task.returncode == (
            125 if self.under_run and conflict_names(self.s3) else 0), errors
        wait_for("no multipart upload is left", lambda: not self.s3.uploads)
        # The second writer has overtaken these uploads.
        self.s3.overtaken[:] = set(self.s3.overtaken) - set(self.other.objects)


def faults_of(cluster, seed, kind):
    faults = []
    with AmazonS3(fault_rate=0 if seed % 3 else 0.04, seed=seed) as s3:
        trial = kind(cluster, s3, seed)
        try:
            trial.run()
        except (AssertionError, subprocess.TimeoutExpired) as e:
            faults.append(str(e))
        finally:
            cluster.destroy()
    s3.objects.clear()
    faults += ["overtaken: the upload of " + key for key in set(s3.overtaken)]
    faults += trial.judge.violations(trial.times)
    if faults:
        print("".join("seed %d: %s\n" % (seed, line) for line in [
            *trial.judge.trace(trial.times).splitlines(),
            *("FAULT " + fault for fault in faults)]), flush=True)
    else:
        cluster.remove()
    return faults


def run_seeds(clusters, kind):
    with ThreadPoolExecutor(LANES) as pool:
        faults = pool.map(lambda n: faults_of(clusters(str(n)), n, kind), SEEDS)
    failed = [seed for seed, found in zip(SEEDS, faults) if found]
    print("%d of %d seeds passed" % (len(SEEDS) - len(failed), len(SEEDS)))
    assert not failed


all_seeds = pytest.mark.timeout(3 * PATIENCE_S * (len(SEEDS) // LANES + 1))


@all_seeds
def test_generated_jobs_reach_the_bucket_in_order(clusters):
    run_seeds(clusters, Trial)


@all_seeds
def test_generated_jobs_spare_a_second_writer(clusters):
    run_seeds(clusters, SecondWriterTrial)


@pytest.mark.parametrize("seed, skipped, check", [
    (0, None, None), (2, None, None), (3, None, None),
    (0, "step-1/model.bin", "marker"), (1, "/model-1.bin", "destroyed"),
    (2, "/2.tar", "destroyed")])
def test_the_judge_notices_a_missing_upload(seed, skipped, check):
    program, times = Program(seed), []
    with AmazonS3() as s3:
        judge = Judge(program, s3)
        for call in program.calls:
            times.append(time.monotonic())
            for key, chunks in sorted(call.changes.items(), key=lambda c: (
                    not c[1], c[0].endswith(generated_jobs.MARKERS))):
                if not chunks:
                    s3.delete(key)
                elif not skipped or not key.endswith(skipped):
                    s3.put(key, content(chunks))
    found = judge.violations(times)
    assert ": %s: " % check in found[0] if check else not found


@pytest.mark.parametrize("sets_aside, drops_removals, checks", [
    (True, True, set()), (True, False, {"survives"}),
    (False, True, {"survives"}), (None, True, {"saved"}),
    (True, "its own", {"whole"})])
def test_the_second_writer_notices_a_loss(sets_aside, drops_removals, checks):
    """A rotation is written back in one step, after the second writer."""
    program = Program(0)
    with AmazonS3() as s3:
        other = SecondWriter(Judge(program, s3), 0)
        other.write()
        for key, (*_, last) in other.judge.versions.items():
            is_taken = key in other.objects
            if not last.chunks:
                if drops_removals is not True and not (drops_removals and
                                                       is_taken):
                    s3.delete(key)
            elif not is_taken or sets_aside is False:
                s3.put(key, content(last.chunks))
            elif sets_aside:
                s3.put(key + ".conflict-1", content(last.chunks))
        found = {text.partition(":")[0] for text in other.violations()}
    assert checks <= found if checks else not found
