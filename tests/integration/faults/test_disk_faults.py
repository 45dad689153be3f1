"""Disks that fail below a running cluster: below journals, logs and caches."""

import contextlib
import errno
import fcntl
import json
import mmap
import os
import re
import shutil
import struct
import subprocess

import acached
import data
import library
import pytest
from fault_fs import CHANGES, FaultFs, WRITE
from fileio import get, noise, put
from quorum import Masters


@pytest.fixture
def source(workdir):
    top = os.path.join(workdir, "source")
    return top, data.make_tree(top)


@pytest.fixture
def journal_disk(workdir, cluster):
    """What is below the master's raft/."""
    if not os.access("/dev/fuse", os.W_OK):
        pytest.skip("no /dev/fuse on this machine")
    disk = FaultFs(workdir, os.path.join(cluster.state, "master/raft"))
    try:
        yield disk
    finally:
        cluster.destroy()
        disk.close()


def mounted(cluster):
    return {m["path"] for m in cluster.fs_json("mount")}


def test_a_journal_that_cannot_be_written_stops_the_master_only(
        cluster, journal_disk, source):
    top, _ = source
    cluster.start("--ufs", "file://" + top)
    cluster.fs("mount", "/before", "file://" + top)
    acached.read_all(cluster.mountpoint, top)
    before = mounted(cluster)
    old = cluster.child("master")
    journal_disk.fail(WRITE, errno.EIO, b"open-")
    late = subprocess.Popen(
        [cluster.program, "fs", "mount", "--state", cluster.state, "/late",
         "file://" + top], env=cluster.env(), stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL)
    try:
        acached.wait_for("the master to end", lambda: not acached.alive(old))
    finally:
        journal_disk.heal()
    said = re.findall(r"master cannot continue.*", cluster.log_text())
    assert said and said[0].endswith(
        "the log cannot be written: Input/output error\""), said
    acached.read_all(cluster.mountpoint, top)
    acached.wait_for("the master again", lambda: cluster.fs(
        "ls", "/", check=False).returncode == 0, seconds=60)
    late.wait(60)
    assert mounted(cluster) - {"/late"} == before
    cluster.fs("mount", "/after", "file://" + top)
    assert "/after" in mounted(cluster)
    acached.read_all(cluster.mountpoint, top)


@pytest.mark.parametrize("calls, error", [
    (WRITE, errno.EIO), (WRITE, errno.ENOSPC), (CHANGES, errno.EROFS)])
def test_one_of_three_masters_whose_disk_fails_is_no_loss(
        cluster, journal_disk, source, calls, error):
    """It leads, ends with the reason, and comes back when that is mended.  A
    write of the log is its own fsync."""
    top, _ = source
    masters = Masters(cluster)
    first = masters["first"]
    first.state = cluster.state  # where the disk is that can fail
    masters.start_all()
    masters.write("/before", top)
    journal_disk.fail(calls, error, b"")
    for i in range(20):
        masters.write("/late%d" % i, top)
    if first.started.process.poll() is None:  # it follows, if it did not end
        assert masters.leader() != "first"
        first.kill()
    else:
        assert os.strerror(error) in first.started.tail()
        cluster.started.remove(first.started)
    journal_disk.heal()
    first.restart()
    masters.wait_voters(3)
    acached.wait_for("it has caught up", lambda: masters.quorum()["first"].get(
        "behind") == 0, 30)
    masters.run("admin", "quorum", "transfer", first.address)
    assert masters.mounts() == {"/before"} | {
        "/late%d" % i for i in range(20)}


