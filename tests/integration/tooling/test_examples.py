"""The quickstart over a small data set: what it leaves, and when it fails."""

import fcntl
import os
import signal
import subprocess
import sys

import pytest

import acached
import clients
import data
import rgw as ceph

EXAMPLES = os.path.join(acached.TOP, "examples")
sys.path.insert(0, EXAMPLES)

import mainjob  # noqa: E402
from process import die_with_parent, send  # noqa: E402

RUN = """
import sys
sys.path.insert(0, %r)
import mainjob
mainjob.PICTURES = %r
mainjob.MainJob.train = lambda job, epochs: job.proxy.process.wait(300)
sys.exit(mainjob.main())
"""


@pytest.fixture
def small(workdir, program, monkeypatch):
    """A data set instead of the pictures, and a directory for the job."""
    if ceph.missing_programs():
        pytest.skip("no S3 server (contrib/install-deps --test)")
    top = os.path.join(workdir, "pictures")
    data.make_tree(top, 30)
    monkeypatch.setattr(mainjob, "PICTURES", top)
    monkeypatch.setenv("ACACHED", program)
    yield top, os.path.join(workdir, "job")
    mark = "quickstart:" + os.path.join(workdir, "job")
    acached.clear_mounts(workdir)
    send(acached.marked(mark), signal.SIGKILL)


def start(top, path, *more):
    return subprocess.Popen(
        [clients.DEBIAN_PYTHON, "-c", RUN % (EXAMPLES, top), "--dir", path] +
        list(more), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        text=True, preexec_fn=die_with_parent)


def nothing_is_left(path):
    acached.wait_for("what was killed is gone",
                     lambda: not acached.marked("quickstart:" + path))
    assert not acached.mounts_below(path)
    assert not os.path.exists(path)


def test_no_train_leaves_a_mountpoint_and_stop_ends_it(small):
    top, path = small
    p = start(top, path, "--no-train")
    out = p.communicate(timeout=120)[0]
    assert p.returncode == 0, out
    assert "--stop" in out.splitlines()[-1]
    commands = out[out.index("to try:\n"):].splitlines()[1:-1]
    assert len(commands) == 3, out
    for command in commands:
        assert subprocess.run(command, shell=True, check=True, timeout=60,
                              stdout=subprocess.PIPE).stdout, command
    acached.read_all(os.path.join(path, "mnt", "s3"), top, "--listing")
    p = start(top, path, "--no-train")  # again: the first makes room
    assert p.wait(120) == 0, p.stdout.read()
    acached.read_all(os.path.join(path, "mnt", "s3"), top)
    p = start(top, path, "--stop")
    assert p.wait(120) == 0, p.stdout.read()
    nothing_is_left(path)


def test_pictures_that_ordinary_programs_refuse_are_left_out(workdir):
    def picture(name, width, height):
        path = os.path.join(workdir, name)
        with open(path, "wb") as f:
            f.write(b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR" +
                    width.to_bytes(4, "big") + height.to_bytes(4, "big"))
        return path

    assert mainjob.is_usable(picture("usual", 2000, 2000))
    assert not mainjob.is_usable(picture("large", 30000, 20000))
    os.symlink("usual", os.path.join(workdir, "link"))
    assert not mainjob.is_usable(os.path.join(workdir, "link"))


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_run_leaves_nothing(small, number):
    top, path = small
    p = start(top, path)
    seen = ""
    for line in p.stdout:
        seen += line
        if "training through" in line:
            break
    p.send_signal(number)
    seen += p.communicate(timeout=60)[0]
    assert p.returncode == 130, seen
    nothing_is_left(path)


def test_stop_ends_one_that_runs(small):
    top, path = small
    p = start(top, path)
    for line in p.stdout:
        if "training through" in line:
            break
    assert start(top, path, "--stop").wait(60) == 0
    assert p.wait(60) == 130
    nothing_is_left(path)


