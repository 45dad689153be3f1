"""A host at the end of a link with a delay.

Two TUN devices join its network namespace to ours, and a thread holds each
packet for half a round trip.  So TCP's own window takes effect, which a relay
would hide, and the kernel needs no netem."""

import collections
import contextlib
import fcntl
import os
import select
import struct
import threading
import time

from hosts import ip
from systems import OtherHost

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454ca, 0x1, 0x1000
MTU = 65000  # Python can forward only some ten thousand packets per second.
IDLE_S = 0.2


class FarHost:
    """Pass it as `host` to a Cluster whose servers listen on `gateway`."""

    def __init__(self):
        pid = os.getpid()
        net = "10.%d.%d." % (1 + (pid >> 8) % 127, pid & 255)
        self.gateway, self.address = net + "1", net + "2"
        self.netns = "acfar%x" % pid
        self.round_trip_s = 0
        self.bytes = 0  # in both directions, with the headers of packets
        self.closing = threading.Event()
        with contextlib.ExitStack() as stack:
            ip("netns", "add", self.netns)
            stack.callback(ip, "netns", "del", self.netns)
            near, far = self.netns + "n", self.netns + "f"
            ends = [self.create_device(stack, name) for name in (near, far)]
            ip("link", "set", far, "netns", self.netns)
            self.configure(near, self.gateway)
            self.configure(far, self.address, "-n", self.netns)
            ip("-n", self.netns, "link", "set", "lo", "up")
            thread = threading.Thread(target=self.forward, args=ends)
            thread.start()
            stack.callback(thread.join)
            stack.callback(self.closing.set)
            self.close = stack.pop_all().close

    @staticmethod
    def create_device(stack, name):
        fd = os.open("/dev/net/tun", os.O_RDWR)
        stack.callback(os.close, fd)
        fcntl.ioctl(fd, TUNSETIFF,
                    struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
        return fd

    @staticmethod
    def configure(name, address, *netns):
        ip(*netns, "addr", "add", address + "/30", "dev", name)
        ip(*netns, "link", "set", name, "mtu", str(MTU), "txqueuelen", "10000",
           "up")

    def forward(self, near, far):
        queue = collections.deque()  # (when it is due, to which end, packet)
        while not self.closing.is_set():
            wait = max(0, queue[0][0] - time.monotonic()) if queue else IDLE_S
            for fd in select.select([near, far], [], [], wait)[0]:
                queue.append((time.monotonic() + self.round_trip_s / 2,
                              far if fd == near else near, os.read(fd, MTU)))
            while queue and queue[0][0] <= time.monotonic():
                self.bytes += os.write(*queue.popleft()[1:])

    def argv(self, argv):
        return ["nsenter", "--net=/run/netns/" + self.netns,
                *OtherHost.argv(argv)]
