"""Writing continues when the fuse process is killed, and an unmount or a stop
commits the data that is still dirty.  The storage is a directory."""

import ctypes
import itertools
import mmap
import os
import random
import signal
import subprocess
import sys
import threading
import time

import pytest
from acached import wait_for
from fileio import MIB, errno_of, get, noise, put
from syscalls import checked, libc
from two_mountpoints import fuse_pid


@pytest.mark.parametrize("kernel", ["resends", "does not resend"])
def test_a_killed_fuse_process_loses_and_repeats_nothing(clusters, kernel):
    c = clusters()
    if kernel != "resends":
        env = c.env
        c.env = lambda **more: env(ACACHED_TEST_NO_RESEND="1", **more)
    a, b = c.start_writable_nodes()[1]
    over = threading.Event()
    want, failures, rounds = {}, [], [0] * 4

    def append():
        with open(a.at("log"), "ab", buffering=0) as f:
            for i in itertools.count():
                f.write(b"%d\n" % i)
                if i % 50 == 0:
                    os.fsync(f.fileno())
                want["log"] = want.get("log", b"") + b"%d\n" % i
                yield

    def overwrite():
        data = want["big"] = bytearray(8 * MIB)
        with open(a.at("big"), "wb", buffering=0) as f:
            f.truncate(len(data))
            for i in itertools.count():
                at, part = i * 700001 % (7 * MIB), bytes([i % 251]) * 900000
                assert os.pwrite(f.fileno(), part, at) == len(part)
                data[at:at + len(part)] = part
                time.sleep(0.01)
                yield

    def replace():
        for i in itertools.count():
            put(a.at("t" * 250), noise(5000, i), "xb")
            os.rename(a.at("t" * 250), a.at("c" * 250))
            want["c" * 250] = noise(5000, i)
            yield

    def make_and_remove():
        while True:
            os.mkdir(a.at("d"))
            os.symlink("x" * 1000, a.at("d/l"))
            os.unlink(a.at("d/l"))
            os.rmdir(a.at("d"))
            yield

    def run(i, steps):
        try:
            for _ in steps:
                rounds[i] += 1
                if over.is_set():
                    steps.close()
        except Exception as e:
            failures.append(e)

    threads = [threading.Thread(target=run, args=(i, f())) for i, f in
               enumerate([append, overwrite, replace, make_and_remove])]
    for t in threads:
        t.start()
    try:
        for _ in range(int(os.environ.get("POSIX_KILLS", 6))):
            before = list(rounds)
            wait_for("all go on", lambda: failures or all(
                now > was + 2 for now, was in zip(rounds, before)), 60, 0.001)
            os.kill(fuse_pid(a), signal.SIGKILL)
    finally:
        over.set()
        for t in threads:
            t.join()
    assert not failures
    assert sorted(os.listdir(b.at())) == sorted(want)
    for name, data in want.items():
        assert get(b.at(name)) == get(a.at(name)) == data, name


def test_an_append_to_a_file_changed_in_the_storage_is_not_dropped(clusters):
    c = clusters()
    a, = c.start_writable_nodes(1, 1)[1]
    put(os.path.join(c.storage, "f"), b"old")
    assert os.stat(a.at("f")).st_size == 3
    put(os.path.join(c.storage, "f"), b"newer")
    assert errno_of(put, a.at("f"), b"+", "ab") == "ESTALE"
    wait_for("the new version", lambda: os.stat(a.at("f")).st_size == 5, 10)
    put(a.at("f"), b"+", "ab")
    assert get(a.at("f")) == b"newer+"


def edit_at_random(rng, path, model, held):
    """Opens the file with random flags, makes the same edits to it and to
    `model`, and compares them."""
    flags = rng.choice([os.O_RDWR, os.O_RDWR | os.O_TRUNC, os.O_WRONLY,
                        os.O_WRONLY | os.O_APPEND, os.O_RDWR | os.O_APPEND])
    fd = os.open(path, flags)
    try:
        if flags & os.O_TRUNC:
            model.clear()
        for _ in range(rng.randrange(6)):
            at, data = rng.randrange(100000), rng.randbytes(rng.randrange(9000))
            what = rng.randrange(6)
            if what == 0:
                os.ftruncate(fd, at)
                model[:] = model[:at].ljust(at, b"\0")
            elif what == 1 and flags & os.O_RDWR and at < len(model):
                data = data[:len(model) - at]
                with mmap.mmap(fd, 0) as m:
                    m[at:at + len(data)] = model[at:at + len(data)] = data
            elif what == 2:
                os.fsync(fd)
            elif flags & os.O_APPEND:
                os.write(fd, data)
                model += data
            elif data:
                os.pwrite(fd, data, at)
                model[:] = model.ljust(at, b"\0")
                model[at:at + len(data)] = data
            assert os.fstat(fd).st_size == len(model)
            if rng.randrange(3) == 0:
                assert get(path) == model
            if held is not None:
                assert os.pread(held, MIB, 0) == model
    finally:
        os.close(fd)


def test_hosts_alternate_on_a_file_while_fuse_processes_are_killed(clusters):
    nodes = clusters().start_writable_nodes()[1]
    rng = random.Random(int(os.environ.get("POSIX_SEED", 1)))
    model = bytearray()
    held = [None, None]  # a descriptor for writing that stays open
    put(nodes[0].at("f"), b"")
    killer = None
    for i in range(int(os.environ.get("POSIX_TURNS", 100))):
        k = rng.randrange(2)
        path = nodes[k].at("f")
        if i % 25 == 10:
            killer = threading.Timer(rng.random() / 100, os.kill,
                                     (fuse_pid(nodes[k]), signal.SIGKILL))
            killer.start()
        if rng.randrange(8) == 0:
            held[k] = (os.open(path, os.O_RDWR) if held[k] is None else
                       os.close(held[k]))
        edit_at_random(rng, path, model, held[k])
        if rng.randrange(2):
            there = nodes[rng.randrange(2)].at("f")
            assert os.stat(there).st_size == len(model), i
            assert get(there) == model, i
    killer.join()
    for fd in held:
        if fd is not None:
            os.close(fd)


@pytest.mark.root
def test_an_unmount_waits_for_the_commit_of_a_mapping(clusters):
    c = clusters()
    (worker,), (a, b) = c.start_writable_nodes()
    put(a.at("f"), b"old")
    fd = os.open(a.at("f"), os.O_RDWR)
    libc.mmap.restype = ctypes.c_void_p
    at = libc.mmap(None, 3, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED,
                   fd, ctypes.c_int64(0))
    os.close(fd)
    ctypes.memmove(at, b"new", 3)
    worker.signal(signal.SIGSTOP)
    checked(libc.munmap(ctypes.c_void_p(at), 3))
    checked(libc.umount(a.mountpoint.encode()))
    assert a.started.process.poll() is None
    worker.signal(signal.SIGCONT)
    assert a.started.process.wait(20) == 0
    assert get(b.at("f")) == b"new"


def test_a_stop_commits_dirty_data(clusters):
    c = clusters()
    a, b = c.start_writable_nodes()[1]
    holder = subprocess.Popen(
        [sys.executable, "-c", "import os, sys; os.write(os.open(sys.argv[1], "
         "os.O_WRONLY | os.O_CREAT), b'dirty'); print(flush=True); input()",
         a.at("f")], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        holder.stdout.readline()
        assert get(b.at("f")) == b""
        a.started.process.terminate()
        assert a.started.process.wait(20) == 0
        assert get(b.at("f")) == b"dirty"
    finally:
        holder.kill()
        holder.communicate()
