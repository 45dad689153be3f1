"""An image with fixed times is swapped for one with the same versions."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import acached
import released

pytestmark = pytest.mark.root
KERNEL = "mount -o loop,ro"


@contextlib.contextmanager
def image(top: Path, text: str, mounter: str, at: str) -> Iterator[None]:
    subprocess.run(f"""set -e; mkdir -p tree '{at}'; printf {text} >tree/f
        mksquashfs tree {text} -all-time 1000 -mkfs-time 1000 -quiet -mem 64M
        {mounter} {text} '{at}'""", shell=True, cwd=top, check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", top / at], check=True)


@pytest.mark.parametrize("mounter, below", [
    (KERNEL, "a b/c"), ("squashfuse", "."), ("squashfuse", "a")])
def test_a_run_reads_the_new_image(program: str, workdir: str, mounter: str,
                                   below: str) -> None:
    Path(workdir, "link").symlink_to("source")
    for text in "one", "two":
        with image(Path(workdir), text, mounter, f"source/{below}"):
            assert subprocess.check_output(
                [program, "run", "--cache-dir=cache", "--cache-size=500M",
                 "--ufs", f"file://{workdir}/link", "m", "--read-only", "--",
                 "cat", f"m/{below}/f"], cwd=workdir, text=True) == text


@pytest.mark.parametrize("access", ["ro", "rw"])
def test_a_stalled_mount_below_the_storage_delays_no_run(program, workdir,
                                                         access):
    stalled = Path(workdir, "source/a/b/unused")
    stalled.mkdir(parents=True)
    fd = os.open("/dev/fuse", os.O_RDWR)  # Nobody reads its requests.
    subprocess.run(["mount", "-i", "-t", "fuse.sshfs", "host:", stalled, "-o",
                    f"{access},fd={fd},rootmode=40000,user_id=0,group_id=0"],
                   pass_fds=[fd], check=True)
    try:
        for _ in "cold", "warm":
            subprocess.run(
                [program, "run", "--cache-dir=cache", "--cache-size=500M",
                 "--ufs", "source", "m", "--read-only", "--", "true"],
                cwd=workdir, check=True, timeout=60)
    finally:
        os.close(fd)
        subprocess.run(["umount", "-cl", stalled], check=True)


def await_text(path: str, text: str) -> None:
    def has_it() -> bool:
        with contextlib.suppress(OSError):
            return Path(path).read_text() == text
        return False

    acached.wait_for(f"{text} in {path}", has_it)


@pytest.mark.parametrize("mounter, below", [
    (KERNEL, "."), (KERNEL, "a b/c"), ("squashfuse", "."), ("squashfuse", "a")])
def test_a_cluster_reads_it_after_a_refresh(cluster: Any, mounter: str,
                                            below: str) -> None:
    """The last swap happens while the cluster is stopped."""
    cluster.start()
    for text in "one", "two", "six", "ten":
        if text == "ten":
            cluster.stop()
        with image(Path(cluster.dir), text, mounter, f"source/{below}"):
            if text == "one":
                cluster.fs("mount", "/m", f"file://{cluster.dir}/source")
            elif text == "ten":
                cluster.start()
            cluster.fs("ls", "-f", os.path.normpath(f"/m/{below}"))
            await_text(cluster.at("m", below, "f"), text)
            cluster.wait_idle()


def test_an_image_that_is_rewritten_under_its_loop_device(cluster: Any) -> None:
    top = Path(cluster.dir)
    cluster.start()
    for text in "one", "two":
        with image(top, text, KERNEL, "source"):
            pass
    device = subprocess.check_output(
        ["losetup", "--find", "--show", top / "one"], text=True).strip()
    try:
        for text in "one", "two":
            subprocess.run(f"""set -e; dd if={text} of={device} conv=fsync
                mount -o ro {device} source""", shell=True, cwd=top, check=True)
            cluster.fs("mount", "/m", f"file://{top}/source")
            cluster.fs("ls", "-f", "/m")
            await_text(cluster.at("m/f"), text)
            cluster.wait_idle()
            subprocess.run(["umount", top / "source"], check=True)
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)


def test_a_writable_image_with_fixed_times(cluster: Any) -> None:
    cluster.start()
    for text in "one", "two":
        subprocess.run(f"""set -e; export E2FSPROGS_FAKE_TIME=1000
            mkdir -p source; printf {text} >f; mkfs.ext4 -q {text} 8M
            debugfs -w -R 'write f f' {text}; mount -o loop {text} source""",
                       shell=True, cwd=cluster.dir, check=True)
        cluster.fs("mount", "/m", f"file://{cluster.dir}/source")
        cluster.fs("ls", "-f", "/m")
        await_text(cluster.at("m/f"), text)
        cluster.wait_idle()
        subprocess.run(["umount", f"{cluster.dir}/source"], check=True)


def test_new_bytes_are_never_cached_as_the_old_version(cluster: Any) -> None:
    cluster.start()
    with image(Path(cluster.dir), "one", KERNEL, "source"):
        cluster.fs("mount", "/m", f"file://{cluster.dir}/source")
        cluster.fs("ls", "/m")
    with image(Path(cluster.dir), "two", KERNEL, "source"):
        before = cluster.fs_json("stat", "/m/f")
        await_text(cluster.at("m/f"), "two")
        assert cluster.fs_json("stat", "/m/f")["id"] != before["id"]


def test_a_worker_of_the_last_release_reads_an_image(cluster: Any) -> None:
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    cluster.master_node()
    new, cluster.program = cluster.program, old
    cluster.worker_node("old")
    cluster.program = new
    cluster.wait_workers(1)
    with image(Path(cluster.dir), "one", KERNEL, "source"):
        cluster.fs("mount", "/m", f"file://{cluster.dir}/source")
        assert cluster.fs("cat", "/m/f").stdout == "one"


def shell(cluster: Any, script: str) -> None:
    subprocess.run(["sh", "-ec", script], cwd=cluster.dir, check=True)


def test_a_write_to_a_loop_mount_changes_no_other_file(cluster: Any) -> None:
    """The worker first sees the image's file after the write has changed it."""
    cluster.start()
    shell(cluster, """export E2FSPROGS_FAKE_TIME=1000
        mkdir -p source; printf one >f; mkfs.ext4 -q one 8M
        debugfs -w -R 'write f f' one; mount -o loop one source""")
    try:
        cluster.fs("mount", "/m", f"file://{cluster.dir}/source")
        before = refreshed_id(cluster)
        shell(cluster, "echo >source/log; sync -f source")
        assert cluster.fs("cat", "/m/f").stdout == "one"
        # A change of the table of mounts renews all stamps.
        shell(cluster, "mount --bind f f; umount f")
        assert refreshed_id(cluster) == before
    finally:
        shell(cluster, "umount -l source")


