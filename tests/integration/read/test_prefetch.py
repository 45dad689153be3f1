"""Prefetch lists: a program announces the files that it will read, and acached
fetches them in advance."""

import fcntl
import json
import os
import random
import signal
import subprocess
import sys
import termios

import pytest

import acached
import clients
import data
from served import Served
from process import die_with_parent

EPOCH = os.path.join(acached.TOP, "tests", "lib", "epoch.py")
PYTHON = clients.DEBIAN_PYTHON
LATENCY_MS = 20


def has_torch():
    return subprocess.run([PYTHON, "-c", "import torchvision"],
                          capture_output=True, check=False).returncode == 0


needs_torch = pytest.mark.skipif(not has_torch(),
                                 reason="python3-torchvision is not installed")


def gets(served):
    return served.proxy.counts()["requests"].get("get", 0)


def control(served):
    return served.cluster.at(".acached", "prefetch")


def open_control(served):
    try:
        return os.open(control(served), os.O_WRONLY)
    except BlockingIOError:  # The fuse process was just restarted.
        return None


def submit_list(served, names):
    """Writes the list to the control file and returns the open descriptor."""
    fd = acached.wait_for("the control file", lambda: open_control(served))
    os.write(fd, "".join("s3/%s\n" % n for n in names).encode())
    return fd


def full(served):
    """The names of the non-empty files."""
    return [n for n in served.names
            if os.path.getsize(os.path.join(served.top, n))]


def read(served, name):
    with open(os.path.join(served.data, name), "rb") as f, \
            open(os.path.join(served.top, name), "rb") as source:
        assert f.read() == source.read(), name


def epoch(directory, source, *more, seconds=120):
    """Runs epoch.py and returns its parsed output lines."""
    p = subprocess.run([PYTHON, EPOCH, directory, source, *more],
                       capture_output=True, text=True, check=False,
                       timeout=seconds)
    assert p.returncode == 0, p.stderr
    return [json.loads(line) for line in p.stdout.splitlines()]


def test_a_list_is_fetched_before_it_is_read(served):
    names = full(served)
    fd = submit_list(served, ["no such file", *names])
    acached.wait_for("all is fetched", lambda: gets(served) >= len(names), 10)
    for name in names:
        read(served, name)
    assert gets(served) == len(names)
    os.close(fd)


def test_a_list_is_fetched_when_its_worker_is_back(served):
    names = full(served)
    worker = served.cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)
    fd = submit_list(served, names)
    acached.wait_for("it is missed", lambda: "worker is unreachable" in
                     served.cluster.log_text(), 30)
    os.kill(worker, signal.SIGCONT)
    acached.wait_for("all is fetched", lambda: gets(served) >= len(names), 30)
    for name in names:
        read(served, name)
    assert gets(served) == len(names)
    os.close(fd)


def test_the_control_file_is_in_no_listing(served):
    assert os.listdir(served.cluster.at()) == ["s3"]
    assert os.listdir(served.cluster.at(".acached")) == []
    assert not os.path.exists(os.path.join(served.data, ".acached"))
    with pytest.raises(OSError):
        os.open(served.cluster.at(".acached", "other"), os.O_RDONLY)


def test_a_real_entry_hides_the_control_directory(served):
    served.cluster.fs("mkdir", "/.acached")
    acached.wait_for("it is the data's", lambda: not os.path.exists(
        control(served)), 10)
    assert ".acached" in os.listdir(served.cluster.at())


def test_a_list_ends_with_its_program(served):
    """The program is killed while its list is longer than the prefetch
    window."""
    program = subprocess.Popen(
        [sys.executable, "-c", "import sys\n"
         "with open(sys.argv[1], 'w') as f:\n"
         "    while True:\n"
         # more than a pipe holds
         "        f.write('s3/no such file\\n' * 6000)\n"
         "        print(flush=True)",
         control(served)], stdout=subprocess.PIPE,
        preexec_fn=die_with_parent)
    assert program.stdout.readline() and program.poll() is None
    program.kill()
    program.wait()
    acached.wait_for("the list has ended", lambda: "prefetch list ended" in
                     served.cluster.log_text(), 30)
    acached.wait_for("its pipe is closed", lambda: subprocess.run(
        ["umount", served.cluster.at()], check=False).returncode == 0)


@pytest.mark.parametrize("role", ["fuse", "worker", "master"])
def test_a_killed_role_hangs_no_reader(served, role):
    names = full(served)
    fd = submit_list(served, names)
    for name in names[:10]:
        read(served, name)
    old = served.cluster.kill(role)
    for name in names[10:20]:
        read(served, name)
    served.cluster.wait_restarted(role, old)
    more = submit_list(served, names)
    for name in names[20:]:
        read(served, name)
    os.close(fd)
    os.close(more)


def test_the_command_submits_a_list_and_ends_with_the_reader(served, workdir):
    names = full(served)
    path = os.path.join(workdir, "list")
    with open(path, "w") as f:
        f.write("# in this order\n\n" + "".join(
            "%s\n" % os.path.join(served.data, n) for n in names))
    command = served.cluster.spawn("fs", "prefetch", "--list", path)
    acached.wait_for("all is fetched", lambda: gets(served) >= len(names), 10)
    assert command.process.poll() is None
    for name in names:
        read(served, name)
    assert gets(served) == len(names)
    assert command.process.wait(10) == 0


