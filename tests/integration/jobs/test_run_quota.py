"""Idle cached files never keep a job from starting.  A quota of Btrfs is real,
and statvfs() does not show it."""

import contextlib
import fcntl
import os
import signal
import subprocess
import threading

import pytest
from test_run_pool import MIB
from test_run_space import DAY, READ, SmallNode, node

import acached
from process import send

__all__ = ["node"]
full = pytest.mark.full


def shell(node: SmallNode, script: str) -> None:
    subprocess.run(["sh", "-ec", script], cwd=node.dir, check=True)


def charged_bytes(node: SmallNode) -> int:
    shown = subprocess.run("sync -f .; btrfs qgroup show --raw -f .",
                           shell=True, cwd=node.cache, check=True,
                           capture_output=True)
    return int(shown.stdout.splitlines()[-1].split()[1])


def set_quota(node: SmallNode, free_mib: int) -> None:
    """With 0, not even a directory can be created."""
    used = charged_bytes(node)
    shell(node, f"btrfs qgroup limit {used + free_mib * MIB} cache")
    if not free_mib:
        with pytest.raises(OSError, match="quota"):
            (node.cache / "directory").mkdir()


@pytest.fixture
def btrfs(node: SmallNode) -> SmallNode:
    shell(node, "umount cache; rm image; truncate -s 4G image; "
          "mkfs.btrfs -q image >/dev/null; mount -o loop image cache; "
          "btrfs quota enable cache; btrfs quota rescan -w cache >/dev/null")
    return node


@pytest.mark.parametrize("name, free_mib", [
    ("a", 0), ("a", 10), ("tiny", 0), pytest.param("tiny", 30, marks=full)])
def test_a_job_starts_on_a_full_quota(btrfs: SmallNode, name: str,
                                      free_mib: int) -> None:
    btrfs.put("a", 150 * MIB / btrfs.size)
    btrfs.read("a")
    set_quota(btrfs, free_mib)
    btrfs.sh(f"--ufs s3://bucket/{name} data --read-only", "ls data")
    assert btrfs.cached_bytes() > 40 * MIB
    btrfs.sh(f"--ufs s3://bucket/{name} data --read-only", READ)


def test_ended_jobs_keep_no_space_for_their_journals(btrfs: SmallNode) -> None:
    """Each job allocates a segment of 16 MiB, and writes a few blocks of it."""
    btrfs.put("a", 2 * MIB / btrfs.size, 4096)
    for kills in 0, 2:
        for _ in range(kills):
            btrfs.kill(btrfs.hold("a", "--read-only"))
        btrfs.read("a")
        assert charged_bytes(btrfs) < 8 * MIB
    segments = btrfs.root.glob("*/master/raft/0*")
    assert sum(path.stat().st_size > 8192 for path in segments) == 4


def test_a_killed_job_leaves_its_journals_space_to_the_next(
        btrfs: SmallNode) -> None:
    btrfs.put("a", 80 * MIB / btrfs.size)
    btrfs.read("a")  # A kill could precede the caching of the last file.
    btrfs.kill(btrfs.hold("a", "--read-only"))
    set_quota(btrfs, 24)
    assert btrfs.read("a") == 0


@pytest.mark.parametrize("is_warned", [False, True],
                         ids=["end", "warning signal"])
def test_a_job_outlasts_a_quota_that_fills_up(btrfs: SmallNode,
                                              is_warned: bool) -> None:
    """Btrfs needs new space even to overwrite a file."""
    task = btrfs.launch("--ufs s3://bucket/out out",
                        "trap '' USR1; echo; read line")
    assert task.stdout.readline(), task.communicate()
    set_quota(btrfs, 0)
    if is_warned:
        task.send_signal(signal.SIGUSR1)
        assert any("cannot record the warning signal" in line
                   for line in task.stderr)
    errors = task.communicate("\n")[1]
    assert task.returncode == 0, errors
    assert "warning signal" not in errors


def test_jobs_start_together_on_a_full_quota(btrfs: SmallNode) -> None:
    """The first job inherits all idle files."""
    btrfs.put("a", 300 * MIB / btrfs.size, 4 * MIB)
    btrfs.read("a")
    set_quota(btrfs, 0)
    tasks = [btrfs.launch("--ufs s3://bucket/a data --read-only",
                          "echo; read line") for _ in range(4)]
    for task in tasks:
        assert task.stdout.readline(), task.communicate()
    btrfs.release(*tasks)


