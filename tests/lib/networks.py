"""Networks beyond the single bridge of hosts.py: a second network, NAT, and
hosts with their own name resolution."""

import os
import subprocess

from hosts import ip


def second_network(hosts):
    """Adds an interface on 192.168.77.0/24 to each host, and sets its `second`
    to the address.  The bridge lives in the first host and goes with it."""
    hub = hosts[0].netns
    ip("-n", hub, "link", "add", "hub", "up", "type", "bridge")
    for i, host in enumerate(hosts):
        host.second = "192.168.77.%d" % (i + 2)
        ip("-n", hub, "link", "add", "port%d" % i, "type", "veth", "peer",
           "name", "eth1", "netns", host.netns)
        ip("-n", hub, "link", "set", "port%d" % i, "master", "hub", "up")
        ip("-n", host.netns, "addr", "add", host.second + "/24", "dev", "eth1")
        ip("-n", host.netns, "link", "set", "eth1", "up")


def leave_first_network(host):
    """Packets from `host` to the first network vanish, as at a firewall."""
    ip("-n", host.netns, "addr", "flush", "dev", "eth0")
    ip("-n", host.netns, "neigh", "add", "192.168.77.254", "lladdr",
       "02:00:00:00:00:01", "dev", "eth1")
    ip("-n", host.netns, "route", "add", "default", "via", "192.168.77.254")


def put_behind_nat(host, router, ports):
    """Moves `host` to a private network behind `router`, which masquerades it
    and forwards `ports`, {the router's port: the host's port}."""
    ip("-n", host.netns, "addr", "flush", "dev", "eth0")
    ip("-n", router.netns, "link", "add", "inside", "type", "veth", "peer",
       "name", "eth1", "netns", host.netns)
    host.address = "172.31.0.2"  # the same behind every router
    for where, address, device in ((router, "172.31.0.1", "inside"),
                                   (host, host.address, "eth1")):
        ip("-n", where.netns, "addr", "add", address + "/24", "dev", device)
        ip("-n", where.netns, "link", "set", device, "up")
    ip("-n", host.netns, "route", "add", "default", "via", "172.31.0.1")
    host.hosts.publish_names(without=[h for h in host.hosts.all
                                      if h.address == host.address])
    rules = ["add table nat",
             "add chain nat pre { type nat hook prerouting priority -100; }",
             "add chain nat post { type nat hook postrouting priority 100; }",
             "add rule nat post masquerade"]
    rules += ["add rule nat pre ip daddr %s tcp dport %d dnat to %s:%d" % (
        router.address, outer, host.address, inner)
        for outer, inner in ports.items()]
    subprocess.run(router.argv(["nft", "-f", "-"]), check=True, text=True,
                   input="\n".join(rules) + "\n")
    subprocess.run(router.argv(
        ["sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"]), check=True)


class WithFiles:
    """A host whose processes see other files in /etc: `files` is {name: text}.
    The files are kept in `directory`."""

    def __init__(self, host, directory, files):
        self.host = host
        self.address = host.address
        self.paths = {name: os.path.join(directory, host.name + "." + name)
                      for name in files}
        for name, text in files.items():
            self.write(name, text)

    def write(self, name, text):
        with open(self.paths[name], "w") as f:
            f.write(text)

    def argv(self, argv):
        binds = "".join("mount --bind '%s' /etc/%s && " % (path, name)
                        for name, path in self.paths.items())
        return self.host.argv(["unshare", "--mount", "sh", "-c",
                               binds + 'exec "$@"', "sh"] + argv)
