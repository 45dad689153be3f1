"""A host dies after its worker has changed a file:// storage, and before the
master has recorded the result."""

import errno
import os
import signal

import pytest
from acached import wait_for
from fileio import put


def test_files_are_readable_after_an_unrecorded_rename_or_chmod(cluster):
    c = cluster.start_writable()

    def stored(name):
        return os.path.join(c.storage, name)

    for name in "moved", "private", "replaced":
        put(stored(name), b"ours")
    c.fs("ls", "-f", "/")
    os.kill(c.child("worker"), signal.SIGSTOP)
    for at in c.at, stored:
        os.rename(at("moved"), at("moved2"))
        os.rename(at("replaced"), at("replaced2"))
        os.chmod(at("private"), 0o600)
    # The chmod becomes a persist operation.
    c.fs("persist", "--timeout", "1s", "/private", check=False)
    c.kill_tree()
    # Another writer's file must not be taken for ours.
    before = os.stat(stored("replaced2"))
    put(stored("theirs"), b"your")
    os.utime(stored("theirs"), ns=(before.st_atime_ns, before.st_mtime_ns))
    os.rename(stored("theirs"), stored("replaced2"))

    # The files are opened before the new leader repeats the operations.
    c.start_writable()
    with open(c.at("moved2"), "rb") as moved, \
            open(c.at("private"), "rb") as private, \
            open(c.at("replaced2"), "rb") as replaced:
        assert (moved.read(), private.read()) == (b"ours", b"ours")
        # The open finds the replaced version, or on a slow machine the other
        # file.  That file's bytes must not pass for the replaced version.
        try:
            outcome = replaced.read()
        except OSError as e:
            outcome = errno.errorcode[e.errno]
        assert outcome in ("ESTALE", b"your")
    c.fs("persist", "/")
    wait_for("a new version", lambda: c.fs(
        "cat", "/replaced2", check=False).stdout == "your", 30)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_retry_notices_a_write_that_restored_the_mtime(cluster):
    """The host dies before its worker has renamed or changed the files."""
    c = cluster.start_writable()
    for name in "moved", "private":
        put(os.path.join(c.storage, name), b"ours")
    c.fs("ls", "-f", "/")
    c.fs("load", "/")
    c.stop()  # The cache's index is now on disk.
    c.start_writable()
    os.kill(c.child("worker"), signal.SIGSTOP)
    os.rename(c.at("moved"), c.at("moved2"))
    os.chmod(c.at("private"), 0o600)
    c.fs("persist", "--timeout", "1s", "/private", check=False)
    c.kill_tree()
    for name in "moved", "private":
        path = os.path.join(c.storage, name)
        before = os.stat(path)
        put(path, b"your", "r+b")
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def contents():
        c.fs("ls", "-f", "/")
        return [c.fs("cat", path, check=False).stdout
                for path in ("/moved2", "/private")]

    c.start_writable()
    c.fs("persist", "/")
    wait_for("the new versions", lambda: contents() == ["your"] * 2, 30)
