"""What is compared: acached, its rivals, a local directory.

A System is started with nothing cached, serves the files of one bucket below
`top`, and may be started again with what it has cached.  All of its processes
carry a mark, by which their CPU time and memory are found.
"""

import collections
import concurrent.futures
import contextlib
import glob
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import types
import urllib.request
import uuid

import acached
import alluxio
import rgw
from process import die_with_parent
from s3_model import INSTANT
from storages import SERVERS
from world import Problem, remove

TICKS = os.sysconf("SC_CLK_TCK")
READY_S = 30
RELEASE = "0.10.0"  # the baseline, if $PATH has it as acached-RELEASE
# Whatever is measured looks for neither keys nor S3 beyond this machine.
LOCAL = {"AWS_EC2_METADATA_DISABLED": "true",
         "AWS_ENDPOINT_URL": "http://127.0.0.1:1"}
# For measurements in which every read has to be a miss.
NO_PRELOAD = ("--option", "acached.preload=false")
# contrib/install-deps builds these.  Those in $PATH come first.
BUILT_RIVALS = [SERVERS + "/juicefs", SERVERS + "/geesefs"]

Thread = collections.namedtuple("Thread", "role name id")


def cpu_of(pid):
    """Seconds of a process: its own by its clock, which counts nanoseconds and
    threads that have ended, its ended children's by /proc."""
    try:
        own = time.clock_gettime((~pid << 3) | 2)
        with open("/proc/%d/stat" % pid) as f:
            words = f.read().rpartition(")")[2].split()
    except OSError:
        return 0
    return own + (int(words[13]) + int(words[14])) / TICKS


def memory_of(pid):
    """(rss, pss) in bytes."""
    try:
        with open("/proc/%d/smaps_rollup" % pid) as f:
            text = f.read()
    except OSError:
        return 0, 0
    return tuple(int(re.search(r"^%s:\s+(\d+)" % w, text, re.M).group(1)) << 10
                 for w in ("Rss", "Pss"))


