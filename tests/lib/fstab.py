"""Lets tests run mount(8) as if acached's mount helper were installed."""

import contextlib
import os
import subprocess
import tempfile

import pytest

from acached import TOP


@contextlib.contextmanager
def helper_installed(program):
    """mount(8) searches only /sbin, where for the type fuse.acached it also
    tries mount.fuse.  This bind-mounts our helper over that file."""
    place = os.path.realpath("/sbin/mount.fuse")
    if os.geteuid() != 0 or not os.path.exists(place):
        pytest.skip("needs root and fuse3, to be found by mount(8)")
    with tempfile.TemporaryDirectory(prefix="helper-") as d:
        helper = make_helper(d, os.path.dirname(os.path.abspath(program)))
        subprocess.run(["mount", "--bind", helper, place], check=True)
        try:
            yield
        finally:
            subprocess.run(["umount", "-l", place], check=True)


def make_helper(where, bindir):
    """Writes the helper as `make` would for `bindir`; returns its path."""
    path = os.path.join(where, "mount.fuse.acached")
    with open(os.path.join(TOP, "contrib/mount.fuse.acached.in")) as f:
        text = f.read().replace("@bindir@", bindir)
    with open(path, "w", opener=lambda p, f: os.open(p, f, 0o755)) as f:
        f.write(text)
    return path
