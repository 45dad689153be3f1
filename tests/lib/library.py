"""Calls libacached through ctypes, as a data set written in Python would.

Run as a program, it reads every file of a tree through the library and compares
it with its source; see compare():

    library.py LIBACACHED.SO TREE SOURCE [--masters ADDRESSES] [--times N]
               [--children N]
"""

import argparse
import ctypes as c
import glob
import json
import os
import random
import sys

from readtree import files_of, read_whole


class Options(c.Structure):
    _fields_ = [("masters", c.c_char_p), ("state_dir", c.c_char_p),
                ("config_file", c.c_char_p), ("wait_ms", c.c_uint64)]


class Stat(c.Structure):
    _fields_ = [("length", c.c_uint64), ("mtime_ns", c.c_int64),
                ("version", c.c_uint64), ("mode", c.c_uint32),
                ("uid", c.c_uint32), ("gid", c.c_uint32),
                ("reserved", c.c_uint32)]


class Item(c.Structure):
    _fields_ = [("path", c.c_char_p), ("buf", c.c_void_p),
                ("room", c.c_uint64), ("length", c.c_uint64),
                ("error", c.c_int32), ("reserved", c.c_int32)]


class Error(OSError):
    """OSError(errno, the library's error message)."""


class File:
    def __init__(self, library, handle):
        self.library, self.handle = library, handle

    def read(self, size, offset):
        buf = c.create_string_buffer(size)
        n = self.library.must(self.library.so.acached_read(
            self.handle, buf, c.c_size_t(size), c.c_uint64(offset)))
        return buf.raw[:n]

    def close(self):
        self.library.so.acached_close(self.handle)


def beside(program):
    """The path of the libacached that was built with `program`."""
    return glob.glob(os.path.join(os.path.dirname(program),
                                  "libacached.so*"))[0]


class Library:
    """A connection to a cluster.  `options`: see struct acached_options."""

    def __init__(self, path, **options):
        self.so = c.CDLL(path)
        self.so.acached_error.restype = c.c_char_p
        self.so.acached_read.restype = c.c_int64
        self.so.acached_read_many.restype = c.c_int64
        self.so.acached_free.argtypes = [c.c_void_p]
        for name in ("disconnect", "close", "list_close"):
            getattr(self.so, "acached_" + name).restype = None
        o = Options(**{k: v.encode() if isinstance(v, str) else v
                       for k, v in options.items()})
        self.handle = c.c_void_p()
        self.must(self.so.acached_connect(
            c.byref(o), c.c_size_t(c.sizeof(o)), c.byref(self.handle)))

    def must(self, rv):
        if rv < 0:
            raise Error(-rv, self.so.acached_error().decode())
        return rv

    def stat(self, path):
        st = Stat()
        self.must(self.so.acached_stat(self.handle, path.encode(),
                                       c.byref(st), c.c_size_t(c.sizeof(st))))
        return st

    def open(self, path):
        f = c.c_void_p()
        self.must(self.so.acached_open(self.handle, path.encode(),
                                       c.byref(f)))
        return File(self, f)

    def list(self, path):
        """{name: Stat}"""
        found, name, at = {}, c.c_char_p(), c.c_void_p()
        self.must(self.so.acached_list(self.handle, path.encode(),
                                       c.byref(at)))
        st = Stat()
        while self.must(self.so.acached_list_next(
                at, c.byref(name), c.byref(st), c.c_size_t(c.sizeof(st)))):
            found[name.value.decode()] = Stat.from_buffer_copy(st)
        self.so.acached_list_close(at)
        return found

    def read_many(self, paths, ranges=None):
        """The bytes of each file, or its negative errno.  `ranges` has a
        (start, end) for each."""
        items = (Item * len(paths))(*[Item(path=p.encode()) for p in paths])
        read, more = self.so.acached_read_many, []
        if ranges:
            read = self.so.acached_read_ranges
            read.restype = c.c_int64
            more = [(c.c_int64 * 2 * len(ranges))(*ranges)]
        failed = self.must(read(
            self.handle, items, c.c_size_t(c.sizeof(Item)), *more,
            c.c_size_t(len(paths))))
        found = [i.error or c.string_at(i.buf, i.length) if i.length else
                 i.error or b"" for i in items]
        assert failed == sum(isinstance(f, int) for f in found)
        for i in items:
            self.so.acached_free(i.buf)
        return found

    def read_into(self, path, size):
        """Reads into a buffer of `size` bytes; returns it and the Item."""
        buf = c.create_string_buffer(size)
        item = Item(path=path.encode(), room=size,
                    buf=c.cast(buf, c.c_void_p))
        self.so.acached_read_many(self.handle, c.byref(item),
                                  c.c_size_t(c.sizeof(Item)), c.c_size_t(1))
        return buf.raw, item

    def disconnect(self):
        self.so.acached_disconnect(self.handle)


def compare(library, tree, source, seed=0, batch=64):
    """Returns a message for each file of `source` that differs in `tree`."""
    names, wrong = files_of(source), []
    random.Random(seed).shuffle(names)
    for i in range(0, len(names), batch):
        some = names[i:i + batch]
        found = library.read_many([os.path.join(tree, n) for n in some])
        for name, got in zip(some, found):
            if isinstance(got, int):
                wrong.append("%s: %s" % (name, os.strerror(-got)))
            elif got != read_whole(os.path.join(source, name)):
                wrong.append("%s: other bytes" % name)
    return wrong


def inherited():
    """The library's sockets and cache files that are open in this process."""
    found = []
    for fd in os.listdir("/proc/self/fd"):
        try:
            where = os.readlink("/proc/self/fd/" + fd)
        except FileNotFoundError:
            continue
        if where.startswith("socket:") or "/worker/" in where:
            found.append(where)
    return found


def compare_in_child(library, args, seed):
    """Forks a child that uses its parent's connection and an open file, as a
    DataLoader worker does.  Returns the child's PID."""
    name = max(files_of(args.source))
    whole = read_whole(os.path.join(args.source, name))
    file = library.open(os.path.join(args.tree, name))
    assert file.read(len(whole) + 1, 0) == whole
    pid = os.fork()
    if pid:
        file.close()
        return pid
    try:
        wrong = inherited() + compare(library, args.tree, args.source, seed)
        if file.read(len(whole) + 1, 0) != whole:
            wrong.append("%s: opened by the parent" % name)
        file.close()
        library.disconnect()
    except Exception as e:  # The child must never return to the caller.
        wrong = [repr(e)]
    print("\n".join(wrong), file=sys.stderr, flush=True)
    os._exit(1 if wrong else 0)


def main():
    p = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    p.add_argument("library")
    p.add_argument("tree")
    p.add_argument("source")
    p.add_argument("--masters")
    p.add_argument("--times", type=int, default=1)
    p.add_argument("--children", type=int, default=0,
                   help="number of readers to fork after the first pass")
    args = p.parse_args()
    library = Library(args.library, masters=args.masters)
    wrong = compare(library, args.tree, args.source)
    children = [compare_in_child(library, args, n)
                for n in range(args.children)]
    for n in range(1, args.times):
        wrong += compare(library, args.tree, args.source, n)
    for pid in children:
        if os.waitpid(pid, 0)[1]:
            wrong.append("a child failed")
    json.dump(wrong, sys.stdout)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
