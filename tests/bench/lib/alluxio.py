"""An Alluxio cluster on 127.0.0.1: a master, a worker and two FUSE processes.

contrib/install-deps --bench installs the jars.  The settings follow the
sections "Training Tuning" and "Cache Tuning" of docs/en/api/POSIX-API.md in
Alluxio's repository, with heaps that fit a small machine.
"""

import contextlib
import glob
import os
import pathlib
import select
import signal
import socket
import subprocess

import acached
import old_java
import rgw
from process import die_with_parent
from storages import SERVERS
from world import Problem

JARS = os.path.join(SERVERS, "alluxio")
START_S = 180
DELETE_S = 15  # for the blocks of a bucket that was unmounted

TRAINING = {
    "user.update.file.accesstime.disabled": "true",
    "user.file.passive.cache.enabled": "false",
    "master.replication.check.interval": "1hr",
    "master.metastore": "ROCKS",
    "master.metastore.inode.cache.max.size": 150000,  # heap / 3 / 2 KB
    "worker.block.master.client.pool.size": 32,
    "user.metadata.cache.enabled": "true",
    "user.metadata.cache.expiration.time": "2h",
    "user.metadata.cache.max.size": 200000,
}
MOUNT_OPTIONS = "kernel_cache,attr_timeout=7200,entry_timeout=7200"
DAEMON = ("-Xmx1g", "-XX:MaxDirectMemorySize=2g", "-XX:+UseG1GC",
          "-XX:-UseDynamicNumberOfCompilerThreads")  # for compiler_cpu()
COMMAND = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")  # starts sooner
OPENED = ("java.io", "java.lang", "java.nio", "java.util", "jdk.internal.misc",
          "jdk.internal.ref", "sun.nio.ch")

# A client with these settings takes the worker for another host's.
REMOTE = ("-Dalluxio.user.hostname=127.0.0.2",
          "-Dalluxio.user.short.circuit.enabled=false")

LOG4J = """\
log4j.rootLogger=WARN, stderr
log4j.appender.stderr=org.apache.log4j.ConsoleAppender
log4j.appender.stderr.Target=System.err
log4j.appender.stderr.layout=org.apache.log4j.SimpleLayout
"""

# Runs `alluxio fs` for each line of its input, and prints the exit code.  A new
# JVM for each command would take seconds.
SHELL = """\
import alluxio.cli.fs.FileSystemShell;
import alluxio.conf.Configuration;

class Shell {
    public static void main(String[] args) {
        var shell = new FileSystemShell(Configuration.global());
        var codes = System.out;
        System.setOut(System.err);
        for (var in = new java.util.Scanner(System.in); in.hasNextLine();)
            codes.println(shell.run(in.nextLine().split(" ")));
    }
}
"""


def version():
    jars = glob.glob(os.path.join(JARS, "alluxio-core-common-*.jar"))
    return jars[0].rpartition("-")[2].removesuffix(".jar") if jars else None


def missing():
    if old_java.home() and version():
        return None
    return "alluxio is not installed"


def compiler_cpu(pid):
    """The CPU seconds of a JVM's compiler threads."""
    ns = 0
    for task in pathlib.Path("/proc/%d/task" % pid).glob("*"):
        with contextlib.suppress(OSError):
            if "Compiler" in (task / "comm").read_text():
                ns += int((task / "schedstat").read_text().split()[0])
    return ns / 1e9


def is_listening(port):
    with socket.socket() as s:
        return s.connect_ex(("127.0.0.1", port)) == 0


