"""Separate machines, on which the manual's commands run unchanged.

A `Machine` is a host of hosts.py with its own processes and its own root
directory.  It shares only /usr with this machine, read-only, and has acached on
its PATH.  So it has no configuration, key or state until a command creates it.
"""

import os
import shutil
import subprocess
import tempfile

import acached
import fstab
from process import tied

DIRECTORIES = """backup dev disk1 disk2 etc/acached mnt/data opt/bin proc root
run/secrets sbin sys tmp usr var/lib/acached""".split()
COPIED = "passwd group nsswitch.conf ld.so.cache fuse.conf".split()
SYSTEMD = os.path.join(acached.TOP, "contrib", "systemd")
PATH = "/opt/bin:/usr/sbin:/usr/bin"

# Runs as process 1 of the machine.  The shell stays, and reaps orphans.
BOOT = """
hostname "$1"
mount --bind "$2" "$2"
cd "$2"
mount --rbind /dev dev
mount --rbind /sys sys
mount -t proc proc proc
mount --bind -o ro /usr usr
mount --bind /etc/hosts etc/hosts
mount --bind "$3" opt/bin/acached
eval "$4"
pivot_root . mnt
umount --lazy --no-canonicalize /mnt
echo up
while :; do sleep 1000 & wait; done
"""


class Machine(acached.Cluster):
    """The methods of Cluster that run commands run them on this machine."""

    def __init__(self, host, top, program, mounts=""):
        """`mounts` is a script that runs in the future root directory."""
        super().__init__(os.path.join(top, host.name), program)
        self.name = host.name
        self.state = "/var/lib/acached"
        self.make_root()
        self.unshare = subprocess.Popen(
            tied(["nsenter", "--net=/run/netns/" + host.netns, "unshare",
                  "--uts", "--mount", "--pid", "--fork", "--kill-child", "sh",
                  "-ec", BOOT, "sh", host.name, self.dir, program, mounts]),
            stdout=subprocess.PIPE)
        assert self.unshare.stdout.readline() == b"up\n"
        self.init = acached.descendants(self.unshare.pid)[0]
        self.mountpoint = self.path("/mnt/data")

    def make_root(self):
        def at(name):
            return os.path.join(self.dir, name)

        for name in DIRECTORIES:
            os.makedirs(at(name), exist_ok=True)
        os.chmod(at("tmp"), 0o1777)
        for name in "bin", "lib", "lib64":
            os.symlink("usr/" + name, at(name))
        for name in COPIED:
            shutil.copy("/etc/" + name, at("etc"))
        subprocess.run(["systemd-sysusers", "--root", self.dir, os.path.join(
            SYSTEMD, "acached-sysusers.conf")], check=True, capture_output=True)
        for name in "etc/hosts", "opt/bin/acached":  # BOOT mounts over them.
            open(at(name), "x").close()
        shutil.copy(os.path.join(acached.HERE, "systemctl"), at("opt/bin"))
        shutil.copytree(SYSTEMD, at("opt/units"))
        fstab.make_helper(at("sbin"), "/opt/bin")
        for library in os.environ.get("LD_PRELOAD", "").split():  # stalls.py
            os.makedirs(os.path.dirname(self.dir + library), exist_ok=True)
            shutil.copy(library, self.dir + library)

    def path(self, path):
        """Returns the path by which a test reaches a file of this machine."""
        return "/proc/%d/root%s" % (self.init, path)

    def env(self, **more):
        return super().env(PATH=PATH, HOME="/root", TMPDIR="/tmp",
                           UNITS="/opt/units", ACACHED="/opt/bin/acached",
                           **more)

    def argv(self, argv):
        return ["nsenter", "--target", str(self.init), "--net", "--uts",
                "--mount", "--pid", *argv]

    def run(self, *argv, check=True, seconds=60):
        return self.sh('exec acached "$@"', *map(str, argv), check=check,
                       seconds=seconds)

    def sh(self, script, *arguments, check=True, seconds=120):
        """Runs a script.  Its stdout and stderr are returned as `stdout`."""
        # Processes that the script starts may keep their output open, so it is
        # neither a pipe nor a file that later scripts use too.
        with tempfile.TemporaryFile("w+", dir=self.dir) as f:
            p = subprocess.run(
                self.argv(["bash", "-euc", script, "bash", *arguments]),
                stdout=f, stderr=f, stdin=subprocess.DEVNULL, env=self.env(),
                timeout=seconds)
            f.seek(0)
            p.stdout = f.read()
        if check and p.returncode:
            raise acached.Failed("%s: %s %s: exit code %d\n%s" % (
                self.name, script, " ".join(arguments), p.returncode, p.stdout))
        return p

    def close(self):
        self.kill_tree()
        self.unshare.kill()
        self.unshare.communicate(timeout=60)