@pytest.mark.parametrize("name", ["a", "tiny"], ids=["old slot", "new slot"])
def test_the_quota_fills_up_during_a_start(btrfs: SmallNode, name: str) -> None:
    """The start has found room, and waits for the account's directory."""
    def has_claimed() -> bool:
        files = [f"/proc/{pid}/fdinfo/*" for pid in acached.marked(task.mark)]
        return subprocess.run(f"cat /dev/null {' '.join(files)} | "
                              f"grep -q 'OFDLCK.*:{os.fstat(root).st_ino} '",
                              shell=True, check=False,
                              capture_output=True).returncode == 0

    btrfs.put("a", 150 * MIB / btrfs.size)
    btrfs.read("a")
    root = os.open(btrfs.root, os.O_RDONLY)
    fcntl.flock(root, fcntl.LOCK_EX)
    task = btrfs.launch(f"--ufs s3://bucket/{name} data --read-only", READ)
    acached.wait_for("the claim", has_claimed)
    send(acached.marked(task.mark), signal.SIGSTOP)
    set_quota(btrfs, 0)
    os.close(root)
    send(acached.marked(task.mark), signal.SIGCONT)
    btrfs.finish(task, last=False)


def test_leftovers_are_persisted_on_a_full_quota(btrfs: SmallNode) -> None:
    btrfs.put("a", 100 * MIB / btrfs.size)
    btrfs.kill(btrfs.hold("a", "-o write_type=must_cache",
                          READ + "; seq 1000000 >data/save"))
    set_quota(btrfs, 0)
    btrfs.sh("--ufs s3://bucket/a data", "seq 1000000 | cmp - data/save")


def test_a_job_starts_while_another_persists_leftovers(
        btrfs: SmallNode) -> None:
    """All idle files are in the slot that has the leftovers."""
    arrived, may_store = threading.Event(), threading.Event()

    def hold_uploads(request) -> None:
        if request.method == "PUT":
            arrived.set()
            may_store.wait()

    btrfs.put("a", 150 * MIB / btrfs.size)
    btrfs.kill(btrfs.hold("a", "-o write_type=must_cache",
                          READ + "; echo saved >data/save"))
    btrfs.s3.before = hold_uploads
    try:
        task = btrfs.launch("--ufs s3://bucket/a data", "cat data/save")
        acached.wait_for("the upload", arrived.is_set)
        set_quota(btrfs, 10)
        btrfs.sh("--ufs s3://bucket/tiny data --read-only", READ)
    finally:
        may_store.set()
    assert btrfs.finish(task, last=False) == "saved\n"


def test_a_start_waits_for_a_locked_slot(btrfs: SmallNode) -> None:
    """A job locks a slot some time before its collector starts."""
    def is_asked() -> bool:
        with open("/proc/locks") as locks:
            return any("OFDLCK" in line and line.endswith(request)
                       for line in locks)

    btrfs.put("a", 150 * MIB / btrfs.size)
    btrfs.read("a")
    request = f":{btrfs.root.stat().st_ino} {1 << 62} {1 << 62}\n"
    slot = os.open(next(btrfs.root.glob("*/slot")).parent, os.O_RDONLY)
    fcntl.flock(slot, fcntl.LOCK_EX)
    set_quota(btrfs, 10)
    task = btrfs.launch("--ufs s3://bucket/tiny data --read-only", READ)
    acached.wait_for("the request for space",
                     lambda: is_asked() or task.poll() is not None)
    os.close(slot)
    btrfs.finish(task, last=False)


def test_a_slow_start_does_not_ask_for_space(node: SmallNode) -> None:
    """The start waits for the account's directory while it claims its slots."""
    node.put("a", .1)
    reader = node.hold("a", "--read-only")
    root = os.open(node.root, os.O_RDONLY)
    fcntl.flock(root, fcntl.LOCK_EX)
    node.read("tiny")
    os.close(root)
    node.release(reader)
    assert node.read("a") == 0


def test_a_mount_gets_its_folder_on_a_full_quota(btrfs: SmallNode) -> None:
    btrfs.read("tiny")
    for _ in range(25):
        btrfs.plant(4 * MIB, DAY)
    set_quota(btrfs, 0)
    subprocess.run(
        ["sh", "-ec", '"$0" mount --cache-dir cache --ufs s3://bucket/tiny '
         'cache/data; cat cache/data/*; "$0" unmount cache/data',
         btrfs.program], cwd=btrfs.dir, env=btrfs.env, check=True, timeout=120)
    acached.wait_for("its end", lambda: not btrfs.processes())


@pytest.mark.parametrize("size", [0, MIB], ids=["inodes", "blocks"])
def test_a_job_starts_on_a_full_disk(node: SmallNode, size: int) -> None:
    node.format(inodes=2048)
    node.read("tiny")
    with contextlib.suppress(OSError):
        while True:
            node.plant(size, DAY)
    disk = os.statvfs(node.cache)
    assert not disk.f_favail or disk.f_bavail * disk.f_frsize < MIB
    node.put("a", .01)
    node.sh("--ufs s3://bucket/a data --read-only", READ)
