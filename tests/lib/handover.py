"""For tests of handovers: an installed binary that can be replaced, and jobs
that must not notice it."""

import fcntl
import itertools
import os
import random
import shutil
import threading
import time

import acached


def next_build():
    """acached with the next version of the handover state."""
    path = os.path.join(os.path.dirname(acached.binary()), "tests", "lib",
                        "acached_next")
    assert os.path.exists(path), "make tests/lib/acached_next"
    return path


class Installed:
    """The binary that a cluster's roles are started from.  Its commands keep
    using the binary under test."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.path = os.path.join(cluster.dir, "bin", "acached")
        os.makedirs(os.path.dirname(self.path))
        self.install(cluster.program)
        spawn = cluster.spawn

        def spawn_installed(*argv, **kw):
            usual, cluster.program = cluster.program, self.path
            try:
                return spawn(*argv, **kw)
            finally:
                cluster.program = usual
        cluster.spawn = spawn_installed

    def install(self, source):
        """Replaces the file by a rename, as a package manager does."""
        shutil.copy(source, self.path + ".new")
        os.replace(self.path + ".new", self.path)

    def install_script(self, text, mode=0o755):
        with open(self.path + ".new", "w") as f:
            f.write("#!/bin/sh\n" + text + "\n")
        os.chmod(self.path + ".new", mode)
        os.replace(self.path + ".new", self.path)

    def install_faulty(self, role, action):
        """A binary that works, except that `role` runs `action` instead."""
        self.install_script('case "$*" in *--child=%s*) %s;; esac\n'
                            'exec %s "$@"' % (role, action, next_build()))


def binaries(cluster):
    """The inodes of the binaries that the supervisors and roles run."""
    found = set()
    for s in cluster.started:
        for pid in [s.pid] + acached.descendants(s.pid):
            try:
                found.add(os.stat("/proc/%d/exe" % pid).st_ino)
            except OSError:  # A helper of the fuse process has just exited.
                pass
    return found


def hand_over(cluster, installed, program):
    installed.install(program)
    said = cluster.run("restart", cluster.state).stdout
    assert binaries(cluster) == {os.stat(installed.path).st_ino}
    return said


def is_locked(path):
    with open(path, "rb") as f:
        try:
            fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


class Jobs:
    """Threads that read and write below `top` and verify every byte.  Leaving
    the context raises their first error.  `pause` is the longest step of each
    job, in seconds."""

    def __init__(self, top, tag="job", writes=True):
        self.top, self.tag = top, tag
        self.stopping = False
        self.errors = []
        jobs = [self.read]
        if writes:
            jobs += [self.append, self.replace]
        self.steps = {job.__name__: 0 for job in jobs}
        self.pause = dict.fromkeys(self.steps, 0.0)
        self.threads = [threading.Thread(target=self.run, args=(job,),
                                         daemon=True) for job in jobs]

    DATA = random.Random(1).randbytes(1 << 20)

    @classmethod
    def prepare(cls, storage):
        os.makedirs(storage, exist_ok=True)
        with open(os.path.join(storage, "data"), "wb") as f:
            f.write(cls.DATA)

    def read(self):
        with open(os.path.join(self.top, "data"), "rb", buffering=0) as f:
            for i in itertools.count():
                at = i * 4096 % len(self.DATA)
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                assert os.pread(f.fileno(), 4096, at) == \
                    self.DATA[at:at + 4096]
                with open(os.path.join(self.top, "data"), "rb") as again:
                    assert again.read(100) == self.DATA[:100]
                yield

    def append(self):
        path = os.path.join(self.top, self.tag + ".log")
        with open(path, "ab+", buffering=0) as f:
            for i in itertools.count():
                f.write(b"%07d\n" % i)
                if i % 8 == 0:
                    os.fsync(f.fileno())
                assert os.pread(f.fileno(), 8 * i + 9, 0) == b"".join(
                    b"%07d\n" % k for k in range(i + 1))
                yield

    def replace(self):
        path = os.path.join(self.top, self.tag + ".checkpoint")
        for i in itertools.count():
            want = self.DATA[i:i + 100000]
            with open(path + ".tmp", "wb") as f:
                f.write(want)
            yield
            os.replace(path + ".tmp", path)
            yield
            with open(path, "rb") as f:
                assert f.read() == want
            yield

    def run(self, job):
        name, steps = job.__name__, job()
        try:
            while not self.stopping:
                began = time.monotonic()
                next(steps)
                self.pause[name] = max(self.pause[name],
                                       time.monotonic() - began)
                self.steps[name] += 1
                time.sleep(0.01)  # limits the load
            steps.close()
        except Exception as e:
            self.errors.append(e)

    def advance(self):
        """Waits until every job has made some more steps."""
        before = dict(self.steps)
        acached.wait_for("the jobs advance", lambda: self.errors or all(
            n >= before[name] + 3 for name, n in self.steps.items()), 60)
        if self.errors:
            raise self.errors[0]

    def __enter__(self):
        for t in self.threads:
            t.start()
        self.advance()
        return self

    def __exit__(self, kind, *_):
        try:
            if not kind:
                self.advance()
        finally:
            self.stopping = True
            for t in self.threads:
                t.join(1 if kind else 60)
        if self.errors and not kind:
            raise self.errors[0]