def test_a_full_disk_below_the_logs_stops_no_role(cluster, source):
    """Logs that lead to /dev/full are as those on a full disk."""
    top, _ = source
    logs = os.path.join(cluster.state, "log")
    os.makedirs(logs)
    for name in ("acached", "master", "worker", "fuse"):
        os.symlink("/dev/full", os.path.join(logs, name + ".log"))
    cluster.run("--role=master,worker,fuse", "--state", cluster.state, "--ufs",
                "file://" + top, "--background", cluster.mountpoint)
    acached.read_all(cluster.mountpoint, top)
    for role in ("worker", "master"):
        old = cluster.child(role)
        assert os.readlink("/proc/%d/fd/2" % old) == "/dev/full"
        cluster.kill(role)
        cluster.wait_restarted(role, old, 30)
        acached.read_all(cluster.mountpoint, top)


def test_a_dump_shows_what_is_only_on_disk_too(cluster, workdir):
    """More than the 8 MiB of the journal that the master has in memory."""
    top = os.path.join(workdir, "source")
    links = 2600
    os.makedirs(top)
    for n in range(links):
        os.symlink("%d/" % n + "x/" * 1900, os.path.join(top, "l%d" % n))
    cluster.start("--ufs", "file://" + top, mountpoint=False)
    cluster.fs("loadMetadata", "-R", "/", seconds=120)
    (raft,) = [os.path.join(where, "raft") for where, dirs, _ in
               os.walk(cluster.state) if "raft" in dirs]
    assert sum(os.path.getsize(os.path.join(raft, n))
               for n in os.listdir(raft)) > 9 << 20
    indexes, counts = [], {"cluster": 0, "learn": 0}
    for line in cluster.admin("journal", "dump", seconds=120) \
            .stdout.splitlines():
        record = json.loads(line)
        indexes.append(record["index"])
        if record["record"] == "learn":
            counts["learn"] += record["count"]
        elif record["record"] == "cluster":
            counts["cluster"] += 1
    assert indexes == sorted(indexes)
    assert counts == {"cluster": 1, "learn": links}


# ---- cache disks ----

FILES = {"f%d" % i: noise(300000, i) for i in range(6)}


class OtherHost(acached.NamedHost):
    address = "127.0.0.1"


class CacheDisk:
    """An ext4 on a loop device."""

    def __init__(self, where):
        self.where, self.cache = where, where + "/cache"
        self.sh('mkdir "$1"; truncate -s 512M "$1.img"; mkfs.ext4 -q "$1.img"; '
                'mount -o loop,errors=continue "$1.img" "$1"')

    def sh(self, script):
        subprocess.run(["sh", "-ec", script, "sh", self.where], check=True)

    def forget_pages(self):
        self.sh('sync -f "$1"; find "$1/cache" -type f -exec '
                'dd if={} iflag=nocache count=0 status=none ";"')

    def shut_down(self):
        fd = os.open(self.where, os.O_RDONLY)
        fcntl.ioctl(fd, 0x8004587d, struct.pack("I", 2))  # EXT4_IOC_SHUTDOWN
        os.close(fd)

    def fail_reads(self):
        """The file system stays up, and all that is beyond the device fails."""
        self.sh('truncate -s 0 "$1.img"; '
                'losetup -c "$(findmnt -no SOURCE "$1")"')

    def turn_read_only(self):
        self.sh('mount -o remount,errors=remount-ro "$1"; '
                'device=$(findmnt -no SOURCE "$1"); '
                'echo test >"/sys/fs/ext4/${device##*/}/trigger_fs_error"')

    def vanish(self):
        """It cannot be created again."""
        os.mkdir(self.where + "/old")
        os.rename(self.cache, self.where + "/old/cache")
        put(self.cache, b"")
        shutil.rmtree(self.where + "/old")


@pytest.fixture
def cache_disk(workdir, cluster):
    if os.geteuid() or not os.path.exists("/dev/loop-control"):
        pytest.skip("a loop device needs root")
    os.makedirs(cluster.storage)
    for name, content in FILES.items():
        put(os.path.join(cluster.storage, name), content)
        # A file that has just changed gets no passthrough.
        os.utime(os.path.join(cluster.storage, name), (1e9, 1e9))
    disk = CacheDisk(os.path.join(workdir, "disk"))
    try:
        yield disk
    finally:
        cluster.destroy()
        disk.sh('umount -l "$1"')


