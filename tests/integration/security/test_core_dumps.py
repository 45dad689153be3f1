"""Secrets stay out of core dumps, unless debug.core-dumps is on."""

import glob
import os
import resource
import signal
import subprocess
import sys

import acached
import library
import pytest
from acached import wait_for

SECRET = "a-secret-in-the-environment"
UNLIMITED = (resource.RLIM_INFINITY, resource.RLIM_INFINITY)
ROLES = ("master", "worker", "fuse", "api")
GATEWAY = ("--set", "api.s3=127.0.0.1:0")


@pytest.fixture
def cores(tmp_path, monkeypatch):
    """The directory in which new processes dump core, without a size limit."""
    with open("/proc/sys/kernel/core_pattern") as f:
        pattern = f.read()
    before = resource.getrlimit(resource.RLIMIT_CORE)
    if not pattern.startswith("core") or "/" in pattern or \
            before[1] != resource.RLIM_INFINITY:
        pytest.skip("this host does not write cores to the working directory")
    monkeypatch.chdir(tmp_path)
    resource.setrlimit(resource.RLIMIT_CORE, UNLIMITED)
    yield tmp_path
    resource.setrlimit(resource.RLIMIT_CORE, before)


def crash(pid):
    os.kill(pid, signal.SIGABRT)
    wait_for("the process has ended", lambda: not acached.alive(pid), 120)


def secrets_in_core(cores, key_file):
    """The names of the secrets in the only core file, which is removed."""
    with open(key_file) as f:
        key = f.read().strip()
    path, = glob.glob(str(cores / "core*"))
    with open(path, "rb") as f:
        core = f.read()
    os.unlink(path)
    assert core.startswith(b"\x7fELF")
    return {name for name, secret in (
        ("key", bytes.fromhex(key)), ("key text", key.encode()),
        ("environment", SECRET.encode())) if secret in core}


def start(cluster, *more):
    cluster.spawn("--role=master,worker,fuse", "--state", cluster.state,
                  *GATEWAY, *more, cluster.mountpoint,
                  env=cluster.env(AWS_SECRET_ACCESS_KEY=SECRET)).wait_ready()
    return os.path.join(cluster.state, "cluster.key")


def protection(pid):
    with open("/proc/%d/coredump_filter" % pid) as f:
        return (resource.prlimit(pid, resource.RLIMIT_CORE)[0],
                int(f.read(), 16))


def test_no_process_dumps_its_memory(cores, clusters):
    c = clusters("c")
    key_file = start(c)
    supervisor = c.started[0].pid
    for pid in (supervisor, *map(c.child, ROLES)):
        assert protection(pid) == (1, 0)
    crash(c.child("api"))
    assert not os.listdir(cores)

    # A core file that is forced into being has no memory in it.
    for pid in (c.child("fuse"), c.child("worker"), c.child("master"),
                supervisor):
        resource.prlimit(pid, resource.RLIMIT_CORE, UNLIMITED)
        crash(pid)
        assert secrets_in_core(cores, key_file) == set()


@pytest.mark.parametrize("setting", ["off", "on"])
def test_a_command_dumps_core_only_on_request(cores, clusters, setting):
    c = clusters("c")
    key_file = os.path.join(c.dir, "key")
    acached.write_key(key_file)
    pipe = os.path.join(c.dir, "pipe")
    os.mkfifo(pipe)
    command = c.spawn("admin", "import-alluxio", pipe, env=c.env(
        AWS_SECRET_ACCESS_KEY=SECRET, ACACHED_DEBUG_CORE_DUMPS=setting))
    with open(pipe, "w"):  # This returns once the command has opened it.
        crash(command.pid)
    if setting == "on":
        assert secrets_in_core(cores, key_file) == {"environment"}
    else:
        assert not os.listdir(cores)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_the_configuration_can_ask_for_core_dumps(cores, clusters):
    c = clusters("c")
    key_file = start(c, "--set", "debug.core-dumps=on")
    c.run("restart", "--state", c.state)
    for pid in (c.started[0].pid, *map(c.child, ROLES)):
        assert protection(pid) == (resource.RLIM_INFINITY, 0x33)
    crash(c.child("api"))
    # The memory that holds the cluster key is never dumped.
    assert "environment" in secrets_in_core(cores, key_file)


OWN_MEMORY = r"""
import ctypes, library, re, resource, sys
def settings():
    return (resource.getrlimit(resource.RLIMIT_CORE),
            open("/proc/self/coredump_filter").read(),
            ctypes.CDLL(None).prctl(3, 0, 0, 0, 0))  # PR_GET_DUMPABLE
before = settings()
connection = library.Library(sys.argv[1], masters=sys.argv[2])
connection.stat("/")
assert settings() == before
for start, end, flags in re.findall(r"^(\w+)-(\w+) rw-p .*?^VmFlags:(.*?)$",
                                    open("/proc/self/smaps").read(),
                                    re.M | re.S):
    if "dd" in flags.split():
        start, end = int(start, 16), int(end, 16)
        print(ctypes.string_at(start, end - start).hex())
"""


def test_the_library_excludes_its_key_and_changes_no_setting(clusters):
    c = clusters("c")
    c.master_node()
    p = subprocess.run(
        [sys.executable, "-c", OWN_MEMORY, library.beside(c.program), c.master],
        env=c.env(PYTHONPATH=acached.HERE), timeout=120, check=True,
        stdout=subprocess.PIPE, text=True)
    with open(c.key) as f:
        assert f.read() in p.stdout


PROGRAM = """
import library, os, sys
connection = library.Library(sys.argv[1], masters=sys.argv[2])
connection.stat("/")
os.abort()
"""


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_program_with_the_library_dumps_core_without_the_key(cores, clusters):
    c = clusters("c")
    c.master_node()
    p = subprocess.run(
        [sys.executable, "-c", PROGRAM, library.beside(c.program), c.master],
        env=c.env(AWS_SECRET_ACCESS_KEY=SECRET, PYTHONPATH=acached.HERE,
                  MALLOC_ARENA_MAX="1"), timeout=120)
    assert p.returncode == -signal.SIGABRT
    assert secrets_in_core(cores, c.key) == {"environment"}
