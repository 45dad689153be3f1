"""The machine that the Kubernetes test node runs on: namespaces and cgroups
that hide this machine's services, network and settings from it.

    test --pipe--> guard --> unshare --> init

The guard and init are this file, run as a program.  The pipe closes when the
test stops the host or dies.  The guard then kills init, upon which the kernel
ends all processes and mounts of the host, and removes the cgroups and files.
"""

import contextlib
import ctypes
import fcntl
import glob
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import uuid

NAME = "node1"
ADDRESS = "10.200.0.1"
SERVICE_NETWORK = "10.201.0.0/24"
POD_NETWORK = "10.202.0.0/22"
CGROUP_PREFIX = "acached-node-"
CGROUP_ROOT = "/sys/fs/cgroup"
# With cgroup v2, only a cgroup without children may have processes.
V2_LEAF = "/daemons"
V2_CONTROLLERS = ("cpu", "cpuset", "memory", "pids")
CLONE_NEWNET, MNT_DETACH = 0x40000000, 2
# The kubelet insists on setting these, and they have no namespace.
GLOBAL_SYSCTLS = ("kernel/keys/root_maxbytes", "kernel/keys/root_maxkeys",
                  "kernel/panic", "kernel/panic_on_oops",
                  "vm/overcommit_memory", "vm/panic_on_oom")
READ_ONLY = ("/etc", "/opt", "/usr", "/proc/sys/fs", "/proc/sys/kernel",
             "/proc/sys/vm")
REPLACED = ("/run", "/var/lib", "/var/log")

libc = ctypes.CDLL(None, use_errno=True)


def read(path):
    with open(path) as f:
        return f.read()


def write(path, text):
    with open(path, "w") as f:
        f.write(text)


def call(*argv):
    subprocess.run(argv, check=True)


def is_within(path, top):
    return os.path.commonpath([path, top]) == top


def v1_hierarchies():
    """Our cgroup for each list of controllers, such as "cpu,cpuacct"."""
    rows = (line.split(":", 2) for line in
            read("/proc/self/cgroup").splitlines())
    return {controllers: path for _, controllers, path in rows if controllers}


def has_cgroup_v2():
    return os.path.exists(CGROUP_ROOT + "/cgroup.controllers")


def enable_controllers(path):
    write(path + "/cgroup.subtree_control",
          " ".join("+" + name for name in V2_CONTROLLERS))


def missing_in_cgroup_v2():
    absent = set(V2_CONTROLLERS).difference(
        read(CGROUP_ROOT + "/cgroup.controllers").split())
    if absent:
        return "it needs the cgroup controllers " + ", ".join(sorted(absent))
    # Only the machine's real root lacks this file, and may have processes.
    if os.path.exists(CGROUP_ROOT + "/cgroup.type") and \
            read(CGROUP_ROOT + "/cgroup.procs"):
        return "it needs a %s without processes of its own" % CGROUP_ROOT
    return None


def cgroup_parents():
    if has_cgroup_v2():
        return [CGROUP_ROOT]
    found = ("%s/%s%s" % (CGROUP_ROOT, controllers.removeprefix("name="),
                          path.rstrip("/"))
             for controllers, path in v1_hierarchies().items())
    return [path for path in found if os.path.isdir(path)]


def missing():
    """Why this machine cannot have a host, or None."""
    if os.geteuid() != 0:
        return "it needs root"
    if has_cgroup_v2() and (why := missing_in_cgroup_v2()):
        return why
    if not cgroup_parents() or not all(os.access(path, os.W_OK)
                                       for path in cgroup_parents()):
        return "it needs writable cgroups in " + CGROUP_ROOT
    tried = subprocess.run(["unshare", "-mnpuiCf", "--mount-proc", "true"],
                           capture_output=True, text=True, check=False)
    return "it needs namespaces: " + tried.stderr.strip() \
        if tried.returncode else None


def remove_cgroup(top):
    """Returns whether the cgroup and all below it are gone."""
    for path, _, _ in os.walk(top, topdown=False):
        with contextlib.suppress(OSError):
            if os.path.exists(path + "/freezer.state"):
                write(path + "/freezer.state", "THAWED")
            os.rmdir(path)
    return not os.path.exists(top)


@contextlib.contextmanager
def locked(directory, flags=0):
    fd = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | flags)
        yield
    finally:
        os.close(fd)


def remove_abandoned_cgroups():
    """Removes those whose guard was killed too."""
    for parent in cgroup_parents():
        with contextlib.suppress(OSError), locked(parent):
            for path in glob.glob("%s/%s*" % (parent, CGROUP_PREFIX)):
                with contextlib.suppress(OSError), locked(path, fcntl.LOCK_NB):
                    remove_cgroup(path)


