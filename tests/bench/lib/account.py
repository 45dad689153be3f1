"""An ordinary account for acached, in a published run and in `gpu`.

A mount namespace of the run lets it use FUSE, and lets root into its
mountpoints.  The readers stay root, as they read the rivals' mountpoints too.
"""

import ctypes
import os
import shutil
import subprocess

from world import Problem

UID = 65534  # nobody; fusermount3 refuses a user without a name.
CLONE_NEWNS = 0x20000

SET_UP = """
mount --make-rprivate /
mount -t tmpfs account "$0"
cd "$0"
mknod -m 666 fuse c 10 229
echo user_allow_other >fuse.conf
mount --bind fuse /dev/fuse
[ -e /etc/fuse.conf ] || : >/etc/fuse.conf
mount --bind fuse.conf /etc/fuse.conf
umount --lazy "$0"
"""


class Account:
    def __init__(self, directory):
        self.dir, self.copies = directory, {}
        if ctypes.CDLL(None).unshare(CLONE_NEWNS):
            raise Problem("cannot create a mount namespace for an ordinary "
                          "account: run it as root")
        os.umask(0o022)
        subprocess.run(["sh", "-ec", SET_UP, directory], check=True)

    @staticmethod
    def give(*paths, uid=UID):
        for path in filter(os.path.exists, paths):
            os.chown(path, uid, uid)

    def argv(self, argv, uid=UID):
        """Runs a copy of the program, which may be in root's home."""
        program, *arguments = argv
        if program not in self.copies:
            to = os.path.join(self.dir, str(len(self.copies)))
            os.mkdir(to)
            self.copies[program] = shutil.copy(program, to + "/acached")
        return ["setpriv", "--reuid=%d" % uid, "--regid=%d" % uid,
                "--clear-groups", "--pdeathsig=KILL", self.copies[program],
                *arguments]
