"""One job of test_life.py, which runs on a team's machine.

    python3 life_job.py UID GID OPERATIONS

OPERATIONS is a JSON list of [name, argument...].  For each, it prints a JSON
line [error, result], where the error is null or the name of an errno.
"""

import errno
import hashlib
import json
import os
import random
import sys


def content(tag):
    """The bytes of the file version that `tag` names."""
    rng = random.Random(tag)
    return rng.randbytes(rng.choice((100, 5000, 200000, 700000, 2100000)))


def digest(data):
    return hashlib.sha1(data).hexdigest()


def read_open(f):
    os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return digest(f.read())


def read(path):
    with open(path, "rb") as f:
        return read_open(f)


def save(path, tag, mode):
    temporary = "%s.%d.tmp" % (path, os.getuid())
    with open(temporary, "wb", opener=lambda p, f: os.open(p, f, mode)) as f:
        f.write(content(tag))
        f.flush()
        os.fsync(f.fileno())
    os.rename(temporary, path)


def names(path):
    return sorted(os.listdir(path))


def main(uid, gid, operations):
    os.setgroups([int(gid)])
    os.setgid(int(uid))
    os.setuid(int(uid))
    os.umask(0o007)
    for name, path, *more in json.loads(operations):
        function = {"read": read, "save": save, "list": names}[name]
        try:
            line = None, function("/mnt/data/" + path, *more)
        except OSError as e:
            line = errno.errorcode[e.errno], None
        print(json.dumps(line), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