def read_files(top):
    assert all(get(os.path.join(top, n)) == c for n, c in FILES.items())


def start_with_grants(cluster, disk, *more):
    cluster.start("--ufs", "file://" + cluster.storage, "--set",
                  "worker.dirs=%s=30M" % disk.cache, *more)
    cluster.fs("load", "/")
    cluster.wait_idle()
    read_files(cluster.mountpoint)
    disk.forget_pages()


def open_passed(cluster):
    """Opens f0 with passthrough, if the kernel has that; or returns None."""
    def count():
        (of,) = cluster.admin_json("metrics", "--target", "fuse").values()
        return sum(of.get('acached_fuse_passthrough_total{outcome="%s"}' % o, 0)
                   for o in ("used", "no_kernel"))

    before = count()
    f = open(cluster.at("f0"), "rb")
    return f if count() > before else f.close()


def wait_named(cluster, disk):
    acached.wait_for("health names the disk", lambda: disk.cache in json.dumps(
        cluster.report()["health"]), 30)


@pytest.mark.parametrize("fault", ["shut_down", "fail_reads", "turn_read_only",
                                   "vanish"])
def test_a_cache_disk_that_nobody_uses_is_named(cluster, cache_disk, fault):
    start_with_grants(cluster, cache_disk)
    reader = library.Library(library.beside(cluster.program),
                             state_dir=cluster.state)
    opened = {name: reader.open("/" + name) for name in FILES}
    for f in opened.values():
        f.read(1, 0)
    cache_disk.forget_pages()
    getattr(cache_disk, fault)()
    wait_named(cluster, cache_disk)
    read_files(cluster.mountpoint)
    for name, f in opened.items():
        assert f.read(1 << 20, 0) == FILES[name]
        f.close()
    reader.disconnect()


@pytest.mark.parametrize("fault", ["shut_down", "fail_reads"])
def test_the_next_open_avoids_a_failed_disk(cluster, cache_disk, fault):
    start_with_grants(cluster, cache_disk)
    getattr(cache_disk, fault)()
    for name in FILES:
        with contextlib.suppress(OSError):
            get(cluster.at(name))
        assert get(cluster.at(name)) == FILES[name]


@pytest.mark.parametrize("fault", ["shut_down", "fail_reads"])
@pytest.mark.parametrize("in_memory", [False, True])
def test_other_hosts_see_no_error(cluster, cache_disk, fault, in_memory):
    cluster.master_node()
    cluster.worker_node("w", "--set", "worker.dirs=%s=30M" % cache_disk.cache)
    cluster.wait_workers(1)
    cluster.fs("mount", "/", "file://" + cluster.storage)
    cluster.fs("load", "/")
    node = cluster.fuse_node("f", host=OtherHost("other"))
    if not in_memory:
        cache_disk.forget_pages()
    getattr(cache_disk, fault)()
    read_files(node.at())


@pytest.mark.parametrize("fault", ["shut_down", "fail_reads"])
@pytest.mark.parametrize("options", ["ro", "writable"])
def test_an_open_file_of_a_failed_disk_can_be_opened_again(
        cluster, cache_disk, options, fault):
    start_with_grants(cluster, cache_disk, "-o", options)
    with acached.wait_for("passthrough", lambda: open_passed(cluster)) as first:
        inode = os.fstat(first.fileno()).st_ino
        getattr(cache_disk, fault)()
        if fault == "fail_reads":  # Nothing shows it before a read.
            wait_named(cluster, cache_disk)
        with open(cluster.at("f0"), "rb") as f, \
                mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as m:
            # A write gives EFAULT where an access would give SIGBUS.
            put(cluster.dir + "/mapped", m)
            assert f.read() == get(cluster.dir + "/mapped") == FILES["f0"]
            assert os.fstat(f.fileno()).st_ino == inode
    read_files(cluster.mountpoint)