def create_cgroup(path, locks):
    parent = os.path.dirname(path)
    with locked(parent):
        os.mkdir(path)
        locks.enter_context(locked(path))
    if has_cgroup_v2():
        enable_controllers(parent)
        os.mkdir(path + V2_LEAF)
        return
    for name in ("/cpuset.cpus", "/cpuset.mems"):
        if os.path.exists(path + name):
            write(path + name, read(parent + name))
    # By default, the whole host would get the CPU time of one process.
    if os.path.exists(path + "/cpu.shares"):
        write(path + "/cpu.shares", "4096")


@contextlib.contextmanager
def frozen(cgroup):
    """A process that waits for another one of the cgroup may never freeze, so
    this waits for at most a second."""
    control, on, off, state, done = (
        ("/cgroup.freeze", "1", "0", "/cgroup.events", "frozen 1")
        if has_cgroup_v2() else
        ("/freezer.state", "FROZEN", "THAWED", "/freezer.state", "FROZEN"))
    write(cgroup + control, on)
    try:
        deadline = time.monotonic() + 1
        while done not in read(cgroup + state) and time.monotonic() < deadline:
            time.sleep(0.01)
        yield
    finally:
        write(cgroup + control, off)


def in_cgroups(paths, argv):
    return ["/bin/sh", "-ec", 'while [ "$1" != -- ]; do '
            'echo 0 >"$1/cgroup.procs"; shift; done; shift; exec "$@"', "sh",
            *paths, "--", *argv]


def guard(directory, cgroup, *needed):
    cgroups = [parent + "/" + cgroup for parent in cgroup_parents()]
    child = None
    remove_abandoned_cgroups()
    with contextlib.ExitStack() as locks:
        try:
            for path in cgroups:
                create_cgroup(path, locks)
            argv = ["setpriv", "--pdeathsig=KILL", "unshare", "-mnpui",
                    "--fork", "--kill-child", sys.executable, "-B", __file__,
                    "init", directory, *needed]
            if has_cgroup_v2():
                argv = in_cgroups([cgroups[0] + V2_LEAF], argv)
            child = subprocess.Popen(
                in_cgroups(cgroups, ["unshare", "--cgroup", *argv]),
                stdin=subprocess.DEVNULL)
            os.close(1)  # The test sees the end of its pipe if init fails.
            sys.stdin.read()
        finally:
            if child:
                child.kill()
                child.wait()
            deadline = time.monotonic() + 120
            while not all([remove_cgroup(path) for path in cgroups]):
                if time.monotonic() > deadline:
                    sys.exit("processes are left in the cgroup " + cgroup)
                time.sleep(0.05)
            shutil.rmtree(directory + "/var", ignore_errors=True)


def detach_foreign_mounts(needed):
    """Our copy of another test's mount would keep its file system alive."""
    points = sorted(
        re.sub(r"\\(\d{3})", lambda m: chr(int(m[1], 8)), line.split()[4])
        for line in read("/proc/self/mountinfo").splitlines())
    detached = []
    for point in points:
        is_system = not point.startswith("/dev/shm/") and any(
            is_within(point, top)
            for top in ("/dev", "/etc", "/proc", "/sys", "/usr"))
        if is_system or any(is_within(path, point) for path in needed) or \
                any(is_within(point, top) for top in detached):
            continue
        while libc.umount2(os.fsencode(point), MNT_DETACH) == 0:
            pass
        detached.append(point)


def mount_cgroups():
    is_v2 = has_cgroup_v2()
    call("mount", "-t", "sysfs", "sysfs", "/sys")
    if is_v2:
        call("mount", "-t", "cgroup2", "cgroup2", CGROUP_ROOT)
        enable_controllers(CGROUP_ROOT)
        return
    call("mount", "-t", "tmpfs", "tmpfs", CGROUP_ROOT)
    for controllers in v1_hierarchies():
        name = controllers.removeprefix("name=")
        call("mount", "--mkdir", "-t", "cgroup", "-o",
             controllers if name == controllers else "none," + controllers,
             "cgroup", CGROUP_ROOT + "/" + name)
        for alias in set(name.split(",")) - {name}:
            os.symlink(name, CGROUP_ROOT + "/" + alias)


def bind(fd, path):
    """Mounts an open directory, whose name may be hidden by now."""
    os.makedirs(path, exist_ok=True)
    call("mount", "--no-canonicalize", "--bind", "/proc/1/fd/%d" % fd, path)
    os.close(fd)


