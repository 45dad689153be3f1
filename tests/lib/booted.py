#!/usr/bin/python3
"""Boots Debian with systemd as process 1, to test the packages and units.

    booted.py [--bare] [SUITE...]

creates the images, which needs root and the Debian archive.  An image has
acached's dependencies downloaded but not installed, so tests need no network.
A bare image, for the bundle, lacks them.
"""

import glob
import hashlib
import os
import re
import signal
import subprocess
import sys

import acached
from process import die_with_parent

SUITES = ("bookworm", "trixie")
BARE_SUITES = ("bullseye", *SUITES)
BARE_PACKAGES = "ca-certificates,fuse3,git,python3-pip,python3-venv,strace"
CACHE = os.environ.get("DEB_CACHE", "/var/cache/acached-build")
# No acached may look for a cloud's services.
NO_CLOUD = ["AWS_EC2_METADATA_DISABLED=true",
            "AWS_ENDPOINT_URL=http://127.0.0.1:9"]
ENVIRONMENT = ["HOME=/root", "LC_ALL=C.UTF-8", "DEBIAN_FRONTEND=noninteractive",
               "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", *NO_CLOUD]


def dependencies():
    """Packages that bring along all that acached's packages depend on."""
    with open(acached.TOP + "/contrib/debian/control") as f:
        libraries = re.findall(r"^ (lib(?!raft)\S*-dev)", f.read(), re.M)
    return ["acl", "fuse3", "libraft0", *libraries]


def image(suite, bare=False):
    """An image has the dependencies downloaded, so they are in its name."""
    contents = BARE_PACKAGES if bare else " ".join(dependencies())
    digest = hashlib.sha256(contents.encode()).hexdigest()
    return os.path.join(CACHE, "booted-%s-%s" % (suite, digest[:12]))


def create_image(suite, bare):
    mirror = os.environ.get("DEB_MIRROR") or subprocess.check_output(
        ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian",
         "Created-By: Packages"], text=True).split()[0]
    suites = [suite] + ["bookworm-backports"] * (suite == "bookworm")
    new = image(suite, bare) + ".new"
    contents = ["--include=" + BARE_PACKAGES] if bare else [
        "--skip=cleanup/apt", "--include=lintian,python3",
        '--customize-hook=chroot "$1" apt-get -qq --download-only install ' +
        " ".join(dependencies())]
    os.makedirs(CACHE, exist_ok=True)
    subprocess.run(["rm", "-rf", "--one-file-system", new], check=True)
    subprocess.run(
        ["unshare", "--mount", "mmdebstrap", "--quiet", "--mode=root",
         "--variant=apt", "--dpkgopt=force-unsafe-io",
         '--aptopt=APT::Install-Recommends "false"',
         "--include=systemd,systemd-sysv,dbus,mount", *contents, suite, new,
         *("deb %s %s main" % (mirror, s) for s in suites)],
        check=True)
    os.rename(new, image(suite, bare))


def create_cgroups(name):
    """Creates a child of our cgroup in each hierarchy, because the booted
    systemd manages the cgroups in which it starts."""
    made = []
    with open("/proc/self/cgroup") as f:
        groups = [line.rstrip("\n").split(":", 2)[1:] for line in f]
    for controller, path in groups:
        top = "" if len(groups) == 1 else \
            controller.removeprefix("name=") or "unified"
        parent = "/sys/fs/cgroup/%s%s" % (top, path)
        if os.path.isdir(parent):
            made.append(os.path.join(parent, name))
            os.mkdir(made[-1])
            if controller == "cpuset":
                subprocess.run(["cp", parent + "/cpuset.cpus",
                                parent + "/cpuset.mems", made[-1]], check=True)
    return made


def remove_cgroup(path):
    """Returns whether it is gone."""
    try:
        for where, _, _ in os.walk(path, topdown=False):
            os.rmdir(where)
    except OSError:
        return False
    return True


