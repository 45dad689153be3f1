"""Starts acached for tests: a state directory, a mountpoint, a way to end it.

A `Cluster` owns a directory; all its processes carry a mark in their
environment, so that `destroy()` finds and ends every one of them and every
mountpoint below the directory, whatever the test did.  Nothing waits without a
limit.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
import uuid

from process import tied
from rgw import ACCESS_KEY, SECRET_KEY, clean_env

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(os.path.dirname(HERE))
READY_S = 30
PATIENCE_S = 30  # for what takes a moment on an idle machine
MARK = "ACACHED_TEST_MARK"
PF_FORKNOEXEC = 0x40  # of the flags in /proc/PID/stat


def binary():
    """The program under test: $ACACHED, else what was built last."""
    if os.environ.get("ACACHED"):
        return os.environ["ACACHED"]
    built = [p for p in (os.path.join(TOP, "acached"),
                         os.path.join(TOP, "build/ci/acached"))
             if os.path.exists(p)]
    return max(built, key=os.path.getmtime) if built else None


def wait_for(what, condition, seconds=PATIENCE_S, every=0.02):
    """Waits until `condition()` is true and returns its value.

    Pass a shorter deadline where one of acached's own timeouts, such as the
    expiry of a lease, would make the condition true and hide a fault."""
    end = time.monotonic() + seconds
    while True:
        last_look = time.monotonic() > end
        value = condition()
        if value:
            return value
        if last_look:
            raise AssertionError("not within %g s: %s" % (seconds, what))
        time.sleep(every)


def parent_of(pid):
    try:
        with open("/proc/%d/stat" % pid) as f:
            return int(f.read().rpartition(")")[2].split()[1])
    except OSError:
        return 0


def is_fork(pid):
    """Whether it has run no program since it was forked, or is gone."""
    try:
        with open("/proc/%d/stat" % pid) as f:
            flags = int(f.read().rpartition(")")[2].split()[6])
    except OSError:
        return True
    return bool(flags & PF_FORKNOEXEC)


def all_pids():
    return [int(p) for p in os.listdir("/proc") if p.isdigit()]


def alive(pid):
    try:
        with open("/proc/%d/stat" % pid) as f:
            return f.read().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def argv_of(pid):
    try:
        with open("/proc/%d/cmdline" % pid, "rb") as f:
            return f.read().decode(errors="replace").split("\0")[:-1]
    except OSError:
        return []


def marked(mark):
    """The living processes whose environment carries `mark`."""
    want = ("%s=%s" % (MARK, mark)).encode()
    found = []
    for pid in all_pids():
        try:
            with open("/proc/%d/environ" % pid, "rb") as f:
                if want in f.read() and alive(pid):
                    found.append(pid)
        except OSError:
            pass
    return found


def descendants(pid):
    parents = {p: parent_of(p) for p in all_pids()}
    found, todo = [], [pid]
    while todo:
        one = todo.pop()
        mine = [p for p, up in parents.items() if up == one]
        found += mine
        todo += mine
    return found


def mounts_below(path):
    """[(mountpoint, device minor, type)] at or below `path`, deepest first."""
    found = []
    with open("/proc/self/mountinfo") as f:
        for line in f:
            w = line.split()
            where = w[4].encode().decode("unicode_escape")
            if where == path or where.startswith(path.rstrip("/") + "/"):
                kind = w[w.index("-") + 1]
                found.append((where, int(w[2].split(":")[1]), kind))
    return sorted(found, key=lambda m: len(m[0]), reverse=True)


def is_mounted(path):
    return any(m[0] == path for m in mounts_below(path))


def forget_pages(top, names):
    """Has the kernel ask again for what lies in files of a mountpoint."""
    for name in names:
        fd = os.open(os.path.join(top, name), os.O_RDONLY)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(fd)


def fuse_minors(path):
    return {minor for _, minor, kind in mounts_below(path)
            if kind.startswith("fuse")}


def cut_connections(path):
    """Aborts the FUSE connections below `path`, so that waiting requests fail.
    A process that waits for itself cannot even be killed before that."""
    top = tempfile.mkdtemp(prefix="fusectl-")
    subprocess.run(["mount", "-t", "fusectl", "none", top],
                   stderr=subprocess.DEVNULL)
    for minor in fuse_minors(path):
        try:
            with open(os.path.join(top, str(minor), "abort"), "w") as f:
                # If the mount has just gone, its number may already belong to
                # the mount of another test.
                if minor in fuse_minors(path):
                    f.write("1")
        except OSError:
            pass
    subprocess.run(["umount", top], stderr=subprocess.DEVNULL)
    os.rmdir(top)


def clear_mounts(path):
    """Unmounts all below `path`; FUSE connections are cut first, so that
    nothing hangs on them."""
    mounts = mounts_below(path)
    if any(kind.startswith("fuse") for _, _, kind in mounts):
        cut_connections(path)
    unmount = ["umount", "-l"] if os.geteuid() == 0 else ["fusermount3", "-uz"]
    for where, _, _ in mounts:
        subprocess.run([*unmount, where], stderr=subprocess.DEVNULL)


class Failed(AssertionError):
    """A command did not end as expected."""


# Starts a program as systemd does that has kept descriptors for it.
HAND_OVER = """
import os, sys
fds = [os.dup2(int(fd), 100 + i) for i, fd in
       enumerate(sys.argv[1].split(","))]