class Cluster:
    def __init__(self, world, env):
        self.world, self.env = world, env
        self.dir = world.path("alluxio-cluster")
        self.cache = self.directory("cache")
        self.processes = {}  # by name
        self.mounts = 0
        self.orphans = set()  # block files that the worker never deletes

    def directory(self, name):
        path = os.path.join(self.dir, name)
        os.makedirs(path, exist_ok=True)
        return path

    def properties(self, ports):
        found = {
            **TRAINING, **ports,
            "home": self.dir, "work.dir": self.dir,
            "master.journal.type": "UFS",
            "master.journal.folder": self.directory("journal"),
            "master.mount.table.root.ufs": self.directory("root"),
            "master.update.check.enabled": "false",
            "web.ui.enabled": "false",
            # The processes are stopped while other systems are measured.
            "master.worker.timeout": "24h",
            # As for the other systems, the cache is on the disk.
            "worker.tieredstore.level0.alias": "SSD",
            "worker.tieredstore.level0.dirs.mediumtype": "SSD",
            "worker.tieredstore.level0.dirs.path": self.cache,
            "worker.tieredstore.level0.dirs.quota": "16GB",
            "underfs.s3.endpoint": self.world.relay.endpoint,
            "underfs.s3.endpoint.region": "us-east-1",
            "underfs.s3.disable.dns.buckets": "true",
            "underfs.s3.inherit.acl": "false",
            # Otherwise a listing writes an object for each directory.
            "underfs.object.store.breadcrumbs.enabled": "false"}
        for service in ("master", "master.web", "worker", "worker.web",
                        "worker.data", "fuse.web"):
            found[service + ".bind.host"] = "127.0.0.1"
        for role in ("master", "worker", "user", "job.master"):
            found[role + ".hostname"] = "127.0.0.1"
        return {"s3a.accessKeyId": rgw.ACCESS_KEY,
                "s3a.secretKey": rgw.SECRET_KEY,
                **{"alluxio." + key: value for key, value in found.items()}}

    def java(self, *argv):
        conf = self.directory("conf")
        return [old_java.home() + "/bin/java", "-cp", "%s:%s/*" % (conf, JARS),
                *("--add-opens=java.base/%s=ALL-UNNAMED" % p for p in OPENED),
                "-Djava.net.preferIPv4Stack=true",
                "-Dio.netty.tryReflectionSetAccessible=true",
                "-Djava.io.tmpdir=" + self.directory("tmp"),
                "-Dalluxio.conf.dir=" + conf,
                "-Dlog4j.configuration=file:%s/log4j.properties" % conf, *argv]

    def write(self, name, text):
        path = os.path.join(self.directory("conf"), name)
        with open(path, "w") as f:
            f.write(text)
        return path

    def log_of(self, name):
        return os.path.join(self.dir, name + ".log")

    def failure(self, name):
        with open(self.log_of(name)) as f:
            return Problem("Alluxio's %s failed: %s" % (
                name, f.read()[-400:].strip()))

    def spawn(self, name, *argv, pipes=False):
        with open(self.log_of(name), "ab") as log:
            self.processes[name] = subprocess.Popen(
                self.java(*argv), env=self.env, cwd=self.dir, text=True,
                stdin=subprocess.PIPE if pipes else subprocess.DEVNULL,
                stdout=subprocess.PIPE if pipes else log, stderr=log,
                preexec_fn=die_with_parent, start_new_session=True)
        return self.processes[name]

    def start_daemon(self, name, is_ready, *argv):
        p = self.spawn(name, *DAEMON, *argv)
        acached.wait_for("Alluxio's %s has started" % name,
                         lambda: p.poll() is not None or is_ready(), START_S)
        if p.poll() is not None:
            raise self.failure(name)

    def fs(self, command):
        shell = self.processes["shell"]
        print(command, file=shell.stdin, flush=True)
        if not select.select([shell.stdout], [], [], START_S)[0] or \
                shell.stdout.readline() != "0\n":
            raise self.failure("shell")

    def start(self):
        self.world.say("alluxio: starting a cluster")
        keys = ("master.rpc.port", "master.web.port", "worker.rpc.port",
                "worker.web.port", "job.master.rpc.port")
        ports = dict(zip(keys, rgw.free_ports(len(keys))))
        self.write("alluxio-site.properties", "".join(
            "%s=%s\n" % p for p in self.properties(ports).items()))
        self.write("log4j.properties", LOG4J)
        if self.spawn("format", *COMMAND, "alluxio.cli.Format",
                      "master").wait(START_S):
            raise self.failure("format")
        for name in ("master", "worker"):
            self.start_daemon(
                name, lambda: is_listening(ports[name + ".rpc.port"]),
                "alluxio.%s.Alluxio%s" % (name, name.title()))
        self.spawn("shell", *COMMAND, self.write("Shell.java", SHELL),
                   pipes=True)

    def mountpoint(self, remote):
        name = "remote-fuse" if remote else "fuse"
        path = os.path.join(self.dir, name)
        if name not in self.processes:
            os.mkdir(path)
            self.start_daemon(
                name, lambda: acached.is_mounted(path),
                *(REMOTE if remote else ()), "alluxio.fuse.AlluxioFuse",
                "-m", path, "-a", "/", "-o", MOUNT_OPTIONS,
                "-c", "false")  # no check for updates
            self.warm_up(path)
        return path

    def warm_up(self, mountpoint):
        """Reads without measuring, so that Java compiles the hot code."""
        self.world.say("alluxio: warming up")
        data = self.world.few()
        top = os.path.join(mountpoint, self.mount(data.bucket))
        self.world.read("files", top, data.list, 8, 1, 1)
        self.world.read("epochs", top, data.list, 8, 1,
                        5 * self.world.sizes.phase_ms)

    def blocks(self):
        return {name for _, _, names in os.walk(self.cache) for name in names}

    def wait_for_deletion(self):
        """Keeps the deletion of old blocks out of the next measurement.  A
        block that the worker was still caching during the unmount can stay on
        its disk.  It belongs to no file, so no later read can use it."""
        with contextlib.suppress(AssertionError):
            acached.wait_for("Alluxio has deleted its blocks",
                             lambda: self.blocks() <= self.orphans, DELETE_S)
        self.orphans = self.blocks()

    def mount(self, bucket):
        """Replaces the previous mount, and returns the name of the new one.  No
        name is used twice, so no client has cached anything below it."""
        if self.mounts:
            self.fs("unmount /%d" % self.mounts)
        self.mounts += 1
        self.fs("mount --readonly /%d s3://%s/" % (self.mounts, bucket))
        self.wait_for_deletion()
        return str(self.mounts)

    def serve(self, bucket, remote):
        """Returns a directory that shows `bucket`, with nothing cached."""
        self.signal(signal.SIGCONT)
        if not self.processes:
            self.start()
        return os.path.join(self.mountpoint(remote), self.mount(bucket))

    def signal(self, number):
        for p in self.processes.values():
            p.send_signal(number)

    def pause(self):
        """Keeps the JVMs from using CPU time until the next serve()."""
        self.signal(signal.SIGSTOP)

    def close(self):
        self.signal(signal.SIGKILL)
        acached.clear_mounts(self.dir)
        for p in self.processes.values():
            p.wait(START_S)
