"""The cache keeps part of a shared disk free (worker.min-free)."""

import os
import shutil
import subprocess

import pytest

import acached
import data
from fileio import get, put

pytestmark = pytest.mark.root

MIB = 1 << 20


class Site:
    """A cache of 40 MiB on a disk of 100 MiB, filled from a bucket."""

    def __init__(self, cluster, bucket, workdir, files, size, *settings):
        self.cluster = cluster
        self.top = os.path.join(workdir, "source")
        self.disk = os.path.join(workdir, "disk")
        self.names = data.make_tree(self.top, files, sizes=(size,))
        bucket.upload(self.top, self.names)
        os.mkdir(self.disk)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m", "none",
                        self.disk], check=True)
        self.others_use(0)
        cluster.start_writable(
            "--set", "worker.dirs=%s/cache=40M:ssd" % self.disk, *settings)
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
        self.fill(30)

    def others_use(self, mib):
        self.others = mib
        put(self.disk + "/images", bytes(mib * MIB))

    def free(self):
        return shutil.disk_usage(self.disk).free / MIB

    def cached(self):
        return 100 - self.others - self.free()

    def epoch(self):
        for name in self.names:
            with open(self.cluster.at("s3", name), "rb") as f:
                assert f.read() == get(os.path.join(self.top, name))
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def fill(self, mib):
        def is_filled():
            self.epoch()
            return self.cached() >= mib
        acached.wait_for("%d MiB are cached" % mib, is_filled)

    def wait_free(self, mib):
        acached.wait_for("%d MiB are free" % mib, lambda: self.free() >= mib)


@pytest.mark.parametrize("files, size, settings, free", [
    (140, MIB // 4, (), 16),
    (1, 50 * MIB, ("--set", "worker.min-free=25M"), 25)])
def test_the_cache_shrinks_and_grows_again(cluster, bucket, workdir, files,
                                           size, settings, free):
    site = Site(cluster, bucket, workdir, files, size, *settings)
    site.epoch()  # Cached files are now granted to the mountpoint.
    site.others_use(58)
    site.wait_free(free)
    site.fill(10)
    site.wait_free(free)
    assert "worker.min-free" in cluster.log_text()
    site.others_use(0)
    site.fill(30)


def test_written_files_may_use_the_free_space(cluster, bucket, workdir):
    site = Site(cluster, bucket, workdir, 35, MIB)
    site.others_use(58)
    site.wait_free(16)
    content = os.urandom(33 * MIB)
    put(cluster.at("checkpoint"), content)
    acached.wait_for("only the written file is left",
                     lambda: site.cached() < 35)
    assert get(cluster.at("checkpoint")) == content


def test_a_nearly_full_disk_still_caches(cluster, bucket, workdir):
    site = Site(cluster, bucket, workdir, 140, MIB // 4,
                "--set", "worker.min-free=60%")
    site.others_use(50)
    site.wait_free(46)
    site.fill(1)


def test_a_cache_that_others_have_crowded_out_is_a_fault(cluster, bucket,
                                                         workdir):
    def faults():
        return [r["fault"] for r in cluster.report()["health"]["reasons"]]

    site = Site(cluster, bucket, workdir, 32, MIB)
    for others, expected in (58, []), (88, ["cache_dir_failed"]), (0, []):
        cluster.wait_idle()  # The last files may still be entering the cache.
        cluster.fs("free", "/s3")
        acached.wait_for("the cache is empty", lambda: site.cached() < 5)
        site.others_use(others)

        def agrees(expected=expected, fits=not others):
            loaded = not cluster.fs("load", "/s3", check=False).returncode
            cluster.wait_idle()
            return loaded == fits and faults() == expected
        acached.wait_for("the health is %s" % expected, agrees)


@pytest.mark.parametrize("min_free", ["25%", "25M"])
def test_inodes_stay_free_too(cluster, bucket, workdir, min_free):
    def free_inodes():
        return os.statvfs(site.disk).f_favail

    site = Site(cluster, bucket, workdir, 560, MIB // 16,
                "--set", "worker.min-free=" + min_free)
    subprocess.run(["mount", "-o", "remount,nr_inodes=900", site.disk],
                   check=True)
    acached.wait_for("a quarter is free", lambda: free_inodes() >= 225)
    site.epoch()
    cluster.wait_idle()
    assert 225 <= free_inodes() < 450


def test_a_full_disk_is_used_as_soon_as_it_has_room(cluster, bucket, workdir):
    def has_failed(times):
        site.epoch()
        return cluster.log_text().count("disk full or read-only") == times

    site = Site(cluster, bucket, workdir, 35, MIB, "--set", "worker.min-free=0")
    for episode in 1, 2:
        cluster.wait_idle()  # The last files may still be entering the cache.
        cluster.fs("free", "/s3")
        site.wait_free(98)
        site.others_use(95)
        acached.wait_for("the disk is full", lambda n=episode: has_failed(n))
        site.others_use(0)
        site.fill(30)
