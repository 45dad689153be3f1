"""acached's fallbacks for older kernels, selected by their switches on this
kernel.  test_guests.py runs the same tests on a real Linux 5.10."""

import mmap
import os
import subprocess
import sys

import kernels
import pytest
from acached import TOP
from doctor import Doctor
from fileio import errno_of, get, noise, put

RELEASES = {"6.8": (6, 8), "5.10": (5, 10)}
EVERY_FALLBACK = (5, 4)

SAMPLE = [
    "read/test_read.py::test_a_directory_is_read[one command]",
    "write/test_posix.py::test_random_edits_are_those_of_a_local_file",
    "write/test_posix.py::test_a_change_by_another_user_clears_set_user_id",
    "write/test_visibility.py::test_appends_of_two_hosts_are_all_kept",
    "write/test_visibility.py::test_hosts_that_write_in_turns_never_see_old_"
    "pages",
    "write/test_fuse_restart.py::test_hosts_alternate_on_a_file_while_fuse_"
    "processes_are_killed"]

APPENDER = """
import os, sys
name = os.fsencode(sys.argv[2])
for i in range(300):
    with open(sys.argv[1], "a+b") as f:
        f.write(b"%s %d %s\\n" % (name, i, b"x" * (i % 7 * 999)))
"""


def run_tests(release, tests):
    p = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-q", "-rs",
         "--tb=short", "--timeout=600", "-m", "not long", *tests],
        cwd=os.path.join(TOP, "tests/integration"), text=True,
        env={**os.environ, **kernels.switches(release)}, capture_output=True)
    print(p.stdout, p.stderr)
    assert p.returncode == 0


@pytest.fixture
def as_on_6_1(monkeypatch):
    kernels.act_as((6, 1), monkeypatch)


def test_a_sample_of_the_tests_passes_with_every_fallback(monkeypatch):
    monkeypatch.setenv("POSIX_TURNS", "40")  # two kills
    run_tests(EVERY_FALLBACK, SAMPLE)


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("suite", kernels.SUITES)
@pytest.mark.parametrize("release", RELEASES)
def test_the_tests_pass_with_the_fallbacks_of(release, suite):
    run_tests(RELEASES[release], kernels.SUITES[suite] + kernels.EXCLUDED)


def test_a_descriptor_is_recognized_with_the_fallbacks_of_5_10():
    run_tests((5, 10), ["write/test_estale_last_attempt.py", "-k", "fstat_of"])


def test_every_switch_is_listed_here():
    with open(os.path.join(TOP, "src/runtime/system/kernel.c")) as f:
        names = [w for w in f.read().split('"') if w.startswith("ACACHED_")]
    assert sorted(names) == sorted(kernels.switches(EVERY_FALLBACK))


def test_the_switches_select_the_fuse_paths_of_6_1(as_on_6_1, cluster):
    c = cluster.start_writable()
    put(os.path.join(c.storage, "f"), noise(200000))
    assert get(c.at("f")) == noise(200000)
    opens = c.admin_json("metrics", "--target", "fuse",
                         'acached_fuse_passthrough_total{outcome="no_kernel"}')
    assert sum(n for of in opens.values() for n in of.values()) == 1
    assert "the kernel cannot resend requests" in c.log_text()

    # A synchronous appender bypasses the page cache, so it cannot be mapped.
    with open(os.open(c.at("f"), os.O_RDWR | os.O_APPEND | os.O_SYNC)) as log:
        assert errno_of(mmap.mmap, log.fileno(), 0) == "ENODEV"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_two_hosts_append_to_a_log_in_mode_a_plus(as_on_6_1, cluster):
    a, b = cluster.start_writable_nodes()[1]
    put(a.at("log"), b"first\n")
    put(b.at("log"), b"second\n", "ab")
    writers = [subprocess.Popen([sys.executable, "-c", APPENDER, n.at("log"),
                                 n.name]) for n in (a, b)]
    with open(a.at("log"), "rb", buffering=0) as follower:
        while any(w.poll() is None for w in writers):
            near_end = max(0, os.fstat(follower.fileno()).st_size - 9000)
            assert b"\0" not in os.pread(follower.fileno(), 30000, near_end)
    assert [w.wait(200) for w in writers] == [0, 0]
    lines = get(a.at("log")).splitlines()[2:]
    for name in a.name.encode(), b.name.encode():
        assert [line for line in lines if line.startswith(name)] == [
            b"%s %d %s" % (name, i, b"x" * (i % 7 * 999)) for i in range(300)]


def test_the_doctor_reports_a_kernel_that_is_too_old(cluster, workdir):
    doctor = Doctor(cluster.start(), workdir)
    assert doctor.ask()["kernel"]["level"] == "ok"
    found = doctor.ask(before=["setarch", "--uname-2.6"])["kernel"]
    assert found["level"] == "problem" and "Linux 5.10 or" in found["mend"]


def test_a_mount_flag_that_the_kernel_would_ignore_is_refused(cluster):
    p = subprocess.run(
        ["setarch", "--uname-2.6", cluster.program, "--role=master,worker,fuse",
         "--state", cluster.state, "-o", "nosymfollow", cluster.mountpoint],
        env=cluster.env(), capture_output=True, text=True, timeout=60)
    assert p.returncode and "use Linux 5.10 or later" in p.stderr
