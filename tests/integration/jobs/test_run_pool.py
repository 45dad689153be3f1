"""The jobs of one account share cached files on a node
(doc/guides/job-cache.md)."""

import hashlib
import itertools
import os
import random
import re
import shutil
import signal
import subprocess
import threading
import time

import pytest
from amazon_s3 import AmazonS3, Reply, S3Error
from test_run import Job
from test_run_killed import kill_marked

import acached
import released
from process import send

KIB, MIB = 1 << 10, 1 << 20
SIZES = [1, 4097, 128 * KIB, MIB, MIB + 1, 9 * MIB + 3] + [30 * KIB] * 20
SHARED = "came from the caches of your other jobs"


class CountingS3(AmazonS3):
    sent = 0

    def serve_get(self, q):
        reply = super().serve_get(q)
        if q.method == "GET" and not self.is_probe(reply):
            self.sent += len(reply.body)
        return reply

    @staticmethod
    def is_probe(reply):
        """Workers probe a storage that has been silent for 2 s, as this one can
        be on a busy machine.  A fetch of one byte is the end of a file."""
        found = re.fullmatch(r"bytes (\d+)-\1/(\d+)",
                             reply.headers.get("Content-Range", ""))
        return found and int(found[1]) + 1 < int(found[2])

    def fetched(self):
        """Returns the bytes that were sent since the last call."""
        sent, self.sent = self.sent, 0
        return sent


class Node(Job):
    """Each job has a directory and a mark of its own."""

    def __init__(self, cluster, s3):
        super().__init__(cluster)
        self.s3, self.numbers = s3, itertools.count()
        self.env |= s3.environment()
        self.cache = self.dir / "cache"

    def launch(self, options, script, program=(), **env):
        name = "job%d" % next(self.numbers)
        mark = "%s/%s/" % (self.cluster.mark, name)
        (self.dir / name).mkdir()
        task = subprocess.Popen(
            [*(program or [self.program]), "run", "--cache-dir", self.cache,
             *options.split(), "--", "sh", "-ec", script],
            cwd=self.dir / name, env=self.env | env | {acached.MARK: mark},
            text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE)
        task.mark, task.dir = mark, self.dir / name
        return task

    def sh(self, *words, **more):
        return self.finish(self.launch(*words, **more), last=False)

    def kill(self, task):
        kill_marked(task.mark)
        acached.clear_mounts(str(task.dir))
        return task.communicate()[0]

    def pool_files(self):
        return sorted(self.cache.glob("*/objects-1/??/" + "?" * 30))

    def cached_bytes(self):
        """Links to one file count once."""
        sizes = subprocess.run(
            ["find", self.cache, "-regex", ".*/[0-9a-f][0-9a-f]/[^/]*",
             "-printf", "%i,%b "], text=True, capture_output=True).stdout
        return sum(512 * int(s.split(",")[1]) for s in set(sizes.split()))


@pytest.fixture
def node(cluster):
    with CountingS3() as s3:
        yield Node(cluster, s3)


def data_set(s3, sizes=SIZES):
    """Each file is named after its checksum."""
    for n, size in enumerate(sizes):
        data = random.Random(n).randbytes(size)
        s3.put("sets/a/" + hashlib.md5(data).hexdigest(), data)
    return sum(sizes)


def epoch(folder="data"):
    return f"(cd {folder}; ls | shuf | sed 's/.*/&  &/' | md5sum -c --quiet); "


def storage(prefix="sets/a"):
    return "--ufs s3://bucket/%s data --read-only " % prefix


def test_a_sweep_fetches_and_keeps_one_copy(node):
    size = data_set(node.s3)
    node.s3.before = lambda q: time.sleep(0.03)
    tasks = [node.launch(storage() + "--ufs s3://bucket/%d out" % n,
                         "echo; read line; " + epoch()) for n in range(4)]
    for task in tasks:
        assert task.stdout.readline()
    for task in tasks:
        print(file=task.stdin, flush=True)
    for task in tasks:
        node.finish(task, last=False)
    assert size <= node.s3.fetched() < 1.5 * size
    assert size <= node.cached_bytes() < 1.1 * size


