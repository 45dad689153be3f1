"""The holes of sparse files take no space in the cache."""

import os
import random
import subprocess
import time

import acached
from fileio import files_below

MIB = 1 << 20


def test_reading_holes_does_not_fill_the_cache(cluster, workdir):
    top = os.path.join(workdir, "source")
    os.mkdir(top)
    sizes = {"long": 300 * MIB + 5, "short": 3 * MIB}
    for name, size in sizes.items():
        with open(os.path.join(top, name), "wb") as f:
            f.truncate(size)
            for at in range(12345, size, 10 * MIB):
                f.seek(at)
                f.write(random.Random(at).randbytes(50000))
    cluster.start("--ufs", "file://" + top, "-o", "xattr", "--set",
                  "worker.dirs=%s/cache=32M:ssd" % workdir)
    acached.wait_for("files that are old enough to be cached", lambda:
                     time.time() > os.stat(top + "/short").st_ctime + 2.1, 30)

    def is_cached(name):
        subprocess.run(["cmp", os.path.join(top, name), cluster.at(name)],
                       check=True, timeout=120)
        return os.getxattr(cluster.at(name), "user.acached.cached") == b"all"

    for name in sizes:
        acached.wait_for(name + " in the cache",
                         lambda name=name: is_cached(name), 60)
    assert all(map(is_cached, sizes))
    used = sum(st.st_blocks * 512
               for st in files_below(workdir + "/cache").values())
    assert 31 * 50000 <= used < 4 * MIB
