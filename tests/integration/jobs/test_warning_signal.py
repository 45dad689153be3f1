"""After SIGUSR1 or SIGUSR2, a job's changes are stored when their calls return.

Write-back would begin two seconds later.
"""

import os
import signal
import time

import acached
import pytest
from test_run import Job

# Executes each line of its input in the mountpoint.
PROGRAM = """
import os, signal, sys
def save(name, text="new"):
    with open(name, "w") as f:
        f.write(text)
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1, signal.SIGUSR2})
os.chdir("data")
for line in sys.stdin:
    exec(line)
    print("done", flush=True)
"""
BEGUN = "the job has got a warning signal"
GAVE_UP = "the storage has not taken a change"


class Trainer:
    def __init__(self, job, *options):
        self.job = job
        self.task = job.start(["/usr/bin/python3", "-c", PROGRAM], *options)
        self.do("pass")

    def do(self, line):
        """Returns the seconds that it took."""
        began = time.monotonic()
        print(line, file=self.task.stdin, flush=True)
        assert self.task.stdout.readline() == "done\n", self.task.stderr.read()
        return time.monotonic() - began

    def warn(self, number=signal.SIGUSR1):
        self.task.send_signal(number)
        self.do(f"signal.sigwait({{{int(number)}}})")

    def finish(self):
        """Returns the standard error."""
        self.job.finish(self.task)
        return self.job.errors


@pytest.fixture
def job(cluster):
    return Job(cluster)


def objects(bucket):
    listing = bucket.s3.list_objects_v2(Bucket=bucket.name)
    return {o["Key"]: bucket.s3.get_object(Bucket=bucket.name,
                                           Key=o["Key"])["Body"].read().decode()
            for o in listing.get("Contents", []) if not o["Key"].endswith("/")}


def fuse_processes(job):
    def serves(pid):
        try:
            with open(f"/proc/{pid}/cmdline", "rb") as f:
                return b"fuse" in f.read() and any(
                    os.readlink(f"/proc/{pid}/fd/{fd}") == "/dev/fuse"
                    for fd in os.listdir(f"/proc/{pid}/fd"))
        except OSError:
            return False

    found = set(filter(serves, job.processes()))
    return {pid for pid in found if acached.parent_of(pid) in found
            and not acached.descendants(pid)}


@pytest.mark.parametrize("number, options", [
    (signal.SIGUSR1, ()), (signal.SIGUSR2, ("-o", "async_close"))],
    ids=["SIGUSR1", "SIGUSR2, async_close"])
def test_changes_are_stored_when_they_return(job, bucket, number, options):
    job.use(bucket)
    trainer = Trainer(job, *options)
    trainer.do("early = open('early', 'w'); early.write('old'); early.flush()")
    trainer.do("os.makedirs('tmp/sub'); save('tmp/sub/shard')")
    trainer.warn(number)
    trainer.do("os.rename('tmp', 'step')")
    expected = {"step/sub/shard": "new"}
    assert objects(bucket) == expected
    trainer.do("early.close()")
    expected["early"] = "old"
    assert objects(bucket) == expected
    trainer.do("save('a.tmp'); os.rename('a.tmp', 'a')")
    expected["a"] = "new"
    assert objects(bucket) == expected
    trainer.do("os.link('a', 'b')")
    expected["b"] = "new"
    assert objects(bucket) == expected
    trainer.warn(number)
    errors = trainer.finish()
    assert errors.count(BEGUN) == 1 and GAVE_UP not in errors


