"""What programs see of a mountpoint: requests a file costs, standard programs,
signals, attributes, and a child that dies under open files."""

import errno
import mmap
import os
import random
import re
import signal
import subprocess
import sys
import threading
import time
import urllib.request

import acached
import data
import kernels
import pytest
from fuse_counters import (cost_of, glob_one, metrics, requests, settle,
                           wait_sessions)
from process import die_with_parent


@pytest.fixture
def local(cluster, tree):
    """local(argument...) serves the tree of a directory at /; its source."""
    top, names = tree

    def start(*more):
        settle(top)
        cluster.start("--ufs", "file://" + top, "--set",
                      "fuse.http=127.0.0.1:0", *more)
        return top, names

    return start


def read_like_c(top, names):
    """open, read until 0, close; returns the bytes read."""
    size = 0
    for n in names:
        fd = os.open(os.path.join(top, n), os.O_RDONLY)
        part = os.read(fd, 1 << 20)
        while part:
            size += len(part)
            part = os.read(fd, 1 << 20)
        os.close(fd)
    return size


def allow_long_reads(cluster):
    """Linux 6.18 cuts every READ for the page cache to the mountpoint's
    read-ahead window, however long the program's read is.  Linux 7.3 does not.
    acached leaves an administrator's window alone."""
    if kernels.RUNNING < (7, 3):
        device = os.stat(cluster.mountpoint).st_dev
        path = "/sys/class/bdi/%d:%d/read_ahead_kb" % (os.major(device),
                                                       os.minor(device))
        if not os.access(path, os.W_OK):
            pytest.skip("cannot write to " + path)
        with open(path, "w") as f:
            f.write("2048")


def test_up_calls_a_file_costs(cluster, local):
    top, names = local("--set", "fuse.attr-ttl=60s")
    allow_long_reads(cluster)
    size = sum(os.path.getsize(os.path.join(top, n)) for n in names)
    filled = [n for n in names if os.path.getsize(os.path.join(top, n))]
    cluster.fs("ls", "-R", "/")  # The first listing invalidates the root.
    wait_sessions(cluster, 1)  # Without a lease, the kernel caches no names.
    subprocess.run(["ls", "-lR", cluster.mountpoint], check=True,
                   stdout=subprocess.DEVNULL)

    def epoch():
        assert read_like_c(cluster.mountpoint, names) == size

    cold = cost_of(cluster, epoch)
    if kernels.RUNNING < (5, 16):
        # These kernels try one FLUSH, and read a page that starts at EOF.
        assert cold.pop("flush", 0) <= 1
        cold["read"] -= sum(os.path.getsize(os.path.join(top, n)) %
                            mmap.PAGESIZE == 0 for n in names)
    assert cold.pop("read") <= len(filled) + 4  # the largest needs more
    assert cold.pop("open") == len(names)
    assert cold.pop("release") <= len(names)
    assert not cold, "a listed file costs nothing else: %s" % cold
    warm = cost_of(cluster, epoch)
    assert warm.pop("open") == len(names)
    assert warm.pop("release") <= len(names)
    assert not warm, "a warm file is read from the page cache: %s" % warm


def test_what_lies_side_by_side_is_asked_for_at_once(cluster, workdir):
    top = os.path.join(workdir, "many")
    names = data.make_tree(top, 600, sizes=(1000,))
    settle(top)
    cluster.start("--ufs", "file://" + top, "--set", "fuse.http=127.0.0.1:0",
                  "--set", "master.http=127.0.0.1:0")
    # Known to the master, but not to the mountpoint.
    assert cluster.fs("ls", "-R", "/").stdout.count("\n") > 600
    wait_sessions(cluster, 1)
    random.Random(3).shuffle(names)

    def served():
        """Leaves out the reports for preloading, which are paced by time."""
        m = metrics(cluster, "master")
        return m["acached_rpcs_total"] - m.get(
            'acached_rpc_calls_served_total{call="first_reads"}', 0)

    before = served()
    assert read_like_c(cluster.mountpoint, names) == 600000
    calls = served() - before
    print("\n    %d cold files cost the master %d calls" % (
        len(names), calls))
    assert calls < len(names) * 3 / 4  # Heartbeats count too.


