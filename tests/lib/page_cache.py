"""Observes the page cache on hosts that reclaim pages despite free memory."""

import contextlib
import ctypes
import mmap
import os
import subprocess

import acached
import fuse_counters

SYS_CACHESTAT = 451


def resident(path):
    return int(subprocess.check_output(["fincore", "-bno", "RES", path]))


def entered(f):
    """The bytes of an open file that are in memory.  From Linux 6.5 on, this
    includes those that were reclaimed, but not those that a program dropped."""
    whole, counts = (ctypes.c_uint64 * 2)(), (ctypes.c_uint64 * 5)()
    if ctypes.CDLL(None).syscall(SYS_CACHESTAT, f.fileno(), whole, counts, 0):
        return resident(f.name)
    cached, _, _, evicted, _ = counts
    return (cached + evicted) * mmap.PAGESIZE


def wait_until_closed(node):
    """close() does not wait for the fuse process, which does not choose direct
    I/O for a file that still seems to be open."""
    def are_closed():
        counts = fuse_counters.requests(node)
        return counts["release"] >= counts["open"]

    acached.wait_for("closed files", are_closed)


class Pins(contextlib.ExitStack):
    """Keeps pages in memory until close().  They are held by pipes, because a
    locked mapping would keep the file open."""

    def add(self, f, offset):
        ends = os.pipe()
        for fd in ends:
            self.callback(os.close, fd)
        os.sendfile(ends[1], f.fileno(), offset, 1)

    def add_sample(self, f):
        """Pins the page by which acached judges a file that was streamed."""
        self.add(f, os.fstat(f.fileno()).st_size // 4)
