"""Finds the file size above which FUSE passthrough pays off, and hence the
default of `fuse.passthrough`.

All files are cached and in the page cache of the worker's disk.  They are read
in three ways: by the kernel through passthrough, from the mountpoint's own page
cache, and through FUSE READ requests, as happens once those pages are evicted.
"""

import acached
from measure import measured, medians
from systems import Acached

TITLE = "Cached files by size: files/s, CPU time per file"
KEYS = ("case", "system")
SIZES_KIB = (16, 32, 64, 128, 1024)
THREADS = 4
PASSES = 5


class With(Acached):
    name = "passthrough"
    least = "1K"

    def start_cluster(self, *more):
        super().start_cluster("--set", "fuse.passthrough=" + self.least, *more)


class Without(With):
    name = "page-cache"
    least = "off"


def of_size(world, kib):
    n = min(world.sizes.files, world.sizes.big_mb * 128 // kib + 1)
    data = world.data("size%d" % kib, ["f%05d.bin" % i for i in range(n)],
                      lambda d: d.make(kib << 10))
    on, off = With(world), Without(world)
    rows = []

    def read(name, system, passes):
        return {"case": "%4d KiB" % kib, "system": name, **measured(
            world, system, name, lambda: world.read(
                "files", system.top, data.list, THREADS, 1, passes))}

    try:
        for system in (on, off):
            system.start(data)
            read("cold", system, 3)
        for _ in range(world.rounds):
            acached.forget_pages(off.top, data.names)
            rows += [read("FUSE requests", off, 1), read(off.name, off, PASSES),
                     read(on.name, on, PASSES)]
    finally:
        on.destroy()
        off.destroy()
    return medians(rows, KEYS)


def bench(world):
    return [row for kib in SIZES_KIB for row in of_size(world, kib)], []
