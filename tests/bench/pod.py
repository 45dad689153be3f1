"""Compares a warm epoch in a pod with the same on the host.

"host" is one command with all roles, and a reader beside it.  "pod" has the
worker, the mountpoint and the reader in three containers, as the Helm chart
has, and the reader has only a read-only volume.  The containers are made of
namespaces (tests/lib/container_node.py), so no Kubernetes competes for the
CPUs.  Both clusters run throughout, and are measured in turns."""

import json
import os
import subprocess

import hosts
from container_node import ContainerNode
from measure import measured, medians, pick, ratio, target
from python_reader import PythonReader
from report import show
from systems import Acached
from world import MIB, READER_S, DataSet, Problem

TITLE = "A warm epoch in a pod and on the host: files/s, CPU time per file"
KEYS = ("case", "system")
LARGE_FILES = 32
THREADS = 2
PASSES = 3
PROFILES = ("writable", "general", "dataset")


class Host(Acached):
    name = "host"
    cold = False

    def start(self, storage, profile):
        self.start_with("--ufs", "file://" + storage, "-o", profile)

    def wrap(self, argv):
        return argv


class Pod(Host):
    name = "pod"

    def __init__(self, world, network):
        super().__init__(world)
        self.dir = world.path("pod", "cluster", "")
        self.network = network

    def start(self, storage, profile):
        self.node = ContainerNode(self.new_cluster(), self.network,
                                  storage).start("-o", profile)
        self.http = self.node.fuse.ready["fuse.http"]
        self.top = self.node.volume

    def wrap(self, argv):
        """Root without capabilities can still read the source tree."""
        return self.node.job_argv(argv, read_only=True, uid=0)


def make_files(world, name, count, size):
    data = DataSet(world, "pod/" + name,
                   ["d%02d/f%05d.bin" % (i % 8, i) for i in range(count)])
    world.read("make", data.top, data.list, size, json_out=False)
    return data


def read_files(world, system, top, data, seed):
    argv = [os.path.join(world.tools, "reader"), "files", top, data.list,
            *map(str, (THREADS, seed, PASSES))]
    got = json.loads(subprocess.run(
        system.wrap(argv), stdout=subprocess.PIPE, check=True,
        timeout=READER_S).stdout)
    if got["wrong"]:
        raise Problem("%s: %d pages are wrong" % (system.name, got["wrong"]))
    return got


def epochs(world, system, size, data, turn):
    """Yields each case and its row."""
    top = os.path.join(system.top, size)

    def run(way, action):
        case = "%s files, %s" % (size, way)
        return case, measured(world, system, "%s %s" % (system.name, case),
                              action)

    yield run("open()", lambda: read_files(world, system, top, data, turn + 1))
    with PythonReader(world, "files.py", system.wrap) as reader:
        # A DataLoader worker is a new process in each epoch.
        for way, passes in (("new process", 1), ("same process", PASSES)):
            yield run("view_many(), " + way, lambda passes=passes: reader.read(
                data, top=top, passes=passes, method="view_many", seed=turn))


def compare(world, systems, sets, profile):
    for system in systems:
        system.start(os.path.dirname(sets["small"].top), profile)
        system.cluster.fs("load", "/", seconds=READER_S)
    for turn in range(-1, world.rounds):  # The first round only warms up.
        for size, data in sets.items():
            for system in systems[::1 if turn % 2 else -1]:
                for case, row in epochs(world, system, size, data, turn + 1):
                    case = "%s, %s" % (profile, case)
                    world.say("%s, %s: %s/s" % (system.name, case,
                                                show(row["per s"])))
                    if turn >= 0:
                        yield {"case": case, "system": system.name,
                               "round": turn, **row}


def bench(world):
    if hosts.missing():
        world.skipped["pod"] = hosts.missing()
        return [], []
    sets = {"small": make_files(world, "small", world.sizes.files,
                                world.sizes.file_bytes),
            "large": make_files(world, "large", LARGE_FILES,
                                world.sizes.big_mb * MIB // LARGE_FILES // 2)}
    network = hosts.Hosts(3)
    systems = [Host(world), Pod(world, network)]
    try:
        rows = medians([row for profile in PROFILES for row in
                        compare(world, systems, sets, profile)], KEYS)
    finally:
        for system in systems:
            system.destroy()
        network.close()
    return rows, [
        target("pod × host", ratio(row, pick(rows, system="host",
                                             case=row["case"]), "per s"),
               0.9, case=row["case"])
        for row in rows if row["system"] == "pod"]
