"""A cluster with two teams, and a CSI driver whose kubelet is the test."""

import contextlib
import itertools
import os
import re
import subprocess

import acached
import csi
from process import tied

FILES = {"team-a/data/one": b"first file", "team-a/other/two": b"second file",
         "team-a/-a, b\\é/three": b"third file", "team-b/secret": b"of team b"}


def mount_flags(target, pid="self"):
    """The flags of each mount at `target`, as process `pid` sees them."""
    def unescape(text):
        return re.sub(r"\\([0-7]{3})", lambda m: chr(int(m[1], 8)), text)

    with open("/proc/%s/mountinfo" % pid) as f:
        return [set(words[5].split(",")) for words in map(str.split, f)
                if unescape(words[4]) == target]


def read(*parts):
    with open(os.path.join(*parts), "rb") as f:
        return f.read()


def write(path, data):
    with open(path, "wb") as f:
        f.write(data)


def mount(*arguments):
    subprocess.run(["mount", *arguments], check=True)


@contextlib.contextmanager
def mount_namespace(propagation, script=":"):
    """Yields the pid of a process that has run `script` in a new namespace."""
    process = subprocess.Popen(
        tied(["unshare", "--mount", "--propagation", propagation, "sh", "-ec",
              script + "; echo started; exec cat"]),
        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    with process:
        assert process.stdout.readline() == b"started\n"
        yield process.pid


class Volumes:
    def __init__(self, cluster):
        self.cluster = cluster
        for name, data in FILES.items():
            path = os.path.join(cluster.storage, name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            write(path, data)
        self.master = cluster.master_node()
        cluster.worker_node("worker")
        cluster.wait_workers(1)
        cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
        self.token = self.create_token("a", "--path", "/team-a")
        self.pods = os.path.join(cluster.dir, "pods")
        os.mkdir(self.pods)
        self.numbers = itertools.count()
        self.driver = csi.Driver(cluster).start()

    def create_token(self, name, *more):
        """With the newline that a Secret made from a file has."""
        return self.cluster.admin("token", "create", "--role", "client",
                                  "--name", name, *more).stdout

    def new_target(self):
        return os.path.join(self.pods, "pod %d" % next(self.numbers))

    def request(self, target=None, token=None, readonly=False, capability=None,
                **attributes):
        return {"volume_id": "v", "target_path": target or self.new_target(),
                "volume_capability": capability or csi.capability(),
                "readonly": readonly, "secrets": {"token": token or self.token},
                "volume_context": {"path": "/team-a/data", **attributes}}

    def publish(self, *arguments, driver=None, **options):
        """Returns the target."""
        request = self.request(*arguments, **options)
        (driver or self.driver).call("NodePublishVolume", **request)
        return request["target_path"]

    def refuses(self, code, *arguments, **options):
        """A publish must fail with `code`.  Returns the message."""
        return self.driver.refuses(code, "NodePublishVolume",
                                   **self.request(*arguments, **options))

    def unpublish(self, target, driver=None):
        (driver or self.driver).call("NodeUnpublishVolume", volume_id="v",
                                     target_path=target)

    def stats(self, target):
        return self.driver.call("NodeGetVolumeStats", volume_id="v",
                                volume_path=target)

    def mountpoints(self):
        return acached.mounts_below(self.driver.state)

    def processes(self):
        """Those of the driver's mountpoints, whoever has started them."""
        return [pid for pid in acached.all_pids() if acached.alive(pid) and any(
            self.driver.state + "/mountpoints/" in word
            for word in acached.argv_of(pid))]

    def leftovers(self):
        """The mounts, processes and directories that volumes have."""
        top = os.path.join(self.driver.state, "mountpoints")
        return (acached.mounts_below(self.pods) + self.mountpoints() +
                self.processes() + acached.descendants(self.driver.pid) +
                os.listdir(self.pods) +
                [entry.name for entry in os.scandir(top) if entry.is_dir()])

    def wait_clean(self, seconds=2 * acached.PATIENCE_S):
        with contextlib.suppress(AssertionError):
            acached.wait_for("no leftovers", lambda: not self.leftovers(),
                             seconds)
        assert self.leftovers() == []

    def unpublish_all(self):
        for name in os.listdir(self.pods):
            self.unpublish(os.path.join(self.pods, name))
