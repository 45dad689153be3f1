"""Counts what ordinary jobs cost the storage under `acached run`, with a cold
and then a warm cache.  costs.txt has the bounds; `pytest -s` prints the counts
in its form."""

import contextlib
import io
import itertools
import os
import pathlib
import random
import subprocess
import sys
import tarfile
import time
import typing

import pytest

from counting_s3 import COSTS, CountingS3
from counting_storages import COUNTING, refill
from rgw import clean_env
from storages import SERVERS

SMALL = b"x" * 1000
READ_ONLY = ("--ufs", "s3://bucket", "data", "--read-only")
WRITABLE = ("--ufs", "s3://bucket", "data")
S3 = ("--s3",)
IMMUTABLE = ("--s3", "--s3-immutable")


class Job(typing.NamedTuple):
    """The script reads the keys that it is to use from its standard input."""
    objects: dict
    script: str
    used: list = []
    options: tuple = READ_ONLY
    stored: int | None = None  # objects at the end, if the job writes
    libraries: str = ""


def bounds():
    """{job: {run: {cost: number}}}"""
    table = {}
    for line in pathlib.Path(__file__).with_name("costs.txt").open():
        if words := line.partition("#")[0].split():
            job, run, *numbers = words
            table.setdefault(job, {})[run] = dict(
                zip(COSTS, map(int, numbers), strict=True))
    return table


def files(keys, data=SMALL):
    return dict.fromkeys(keys, data)


def some(keys, n):
    return random.Random(1).sample(sorted(keys), n)


def classes(n, size):
    return files("train/c%03d/%04d.jpg" % (c, i)
                 for c in range(n) for i in range(size))


def opening(objects, used):
    return Job(objects, """
for key in keys:
    assert open("data/" + key, "rb").read() == b"x" * %d""" % len(
        objects[used[0]]), used)


def one_file():
    return opening(files("a0/b%d/c%d/%d.jpg" % (b, c, i) for b in range(4)
                         for c in range(4) for i in range(1300)),
                   ["a0/b3/c1/711.jpg"])


def manifest():
    return opening(classes(40, 1300), ["train/c%03d/%04d.jpg" % (c, 31 * c)
                                       for c in some(range(40), 15)])


def cases(*widths, size=2):
    return files("set/%s/%d.nii" % ("/".join("d%05d" % n for n in path), i)
                 for path in itertools.product(*map(range, widths))
                 for i in range(size))


def firsts(objects):
    return [key for key in objects if key.endswith("/0.nii")]


def samples():
    return opening(cases(600), list(cases(600)))


def samples_mixed():
    return Job(cases(600), """
import concurrent.futures
with concurrent.futures.ThreadPoolExecutor(8) as pool:
    assert set(pool.map(lambda key: open("data/" + key).read(), keys)) == {
        "x" * 1000}""", some(firsts(cases(600)), 600))


def samples_deep():
    objects = cases(30, 20)
    return opening(objects, some(firsts(objects), 600))


def samples_large():
    objects = cases(300, size=30)
    return opening(objects, firsts(objects))


def sparse_chunks():
    return ["array/c/%d/%d/%d" % chunk
            for chunk in itertools.product(range(32), range(16), range(2))]


def sparse_objects():
    return files(["array/meta", *(key for key in sparse_chunks()
                                  if int(key.split("/")[3]) % 4 == 0)])


def sparse_array():
    return Job(sparse_objects(), """
import concurrent.futures
def read(key):
    try:
        return open("data/" + key).read()
    except FileNotFoundError:
        return ""
with concurrent.futures.ThreadPoolExecutor(10) as pool:
    assert "".join(pool.map(read, keys)) == "x" * 257000""",
               ["array/meta", "array/.a", "array/.b", *sparse_chunks()])


def array_update():
    return Job(sparse_objects(), """
for key in keys:
    os.makedirs(os.path.dirname("data/" + key), exist_ok=True)
    with open("data/" + key, "w") as f:
        f.write("y" * 1000)""", sparse_chunks()[::16], WRITABLE, 257)


def samples_few():
    objects = cases(20000)
    return opening(objects, some(objects, 60))


def partitions():
    objects = files("t/month=%d/day=%d/hour=%d/part-%d.parquet" % (m, d, h, i)
                    for m in range(12) for d in range(30) for h in range(24)
                    for i in range(6))
    return opening(objects, some(objects, 100))