for i, fd in enumerate(fds):
    os.dup2(fd, 3 + i)
os.closerange(3 + len(fds), 1000)
os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(len(fds)),
                  LISTEN_FDNAMES=sys.argv[2])
os.execv(sys.argv[3], sys.argv[3:])
"""


class Started:
    """A process of acached in the foreground, and its `ready` line.  `fds`:
    what a service manager gives it, [(name, descriptor)]."""

    def __init__(self, argv, env, log, fds=()):
        self.argv = argv
        self.log = log
        if fds:
            argv = [sys.executable, "-c", HAND_OVER,
                    ",".join(str(fd) for _, fd in fds),
                    ":".join(name for name, _ in fds)] + argv
        with open(log, "ab") as err:
            self.process = subprocess.Popen(
                tied(argv), stdout=subprocess.PIPE, stderr=err,
                stdin=subprocess.DEVNULL, env=env,
                pass_fds=[fd for _, fd in fds], start_new_session=True)
        self.pid = self.process.pid
        self.line = None
        self.seen = threading.Event()
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self):
        with open(self.log + ".stdout", "ab") as out:
            for line in self.process.stdout:
                out.write(line)
                out.flush()
                if line.startswith(b"ready") and not self.line:
                    self.line = line.decode().strip()
                    self.seen.set()
        self.seen.set()

    def wait_ready(self, seconds=READY_S):
        if not self.seen.wait(seconds) or not self.line:
            raise Failed("acached is not ready%s\n%s" % (
                " after %g s" % seconds if self.process.poll() is None else
                ", exit code %s" % self.process.wait(), self.tail()))
        return dict(re.findall(r"([\w.-]+)=(\S+)", self.line))

    def tail(self, n=3000):
        with open(self.log, "rb") as f:
            return f.read()[-n:].decode(errors="replace")


class Node:
    """Roles of a cluster with a state directory of their own, on a host of
    their own (hosts.py) or on this one."""

    def __init__(self, cluster, name, host):
        self.cluster = cluster
        self.name = name
        self.host = host
        self.dir = os.path.join(cluster.dir, name)
        self.state = os.path.join(self.dir, "state")
        self.mountpoint = os.path.join(self.dir, "mnt")
        os.makedirs(self.mountpoint)
        self.argv = []
        self.started = None
        self.ready = {}

    def start(self, role, *more, wait=True):
        """One role, or several; `wait_ready()` is yours without `wait`."""
        self.argv = ["--role=" + role, "--state", self.state, *more]
        if "master" not in role.split(","):
            self.argv += ["--master", self.cluster.master]
        if "fuse" in role.split(","):
            self.argv.append(self.mountpoint)
        return self.restart(wait)

    def restart(self, wait=True):
        """With the arguments of before."""
        self.started = self.cluster.spawn(*self.argv, host=self.host)
        return self.wait_ready() if wait else self

    def wait_ready(self):
        self.ready = self.started.wait_ready()
        return self

    @property
    def pid(self):
        """Of a role that is alone; of several, and of fuse, the parent's."""
        return self.started.pid

    def pids(self):
        return [self.pid] + descendants(self.pid)

    def signal(self, number):
        first, *children = self.pids()
        os.kill(first, number)
        for pid in children:
            try:
                os.kill(pid, number)
            except ProcessLookupError:  # It has died with its supervisor.
                pass

    def stop(self):
        """SIGTERM; it must end with 0.  See Cluster.stop() for the time."""
        self.started.process.terminate()
        assert self.started.process.wait(50) == 0
        self.cluster.started.remove(self.started)

    def kill(self):
        """kill -9 of all of it, at once."""
        self.signal(signal.SIGKILL)
        self.started.process.wait(PATIENCE_S)
        self.cluster.started.remove(self.started)

    def child(self, role):
        """The pid of its supervisor's child for `role`, or None."""
        for pid in descendants(self.pid):
            if (parent_of(pid) == self.pid and alive(pid) and
                    Cluster.role_of(pid, argv_of(pid)) == role):
                return pid
        return None

    def metrics(self, role="worker"):
        """What the process counts, by name with labels."""
        url = "http://%s/metrics" % self.ready[role + ".http"]
        with urllib.request.urlopen(url, timeout=PATIENCE_S) as r:
            return {name: float(value) for name, value in re.findall(
                r"^(\w+(?:{[^}]*})?) (\S+)$", r.read().decode(), re.M)}

    def at(self, *parts):
        return os.path.join(self.mountpoint, *parts)


