"""Virtual machines with other kernels and processors, emulated by qemu.

    Guest(LINUX_5_10, directory, build).pytest(["write/test_posix.py"])

A guest has one CPU, no network card, and an empty ext4 as $TMPDIR.  It sees its
root, the source tree and the build directory read-only over 9p.  While it
computes, its clock advances 4 ns for each instruction, so a slow or busy host
does not make the timeouts inside expire.  `contrib/install-deps --guests`
installs the kernels and the arm64 root.
"""

import collections
import lzma
import os
import pathlib
import re
import shlex
import shutil
import subprocess

from acached import TOP
from process import tied
from runner import source_files

INSTALLED = pathlib.Path("/opt/acached-servers")

# `kernel` has boot/ and any modules, `unpacked` busybox, `root` the programs.
Machine = collections.namedtuple("Machine", "kernel unpacked root qemu console")
AMD64_ROOT = INSTALLED / "guest_amd64/root"
ARM64_ROOT = INSTALLED / "guest_arm64/root"
# Lance needs AVX2.
LINUX_5_10 = Machine(AMD64_ROOT, AMD64_ROOT, pathlib.Path("/"),
                     ["qemu-system-x86_64", "-cpu", "Haswell"], "ttyS0")
# The Neoverse N1 is one of the few models that have pages of 16 KiB.
ARM64_16K = Machine(ARM64_ROOT, ARM64_ROOT, ARM64_ROOT,
                    ["qemu-system-aarch64", "-machine", "virt", "-cpu",
                     "neoverse-n1"], "ttyAMA0")
# This kernel has no modules, and only what contrib/guest-64k.config lists.
ARM64_64K = ARM64_16K._replace(kernel=INSTALLED / "guest_arm64_64k/root")

MODULES = ("virtio_pci virtio_blk virtio_rng 9pnet_virtio 9p crc32c_generic "
           "ext4 fuse loop overlay veth bridge sch_tbf").split()
SOURCE, BUILD, SCRATCH = "/run/source", "/run/build", "/run/scratch"

INIT = """#!/busybox sh
/busybox mkdir -p /bin /root
/busybox --install -s /bin
for module in $(ls /modules); do insmod /modules/$module; done
share() {{
    mkdir -p $2
    mount -t 9p -o ro,trans=virtio,cache=loose,msize=524288 $1 $2
}}
share root /root
mount -t devtmpfs dev /root/dev
mkdir /root/dev/shm /root/dev/pts
ln -s /proc/self/fd /root/dev/fd
mount -t devpts pts /root/dev/pts
mount -t proc proc /root/proc
mount -t sysfs sys /root/sys
for place in run tmp dev/shm; do mount -t tmpfs tmpfs /root/$place; done
share source /root{source}
share build /root{build}
mkdir /root{scratch}
mount -t ext4 -o noinit_itable /root/dev/vda /root{scratch}
chmod 1777 /root{scratch}
ip link set lo up
hostname guest
cp /busybox /command /root/run
exec switch_root /root /run/busybox sh -c '
    /bin/sh -e /run/command; echo "guest: exit status $?"
    /run/busybox poweroff -f'
"""

PROLOGUE = """ulimit -n 65536
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/tmp TMPDIR={scratch}
export ACACHED={build}/acached top_builddir={build} top_srcdir={source}
export PYTHONDONTWRITEBYTECODE=1 AWS_EC2_METADATA_DISABLED=true
export AWS_ENDPOINT_URL=http://127.0.0.1:9
cd {source}
"""

NFS_MODULES = ["nfsd", "nfsv4"]
# Mounts a directory of the guest's disk at /run/nfs, over its loopback.  It
# fills the kernel's tables of exports itself, and so needs no rpc.mountd.
MOUNT_NFS = r"""
mkdir -p $TMPDIR/export /run/nfs
mount -t nfsd nfsd /proc/fs/nfsd
echo '-2 -3 +4' >/proc/fs/nfsd/versions
echo 10 >/proc/fs/nfsd/nfsv4gracetime
echo 'tcp 2049' >/proc/fs/nfsd/portlist
echo 4 >/proc/fs/nfsd/threads
add() { printf '%s\n' "$2" >/proc/net/rpc/$1/channel; }
never=2147483647 has_fsid_and_no_subtree_check=9216
add auth.unix.ip "nfsd 127.0.0.1 $never guest"
add nfsd.export \
    "guest $TMPDIR/export $never $has_fsid_and_no_subtree_check 65534 65534 0"
add nfsd.fh "guest 1 \x00000000 $never $TMPDIR/export"
mount -i -t nfs4 -o vers=4.2,sec=sys,addr=127.0.0.1,clientaddr=127.0.0.1 \
    127.0.0.1:/ /run/nfs
"""


def missing(machine):
    """Why this machine cannot be emulated, or None."""
    if os.geteuid() != 0:
        return "not root: the guest could not read its root directory"
    if machine.root == pathlib.Path("/") and os.uname().machine != "x86_64":
        return "the guest runs this host's programs, and needs x86_64"
    for part in machine.unpacked, machine.kernel:
        if not (shutil.which(machine.qemu[0]) and
                (part.parent / "versions").exists()):
            return "no %s (contrib/install-deps --guests)" % part
    return None


