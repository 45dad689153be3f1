"""The cluster that the tests of read-only commands share."""

import os
import shutil
import tempfile

import acached
import data
import pytest


@pytest.fixture(scope="module")
def one(program):
    """A shared cluster with a directory at /. Tests must not change its
    files."""
    top = tempfile.mkdtemp(prefix="ac-")
    source = os.path.join(top, "source")
    os.makedirs(os.path.join(source, "cli", "sub"))
    for name, size in (("cli/a.txt", 0), ("cli/sub/b.bin", 300000),
                       ("cli/big", 9000001)):
        data.fill(os.path.join(source, name), size, 7)
    with open(os.path.join(source, "cli/a.txt"), "w") as f:
        f.write("hello\n")
    open(os.path.join(source, "empty"), "w").close()
    os.mkdir(os.path.join(source, "void"))
    for where, _, names in os.walk(source):  # New files are not cached.
        for name in names:
            os.utime(os.path.join(where, name), (2000, 2000))
    os.utime(os.path.join(source, "cli/big"), (1000, 1000))
    c = acached.Cluster(os.path.join(top, "c"), program)
    c.source = source
    c.start("--ufs", "file://" + source, mountpoint=False)
    yield c
    c.destroy()
    shutil.rmtree(top, ignore_errors=True)
