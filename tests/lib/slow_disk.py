"""A disk with a long latency and a deep queue: ext4 on a loop device, over a
FUSE file whose server delays reads.  It needs root.

The server is this file, run as a program.  Each line of its input sets the
delay in seconds, and is answered with its counters.
"""

import collections
import errno
import os
import select
import struct
import subprocess
import sys
import time

MIB = 1 << 20
FOREVER = 3600

# From linux/fuse.h.
GETATTR, OPEN, READ, WRITE, INIT = 3, 14, 15, 16, 26
UNANSWERED = (2, 36, 42)  # FORGET, INTERRUPT, BATCH_FORGET
FLAGS = 1 | 1 << 5 | 1 << 15 | 1 << 22  # asynchronous and large requests
HEADER = 40

Counters = collections.namedtuple("Counters", "reads waiting_bytes read_bytes")


def run(*argv, **more):
    return subprocess.run(argv, check=True, stdout=subprocess.PIPE, text=True,
                          **more).stdout.strip()


class SlowDisk:
    """A context manager.  The file system is at `top`."""

    def __init__(self, directory, size):
        self.top, self.image, self.file = (
            os.path.join(directory, n) for n in ("top", "image", "file"))
        os.makedirs(self.top)
        for path in (self.image, self.file):
            with open(path, "wb") as f:
                f.truncate(size)
        self.seconds = 0
        self.server = self.device = None

    def __enter__(self):
        run("mkfs.ext4", "-q", "-b4096", "-O^has_journal", self.image)
        with open("/dev/fuse", "r+b", buffering=0) as fuse:
            fd = fuse.fileno()
            run("mount", "-i", "-tfuse", "-ofd=%d,rootmode=100000,user_id=0,"
                "group_id=0" % fd, "slow", self.file, pass_fds=[fd])
            self.server = subprocess.Popen(
                [sys.executable, __file__, str(fd), self.image], pass_fds=[fd],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        name = run("losetup", "--find", "--show", "--direct-io=on", self.file)
        self.device = open(name, "rb", buffering=0)
        run("losetup", "--detach", name)  # once its last user has gone
        self.set_read_ahead(MIB // 8)
        self.mount()
        return self

    def __exit__(self, *_):
        self.delay(0)
        run("umount", "--lazy", self.top)
        self.device.close()
        run("umount", "--lazy", self.file)
        self.server.communicate()
        os.unlink(self.image)

    def mount(self):
        run("mount", "-onoinit_itable", self.device.name, self.top)

    def set_read_ahead(self, size):
        run("blockdev", "--setra", str(size // 512), self.device.name)

    def forget(self):
        """Drops its data and inodes from memory.  No file may be open."""
        run("umount", self.top)
        run("blockdev", "--flushbufs", self.device.name)
        self.mount()

    def forget_names(self):
        """Makes the next open of each closed file read its directory."""
        run("mount", "-oremount", self.top)
        run("blockdev", "--flushbufs", self.device.name)

    def restart(self, node):
        """Restarts a worker (acached.Node) as if its host had rebooted."""
        node.started.process.terminate()
        node.started.process.wait(60)
        self.forget()
        node.restart()

    def delay(self, seconds):
        """It also applies to the reads that are waiting."""
        self.seconds = seconds
        return self.counters()

    def counters(self):
        """The waiting reads, their bytes, and the bytes of all reads so far."""
        self.server.stdin.write(b"%f\n" % self.seconds)
        return Counters(*map(int, self.server.stdout.readline().split()))


class Server:
    def __init__(self, fuse, image):
        self.fuse, self.image = fuse, image
        self.waiting = collections.deque()  # (since, unique, offset, size)
        self.seconds = self.read_bytes = 0
        self.request = memoryview(bytearray(2 * MIB))

    def reply(self, unique, body=b"", error=0):
        os.writev(self.fuse, [
            struct.pack("=IiQ", 16 + len(body), -error, unique), body])

    def receive(self):
        n = os.readv(self.fuse, [self.request])
        opcode, unique = struct.unpack_from("=4xIQ", self.request)
        offset, size = struct.unpack_from("=8xQI", self.request, HEADER)
        if opcode == READ:
            self.waiting.append((time.monotonic(), unique, offset, size))
            self.read_bytes += size
        elif opcode == WRITE:
            os.pwrite(self.image, self.request[n - size:n], offset)
            self.reply(unique, struct.pack("=I4x", size))
        elif opcode == INIT:
            self.reply(unique, struct.pack("=4I2H2IH34x", 7, 31, 0, FLAGS,
                                           1024, 1024, MIB, 1, 256))
        elif opcode == GETATTR:
            self.reply(unique, struct.pack(
                "=Q8x2Q44x2I20x", FOREVER, 1, os.fstat(self.image).st_size,
                0o100600, 1))
        elif opcode == OPEN:
            self.reply(unique, bytes(16))
        elif opcode not in UNANSWERED:
            self.reply(unique, error=errno.ENOSYS)

    def answer_reads(self):
        """Returns the seconds until the next one is due, or None."""
        while self.waiting:
            left = self.waiting[0][0] + self.seconds - time.monotonic()
            if left > 0:
                return left
            _, unique, offset, size = self.waiting.popleft()
            self.reply(unique, os.pread(self.image, size, offset))
        return None

    def serve(self):
        while True:
            timeout = self.answer_reads()
            ready = select.select([0, self.fuse], [], [], timeout)[0]
            if self.fuse in ready:
                self.receive()
            if 0 in ready:
                if not (line := os.read(0, 64)):
                    return
                self.seconds = float(line)
                print(len(self.waiting), sum(w[3] for w in self.waiting),
                      self.read_bytes, flush=True)


if __name__ == "__main__":
    try:
        Server(int(sys.argv[1]), os.open(sys.argv[2], os.O_RDWR)).serve()
    except OSError as e:
        if e.errno not in (errno.ENODEV, errno.ECONNABORTED):  # unmounted
            raise
