"""A node with the CSI driver and its standby, without Kubernetes.  It needs
root.  Each of the two has its own mount namespace and host name, as in a pod.

Run as a program, this file is the job of a Pod."""

import contextlib
import fcntl
import itertools
import json
import mmap
import os
import select
import signal
import subprocess
import sys
import threading

import acached
import handover
from acached import wait_for
from process import tied


class Container:
    """In place of a host of hosts.py.  `setup` is a shell command."""

    address = "127.0.0.1"

    def __init__(self, name):
        self.name = name
        self.setup = "true"

    def argv(self, argv):
        script = 'hostname %s && %s && exec "$@"' % (self.name, self.setup)
        return ["unshare", "--mount", "--uts", "--propagation", "unchanged",
                "sh", "-c", script, "sh", *argv]


class Pod:
    """The verifying jobs of handover.py on a volume.  They have their own
    process: a child that closed their files before it ran a server would wait
    for itself.  `mode` is "read", "write", "bulk" for BulkJobs, or "lock",
    which also holds a file lock and so fails after a pause of 4 s."""

    def __init__(self, top, mode="write"):
        self.process = subprocess.Popen(
            tied([sys.executable, __file__, top, mode]), text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.pause = 0.0

    def advance(self):
        """Waits until each job has made some more steps."""
        print(file=self.process.stdin, flush=True)
        assert select.select([self.process.stdout], [], [], 90)[0], "it hangs"
        self.pause = json.loads(self.process.stdout.readline())

    def __enter__(self):
        self.advance()
        return self

    def __exit__(self, kind, *_):
        if kind:
            self.process.kill()
            return
        self.advance()
        self.process.stdin.close()
        assert self.process.wait(90) == 0


class BulkJobs(handover.Jobs):
    """Their checkpoints are larger than a writer's buffer."""

    def replace(self):
        path = os.path.join(self.top, "checkpoint")
        directory = os.open(self.top, os.O_RDONLY)
        for i in itertools.count():
            want = self.DATA[i:] + self.DATA[:i]
            with open(path + ".tmp", "wb", buffering=0) as f:
                for _ in range(12):
                    assert f.write(want) == len(want)
            yield
            os.replace(path + ".tmp", path)
            assert "checkpoint" in os.listdir(directory)
            yield
            with open(path, "rb") as f, \
                    mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as pages:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                assert pages[:] == want * 12
            yield


def run_job(top, mode):
    kind = BulkJobs if mode == "bulk" else handover.Jobs
    with contextlib.ExitStack() as stack:
        if mode == "lock":
            fcntl.flock(stack.enter_context(open(top + "/job.lock", "wb")),
                        fcntl.LOCK_EX)
        jobs = stack.enter_context(kind(top, writes=mode != "read"))
        while sys.stdin.readline():
            jobs.advance()
            print(json.dumps(max(jobs.pause.values())), flush=True)


def fuse_children(process):
    """The fuse processes that a driver or standby runs."""
    return [pid for pid in acached.descendants(process.pid)
            if acached.alive(pid) and
            acached.Cluster.role_of(pid, acached.argv_of(pid)) == "fuse"]


def supervisors(process):
    return [pid for pid in acached.descendants(process.pid)
            if "--role=fuse" in acached.argv_of(pid) and
            acached.parent_of(pid) == process.pid]


def descriptors(process):
    """What its descriptors refer to."""
    names, top = [], "/proc/%d/fd/" % process.pid
    for fd in os.listdir(top):
        with contextlib.suppress(FileNotFoundError):
            names.append(os.readlink(top + fd))
    return names


def is_serving(pid):
    """Whether it has mapped a memory file, and is no helper of a process that
    has.  A helper has one thread."""
    try:
        with open("/proc/%d/maps" % pid) as f:
            return ("memfd:acached-fuse" in f.read() and
                    len(os.listdir("/proc/%d/task" % pid)) > 1)
    except OSError:
        return False


@contextlib.contextmanager
def watch_for_two_servers(site):
    """For a site with one mountpoint."""
    done, counts = threading.Event(), set()

    def watch():
        while not done.wait(0.02):
            found = [pid for pid in site.cluster.pids() if is_serving(pid)]
            # One may have ended before the next was found.
            counts.add(sum(map(is_serving, found)))

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert max(counts) == 1


class Site:
    """A cluster with the writable directory /team, and a token for it.  The
    driver and the standby are not started yet."""

    def __init__(self, cluster):
        import csi  # A job does not need gRPC, which is slow to load.

        self.csi = csi
        self.cluster = cluster
        subprocess.run(["mount", "--bind", "--make-shared", cluster.dir,
                        cluster.dir], check=True)
        handover.Jobs.prepare(os.path.join(cluster.storage, "team"))
        self.master = cluster.master_node()
        self.worker = cluster.worker_node("w")
        cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
        self.token = self.new_token("--path", "/team")
        self.driver = csi.Driver(cluster, host=Container("driver"))
        self.standby = csi.Standby(self.driver)
        self.standby.host = Container("standby")
        self.top = os.path.join(self.driver.state, "mountpoints")

    def new_token(self, *more):
        return self.cluster.admin("token create", "--role", "client",
                                  *more).stdout.strip()

    def start(self, *more):
        for process in self.driver, self.standby:
            process.start("--set", "host.name=" + os.uname().nodename, *more,
                          wait=False)
        self.driver.wait_ready()
        self.standby.wait_ready()
        return self

    def target(self, name):
        return os.path.join(self.cluster.dir, "pod-" + name)

    def request(self, name, path="/team", token=None, **attributes):
        return dict(volume_id=name, target_path=self.target(name),
                    volume_capability=self.csi.capability(),
                    volume_context={"path": path, **attributes},
                    secrets={"token": token or self.token})

    def publish(self, name, *more, **kw):
        self.driver.call("NodePublishVolume", **self.request(name, *more, **kw))
        return self.target(name)

    def unpublish(self, name):
        self.driver.call("NodeUnpublishVolume", volume_id=name,
                         target_path=self.target(name))

    def keys(self):
        return sorted(set(os.listdir(self.top)) - {"handover"})

    def wait_protected(self, n=1):
        """The driver serves `n` mountpoints, and the standby holds them."""
        def holds_all(process):
            m = process.metrics()
            return (m.get("acached_csi_peer_connected") and
                    m.get("acached_csi_mountpoints", 0) == n and
                    not m.get("acached_csi_unprotected_mountpoints"))

        def protected():
            return (holds_all(self.standby) and holds_all(self.driver) and
                    self.driver.probe()[0] == 200 and
                    len(fuse_children(self.driver)) == n and
                    not supervisors(self.standby))
        wait_for("the mountpoints are protected", protected, 60)

    def wait_unprotected(self, process):
        wait_for("it reports the risk", lambda: process.metrics().get(
            "acached_csi_unprotected_mountpoints") == 1)

    def terminate_all_of_the_driver(self):
        """As an init system stops a cgroup."""
        self.driver.signal(signal.SIGTERM)
        self.wait_exit(self.driver)

    def move_master(self):
        """Its old address is of no use afterwards."""
        self.master.kill()
        port = self.cluster.master.rsplit(":", 1)[1]
        self.cluster.master = "127.0.0.2:" + port
        self.master.argv += ["--set", "master.listen=" + self.cluster.master]
        self.master.restart()
        self.worker.kill()
        self.set_master(self.worker)
        self.worker.restart()

    def set_master(self, process):
        process.argv[process.argv.index("--master") + 1] = self.cluster.master

    def wait_empty(self):
        """No directory, mount or process of a mountpoint is left."""
        wait_for("the mountpoints are gone", lambda: not (
            self.keys() or acached.mounts_below(self.top) or
            [pid for pid in self.cluster.pids()
             if "--volume" in acached.argv_of(pid)]), 60)

    def wait_exit(self, process):
        assert process.started.process.wait(60) == 0, process.log()
        self.cluster.started.remove(process.started)

    @contextlib.contextmanager
    def frozen(self, process):
        pid = process.pid
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


if __name__ == "__main__":
    run_job(*sys.argv[1:])