def test_the_command_continues_after_a_restart_of_the_mountpoint(
        served, workdir):
    first, second = full(served)[:2]
    path = os.path.join(workdir, "list")
    os.mkfifo(path)
    command = served.cluster.spawn("fs", "prefetch", "--list", path)
    with open(path, "w", buffering=1) as f:
        print(os.path.join(served.data, first), file=f)
        acached.wait_for("the first is fetched", lambda: gets(served) >= 1)
        # The next line is written while no process serves the mountpoint.
        supervisor = acached.parent_of(served.cluster.child("fuse"))
        os.kill(supervisor, signal.SIGSTOP)
        old = served.cluster.kill("fuse")
        acached.wait_for("it is dead", lambda: not acached.alive(old) and len(
            os.listdir("/proc/%d/task" % old)) == 1)
        print(os.path.join(served.data, second), file=f)
        acached.wait_for("the line is taken", lambda: not any(
            fcntl.ioctl(f, termios.FIONREAD, bytes(4))))
        os.kill(supervisor, signal.SIGCONT)
    acached.wait_for("the second is fetched", lambda: gets(served) >= 2)
    read(served, second)
    assert command.process.wait(10) == 0


def test_the_command_refuses_an_invalid_list(served, workdir):
    def failure(*argv, **kw):
        p = served.cluster.fs("prefetch", *argv, check=False, **kw)
        assert p.returncode != 0
        return p.stderr

    empty = os.path.join(workdir, "empty")
    with open(empty, "w"):
        pass
    assert "--list" in failure()
    assert "No such file" in failure("--list", empty + "x")
    assert "contains no paths" in failure("--list", empty)
    assert "not below an acached mountpoint" in failure(
        "--list", __file__, workdir)


def test_prefetched_files_that_the_cache_rejects_reach_their_reader(
        cluster, bucket, workdir):
    """The cache holds a fifth of the data, and is full of other files."""
    top = os.path.join(workdir, "large")
    served = Served(cluster, bucket, (top, data.make_tree(
        top, files=160, sizes=(300000,))))
    served.start("--set", "worker.dirs=%s=10M" % os.path.join(workdir, "disk"))
    random.Random(1).shuffle(served.names)
    filling, names = served.names[:60], served.names[60:]
    for name in filling:
        read(served, name)
    before = gets(served)
    fd = submit_list(served, names)
    acached.wait_for("all is fetched",
                     lambda: gets(served) == before + len(names), 60)
    for name in names:
        read(served, name)
    assert gets(served) == before + len(names)
    os.close(fd)


@needs_torch
def test_the_sampler_keeps_the_order_of_the_one_it_wraps(served):
    """With several ranks and epochs, on a mountpoint and on a local
    directory."""
    more = ("--ranks", "2", "--epochs", "2")
    plain = epoch(served.data, served.top, *more)
    announced = epoch(served.data, served.top, "--prefetch", *more)
    local = epoch(served.top, served.top, "--prefetch", *more)
    assert len(plain) == 4 and plain[0]["order"] != plain[1]["order"]
    assert [p["order"] for p in plain] == [p["order"] for p in announced]
    assert [p["order"] for p in plain] == [p["order"] for p in local]
    assert not any(p["wrong"] for p in plain + announced + local)


@needs_torch
def test_a_job_that_is_killed_leaves_no_list(served):
    job = subprocess.Popen(
        [PYTHON, EPOCH, served.data, served.top, "--prefetch", "--epochs",
         "1000"], stdout=subprocess.PIPE, preexec_fn=die_with_parent)
    job.stdout.readline()
    os.kill(job.pid, signal.SIGKILL)
    job.wait()
    ended = served.cluster.log_text().count("prefetch list ended")
    acached.wait_for("its list has ended", lambda: served.cluster.log_text(
        ).count("prefetch list ended") > ended or ended)


def cold_epoch(cluster, bucket, workdir, name, *more):
    """The samples per second of an epoch over uncached files."""
    top = os.path.join(workdir, name)
    names = data.make_tree(top, files=500, sizes=(60000, 110000, 160000))
    bucket.upload(top, names, prefix=name + "/")
    bucket.proxy.inject({"fault": "latency", "ms": LATENCY_MS, "kind": "any"})
    result = epoch(cluster.at("s3", name), top, *more)[0]
    bucket.proxy.clear()
    assert result["samples"] == len(names) and not result["wrong"]
    return result["samples"] / result["seconds"]


@needs_torch
@pytest.mark.failover  # A cold epoch also needs the processors.
def test_a_cold_epoch_waits_less_for_s3(cluster, bucket, workdir):
    """Uses 20 ms of S3 latency and two loader workers."""
    cluster.start()
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint,
                     "--option", "acached.preload=false")
    without = cold_epoch(cluster, bucket, workdir, "without")
    announced = cold_epoch(cluster, bucket, workdir, "with", "--prefetch")
    print("samples/s: %.0f, with prefetching %.0f" % (without, announced))
    assert announced >= 1.5 * without
