"""A model of the consistency guarantees of writable mountpoints
(doc/reference/posix.md),
and a seeded random sequence of system calls that is checked against it.

One thread makes the calls on several mountpoints ("hosts") and keeps
descriptors open between calls.  Names, link counts and locks have exactly one
correct result.  Content may have several, because a host may commit earlier
than it must.  Each file therefore has a set of possible states, which a read
through a new descriptor narrows down.
"""

import collections
import contextlib
import errno
import fcntl
import os
import random
import time

from fileio import common_length

NAMES = ["a", "b", "c", "d/a", "d/b"]
# The directory "d" of these names moves between its places.
PARENTS = ["todo", "done"]
PLACES = ["d", "e", "todo/d", "done/d"]
PAUSE_S = 0.3  # longer than the TTL of the kernel's caches in the tests
DESCRIPTORS_MAX = 7
PASSTHROUGH = 64 << 10  # A reader of a file this long may keep its version.
READ_ALL = 1 << 20
DISTURB_EVERY = 60  # calls

# `committed` is the content that another host sees on open.  `pending` holds
# each host's uncommitted edits.
State = collections.namedtuple("State", "committed pending")
Edit = collections.namedtuple("Edit", "kind offset data")
EMPTIED = Edit("empty", 0, b"")


class Violation(AssertionError):
    pass


def resize(size):
    return Edit("resize", size, b"") if size else EMPTIED


def edited(data, edits):
    for kind, offset, new in edits:
        if kind == "append":
            data += new
        elif kind == "write":
            data = data[:offset].ljust(offset, b"\0") + new + \
                data[offset + len(new):]
        else:
            data = data[:offset].ljust(offset, b"\0")
    return data


def with_pending(state, host, edits):
    return state.pending[:host] + (edits,) + state.pending[host + 1:]


def describe(data, other):
    at = common_length(data, other)
    return "%d bytes, at %d: %s" % (len(data), at, data[at:at + 8].hex())


class Descriptor:
    def __init__(self, file, host, fd, flags):
        self.file, self.host, self.fd = file, host, fd
        self.writes = flags & os.O_ACCMODE != os.O_RDONLY
        self.reads = flags & os.O_ACCMODE != os.O_WRONLY
        self.appends = bool(flags & os.O_APPEND)
        self.lock = None
        # Whether the descriptor sees the writes of its own host.
        self.follows = self.writes
        # Whether nothing on its host can have moved it to another version.
        self.pinned = False
        # Whether no other host has committed since it was opened.
        self.latest = True
        self.may_show = set()

    def __repr__(self):
        return "fd%d@%d" % (self.fd, self.host)


class File:
    def __init__(self, hosts):
        self.states = {State(b"", ((),) * hosts)}
        # For each host, the versions that its writers may still build on.
        self.bases = [{b""} for _ in range(hosts)]
        # Hosts that opened the file for writing while it was empty.
        self.creators = set()
        self.open = []
        self.nlink = 1
        self.ino = None

    def on(self, host):
        return [d for d in self.open if d.host == host]

    def has_writer(self, host):
        return any(d.writes for d in self.on(host))

    def committed(self):
        return {s.committed for s in self.states}

    def pending(self, host):
        return {s.pending[host] for s in self.states}

    def latest_views(self, host):
        return {edited(s.committed, s.pending[host]) for s in self.states}

    def writer_views(self, host):
        return {edited(base, edits) for base in self.bases[host]
                for edits in self.pending(host)}

    def views(self, d):
        return self.writer_views(d.host) if d.follows else d.may_show

    def edit(self, host, edit):
        self.states = {State(s.committed, with_pending(
            s, host, (() if edit == EMPTIED else s.pending[host]) + (edit,)))
            for s in self.states}

    def commit(self, host, must):
        """Commits a host's edits, or, unless `must`, adds that as a
        possibility.  An unlinked file is never committed."""
        if not self.nlink or self.pending(host) == {()}:
            return
        certain = must and () not in self.pending(host)
        after = {State(edited(s.committed, s.pending[host]),
                       with_pending(s, host, ())) for s in self.states}
        self.states = after if must else self.states | after
        for bases in self.bases:
            bases |= self.committed()
        if certain:
            self.bases[host] = self.committed()
        for d in self.open:
            d.latest &= d.host == host

    def refresh(self, host):
        """An open or a lock brings the host to the latest version."""
        self.commit(host, must=False)
        if self.nlink:
            self.bases[host] = self.committed()

    def may_commit_in_background(self, host):
        """True for a new or growing file that is not locked."""
        end = min(map(len, self.bases[host]))
        grows = any(edits and all(e.kind == "append" or
                                  (e != EMPTIED and e.offset >= end)
                                  for e in edits)
                    for edits in self.pending(host))
        return not any(d.lock for d in self.on(host)) and \
            (grows or host in self.creators)

    def let_time_pass(self):
        for host in range(len(self.bases)):
            if self.may_commit_in_background(host):
                self.commit(host, must=False)
        for d in self.open:
            if d.pinned:
                d.may_show |= {c for c in self.committed()
                               if any(map(c.startswith, d.may_show))}
            else:
                d.may_show |= self.committed() | self.writer_views(d.host)