class System:
    name = ""
    program = None  # what must be found
    cold = True     # whether it starts with nothing cached
    rival = True    # whether the others go on without it
    remote = False  # whether its cache is on another host than its reader
    restarts = True  # whether restart() is measured
    divisor = 1     # a slow system reads data sets that are so much smaller
    writes = True   # whether writing is measured
    write_delay_s = 1  # after which it has begun to write to S3, or goes on
    limits_cache = False  # whether it obeys `cache_mb`
    cache_mb = None  # the size of its cache from the next start on
    endpoint = None  # for readers of s3://, if it is not the storage itself
    idle_s = 0  # with `cache_mb`, the time after which unused data is idle
    memory_mb = None  # the limit of the cgroup that confine() enters
    as_root = False  # whether an acached does without the world's account

    def __init__(self, world):
        self.world = world
        self.dir = world.path(re.sub(r"\W+", "-", self.name), "")
        self.cache = os.path.join(self.dir, "cache")
        self.mountpoint = os.path.join(self.dir, "mnt")
        self.top = self.mountpoint
        self.mark = uuid.uuid4().hex
        self.bucket = None
        self.confine = list  # turns a command into the one to run
        self.account = None if self.as_root else world.account
        self.read_only = ["--read-only"]  # for those who have that option
        self.more_env = {}  # for an acached
        self.processes = []

    @classmethod
    def missing(cls):
        """Why it cannot be run here, or None."""
        if cls.program and not shutil.which(cls.program):
            return "%s is not installed" % cls.program
        return None

    @classmethod
    def version(cls):
        """As its program says it."""
        p = subprocess.run([cls.program, "--version"], capture_output=True,
                           text=True, check=False, timeout=READY_S,
                           env={**rgw.clean_env(), **LOCAL})
        found = re.search(r"\d+\.\d[\w.+-]*", p.stdout + p.stderr)
        return found.group() if found else "(unknown version)"

    # starting and ending

    def start(self, data):
        """Serves `data`, with nothing cached."""
        self.destroy()
        remove(self.dir)
        for d in (self.cache, self.mountpoint):
            os.makedirs(d)
        self.bucket = data.bucket
        with self.world.relay.behaving(INSTANT):
            self.prepare(data)
        self.serve()

    def start_writable(self):
        """Serves an empty bucket, and takes writes."""
        self.read_only = []
        self.destroy()
        self.world.discard_data()
        self.start(self.world.data("written", [], lambda d: d.empty()))

    def write_back(self):
        """Returns when all is in S3, if it can be told to."""

    def cache_options(self, *options):
        """`options` with the size filled in, if the cache is to be limited."""
        return [o.format(mb=self.cache_mb) for o in options if self.cache_mb]

    def prepare(self, data):
        """Before it is started for the first time."""

    def serve(self):
        raise NotImplementedError

    def restart(self):
        """As after a reboot: nothing is left but what is on disk."""
        self.stop()
        self.serve()

    def stop(self):
        subprocess.run(["umount", self.mountpoint], check=False,
                       stderr=subprocess.DEVNULL)
        for p in self.processes:
            try:
                p.wait(20)
            except subprocess.TimeoutExpired:
                p.terminate()
                p.wait(20)
        self.processes = []

    def destroy(self):
        acached.clear_mounts(self.dir.rstrip("/"))
        for pid in self.pids():
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
        for p in self.processes:
            p.wait(10)
        self.processes = []
        acached.clear_mounts(self.dir.rstrip("/"))

    def env(self, **more):
        env = rgw.clean_env()
        env[acached.MARK] = self.mark
        env.update(LOCAL, **more)
        return env

    def spawn(self, *argv, **env):
        with open(os.path.join(self.dir, "log"), "ab") as log:
            p = subprocess.Popen(
                self.confine(argv), env=self.env(**env), stdout=log, stderr=log,
                stdin=subprocess.DEVNULL, preexec_fn=die_with_parent,
                start_new_session=True)
        self.processes.append(p)
        return p

    def binary(self):
        return shutil.which(self.program or self.world.program)

    def as_account(self, argv):
        """Also gives the account the system's directories that `argv` names."""
        if not self.account:
            return argv
        for path in argv:
            if path.startswith(self.dir):
                self.account.give(path, os.path.dirname(path))
        return self.account.argv(argv)

    def wait_mounted(self):
        end = time.monotonic() + READY_S
        while not acached.is_mounted(self.mountpoint):
            if self.processes[-1].poll() is not None or \
                    time.monotonic() > end:
                with open(os.path.join(self.dir, "log")) as f:
                    raise Problem("%s failed to mount: %s" % (
                        self.name, f.read()[-400:].strip()))
            time.sleep(0.01)

    # looking at it

    def pids(self):
        return acached.marked(self.mark)

    def cpu(self):
        """{part of the system: seconds}"""
        parts = {}
        for pid in self.pids():
            part = self.part_of(pid)
            parts[part] = parts.get(part, 0) + cpu_of(pid)
        return parts

    def part_of(self, pid):
        return self.name

    def roles(self):
        return {pid: self.part_of(pid) for pid in self.pids()}

    def thread_seconds(self, roles=None):
        """{Thread: seconds}.  A process's first thread has the name "main"."""
        found = collections.Counter()
        for pid, role in (self.roles() if roles is None else roles).items():
            for task in glob.glob("/proc/%d/task/*" % pid):
                number = int(os.path.basename(task))
                with contextlib.suppress(OSError), \
                        open(task + "/comm") as comm, \
                        open(task + "/schedstat") as f:
                    name = "main" if number == pid else comm.read().strip()
                    found[Thread(role, name, number)] = int(
                        f.read().split()[0]) / 1e9
        return found

    def memory(self):
        """{"rss": …, "pss": …} of all processes."""
        both = [memory_of(p) for p in self.pids()]
        return {"rss": sum(b[0] for b in both), "pss": sum(b[1] for b in both)}

    def uid(self):
        """The lowest among its processes, so 0 if any of them is root's."""
        found = []
        for pid in self.pids():
            with contextlib.suppress(OSError), \
                    open("/proc/%d/status" % pid) as f:
                found += re.findall(r"^Uid:\s(\d+)", f.read(), re.M)
        return min(map(int, found), default=0)

    def upcalls(self):
        """FUSE requests so far; None: it does not say."""
        return None

    def proxies(self):
        """The servers (world.Counted) that count its requests."""
        return [self.world.relay] if self.cold else []

    def stores(self):
        """Directories whose pages are dropped to read from disk."""
        return [self.cache]


class Raw(System):
    """The reader itself sends GETs, and no other process takes part."""

    name = "raw GETs"
    rival = False


