"""Packs the benchmark `gpu` for a node without a network (make bench-pack).

One archive has the benchmark, acached and its libraries except glibc.  Each
rival has another.  All unpack into one folder, which has the program `run`."""

import glob
import io
import os
import re
import shutil
import subprocess
import tarfile
import tempfile

from world import MIB, TOP, Problem

NAME = "gpu-bench"
RIVALS = ("juicefs", "geesefs")
MOST_BYTES = 38 * MIB
SOURCES = ("tests/bench/run", "tests/bench/gpu.py", "tests/bench/gpu.md",
           "tests/bench/readers/gpu_jobs.py", "tests/bench/lib/*.py",
           "tests/lib/*.py", "tests/lib/storages/*.py", "COPYING")
GLIBC = re.compile(r"ld-linux|lib(c|dl|m|pthread|resolv|rt|util)\.so")

# The packed fusermount3 is only for a node that has none.
RUN = """#!/bin/sh
GPU_BENCH=$(cd "$(dirname "$0")" && pwd)
export GPU_BENCH PATH="$GPU_BENCH/rivals:$PATH:$GPU_BENCH/fallback"
exec python3 "$GPU_BENCH/tests/bench/run" --program "$GPU_BENCH/bin/acached" \\
	--tools "$GPU_BENCH/bin" "$@" gpu
"""
# Only our programs get these libraries, since they might not fit PyTorch.
WRAPPER = """#!/bin/sh
LD_LIBRARY_PATH="$GPU_BENCH/lib" exec "$GPU_BENCH/libexec/%s" "$@"
"""


def libraries_of(*programs):
    listed = subprocess.check_output(["ldd", *programs], text=True)
    return {name: path for name, path in re.findall(r"(\S+) => (/\S+)", listed)
            if not GLIBC.match(name)}


def contents(path):
    with open(path, "rb") as f:
        return f.read()


def stripped(program):
    with tempfile.TemporaryDirectory() as top:
        subprocess.run(["strip", "-o", top + "/copy", program], check=True)
        return contents(top + "/copy")


def write(path, files):
    """`files` has each name's mode and bytes.  The folders are in the archive
    too, so that the node's umask cannot keep an ordinary account out."""
    folders = {os.path.dirname(name) for name in files} | {""}
    with tarfile.open(path, "w:xz", preset=2) as archive:
        for name in sorted(folders | files.keys()):
            entry = tarfile.TarInfo(os.path.join(NAME, name))
            entry.mode, data = files.get(name, (0o755, b""))
            entry.type = tarfile.DIRTYPE if name in folders else tarfile.REGTYPE
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    print("%s: %.1f MiB" % (path, os.path.getsize(path) / MIB), flush=True)
    return os.path.getsize(path)


def benchmark_files(program, tools, commit):
    programs = {"acached": program,
                "s3/endpoint": os.path.join(tools, "s3", "endpoint")}
    files = {"run": (0o755, RUN.encode()), "commit": (0o644, commit.encode())}
    for pattern in SOURCES:
        for name in glob.glob(pattern, root_dir=TOP):
            files[name] = 0o644, contents(os.path.join(TOP, name))
    for name, path in programs.items():
        base = os.path.basename(name)
        files["bin/" + name] = 0o755, (WRAPPER % base).encode()
        files["libexec/" + base] = 0o755, stripped(path)
    for name, path in libraries_of(*programs.values()).items():
        files["lib/" + name] = 0o644, contents(path)
    if helper := shutil.which("fusermount3"):
        files["fallback/fusermount3"] = 0o4755, contents(helper)
    return files


def pack(program, tools, commit, out, wanted):
    """`wanted` has the names of systems; none means all."""
    size = write(os.path.join(out, NAME + ".tar.xz"),
                 benchmark_files(program, tools, commit))
    for rival in (r for r in RIVALS if not wanted or r in wanted):
        if path := shutil.which(rival):
            size += write(os.path.join(out, "%s-%s.tar.xz" % (NAME, rival)),
                          {"rivals/" + rival: (0o755, contents(path))})
        else:
            print("bench: %s is not installed, so it gets no archive" % rival)
    if size > MOST_BYTES:
        raise Problem("the archives in %s have %.1f MiB, more than %d: use the "
                      "smaller rivals of contrib/install-deps --bench" % (
                          out, size / MIB, MOST_BYTES // MIB))
