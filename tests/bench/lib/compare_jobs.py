"""Draws the jobs of the benchmark `compare`, and judges their costs.

The properties of a job are drawn independently, so that most jobs are
combinations for which nobody has tuned.  The amount of data then follows from
the storage's speed, so that a job takes a few seconds.

A general job draws from CHOICES.  The four KINDS of jobs with small files
narrow those choices, and add their own.
"""

import math
import random
import re
import statistics
import types

from s3_model import REAL, Model

KIB, MIB = 1 << 10, 1 << 20
EVEN = {
    "near": Model(latency_ms=(1, 3)),
    "usual": REAL,
    "far": REAL.but(latency_ms=(140, 160), mb_per_s=(15, 25)),
    "stalling": REAL.but(tail_every=100, tail_s=2),
    "throttling": REAL.but(most_in_flight=48),
    "narrow": REAL.but(link_mbit=500)}
UNEVEN = {
    "log-normal": REAL.but(latency_ms=(100, 100), sigma=0.5),
    "rarely-slow": REAL.but(other_share=0.01, other_ms=1000),
    "two-peaked": REAL.but(latency_ms=(140, 160), other_share=0.1, other_ms=10)}
STORAGES = {**EVEN, **UNEVEN}
# From this seed on, half of the storages are uneven.  Commit messages name
# lower seeds, so those keep their jobs.
FIRST_UNEVEN = 1000
SHAPES = {
    "flat": lambda n: "",
    "classes": lambda n: "class%02d/" % (n % 20),
    "samples": lambda n: "sample%05d/" % (n // 2),
    "deep": lambda n: "y%d/m%d/d%d/" % (n // 320, n // 64 % 5, n // 8 % 8)}
# The least and the most bytes of a file, and the suffixes of such files.
SIZES = {
    "tiny": (100, 8 * KIB, ("json", "txt")),
    "small": (20 * KIB, 400 * KIB, ("jpg", "npy", "wav")),
    "medium": (2 * MIB, 20 * MIB, ("mp4", "npz", "parquet", "jsonl")),
    "large": (24 * MIB, 192 * MIB, ("tar", "safetensors", "bin", "jsonl")),
    "mixed": (KIB, 32 * MIB, ("dat", "h5"))}
# The number of files, and the most bytes of each.
SAVES = {"nothing": (0, 1), "checkpoint": (2, 48 * MIB),
         "rotated": (3, 16 * MIB), "results": (40, 100 * KIB),
         "renamed": (1, 64 * MIB), "log": (1, 20 * KIB)}
# A value that is listed twice is twice as likely.
CHOICES = {
    "access": ("read", "read", "read", "mmap", "--s3", "--s3"),
    "shape": tuple(SHAPES),
    "sizes": (*SIZES, "medium"),
    "finding": ("listing", "manifest", "stat"),
    "percent": (100, 100, 50, 5),  # of the files are read
    "order": ("sorted", "shuffled"),
    "reading": ("all", "all", "header", "columns", "tensors", "records",
                "indexed"),
    "piece": (10 * KIB, 128 * KIB, MIB),
    "readers": (1, 4, 16, 128),
    "epochs": (1, 1, 2),
    "saving": ("nothing",) * 4 + tuple(SAVES),
    # An earlier run has read the files of a warm cache.  A small cache is cold.
    "cache": ("cold", "cold", "small", "warm", "on-disk"),
    "storage": tuple(EVEN),
    "memory_mb": (512, 2048, 16384),
    "kernel": ("new", "new", "old")}
READING_S, MOST_FILES, MOST_NAMES, MOST_BYTES = 3, 1500, 6000, 256 * MIB

# Lower seeds draw only general jobs.
FIRST_WITH_KINDS = 2000
PAUSE_S = 6  # acached trusts a missing name or an object's version for 5 s.
READERS = {
    "access": ("read", "read", "read", "--s3"),
    "shape": tuple(SHAPES),
    "sizes": ("tiny", "small"),
    "finding": ("listing", "listing", "manifest", "stat"),
    "readers": (1, 1, 4, 8),
    "storage": tuple(STORAGES)}
WRITERS = {
    "access": ("read", "read", "read", "--s3"),
    "shape": tuple(SHAPES),
    "writers": (1, 1, 4, 16),
    "storage": tuple(STORAGES)}
KINDS = {
    "in-order": READERS | {
        "order": ("sorted", "numbered"),  # In the latter, 9 comes before 10.
        "every": (1, 1, 2, 4),  # It reads every n-th file,
        "percent": (100, 100, 50),  # and stops after this part of the names.
        "batch": (1, 16),  # A reader takes so many files in a row.
        "cache": ("cold", "cold", "small")},
    "probing": READERS | {
        "probe": ("stat", "open"),  # How it looks for each sample's caption.
        "captioned": (0, 2, 20),  # percent of the samples
        "order": ("sorted", "shuffled"),
        "percent": (100, 5),
        "pause": (0, PAUSE_S),  # after the listing
        "cache": ("cold", "warm")},
    "extracting": WRITERS | {
        "sizes": ("tiny", "tiny", "small"),
        "most_files": (300, 1000, 2000),
        "saving": ("extracted", "extracted", "results", "renamed")},
    "overwriting": WRITERS | {
        "sizes": ("tiny", "small", "medium"),
        "most_files": (4, 40, 200),  # that the earlier job stores
        "earlier": ("same-cache", "other-cache"),
        "look": ("listing", "stat", "read"),  # How the job sees those files.
        "pause": (0, PAUSE_S),  # after it has seen them
        "every": (1, 2),  # It overwrites every n-th file.
        "resized": (False, True),
        "saving": ("results", "renamed")}}
KIND_OF_SEED = ("general", "in-order", "probing", "general", "extracting",
                "overwriting")
# The fields of those kinds, as all other jobs have them.  `captions` and
# `stored` hold sizes by name.  Another `salt` gives the saves other bytes.
GENERAL = {"kind": "general", "every": 1, "batch": 1, "probe": None,
           "captions": {}, "pause": 0, "writers": 1, "stored": {}, "salt": ""}

RATIO = 1.5
# A smaller difference is noise, or matters to nobody.
FLOORS = {"requests": 10, "MiB fetched": 4, "CPU s": 0.1, "peak MiB": 16,
          "longest lookup s": 0.1, "longest open s": 0.1, "longest read s": 0.1,
          "longest save s": 0.1, "seconds": 0.5,
          # Only sequences of jobs have these.
          "MiB left": 16, "MiB fetched again": 4}


def round_trips(job):
    """The requests that one thread can make in READING_S."""
    return READING_S * 1000 / statistics.mean(STORAGES[job.storage].latency_ms)


def draw_files(job, rng, scale):
    """Sets the files that the job reads, and the others of its data set."""
    least, most, suffixes = SIZES[job.sizes]
    parallel = min(job.readers, 16)
    trips = round_trips(job)
    sizes, left = [], trips * parallel * scale
    while left > 0 and len(sizes) < MOST_FILES * scale and \
            sum(sizes) < MOST_BYTES * scale:
        sizes.append(round(least * (most / least) ** rng.random()))
        left -= 1 if job.reading in ("all", "header", "indexed") else \
            min(1 + sizes[-1] // (256 * KIB), 16)
    if job.access != "--s3" and (job.reading == "indexed" or
                                 job.cache in ("warm", "on-disk")) and \
            job.cache != "small":
        job.records = math.ceil(40000 * scale / len(sizes))
    else:
        job.records = math.ceil(trips * min(parallel / len(sizes), 1) / 2)
    job.records = min(job.records, math.ceil(most / (4 * KIB)))
    count = min(len(sizes) * 100 // job.percent, MOST_NAMES)
    suffix = rng.choice(suffixes)
    names = ["data/%spart-%05d-of-%05d.%s" % (
        SHAPES[job.shape](n), n + 1, count, suffix) for n in range(count)]
    if rng.random() < 0.5:
        rng.shuffle(names)
    job.reads = dict(zip(names, sizes))
    job.others = {name: rng.choice(sizes) for name in names[len(sizes):]}


def draw_tree(job, rng, top, count):
    """Returns the sizes of `count` files by name, in the job's order."""
    def numbers(name):
        return [int(digits) for digits in re.findall(r"\d+", name)]

    least, most, suffixes = SIZES[job.sizes]
    numbered = job.order == "numbered"
    names = ["%s/%s%0*d.%s" % (top, SHAPES[job.shape](n), 1 if numbered else 5,
                               n, suffixes[0]) for n in range(count)]
    return {name: round(least * (most / least) ** rng.random())
            for name in sorted(names, key=numbers if numbered else None)}


def draw_reads(job, rng, scale):
    # Read-ahead needs a longer run to show.  Probes add trips of their own.
    per_trip = 1 if job.probe else 2
    count = math.ceil(scale * min(round_trips(job) * job.readers * per_trip,
                                  MOST_FILES))
    tree = draw_tree(job, rng, job.data,
                     min(count * job.every * 100 // job.percent, MOST_NAMES))
    names = rng.sample(list(tree), count) if job.order == "shuffled" else \
        list(tree)[::job.every][:count]
    job.reads = {name: tree.pop(name) for name in names}
    job.others = tree
    if job.probe:
        job.captions = {name + ".caption": rng.randint(20, 400)
                        for name in names if rng.random() < job.captioned / 100}


def draw_saves(job, rng, scale):
    count = min(job.most_files, 2 * MOST_BYTES // SIZES[job.sizes][1])
    if job.access == "--s3":  # Each save waits for the storage.
        job.saving = "results"
        count = min(count, round_trips(job) * job.writers)
    count = max(math.ceil(count * scale), 2)
    job.saves = draw_tree(job, rng, job.out, count)
    if job.kind == "overwriting":
        job.stored = draw_tree(job, rng, job.out, count) if job.resized else \
            job.saves
        job.saves = dict(list(job.saves.items())[::job.every])


def draw_kind(kind, rng, scale):
    job = types.SimpleNamespace(
        **GENERAL, data="data", out="out", account=0, reads={}, others={},
        saves={}, removes=[], finding="manifest", order="sorted", reading="all",
        readers=1, epochs=1, saving="nothing", cache="cold", memory_mb=2048)
    job.kind = kind
    for name, values in choices_of(job).items():
        setattr(job, name, rng.choice(values))
    job.cache_size = "160MB" if job.cache == "small" else "4GB"
    (draw_saves if "writers" in KINDS[kind] else draw_reads)(job, rng, scale)
    return job


def choices_of(job):
    return CHOICES if job.kind == "general" else \
        KINDS[job.kind] | {name: CHOICES[name] for name in ("piece", "kernel")}


def draw(seed, scale=1):
    rng = random.Random(seed)
    kind = KIND_OF_SEED[seed % len(KIND_OF_SEED)]
    if seed >= FIRST_WITH_KINDS and kind != "general":
        return draw_kind(kind, rng, scale)
    job = types.SimpleNamespace(**GENERAL, **{
        name: rng.choice(values) for name, values in CHOICES.items()})
    if seed >= FIRST_UNEVEN and rng.random() < 0.5:
        job.storage = rng.choice(tuple(UNEVEN))
    if job.access == "--s3" and job.saving in ("renamed", "log"):
        job.saving = "nothing"
    if job.access == "mmap":  # A page fault would hold up all Python threads.
        job.readers = 1
    job.data, job.out, job.account = "data", "out", 0
    job.cache_size = "160MB" if job.cache == "small" else "4GB"
    draw_files(job, rng, scale)
    count, most = SAVES[job.saving]
    job.saves = {"out/step%d/%d.out" % (n % 3, n):
                 math.ceil(most * scale * rng.uniform(0.3, 1))
                 for n in range(count)}
    job.removes = list(job.saves)[:-1] if job.saving == "rotated" else []
    return job


def describe(job):
    names = ["kind"] * (job.kind != "general") + list(choices_of(job))
    files = job.reads or job.saves
    return " ".join("%s=%s" % (name, getattr(job, name)) for name in names) \
        + " files=%d MiB=%d suffix=%s" % (
            len(files), sum(files.values()) // MIB,
            min(files).rpartition(".")[2])


def worse(ours, theirs):
    """Takes the costs of each run of two binaries.  Returns both medians of
    each cost that is RATIO times as high, if the runs' ranges are apart."""
    found = {}
    for cost in filter(FLOORS.get, ours[0]):
        a, b = ([run[cost] for run in runs] for runs in (ours, theirs))
        medians = statistics.median(a), statistics.median(b)
        if medians[0] >= RATIO * medians[1] and min(a) > max(b) + FLOORS[cost]:
            found[cost] = medians
    return found