class Crt(System):
    """Amazon's CRT client, from the Python package awscrt.  It is no file
    system, so few benchmarks run it.  It opens as many connections as it
    expects to need for the rate `gbits`."""

    name, gbits = "CRT", 10

    @staticmethod
    def command(argv):
        path = filter(None, (os.environ.get("PYTHONPATH"),
                             SERVERS + "/awscrt"))
        return ["env", "PYTHONPATH=" + ":".join(path),
                *map("=".join, LOCAL.items()), *argv]

    @classmethod
    def version(cls):
        return subprocess.run(
            cls.command([sys.executable, "-c",
                         "import awscrt.s3; print(awscrt.__version__)"]),
            capture_output=True, text=True, check=False).stdout.strip()

    @classmethod
    def missing(cls):
        return None if cls.version() else "awscrt is not installed"


class FastCrt(Crt):
    name, gbits = "CRT for 100 Gbit/s", 100


class Direct(System):
    """A library reads S3 itself."""

    name = "direct S3"
    rival = False

    def start(self, data):
        self.top = "s3://" + data.bucket


class RunS3(Direct):
    """The same readers, with the endpoint that `acached run --s3` gives.  That
    serves only its own account, so it has the readers'."""

    name = "acached --s3"

    def start(self, data):
        System.start(self, data)
        super().start(data)

    def serve(self):
        """The readers are anonymous, so acached must find no keys either."""
        file = os.path.join(self.dir, "endpoint")
        self.spawn(self.binary(), "run", "--s3", "--cache-dir", self.cache,
                   "--", "sh", "-c",
                   'ln -s "$AWS_ENDPOINT_URL_S3" "$0"; exec sleep 1d', file,
                   HOME=self.dir, AWS_ENDPOINT_URL=self.world.relay.endpoint)
        acached.wait_for("the gateway", lambda: os.path.islink(file))
        self.endpoint = os.readlink(file)


class Native(System):
    name = "native"
    cold = rival = restarts = False

    def start(self, data):
        self.top = data.top

    def serve(self):
        pass

    def stop(self):
        pass

    def stores(self):
        return [self.top]


class LocalCluster(acached.Cluster):
    def __init__(self, system):
        super().__init__(system.dir.rstrip("/"), system.binary())
        self.system = system

    def env(self, **more):
        return super().env(**{**LOCAL, "HOME": self.dir,
                              **self.system.more_env, **more})

    def spawn(self, *argv, host=None, **more):
        def wrap(command):
            command = self.system.as_account(command)
            return self.system.confine(host.argv(command) if host else command)

        if self.key and self.system.account:
            self.system.account.give(self.key)
        return super().spawn(*argv, host=types.SimpleNamespace(argv=wrap),
                             **more)


class Acached(System):
    name = "acached"
    rival = False
    write_delay_s = 0
    write_options = "writable"
    limits_cache = True
    idle_s = 2.5
    limits = ("--set=worker.capacity={mb}M", "--set=worker.idle-time=2s")

    def start(self, data):
        self.start_with("--ufs", "s3://" + data.bucket, *acached.s3_options(
            self.world.relay.endpoint), *self.cache_options(*self.limits),
            *([] if self.read_only else ["-o", self.write_options]))

    def write_back(self):
        self.cluster.fs("persist", "/", seconds=900)

    def new_cluster(self):
        """It has no state, and nothing of it runs yet."""
        self.destroy()
        remove(self.dir)
        self.cluster = LocalCluster(self)
        self.mark = self.cluster.mark
        self.cache = self.cluster.state
        return self.cluster

    def start_with(self, *more):
        """With nothing cached, and mounted only what `more` says."""
        self.new_cluster()
        self.http = "127.0.0.1:%d" % rgw.free_ports(1)[0]
        self.start_cluster(*more)

    def start_cluster(self, *more):
        self.cluster.start("--set", "fuse.http=" + self.http, *more)

    def serve(self):
        self.start_cluster()

    def stop(self):
        self.cluster.stop()

    def destroy(self):
        if hasattr(self, "cluster"):
            self.cluster.destroy()
        super().destroy()

    def metrics(self):
        with urllib.request.urlopen("http://%s/metrics" % self.http,
                                    timeout=10) as r:
            return r.read().decode()

    def upcalls(self):
        return sum(int(n) for n in re.findall(
            r"^acached_fuse_upcalls_total\{.*\} (\d+)", self.metrics(), re.M))

    def part_of(self, pid):
        argv = acached.argv_of(pid)
        return argv and self.cluster.role_of(pid, argv) or "supervisor"


class AsRoot(Acached):
    """For passthrough, in a run in which the others have no privileges."""

    name = "acached as root"
    as_root = True


