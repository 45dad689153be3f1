"""Benchmarks loading model weights.

Every tensor of a safetensors file is read in random order.  The baseline is a
parallel download of the file to disk."""

import importlib.util
import os
import sys

import acached
from measure import RAW, in_turns, medians, pick, ratio, repeated, target
from report import Figures
from settle import settle
from systems import Acached, Native, Raw, find
from world import MIB, PART, Problem, remove

TITLE = "Model weights, tensors in random order: throughput, CPU time"
KEYS = ("case", "system")
NAME = "model.safetensors"
CONNECTIONS = 16
DOWNLOAD = "download only"
WARM, REMOTE = "mmap, warm", "mmap, cached on another host"
DIRECT, PASSED = "O_DIRECT, cached", "O_DIRECT, cached, -o aligned_direct"
TENSORS = os.path.join(os.path.dirname(__file__), "lib", "tensors.py")


def has(world, package):
    if importlib.util.find_spec(package):
        return True
    world.skipped[package] = "this Python package is not installed"
    return False


def make(data):
    import tensors
    path = os.path.join(data.top, NAME)
    tensors.write(path, data.world.sizes.big_mb * MIB)
    data.size = data.bytes = os.path.getsize(path)
    return data.upload()


def load(world, case, top, seed):
    how = case.partition(",")[0]
    got = world.ask(sys.executable, TENSORS, how, os.path.join(top, NAME), seed)
    if got["wrong"]:
        raise Problem("%s: %d tensors are wrong" % (how, got["wrong"]))
    return got


def download(world, data, top):
    """Downloads into the page cache, without waiting for the disk."""
    parts = data.targets + ".parts"
    line = next(data.signed("GET"))
    data.write(parts, ["%s\t%d\t%d" % (line, at, min(PART, data.bytes - at))
                       for at in range(0, data.bytes, PART)])
    got = world.read("http", world.relay.port, "SAVE", top, parts, CONNECTIONS,
                     1)
    return {**got, "operations": data.bytes // MIB}


def download_and_load(world, data, case, seed):
    top = world.path("download", "")
    got = download(world, data, top)
    if case == DOWNLOAD:
        return got
    then = load(world, case, top, seed)
    return {**then, **{k: got[k] + then[k] for k in ("seconds", "cpu")}}


def targets(rows, cases):
    return [target(what, ratio(pick(rows, system=RAW, case=beside),
                               pick(rows, system="acached", case=case), "MB/s"),
                   1.2, True, case=case)
            for case in cases
            for what, beside in (("× time of a download", DOWNLOAD),
                                 ("× time of download and load", case))]


def bench(world):
    if not has(world, "numpy"):
        return [], []
    importlib.import_module("tensors")  # It adds safetensors to the path.
    cases = ["mmap, cold"]
    if has(world, "safetensors"):
        cases.append("safe_open, cold")
    data = world.data("weights", [NAME], make)
    rows = []

    def add(turn, case, name, r):
        rows.append({"case": case, "system": name, "round": turn, **r})
        world.say("%s, %s: %.2f s" % (name, case, r["seconds"]))

    def bare(turn):
        top = world.path("download")
        for case in (DOWNLOAD, *cases):
            add(turn, case, RAW, repeated(
                world, Raw(world), RAW,
                lambda how=case: download_and_load(world, data, how, turn),
                lambda: remove(top)))
        remove(top)
        native = Native(world)
        native.start(data)
        cached(turn, native, DIRECT)

    def cached(turn, system, case, prepare=None):
        def action():
            return load(world, case, system.top, turn)

        settle(world, system)
        action()
        add(turn, case, system.name,
            repeated(world, system, case, action, prepare))

    def direct(turn, system):
        cached(turn, system, DIRECT)
        system.start_with("--ufs", "s3://" + data.bucket,
                          "-o", "aligned_direct",
                          *acached.s3_options(world.relay.endpoint))
        system.cluster.fs("load", "/")
        cached(turn, system, PASSED)

    def run(turn, system):
        if system.remote:
            system.start(data)
            cached(turn, system, REMOTE,
                   lambda: acached.forget_pages(system.top, [NAME]))
            return
        for case in cases:
            add(turn, case, system.name, repeated(
                world, system, "weights " + case,
                lambda how=case: load(world, how, system.top, turn),
                lambda: system.start(data)))
        cached(turn, system, WARM)
        if isinstance(system, Acached):
            direct(turn, system)

    in_turns(world, [s for s in find(world, remote=True) if s.cold], run, bare)
    rows = medians(rows, KEYS)
    for r in rows:
        r["shown"] = Figures({"MB/s": r["MB/s"], "CPU µs per MiB": r["CPU us"]})
    passed = ratio(pick(rows, system=Acached.name, case=PASSED),
                   pick(rows, system="native", case=DIRECT), "CPU us")
    return rows, targets(rows, cases) + [
        target("CPU time ÷ a local disk", passed, 1.3, True, case=PASSED)]
