"""Runs the programs of the usual build with conda-forge's libcurl, libfuse and
OpenSSL, as after an update of these libraries.

As a pytest plugin it does that for existing tests.  Storage servers keep the
system's libraries:

    PYTHONPATH=tests/lib python3 -m pytest -p newest_libraries TESTS
"""

import os
import subprocess

import acached
import pytest
from storages import SERVERS
from ufs_read import ufs_tool

LIB = os.path.join(SERVERS, "libraries", "env", "lib")
NAMES = {"libcurl", "libfuse3", "libssl", "libcrypto"}


def install(directory):
    """Puts the libraries into a directory for LD_LIBRARY_PATH."""
    if not os.path.isdir(LIB):
        pytest.skip("the newest libraries are missing "
                    "(contrib/install-deps --test)")
    os.makedirs(directory, exist_ok=True)
    for name in os.listdir(LIB):
        # Shells that start acached need their own libtinfo.
        if ".so." in name and not name.startswith("libtinfo"):
            os.symlink(os.path.join(LIB, name), os.path.join(directory, name))
    # libfuse has a new soname, but still has the symbol versions of 3.14.
    os.symlink("libfuse3.so.4", os.path.join(directory, "libfuse3.so.3"))


def among(paths):
    """Those of NAMES whose newest version is among these files."""
    return NAMES & {os.path.basename(p).split(".")[0]
                    for p in map(os.path.realpath, paths)
                    if os.path.dirname(p) == os.path.realpath(LIB)}


def loaded_by(pid):
    with open("/proc/%d/maps" % pid) as f:
        return among({line.split()[-1] for line in f if ".so" in line})


def resolved_for(program, directory):
    """Asks the dynamic loader, for programs that exit too soon to look."""
    return among(subprocess.run(
        ["env", "LD_LIBRARY_PATH=" + directory, "ldd", program], check=True,
        capture_output=True, text=True).stdout.split())


@pytest.fixture(scope="session", autouse=True)
def newest_libraries(tmp_path_factory):
    directory = str(tmp_path_factory.mktemp("lib"))
    install(directory)
    assert resolved_for(acached.binary(), directory) == NAMES
    assert "libcurl" in resolved_for(ufs_tool(), directory)
    started = []

    class Popen(subprocess.Popen):
        def __init__(self, argv, *more, env=None, **kw):
            if acached.MARK in (env or {}) or ufs_tool() in argv:
                env = {**(env or os.environ), "LD_LIBRARY_PATH": directory}
                started.append(argv)
            super().__init__(argv, *more, env=env, **kw)

    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(subprocess, "Popen", Popen)
        yield
    assert started, "no program was started with the newest libraries"