class Run(System):
    """`acached run`.  The readers are outside the job, which only sleeps."""

    name = "acached"
    rival = False

    def serve(self):
        self.spawn(*self.as_account([
            self.binary(), "run", "--cache-dir", self.cache, "--ufs",
            "s3://" + self.bucket, self.mountpoint, *self.read_only,
            *acached.s3_options(self.world.relay.endpoint), "--", "sleep",
            "1d"]), HOME=self.dir)
        self.wait_mounted()

    def stop(self):
        self.processes[0].terminate()
        self.processes.pop().wait(READY_S)

    def part_of(self, pid):
        return acached.Cluster.role_of(pid, acached.argv_of(pid)) or "run"


class RunAsRoot(Run):
    name, as_root = AsRoot.name, True


class AsyncClose(Acached):
    name = "acached (async_close)"
    write_options = "writable,async_close"


def released_name(name):
    return "%s %s" % (name, RELEASE)


def released(cls):
    """The same system with the program of the last release."""
    return type("Released" + cls.__name__, (cls,), {
        "name": released_name(cls.name), "program": "acached-" + RELEASE})


class OtherHost:
    """Runs under another host name, so the worker's Unix socket is not used."""

    address = "127.0.0.1"

    @staticmethod
    def argv(argv):
        return ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"',
                "other", *argv]


class RemoteAcached(Acached):
    """The reading host has no worker.  Contents are encrypted, by default."""

    remote = True

    def start(self, data):
        cluster = self.new_cluster()
        cluster.master_node("--ufs", "s3://" + data.bucket,
                            *acached.s3_options(self.world.relay.endpoint))
        cluster.worker_node("worker")
        cluster.wait_workers(1)
        fuse = cluster.fuse_node("fuse", host=OtherHost)
        self.top, self.http = fuse.mountpoint, fuse.ready["fuse.http"]


class Alluxio(System):
    """One cluster serves the whole run, so that its JVMs stay compiled.  A cold
    start mounts the bucket again, which drops its metadata and its blocks."""

    name = "alluxio"
    divisor = 5
    restarts = False
    writes = False  # Its default write type needs two more JVMs.

    @classmethod
    def missing(cls):
        return alluxio.missing()

    @classmethod
    def version(cls):
        return alluxio.version()

    def start(self, data):
        services = self.world.services
        if self.name not in services:
            services[self.name] = alluxio.Cluster(self.world, self.env())
        cluster = services[self.name]
        self.mark, self.cache = cluster.env[acached.MARK], cluster.cache
        self.top = cluster.serve(data.bucket, self.remote)

    def destroy(self):
        if self.name in self.world.services:
            self.world.services[self.name].pause()

    def cpu(self):
        compiling = sum(map(alluxio.compiler_cpu, self.pids()))
        return {"JIT compiler": compiling,
                self.name: sum(super().cpu().values()) - compiling}


class RemoteAlluxio(Alluxio):
    remote = True


class S3fs(System):
    name = "s3fs"
    program = "s3fs"

    def prepare(self, data):
        self.secret = os.path.join(self.dir, "passwd")
        with open(os.open(self.secret, os.O_WRONLY | os.O_CREAT, 0o600),
                  "w") as f:
            f.write("%s:%s" % (rgw.ACCESS_KEY, rgw.SECRET_KEY))

    def serve(self):
        self.spawn("s3fs", self.bucket, self.mountpoint, "-f", "-o",
                   "use_cache=%s,passwd_file=%s,url=%s,use_path_request_style"
                   % (self.cache, self.secret, self.world.relay.endpoint))
        self.wait_mounted()


class Rclone(System):
    name = "rclone"
    program = "rclone"
    write_delay_s = 7
    limits_cache = True

    def serve(self):
        self.spawn("rclone", "mount", "bench:" + self.bucket, self.mountpoint,
                   "--config", "/dev/null", "--cache-dir", self.cache,
                   "--vfs-cache-mode", "full", *self.read_only,
                   *self.cache_options("--vfs-cache-max-size={mb}M"),
                   **self.remote_env(self.world.relay.endpoint))
        self.wait_mounted()

    @staticmethod
    def remote_env(endpoint):
        """The environment in which "bench:" is that S3 server."""
        return {"RCLONE_CONFIG_BENCH_TYPE": "s3",
                "RCLONE_CONFIG_BENCH_PROVIDER": "Ceph",
                "RCLONE_CONFIG_BENCH_ACCESS_KEY_ID": rgw.ACCESS_KEY,
                "RCLONE_CONFIG_BENCH_SECRET_ACCESS_KEY": rgw.SECRET_KEY,
                "RCLONE_CONFIG_BENCH_ENDPOINT": endpoint}