def test_a_listing_costs_few_requests(cluster, workdir, tree):
    top, _ = tree
    for i in range(3000):
        with open(os.path.join(top, "many-%04d" % i), "w") as f:
            f.write("x")
    cluster.start("--ufs", "file://" + top, "--set", "fuse.http=127.0.0.1:0",
                  "--set", "fuse.attr-ttl=60s")
    wait_sessions(cluster, 1)

    def ls():
        out = subprocess.run(["ls", "-l", cluster.mountpoint], check=True,
                             capture_output=True, text=True).stdout
        assert out.count("many-") == 3000

    cost = cost_of(cluster, ls)
    assert sum(cost.values()) < 400, cost
    # The lookups for one answer show that attributes are wanted.
    assert cost.get("lookup", 0) < 250, cost
    assert "getxattr" not in cost_of(cluster, ls), "refused once and for all"


def test_read_ahead_follows_gaps_and_records(cluster, bucket, workdir):
    mib, top = 1 << 20, os.path.join(workdir, "source")
    data.fill(os.path.join(top, "large"), 96 * mib, 5)
    bucket.upload(top, ["large"])
    cluster.start()
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    with open(os.path.join(top, "large"), "rb") as want, \
            open(cluster.at("s3/large"), "rb") as f:
        def read(offsets, size):
            bucket.proxy.reset()
            for at in offsets:
                assert os.pread(f.fileno(), size, at) == \
                    os.pread(want.fileno(), size, at)
            return bucket.proxy.counts()

        records = read(range(81 * mib, 16 * mib, -16 * mib), 3 * mib + 1)
        assert records["bytes"]["get"] <= 40 * mib
        headers = read(range(0, 16 * mib, 150_000), 512)
        assert headers["requests"]["get"] <= 30


def test_small_reads_at_random_fetch_little(cluster, bucket, workdir):
    page, size, rng = 128 << 10, 64 << 20, random.Random(3)
    top = os.path.join(workdir, "source")
    data.fill(os.path.join(top, "large"), size, 5)
    bucket.upload(top, ["large"])
    cluster.start()
    # These reads cover enough of the file to start a preload.
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint,
                     "--option", "acached.preload=false")
    path = cluster.at("s3/large")
    assert os.stat(path).st_size == size
    bucket.proxy.reset()
    with open(os.path.join(top, "large"), "rb") as want, \
            open(path, "rb", buffering=4096) as f:
        for _ in range(40):
            at = rng.randrange(size - 96)
            want.seek(at)
            f.seek(at)
            assert f.read(96) == want.read(96), at
        # Few of them lie across two pages.
        assert bucket.proxy.counts()["bytes"]["get"] <= 60 * page
        # In order, the rest comes in few requests, and nothing twice.
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        f.seek(0)
        want.seek(0)
        while (part := want.read(1 << 20)):
            assert f.read(1 << 20) == part
    now = bucket.proxy.counts()
    assert now["bytes"]["get"] == size
    assert now["requests"]["get"] <= 40 + 40 + size // (4 << 20) + 8


def test_large_files_are_read_in_large_pieces(cluster, workdir, tree):
    top, _ = tree
    data.fill(os.path.join(top, "large"), 32 << 20, 5)
    with open(os.path.join(top, "large"), "rb") as f:
        want = f.read()
    settle(top)
    cluster.start("--ufs", "file://" + top, "--set", "fuse.http=127.0.0.1:0",
                  "--set", "fuse.passthrough=off")
    allow_long_reads(cluster)
    path = cluster.at("large")

    def read_uncached():
        with open(path, "rb") as f:
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            assert f.read() == want

    cold = cost_of(cluster, read_uncached)
    assert 0 < cold["read"] <= 64, "32 MiB: %s" % cold
    acached.wait_for("its descriptor is granted", lambda: (
        os.close(os.open(path, os.O_RDONLY)),
        metrics(cluster)['acached_opens_total{mode="local"}'])[1])
    before = metrics(cluster)['acached_read_bytes_total{source="local"}']
    warm = cost_of(cluster, read_uncached)
    assert 0 < warm["read"] <= 64, "32 MiB: %s" % warm
    assert metrics(cluster)['acached_read_bytes_total{source="local"}'] >= \
        before + len(want)


