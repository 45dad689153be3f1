"""Controls fault_fs.c, a FUSE file system that fails calls on demand."""

import ctypes
import mmap
import os
import subprocess

import acached

# Bit masks of calls; they must match tests/lib/fault_dir.h.
WRITE = 2
CHANGES = 0x6cf


class Control(ctypes.Structure):
    _fields_ = [("logged", ctypes.c_uint64), ("failed", ctypes.c_uint64),
                ("error", ctypes.c_int32), ("fail", ctypes.c_uint32),
                ("name", ctypes.c_char * 64)]


class FaultFs:
    """A directory that fails on demand, mounted at `where`."""

    def __init__(self, top, where):
        self.where = where
        backing, control, log = (os.path.join(top, n) for n in
                                 ("backing", "control", "calls"))
        os.makedirs(backing)
        os.makedirs(where)
        with open(control, "w+b") as f:
            f.truncate(ctypes.sizeof(Control))
            self.memory = mmap.mmap(f.fileno(), ctypes.sizeof(Control))
        self.control = Control.from_buffer(self.memory)
        build = os.environ.get("top_builddir", acached.TOP)
        self.process = subprocess.Popen(
            [os.path.join(build, "tests/lib/fault_fs"), backing, where,
             control, log])
        acached.wait_for("fault_fs", lambda: os.path.ismount(where))

    def fail(self, calls, error, name):
        self.control.name = name
        self.control.error = error
        self.control.fail = calls

    def heal(self):
        self.control.fail = 0

    def close(self):
        self.heal()
        self.process.terminate()
        self.process.wait(10)