class MountS3(System):
    name = "mountpoint-s3"
    program = "mount-s3"
    limits_cache = True

    def serve(self):
        self.spawn("mount-s3", self.bucket, self.mountpoint, "--foreground",
                   *self.read_only, "--cache", self.cache, "--force-path-style",
                   "--maximum-throughput-gbps", "10",  # else it asks EC2
                   *self.cache_options("--max-cache-size={mb}"),
                   "--endpoint-url", self.world.relay.endpoint,
                   AWS_ACCESS_KEY_ID=rgw.ACCESS_KEY,
                   AWS_SECRET_ACCESS_KEY=rgw.SECRET_KEY,
                   AWS_REGION="us-east-1")
        self.wait_mounted()


class Geesefs(System):
    name = "geesefs"
    program = "geesefs"

    def serve(self):
        # Its default buffers alone would fill the memory of `shards`.
        limit = ["--memory-limit=%d" % (self.memory_mb // 4),
                 "--read-ahead-large=%d" % (self.memory_mb * 1024 // 32)] \
            if self.memory_mb else []
        self.spawn("geesefs", "-f", "--endpoint", self.world.relay.endpoint,
                   "--cache", self.cache, *limit, self.bucket, self.mountpoint,
                   AWS_ACCESS_KEY_ID=rgw.ACCESS_KEY,
                   AWS_SECRET_ACCESS_KEY=rgw.SECRET_KEY)
        self.wait_mounted()


class JuiceFS(System):
    """Its objects are its own: the files are copied into it once, through a
    mount of its own, and its names lie in sqlite."""

    name = "juicefs"
    program = "juicefs"
    flags = ()
    limits_cache = True
    write_delay_s = 0

    def prepare(self, data):
        own = self.world.data("juicefs-" + data.bucket, [], lambda d: d.empty())
        self.names = self.names_of(own)
        if os.path.exists(self.names):
            return
        subprocess.run(
            ["juicefs", "format", "--storage", "s3", "--bucket",
             "%s/%s" % (self.world.relay.endpoint, own.bucket), "--access-key",
             rgw.ACCESS_KEY, "--secret-key", rgw.SECRET_KEY,
             "sqlite3://" + self.names, own.bucket], check=True, env=self.env(),
            capture_output=True, timeout=60)
        if data.names:
            self.world.say("juicefs: importing the data set")
            self.import_files(data)

    def names_of(self, own):
        return os.path.join(own.top, "names.db")

    def import_files(self, data):
        self.serve()
        for directory in {os.path.dirname(name) for name in data.names}:
            os.makedirs(os.path.join(self.top, directory), exist_ok=True)
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda name: shutil.copyfile(
                os.path.join(data.top, name), os.path.join(self.top, name)),
                data.names))
        self.stop()
        remove(self.cache)

    def serve(self):
        # Without --hide-internal, the root has four control files.
        self.spawn("juicefs", "mount", "--cache-dir", self.cache, *self.flags,
                   *self.cache_options("--cache-size={mb}"),
                   "--hide-internal", "--no-usage-report", "--metrics",
                   "127.0.0.1:0", "sqlite3://" + self.names, self.mountpoint)
        self.wait_mounted()


class JuiceFSWriteback(JuiceFS):
    name = "juicefs --writeback"
    flags = ("--writeback",)


RELEASES = (Acached, released(Acached))
ALL = (Native, *RELEASES, AsRoot, released(AsRoot), Alluxio, S3fs, Rclone,
       JuiceFS, MountS3, Geesefs)
BASELINES = (Direct, RunS3, released(RunS3))
# The other systems cannot read from the cache of another host.
REMOTE = (RemoteAcached, released(RemoteAcached), RemoteAlluxio)
CLIENTS = (Crt, FastCrt)
RIVALS = {cls.name: cls for cls in (*ALL, *CLIENTS, JuiceFSWriteback)
          if cls.rival}


def available(world, classes):
    """Those wanted that are there; why others are not, in world.skipped."""
    found = []
    for cls in classes:
        if not world.wants(cls.name) or (cls.as_root and not world.account):
            continue
        why = cls.missing()
        if why:
            world.skipped[cls.name] = why
        else:
            found.append(cls)
    return found


def find(world, remote=False):
    """The systems to be measured, not started yet."""
    return [cls(world) for cls in available(
        world, ALL + REMOTE if remote else ALL)]
