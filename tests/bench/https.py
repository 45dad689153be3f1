"""Measures the CPU time of first reads and of a save over HTTPS, in all and for
the busiest thread, which bounds the rate however many cores there are."""

import json
import os
import sys
import time

import acached
from measure import in_turns, medians
from network_cases import PROGRAMS
from report import Figures
from settle import settle, wait_until_idle
from systems import RELEASES, Crt, available
from world import MIB, remove

TITLE = "The CPU time of first reads and saves over HTTPS"
KEYS = ("case", "system")
WIDE = True
LOOPS = 4  # so that the threads divide their work as on a large node
NOTE = "The cipher is AES-128-GCM, and acached has %d loops per role." % LOOPS
SHARDS = 16
STREAM, LOADER, SAVE = "one large file", "a loader's shards", "a checkpoint"


def call(world, function, wrap=list, **arguments):
    return world.ask(sys.executable, "-B", PROGRAMS, function,
                     json.dumps(arguments), wrap=wrap)


def with_crt(world, system, case, data):
    """It goes through local files, as a job without a mountpoint has to."""
    top = world.path("downloaded", "")
    how = {"port": world.relay.port, "gbits": system.gbits, "at_once": 1,
           "bucket": data.bucket, "listing": data.list,
           "ca_file": world.server.authority.file}
    files = {"names": data.names, "size": data.size}
    settle(world, system, data.bytes)
    if case == SAVE:
        steps = [call(world, "save", top=top, **files),
                 call(world, "crt", system.command, **how,
                      source=top + data.names[0])]
    else:
        steps = [call(world, "crt", system.command, **how, top=top),
                 call(world, "stream", tops=[top], **files)]
    remove(top)
    return sum(s["seconds"] for s in steps), {
        "CPU us": sum(s["cpu"] for s in steps),
        "busiest thread us": max(s["busiest"] for s in steps)}


def with_acached(world, system, case, data):
    system.start_with(
        "--ufs", "s3://" + data.bucket, *["-o", "writable"] * (case == SAVE),
        *acached.s3_options("https://127.0.0.1:%d" % world.relay.port),
        "--set=worker.loops=%d" % LOOPS, "--set=fuse.loops=%d" % LOOPS,
        "--option", "s3.ca-file=" + world.server.authority.file)
    os.listdir(system.top)
    settle(world, system, data.bytes)
    cpu, threads = sum(system.cpu().values()), system.thread_seconds()
    if case == SAVE:
        job = call(world, "save", top=system.top, names=[system.mark],
                   size=data.size)
        began = time.monotonic()
        system.write_back()
        job["seconds"] += time.monotonic() - began
    else:
        job = call(world, "stream", tops=[system.top], names=data.names,
                   size=data.size)
    wait_until_idle(world, system)
    threads = system.thread_seconds() - threads
    return job["seconds"], {
        "CPU us": sum(system.cpu().values()) - cpu + job["cpu"],
        "busiest thread us": max(job["busiest"], *threads.values()),
        "job us": job["cpu"],
        **{role + " main us": s for (role, name, _), s in threads.items()
           if name == "main" and role in ("fuse", "worker")}}


def measure_case(world, case):
    def run(_, system):
        seconds, cpu = (with_crt if isinstance(system, Crt) else with_acached)(
            world, system, case, data)
        rows.append({"case": case, "system": system.name, "seconds": seconds,
                     "per s": data.bytes / MIB / seconds,
                     **{k: s * 1e6 * MIB / data.bytes for k, s in cpu.items()}})
        world.say("%s, %s: %s" % (system.name, case, shown(rows[-1])))

    rows, files = [], SHARDS if case == LOADER else 1
    data = world.data(
        "https", ["%02d.tar" % i for i in range(files)],
        lambda d: d.generate(2 * world.sizes.big_mb * MIB // files))
    with world.relay.behaving(world.model.but(discards=True)):
        in_turns(world, [s(world) for s in available(world, (*RELEASES, Crt))],
                 run, equal_rounds=True)
    world.discard_data()
    return medians(rows, KEYS)


def shown(row):
    return Figures({"all threads: CPU µs per MiB": row["CPU us"],
                    "busiest thread: CPU µs per MiB": row["busiest thread us"]})


def bench(world):
    return [{**row, "shown": shown(row)} for case in (STREAM, LOADER, SAVE)
            for row in measure_case(world, case)], []
