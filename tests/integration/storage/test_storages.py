"""Read behaviour that every storage must have, tested on each real server
(tests/lib/storages).

Use -k NAME to select one storage.
"""

import concurrent.futures
import contextlib
import errno
import http.server
import os
import pathlib
import random
import re
import socket
import subprocess
import threading

import acached
import doctable
import pytest
import s3proxy_faults
import storages
from doctor import Doctor
from exposure import exposed_texts
from fault_cases import CASES
from fault_table import FaultRow
from odd_keys import KEYS, Expected, body, walk
from storage_checks import WAIT_S, mounted, outcome, refusal
from tinyproxy import tinyproxy

ALL = storages.find_all()
MIB = 1 << 20


@pytest.fixture(scope="module", params=ALL)
def storage(request):
    cls = ALL[request.param]
    if cls.missing():
        pytest.skip("%s missing (contrib/install-deps --test)" %
                    ", ".join(cls.missing()))
    with storages.running(cls) as server:
        yield server


@pytest.fixture
def proxy(storage):
    with contextlib.closing(storage.proxy()) as made:
        yield made


@pytest.fixture
def closed_port():
    """A port that is reserved for this test and refuses connections."""
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        yield s.getsockname()[1]


def impatient(storage, mount):
    return mount.but({storage.prefix + ".attempts": 3})


# ---- bytes and names ----

def test_files_are_fetched_once(storage, proxy, cluster):
    files = {"d%d/f%d" % (size % 2, size): random.Random(size).randbytes(size)
             for size in (0, 1, 4096, 100000, 9 * MIB + 1)}
    storage.put_all({"once/" + name: data for name, data in files.items()})
    top = mounted(cluster.start(), "m", storage.mount("once", proxy.port))
    wanted = {name.encode(): data for name, data in files.items()}
    assert walk(bytes(top)) == (wanted, {b"", b"d0", b"d1"})
    mark = storage.mark_of("once/d0/f100000") or "f100000"
    assert sum(mark in entry[1] for entry in proxy.log("get")) == 1
    assert not (top / "d0/none").exists()
    cluster.fs("load", "/m")  # This waits for cache writes that are in flight.
    acached.forget_pages(top, files)
    proxy.reset()
    assert walk(bytes(top))[0] == wanted
    assert proxy.gets() == 0


def test_fetches_use_several_loops(storage, proxy, cluster):
    files = {"f%d" % size: random.Random(size).randbytes(size)
             for size in (1, 100000, 9 * MIB + 1)}
    storage.put_all({"loops/" + name: data for name, data in files.items()})
    top = mounted(cluster.start("--set", "worker.loops=2"), "m",
                  storage.mount("loops", proxy.port))
    cluster.fs("load", "/m")
    assert {name: (top / name).read_bytes() for name in files} == files
    mark = storage.mark_of("loops/f100000") or "f100000"
    assert sum(mark in entry[1] for entry in proxy.log("get")) == 1
    threads = pathlib.Path("/proc/%d/task" % cluster.child("worker"))
    assert "data/0\n" in {p.read_text() for p in threads.glob("*/comm")}
    cluster.stop()


def test_a_changed_file_is_never_mixed_with_the_old(storage, cluster):
    sizes = {"small": 100000, "large": 12 * MIB}
    old, new = ({name: random.Random(seed).randbytes(size)
                 for name, size in sizes.items()} for seed in (1, 2))
    storage.put("changed/gone", b"gone")
    storage.put_all({"changed/" + name: old[name] for name in sizes})
    top = mounted(cluster.start(), "m", storage.mount("changed", storage.port))
    assert sorted(os.listdir(top)) == ["gone", "large", "small"]
    storage.put("changed/small", new["small"])
    storage.remove("changed/gone")
    with open(top / "large", "rb", buffering=0) as f:
        assert os.pread(f.fileno(), 9, 11 * MIB) == old["large"][11 * MIB:][:9]
        storage.put("changed/large", new["large"])
        assert outcome(lambda: os.pread(f.fileno(), 9, MIB)) in (
            errno.ESTALE, old["large"][MIB:][:9])
    for name, wanted in {**new, "gone": errno.ENOENT}.items():
        def is_new(name=name, wanted=wanted):
            seen = outcome((top / name).read_bytes)
            assert seen in (wanted, errno.ESTALE), name
            return seen == wanted
        acached.wait_for("the change of " + name, is_new, WAIT_S, 0.1)