class Machine:
    """A copy of an image.  It shares the test's network namespace."""

    def __init__(self, suite, top, bare=False):
        self.top = top
        self.root = os.path.join(top, "root")
        self.nspawn = self.init = None
        self.cgroups = []
        subprocess.run(["cp", "-a", image(suite, bare), self.root], check=True)
        os.mknod(top + "/fuse", 0o020000, os.makedev(10, 229))
        os.chmod(top + "/fuse", 0o666)
        self.write("/etc/systemd/system.conf.d/tests.conf",
                   "[Manager]\nDefaultEnvironment=%s\n" % " ".join(NO_CLOUD))

    def write(self, path, content):
        os.makedirs(os.path.dirname(self.root + path), exist_ok=True)
        with open(self.root + path, "wb") as f:
            f.write(content.encode() if isinstance(content, str) else content)

    def enter_cgroups(self):
        die_with_parent()
        for group in self.cgroups:
            with open(group + "/cgroup.procs", "w") as f:
                f.write("0")

    def find_init(self):
        assert self.nspawn.poll() is None, open(self.top + "/console").read()
        for pid in acached.descendants(self.nspawn.pid):
            if acached.parent_of(pid) == self.nspawn.pid and \
                    re.search("/(systemd|init)$", "".join(
                        acached.argv_of(pid)[:1])):
                return pid
        return None

    def boot(self):
        self.cgroups = create_cgroups(os.path.basename(self.top))
        with open(self.top + "/console", "a") as console:
            self.nspawn = subprocess.Popen(
                ["unshare", "--mount", "sh", "-c",
                 'mount -t tmpfs tmpfs /run && exec systemd-nspawn "$@"', "sh",
                 "--boot", "--directory", self.root, "--machine=booted",
                 "--keep-unit", "--register=no", "--console=read-only",
                 "--link-journal=no", "--resolv-conf=off", "--timezone=off",
                 "--bind=%s/fuse:/dev/fuse" % self.top],
                env={"PATH": os.environ["PATH"]}, preexec_fn=self.enter_cgroups,
                stdin=subprocess.DEVNULL, stdout=console, stderr=console)
        self.init = acached.wait_for("process 1", self.find_init, 120, 0.2)
        acached.wait_for("the end of the boot", lambda: self.sh(
            "systemctl is-system-running || :").strip() in (
                "running", "degraded"), 240, 0.5)

    def power_off(self):
        try:
            if self.init and self.nspawn.poll() is None:
                os.kill(self.init, signal.SIGRTMIN + 4)
                self.nspawn.wait(240)
        finally:
            if self.nspawn and self.nspawn.poll() is None:
                if self.init:
                    os.kill(self.init, signal.SIGKILL)
                self.nspawn.kill()
            self.init = None
            for group in self.cgroups:
                acached.wait_for("an empty cgroup",
                                 lambda: remove_cgroup(group), 60)

    def reboot(self):
        self.power_off()
        self.boot()

    def command(self, script, user="root"):
        return ["nsenter", "--target", str(self.init), "--all", "--root",
                "--wd", "env", "-i", *ENVIRONMENT, "setpriv", "--reuid", user,
                "--regid", user, "--init-groups", "sh", "-ec", script]

    def sh(self, script, user="root", fails=False):
        """Runs a script inside.  Returns its output and its errors."""
        p = subprocess.run(self.command(script, user), text=True, timeout=600,
                           stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                           stderr=subprocess.STDOUT, check=False)
        assert (p.returncode != 0) == fails, "%s\n%s\n%s" % (
            script, p.stdout, self.journal())
        return p.stdout

    def journal(self):
        return subprocess.run(
            self.command("journalctl -q -o cat -n 40 -u 'acached*'"), text=True,
            capture_output=True, timeout=60, check=False).stdout

    def add_packages(self, directory):
        """Copies the packages, without debug symbols, to /packages."""
        for path in glob.glob(directory + "/*.deb"):
            if "-dbgsym_" not in path:
                with open(path, "rb") as f:
                    self.write("/packages/" + os.path.basename(path), f.read())


def main(arguments):
    bare = arguments[:1] == ["--bare"]
    for suite in arguments[bare:] or (BARE_SUITES if bare else SUITES):
        if not os.path.isdir(image(suite, bare)):
            create_image(suite, bare)


if __name__ == "__main__":
    main(sys.argv[1:])