def test_programs_that_walk_trees(cluster, local, workdir):
    top, names = local()
    mnt = cluster.mountpoint

    def run(*argv, cwd=None):
        return subprocess.run(argv, check=True, capture_output=True, cwd=cwd,
                              timeout=60).stdout

    run("diff", "-r", "--no-dereference", top, mnt)
    assert run("tar", "c", "--sort=name", "--mtime=@0", ".", cwd=mnt) == \
        run("tar", "c", "--sort=name", "--mtime=@0", ".", cwd=top)
    assert sorted(run("find", ".", "-type", "f", cwd=mnt).splitlines()) == \
        sorted(run("find", ".", "-type", "f", cwd=top).splitlines())
    sums = os.path.join(workdir, "sums")
    with open(sums, "wb") as f:
        f.write(run("md5sum", *names, cwd=top))
    run("md5sum", "-c", "--quiet", sums, cwd=mnt)
    copy = os.path.join(workdir, "copy")
    run("cp", "-r", mnt, copy)
    run("diff", "-r", copy, top)


def test_a_git_repository(cluster, workdir):
    top = os.path.join(workdir, "repo")
    if subprocess.run(["git", "init", "-q", top],
                      stderr=subprocess.DEVNULL).returncode:
        pytest.skip("git is not installed")
    names = data.make_tree(top, 40)
    os.symlink(names[0], os.path.join(top, "link"))

    def git(where, *argv):
        return subprocess.run(
            ["git", "-c", "safe.directory=*", "-c", "user.name=t",
             "-c", "user.email=t", "-C", where] + list(argv), check=True,
            capture_output=True, text=True, timeout=60).stdout

    git(top, "add", "-A")
    git(top, "commit", "-qm", "all")
    settle(top)
    cluster.start("--ufs", "file://" + top)
    assert os.readlink(cluster.at("link")) == names[0]
    assert git(cluster.mountpoint, "status", "--porcelain") == ""
    git(cluster.mountpoint, "fsck", "--full", "--strict")
    assert git(cluster.mountpoint, "log", "--oneline") == \
        git(top, "log", "--oneline")


class Busy:
    """Threads that read, map, list and stat, and compare every byte."""

    def __init__(self, mnt, top, names, threads=6):
        self.mnt, self.top = mnt, top
        self.want = {}
        for n in names:
            with open(os.path.join(top, n), "rb") as f:
                self.want[n] = f.read()
        self.names = [n for n in names if self.want[n]]
        self.wrong = []
        self.rounds = 0
        self.over = False
        self.threads = [threading.Thread(target=self.run, args=(i,),
                                         daemon=True) for i in range(threads)]
        for t in self.threads:
            t.start()

    def run(self, seed):
        rng = random.Random(seed)
        held = {n: os.open(os.path.join(self.mnt, n), os.O_RDONLY)
                for n in self.names}
        maps = {n: mmap.mmap(fd, 0, prot=mmap.PROT_READ)
                for n, fd in held.items()}
        while not self.over:
            try:
                self.one(rng, held, maps)
            except OSError as e:
                self.wrong.append(str(e))
            self.rounds += 1
        for m in maps.values():
            m.close()
        for fd in held.values():
            os.close(fd)

    def one(self, rng, held, maps):
        n = rng.choice(self.names)
        path = os.path.join(self.mnt, n)
        want = self.want[n]
        at = rng.randrange(len(want))
        size = rng.choice((1, 4096, 100000, 1 << 20))
        kind = rng.randrange(5)
        got = want[at:at + size]
        if kind == 0:
            got = os.pread(held[n], size, at)
        elif kind == 1:
            got = maps[n][at:at + size]
        elif kind == 2:
            fd = os.open(path, os.O_RDONLY)
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            got = os.pread(fd, size, at)
            os.close(fd)
        elif kind == 3 and os.stat(path).st_size != len(want):
            self.wrong.append("%s: another length" % n)
        elif kind == 4:
            where = os.path.dirname(n)
            if set(os.listdir(os.path.join(self.mnt, where))) != \
                    set(os.listdir(os.path.join(self.top, where))):
                self.wrong.append("%s: another listing" % where)
        if got != want[at:at + size]:
            self.wrong.append("%s: other bytes at %d" % (n, at))

    def end(self):
        self.over = True
        for t in self.threads:
            t.join(60)
            assert not t.is_alive(), "a reader hangs"
        assert not self.wrong, self.wrong[:10]


def test_the_child_dies_under_open_files_mappings_and_listings(cluster, local):
    top, names = local()
    busy = Busy(cluster.mountpoint, top, names)
    for i in range(6):
        time.sleep(0.2 + 0.15 * i)
        rounds = busy.rounds
        cluster.wait_restarted("fuse", cluster.kill("fuse"))
        acached.wait_for("reads go on", lambda: busy.rounds > rounds + 20)
    busy.end()
    cluster.stop()