def test_the_other_disk_takes_over(cluster, cache_disk):
    other = cluster.dir + "/other"
    cluster.start("--ufs", "file://" + cluster.storage, "-o", "writable",
                  "--set", "worker.dirs=%s=30M,%s=30M" % (cache_disk.cache,
                                                          other))
    read_files(cluster.mountpoint)
    cache_disk.shut_down()
    wait_named(cluster, cache_disk)
    health = cluster.report()["health"]
    assert health["verdict"] == "degraded" and other not in json.dumps(health)
    cluster.fs("load", "/")
    for name, content in FILES.items():
        put(cluster.at("new-" + name), content)
    cluster.fs("persist", "/")
    for name, content in FILES.items():
        assert get(cluster.storage + "/new-" + name) == content
        os.unlink(os.path.join(cluster.storage, name))
    read_files(cluster.mountpoint)


def test_a_repaired_disk_still_has_its_unpersisted_files(cluster, cache_disk):
    cluster.master_node("--set", "replication.durable=1")
    worker = cluster.worker_node("w", "--set",
                                 "worker.dirs=%s=30M" % cache_disk.cache)
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/",
               "file://" + cluster.storage)
    node = cluster.fuse_node("f", "-o", "writable")
    put(node.at("saved"), FILES["f0"])
    cache_disk.shut_down()
    wait_named(cluster, cache_disk)
    with pytest.raises(OSError):
        put(node.at("refused"), b"x")
    read_files(node.at())
    acached.wait_for("the loss is reported", lambda: "files_lost" in
                     json.dumps(cluster.report()["health"]), 60)
    worker.kill()
    cache_disk.sh('umount "$1"; mount -o loop "$1.img" "$1"')
    worker.restart()
    acached.wait_for("health", lambda: cluster.report()["health"]["verdict"]
                     == "healthy", 60)
    acached.forget_pages(node.at(), ["saved"])
    assert get(node.at("saved")) == FILES["f0"]


@pytest.mark.parametrize("fault", ["shut_down", "fail_reads"])
def test_a_job_outlives_its_cache_disk(cluster, cache_disk, fault):
    """Its journal is on another disk."""
    compare = "diff -r data %s" % cluster.storage
    task = subprocess.Popen(
        [os.path.abspath(cluster.program), "run", "--read-only", "--cache-dir",
         "cache", "--set", "worker.dirs=%s=30M" % cache_disk.cache,
         "--ufs", cluster.storage, "./data", "--", "sh", "-ec",
         f"$0 fs load data >&2; {compare}; echo; read x; "
         f"{compare} >&2 || {compare}", os.path.abspath(cluster.program)],
        cwd=cluster.dir, env=cluster.env(HOME=cluster.dir), text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert task.stdout.readline() == "\n", task.communicate()[1]
    cache_disk.forget_pages()
    getattr(cache_disk, fault)()
    errors = task.communicate("\n", timeout=120)[1]
    assert task.returncode == 0 and "disk has failed" in errors, errors


def test_unpersisted_files_leave_a_failed_disk(cluster, cache_disk):
    """The other worker has the second replica."""
    cluster.master_node("--set", "replication.durable=2")
    cluster.worker_node("w0", "--set", "worker.dirs=%s=30M" % cache_disk.cache)
    other = cluster.worker_node("w1")
    cluster.wait_workers(2)
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/",
               "file://" + cluster.storage)
    node = cluster.fuse_node("f", "-o", "writable")
    cluster.fs("load", "/")
    put(node.at("saved"), FILES["f0"])
    cluster.worker_node("w2")
    cluster.wait_workers(3)
    cache_disk.shut_down()
    wait_named(cluster, cache_disk)
    read_files(node.at())
    acached.wait_for("the third worker has a replica", lambda: any(
        w["id"] == 3 and w["numbers"]["drafts"]
        for w in cluster.workers().values()), 60)
    other.kill()
    assert get(node.at("saved")) == FILES["f0"]
