"""Write-back in consistent steps, on real mountpoints and storages.

tests/sim/test_generated.c runs many more programs, and checks them more
closely.  As there, each version of a file has a size of its own."""

import contextlib
import itertools
import os
import random
import re
import string
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from acached import Cluster, s3_options, wait_for
from fileio import MIB, noise, paths_below
from light_s3 import LightS3
from rgw import Rgw
from spot import PATIENCE_S, SpotHost
from watched_bucket import WatchedBucket

pytestmark = pytest.mark.full

STAGED = 8 * MIB  # Larger files are multipart uploads.
PART_S = 6
LINK = ".rclonelink"
TEMPORARY = r"\.acached-[^/]*\.tmp$"
# A storage that has not changed in this many polls is not publishing.  A busy
# machine slows the polls down too.
RESTING_POLLS, POLL_S = 15, 0.2

State = dict[str, int]  # sizes by path


def content(size: int) -> bytes:
    """It is also a valid target of a symbolic link."""
    pattern = noise(4099, size).hex().encode()
    return (pattern * (size // len(pattern) + 1))[:size]


def read(path: Path) -> bytes:
    return os.readlink(bytes(path)) if path.is_symlink() else path.read_bytes()


def scan(top: Path) -> State:
    """Repeats until two scans agree, because a scan is not atomic."""
    last = None
    while True:
        with contextlib.suppress(FileNotFoundError):
            found = {os.path.relpath(p, top): os.lstat(p).st_size
                     for p in paths_below(top) if not os.path.isdir(p)}
            if found == last:
                return found
            last = found


class Program:
    """Changes a directory at random, and records each state beforehand."""

    def __init__(self, seed: int, top: Path) -> None:
        self.random, self.top = random.Random(seed), top
        self.versions = itertools.count(1)
        self.states: list[State] = [{}]

    def name(self) -> str:
        choice = self.random.choice
        return (choice(("", "", "", ".", "_")) +
                "".join(self.random.choices(string.ascii_lowercase, k=6)) +
                choice(("", "", ".tmp", ".json", "-1")))

    def new_path(self) -> str:
        return "/".join(self.name() for _ in range(self.random.randint(1, 2)))

    def below(self, path: str) -> State:
        return {p: size for p, size in self.states[-1].items()
                if Path(p).is_relative_to(path)}

    def record(self, what: str, added: State, removed: State) -> None:
        print("%.1f state %d:" % (time.time(), len(self.states)), what, added)
        self.states.append({p: size for p, size in self.states[-1].items()
                            if p not in removed} | added)

    def place(self, path: str) -> Path:
        (self.top / path).parent.mkdir(parents=True, exist_ok=True)
        return self.top / path

    def write(self, path: str) -> None:
        size = next(self.versions) + self.random.choice(
            (0, 0, 100000, STAGED - 1000, STAGED, STAGED, STAGED))
        self.record("write", {path: size}, {})
        self.place(path).write_bytes(content(size))

    def symlink(self, path: str) -> None:
        size = next(self.versions)
        self.record("symlink", {path: size}, {})
        self.place(path).symlink_to(content(size).decode())

    def fill(self, path: str) -> None:
        for _ in range(self.random.randint(2, 3)):
            self.write(path + "/" + self.new_path())

    def rename(self, old: str, new: str) -> None:
        moved = self.below(old)
        self.record("rename " + old, {new + p.removeprefix(old): size
                                      for p, size in moved.items()}, moved)
        (self.top / old).rename(self.place(new))

    def remove(self, path: str) -> None:
        if (self.top / path).is_dir():
            for name in sorted(os.listdir(self.top / path)):
                self.remove(path + "/" + name)
            (self.top / path).rmdir()
        else:
            self.record("remove " + path, {}, self.below(path))
            (self.top / path).unlink()

    def change_file(self, old: str, new: str) -> None:
        how = self.random.choice(("overwrite", "link", "replace", "rename"))
        if how == "rename":
            self.rename(old, new)
        elif how == "replace" or (self.top / old).is_symlink():
            self.random.choice((self.write, self.symlink))(new)
            self.rename(new, old)
        elif how == "overwrite":
            self.write(old)
        else:
            self.record("link " + old, {new: self.states[-1][old]}, {})
            os.link(self.top / old, self.place(new))
            self.remove(old)

    def change_directory(self, old: str, new: str) -> None:
        """It never leaves an empty state, which any storage would satisfy."""
        how = self.random.choice(("rotate", "swap", "swap aside", "rename"))
        if how == "rename":
            self.rename(old, new)
            return
        self.fill(new)
        if how == "swap aside":
            self.rename(old, aside := self.name())
            self.rename(new, old)
            self.remove(aside)
        else:
            self.remove(old)
            if how == "swap":
                self.rename(new, old)

    def run(self, changes: int) -> None:
        for _ in range(changes):
            time.sleep(self.random.choice((0, 0, 0.3, 1, 2.5, 4)))
            file = self.random.choice(sorted(self.states[-1]))
            parents = Path(file).parents[:-1]
            if parents and self.random.random() < 0.5:
                self.change_directory(str(self.random.choice(parents)),
                                      self.new_path())
            else:
                self.change_file(file, self.new_path())


class Checker:
    """Follows a storage through the states of a program."""

    def __init__(self, states: list[State],
                 stored: Callable[[], State]) -> None:
        self.states, self.stored = states, stored
        self.reached = len(states) - 1

    def advance(self, has: State) -> bool:
        """Whether `has` includes the reached state or a later one."""
        for i in range(self.reached, len(self.states)):
            if self.states[i].items() <= has.items():
                self.reached = i
                return True
        return False

    def poll(self, done: threading.Event) -> None:
        last, polls = None, 0
        while not done.wait(POLL_S):
            has = self.stored()
            last, polls = has, polls + 1 if has == last else 0
            if not polls:
                print("%.1f stored:" % time.time(), has)
            assert self.advance(has) or polls < RESTING_POLLS, \
                "the storage rests without state %d or a later one: %s" % (
                    self.reached, has)

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        done = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            polling = pool.submit(self.poll, done)
            try:
                yield
            finally:
                done.set()
                polling.result()


class Directory:
    def __init__(self, cluster: Cluster, *options: str) -> None:
        os.mkdir(cluster.storage)
        self.top = Path(cluster.storage, "job")
        cluster.fs("mount", "/", "file://" + cluster.storage, *options)

    def state(self) -> State:
        return {p: size for p, size in scan(self.top).items()
                if not re.search(TEMPORARY, p)}

    def read(self, path: str) -> bytes:
        return read(self.top / path)

    def leftovers(self) -> list[str]:
        return [p for p in paths_below(self.top.parent)
                if re.search(TEMPORARY, p)]


class SlowS3(WatchedBucket):
    def __init__(self, rgw: Rgw, cluster: Cluster, *options: str) -> None:
        self.s3 = rgw.client()
        super().__init__(rgw, cluster.mark)
        self.delay_s = lambda path: PART_S * ("partNumber=" in path)
        cluster.mount_s3("/", self.name, self.endpoint, *options,
                         "--option", "acached.links-and-dirs=true")

    def create(self) -> None:
        self.s3.create_bucket(Bucket=self.name, ACL="public-read")

    def state(self) -> State:
        with self.lock:
            _, xml = self.request("GET", "/%s?list-type=2" % self.name)
        found = re.findall(r"<Key>job/([^<]*[^/<])</Key>.*?<Size>(\d+)",
                           xml.decode())
        # A file sorts before a link of its name, and hides it.
        return {key.removesuffix(LINK): int(size) for key, size in found[::-1]}

    def read(self, path: str) -> bytes:
        [key] = self.keys("job/" + path)
        return self.s3.get_object(Bucket=self.name, Key=key)["Body"].read()

    def leftovers(self) -> list[str]:
        listed = self.s3.list_multipart_uploads(Bucket=self.name)
        return [upload["Key"] for upload in listed.get("Uploads", [])]


@pytest.fixture(params=("s3", "file"))
def storage(request: pytest.FixtureRequest,
            cluster: Cluster) -> Iterator[Directory | SlowS3]:
    options = "--writable", "--option", "acached.recover=auto"
    cluster.master_node("--set=cluster.timeout-scale=1")
    if request.param == "file":
        yield Directory(cluster, *options)
    else:
        with contextlib.closing(SlowS3(request.getfixturevalue("rgw"), cluster,
                                       *options)) as bucket:
            yield bucket


def replace_host(cluster: Cluster, host: SpotHost) -> SpotHost:
    host.vanish()
    wait_for("the loss is known", lambda: not any(
        w["live"] for w in cluster.workers().values()), PATIENCE_S, 1)
    host = SpotHost(cluster, "second")
    cluster.admin("removeWorker", "--all-lost")

    def is_recovered() -> bool:
        p = cluster.fs("persist", "/", check=False, seconds=PATIENCE_S)
        return not p.returncode or "recovery has dropped" in p.stderr

    wait_for("the recovery", is_recovered, PATIENCE_S, 1)
    cluster.fs("recover", "--force", "/")  # acknowledges the dropped files
    # That call may have begun before the recovery kept entries aside.
    cluster.fs("persist", "/")
    return host


@pytest.mark.parametrize("seed, fault", [
    (1, "calm"), (2, "calm"), (3, "calm"), (4, "killed"), (13, "killed")])
def test_the_storage_has_a_state_of_the_program(
        cluster: Cluster, storage: Directory | SlowS3, seed: int,
        fault: str) -> None:
    host = SpotHost(cluster, "first")
    program = Program(seed, Path(host.at("job")))
    program.fill(program.new_path())
    cluster.fs("persist", "/")
    checker = Checker(program.states, storage.state)
    with checker.watching():
        program.run(12)

    if fault == "killed":
        # The loss may interrupt a step that is being published.
        program.top = Path(replace_host(cluster, host).at("job"))
        recovered = scan(program.top)
        assert checker.advance(recovered), (checker.reached, recovered)
        assert storage.state() == recovered
        program.record("recovery", recovered, program.states[-1])
        checker = Checker(program.states, storage.state)

    with checker.watching():
        program.run(3)
        # `fs persist` would change the schedule.
        wait_for("the last state is stored",
                 lambda: storage.state() == program.states[-1], PATIENCE_S, 0.5)
    cluster.fs("persist", "/")
    assert storage.state() == scan(program.top) == program.states[-1]
    assert not [path for path, size in program.states[-1].items() if not
                storage.read(path) == read(program.top / path) == content(size)]
    with contextlib.suppress(AssertionError):
        wait_for("the cleanup", lambda: not storage.leftovers(), every=1)
    assert not storage.leftovers()


def test_100_multipart_files_are_published_in_20_round_trips(
        cluster: Cluster, request: pytest.FixtureRequest) -> None:
    server = LightS3(os.environ.get("top_builddir") or
                     os.path.dirname(cluster.program))
    request.addfinalizer(server.stop)
    bucket = WatchedBucket(server, "bucket")
    request.addfinalizer(bucket.close)
    bucket.delay_s = lambda _: 0.5  # much longer than the work for a request
    cluster.start_writable("--set=worker.capacity=4G",
                           *s3_options(bucket.endpoint), storage="s3://bucket")
    os.mkdir(cluster.at("new"))
    for i in range(100):
        with open(cluster.at("new", "shard-%d" % i), "wb") as f:
            f.truncate(STAGED + 1)
    wait_for("the uploads", lambda: len(bucket.keys("new/shard")) == 100,
             2 * PATIENCE_S, 1)

    with bucket.lock:
        spans = list(bucket.spans)
    completions = [s for s in spans if re.match("POST .*uploadId=", s.request)]
    assert len(completions) >= 100  # A slow request is sent again.
    # The longest chain of requests that do not overlap.
    trips, at = 1, completions[0].end
    for span in spans:
        if at <= span.begin and span.end <= completions[-1].end:
            trips, at = trips + 1, span.end
    late_parts = sum("partNumber=" in s.request and s.end > completions[0].end
                     for s in spans)
    print("round trips:", trips, "parts during them:", late_parts)
    assert trips <= 20 and not late_parts


def test_files_below_the_part_size_take_one_request_each(
        cluster: Cluster, request: pytest.FixtureRequest) -> None:
    server = LightS3(os.environ.get("top_builddir") or
                     os.path.dirname(cluster.program))
    request.addfinalizer(server.stop)
    bucket = WatchedBucket(server, "bucket")
    request.addfinalizer(bucket.close)
    cluster.start_writable(*s3_options(bucket.endpoint), storage="s3://bucket")
    os.mkdir(cluster.at("new"))
    for i in range(10):
        Path(cluster.at("new", "image-%d" % i)).write_bytes(noise(2 * MIB, i))
    wait_for("the uploads", lambda: len(bucket.keys("new/image")) == 10,
             PATIENCE_S, 1)

    with bucket.lock:
        assert not [s.request for s in bucket.spans if "uploadId=" in s.request]
