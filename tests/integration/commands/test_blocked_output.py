"""A command's calls in flight survive a pager that stops reading its output."""

import fcntl
import os
import subprocess
import time

from fileio import put

WAIT_S = 30  # of a command, for a server that it cannot reach


def test_files_that_are_read_ahead_do_not_time_out(cluster):
    os.makedirs(cluster.storage)
    put(cluster.storage + "/empty", b"")
    put(cluster.storage + "/f", b"data")
    cluster.start("--ufs", "file://" + cluster.storage, mountpoint=False)
    cluster.fs("ls", "/")
    reader, writer = os.pipe()
    filler = b"." * fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)
    os.write(writer, filler)
    # The complaint about "/" blocks while the read of /f looks for a worker.
    with open(reader, "rb") as pager, subprocess.Popen(
            [cluster.program, "fs", "cat", "--state", cluster.state,
             "/empty", "/", "/f"],
            env=cluster.env(), stdout=subprocess.PIPE, stderr=writer) as p:
        os.close(writer)
        time.sleep(WAIT_S + 2)
        errors = pager.read()[len(filler):]
        assert p.stdout.read() == b"data", errors
    assert p.returncode == 3 and b"cat: /f" not in errors
