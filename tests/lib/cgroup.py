"""Creates a memory cgroup (v1 or v2) to run acached under a memory limit.

The group is a child of the test's own cgroup.  That parent is not changed, and
its limits still apply."""

import os
import uuid

import acached


class Unavailable(Exception):
    """A memory cgroup cannot be created on this machine."""


def own_group():
    """The cgroup version and the directory of this process's cgroup."""
    with open("/proc/self/cgroup") as f:
        groups = dict(line.strip().split(":", 2)[1:] for line in f)
    if "memory" in groups:
        return 1, "/sys/fs/cgroup/memory" + groups["memory"]
    return 2, "/sys/fs/cgroup" + groups.get("", "/")


class MemoryGroup:
    """A cgroup with a memory limit.  Pass it as `host` to Cluster.spawn()."""

    def __init__(self, limit):
        self.version, parent = own_group()
        self.dir = os.path.join(parent, "acached-test-" + uuid.uuid4().hex)
        memory, swap, most = {
            1: ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes", limit),
            2: ("memory.max", "memory.swap.max", 0)}[self.version]
        try:
            os.mkdir(self.dir)
        except OSError as e:
            raise Unavailable(str(e)) from e
        try:
            self.write(memory, limit)
            if os.path.exists(os.path.join(self.dir, swap)):
                self.write(swap, most)
        except OSError as e:
            os.rmdir(self.dir)
            raise Unavailable(str(e)) from e

    def write(self, name, value):
        with open(os.path.join(self.dir, name), "r+") as f:
            f.write(str(value))

    def words(self, name):
        with open(os.path.join(self.dir, name)) as f:
            return f.read().split()

    def argv(self, argv):
        return ["sh", "-c", 'echo 0 > "$0/cgroup.procs" && exec "$@"',
                self.dir, *argv]

    def pids(self):
        return {int(pid) for pid in self.words("cgroup.procs")}

    def kills(self):
        """The number of processes that the OOM killer has killed."""
        words = self.words("memory.oom_control" if self.version == 1 else
                           "memory.events")
        return int(words[words.index("oom_kill") + 1])

    def remove(self):
        def removed():
            try:
                os.rmdir(self.dir)
            except OSError:
                return False
            return True
        acached.wait_for("the control group is empty", removed, 60)