def test_every_mountpoint_of_a_run_waits(job, bucket):
    def s3(prefix, mountpoint):
        return ["--ufs", f"s3://{bucket.name}/{prefix}",
                *acached.s3_options(bucket.proxy.endpoint), *mountpoint]

    job.storage = ["--ufs", "source", "in", "-o", "ro", *s3("a", ["first"]),
                   *s3("b", [])]
    trainer = Trainer(job)
    trainer.warn()
    expected = {}
    for prefix, top in ("a", "../first"), ("b", "."):
        for step in "8", "9":
            trainer.do(f"save('{top}/{step}')")
            expected[f"{prefix}/{step}"] = "new"
            assert objects(bucket) == expected
        trainer.do(f"os.symlink('8', '{top}/last')")
        expected[prefix + "/last.rclonelink"] = "8"
        assert objects(bucket) == expected
        trainer.do(f"os.symlink('9', '{top}/t'); "
                   f"os.rename('{top}/t', '{top}/last')")
        expected[prefix + "/last.rclonelink"] = "9"
        assert objects(bucket) == expected
        trainer.do(f"os.unlink('{top}/last'); os.symlink('8', '{top}/last')")
        expected[prefix + "/last.rclonelink"] = "8"
        assert objects(bucket) == expected
    errors = trainer.finish()
    assert errors.count(BEGUN) == 1 and GAVE_UP not in errors


def test_open_and_unnamed_files_hold_up_no_call(job, bucket):
    job.use(bucket)
    trainer = Trainer(job)
    trainer.do("os.mkdir('tmp'); log = open('tmp/log', 'wb', buffering=0); "
               "unused = open('tmp/unused', 'w'); log.write(b'a')")
    trainer.warn()
    trainer.do("gone = open('gone', 'w'); gone.write('x'); os.unlink('gone'); "
               "gone.close()")
    trainer.do("os.mkdir('empty'); os.rename('empty', 'still-empty')")
    trainer.do("save('tmp/shard'); log.write(b'b'); os.rename('tmp', 'step')")
    assert objects(bucket)["step/shard"] == "new"
    trainer.do("log.close(); unused.close()")
    assert objects(bucket) == {"step/shard": "new", "step/log": "ab",
                               "step/unused": ""}
    assert GAVE_UP not in trainer.finish()


def test_the_wait_outlasts_a_restart_of_the_fuse_process(job):
    trainer = Trainer(job)
    trainer.warn()
    [pid] = fuse_processes(job)
    os.kill(pid, signal.SIGKILL)
    trainer.do("save('step')")
    assert (job.source / "step").read_text() == "new"
    trainer.do("os.symlink('step', 'last')")
    assert os.readlink(job.source / "last") == "step"
    trainer.finish()


def test_the_command_may_be_quicker_than_its_task(job):
    trainer = Trainer(job)
    trainer.task.send_signal(signal.SIGSTOP)
    try:
        os.waitpid(trainer.task.pid, os.WUNTRACED)
        trainer.task.send_signal(signal.SIGUSR1)
        trainer.do("save('step')")
        assert (job.source / "step").read_text() == "new"
    finally:
        trainer.task.send_signal(signal.SIGCONT)
    assert trainer.finish().count(BEGUN) == 1


def test_a_signal_concerns_no_later_job_and_no_reader(job, bucket):
    job.use(bucket)
    reader = Trainer(job, "-o", "ro")
    reader.warn()
    assert BEGUN not in reader.finish()
    first = Trainer(job)
    first.warn()
    first.finish()
    second = Trainer(job)
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    assert second.do("save('step')") < 25
    bucket.proxy.clear()
    assert BEGUN not in second.finish()


def test_an_outage_delays_a_save_of_many_files_once(job, bucket):
    job.use(bucket)
    trainer = Trainer(job)
    trainer.warn()
    bucket.proxy.inject({"fault": "status", "kind": "put"})
    assert 29 < trainer.do("save('first')") < 90
    # A shell's redirect has a close with nothing to store.
    assert trainer.do("os.system('for i in $(seq 20); do echo >$i; done')") < 29
    bucket.proxy.clear()
    acached.wait_for("the backlog", lambda: len(objects(bucket)) == 21, 120)
    bucket.proxy.inject({"fault": "latency", "kind": "put", "ms": 500})

    def waits_again():
        name = f"later-{time.monotonic_ns()}"
        trainer.do(f"save('{name}')")
        return name in objects(bucket)

    acached.wait_for("a close that waits", waits_again)
    errors = trainer.finish()
    assert errors.count(BEGUN) == errors.count(GAVE_UP) == 1