class Run:
    """One random run.  `roots` has each host's path of one empty directory."""

    def __init__(self, roots, seed):
        self.roots = roots
        self.seed = seed
        self.random = random.Random(seed)
        self.names = {}
        self.place = "d"
        self.open = []
        self.log = []
        weights = {self.do_open: 16, self.do_close: 10, self.do_write: 20,
                   self.do_ftruncate: 5, self.do_fsync: 6, self.do_pread: 16,
                   self.do_fstat: 4, self.do_lock: 10, self.do_read: 10,
                   self.do_stat: 5, self.do_list: 2, self.do_truncate: 4,
                   self.do_rename: 3, self.do_unlink: 2,
                   self.do_link: 3, self.do_pause: 0.5,
                   self.do_move_directory: 2}
        self.calls, self.weights = zip(*weights.items())

    def run(self, steps, disturb=None):
        """Makes `steps` calls.  Raises Violation with the calls that led to it.
        `disturb` is called periodically with a random generator; it injects a
        fault that programs must not notice, and returns a description."""
        for name in [self.place, *PARENTS]:
            os.mkdir(os.path.join(self.roots[0], name))
        try:
            for step in range(1, steps + 1):
                if disturb and step % DISTURB_EVERY == 0:
                    self.note(disturb(random.Random(self.seed * steps + step)))
                self.random.choices(self.calls, self.weights)[0]()
                self.let_time_pass()
            while self.open:
                self.close(self.open[0])
                self.let_time_pass()
            for host in range(len(self.roots)):
                for name in NAMES:
                    self.read(host, name)
        except OSError as e:
            self.fail("unexpected error: %s" % e)
        finally:
            for d in self.open:
                with contextlib.suppress(OSError):
                    os.close(d.fd)

    def contents(self):
        """After run(): the contents that each name may have."""
        return {self.located(name): f.committed()
                for name, f in self.names.items()}

    def let_time_pass(self):
        for f in {d.file for d in self.open}:
            f.let_time_pass()

    # checking

    def note(self, *words):
        self.log.append(" ".join(map(str, words)))

    def fail(self, what):
        raise Violation("seed %d, call %d: %s\nafter:\n  %s" % (
            self.seed, len(self.log), what, "\n  ".join(self.log[-80:])))

    def check(self, what, got, allowed):
        if got in allowed:
            return
        if isinstance(got, bytes):
            self.fail("%s is wrong: %s" % (what, "; ".join(
                "%s instead of %s" % (describe(got, a), describe(a, got))
                for a in allowed)))
        self.fail("%s is %r instead of %r" % (what, got, allowed))

    def attempt(self, error, call, *args):
        """The call must fail with the errno `error`, or succeed if `error` is
        false.  Returns its result, or None if it failed."""
        try:
            result, got = call(*args), 0
        except OSError as e:
            result, got = None, e.errno
        self.check("the result", errno.errorcode.get(got, "success"),
                   [errno.errorcode.get(error, "success")])
        return result

    def missing(self, name):
        return name not in self.names and errno.ENOENT

    def check_stat(self, f, st, views):
        f.ino = f.ino or st.st_ino
        self.check("st_ino", st.st_ino, [f.ino])
        self.check("st_nlink", st.st_nlink, [f.nlink])
        self.check("st_size", st.st_size, set(map(len, views)))

    # choosing

    def located(self, name):
        return self.place + name[1:] if name.startswith("d/") else name

    def path(self, host, name):
        return os.path.join(self.roots[host], self.located(name))

    def any_name(self):
        """A host and a name.  Open files are preferred."""
        busy = [n for n, f in self.names.items() if f.open]
        return self.random.randrange(len(self.roots)), self.random.choice(
            NAMES + 3 * busy)

    def any_descriptor(self, fits=lambda d: True):
        return self.random.choice([d for d in self.open if fits(d)] or [None])

    def any_length(self):
        return self.random.randint(1, self.random.choices(
            [100, 5000, 20000, 80000], [8, 8, 3, 1])[0])

    def any_size(self, f):
        """A size for a truncation.  It often removes the end, or all."""
        size = max(map(len, f.committed())) if f else 0
        return self.random.choice([0, self.random.randint(0, size),
                                   self.any_length(), self.any_length()])

    def do_pause(self):
        """Lets names, attributes and delayed invalidations expire."""
        self.note("pause")
        time.sleep(PAUSE_S)

    # calls on names

    def do_open(self):
        if len(self.open) == DESCRIPTORS_MAX:
            self.do_close()
        host, name = self.any_name()
        words = self.random.choice([
            "RDONLY", "RDONLY", "RDWR", "RDWR CREAT", "RDWR CREAT EXCL",
            "WRONLY CREAT", "WRONLY CREAT TRUNC", "RDWR CREAT TRUNC",
            "WRONLY CREAT APPEND", "WRONLY CREAT APPEND", "RDWR CREAT APPEND"])
        flags = sum(getattr(os, "O_" + word) for word in words.split())
        self.note("open", host, name, words)
        error = self.missing(name)
        if flags & os.O_CREAT:
            error = not error and flags & os.O_EXCL and errno.EEXIST
        fd = self.attempt(error, os.open, self.path(host, name), flags, 0o644)
        if error:
            return
        f = self.names.setdefault(name, File(len(self.roots)))
        d = Descriptor(f, host, fd, flags)
        self.log[-1] += " -> %s" % d
        f.refresh(host)
        if d.writes and b"" in f.committed():
            f.creators.add(host)
        d.may_show = f.latest_views(host)
        d.follows |= f.has_writer(host)
        d.pinned = not d.follows
        for other in f.on(host) if d.writes else []:
            other.pinned = False
            other.follows |= other.latest and \
                max(map(len, other.may_show)) < PASSTHROUGH
        f.open.append(d)
        self.open.append(d)
        if flags & os.O_TRUNC:
            f.edit(host, EMPTIED)

    def read(self, host, name):
        """Checks close-to-open consistency by reading the whole file."""
        self.note("read", host, name)
        fd = self.attempt(self.missing(name), os.open, self.path(host, name),
                          os.O_RDONLY)
        if fd is None:
            return
        with open(fd, "rb") as file:
            data = file.read()
        f = self.names[name]
        f.refresh(host)
        self.check("the content", data, f.latest_views(host))
        f.states = {s for s in f.states
                    if edited(s.committed, s.pending[host]) == data}

    def do_read(self):
        self.read(*self.any_name())

    def do_stat(self):
        host, name = self.any_name()
        self.note("stat", host, name)
        st = self.attempt(self.missing(name), os.stat, self.path(host, name))
        if st:
            f = self.names[name]
            self.check_stat(f, st, f.writer_views(host)
                            if f.has_writer(host) else f.committed())

    def do_list(self):
        host, name = self.any_name()
        top = self.random.choice(
            [os.path.dirname(self.located(name))] * 4 + PARENTS)
        self.note("list", host, top or ".")
        paths = [*map(self.located, self.names), self.place, *PARENTS]
        self.check("the listing",
                   sorted(os.listdir(os.path.join(self.roots[host], top))),
                   [sorted(os.path.basename(p) for p in paths
                           if os.path.dirname(p) == top)])

    def do_move_directory(self):
        host = self.random.randrange(len(self.roots))
        new = self.random.choice([p for p in PLACES if p != self.place])
        self.note("move", host, self.place, new)
        os.rename(os.path.join(self.roots[host], self.place),
                  os.path.join(self.roots[host], new))
        self.place = new

    def do_truncate(self):
        host, name = self.any_name()
        f = self.names.get(name)
        edit = resize(self.any_size(f))
        if f:
            self.prepare_edit(f, host, edit)
        self.note("truncate", host, name, edit.offset)
        self.attempt(self.missing(name), os.truncate, self.path(host, name),
                     edit.offset)
        if f:
            for d in f.on(host):
                d.pinned = False
            f.refresh(host)
            f.let_time_pass()
            f.edit(host, edit)
            f.commit(host, must=True)

    def drop_name(self, name):
        if name in self.names:
            self.names.pop(name).nlink -= 1

    def do_unlink(self):
        host, name = self.any_name()
        self.note("unlink", host, name)
        self.attempt(self.missing(name), os.unlink, self.path(host, name))
        self.drop_name(name)

    def do_rename(self):
        host, old = self.any_name()
        new = self.random.choice(NAMES)
        self.note("rename", host, old, new)
        self.attempt(self.missing(old), os.rename, self.path(host, old),
                     self.path(host, new))
        f = self.names.get(old)
        if f and f is not self.names.get(new):
            f.commit(host, must=True)
            self.drop_name(new)
            self.names[new] = self.names.pop(old)

    def do_link(self):
        host, old = self.any_name()
        new = self.random.choice(NAMES)
        self.note("link", host, old, new)
        error = self.missing(old) or (new in self.names and errno.EEXIST)
        self.attempt(error, os.link, self.path(host, old),
                     self.path(host, new))
        if old in self.names:
            self.names[old].commit(host, must=not error)
        if not error:
            self.names[new] = self.names[old]
            self.names[new].nlink += 1

    # calls on descriptors

    def prepare_edit(self, f, host, edit):
        """An append is placed after other hosts' appends only if its commit
        contains nothing but appends.  So commit the two kinds separately."""
        if any(edits and edits[0] != EMPTIED and
               (edits[0].kind == "append") != (edit.kind == "append")
               for edits in f.pending(host)):
            for d in [d for d in f.on(host) if d.writes][:1]:
                self.fsync(d)

    def do_write(self):
        d = self.any_descriptor(lambda d: d.writes)
        if not d:
            return
        data = self.random.randbytes(self.any_length())
        edit = Edit("append", 0, data) if d.appends else \
            Edit("write", self.any_length() - 1, data)
        self.prepare_edit(d.file, d.host, edit)
        self.note(edit.kind, d, len(data), "at", edit.offset)
        self.check("the count", os.write(d.fd, data) if d.appends else
                   os.pwrite(d.fd, data, edit.offset), [len(data)])
        d.file.edit(d.host, edit)

    def do_ftruncate(self):
        d = self.any_descriptor(lambda d: d.writes)
        if not d:
            return
        edit = resize(self.any_size(d.file))
        self.prepare_edit(d.file, d.host, edit)
        self.note("ftruncate", d, edit.offset)
        os.ftruncate(d.fd, edit.offset)
        d.file.edit(d.host, edit)

    def fsync(self, d):
        self.note("fsync", d)
        os.fsync(d.fd)
        d.file.commit(d.host, must=True)

    def do_fsync(self):
        d = self.any_descriptor(lambda d: d.writes)
        if d:
            self.fsync(d)

    def do_pread(self):
        """If the descriptor moves to another version during the call, the read
        may still stop at the length of the previous version."""
        d = self.any_descriptor(lambda d: d.reads)
        if not d:
            return
        self.note("pread", d)
        views = d.file.views(d)
        self.check("the content", os.pread(d.fd, READ_ALL, 0),
                   {v[:len(w)] for v in views for w in views})

    def do_fstat(self):
        d = self.any_descriptor()
        if d:
            self.note("fstat", d)
            self.check_stat(d.file, os.fstat(d.fd), d.file.views(d))

    def unlock(self, d):
        self.note("unlock", d)
        fcntl.flock(d.fd, fcntl.LOCK_UN)
        d.lock = None
        d.file.commit(d.host, must=True)

    def do_lock(self):
        d = self.any_descriptor()
        if not d:
            return
        if d.lock:
            self.unlock(d)
            return
        f = d.file
        kind = self.random.choice(["LOCK_EX", "LOCK_EX", "LOCK_SH"])
        self.note("flock", d, kind)
        error = any(other.lock and "LOCK_EX" in (kind, other.lock)
                    for other in f.open) and errno.EAGAIN
        self.attempt(error, fcntl.flock, d.fd,
                     getattr(fcntl, kind) | fcntl.LOCK_NB)
        f.commit(d.host, must=False)
        if error:
            return
        d.lock = kind
        f.refresh(d.host)
        for other in f.on(d.host):
            other.pinned = False
        if f.nlink and max(map(len, d.may_show)) < PASSTHROUGH:
            d.may_show = f.committed() | f.latest_views(d.host)

    def close(self, d):
        """Unlocks first, because close releases a lock asynchronously."""
        f = d.file
        if d.lock:
            self.unlock(d)
        self.note("close", d)
        self.open.remove(d)
        f.open.remove(d)
        os.close(d.fd)
        if not d.writes:
            return
        f.commit(d.host, must=True)
        f.let_time_pass()
        if not f.has_writer(d.host):
            f.creators.discard(d.host)
            for other in f.on(d.host):
                other.follows = False

    def do_close(self):
        d = self.any_descriptor()
        if d:
            self.close(d)