def refreshed_id(cluster: Any) -> int:
    cluster.fs("ls", "-f", "/m")
    return cluster.fs_json("stat", "/m/f")["id"]


@pytest.mark.parametrize("is_mounted", [True, False])
def test_accepting_a_root_keeps_images_apart(cluster: Any,
                                             is_mounted: bool) -> None:
    accept = "updateMount", "/m", "--option", "acached.root=current"
    cluster.start()
    with image(Path(cluster.dir), "one", KERNEL, "source"):
        cluster.fs("mount", "/m", f"file://{cluster.dir}/source")
        assert cluster.fs("cat", "/m/f").stdout == "one"
    if not is_mounted:
        cluster.fs(*accept)
    with image(Path(cluster.dir), "two", KERNEL, "source"):
        if is_mounted:
            cluster.fs(*accept)
        cluster.fs("ls", "-f", "/m")
        assert cluster.fs("cat", "/m/f").stdout == "two"


def test_the_same_image_keeps_its_versions(cluster: Any) -> None:
    cluster.start()
    with image(Path(cluster.dir), "one", KERNEL, "source"):
        cluster.fs("mount", "/m", f"file://{cluster.dir}/source")
        before = refreshed_id(cluster)
        shell(cluster, f"umount source; {KERNEL} one source")
        assert cluster.fs("cat", "/m/f").stdout == "one"
        acached.wait_for("the cached file", lambda: cluster.fs_json(
            "stat", "/m/f")["cached"] == "all")
        shell(cluster, f"umount -l source; {KERNEL} one source")
        assert refreshed_id(cluster) == before
        assert cluster.fs_json("stat", "/m/f")["cached"] == "all"


@pytest.mark.parametrize("change", [
    "cp -p two new; mv new one", "dd if=two of=one conv=notrunc",
    "mount --bind two one"], ids=["replaced", "rewritten", "covered"])
def test_an_old_mount_is_not_taken_for_the_new_file(cluster: Any,
                                                    change: str) -> None:
    top = Path(cluster.dir)
    cluster.start()
    with image(top, "two", KERNEL, "source"):
        pass
    with image(top, "one", KERNEL, "source"):
        cluster.fs("mount", "/m", f"file://{top}/source")
        assert cluster.fs("cat", "/m/f").stdout == "one"
        shell(cluster, change)
        # A change of the table of mounts renews all stamps.
        shell(cluster, "mount --bind tree tree; umount tree")
        cluster.fs("ls", "-f", "/m")
        await_text(cluster.at("m/f"), "one")
        cluster.wait_idle()
        shell(cluster, f"umount source; {KERNEL} one source")
        cluster.fs("ls", "-f", "/m")
        assert cluster.fs("cat", "/m/f").stdout == "two"
    subprocess.run(["umount", "-ql", top / "one"], check=False)


def test_two_images_in_one_file(cluster: Any) -> None:
    top = Path(cluster.dir)
    cluster.start()
    for text in "one", "two":
        with image(top, text, KERNEL, "source"):
            pass
    shell(cluster, "cat one two >both")
    for text, offset in ("one", 0), ("two", (top / "one").stat().st_size):
        shell(cluster, f"{KERNEL},offset={offset} both source")
        cluster.fs("mount", "/m", f"file://{top}/source")
        cluster.fs("ls", "-f", "/m")
        assert cluster.fs("cat", "/m/f").stdout == text
        shell(cluster, "umount -l source")


def test_an_overlay_costs_no_table_of_mounts_per_file(cluster: Any) -> None:
    """With xino=off, the device of its files is not in that table."""
    def bytes_read() -> int:
        return int(Path(f"/proc/{master.pid}/io").read_text().split()[1])

    top, files = Path(cluster.dir), 300
    shell(cluster, f"mkdir tree empty source; cd tree; touch $(seq {files})")
    master = cluster.master_node()
    with image(top, "one", KERNEL, "lower"):
        shell(cluster, "mount -t overlay o -o lowerdir=lower:empty,xino=off "
              "source")
        try:
            cluster.fs("mount", "/m", f"file://{top}/source")
            before = bytes_read()
            cluster.fs("ls", "-f", "/m")
            table = len(Path("/proc/self/mountinfo").read_bytes())
            assert bytes_read() - before < table * files / 10
        finally:
            shell(cluster, "umount -l source")
