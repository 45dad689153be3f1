"""Benchmarks durable metadata operations with one master and with three, on a
real disk, against etcd and against the disk's own fdatasync rate.

A system's CPU time is that of its servers.  The load generator (load.c) uses
the rest of the machine; its CPU time is reported as the reader's."""

import os
import subprocess

from measure import (in_turns, measured, medians, pick, ratio, target, value,
                     words_of)
from quorums import ALL
from report import show
from systems import available

TITLE = "Metadata operations: operations/s, p50 latency, server CPU time"
KEYS = ("case", "clients", "servers", "system")
SERVERS = (1, 3)
CLIENTS = (1, 8, 64)
EMPTY, EMPTY_CLIENTS = "no-op journal write", 256
DISK = "disk"
DIRECTORIES = 64  # must match load.c
MANY = 1 << 40


def file_system(path):
    """The type and device of a path's file system; it should be a real disk."""
    p = subprocess.run(["df", "--output=fstype,source", path], check=True,
                       capture_output=True, text=True)
    return "%s on %s" % tuple(p.stdout.splitlines()[1].split(None, 1))


class Turn:
    """One system in one round."""

    def __init__(self, world, system, turn, rows):
        self.world = world
        self.system = system
        self.turn = turn
        self.rows = rows
        self.ms = world.sizes.load_ms

    def add(self, name, r, **keys):
        self.rows.append({"system": name, "round": self.turn, **keys, **r})
        self.world.say("%s, %s: %.0f/s, p50 %.0f us, %.1f us CPU" % (
            name, ", ".join("%s %s" % k for k in keys.items()), r["per s"],
            r["p50 us"], r["system CPU us"]))

    def row(self, case, clients, first=0, end=MANY, shown=None):
        """Measures one case and returns the number of operations."""
        got = {}

        def load():
            got.update(self.system.load(case, clients, self.ms, first, end))
            return got

        r = measured(self.world, self.system, "%s %d of %d" % (
            case, clients, self.system.servers), load)
        self.add(self.system.name, r, case=shown or case, clients=clients,
                 servers=self.system.servers)
        return got["operations"]

    def disk(self):
        """Measures fdatasync on the same disk, just before the case that is
        compared with it."""
        path = self.world.path("sync")
        self.add(
            DISK, words_of(self.world.ask("load", "fdatasync", path, self.ms)),
            case="4 KiB write and fdatasync, " +
            file_system(os.path.dirname(path)))

    def run(self):
        self.system.begin()
        self.system.load("make", 8, MANY, 0, DIRECTORIES)
        first = 0
        for clients in CLIENTS:
            end = first + self.row("create", clients, first)
            self.row("stat", clients, first, end)
            self.row("list", clients, first, end)
            renamed = self.row("rename", clients, first, end)
            self.row("delete", clients, first, first + renamed)
            first = end
        self.disk()
        self.row("empty", EMPTY_CLIENTS, shown=EMPTY)


def targets(rows):
    disk = pick(rows, system=DISK)
    found = []
    for servers in SERVERS:
        for case, limit in (("create", 5000), ("stat", 60000)):
            at = {"case": case, "clients": 64, "servers": servers}
            cpu = value(pick(rows, system="acached", **at), "system CPU us")
            found.append(
                target("per CPU second", cpu and 1e6 / cpu, limit, **at))
        at = {"case": EMPTY, "clients": EMPTY_CLIENTS, "servers": servers}
        found.append(target("× fdatasync", ratio(pick(
            rows, system="acached", **at), disk, "per s"), 20, **at))
    return found


def find(world):
    """The selected systems that are installed, with 1 and with 3 servers."""
    return [cls(world, n) for cls in available(world, ALL) for n in SERVERS]


def bench(world):
    rows = []
    in_turns(world, find(world), lambda turn, system: Turn(
        world, system, turn, rows).run())
    rows = medians(rows, KEYS)
    for r in rows:
        r["shown"] = "%s, %s µs" % (show(r["per s"]), show(r["p50 us"]))
        if r["system"] != DISK:
            r["shown"] += ", %s µs CPU" % show(r["system CPU us"])
    return rows, targets(rows)
