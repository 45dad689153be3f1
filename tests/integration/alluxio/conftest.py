"""A shared writable cluster, in which each test has a directory of its own."""

import itertools
import os
import shutil
import subprocess
import tempfile

import acached
import pytest

NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def shared(program):
    top = tempfile.mkdtemp(prefix="ac-")
    c = acached.Cluster(os.path.join(top, "c"), program)
    os.makedirs(c.storage)
    c.start("--set", "worker.dirs=%s/cache=64M:memory" % top, mountpoint=False)
    c.fs("mount", "--writable", "/s", "file://" + c.storage)
    os.symlink(program, os.path.join(top, "alluxio"))
    yield c
    c.destroy()
    shutil.rmtree(top, ignore_errors=True)


class Place:
    """A directory: `path` in the namespace, and `local` in its storage."""

    def __init__(self, cluster):
        name = "t%d" % next(NUMBERS)
        self.cluster = cluster
        self.path = "/s/" + name
        self.local = os.path.join(cluster.storage, name)
        self.filled = False
        os.mkdir(self.local)
        cluster.fs("ls", "-f", "/s")

    def put(self, *names):
        """Creates files in the storage; each contains its name.  Only the
        first call tells acached about them."""
        for name in names:
            path = os.path.join(self.local, name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "w") as f:
                f.write(name + "\n")
            os.chmod(path, 0o644)
        if not self.filled:
            self.cluster.fs("syncMetadata", self.path)
        self.filled = True

    def run(self, *words, status=0, name=None):
        """Runs a command in which @ stands for the directory."""
        c = self.cluster
        program = os.path.join(c.dir, "..", name) if name else c.program
        p = subprocess.run(
            [program] + [w.replace("@", self.path) for w in words],
            env=c.env(ACACHED_STATE_DIR=c.state), stdin=subprocess.DEVNULL,
            capture_output=True, text=True, timeout=120, check=False)
        assert status is None or p.returncode == status, (words, p)
        p.stdout = p.stdout.replace(self.path, "@")
        return p

    def fs(self, *words, **kw):
        return self.run("fs", *words, **kw)

    def names(self):
        """All paths below the directory, as acached lists them."""
        return sorted(e["path"][len(self.path) + 1:] for e in
                      self.cluster.fs_json("ls", "-R", self.path))

    def mode(self, name):
        return self.fs("ls", "-d", "@/" + name).stdout.split()[0]


@pytest.fixture
def place(shared):
    return Place(shared)