def test_odd_names_are_shown_as_they_are(storage, cluster):
    """Uses the keys that odd_keys.py lists as shown.  The mount's
    directory takes four of a key's 1,024 bytes."""
    keys = [key[:1020] for keys, _, becomes in KEYS for key in keys
            if becomes == "shown" and not key.endswith("/") and
            key not in storage.names_left_out]
    assert len(keys) >= 25 and all(storage.names_left_out.values())
    wanted = Expected(keys)
    storage.put_all({"odd/" + key: body(key.encode()) for key in keys})
    mount = impatient(storage, storage.mount("odd", storage.port))
    top = mounted(cluster.start(), "m", mount)
    assert {key.encode(): outcome((top / key).read_bytes)
            for key in keys} == wanted.files
    assert walk(bytes(top)) == (wanted.files, wanted.dirs)


# ---- long listings ----

class FakeListing(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests += 1
        status, headers, text = self.server.answer(self.command, self.path)
        data = text.encode() if isinstance(text, str) else text
        self.send_response(status)
        for field in {**headers, "Content-Length": len(data)}.items():
            self.send_header(*field)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    do_HEAD = do_PROPFIND = do_GET

    def log_message(self, *args):
        pass


def entries(n):
    return ["e%06d" % i for i in range(n)]


def check_listing(storage, top, names, requests):
    listed = sorted(os.listdir(top))
    assert (len(listed), listed == names) == (len(names), True)
    if storage.page:
        assert len(names) / storage.page <= requests() <= 5 + len(names) / 100


def check_real_listing(storage, proxy, cluster, n):
    directory = "many%d" % n
    storage.put_entries(directory, entries(n))
    top = mounted(cluster, directory, storage.mount(directory, proxy.port))
    check_listing(storage, top, entries(n), lambda: len(proxy.log("list")))


def test_a_job_lists_a_tree_of_small_directories(storage, proxy, cluster):
    files = {"d%d/s%d/f" % (i // 2, i % 2): b"%d" % i for i in range(8)}
    files["other/f"] = b""
    storage.put_all({"small/" + name: data for name, data in files.items()})
    top = mounted(cluster.start(), "m", storage.mount("small", proxy.port))
    cluster.fs("loadMetadata", "-R", "/m")
    assert walk(bytes(top))[0] == {n.encode(): d for n, d in files.items()}
    if storage.prefix in ("s3", "gs", "azure"):
        assert len(proxy.log("list")) <= 3


def test_100000_entries_are_listed(storage, proxy, cluster):
    """If a fake lists them, a smaller listing checks the real server's
    paging."""
    cluster.start()
    if not storage.fake_listing:
        check_real_listing(storage, proxy, cluster, 100000)
        return
    check_real_listing(storage, proxy, cluster, 1100)
    names = entries(100000)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), FakeListing) as fake:
        fake.requests = 0
        fake.answer = lambda *asked: storage.fake_listing("many", names, *asked)
        threading.Thread(target=fake.serve_forever, daemon=True).start()
        try:
            top = mounted(cluster, "m", storage.mount("many", fake.server_port))
            check_listing(storage, top, names, lambda: fake.requests)
        finally:
            fake.shutdown()


# ---- faults ----

REGIONS = "only S3 signs for a region"
CLOCKS = "the proxy fakes a clock by signing again, which works only for S3"
# Only test_fault_table.py executes these rows.
ONLY_S3 = {
    "400 always: expired credentials at Amazon":
        "only Amazon reports this with 400",
    "400 without a reason for a HEAD": "on S3 it means a wrong region",
    "the checksum header is rejected": "only S3 gets that header",
    "the bucket is in another region, 301": REGIONS,
    "the bucket is in another region, 400": REGIONS,
    "our clock is two hours behind": CLOCKS,
    "our clock is two hours ahead": CLOCKS}


class Fault(FaultRow):
    """A row of the S3 fault table, applied to its own mount of any storage."""

    def __init__(self, storage, number, case):
        super().__init__(number, case)
        self.storage = storage
        self.name = "row-%02d-x" % number
        self.dir, self.key = "d", "d/o"
        self.is_as_s3 = self.what not in storage.faults_otherwise
        if not self.is_as_s3:
            self.sees = storage.faults_otherwise[self.what][0]
        self.top = None
        self.mark = self.name  # identifies its requests to the proxy

    def prepare(self, cluster, port):
        storage = self.storage
        storage.put("faults/%s/%s" % (self.name, self.key), self.body)
        # Read-ahead would take the faults of rows that happen to run later.
        mount = storage.mount("faults/" + self.name, port).but(
            {"acached.preload": "false"})
        if "count" not in self.injected:
            mount = impatient(storage, mount)
        if self.what == "a corrupt listing":
            # The corrupt byte may be in a chunk length, which makes the body
            # stall.
            mount = mount.but({storage.prefix + ".timeout": "3s"})
        for option in self.options:
            name, value = option.removeprefix("s3").split("=")
            if name != ".verify" or storage.prefix in ("s3", "azure"):
                mount = mount.but({storage.prefix + name: value})
        self.top = mounted(cluster, self.name, mount)
        os.close(os.open(self.top / self.dir, os.O_PATH))  # lists nothing
        if self.kind == "head":
            self.key = "o"  # No listing has shown it.
            storage.put("faults/%s/o" % self.name, self.body)
        if self.kind == "get":
            os.listdir(self.top / self.dir)
            os.stat(self.top / self.key)
            self.mark = storage.mark_of(
                "faults/%s/%s" % (self.name, self.key)) or self.name

    def translated(self, closed_port):
        fault = {**self.fault(), "key": self.mark}
        headers = fault["headers"]
        if "Location" in headers:
            headers["Location"] = "http://localhost:%d/" % closed_port
        if fault.get("code") == "":
            fault["body"] = "<html><body>No such route</body></html>"
        elif fault["fault"] == "status":
            fault.update(refusal(self.storage, fault["status"],
                                 s3proxy_faults.Rule(fault).code))
            fault["headers"] = {**fault["headers"], **headers}
        elif (fault["fault"], self.kind) == ("wrong-bytes", "list"):
            fault["at"] = 0  # Only the first byte is syntax in every format.
        return fault

    def is_true(self, sees, took, requests):
        """Whether the fault was hit and the request retried a bounded number of
        times.  There is no upper limit on the time."""
        least = 1 + self.injected.get("after", 0)
        if self.is_as_s3 and sees.startswith("the "):
            least += self.injected.get("count", 0)
        most = 8 + 2 * self.requests[1]
        waited = self.storage.prefix == "s3" or took >= int(
            self.injected.get("headers", {}).get("Retry-After", 0)) - 0.1
        return sees == self.sees and least <= requests <= most and waited


@pytest.mark.parametrize("fault", ["stall", "stall-body"])
@pytest.mark.hedging
def test_slow_requests_are_hedged(storage, proxy, cluster, fault):
    body = random.Random(1).randbytes(100000)
    storage.put_all({fault + "/d/slow": body, fault + "/quick": body})
    top = mounted(cluster.start(), "m", storage.mount(fault, proxy.port).but(
        {storage.prefix + ".timeout": 600}))
    assert (top / "quick").read_bytes() == body
    proxy.inject({"fault": fault, "kind": "list", "count": 1})
    cluster.fs("ls", "-f", "/m/d")
    proxy.inject({"fault": fault, "count": 1})
    assert (top / "d/slow").read_bytes() == body
    assert proxy.counts()["injected"][fault] == 2
    proxy.clear()


def test_the_fault_table_holds(storage, proxy, cluster, closed_port):
    left_out = {**ONLY_S3, **storage.faults_left_out}
    rows = [Fault(storage, i, case) for i, case in enumerate(CASES)]
    assert {*left_out, *storage.faults_otherwise} <= {r.what for r in rows}
    for what, why in left_out.items():
        assert why
        print("%-55s left out: %s" % (what, why))
    rows = [r for r in rows if r.what not in left_out]
    cluster.start()
    for r in rows:
        r.prepare(cluster, proxy.port)
    proxy.reset()
    proxy.inject(*(r.translated(closed_port) for r in rows))
    with concurrent.futures.ThreadPoolExecutor(len(rows)) as pool:
        seen = list(pool.map(lambda r: r.run(r.top), rows))
    wrong = []
    for r, (sees, took) in zip(rows, seen):
        n = sum(r.mark in entry[1] for entry in proxy.log(r.kind))
        print("%-55s %-10s %6.2f s %3d" % (r.what, sees, took, n))
        if not r.is_true(sees, took, n):
            wrong.append("%s: %s by %d requests; the table has %s by %s" % (
                r.what, sees, n, r.sees, r.requests))
    assert not wrong, "\n".join(wrong)
    proxy.clear()
    for r in rows:
        acached.wait_for("the end of: " + r.what, lambda r=r: r.run(
            r.top)[0] in ("the bytes", "the names"), WAIT_S, 0.1)


# ---- options and error messages ----

def test_every_driver_defines_cases_for_these_tests():
    for prefix in {cls.prefix for cls in ALL.values()}:
        for cases in ("aliases", "secrets", "mistakes", "diagnoses"):
            assert any(getattr(cls, cases) != getattr(storages.Storage, cases)
                       for cls in ALL.values() if cls.prefix == prefix), \
                (prefix, cases)


def test_options_have_the_names_of_hadoop_and_alluxio_too(storage, cluster):
    storage.put("aliases/f", b"by another name")
    cluster.start()
    for i, mount in enumerate(storage.aliases("aliases")):
        top = mounted(cluster, "m%d" % i, mount)
        assert (top / "f").read_bytes() == b"by another name", mount
        cluster.fs("unmount", "/m%d" % i)


def output_on_failure(storage, proxy, cluster, mount):
    """Yields (command, output) of commands that run while the storage fails."""
    for fault in (refusal(storage, 403, "AccessDenied"), {"fault": "reset"}):
        proxy.inject({**fault, "kind": "any"})
        for words in (["fs", "cat", "/unread"], ["fs", "explain", "/unread"],
                      ["fs", "ls", "-f", "/"], ["fs", "stat", "/"],
                      ["fs", "mount", "/again", *mount.words()],
                      ["admin", "doctor"]):
            p = cluster.run(*words, "--state", cluster.state, check=False)
            yield " ".join(words[:2]), (p.stdout + p.stderr).encode()
    proxy.clear()


def test_secrets_are_never_exposed(storage, proxy, clusters):
    storage.put_all({"secrets/" + name: name.encode()
                     for name in ("first", "d/later", "unread")})
    for i, (mount, texts) in enumerate(storage.secrets("secrets", proxy.port)):
        assert texts
        mount = mount.but({storage.prefix + ".attempts": 2})
        c = clusters("c%d" % i)
        c.start("--set", "log.level=debug", "--ufs", *mount.words())
        assert c.fs("cat", "/first").stdout == "first"
        seen = [*output_on_failure(storage, proxy, c, mount), *exposed_texts(c)]
        c.stop()
        c.start()
        assert c.fs("cat", "/d/later").stdout == "d/later"
        assert not [(where, text)
                    for where, output in [*seen, *exposed_texts(c)]
                    for text in texts if text.encode() in output]
        c.stop()


def test_every_request_goes_through_a_forward_proxy(storage, proxy, cluster):
    """tinyproxy logs only the first request of each connection."""
    storage.put("forward/d/a b.html", b"<html>")
    with tinyproxy("Bind 127.0.0.2") as forward:
        option = {storage.prefix + ".proxy": forward.url}
        top = mounted(cluster.start(), "m",
                      storage.mount("forward", proxy.port).but(option))
        assert not (top / "d/none").exists()
        assert walk(bytes(top))[0] == {b"d/a b.html": b"<html>"}
        assert list(proxy.counts()["sources"]) == ["127.0.0.2"]


def test_a_mount_with_a_common_mistake_names_it(storage, cluster, closed_port):
    storage.put("mistakes/f", b"x")
    cluster.start(mountpoint=False)
    unreachable = impatient(storage, storage.mount("mistakes", closed_port))
    misspelt = storage.prefix + ".atempts"
    for mount, words in [*storage.mistakes("mistakes"),
                         (unreachable, str(closed_port)),
                         (unreachable.but({misspelt: 1}), misspelt)]:
        p = cluster.fs("mount", "/m", *mount.words(), check=False)
        assert p.returncode and words in p.stderr, (mount, p.stderr)


def test_the_doctor_names_what_went_wrong_later(storage, proxy, cluster):
    storage.put("doctor/f", b"x")
    mounted(cluster.start(mountpoint=False), "patient",
            impatient(storage, storage.mount("doctor", proxy.port)))
    doctor = Doctor(cluster, cluster.dir)
    assert doctor.ask()["storage"]["level"] == "ok"
    cases = [(refusal(storage, 404 if code == "NoSuchBucket" else 403, code),
              words) for code, words in storage.diagnoses.items()]
    for fault, words in [*cases, ({"fault": "reset"}, "")]:
        proxy.inject({**fault, "kind": "any"})
        output = doctor.ask()["storage"]
        assert output["level"] == "problem" and output["mend"], output
        assert "/patient" in output["found"], output
        assert words in output["found"] + output["mend"], output
    proxy.clear()
    assert doctor.ask()["storage"]["level"] == "ok"


def test_the_quick_start_works(storage, cluster, workdir):
    storage.put("quick/train/0001.jpg", b"a picture")
    lines = doctable.block(storage.manual, storage.heading)
    assert len(lines) <= 5
    script = "\n".join(lines)
    ours = storage.quick_start("quick")
    # Text that is not replaced might name an external host.
    assert all(text in script for text in ours), script
    ours = {"/mnt/acached": cluster.mountpoint, **ours}
    script = re.sub("|".join(map(re.escape, sorted(ours, key=len)[::-1])),
                    lambda found: ours[found[0]], script)
    cluster.start()
    subprocess.run(
        ["bash", "-euxo", "pipefail", "-c", script], cwd=workdir, check=True,
        stdin=subprocess.DEVNULL, timeout=WAIT_S, env=cluster.env(
            ACACHED_STATE_DIR=cluster.state,
            PATH=os.path.dirname(cluster.program) + ":" + os.environ["PATH"]))
    files, _ = walk(os.fsencode(cluster.mountpoint))
    assert set(files.values()) == {b"a picture"}


# This runs last, because the emulators are slow once they hold so many entries.
@pytest.mark.long
@pytest.mark.timeout(3600)
def test_100000_entries_are_listed_by_the_slow_servers(storage, proxy, cluster):
    if not storage.fake_listing:
        pytest.skip("this server lists them in each run")
    check_real_listing(storage, proxy, cluster.start(), 100000)