def stuck_reader(path):
    code = ("import os\nfd = os.open(%r, os.O_RDONLY)\n"
            "print('open', flush=True)\nos.read(fd, 10)\n" % path)
    return started(code)


def stuck_opener(path, prepare):
    """Ends with the errno of open(), which Python itself would repeat."""
    code = ("import ctypes, signal, sys\n%s\n"
            "libc = ctypes.CDLL(None, use_errno=True)\n"
            "print('open', flush=True)\n"
            "fd = libc.open(%r, 0)\n"
            "sys.exit(0 if fd >= 0 else ctypes.get_errno())\n" %
            (prepare, path.encode()))
    return started(code)


def started(code):
    p = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE,
                         preexec_fn=die_with_parent)
    assert p.stdout.readline() == b"open\n"
    return p


@pytest.mark.parametrize("restart", [False, True],
                         ids=["same child", "another child"])
def test_a_stuck_reader_is_killed_at_once(served, restart):
    served.proxy.inject({"fault": "stall", "kind": "get"})
    p = stuck_reader(os.path.join(served.data, served.names[3]))
    acached.wait_for("the read is held", lambda: served.proxy.held() > 0)
    if restart:
        served.cluster.wait_restarted("fuse", served.cluster.kill("fuse"))
    time.sleep(0.2)
    assert p.poll() is None
    started = time.monotonic()
    p.kill()
    p.wait(10)  # The read itself would last for a minute.
    print("\n    it ended after %.3f s" % (time.monotonic() - started))
    served.proxy.clear()
    served.read_all()


HANDLED = "signal.signal(signal.%s, lambda *_: None)"


@pytest.mark.parametrize("signals,prepare,ended", [
    (["SIGSTOP", "SIGCONT"], "", False),
    (["SIGTSTP", "SIGCONT"], "", False),
    (["SIGCHLD"], HANDLED % "SIGCHLD", False),
    (["SIGUSR1"], HANDLED % "SIGUSR1", False),
    (["SIGALRM"], HANDLED % "SIGALRM" +
     "; signal.siginterrupt(signal.SIGALRM, False)", False),
    (["SIGTERM"], HANDLED % "SIGTERM", True),
    (["SIGTERM"], HANDLED % "SIGTERM" +
     "; import os; os.geteuid() or os.setgroups(range(2000))", True),
], ids=["stopped", "ctrl-z", "child", "handler", "restarting handler",
        "sigterm with a handler", "sigterm in many groups"])
def test_only_signals_that_end_programs_end_a_wait(serve, signals, prepare,
                                                   ended):
    served = serve("--set", "fuse.http=127.0.0.1:0")
    served.proxy.inject({"fault": "stall", "kind": "any"})
    p = stuck_opener(os.path.join(served.data, served.names[3]), prepare)
    acached.wait_for("the open is held", lambda: served.proxy.held() > 0)
    for name in signals:
        p.send_signal(getattr(signal, name))
    acached.wait_for("the kernel tells of it",
                     lambda: requests(served.cluster).get("interrupt"))
    if ended:
        assert p.wait(10) == errno.EINTR
    served.proxy.clear()
    assert p.wait(30) == (errno.EINTR if ended else 0)


@pytest.mark.root
def test_an_unseen_program_survives_a_signal_and_can_be_killed(served):
    cluster = served.cluster
    point = os.path.join(cluster.dir, "apart")
    os.mkdir(point)
    cluster.started.append(acached.Started(
        ["unshare", "--pid", "--fork", "--kill-child", cluster.program,
         "--role=fuse", "--state", cluster.state, point], cluster.env(),
        point + ".log"))
    acached.wait_for("the mountpoint", lambda: acached.is_mounted(point))
    data = served.data.replace(cluster.mountpoint, point)
    path = os.path.join(data, served.names[3])
    served.proxy.inject({"fault": "stall", "kind": "any"})
    killed = stuck_opener(path, "")
    acached.wait_for("the open is held", lambda: served.proxy.held() > 0)
    killed.kill()
    killed.wait(15)
    served.proxy.clear()
    profiled = stuck_opener(
        os.path.join(data, served.names[-1]), HANDLED % "SIGALRM" +
        "; signal.setitimer(signal.ITIMER_REAL, 2e-4, 2e-4)"
        "; import os; sys.exit = os._exit")
    assert profiled.wait(30) == 0