def build_for_arm64(directory, *targets):
    """Cross-compiles with warnings as errors.  It configures a copy of the
    tree, because a tree that is configured itself allows no other build."""
    root = ARM64_ROOT
    for name in source_files():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(os.path.join(TOP, name), directory / name)
    env = {**os.environ, "PKG_CONFIG_SYSROOT_DIR": root, "PKG_CONFIG_LIBDIR":
           "%s/usr/lib/aarch64-linux-gnu/pkgconfig:%s/usr/share/pkgconfig" % (
               root, root)}
    for argv in (["autoreconf", "--install"],
                 ["./configure", "--quiet", "--host=aarch64-linux-gnu",
                  "--enable-werror", "CFLAGS=-O1", "PKG_CONFIG=pkg-config",
                  "CC=clang-22 --target=aarch64-linux-gnu --sysroot=%s" % root],
                 ["make", "--silent", "-j2", *targets]):
        subprocess.run(["nice", *argv], cwd=directory, env=env, check=True)


def pytest_script(arguments):
    """Runs integration tests; paths are relative to tests/integration."""
    return ("cd tests/integration\nPYTEST_DISABLE_PLUGIN_AUTOLOAD=1 "
            "/usr/bin/python3 -m pytest -p pytest_timeout -p no:cacheprovider "
            "-v -rs --color=no --tb=short --timeout=900 -m 'not long' " +
            shlex.join(arguments))


class Guest:
    """`build` is the directory with the guest's acached."""

    def __init__(self, machine, directory, build, more_modules=()):
        self.machine = machine
        self.modules = [*MODULES, *more_modules]
        self.dir = pathlib.Path(directory)
        self.build = build
        self.kernel, = machine.kernel.glob("boot/vmlinuz-*")
        self.release = self.kernel.name.removeprefix("vmlinuz-")
        self.disk = self.dir / "disk"  # It is kept from one run to the next.
        subprocess.run(["mkfs.ext4", "-qF", "-b", "4096", "-E",
                        "lazy_journal_init=1", self.disk, "8G"], check=True,
                       stdout=subprocess.DEVNULL)

    def copy_modules(self, to):
        """Numbers the files in the order in which they can be loaded."""
        to.mkdir(parents=True)
        if not (self.machine.kernel / "lib/modules").exists():
            return
        steps = subprocess.check_output(
            ["modprobe", "--dirname", self.machine.kernel, "--set-version",
             self.release, "--config=/dev/null", "--show-depends", "--all",
             *self.modules], text=True)
        paths = dict.fromkeys(re.findall(r"^insmod (\S+)", steps, re.M))
        for i, path in enumerate(paths):
            if "crc32c-intel" in path:  # The generic one always loads.
                continue
            with (lzma.open if path.endswith(".xz") else open)(path, "rb") as f:
                (to / ("%03d.ko" % i)).write_bytes(f.read())

    def make_initrd(self, script):
        top = self.dir / "initrd"
        shutil.rmtree(top, ignore_errors=True)
        self.copy_modules(top / "modules")
        shutil.copy(self.machine.unpacked / "bin/busybox", top)
        places = {"source": SOURCE, "build": BUILD, "scratch": SCRATCH}
        (top / "command").write_text(PROLOGUE.format(**places) + script + "\n")
        (top / "init").write_text(INIT.format(**places))
        (top / "init").chmod(0o755)
        subprocess.run("find . | cpio --quiet -o -H newc >../initrd.cpio",
                       shell=True, check=True, cwd=top)
        return self.dir / "initrd.cpio"

    def run(self, script, seconds=3600):
        """Boots, and runs a shell script that must succeed.  Returns what it
        has printed; the file `console` has that meanwhile."""
        console = self.dir / "console"
        initrd = self.make_initrd(script)
        argv = [*self.machine.qemu, "-accel", "tcg", "-icount", "shift=2",
                "-m", "2G", "-nodefaults", "-no-reboot", "-display", "none",
                "-nic", "none", "-device", "virtio-rng-pci",
                "-serial", "file:%s" % console,
                "-kernel", self.kernel, "-initrd", initrd, "-append",
                "console=%s quiet panic=-1 mitigations=off cryptomgr.notests "
                "init_on_alloc=0" % self.machine.console,
                "-drive",
                "file=%s,format=raw,if=virtio,cache=unsafe" % self.disk]
        for tag, path in (("root", self.machine.root), ("source", TOP),
                          ("build", self.build)):
            argv += ["-virtfs", "local,mount_tag=%s,path=%s,readonly=on,"
                     "security_model=none,multidevs=remap" % (tag, path)]
        try:
            subprocess.run(tied(argv), stdin=subprocess.DEVNULL, check=True,
                           timeout=seconds)
        finally:
            output = console.read_text(errors="replace")
            print(output)
        assert "guest: exit status 0\n" in output, "the guest has failed"
        return output

    def pytest(self, arguments, seconds=3600):
        return self.run(pytest_script(arguments), seconds)
