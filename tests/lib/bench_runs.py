"""Runs a benchmark at its smallest size and selects rows of its result."""

import importlib
import json
import os
import subprocess
import sys

import acached

RUN = os.path.join(acached.TOP, "tests", "bench", "run")
HANG_S = 900  # The longest run takes a minute or two.


def bench_module(name):
    """Imports a module of tests/bench/lib."""
    path = os.path.join(os.path.dirname(RUN), "lib")
    if path not in sys.path:
        sys.path.append(path)
    return importlib.import_module(name)


def rows_of(result, **want):
    return [r for r in result["rows"]
            if all(r.get(k) == v for k, v in want.items())]


def run_tiny(name, out, *options):
    subprocess.run(
        [sys.executable, RUN, "--program", acached.binary(), "--size", "tiny",
         "--rounds", "1", "--systems", "native,acached", "--out", str(out),
         *options, name], timeout=HANG_S, check=True)
    return json.loads((out / (name + ".json")).read_text())