class NamedHost:
    """Runs a node's processes under their own host name."""

    def __init__(self, name):
        self.name = name

    def argv(self, argv):
        return ["unshare", "--uts", "sh", "-c", 'hostname "$0"; exec "$@"',
                self.name] + argv


def write_key(path, key=None):
    """The file of a cluster key; of a new one, unless it is given."""
    with open(path, "w", opener=lambda p, f: os.open(p, f, 0o600)) as f:
        f.write(key or os.urandom(32).hex())


class Cluster:
    def __init__(self, path, program=None):
        self.dir = path
        self.program = program or binary()
        self.state = os.path.join(path, "state")
        self.mountpoint = os.path.join(path, "mnt")
        self.storage = os.path.join(path, "storage")  # of start_writable()
        self.mark = uuid.uuid4().hex
        self.started = []
        self.ready = {}
        self.logs = 0
        self.planted = None
        self.separate = False
        self.key = None  # path of the cluster's key, for several nodes
        self.master = None  # its address for them, by master_node()
        os.makedirs(self.mountpoint, exist_ok=True)

    def env(self, **more):
        env = clean_env()
        for k in [k for k in env if k.startswith("ACACHED_") and
                  k != "ACACHED_TIMEOUT_SCALE" and  # see timeout_scale.py
                  not k.startswith("ACACHED_TEST_NO_")]:  # see kernels.py
            del env[k]
        env[MARK] = self.mark
        if "FUSE_LOOPS" in env:  # see tests/README.md
            env["ACACHED_FUSE_LOOPS"] = env["FUSE_LOOPS"]
        if self.key:
            env["ACACHED_CLUSTER_KEY_FILE"] = self.key
        if self.planted:
            env["PLANTED_BUG"] = self.planted
        env.update(more)
        return env

    def plant(self, bug):
        """Makes further processes run tests/lib/acached_planted."""
        self.program = os.path.join(os.path.dirname(self.program), "tests",
                                    "lib", "acached_planted")
        assert os.path.exists(self.program), "make tests/lib/acached_planted"
        self.planted = bug

    # starting and ending

    def spawn(self, *argv, env=None, host=None, fds=()):
        """Starts acached with these arguments; wait_ready() is yours."""
        self.logs += 1
        argv = [self.program] + list(argv)
        s = Started(host.argv(argv) if host else argv, env or self.env(),
                    os.path.join(self.dir, "acached.%d.log" % self.logs), fds)
        self.started.append(s)
        return s

    def start(self, *more, mountpoint=True, separate=None, seconds=READY_S):
        """All roles serve: as one command, or as a process tree a role."""
        if separate is not None:
            self.separate = separate
        where = [self.mountpoint] if mountpoint else []
        if self.separate:
            return self.start_separate(more, where, seconds)
        roles = "master,worker,fuse" if mountpoint else "master,worker"
        s = self.spawn("--role=" + roles, "--state", self.state, *more, *where)
        self.ready = s.wait_ready(seconds)
        return self

    def start_writable(self, *more, storage=None, **kw):
        """All roles, with a writable mountpoint over `storage`: a URI, by
        default the new directory `self.storage`."""
        if not storage:
            os.makedirs(self.storage, exist_ok=True)
        return self.start("-o", "writable", "--ufs",
                          storage or "file://" + self.storage, *more, **kw)

    def start_writable_nodes(self, workers=1, mountpoints=2, *more):
        """A master with `self.storage` mounted writable at /, workers, and
        writable mountpoints; these two lists of nodes.  `more`: for the
        master."""
        os.makedirs(self.storage, exist_ok=True)
        self.master_node(*more)
        have = [self.worker_node("w%d" % i) for i in range(workers)]
        self.wait_workers(workers)
        self.fs("mount", "--writable", "/", "file://" + self.storage)
        return have, [self.fuse_node("f%d" % i, "-o", "writable")
                      for i in range(mountpoints)]

    def start_separate(self, more, where, seconds):
        of_master = {"--ufs", "--option"}
        mine, rest, args = [], [], list(more)
        while args:
            a = args.pop(0)
            both = [a, args.pop(0)] if a.startswith("-") else [a]
            (mine if a in of_master else rest).extend(both)
        m = self.spawn("--role=master", "--state", self.state, *rest, *mine)
        self.ready = m.wait_ready(seconds)
        others = [self.spawn("--role=worker", "--state", self.state, *rest)]
        if where:
            others.append(self.spawn("--role=fuse", "--state", self.state,
                                     *rest, *where))
        for s in others:
            self.ready.update(s.wait_ready(seconds))
        return self

    # several nodes

    def master_node(self, *more, listen="127.0.0.1:0"):
        """A master alone, whose state directory is the cluster's."""
        self.key = os.path.join(self.dir, "key")
        write_key(self.key)
        node = Node(self, "master", None)
        node.state = self.state
        node.start("master", "--set", "master.listen=" + listen, *more)
        self.master = node.ready["master"]  # the last one
        return node

    def worker_node(self, name, *more, host=None, wait=True):
        node = Node(self, name, host)
        here = host.address if host else "127.0.0.1"
        return node.start("worker", "--set", "worker.listen=%s:0" % here,
                          "--set", "worker.http=%s:0" % here, *more, wait=wait)

    def fuse_node(self, name, *more, host=None, wait=True):
        here = host.address if host else "127.0.0.1"
        return Node(self, name, host).start(
            "fuse", "--set", "fuse.http=%s:0" % here, *more, wait=wait)

    def add_user(self, name, *more):
        """`admin user add`: its JSON, with "access_key" and "secret_key"."""
        return json.loads(self.admin("user", "add", name, "--json",
                                     *more).stdout)

    def add_weak_user(self, name):
        """The same, with a secret key that is short enough to guess."""
        keys = {"access_key": name + "-key", "secret_key": "password"}
        path = os.path.join(self.dir, name + ".keys")
        write_key(path, "".join("%s=%s\n" % pair for pair in keys.items()))
        return self.add_user(name, "--keys", path) | keys

    def workers(self):
        """What `admin report` says of them, by id."""
        return {w["id"]: w for w in self.report()["workers"]}

    def report(self):
        """`admin report`, which tells in time though a worker says nothing."""
        p = self.admin("report", "--json", check=False)
        if p.returncode not in (0, 3):
            raise Failed("admin report: exit code %d\n%s" % (
                p.returncode, p.stderr))
        return json.loads(p.stdout)

    def wait_workers(self, live, seconds=30):
        def count():
            return sum(w["live"] for w in self.workers().values()) == live
        wait_for("%d workers live" % live, count, seconds)

    def wait_idle(self, seconds=2 * PATIENCE_S):
        """Waits for fills, index writes, block reports, jobs, preloads and
        replica repairs, and for the metrics that heartbeats update.  It fails
        with a list of what is still busy.  Older workers are not checked."""
        p = self.admin("waitIdle", "--timeout", "%ds" % seconds, check=False,
                       seconds=seconds + 2 * PATIENCE_S)
        if p.returncode not in (0, 3):
            raise Failed(p.stderr + p.stdout)

    def pids(self):
        return marked(self.mark)

    def child(self, role):
        """The pid of the process that is `role`: neither its supervisor, nor a
        fork of it, which may have outlived a predecessor."""
        found = []
        for pid in self.pids():
            argv = argv_of(pid)
            if not argv or os.path.basename(argv[0]) == "fusermount3":
                continue
            if self.role_of(pid, argv) == role:
                found.append(pid)
        for pid in found:
            if parent_of(pid) not in found:
                return pid
        raise Failed("no process is the %s: %s" % (
            role, [(p, argv_of(p)) for p in self.pids()]))

    @staticmethod
    def role_of(pid, argv):
        for a in argv:
            m = re.match(r"--child=(\w+)$", a)
            if m:
                return None if is_fork(pid) else m.group(1)
        try:
            with open("/proc/%d/comm" % pid) as f:
                m = re.match(r"acached[-:](\w+)", f.read())
        except OSError:
            return None
        return m.group(1) if m else None

    def kill(self, role):
        """kill -9 of a role's process; its pid."""
        pid = self.child(role)
        os.kill(pid, signal.SIGKILL)
        return pid

    def wait_restarted(self, role, old, seconds=PATIENCE_S):
        def other():
            try:
                pid = self.child(role)
            except Failed:
                return None
            return pid if pid != old else None
        return wait_for("%s restarted" % role, other, seconds)

    def kill_tree(self):
        """kill -9 of everything, at once."""
        pids = self.pids()
        for pid in pids:
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
        for s in self.started:
            s.process.wait(PATIENCE_S)
        wait_for("all processes are gone",
                 lambda: not any(alive(p) for p in pids))
        self.started = []
        return pids

    def stop(self, seconds=50):
        """SIGTERM; every process must end with 0 and leave no mountpoint.

        A worker syncs its whole file system, to which other tests write.  So it
        gets as long as its supervisor allows with the lenient timeouts."""
        codes = []
        # Workers with drafts would wait for a master that stopped before them.
        for s in sorted(reversed(self.started),
                        key=lambda s: "--role=master" in s.argv):
            if s.process.poll() is None:
                s.process.terminate()
            try:
                codes.append(s.process.wait(seconds))
            except subprocess.TimeoutExpired:
                raise Failed("acached did not end within %g s of SIGTERM\n%s" %
                             (seconds, s.tail())) from None
        logs = "".join(s.tail() for s in self.started)
        self.started = []
        if any(codes):
            raise Failed("exit codes %s after SIGTERM\n%s" % (codes, logs))
        # A fork of a role may notice only a moment later that it is not needed.
        with contextlib.suppress(AssertionError):
            wait_for("forks end", lambda: not any(map(is_fork, self.pids())), 3)
        left = self.pids()
        if left:
            raise Failed("left after SIGTERM: %s" %
                         [(p, argv_of(p)) for p in left])
        if mounts_below(self.dir):
            raise Failed("left mounted: %s" % mounts_below(self.dir))

    def destroy(self):
        """Ends what is left, by force."""
        def kill_remaining():
            """A search misses processes that fork or exec meanwhile."""
            pids = self.pids()
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            return pids

        clear_mounts(self.dir)
        kill_remaining()
        for s in self.started:
            try:
                s.process.wait(10)
            except subprocess.TimeoutExpired:
                pass
        clear_mounts(self.dir)
        wait_for("all processes are gone", lambda: not kill_remaining())
        self.started = []

    def remove(self):
        self.destroy()
        shutil.rmtree(self.dir, ignore_errors=True)

    # commands

    def run(self, *argv, check=True, env=None, seconds=60, text=True,
            **kw):
        """acached with these arguments, which ends by itself."""
        p = subprocess.run([self.program] + [str(a) for a in argv],
                           capture_output=True, text=text, env=env or
                           self.env(), timeout=seconds,
                           stdin=subprocess.DEVNULL, **kw)
        if check and p.returncode:
            raise Failed("acached %s: exit code %d\n%s%s" % (
                " ".join(map(str, argv)), p.returncode, p.stdout, p.stderr))
        return p

    def shell(self, script):
        """Runs lines of a manual, whose cluster is mounted at /mnt/acached."""
        path = os.path.dirname(self.program) + ":" + os.environ["PATH"]
        subprocess.run(
            ["bash", "-euc", script.replace("/mnt/acached", self.mountpoint)],
            check=True, timeout=120,
            env=self.env(ACACHED_STATE_DIR=self.state, PATH=path))

    def fs(self, command, *argv, **kw):
        return self.run("fs", command, "--state", self.state, *argv, **kw)

    def admin(self, command, *argv, **kw):
        return self.run("admin", *command.split(), "--state", self.state,
                        *argv, **kw)

    def fs_json(self, command, *argv, **kw):
        return json.loads(self.fs(command, "--json", *argv, **kw).stdout)

    def admin_json(self, command, *argv, **kw):
        return json.loads(self.admin(command, "--json", *argv, **kw).stdout)

    def mount_s3(self, path, bucket, endpoint, *more, **kw):
        return self.fs("mount", path, "s3://" + bucket, *s3_options(endpoint),
                       *more, **kw)

    def at(self, *parts):
        return os.path.join(self.mountpoint, *parts)

    def log_text(self):
        """All that any process wrote: stderr, stdout and log files."""
        text = []
        for where, _, names in os.walk(self.dir):
            if where.startswith(self.mountpoint):
                continue
            for name in names:
                if ".log" in name or os.path.basename(where) == "log":
                    with contextlib.suppress(FileNotFoundError), \
                            open(os.path.join(where, name), "rb") as f:
                        text.append(f.read().decode(errors="replace"))
        return "\n".join(text)


def s3_options(endpoint, key=ACCESS_KEY, secret=SECRET_KEY):
    words = []
    for o in ("s3.endpoint=" + endpoint, "aws.accessKeyId=" + key,
              "aws.secretKey=" + secret, "s3.path-style=true"):
        words += ["--option", o]
    return words


class Reader:
    """readtree.py in the background."""

    def __init__(self, tree, source, *more):
        self.process = subprocess.Popen(
            tied([sys.executable, os.path.join(HERE, "readtree.py"), tree,
                  source, *map(str, more)]),
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def running(self):
        return self.process.poll() is None

    def result(self, seconds=120):
        try:
            out, err = self.process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            self.process.kill()
            raise AssertionError("the reader did not end within %g s" %
                                 seconds) from None
        if not out:
            raise AssertionError("the reader failed: " + err)
        return json.loads(out)

    def end(self):
        if self.running():
            self.process.kill()
        self.process.wait(PATIENCE_S)


def read_all(tree, source, *more, seconds=120):
    """Every byte of every file is compared; the result, or AssertionError."""
    r = Reader(tree, source, *more).result(seconds)
    assert not r["failed"], "%d of %d files are wrong: %s" % (
        r["failed"], r["files"], "; ".join(r["wrong"]))
    return r