@pytest.mark.parametrize("when", ["before", "after"])
def test_stop_meets_one_that_ends_that_moment(workdir, monkeypatch, when):
    """Right before its lock is tried, or right after."""
    path = os.path.join(workdir, "job")
    running, stopping = mainjob.MainJob(path), mainjob.MainJob(path)
    running.take_lock()
    flock = fcntl.flock

    def meet(*args):
        monkeypatch.setattr(fcntl, "flock", flock)
        if when == "before":
            running.close()
            return flock(*args)
        try:
            return flock(*args)
        finally:
            running.close()

    monkeypatch.setattr(fcntl, "flock", meet)
    monkeypatch.setattr(os, "kill", lambda *_: None)  # The pid is ours.
    stopping.interrupt_other()
    stopping.close()
    assert not os.path.exists(path)


def test_a_wrong_byte_fails_it_with_one_sentence(small, workdir):
    top, path = small
    job = mainjob.MainJob(path)
    job.take_lock()
    try:
        job.start()
        job.verify()
        with open(os.path.join(top, job.names[20]), "r+b") as f:
            f.seek(50)
            f.write(b"\0\0\0\0\0")
        with pytest.raises(mainjob.Problem, match="1 files read through"):
            job.verify()
    finally:
        job.clean()
        job.close()
    nothing_is_left(path)


def test_one_get_in_a_later_epoch_fails_it():
    def epoch(name, gets):
        return {"epoch": name, "samples": 9, "s3": {
            "requests": {"get": gets}, "bytes": {"get": gets * 10},
            "objects": gets}}
    mainjob.judge([epoch("epoch 1", 9), epoch("epoch 2", 0)])
    with pytest.raises(mainjob.Problem, match="epoch 3 asked S3 for data: 1"):
        mainjob.judge([epoch("epoch 1", 9), epoch("epoch 2", 0),
                       epoch("epoch 3", 1)])


@pytest.mark.parametrize("program", ["examples/quickstart", "tests/run"])
def test_a_word_that_it_does_not_know_is_refused_first(program, workdir):
    """Before it looks for packages to install."""
    called = os.path.join(workdir, "called")
    for name in ("dpkg-query", "apt-get"):
        with open(os.path.join(workdir, name), "w",
                  opener=lambda p, f: os.open(p, f, 0o755)) as f:
            f.write("#!/bin/sh\ntouch '%s'\nexit 1\n" % called)
    p = subprocess.run(
        [os.path.join(acached.TOP, program), "--bogus"], text=True,
        env=dict(os.environ, PATH=workdir + ":" + os.environ["PATH"]),
        capture_output=True, timeout=60)
    assert p.returncode == 2 and "no such option: --bogus" in p.stderr
    assert not os.path.exists(called)


PIPELINE = """
import sys
sys.path.insert(0, %r)
import pipeline
pipeline.mainjob.PICTURES = %r
sys.exit(pipeline.main())
"""


@pytest.mark.long
@pytest.mark.timeout(900)
def test_spark_writes_pytorch_trains_and_persisting_follows(small, workdir):
    clients.skip_without("pyspark", "pyarrow")
    image = pytest.importorskip("PIL.Image")
    top, path = os.path.join(workdir, "pngs"), small[1]
    for i in range(24):
        label = ("red", "green", "blue")[i % 3]
        os.makedirs(os.path.join(top, label), exist_ok=True)
        image.new("RGB", (40, 40 + i), label).save(
            os.path.join(top, label, "%d.png" % i))
    p = subprocess.run(
        [clients.DEBIAN_PYTHON, "-c", PIPELINE % (EXAMPLES, top), "--dir",
         path],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        check=False, preexec_fn=die_with_parent)
    print(p.stdout)
    assert p.returncode == 0
    assert "epoch 3: 24 pictures" in p.stdout
    assert "persist has returned: S3 has 4 of the table's 4 files" in p.stdout
    assert not acached.marked("spark:" + path)
    nothing_is_left(path)
