"""Checks that no acknowledged write is lost.

A Checker makes random changes through a mountpoint and records which ones were
acknowledged.  Afterwards it compares a directory tree with that record.

Each name has a list of allowed contents.  After an acknowledged operation it
has one entry; after a failed one, the previous content stays allowed too.  None
means that the name does not exist, and `...` a partly applied write.
"""

import os
import random
import threading


def read(path):
    try:
        with open(path, "rb") as f:
            return f.read()
    except FileNotFoundError:
        return None


def write_all(fd, data, at=None):
    view = memoryview(data)
    while view:
        n = os.write(fd, view) if at is None else os.pwrite(fd, view, at)
        view, at = view[n:], None if at is None else at + n


class Checker:
    """A writer thread with its own directory below `top`.  Once the content of
    a name is uncertain, the thread no longer changes it."""

    def __init__(self, top, name, seed):
        self.name = name
        self.dir = os.path.join(top, name)
        self.random = random.Random(seed)
        self.may_be = {}  # name: [content]
        self.acknowledged = 0
        self.errors = []
        self.wrong = []  # reads that returned wrong content during the run
        self.names = 0
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        os.mkdir(self.dir)

    def at(self, name):
        return os.path.join(self.dir, name)

    def new_name(self):
        self.names += 1
        self.may_be["f%d" % self.names] = [None]
        return "f%d" % self.names

    def sure(self):
        return [n for n, c in self.may_be.items()
                if len(c) == 1 and c[0] is not None]

    def data(self):
        most = self.random.choice((100, 5000, 100000, 100000, 5 << 20))
        return self.random.randbytes(self.random.randint(1, most))

    def step(self, action, **contents):
        """Runs `action`, which changes the given names to these contents."""
        for name, content in contents.items():
            self.may_be[name].append(content)
        action()
        for name, content in contents.items():
            self.may_be[name] = [content]
        self.acknowledged += 1

    def edit(self, name, flags, changes):
        """Applies `changes`, each a function (fd, content) that returns the new
        content.  All but the last are followed by fsync."""
        content = b"" if flags & os.O_TRUNC else self.may_be[name][0] or b""
        self.may_be[name].append(content)
        fd = os.open(self.at(name), os.O_WRONLY | os.O_CREAT | flags, 0o644)
        try:
            for change in changes:
                # A failed write may have been applied in part.
                self.may_be[name].append(...)
                content = change(fd, content)
                self.may_be[name][-1] = content
                if change is not changes[-1]:
                    self.step(lambda: os.fsync(fd), **{name: content})
        except OSError:
            try:
                os.close(fd)
            except OSError:
                pass
            raise
        self.step(lambda: os.close(fd), **{name: content})

    def appending(self):
        def change(fd, content):
            data = self.data()[:1 << 20] if content else self.data()
            write_all(fd, data)
            return content + data
        return change

    def patching(self):
        def change(fd, content):
            at = self.random.randint(0, len(content) + 100)
            if self.random.random() < 0.2:
                os.ftruncate(fd, at)
                return content[:at].ljust(at, b"\0")
            data = self.data()[:20000]
            write_all(fd, data, at)
            return content[:at].ljust(at, b"\0") + data + \
                content[at + len(data):]
        return change

    def rename(self, old, new):
        self.step(lambda: os.replace(self.at(old), self.at(new)),
                  **{old: None, new: self.may_be[old][0]})

    def do_something(self):
        sure = self.sure()
        name = self.random.choice(sure) if sure else None
        what = self.random.choice(("new", "new", "rewrite", "append", "patch",
                                   "save", "rename", "remove", "read"))
        some = range(self.random.randint(1, 3))
        if len(sure) > 30 or (name and what == "remove"):
            self.step(lambda: os.unlink(self.at(name)), **{name: None})
        elif what == "new" or not name:
            self.edit(self.new_name(), os.O_EXCL, [self.appending()])
        elif what == "rewrite":
            self.edit(name, os.O_TRUNC, [self.appending()])
        elif what == "append":
            self.edit(name, os.O_APPEND, [self.appending() for _ in some])
        elif what == "patch":
            self.edit(name, 0, [self.patching() for _ in some])
        elif what == "save":
            temporary = self.new_name()
            self.edit(temporary, os.O_EXCL, [self.appending()])
            self.rename(temporary, name)
        elif what == "rename":
            self.rename(name, self.new_name())
        elif read(self.at(name)) != self.may_be[name][0]:
            self.wrong.append("%s/%s was read wrong" % (self.name, name))

    def run(self):
        while not self.over.wait(0.01):
            try:
                self.do_something()
            except OSError as e:
                self.errors.append(e)

    def faults(self, get, names):
        """Returns the violations in a directory that contains `names`.
        get(name) returns the content of a file, or None."""
        found = ["%s/%s was never made" % (self.name, n)
                 for n in names if n not in self.may_be]
        for name, contents in self.may_be.items():
            has = get(name) if name in names else None
            if has not in contents and (... not in contents or has is None):
                found.append("%s/%s has %s, not %s" % (
                    self.name, name, describe(has),
                    " or ".join(map(describe, contents))))
        return found

    def faults_below(self, top):
        where = os.path.join(top, self.name)
        return self.faults(lambda n: read(os.path.join(where, n)),
                           set(os.listdir(where)))


def describe(content):
    if content is ...:
        return "a part of a write"
    return "nothing" if content is None else "%d bytes %s" % (
        len(content), content[:4].hex())
