"""Keeps earlier work from disturbing the next measurement."""

import contextlib
import mmap
import os
import time

INTERVAL_S = 0.04
PATIENCE_S = 3
DELETED_S = 6  # after which ext4 reuses the inode of a deleted file
IDLE = 0.1  # the share of a core, or of the disk's time, that counts as idle
BUFFER_BYTES = 512 << 20  # what a system and its reader may allocate
USUAL_DATA_BYTES = 512 << 20

# Columns of /sys/dev/block/*/stat (Documentation/block/stat.rst of Linux).
IN_FLIGHT, BUSY_MS, FLUSHES = 8, 9, 15


def disk_stat(path, column):
    """A counter of the block device that holds `path`, or 0 without one."""
    device = os.stat(path).st_dev
    try:
        with open("/sys/dev/block/%d:%d/stat" % (os.major(device),
                                                 os.minor(device))) as f:
            return int(f.read().split()[column])
    except (OSError, IndexError):
        return 0


def is_idle(world, system):
    def busy_s():
        return (sum(system.cpu().values()),
                disk_stat(world.scratch, BUSY_MS) / 1000)

    before = busy_s()
    time.sleep(INTERVAL_S)
    return not disk_stat(world.scratch, IN_FLIGHT) and all(
        now - then <= IDLE * INTERVAL_S for now, then in zip(busy_s(), before))


def wait_until_idle(world, system):
    """Writes all dirty pages, and waits until the system and the disk are idle.
    The disk stays busy after a sync while it discards the blocks of deleted
    files.  A tiny run does not wait, since other tests run beside it."""
    if world.size == "tiny":
        return
    os.sync()
    deadline = time.monotonic() + PATIENCE_S
    while not is_idle(world, system) and time.monotonic() < deadline:
        pass


def wait_for_deleted_inodes(world):
    """ext4 without a journal examines and skips each recently deleted inode
    whenever it creates a file.  A system would otherwise pay for the removal of
    its previous cache."""
    if world.size != "tiny":
        os.sync()
        time.sleep(DELETED_S)


def touch_memory(world, data_bytes):
    """Touches and frees the memory for a pass, which may have its data in the
    page cache twice: for the mountpoint and for the cache's disk.

    A virtual machine returns free pages to its host within seconds, and pays
    several times as much for their next use.  A system's time would otherwise
    depend on what ran before it.  Only free memory is taken, so no cached page
    is evicted."""
    if world.size == "tiny":
        return
    pages = min((2 * data_bytes + BUFFER_BYTES) // mmap.PAGESIZE,
                os.sysconf("SC_AVPHYS_PAGES") // 2)
    with mmap.mmap(-1, pages * mmap.PAGESIZE, mmap.MAP_PRIVATE) as memory:
        with contextlib.suppress(OSError):  # Huge pages only save time.
            memory.madvise(mmap.MADV_HUGEPAGE)
        memory[::mmap.PAGESIZE] = bytes(pages)


def settle(world, system, data_bytes=USUAL_DATA_BYTES):
    """Prepares the machine for a pass that reads or writes `data_bytes`."""
    wait_until_idle(world, system)
    touch_memory(world, data_bytes)
