"""An image with fixed times is swapped for one with the same versions."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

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


def test_a_cluster_reads_it_after_a_new_mount(cluster: Any) -> None:
    """This is the remedy in risks.md."""
    cluster.start()
    for text in "one", "two":
        with image(Path(cluster.dir), text, KERNEL, "source"):
            cluster.fs("mount", "/m", f"file://{cluster.dir}/source")
            assert Path(cluster.at("m/f")).read_text() == text
            cluster.fs("unmount", "/m")