def mount_file_systems(directory, needed):
    sources = {}
    for path in ("/var/lib", "/var/log"):
        os.makedirs(directory + path)
        sources[path] = os.open(directory + path, os.O_PATH)
    hidden = [path for path in needed
              if any(is_within(path, top) for top in REPLACED)]
    for path in [*hidden, directory]:
        sources[path] = os.open(path, os.O_PATH)
    call("mount", "-t", "proc", "proc", "/proc")
    call("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run")
    mount_cgroups()
    for path in filter(os.path.isdir, READ_ONLY):
        call("mount", "--rbind", path, path)
        call("mount", "-o", "remount,bind,ro", path)
    for path, fd in sources.items():
        bind(fd, path)
    copies = {"/proc/sys/" + name: read("/proc/sys/" + name)
              for name in GLOBAL_SYSCTLS}
    copies["/etc/hosts"] = "127.0.0.1 localhost\n%s %s\n" % (ADDRESS, NAME)
    for path, text in copies.items():
        copy = "/run/" + path.replace("/", "-").lstrip("-")
        write(copy, text)
        call("mount", "--bind", copy, path)
    call("mount", "--make-rshared", "/")


def init(directory, *needed):
    pid = os.readlink("/proc/self")  # This is still the test's /proc.
    detach_foreign_mounts([directory, "/var/lib", "/var/log", "/tmp", *needed])
    mount_file_systems(directory, needed)
    socket.sethostname(NAME)
    subprocess.run(["ip", "-batch", "-"], check=True, text=True, input="""
        link set lo up
        link add eth0 type veth peer name nowhere
        link set nowhere up
        link set eth0 up
        address add %s/32 dev eth0
        route add %s dev eth0
        """ % (ADDRESS, SERVICE_NETWORK))
    write("/proc/sys/net/ipv4/ip_forward", "1")
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel reaps orphans.
    print(pid, flush=True)
    while True:
        signal.pause()


def copy_stream(source, sink):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 18):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)
        return
    for end in (source, sink):
        with contextlib.suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


def in_background(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def relay(inside, port):
    with inside, contextlib.suppress(OSError), \
            socket.create_connection(("127.0.0.1", port)) as outside:
        for end in (inside, outside):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        requests = in_background(copy_stream, inside, outside)
        copy_stream(outside, inside)
        requests.join()


def relay_all(listener, port):
    with listener, contextlib.suppress(OSError):
        while True:
            in_background(relay, listener.accept()[0], port)


class Host:
    """`needed` are the paths of this machine that the host must see."""

    def __init__(self, directory, needed, environment):
        self.dir = os.path.realpath(directory)
        self.needed = [os.path.realpath(path) for path in needed]
        self.environment = environment
        self.cgroup = CGROUP_PREFIX + uuid.uuid4().hex[:12]
        self.guard = self.init = None
        self.listeners = []

    def start(self):
        with open(self.dir + "/host.log", "w") as log:
            self.guard = subprocess.Popen(
                [sys.executable, "-B", os.path.abspath(__file__), "guard",
                 self.dir, self.cgroup, *self.needed], stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, stderr=log, env=self.environment,
                start_new_session=True)
        line = self.guard.stdout.readline()
        if not line:
            raise RuntimeError("the node's namespaces could not be set up:\n" +
                               read(self.dir + "/host.log"))
        self.init = int(line)

    def stop(self):
        for listener in self.listeners:
            with contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)
        guard, self.guard = self.guard, None
        if guard:
            guard.communicate()
            if guard.returncode and self.init:
                raise RuntimeError(read(self.dir + "/host.log"))

    def command(self, argv):
        """The command that runs `argv` on the host."""
        leaf = self.cgroup + V2_LEAF * has_cgroup_v2()
        return in_cgroups(
            [parent + "/" + leaf for parent in cgroup_parents()],
            ["nsenter", "--target", str(self.init), "-m", "-n", "-p", "-u",
             "-i", "-C", *argv])

    def cgroup_of(self, controller):
        return next(
            parent + "/" + self.cgroup for parent in cgroup_parents()
            if has_cgroup_v2() or controller in parent.split("/")[4].split(","))

    def path(self, path):
        """The name under which this process can open a file of the host."""
        return "/proc/%d/root%s" % (self.init, path)

    def socket(self):
        """A TCP socket in the host's network."""
        made = []

        def make():
            with open("/proc/%d/ns/net" % self.init) as namespace:
                if libc.setns(namespace.fileno(), CLONE_NEWNET) == 0:
                    made.append(socket.socket())

        in_background(make).join()
        if not made:
            raise RuntimeError("the node is gone: see %s/host.log" % self.dir)
        return made[0]

    def expose(self, port):
        """Returns an ADDRESS:PORT where pods reach `port` of our loopback."""
        listener = self.socket()
        listener.bind((ADDRESS, 0))
        listener.listen(1024)
        self.listeners.append(listener)
        in_background(relay_all, listener, port)
        return "%s:%d" % listener.getsockname()


if __name__ == "__main__":
    sys.exit({"check": missing, "guard": guard, "init": init}[sys.argv[1]](
        *sys.argv[2:]))
