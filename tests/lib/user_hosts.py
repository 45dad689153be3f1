"""Hosts on which an ordinary account has the same home directory.

Each has its own name, processes and mounts.  They share the network.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

import acached
from process import tied

UID, PROJECT = 4322, 4400  # PROJECT is a supplementary group.

# fusermount3 refuses a user without a name.
BOOT = f"""
hostname "$0"
mount --make-rshared /
mount -t tmpfs dev dev
mknod -m 666 dev/fuse c 10 229
mount --bind dev/fuse /dev/fuse
(cat /etc/passwd; echo bob:x:{UID}:{UID}::/:/bin/sh) >dev/passwd
mount --bind dev/passwd /etc/passwd
echo
exec bash -c 'sleep 600; true'
"""


class UserHosts:
    def __init__(self, cluster):
        if os.geteuid() != 0:
            pytest.skip("needs root, to be somebody else")
        self.top = Path(cluster.dir)
        self.home = self.top / "home"
        self.inits = {}
        for name in ("home", "dev", "bin"):
            (self.top / name).mkdir()
        self.top.parent.chmod(0o755)
        os.chown(self.home, UID, UID)
        shutil.copy(cluster.program, self.top / "bin/acached")
        self.env = cluster.env(
            HOME=str(self.home), XDG_STATE_HOME="", LC_ALL="C",
            PATH=f"{self.top}/bin:/usr/bin:/usr/sbin:/bin",
            ACACHED_WORKER_CAPACITY="50M")

    def init_of(self, host):
        """Starts the host at its first use.  It ends with the cluster."""
        if host not in self.inits:
            p = subprocess.Popen(
                tied(["unshare", "-upf", "--kill-child", "--mount-proc", "sh",
                      "-ec", BOOT, host]),
                cwd=self.top, env=self.env, stdout=subprocess.PIPE)
            assert p.stdout.readline()
            self.inits[host] = acached.descendants(p.pid)[0]
        return self.inits[host]

    def spawn(self, script, host="node1", root=False):
        user = [] if root else ["setpriv", f"--reuid={UID}", f"--regid={UID}",
                                f"--groups={PROJECT}"]
        return subprocess.Popen(
            ["nsenter", "-m", "-u", "-p", f"-t{self.init_of(host)}", *user,
             "bash", "-ec", "cd\n" + script], env=self.env, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT)

    def sh(self, script, host="node1", root=False, status=0):
        return finish(self.spawn(script, host, root), status)


def finish(process, status=0):
    """Closes its input, waits for this exit status, and returns its output."""
    output = process.communicate(timeout=120)[0]
    assert process.returncode == status, output
    return output
