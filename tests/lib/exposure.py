"""Collects the command lines, command output and files of a cluster, so
that tests can search them for leaked secrets."""

import contextlib
import os
import subprocess


def content(path):
    """The file's bytes, or b"" if the file or its process is gone."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        with open(path, "rb") as f:
            return f.read()
    return b""


def exposed_texts(c):
    """Yields (source, text) for command lines, command output and files."""
    for pid in c.pids():
        yield "cmdline of %d" % pid, content("/proc/%d/cmdline" % pid)
    yield "mount", subprocess.run(["mount"], capture_output=True).stdout
    for words in (["fs", "mount"], ["fs", "mount", "--json"],
                  ["admin", "journal", "dump"], ["admin", "report"],
                  ["admin", "config"], ["fs", "ls", "/s3"],
                  ["fs", "stat", "/s3"]):
        p = c.run(*words, "--state", c.state, check=False)
        yield " ".join(words), (p.stdout + p.stderr).encode()
    for where, _, names in os.walk(c.dir):
        if where.startswith(c.mountpoint):
            continue
        for name in names:
            path = os.path.join(where, name)
            if os.path.isfile(path):
                yield path, content(path)