def hashed_tree():
    bits = random.Random(2).getrandbits
    objects = files("blobs/%02x/%02x/%02x/%016x" % (
        bits(8), bits(8), bits(8), bits(64)) for _ in range(60000))
    return opening(objects, some(objects, 200))


def siblings():
    objects = files("flat/%06d.jpg" % i for i in range(100000))
    return opening(objects, some(objects, 100))


def empty_files():
    objects = files(("labels/%06d.txt" % i for i in range(100000)), b"")
    return opening(objects, some(objects, 100))


def markers():
    days = ["out/day=%02d" % d for d in range(30)]
    return Job(files("%s/part-%04d" % (day, i) for day in days
                     for i in range(300)) |
               files((day + "/_SUCCESS" for day in days[::2]), b""), """
for i, day in enumerate(keys):
    assert os.path.exists("data/%s/_SUCCESS" % day) == (i % 2 == 0)""", days)


def shuffle():
    objects = classes(10, 100)
    return opening(objects, some(objects, len(objects)))


def image_folder():
    return Job(classes(30, 1300), """
names = [e.path for e in os.scandir("data/train") if e.is_dir()]
assert sum(len(f) for n in sorted(names) for _, _, f in os.walk(n)) == 39000""")


def long_listing():
    return Job(files("runs/checkpoint-%d/file-%d" % (step, i)
                     for step in range(100) for i in range(30)), """
assert subprocess.check_output(["ls", "-l", "data/runs"]).count(b"point") == 100
""")


def imports():
    packages = ["lib/p%d" % p for p in range(12)]
    modules = ["%s/s%d/m" % (p, s) for p in packages for s in range(5)]
    inits = ["lib", *packages, *(m[:-2] for m in modules)]
    return Job(files((d + "/__init__.py" for d in inits), b"") |
               files((m + ".py" for m in modules), b"x = 1\n"), """
sys.path.insert(0, "data")
for module in keys:
    assert importlib.import_module(module.replace("/", ".")).x == 1""", modules)


def spark_output():
    return Job({}, """
top = "data/out/_temporary/0/"
for i in range(40):
    os.makedirs(top + "_temporary/attempt%d" % i)
    for name in "part-%d", ".part-%d.crc":
        with open(top + "_temporary/attempt%d/" % i + name % i, "w") as f:
            f.write("x" * 1000)
    os.rename(top + "_temporary/attempt%d" % i, top + "task%d" % i)
for path in glob.glob(top + "task*/*", include_hidden=True):
    os.rename(path, "data/out/" + os.path.basename(path))
shutil.rmtree("data/out/_temporary")
open("data/out/_SUCCESS", "w").close()""", options=WRITABLE, stored=81)


def refreshed():
    objects = classes(300, 2)
    return Job(objects, """
import time
for epoch in range(35):
    assert len(glob.glob("data/train/*/*")) == 600
    time.sleep(2)""", options=(*READ_ONLY, "--refresh=auto"))


def tar():
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as out:
        for i in range(120):
            member = tarfile.TarInfo("tree/%d/%d" % divmod(i, 10))
            member.size = len(SMALL)
            out.addfile(member, io.BytesIO(SMALL))
    return Job({"tree.tar": archive.getvalue()}, """
subprocess.run(["tar", "xmof", "tree.tar"], cwd="data", check=True)""",
               options=WRITABLE, stored=121)


def remove_tree():
    return Job(files("old/%d/%d/%d" % (a, b, i) for a in range(5)
                     for b in range(20) for i in range(3)), """
subprocess.run(["rm", "-rf", "data/old"], check=True)""",
               options=WRITABLE, stored=0)


def git_clone():
    return Job({}, """
subprocess.run('''
    git() { command git -c user.name=a -c user.email=a@example.com "$@"; }
    rm -rf source; git init -q --template= source; cd source
    for d in 0 1 2 3 4 5 6 7 8 9; do
        mkdir $d; for f in 0 1 2 3 4 5 6 7 8 9; do echo $d$f >$d/$f; done
    done
    git add .; git commit -qm one
    git clone -q --template= "file://$PWD" ../data/clone''',
    shell=True, check=True)
assert open("data/clone/9/9").read() == "99\\n" """, options=WRITABLE)


BOTO3 = """
import boto3
s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL_S3"])
def get(key, **more):
    return s3.get_object(Bucket="bucket", Key=key, **more)["Body"].read()
"""


def s3_objects():
    objects = classes(40, 30)
    return Job(objects, BOTO3 + """
for key in keys:
    assert get(key) == b"x" * 1000""", sorted(objects)[::30], S3)


