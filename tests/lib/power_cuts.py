"""Power cuts on a real ext4, and writers that know what must survive them.

A cut is ext4's shutdown ioctl without a flush of the journal: whatever has not
reached the loop device is lost.  Writes that the device has accepted are
neither lost nor reordered; fault_dir.h simulates that.
"""

import fcntl
import os
import pathlib
import random
import struct
import subprocess
import threading

from acached import wait_for
from fileio import get

EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2
SIZES = (1, 100, 4096, 5000, 70000, 131072, 300000)
LOG_BYTES = 1 << 20  # A longer log is removed, and begins again.


class Disk:
    """An ext4 on a loop device, mounted at `path`."""

    def __init__(self, path):
        self.path = path
        self.image = path + ".image"
        os.makedirs(path)
        subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-E",
                        "lazy_journal_init=1", self.image, "2G"], check=True,
                       stdout=subprocess.DEVNULL)
        self.mount()

    def mount(self):
        """By default ext4 would flush files that are renamed or truncated,
        which hides a missing fsync."""
        subprocess.run(["mount", "-o", "loop,noinit_itable,noauto_da_alloc",
                        self.image, self.path], check=True)

    def cut(self):
        """The ioctl stops any ext4, so this checks that it is our own."""
        fd = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            device = os.fstat(fd).st_dev
            backing = pathlib.Path("/sys/dev/block/%d:%d/loop/backing_file" % (
                os.major(device), os.minor(device))).read_text()
            if not os.path.samefile(backing.rstrip("\n"), self.image):
                raise RuntimeError("%s is not on %s" % (self.path, self.image))
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(fd)

    def reboot(self):
        """Mounts it again, which replays ext4's journal."""
        wait_for("%s is no longer in use" % self.path, lambda: subprocess.run(
            ["umount", self.path], capture_output=True).returncode == 0, 60)
        self.mount()


def files_below(top):
    """{relative path: content}"""
    def fail(error):
        raise error

    def content(path):
        try:
            return get(path)
        except OSError as e:
            raise AssertionError("cannot read %s: %s" % (path, e)) from e

    paths = [os.path.join(where, name)
             for where, _, names in os.walk(top, onerror=fail)
             for name in names]
    return {os.path.relpath(path, top): content(path) for path in paths}


def differences(found, want):
    def size(files, name):
        return "%d bytes" % len(files[name]) if name in files else "no file"

    return ["%s: %s in place of %s" % (n, size(found, n), size(want, n))
            for n in sorted({*found, *want}) if found.get(n) != want.get(n)]


class PowerIsOff(Exception):
    pass


class Writer:
    """Changes the files below `top` at random until the power is cut.

    `files` is what has been acknowledged.  `pending` lists what the operation
    in flight may leave instead.  An operation that returns after `off` was set
    stays pending, because it may have overlapped with the cut.
    """

    def __init__(self, top, seed):
        self.top = top
        self.rng = random.Random(seed)
        self.files, self.pending = {}, []
        self.folder = "even"  # It is renamed to "odd" and back.
        self.log = None  # a descriptor that stays open
        self.acknowledged = 0
        self.thread = self.off = self.failure = None
        os.makedirs(self.at(self.folder))

    def at(self, name):
        return os.path.join(self.top, name)

    def some_bytes(self):
        return self.rng.randbytes(self.rng.choice(SIZES))

    def some_name(self):
        return os.path.join(self.rng.choice(["", self.folder]),
                            "f%d" % self.rng.randrange(4))

    def some_file(self):
        return self.rng.choice(sorted(set(self.files) - {"log"}))

    def expect(self, changes):
        """Adds a state that the next calls lead to; None removes a file."""
        self.pending.append({n: data for n, data in
                             {**self.files, **changes}.items()
                             if data is not None})

    def acknowledge(self):
        if self.off.is_set():
            raise PowerIsOff
        self.files, self.pending = self.pending[-1], []
        self.acknowledged += 1

    # operations

    def save(self, name=None):
        name, data = name or self.some_name(), self.some_bytes()
        if name not in self.files:
            self.expect({name: b""})
        self.expect({name: data})
        with open(self.at(name), "wb", buffering=0) as f:
            assert f.write(data) == len(data)
        self.acknowledge()

    def edit(self):
        name, data = self.some_file(), self.some_bytes()
        old = self.files[name]
        at = self.rng.randrange(len(old) + 1)
        self.expect({name: old[:at] + data + old[at + len(data):]})
        with open(self.at(name), "r+b", buffering=0) as f:
            assert os.pwrite(f.fileno(), data, at) == len(data)
            os.fsync(f.fileno())
            self.acknowledge()

    def truncate(self):
        name = self.some_file()
        length = self.rng.randrange(len(self.files[name]) + 1)
        self.expect({name: self.files[name][:length]})
        os.truncate(self.at(name), length)
        self.acknowledge()

    def append(self):
        if len(self.files.get("log", b"")) > LOG_BYTES:
            self.close_log()
            self.remove("log")
        if "log" not in self.files:
            self.expect({"log": b""})
        if self.log is None:
            self.log = os.open(self.at("log"),
                               os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        data = self.some_bytes()
        self.expect({"log": self.files.get("log", b"") + data})
        assert os.write(self.log, data) == len(data)
        os.fdatasync(self.log)
        self.acknowledge()

    def rename(self, old=None):
        old, new = old or self.some_file(), self.some_name()
        self.expect({old: None, new: self.files[old]})
        os.rename(self.at(old), self.at(new))
        self.acknowledge()

    def save_by_rename(self):
        self.save("temporary")
        self.rename("temporary")

    def rename_folder(self):
        old, new = self.folder, {"even": "odd", "odd": "even"}[self.folder]
        self.pending.append({n.replace(old, new): data
                             for n, data in self.files.items()})
        os.rename(self.at(old), self.at(new))
        self.acknowledge()
        self.folder = new

    def remove(self, name=None):
        name = name or self.some_file()
        self.expect({name: None})
        os.unlink(self.at(name))
        self.acknowledge()

    def close_log(self):
        fd, self.log = self.log, None
        if fd is not None:
            os.close(fd)

    # a round

    def write(self):
        operations = [self.save, self.save_by_rename, self.append] * 2 + [
            self.edit, self.edit, self.truncate, self.rename, self.remove,
            self.rename_folder]
        try:
            try:
                while True:
                    (self.rng.choice(operations) if len(self.files) > 1
                     else self.save)()
            finally:
                self.close_log()
        except Exception as e:
            if not self.off.is_set():
                self.failure = e

    def start(self, off):
        """`off`: an event that is set just before the cut."""
        self.off = off
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()

    def join(self):
        self.thread.join(60)
        assert not self.thread.is_alive(), "a writer hangs"
        if self.failure:
            raise self.failure

    def verify(self):
        """After the restart.  Whatever is found must stay from now on."""
        found = files_below(self.top)
        if found not in [self.files, *self.pending]:
            raise AssertionError("lost in %s: %s; in flight: %s" % (
                self.top, differences(found, self.files),
                [differences(state, self.files) for state in self.pending]))
        self.files, self.pending = found, []
        self.folder, = {"even", "odd"} & set(os.listdir(self.top))
