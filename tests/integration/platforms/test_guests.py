"""acached on Linux 5.10, and on arm64 with pages of 16 and 64 KiB, in qemu."""

import os
import re
import subprocess
import sys

import guest
import kernels
import pytest
from acached import TOP

HOURS = 3600
pytestmark = [pytest.mark.long, pytest.mark.timeout(4 * HOURS)]

UNIT_TESTS = ["tests/unit/runtime/test_buffer", "tests/unit/master/test_arena",
              "tests/unit/runtime/test_page_cache",
              "tests/unit/store/test_memory_dir", "tests/unit/fuse/test_read"]
ARM64 = {"16k": (guest.ARM64_16K, 16), "64k": (guest.ARM64_64K, 64)}

# The journal records the storage's path, so it must be the guest's here too.
ON_THE_DISK = """
ip link set lo up
mount -t tmpfs run /run
mkdir "$1"
mount -o loop "$0" "$1"
shift
exec "$@"
"""


def require(machine):
    if guest.missing(machine):
        pytest.skip(guest.missing(machine))


@pytest.mark.parametrize("suite", kernels.SUITES)
def test_on_linux_5_10(program, workdir, suite):
    require(guest.LINUX_5_10)
    vm = guest.Guest(guest.LINUX_5_10, workdir, os.path.dirname(program))
    assert vm.release.startswith("5.10.")
    vm.pytest(kernels.SUITES[suite] + kernels.EXCLUDED, 3 * HOURS)


def test_a_job_of_an_ordinary_account_under_yama(program, workdir):
    """Yama logs each refusal.  The one of `head` shows that it is on."""
    require(guest.LINUX_5_10)
    vm = guest.Guest(guest.LINUX_5_10, workdir, os.path.dirname(program))
    output = vm.run("\n".join([
        "echo 1 >/proc/sys/kernel/yama/ptrace_scope",
        "setpriv --reuid=1 sh -c 'head /proc/$$/syscall; true'",
        guest.pytest_script(["-s", "platforms/test_ordinary_job.py"]),
        "dmesg | grep ptrace"]))
    assert " 1 passed" in output
    assert re.findall(r'was attempted by "(\S+)', output) == ["head"]


def test_writes_to_the_nfs_of_the_kernel(program, workdir):
    """NFS 4 has no POSIX ACLs."""
    require(guest.LINUX_5_10)
    vm = guest.Guest(guest.LINUX_5_10, workdir, os.path.dirname(program),
                     guest.NFS_MODULES)
    vm.run("\n".join([
        guest.MOUNT_NFS, "export FILE_STORAGE_DIR=/run/nfs",
        guest.pytest_script(["storage/test_storages_write.py", "-k",
                             "([file or -file]) and not inherits_the_acl"])]))


def test_acls_and_unmounts_on_the_nfs_of_the_kernel(program, workdir):
    require(guest.LINUX_5_10)
    vm = guest.Guest(guest.LINUX_5_10, workdir, os.path.dirname(program),
                     guest.NFS_MODULES)
    output = vm.run("\n".join([
        guest.MOUNT_NFS, guest.pytest_script(["platforms/in_nfs_guest.py"])]))
    assert " 2 passed" in output


@pytest.fixture(scope="module")
def arm64_build(tmp_path_factory):
    require(guest.ARM64_16K)
    directory = tmp_path_factory.mktemp("arm64")
    # "all" would start a second make, which compiles the same files at once.
    guest.build_for_arm64(directory, "all-am", *UNIT_TESTS)
    return directory


class Arm64(guest.Guest):
    def __init__(self, name, directory, build):
        machine, self.page_kib = ARM64[name]
        require(machine)
        super().__init__(machine, directory, build)

    def run(self, script, seconds=HOURS):
        output = super().run(
            "/run/busybox grep -m1 KernelPageSize /proc/self/smaps\n" + script,
            seconds)
        assert re.search(r"KernelPageSize: +%d kB" % self.page_kib, output)
        return output

    def carry(self, name, steps):
        """Runs a script's `steps` in the guest.  The step before them and the
        one after them run on this host, with the guest's disk."""
        script = ["tests/lib/" + name, guest.SCRATCH + "/carried"]

        def step_here(step):
            subprocess.run(
                ["unshare", "--mount", "--net", "sh", "-ec", ON_THE_DISK,
                 self.disk, guest.SCRATCH, sys.executable, *script, str(step)],
                cwd=TOP, check=True)

        step_here(steps[0] - 1)
        self.run("\n".join("/usr/bin/python3 %s %s %d" % (*script, step)
                           for step in steps))
        step_here(steps[-1] + 1)


@pytest.fixture(params=ARM64)
def arm64(request, arm64_build, workdir):
    return Arm64(request.param, workdir, arm64_build)


def test_arm64_unit_tests(arm64):
    output = arm64.run("\n".join(guest.BUILD + "/" + t for t in UNIT_TESTS))
    assert "SKIPPED" not in output


def test_arm64_reads_and_writes(arm64):
    arm64.pytest(["write/test_posix.py", "write/test_file_end.py",
                  "write/test_shared_files.py"], 3 * HOURS)


def test_state_moves_between_page_sizes_and_processors(arm64, program):
    arm64.carry("carried_state.py", [1])


def test_jobs_share_a_pool_across_page_sizes_and_processors(arm64, program):
    arm64.carry("carried_pool.py", [1, 2])
