"""Compares the first epoch of a drawn job with an ideal.

The ideal is a plain client that knows which bytes the job will read.  It lists
nothing, fetches each byte once over many connections, and keeps nothing.
"""

import concurrent.futures
import time
import types
from collections.abc import Iterator

from compare_jobs import MIB, RATIO, STORAGES, describe
from measure import target
from readers import drawn
from world import Problem, World

Job = types.SimpleNamespace
CONNECTIONS, PIECE = 256, 2 * MIB
TRIES = 2  # The quickest counts.
WORST = 10


def has_ideal(job: Job) -> bool:
    """The ideal only reads, and has no cache."""
    return job.cache in ("cold", "small") and \
        job.kind in ("general", "in-order")


def is_predictable(job: Job, ideal: dict[str, float]) -> bool:
    """Whether the job reads most of its data set, so that a cache can fetch
    ahead without knowing the order."""
    return 2 * ideal["MiB"] * MIB > sum((job.reads | job.others).values())


def merged(ranges: list[tuple[int, int]]) -> list[list[int]]:
    """Takes offsets and lengths, and returns the starts and ends of runs."""
    runs: list[list[int]] = []
    for at, length in sorted(ranges):
        if runs and at <= runs[-1][1]:
            runs[-1][1] = max(runs[-1][1], at + length)
        else:
            runs.append([at, at + length])
    return runs


def pieces(job: Job) -> Iterator[tuple[str, int, int]]:
    """Yields the name, offset and length of each request."""
    for name, size in job.reads.items():
        wanted = [(0, size)] if job.reading == "indexed" else \
            drawn.ranges(job, name, size, 0)
        for start, end in merged(wanted):
            for at in range(start, end, PIECE):
                yield name, at, min(PIECE, end - at)


def fetch_all(endpoint: str, wanted: list[tuple[str, int, int]],
              connections: int) -> float:
    """Returns the seconds."""
    bucket = drawn.Bucket(endpoint)

    def fetch(name: str, at: int, length: int) -> None:
        headers = {"Range": "bytes=%d-%d" % (at, at + length - 1)}
        if len(bucket.request("GET", name, None, headers).read()) != length:
            raise Problem("the plain client got a short range of " + name)

    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(connections) as pool:
        list(pool.map(fetch, *zip(*wanted)))
        return time.monotonic() - began


def measure_ideal(world: World, job: Job) -> dict[str, float]:
    model, wanted = STORAGES[job.storage], list(pieces(job))
    with world.relay.behaving(model):
        seconds = min(fetch_all(world.relay.endpoint, wanted,
                                model.most_in_flight or CONNECTIONS)
                      for _ in range(TRIES))
    return {"seconds": seconds, "requests": len(wanted),
            "MiB": sum(length for _, _, length in wanted) / MIB}


def worst(cold: list[tuple[Job, dict, list[dict]]]) -> Iterator[dict]:
    """Takes each cold job, its ideal and its rows, with this build's first.
    Yields a target for each of the worst, with figures that hint at the cause.
    Its requests, bytes and CPU time are those of the whole job."""
    for job, ideal, (ours, *others) in sorted(
            cold, key=lambda c: -c[2][0]["× ideal"])[:WORST]:
        yield {**target("first epoch ÷ the ideal", ours["× ideal"], RATIO,
                        at_most=True, case=ours["case"]),
               **{row["system"]: row["× ideal"] for row in others
                  if row["system"].startswith("other")},
               "lost s": ours["first epoch s"] - ideal["seconds"],
               "listing s": ours["listing s"], "CPU s": ours["CPU s"],
               "× requests": ours["requests"] / ideal["requests"],
               "× bytes": ours["MiB fetched"] / ideal["MiB"],
               "predictable": "yes" if is_predictable(job, ideal) else "no",
               "job": describe(job)}
