"""The disks on which `acached run` keeps its caches."""

import os
import shutil
import subprocess

import pytest

from user_hosts import UID, UserHosts

RUN = "acached run --cache-dir disk --ufs ./{0} data -- {1}"


@pytest.fixture
def site(cluster):
    made = UserHosts(cluster)
    del made.env["ACACHED_WORKER_CAPACITY"]
    for name in ("disk", "large", "small", "next"):
        (made.home / name).mkdir()
        os.chown(made.home / name, UID, UID)
    return made


def test_a_network_disk_causes_a_warning(site):
    if not shutil.which("bindfs"):
        pytest.skip("bindfs is not installed (contrib/install-deps --test)")
    disk = site.home / "disk"
    subprocess.run(["bindfs", disk, disk], env=site.env, check=True)
    assert "on a network file system" in site.sh(RUN.format("next", "true"))
    assert os.listdir(disk) == [f"acached-{UID}-node1"]


def test_the_directory_of_another_user_is_refused(site):
    (site.home / f"disk/acached-{UID}").mkdir()
    assert "only you can write" in site.sh(RUN.format("next", "true"),
                                           status=125)


def test_a_comma_in_the_path_is_refused(site):
    assert "must not contain a comma" in site.sh(
        "acached run --cache-dir a,b --ufs ./next data -- true", status=125)


def test_large_idle_caches_leave_a_crowded_tmpfs(site):
    site.sh("mount -t tmpfs -o size=256M none disk", root=True)
    for name in ("small", "large"):
        assert "is a tmpfs" in site.sh(RUN.format(
            name, f"sh -c 'ln -s $ACACHED_STATE_DIR {name}.slot'"))
    site.sh("fallocate -l 140M large.slot/worker/cache/blocks")
    site.sh(RUN.format("next", "test -e small.slot -a ! -e large.slot"))
