"""A node whose worker, mountpoint and jobs run in separate containers, as on
Kubernetes.  The containers are made of namespaces, and need root.

    node = ContainerNode(cluster, hosts, storage).start()
    with node.job(sub_path="a", read_only=True) as job:
        job("os.listdir(DATA)")

Each container has its own host name, network and mount table.  The worker and
the jobs also have their own PIDs, and no capabilities.
"""

import ast
import json
import os
import shlex
import shutil
import subprocess
import sys

import acached
import joined
import library
from process import tied

NODE_NAME = "gpu-17.example.org"
WORKER_UID = 10001
JOB_UID = 4001
OWN_PIDS = ["--pid", "--fork", "--kill-child", "--mount-proc"]

# Evaluates each line of stdin, and prints the result or the error.
INTERPRETER = """
import json, os, sys, traceback
import acached
DATA = sys.argv[1]
def read(name):
    with open(os.path.join(DATA, name), "rb", buffering=0) as f:
        return f.read()
for line in sys.stdin:
    try:
        *statements, last = json.loads(line)
        exec("\\n".join(statements))
        print(repr((eval(last), None)), flush=True)
    except OSError as e:
        print(repr((-e.errno, None)), flush=True)
    except Exception:
        print(repr((None, traceback.format_exc())), flush=True)
"""


def without_privileges(uid):
    return ["setpriv", "--reuid=%d" % uid, "--regid=%d" % uid, "--clear-groups",
            "--bounding-set=-all", "--no-new-privs", "--pdeathsig=keep"]


class Container:
    """Stands in for a hosts.Host.  It runs the commands `setup` as root in a
    new mount namespace, and then the program after the words `then`."""

    def __init__(self, host, setup=(), then=(), own_pids=True):
        self.host, self.address = host, host.address
        script = " && ".join([*map(shlex.join, setup), 'exec "$@"'])
        self.words = ["unshare", "--mount", *OWN_PIDS * own_pids,
                      "sh", "-c", script, "sh", *then]

    def argv(self, argv):
        return self.host.argv(self.words + argv)


class Job:
    """Python in a container.  job(statement..., expression) returns the value,
    or the negative errno of an OSError."""

    def __init__(self, argv, env):
        self.process = subprocess.Popen(
            tied(argv), env=env, cwd="/", text=True, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE)

    def __call__(self, *lines):
        print(json.dumps(lines), file=self.process.stdin, flush=True)
        value, failure = ast.literal_eval(self.process.stdout.readline())
        assert not failure, failure
        return value

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        with self.process:
            self.process.kill()


class ContainerNode:
    """`hosts` has three hosts.  The master runs outside, with the directory
    `storage` at /.  The mountpoint shows `path`, with a token for it."""

    def __init__(self, cluster, hosts, storage):
        self.cluster, self.hosts, self.storage = cluster, hosts, storage
        self.outside = os.path.dirname(cluster.dir.rstrip("/"))
        self.volume = self.outside + "/volume"
        self.site = self.outside + "/site"

    def start(self, *options, path="/"):
        cluster = self.cluster
        self.share_programs()
        cluster.master_node(listen=self.hosts.gateway + ":0")
        cluster.fs("mount", "--writable", "/", "file://" + self.storage)
        self.worker = joined.Node(
            cluster, "w", joined.token(cluster, "worker"),
            Container(self.hosts[0], then=without_privileges(WORKER_UID)))
        for name in self.worker.dir, self.worker.token_file:
            os.chown(name, WORKER_UID, WORKER_UID)
        self.worker.start("worker", "--set=host.name=" + NODE_NAME)
        cluster.wait_workers(1)
        self.fuse = self.mountpoint("f", *options, path=path)
        return self

    def share_programs(self):
        """Other users may be unable to reach the source tree."""
        shutil.copytree(acached.TOP + "/contrib/python/src", self.site,
                        dirs_exist_ok=True)
        self.library = shutil.copy(library.beside(self.cluster.program),
                                   self.site)
        self.cluster.program = shutil.copy(self.cluster.program,
                                           self.site + "/program")
        os.makedirs(self.volume, exist_ok=True)
        for name in self.outside, self.cluster.dir:
            os.chmod(name, 0o755)

    def mountpoint(self, name, *options, path="/", masters=None, setup=()):
        """As in the driver's pod, /sys is read-only but for one directory."""
        bdi = "/sys/devices/virtual/bdi"
        driver = Container(self.hosts[1], own_pids=False, setup=[
            ["mount", "--bind", bdi, bdi],
            ["mount", "-o", "remount,bind,ro", "/sys"], *setup])
        return joined.mountpoint(
            self.cluster, name,
            joined.token(self.cluster, "client", "--path", path),
            "--set=host.name=" + NODE_NAME, "--master",
            masters or self.cluster.master, *options, path=path, host=driver)

    def job_argv(self, argv, sub_path="", read_only=False, uid=JOB_UID,
                 fuse=None, sees_socket=False):
        """Runs `argv` with the volume.  The cluster's directory, which has the
        worker's socket, is hidden unless `sees_socket`."""
        hide = ["mount", "-t", "tmpfs", "none", self.cluster.dir]
        fuse = fuse or self.fuse
        then = without_privileges(uid)
        container = Container(self.hosts[2], then=then, setup=[
            ["mount", "--bind", "-o", "ro" if read_only else "rw",
             fuse.at(sub_path), self.volume],
            ["umount", "-l", fuse.mountpoint],
            *[hide] * (not sees_socket)])
        return ["nsenter", "--mount", "--target", str(fuse.pid),
                *container.argv(argv)]

    def job(self, before=(), **options):
        """`before`: a command that starts Python.  See job_argv()."""
        return Job(self.job_argv(
            [*before, sys.executable, "-B", "-c", INTERPRETER, self.volume],
            **options), {"PATH": os.environ["PATH"], "PYTHONPATH": self.site,
                         "LIBACACHED": self.library,
                         acached.MARK: self.cluster.mark})
