"""The disks on which `acached run` keeps its caches."""

import os
import shutil
import subprocess

import pytest
from test_run import Job

import acached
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


def test_the_oldest_idle_cache_leaves_a_crowded_tmpfs(site):
    site.sh("mount -t tmpfs -o size=256M none disk", root=True)
    for name in ("large", "small"):
        assert "is a tmpfs" in site.sh(RUN.format(
            name, f"sh -c 'ln -s $ACACHED_STATE_DIR {name}.slot'"))
    blocks = "{}.slot/worker/cache/00/blocks".format
    for name, size in ("large", 120), ("small", 20):
        site.sh(f"mkdir {os.path.dirname(blocks(name))}; "
                f"fallocate -l {size}M {blocks(name)}")
    site.sh(RUN.format("next", "true"))
    site.sh(f"test -e {blocks('small')} -a ! -e {blocks('large')}")


@pytest.fixture
def small_disk_job(cluster):
    job = Job(cluster)
    job.env = {k: v for k, v in job.env.items() if "ACACHED_WORKER" not in k}
    subprocess.run("mkdir cache; truncate -s 600M image; mkfs.ext4 -qm0 image;"
                   "mount -o loop image cache", shell=True, cwd=job.dir,
                   check=True)
    yield job
    subprocess.run(["umount", "-l", job.dir / "cache"], check=True)


def test_the_cache_of_another_job_makes_room_for_a_save(small_disk_job):
    """The file is larger than the free space."""
    job, size = small_disk_job, 130 << 20
    for n in range(51):
        with open(job.source / str(n), "wb") as f:
            f.write(b"x" * (8 << 20))
    # Reads alone would not cache files that are less than 2 s old.
    reader = job.start(
        "$0 fs load data >&2; cat data/* >/dev/null; echo; read line",
        "--read-only", "--cache-size=100%")
    assert reader.stdout.readline(), reader.communicate()
    acached.wait_for("a full disk",
                     lambda: shutil.disk_usage(job.dir / "cache").free < size)
    (job.dir / "out").mkdir()
    job.storage = ["--ufs", "./out"]
    job.finish(job.start(f"yes | head -c {size} >data/save"), last=False)
    assert (job.dir / "out/save").read_bytes() == b"y\n" * (size // 2)
    job.finish(reader, text="\n", last=False)


@pytest.mark.full
def test_a_save_leaves_room_on_a_disk_without_caches(small_disk_job):
    job = small_disk_job
    subprocess.run(["fallocate", "-l450M", job.dir / "cache/other"], check=True)
    task = job.start("yes | head -c 200M >data/save || df -m --output=avail "
                     "cache; rm data/save")
    out, errors = task.communicate(timeout=120)
    assert int(out.split()[1]) > 30 and "--cache-dir" in errors


@pytest.mark.parametrize("options, reason", [
    ((), "other users and programs leave"),
    (("--set=worker.min-free=0",), None),
    (("--cache-size=10M",), None),
    (("--cache-size=150M",), "worker.min-free keeps the rest"),
    (("--cache-size=1T", "--set=worker.min-free=0"), "available; free some")])
def test_a_smaller_cache_is_reported(small_disk_job, options, reason):
    job = small_disk_job
    subprocess.run(["fallocate", "-l350M", job.dir / "cache/other"], check=True)
    job.finish(job.start("true", *options), last=False)
    assert job.errors.count("warning") == bool(reason), job.errors
    assert not reason or reason in job.errors