def test_the_command_line_does_not_matter(node):
    size = data_set(node.s3)
    node.sh(storage("sets"), epoch("data/a"))
    assert node.s3.fetched() == size and SHARED not in node.errors
    for options, folder in (
            (storage(), "data"), (storage(""), "data/sets/a"),
            ("--ufs s3://bucket/x x --ufs s3a://bucket/sets/a/ y", "y")):
        node.sh(options, epoch(folder), AWS_ACCESS_KEY_ID="another")
        assert node.s3.fetched() == 0 and SHARED in node.errors


def test_only_the_missing_pages_are_fetched(node):
    data_set(node.s3, [3 * MIB])
    node.sh(storage(), epoch())
    with open("%s.sums" % node.pool_files()[0], "r+b") as f:
        f.seek(4 * 5)
        f.write(bytes(4 * 2))
    node.s3.fetched()
    node.sh(storage("sets"), epoch("data/a"))
    assert node.s3.fetched() == 2 * 128 * KIB


@pytest.mark.parametrize("etag", [None, 'W/"1"', '"%s-1"' % ("0" * 32)])
def test_a_replaced_object_is_fetched(node, etag):
    for prefix, path, text in ("d", "f", "old"), ("", "d/f", "new"):
        made = node.s3.put("d/f", text.encode())
        node.s3.change("d/f", made._replace(etag=etag or made.etag))
        assert node.sh(storage(prefix), "cat data/" + path) == text


def test_servers_with_equal_names_and_etags_share_nothing(node):
    with AmazonS3() as other:
        assert node.s3.put("f", b"one").etag == other.put("f", b"two").etag
        assert node.sh(storage(""), "cat data/f") == "one"
        assert node.sh(storage(""), "cat data/f",
                       **other.environment()) == "two"


@pytest.mark.parametrize("etag, files", [('"x"', 1), ('W/"x"', 0), ("", 0)])
def test_a_web_server_needs_a_strong_etag(node, etag, files):
    def answer(q):
        error = S3Error(404, "NoSuchKey")
        error.reply = Reply(200, b"text", {
            "Last-Modified": "Mon, 01 Jan 2024 00:00:00 GMT",
            **({"ETag": etag} if etag else {})}) if q.key else Reply(
                200, b'<title>Index of /d</title><a href="f">f</a></html>',
                {"Content-Type": "text/html"})
        raise error

    node.s3.before = answer
    assert node.sh("--ufs %s/d/ data --read-only" % node.s3.endpoint,
                   "cat data/f") == "text"
    assert len(node.pool_files()) == files


def test_a_directory_is_shared_once_it_has_settled(node):
    (node.source / "d").mkdir()
    (node.source / "d/f").write_text("old")
    time.sleep(2.1)
    node.sh("--ufs ../source/d data", "cat data/f")
    assert node.sh("--ufs ../source data", "cat data/d/f") == "old"
    assert SHARED in node.errors
    (node.source / "d/f").write_text("new")
    assert node.sh("--ufs ../source data", "cat data/d/f") == "new"


@pytest.mark.root
def test_images_with_fixed_times_share_nothing(node):
    for text, folder, path in (("one", "/d", "f"), ("two", "", "d/f"),
                               ("six", "", "d/f")):
        subprocess.run(f"""printf {text} >f; export E2FSPROGS_FAKE_TIME=1000
            mkfs.ext4 -q {text} 4M; debugfs -wR 'mkdir d' {text}
            printf 'cd d\\nwrite f f\\n' | debugfs -w {text}
            mount -o loop,ro {text} source""", shell=True, cwd=node.dir,
                       check=True, capture_output=True)
        try:
            assert node.sh("--ufs ../source%s data --read-only" % folder,
                           "cat data/" + path) == text
        finally:
            subprocess.run(["umount", "-l", node.source], check=True)


