"""A test directory that is visible through two mountpoints of one cluster."""

import itertools
import os

from acached import wait_for

numbers = itertools.count()


class Two:
    """A new directory; a() and b() are paths in it on the two mountpoints."""

    def __init__(self, cluster, nodes):
        self.cluster = cluster
        self.nodes = nodes
        self.name = "d%d" % next(numbers)
        os.mkdir(self.a())

    def a(self, *parts):
        return self.nodes[0].at(self.name, *parts)

    def b(self, *parts):
        return self.nodes[1].at(self.name, *parts)

    def path(self, *parts):
        return os.path.join("/", self.name, *parts)

    def stored(self, *parts):
        return os.path.join(self.cluster.storage, self.name, *parts)

    def persist(self):
        self.cluster.fs("persist", self.path())

    def count(self, name):
        return sum(v for k, v in self.nodes[0].metrics("fuse").items()
                   if name in k)


def fuse_pid(node):
    return wait_for("a fuse process", lambda: node.child("fuse"))
