"""Debian's Slurm on the machines node1 to node3, for an ordinary account.

node4 is the login node, and runs the controller.  The machines (machines.py)
share only /home and munge's socket, so each has its own /tmp and /var/tmp.
"""

import os
import shutil
import subprocess
import tempfile

import acached
import hosts as net
from machines import Machine

USER, UID, HOME = "alice", 4321, "/home/alice"
PROGRAMS = ("/usr/sbin/munged", "/usr/sbin/slurmctld", "/usr/sbin/slurmd",
            "/usr/bin/srun")

CONFIG = """
ClusterName=test
SlurmctldHost=node4
SlurmUser=root
StateSaveLocation=/var/spool
SlurmdSpoolDir=/var/spool
SlurmdLogFile=/var/log/slurm
SlurmctldLogFile=/var/log/slurm
SlurmdParameters=config_overrides
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
MailProg=/bin/true
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,sched_interval=1
MessageTimeout=60
KillWait=120
NodeName=node[1-3] CPUs=16
PartitionName=all Nodes=ALL Default=YES
"""

# Distributions let everybody open /dev/fuse, but containers often do not.
MOUNTS = """
mount --bind ../home home
mount --bind ../munge run/munge
mount -t tmpfs shm dev/shm
mknod -m 666 dev/shm/fuse c 10 229
mount --bind dev/shm/fuse dev/fuse
"""


def missing():
    """Returns why Slurm cannot run here, or None."""
    if not all(map(os.path.exists, PROGRAMS)):
        return "Slurm is not installed (contrib/install-deps --test)"
    return net.names_missing()


class SlurmNode(Machine):
    def make_root(self):
        super().make_root()
        for name in ("etc/slurm", "home", "run/munge", "var/log", "var/spool",
                     "var/tmp"):
            os.makedirs(os.path.join(self.dir, name))
        os.chmod(self.dir + "/var/tmp", 0o1777)
        os.symlink("/run", self.dir + "/var/run")
        shutil.copytree("/etc/alternatives", self.dir + "/etc/alternatives",
                        symlinks=True)
        os.symlink("/proc/self/mounts", self.dir + "/etc/mtab")
        for name, text in (
                ("slurm/slurm.conf", CONFIG),
                ("passwd", f"{USER}:x:{UID}:{UID}::{HOME}:/bin/bash\n"),
                ("group", f"{USER}:x:{UID}:\n")):
            with open(os.path.join(self.dir, "etc", name), "a") as f:
                f.write(text)

    def leftovers(self):
        """The account's processes, and all mountpoints of acached."""
        lines = self.sh(f"ps -o stat=,args= -u {USER} || true\n"
                        "grep -hs fuse.acached /proc/[0-9]*/mounts",
                        check=False).stdout.splitlines()
        return [line for line in lines if not line.startswith("Z")]


class Script:
    """A shell script of the account on the login node, in the background."""

    def __init__(self, slurm, text):
        self.file = tempfile.TemporaryFile(dir=slurm.top)
        self.process = subprocess.Popen(
            slurm.login.argv(["setpriv", "--reuid", USER, "--regid", USER,
                              "--init-groups", "bash", "-ec", "cd\n" + text]),
            stdin=subprocess.DEVNULL, stdout=self.file, stderr=self.file,
            env={**slurm.login.env(), "HOME": HOME, "USER": USER,
                 "LOGNAME": USER, **slurm.environment})

    @property
    def output(self):
        """Standard output and standard error so far."""
        return os.pread(self.file.fileno(), 1 << 20, 0).decode()

    def wait_for(self, text, times=1):
        def is_over():
            return self.process.poll() is not None or \
                self.output.count(text) >= times

        try:
            acached.wait_for(text, is_over, seconds=120)
        finally:
            assert self.output.count(text) >= times, self.output

    def finish(self, status=0):
        """Waits for this exit status, and returns the output."""
        try:
            self.process.wait(120)
        finally:
            assert self.process.returncode == status, self.output
        return self.output


class Slurm:
    def __init__(self):
        self.top = tempfile.mkdtemp(prefix="ac-slurm-")
        self.home = self.top + HOME
        self.environment = {}  # added to that of each Script
        self.hosts = net.Hosts(4)
        self.machines = []

    def start(self, program):
        os.makedirs(self.home)
        os.chown(self.home, UID, UID)
        os.mkdir(self.top + "/munge")
        for host in self.hosts.all:
            self.machines.append(SlurmNode(host, self.top, program, MOUNTS))
        *self.nodes, self.login = self.machines
        self.login.sh("""
            mungekey --keyfile /etc/munge.key
            munged --key-file /etc/munge.key --log-file /var/log/munge \
                --seed-file /var/spool/munge.seed
            slurmctld""")
        acached.wait_for("the controller",
                         lambda: self.login.sh("ss -Hlt sport 6817").stdout)
        for node in self.nodes:
            node.sh("slurmd")
        self.wait_idle()
        return self

    def wait_idle(self):
        acached.wait_for("three idle nodes", lambda: self.login.sh(
            "sinfo -h -o '%D %t'").stdout == "3 idle\n", every=0.1)

    def leftovers(self):
        return [line for node in self.nodes for line in node.leftovers()]

    def spawn(self, script):
        return Script(self, script)

    def sh(self, script, status=0):
        return self.spawn(script).finish(status)

    def write(self, name, text=""):
        """Creates an executable file in the home directory."""
        path = os.path.join(self.home, name)
        with open(path, "w") as f:
            f.write(text)
        os.chmod(path, 0o755)

    def close(self):
        for machine in self.machines:
            machine.close()
        self.hosts.close()
        shutil.rmtree(self.top, ignore_errors=True)