def test_extended_attributes_if_asked_for(cluster, local):
    top, names = local("-o", "xattr")
    name = next(n for n in names if os.path.getsize(os.path.join(top, n)))
    path = cluster.at(name)
    assert os.getxattr(path, "user.acached.cached") == b"none"
    with open(path, "rb") as f:
        f.read()
    acached.wait_for("it is cached", lambda: os.getxattr(
        path, "user.acached.cached") == b"all")
    assert os.getxattr(path, "user.acached.ufs").decode() == \
        "file://" + os.path.join(top, name)
    assert os.getxattr(path, "user.acached.version")
    assert set(os.listxattr(path)) == {"user.acached." + n for n in
                                       ("version", "ufs", "cached")}
    with pytest.raises(OSError) as e:
        os.getxattr(path, "user.other")
    assert e.value.errno == errno.ENODATA
    assert os.listxattr(cluster.mountpoint) == []


def test_no_extended_attributes_if_not(cluster, local):
    _, names = local()
    with pytest.raises(OSError) as e:
        os.getxattr(cluster.at(names[0]), "user.acached.version")
    assert e.value.errno == errno.EOPNOTSUPP


def test_a_refresh_is_seen_after_the_ttl(cluster, local):
    top, names = local("--set", "fuse.attr-ttl=300ms")
    where = os.path.dirname(names[0])
    before = set(os.listdir(cluster.at(where)))
    with open(os.path.join(top, where, "new"), "w") as f:
        f.write("12345")
    with open(os.path.join(top, names[0]), "w") as f:
        f.write("another content")
    cluster.fs("ls", "-f", "/" + where)
    acached.wait_for("the listing has the new name", lambda: set(
        os.listdir(cluster.at(where))) == before | {"new"}, 2)
    with open(cluster.at(where, "new")) as f:
        assert f.read() == "12345"
    acached.wait_for("the attributes are new", lambda: os.stat(
        cluster.at(names[0])).st_size == 15, 2)
    with open(cluster.at(names[0])) as f:
        assert f.read() == "another content"


def test_a_monitor_finds_metrics_and_health(cluster, local):
    top, _ = local("--set", "fuse.passthrough=off")
    data = os.urandom(8 << 20)  # The open itself fetches a small file.
    with open(os.path.join(top, "large"), "wb") as f:
        f.write(data)
    settle(top)
    assert metrics(cluster)["acached_fuse_read_seconds_count"] == 0
    with open(cluster.at("large"), "rb") as f:
        assert f.read() == data
    assert metrics(cluster)["acached_fuse_read_seconds_count"] > 0
    with open(glob_one(cluster.state, "fuse", "address")) as f:
        at = re.search(r"fuse\.http=(\S+)", f.read()).group(1)
    with urllib.request.urlopen("http://%s/healthz" % at, timeout=30) as r:
        assert r.status == 200 and r.read() == b"ok\n"


def test_df_shows_the_room_of_the_workers(cluster, local):
    local("--set", "worker.capacity=1G")
    v = acached.wait_for("the worker's room", lambda: (
        lambda v: v if v.f_blocks else None)(os.statvfs(cluster.mountpoint)))
    assert v.f_blocks * v.f_frsize == 1 << 30
    assert v.f_flag & os.ST_RDONLY


def test_df_raises_no_alarm_with_a_full_cache(cluster, tmp_path):
    names = data.make_tree(str(tmp_path), 160, sizes=(256 << 10,))
    settle(str(tmp_path))
    cluster.start("--ufs", "file://%s" % tmp_path, "--set",
                  "worker.capacity=32M", "--set", "worker.evictor=lru")
    assert read_like_c(cluster.mountpoint, names) == 40 << 20

    def used(*options):
        words = subprocess.run(("df", *options, cluster.mountpoint), check=True,
                               capture_output=True, text=True).stdout.split()
        return int(next(w for w in words if re.fullmatch(r"\d+%", w))[:-1])
    full = acached.wait_for("a full cache", lambda: (
        lambda v: v if v.f_blocks and v.f_bfree < v.f_blocks / 10 else None)(
            os.statvfs(cluster.mountpoint)))
    assert full.f_files - full.f_ffree > 40
    assert used() <= 50 and used("-i") <= 1
