"""Draws short sequences of jobs, which share one cache on a small disk.

They show what a single job cannot: what a job finds of the earlier ones, and
how much space they leave taken.  A job has the fields of compare_jobs.py.
"""

import math
import random
import types

from compare_jobs import GENERAL, MIB, SAVES, SIZES

Job = Sequence = types.SimpleNamespace
EVERY = 5  # One seed in so many also draws a sequence.
DISK_MIB = 1024
# A value that is listed twice is twice as likely.
CHOICES = {
    "accounts": (1, 2),
    "data_sets": (1, 1, 2, 3),
    "sizes": ("small", "medium"),
    # The values of --cache-size from which each job draws; None is the default.
    "cache_sizes": (("80MB",), ("80MB",), ("80MB", "250MB"), (None,),
                    ("80MB", None)),
    "outputs": ("one", "one-for-each-job", "one-for-each-job"),
    "storage": ("near", "usual")}
JOB_CHOICES = {
    "access": ("read", "read", "read", "--s3"),
    "order": ("sorted", "shuffled"),
    "saving": ("nothing", "rotated", "results") + ("checkpoint",) * 4}
JOBS, DATA_SET_MIB = (4, 7), (10, 120)


def choose(rng: random.Random, choices: dict[str, tuple]) -> dict:
    return {name: rng.choice(values) for name, values in choices.items()}


def draw_data_set(rng: random.Random, prefix: str, sizes: str,
                  scale: float) -> dict[str, int]:
    """Returns the size of each file."""
    def between(least: int, most: int) -> int:
        return round(least * (most / least) ** rng.random())

    least, most, suffixes = SIZES[sizes]
    files: dict[str, int] = {}
    left = between(*DATA_SET_MIB) * MIB * scale
    while left > 0:
        size = between(least, most)
        files["%s/%05d.%s" % (prefix, len(files), suffixes[0])] = size
        left -= size
    return files


def draw_job(rng: random.Random, sequence: Sequence, number: int,
             data_sets: dict[str, dict[str, int]], scale: float) -> Job:
    job = Job(**GENERAL, **choose(rng, JOB_CHOICES), storage=sequence.storage,
              account=rng.randrange(sequence.accounts),
              data=rng.choice(list(data_sets)),
              cache_size=rng.choice(sequence.cache_sizes),
              finding="listing", reading="all", piece=MIB, readers=16, epochs=1,
              memory_mb=2048, kernel="new", others={})
    job.reads = data_sets[job.data]
    job.out = "out/account%d-job%d" % (
        job.account, 0 if sequence.outputs == "one" else number)
    count, most = SAVES[job.saving]
    job.saves = {"%s/%d.out" % (job.out, n):
                 math.ceil(most * scale * rng.uniform(0.3, 1))
                 for n in range(count)}
    job.removes = list(job.saves)[:-1] if job.saving == "rotated" else []
    return job


def draw(seed: int, scale: float = 1) -> Sequence:
    rng = random.Random("sequence %d" % seed)
    sequence = Sequence(**choose(rng, CHOICES))
    data_sets = {prefix: draw_data_set(rng, prefix, sequence.sizes, scale)
                 for n in range(sequence.data_sets)
                 for prefix in ["data/set%d" % n]}
    sequence.jobs = [draw_job(rng, sequence, number, data_sets, scale)
                     for number in range(rng.randint(*JOBS))]
    return sequence


def describe(sequence: Sequence) -> str:
    return "sizes=%s storage=%s outputs=%s; " % (
        sequence.sizes, sequence.storage, sequence.outputs) + "; ".join(
            "account %d reads %s (%d MiB, %s, %s) with cache-size=%s and saves "
            "%d MiB" % (job.account, job.data, sum(job.reads.values()) // MIB,
                        job.access, job.order, job.cache_size or "default",
                        sum(job.saves.values()) // MIB)
            for job in sequence.jobs)


def total(sequence: Sequence,
          costs: list[dict[str, float]]) -> dict[str, float]:
    """Takes the costs of each job, and returns those of the sequence."""
    found = {cost: (max if cost.startswith(("peak", "longest", "MiB left"))
                    else sum)(of[cost] for of in costs) for cost in costs[0]}
    # The total would hide one cold job among the first reads of the others.
    inputs = [(job.account, job.data) for job in sequence.jobs]
    found["MiB fetched again"] = sum(
        of["MiB fetched"] for n, of in enumerate(costs)
        if inputs[n] in inputs[:n])
    return found