def s3_ranges(options=S3):
    objects = files(("shards/%d" % i for i in range(30)), SMALL * 10)
    return Job(objects, BOTO3 + """
for epoch in range(2):
    for key in keys:
        assert get(key, Range="bytes=5000-5099") == b"x" * 100""",
               list(objects), options)


def s3fs(options=S3):
    objects = classes(10, 15)
    return Job(objects, """
import s3fs
fs = s3fs.S3FileSystem()
for epoch in range(2):
    for key in keys:
        with fs.open("bucket/" + key) as f:
            assert f.read() == b"x" * 1000""", list(objects), options,
               libraries=SERVERS + "/s3_readers")


def parquet(options=S3):
    libraries = SERVERS + "/pyarrow_current"
    data = subprocess.check_output([sys.executable, "-c", """
import sys, pyarrow, pyarrow.parquet
pyarrow.parquet.write_table(pyarrow.table(
    {name: range(10000) for name in "abcd"}), sys.stdout.buffer)"""],
        env={"PYTHONPATH": libraries})
    objects = files(("table/%d.parquet" % i for i in range(30)), data)
    return Job(objects, """
import pyarrow.fs, pyarrow.parquet
fs = pyarrow.fs.S3FileSystem(
    region="us-east-1", endpoint_override=os.environ["AWS_ENDPOINT_URL_S3"])
for epoch in range(2):
    for key in keys:
        table = pyarrow.parquet.read_table("bucket/" + key, columns=["b"],
                                           filesystem=fs)
        assert table["b"].to_pylist() == list(range(10000))""",
               list(objects), options, libraries=libraries)


def case(name):
    """A job whose name ends in "+" has --s3-immutable."""
    if name == "refreshed":  # It takes over a minute.
        return pytest.param(name, marks=pytest.mark.full)
    needs = {"s3fs": "s3_readers", "parquet": "pyarrow_current"}.get(
        name.rstrip("+"))
    return pytest.param(name, marks=[pytest.mark.full, pytest.mark.skipif(
        not os.path.isdir(SERVERS + "/" + needs),
        reason="needs contrib/install-deps --test")] if needs else [])


def run(program, top, env, job, before=()):
    subprocess.run(
        [*before, os.path.abspath(program), "run", "-q", "--cache-dir", "cache",
         "--cache-size", "500M", "--set", "cluster.timeout-scale=10",
         *job.options, "--", sys.executable, "-Bc",
         "import glob, importlib, os, shutil, subprocess, sys\n"
         "keys = sys.stdin.read().split()\n" + job.script],
        input=" ".join(job.used), text=True, cwd=top, check=True, timeout=240,
        env=clean_env() | env | {"HOME": str(top), "PYTHONPATH": job.libraries})


def excess_of(name, cache, costs):
    print("\n%-13s %-6s" % (name, cache),
          *("%6d" % costs[cost] for cost in COSTS), end="")
    return ["%s %s: %d > %d" % (cache, cost, costs[cost], most)
            for cost, most in bounds()[name][cache].items()
            if costs[cost] > most]


@pytest.mark.parametrize("name", [case(n) for n in bounds() if ":" not in n])
def test_a_job_stays_within_its_costs(program, workdir, name):
    make = globals()[name.rstrip("+")]
    job = make(IMMUTABLE) if name.endswith("+") else make()
    excess = []
    with CountingS3() as s3:
        for cache in "cold", "warm":
            s3.fill(job.objects)
            s3.costs.clear()
            run(program, workdir, s3.environment(), job)
            assert job.stored in (None, len(s3.objects))
            excess += excess_of(name, cache, s3.costs)
    assert not excess


@pytest.mark.parametrize("name", [n for n in bounds() if ":" in n])
def test_costs_on_other_storages(program, workdir, name):
    scheme, _, function = name.partition(":")
    job, excess = globals()[function](), []
    with contextlib.closing(COUNTING[scheme](workdir)) as storage:
        job = job._replace(
            options=("--ufs", *storage.mount.words(), *job.options[2:]))
        for cache in "cold", "warm":
            refill(storage, job.objects)
            if (scheme, cache) == ("file", "cold"):
                time.sleep(2.1)  # Younger files are never cached.
            run(program, workdir, {}, job, storage.tracer)
            assert job.stored in (None, len(storage.contents()))
            costs = storage.take_costs()
            assert costs["LIST"]
            excess += excess_of(name, cache, costs)
    assert not excess
