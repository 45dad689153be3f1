"""Compares folders that have --scratch with a local directory.

Each generated operation runs in one of the folders and in the local directory,
and must end in the same way.  The exception is one that would change a stored
entry: it must fail with EROFS, or as it would locally.
"""

import errno
import os
import random
import shutil
import stat

STORED = {"a": b"stored a", "d/a": b"stored d/a", "d/d/b": b"stored d/d/b"}
STORED_NAMES = {"a", "d", "d/a", "d/d", "d/d/b"}


def write(flags, offset, data):
    def run(path):
        fd = os.open(path, flags | os.O_WRONLY, 0o644)
        try:
            return os.pwrite(fd, data, offset)
        finally:
            os.close(fd)
    return run


def read(path):
    with open(path, "rb") as f:
        return f.read()


def describe(path):
    st = os.lstat(path)
    if stat.S_ISDIR(st.st_mode):
        return st.st_mode, sorted(os.listdir(path))
    if stat.S_ISLNK(st.st_mode):
        return st.st_nlink, os.readlink(path)
    own = [n for n in os.listxattr(path) if n == "user.k"]
    return (st.st_mode, st.st_nlink, st.st_size, read(path),
            [os.getxattr(path, n) for n in own])


def tree(top):
    return {os.path.relpath(path, top): describe(path)
            for parent, dirs, files in os.walk(top)
            for path in (os.path.join(parent, n) for n in dirs + files)}


def outcome(function, top, names):
    try:
        return function(*(os.path.join(top, n) for n in names))
    except OSError as e:
        return errno.errorcode[e.errno]


def generate(r):
    """Returns a name, a function of paths, and their number."""
    data = r.randbytes(r.choice((1, 100, 70000)))
    size, mode = r.randrange(100000), r.choice((0o700, 0o755, 0o775))
    return r.choice((
        ("replace", write(os.O_CREAT | os.O_TRUNC, 0, data), 1),
        ("create", write(os.O_CREAT | os.O_EXCL, 0, data), 1),
        ("append", write(os.O_CREAT | os.O_APPEND, 0, data), 1),
        ("edit", write(0, size, data), 1),
        ("truncate", lambda p: os.truncate(p, size), 1),
        ("chmod", lambda p: os.chmod(p, mode), 1),
        ("utime", lambda p: os.utime(p, (size, size)), 1),
        ("setxattr", lambda p: os.setxattr(p, "user.k", data[:9]), 1),
        ("mkdir", os.mkdir, 1), ("mkdir", os.mkdir, 1),
        ("symlink", lambda p: os.symlink("/no/such/file", p), 1),
        ("unlink", os.unlink, 1), ("rmdir", os.rmdir, 1),
        ("rename", os.rename, 2), ("rename", os.rename, 2),
        ("link", lambda a, b: os.link(a, b, follow_symlinks=False), 2)))


def compare(folders, local, seed, steps):
    """The folders show STORED.  Returns how many files there are besides."""
    r = random.Random(seed)
    for name, data in STORED.items():
        os.makedirs(os.path.dirname(os.path.join(local, name)), exist_ok=True)
        write(os.O_CREAT, 0, data)(os.path.join(local, name))
    paths = [top + name for top in ("", "d/", "d/d/", "x/", "d/x/")
             for name in "abdx"]
    for step in range(steps):
        what, function, n = generate(r)
        names, folder = r.sample(paths, n), r.choice(folders)
        present = [p for p in paths if os.path.lexists(f"{local}/{p}")]
        if (name := r.choice(present)) not in names and r.random() < .4:
            names[0] = name
        got = outcome(function, folder, names)
        if STORED_NAMES.isdisjoint(names):
            want = [outcome(function, local, names)]
        else:
            shutil.copytree(local, local + ".copy", symlinks=True)
            error = outcome(function, local + ".copy", names)
            shutil.rmtree(local + ".copy")
            want = ["EROFS", error if isinstance(error, str) else "EROFS"]
        assert got in want, (seed, step, what, names, got, want)
        for name in (*names, os.path.dirname(names[-1]) or "d"):
            for where in folder, r.choice(folders):
                assert outcome(describe, where, [name]) == outcome(
                    describe, local, [name]), (seed, step, what, names, name)
    entries = tree(local)
    for folder in folders:
        assert tree(folder) == entries, seed
    return sum(not os.path.isdir(os.path.join(local, name))
               for name in entries.keys() - STORED_NAMES)
