"""Hosts for tests: each a network and a UTS namespace, on one bridge.

`Hosts(3)` makes three of them beside this machine, which reaches them, and
they it, at `gateway`.  What runs there by `host.argv()` has another host name
and its own loopback.  All goes with close().

The hosts are called node1, node2 and so on.  Under apart.py, which gives the
tests their own /etc/hosts, every process can resolve these names.
"""

import itertools
import json
import os
import subprocess


def missing():
    """Why there can be no hosts, or None."""
    if os.geteuid() != 0:
        return "not root: no network namespaces"
    tried = subprocess.run(["unshare", "--net", "--uts", "true"],
                           capture_output=True)
    return None if tried.returncode == 0 else "no network namespaces here"


def names_missing():
    """Returns why the names of hosts cannot be resolved, or None."""
    if "TESTS_OWN_ETC_HOSTS" not in os.environ:
        return "not run by apart.py: no private /etc/hosts"
    return missing()


class NameTable:
    """Adds names to the private /etc/hosts of apart.py, if there is one."""

    def __init__(self):
        self.path = os.environ.get("TESTS_OWN_ETC_HOSTS")
        if self.path:
            with open(self.path) as f:
                self.original = f.read().rstrip() + "\n"

    def set(self, addresses):
        """Replaces the added names by `addresses`, {name: address}."""
        if not self.path:
            return
        text = self.original + "".join(
            "%s %s\n" % (address, name) for name, address in addresses.items())
        # The file is bind-mounted, so a rename cannot replace it.  Overwrite
        # it without truncating, so that no resolver finds it empty.
        with open(self.path, "r+") as f:
            f.write(text.ljust(os.path.getsize(self.path), "\n"))


def ip(*words, check=True):
    p = subprocess.run(["ip", *words], capture_output=True, text=True)
    if check and p.returncode:
        raise RuntimeError("ip %s: %s" % (" ".join(words), p.stderr))
    return p.stdout


class Host:
    def __init__(self, hosts, i):
        self.hosts = hosts
        self.name = "node%d" % i
        self.netns = "%s-%d" % (hosts.bridge, i)
        self.address = hosts.address(i + 1)
        self.veth = "%sv%d" % (hosts.bridge, i)
        ip("netns", "add", self.netns)
        ip("link", "add", self.veth, "type", "veth", "peer", "name", "eth0",
           "netns", self.netns)
        ip("link", "set", self.veth, "master", hosts.bridge, "up")
        for words in (("addr", "add", self.address + "/24", "dev", "eth0"),
                      ("link", "set", "eth0", "up"),
                      ("link", "set", "lo", "up")):
            ip("-n", self.netns, *words)

    def argv(self, argv):
        """The command that runs `argv` here, as the same process."""
        return ["nsenter", "--net=/run/netns/" + self.netns, "unshare",
                "--uts", "sh", "-c", 'hostname "$0" && exec "$@"',
                self.name] + argv

    def readdress(self, address=None):
        """Moves the host and its name to `address`, or to an unused one."""
        ip("-n", self.netns, "addr", "del", self.address + "/24", "dev", "eth0")
        self.address = address or self.hosts.unused_address()
        ip("-n", self.netns, "addr", "add", self.address + "/24", "dev", "eth0")
        self.hosts.publish_names()
        # The address may have belonged to another host.
        ip("neigh", "flush", "dev", self.hosts.bridge)
        for host in self.hosts.all:
            ip("-n", host.netns, "neigh", "flush", "dev", "eth0")

    def limit(self, rate):
        """What it sends is no faster than that: "40mbit"."""
        subprocess.run(["tc", "-n", self.netns, "qdisc", "replace", "dev",
                        "eth0", "root", "tbf", "rate", rate, "burst", "128kb",
                        "latency", "100ms"], check=True)

    def bytes_sent(self):
        """Over its link, since it was made, with the headers of packets."""
        link, = json.loads(ip("-json", "-stats", "link", "show", self.veth))
        return link["stats64"]["rx"]["bytes"]

    def unplug(self):
        ip("link", "set", self.veth, "down")

    def plug(self):
        ip("link", "set", self.veth, "up")

    def drop_to(self, other):
        """Nothing that is sent to that host arrives there; what it sends
        does."""
        ip("-n", self.netns, "route", "add", "blackhole", other.address)

    def reach(self, other):
        ip("-n", self.netns, "route", "del", "blackhole", other.address)


class Hosts:
    def __init__(self, n):
        pid = os.getpid()
        self.bridge = "ac%x" % pid
        self.net = "10.%d.%d" % (128 + (pid >> 8) % 127, pid & 255)
        self.gateway = self.address(1)
        self.all = []
        self.names = NameTable()
        self.spare = itertools.count(100)
        try:
            ip("link", "add", self.bridge, "type", "bridge")
            ip("addr", "add", self.gateway + "/24", "dev", self.bridge)
            ip("link", "set", self.bridge, "up")
            for i in range(1, n + 1):
                self.all.append(Host(self, i))
            self.publish_names()
        except Exception:
            self.close()
            raise

    def address(self, i):
        return "%s.%d" % (self.net, i)

    def unused_address(self):
        return self.address(next(self.spare))

    def publish_names(self, without=()):
        """Makes the names of all hosts resolve, except those in `without`."""
        self.names.set({h.name: h.address for h in self.all
                        if h not in without})

    def __getitem__(self, i):
        return self.all[i]

    def close(self):
        self.names.set({})
        for h in self.all:
            ip("netns", "del", h.netns, check=False)
            ip("link", "del", h.veth, check=False)
        ip("link", "del", self.bridge, check=False)