@pytest.mark.parametrize("fate", ["killed", "frozen", "stalled"])
def test_a_neighbour_does_not_hold_a_job_up(node, fate):
    """The neighbour's requests are answered only after the job has ended."""
    def hold(q):
        if q.operation == "get" and "=slow/" in q.headers["Authorization"]:
            held.add(q.key)
            over.wait()

    held, over, node.s3.before = set(), threading.Event(), hold
    data_set(node.s3, [KIB] * 20)
    job = node.launch(storage() + "--option acached.preload=false",
                      "echo; read line; " + epoch())
    assert job.stdout.readline()
    neighbour = node.launch(
        storage(), "for f in data/*; do md5sum $f & done; wait",
        AWS_ACCESS_KEY_ID="slow")
    acached.wait_for("the neighbour's requests", lambda: len(held) >= 15)
    if fate == "frozen":
        send(acached.marked(neighbour.mark), signal.SIGSTOP)
    if fate == "killed":
        node.kill(neighbour)
    node.finish(job, last=False, text="\n")
    over.set()
    if fate != "killed":
        send(acached.marked(neighbour.mark), signal.SIGCONT)
        lines = node.finish(neighbour).splitlines()
        assert len(lines) == 20 and all(x[:32] == x[-32:] for x in lines)


def test_an_edit_leaves_the_shared_file_alone(node):
    data_set(node.s3, [KIB, 2 * MIB])
    reader = node.launch(storage(), epoch() + "echo; read line")
    assert reader.stdout.readline()
    # A read returns before its bytes are in the cache.
    wanted = sorted(map(node.s3.get, node.s3.keys()))
    acached.wait_for("the fills", lambda: sorted(
        path.read_bytes() for path in node.pool_files()) == wanted)
    # The names in the pool go when the objects are replaced.
    before = {path: path.read_bytes()
              for path in node.cache.glob("*/*/worker/cache/**/*")
              if any(map(path.samefile, node.pool_files()))}
    node.sh("--ufs s3://bucket/sets/a data", epoch() + """for f in data/*; do
        echo x | dd of=$f conv=notrunc; echo y >>$f; truncate -s 9 $f; done""")
    assert len(before) == 2
    assert all(path.read_bytes() == data for path, data in before.items())
    node.finish(reader, text="\n")


@pytest.mark.root
@pytest.mark.parametrize("spoil", [
    "mkdir -m 777 {pool}", "mkdir -m 700 {pool}; chown nobody {pool}",
    "mkdir -m 700 x; ln -s ../../x {pool}"])
def test_files_stay_private_without_a_safe_pool(node, spoil):
    size = data_set(node.s3, [KIB, 2 * MIB])
    os.makedirs(node.cache / "acached-0", 0o700)
    subprocess.run(spoil.format(pool="cache/acached-0/objects-1"), shell=True,
                   cwd=node.dir, check=True)
    for _ in range(2):
        node.sh(storage(), epoch())
    assert node.s3.fetched() == size and not node.pool_files()


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
@pytest.mark.parametrize("call", ["linkat", "fsetxattr"])
def test_files_stay_private_on_a_simple_file_system(node, call):
    size = data_set(node.s3, [KIB, 9 * MIB])
    for _ in range(2):
        node.sh(storage(), epoch(), program=[
            "strace", "-fo/dev/null", "--seccomp-bpf", "-e" + call,
            "-einject=%s:error=EOPNOTSUPP" % call, node.program])
    assert node.s3.fetched() == size and not node.pool_files()


def test_the_last_release_shares_the_pool(node):
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    data_set(node.s3, [KIB, 2 * MIB])
    node.sh(storage(), epoch(), program=[old])
    node.s3.put("sets/f", b"new")
    node.sh(storage("sets"), epoch("data/a") + "cat data/f")
    assert node.sh(storage(""), epoch("data/sets/a") + "cat data/sets/f",
                   program=[old]) == "new"
    assert node.s3.fetched() == KIB + 2 * MIB + 3


def test_a_load_fills_the_cache_for_later_jobs(node):
    size = data_set(node.s3)
    node.sh(storage(), f"{node.program} fs load ./data")
    assert node.s3.fetched() >= size
    node.sh(storage(), epoch())
    assert node.s3.fetched() == 0
