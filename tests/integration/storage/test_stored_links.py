"""The mount option acached.links-and-dirs, on each real storage.  A second
cluster reads back what the first has written.

Use -k NAME to select one storage.  LINKS_SEED chooses other operations.
"""

import contextlib
import errno
import functools
import itertools
import json
import os
import pathlib
import random
import shutil
import urllib.request

import acached
import pytest
import storages
import webhdfs
from rgw import free_ports
from snapshots import Snapshots

OPTION = "--option=acached.links-and-dirs=true"
SUFFIX = ".rclonelink"
ALL = {name: cls for name, cls in storages.find_all().items() if cls.writable}
DIRECTORY = "directory"


@pytest.fixture(scope="module")
def server_of():
    with contextlib.ExitStack() as stack:
        yield functools.cache(
            lambda cls: stack.enter_context(storages.running(cls)))


@pytest.fixture(params=ALL)
def storage(request, server_of):
    cls = ALL[request.param]
    if cls.missing():
        pytest.skip("%s missing (contrib/install-deps --test)" %
                    ", ".join(cls.missing()))
    return server_of(cls)


only_s3 = pytest.mark.parametrize("storage", ["s3"], indirect=True)


def entry(path):
    if os.path.islink(path):
        assert os.lstat(path).st_size == len(os.fsencode(os.readlink(path)))
        return "-> " + os.readlink(path)
    if not os.path.lexists(path):
        return None
    return DIRECTORY if os.path.isdir(path) else pathlib.Path(path).read_bytes()


def tree(top):
    return {os.path.relpath(os.path.join(above, name), top):
            entry(os.path.join(above, name))
            for above, dirs, files in os.walk(top) for name in dirs + files}


class Site:
    """A directory of the storage, which `cluster` has writable at `at`."""

    def __init__(self, storage, top, clusters, proxy):
        self.storage, self.top, self.proxy = storage, top, proxy
        self.words = storage.writable(top, proxy.port).words()
        self.clusters = clusters
        self.views = itertools.count()
        self.put("first", b"")
        self.cluster = clusters("writer")
        self.hdfs = webhdfs.start(self.cluster)
        self.cluster.fs("mount", "--writable", OPTION, "/m", *self.words)
        self.at = pathlib.Path(self.cluster.at("m"))
        (self.at / "first").unlink()

    @functools.cached_property
    def reader(self):
        return self.clusters("reader").start()

    def put(self, key, body):
        path = self.top + "/" + key
        # In HDFS, this gives the directory to the mount's user.
        self.storage.writable(os.path.dirname(path), self.proxy.port)
        self.storage.put(path, body)

    def persist(self):
        lines = self.cluster.fs("persist", "/m").stderr.splitlines()
        progress = " to be persisted: /m"
        assert not [line for line in lines if progress not in line]

    def view(self, *options):
        """A new read-only mount in another cluster."""
        name = "v%d" % next(self.views)
        self.reader.fs("mount", *options, "/" + name, *self.words)
        return pathlib.Path(self.reader.at(name))

    def stored(self):
        self.persist()
        return tree(self.view(OPTION))

    def objects(self):
        self.persist()
        return tree(self.view())

    def requests(self):
        return self.proxy.reset()["requests"]


@pytest.fixture
def site(storage, clusters, request):
    with contextlib.closing(storage.proxy()) as proxy:
        yield Site(storage, request.node.originalname[5:45], clusters, proxy)


def replace_with_link(path, target):
    """As `ln -sfn` does."""
    temporary = path.with_name("tmp-link")
    temporary.symlink_to(target)
    temporary.rename(path)


def random_change(rng, paths, step):
    """Returns a function that changes a tree without following a link."""
    def name():
        above = rng.choice([""] + [p for p in paths if p.count("/") < 2 and
                                   paths[p] == DIRECTORY])
        return os.path.join(above, rng.choice(["a", "a.b", "a-", "c"]))

    new = name()
    old = rng.choice(sorted(paths)) if paths else new
    target = rng.choice(["a", "../c", "/etc", "ü \n"]) + str(step)

    def write(top):
        (top / new).with_name("tmp-file").write_text(str(step))
        try:
            (top / new).with_name("tmp-file").rename(top / new)
        except IsADirectoryError:
            (top / new).with_name("tmp-file").unlink()

    def link(top):
        if paths.get(new) != DIRECTORY:
            replace_with_link(top / new, target)

    def remove(top):
        (shutil.rmtree if paths.get(old) == DIRECTORY else os.unlink)(top / old)

    return rng.choice([
        write, link, link, remove, remove,
        lambda top: (top / new).symlink_to(target),
        lambda top: (top / new).mkdir(), lambda top: (top / new).mkdir(),
        lambda top: (top / new).mkdir(),
        lambda top: os.rename(top / old, top / new),
        lambda top: os.rename(top / old, top / new),
        lambda top: os.rename(top / old, top / new)])


def outcome(change, top):
    try:
        change(top)
    except OSError as e:
        return e.errno
    return 0


def test_random_changes_end_as_in_a_local_directory(site, workdir):
    rng = random.Random(os.environ.get("LINKS_SEED", "1") + site.storage.name)
    model = pathlib.Path(workdir, "model")
    model.mkdir()
    seen = set()
    for step in range(1, 241):
        paths = dict(sorted(tree(model).items()))
        seen |= set(paths)
        change = random_change(rng, paths, step)
        assert outcome(change, site.at) == outcome(change, model), step
        if rng.random() < 0.2:
            site.persist()
        if step % 40 == 0:
            assert site.stored() == tree(model) == tree(site.at), step
    expected = tree(model)
    assert site.objects() == dict(
        (p + SUFFIX, e[3:].encode()) if e[:3] == "-> " else (p, e)
        for p, e in expected.items())
    unlisted = site.view(OPTION)
    for path in sorted(seen):
        if expected.get(os.path.dirname(path), DIRECTORY) == DIRECTORY:
            assert entry(unlisted / path) == expected.get(path), path
    site.cluster.fs("loadMetadata", "-R", "/m")
    assert tree(site.at) == expected


def test_each_kind_of_entry_replaces_each_other(site):
    def make(path, kind, text):
        if kind == "link":
            path.symlink_to(text)
        elif kind == "file":
            path.write_text(text)
        else:
            path.mkdir()

    kinds = ("link", "file", "dir")
    cases = [c for c in itertools.product(kinds, kinds, ("stored", "new", "rm"))
             if c[2] == "rm" or (c[0] == "dir") == (c[1] == "dir")]
    for old, new, how in cases:
        make(site.at / "-".join((old, new, how)), old, "old")
        if how == "stored":
            make(site.at / "-".join((old, new, "source")), new, "new")
    site.persist()
    for old, new, how in cases:
        path = site.at / "-".join((old, new, how))
        source = site.at / "-".join((old, new, "source"))
        if how == "rm":
            (os.rmdir if old == "dir" else os.unlink)(path)
        if how != "stored":
            make(source, new, "new")
        source.rename(path)
    assert site.objects() == {
        "-".join(c) + (SUFFIX if c[1] == "link" else ""):
        DIRECTORY if c[1] == "dir" else b"new" for c in cases}
    for path in site.at.iterdir():
        (os.rmdir if entry(path) == DIRECTORY else os.unlink)(path)
    assert site.objects() == {}


def test_a_directory_outlives_its_entries(site):
    site.put("theirs/f", b"")
    for name in "emptied", "left", "never", "marked/sub", "piped":
        (site.at / name).mkdir(parents=True)
    for name in "emptied", "left":
        (site.at / name / "f").write_text("")
    os.mkfifo(site.at / "piped/pipe")
    with open(site.at / "never/f", "w", encoding="utf-8"):
        site.cluster.fs("persist", "/m", check=False)
        (site.at / "never/f").unlink()
    (site.at / "marked/sub/f").write_text("")
    (site.at / "piped/pipe").unlink()
    site.persist()
    (site.at / "marked").rename(site.at / "moved")
    (site.at / "left/f").rename(site.at / "f")
    site.persist()
    for name in "emptied", "theirs", "moved/sub":
        (site.at / name / "f").unlink()
    assert site.stored() == {"f": b"", **dict.fromkeys(
        ["emptied", "left", "never", "moved", "moved/sub", "piped", "theirs"],
        DIRECTORY)}


@only_s3
def test_a_directory_with_unlisted_entries_is_not_taken_for_lost(site):
    for name in "removed", "stays":
        site.put("d/" + name, b"")
    site.proxy.inject({"fault": "stall", "kind": "delete"})
    (site.at / "d/removed").unlink()
    acached.wait_for("the removal", site.proxy.held)
    assert os.listdir(site.at / "d") == ["stays"]
    site.proxy.release()
    site.proxy.clear()
    assert site.stored() == {"d": DIRECTORY, "d/stays": b""}


def test_an_empty_directory_has_the_time_of_its_marker(site):
    """One view lists each directory by itself, the other several at once."""
    def times(top):
        return [(top / name).stat().st_mtime_ns for name in names]

    names = ["d/%d%s" % (i, below) for below in ("/empty", "")
             for i in range(12)]
    for name in names:
        (site.at / name).mkdir(parents=True, exist_ok=True)
    site.persist()
    first = times(site.view(OPTION))
    walked = site.view(OPTION)
    assert tree(walked).keys() == {"d", *names}
    assert times(walked) == first


def test_real_entries_win_and_are_never_taken_for_links(site):
    ordinary = {"empty" + SUFFIX: b"", "large" + SUFFIX: b"x" * 4096,
                "binary" + SUFFIX: b"a\0b", SUFFIX: b"x",
                "twice" + 2 * SUFFIX: b"x"}
    real = {"d/file": b"real", "d/dir/f": b"", "d/large": b"", "d/binary": b""}
    for key, body in {**{"d/" + k: v for k, v in ordinary.items()}, **real,
                      **{"d/" + name + SUFFIX: b"target"
                         for name in ("file", "dir", "link")}}.items():
        site.put(key, body)
    expected = {**ordinary, "file": b"real", "dir": DIRECTORY, "dir/f": b"",
                "large": b"", "binary": b"", "link": "-> target"}
    assert tree(site.view(OPTION) / "d") == expected
    for name in [*expected, "link" + SUFFIX, "file" + SUFFIX, "empty"]:
        assert entry(site.at / "d" / name) == expected.get(name), name
    for name in "large", "binary":
        (site.at / "d" / name).unlink()
    (site.at / "d/file").rename(site.at / "d/renamed")
    shutil.rmtree(site.at / "d/dir")
    site.persist()
    assert tree(site.view(OPTION) / "d") == {
        **ordinary, "renamed": b"real", "link": "-> target"}


def test_a_link_replaces_no_ordinary_file(site):
    ordinary = {"large" + SUFFIX: b"x" * 4096, "binary" + SUFFIX: b"a\0b"}
    for key, body in ordinary.items():
        site.put(key, body)
    (site.at / "stored").symlink_to("target")
    site.persist()
    (site.at / "stored").rename(site.at / "binary")
    (site.at / "large").symlink_to("target")
    errors = site.cluster.fs("persist", "/m", check=False).stderr
    assert tree(site.view(OPTION)) == {**ordinary, "stored": "-> target"}
    for key in ordinary:
        assert key + " is not a symbolic link" in errors, errors


def test_a_file_larger_than_the_cache_replaces_a_link(cluster, bucket):
    """The rename comes from another mountpoint, so it commits nothing."""
    body = os.urandom(30 << 20)
    cluster.master_node("--set", "block.size=4M")
    cluster.worker_node("w", "--set", "worker.capacity=16M")
    cluster.wait_workers(1)
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint, "--writable",
                     "--write-type=through", OPTION)
    a, b = (pathlib.Path(cluster.fuse_node(name, "-o", "writable").at("m"))
            for name in "ab")
    (a / "last").symlink_to("old")
    cluster.fs("persist", "/m")
    with open(a / "new", "wb") as f:
        (b / "new").rename(b / "last")
        f.write(body)
    cluster.fs("persist", "/m")
    assert [o["Key"] for o in bucket.s3.list_objects_v2(
        Bucket=bucket.name)["Contents"]] == ["last"]
    same = body == bucket.s3.get_object(
        Bucket=bucket.name, Key="last")["Body"].read()
    assert same


def test_names_that_cannot_be_stored_are_refused_at_once(site):
    file, link = site.at / "file", site.at / ("l" * 244)
    file.write_text("x")
    link.symlink_to("t" * 4095)
    reserved, long = site.at / ("a" + SUFFIX), site.at / ("l" * 245)
    for code, change in [
            (errno.EINVAL, lambda _: reserved.write_text("x")),
            (errno.EINVAL, lambda _: reserved.symlink_to("x")),
            (errno.EINVAL, lambda _: reserved.mkdir()),
            (errno.EINVAL, lambda _: file.rename(reserved)),
            (errno.EINVAL, lambda _: os.link(file, reserved)),
            (errno.ENAMETOOLONG, lambda _: long.symlink_to("x")),
            (errno.ENAMETOOLONG, lambda _: link.rename(long))]:
        assert outcome(change, None) == code
    file.rename(site.at / ("f" * 255))
    assert site.stored() == {"f" * 255: b"x", link.name: "-> " + "t" * 4095}
    assert "reserved for symbolic links" in site.cluster.fs(
        "touch", "/m/a" + SUFFIX, check=False).stderr


def test_a_refresh_finds_what_others_have_changed(site):
    for name in "changed", "removed", "hidden", "same":
        (site.at / name).symlink_to("old")
    site.persist()
    site.put("changed" + SUFFIX, b"new")
    site.put("added" + SUFFIX, b"new")
    site.put("hidden", b"real")
    site.storage.remove(site.top + "/removed" + SUFFIX)

    def is_learned():
        site.cluster.fs("loadMetadata", "-R", "/m")
        return tree(site.at) == {"changed": "-> new", "added": "-> new",
                                 "hidden": b"real", "same": "-> old"}
    acached.wait_for("a refresh that is believed", is_learned, 60, 0.2)


@only_s3
def test_a_real_entry_on_another_page_wins(site):
    """The first page has the file `b.s` and the link object of `b`.  The second
    has the link object of `b.s` and the directory `b`."""
    keys = ["b.s", "b/f", *(name + SUFFIX for name in ("a", "b", "b.s", "c")),
            *("b.s-%03d" % i for i in range(1000))]
    site.storage.put_all({"%s/d/%s" % (site.top, key): b"t" for key in keys})
    top = site.view(OPTION) / "d"
    assert len(os.listdir(top)) == 1004
    assert [entry(top / name) for name in ("a", "b", "b.s", "c")] == [
        "-> t", DIRECTORY, b"t", "-> t"]


@only_s3
def test_requests_are_few_and_markers_only_for_empty_directories(site):
    site.persist()
    (site.at / "d/full").mkdir(parents=True)
    (site.at / "d/empty").mkdir()
    site.requests()
    for i in range(100):
        (site.at / "d/full" / str(i)).write_text("x")
    (site.at / "d/full/link").symlink_to("0")
    site.persist()
    counts = site.requests()
    # A slow machine may persist the two new directories while they are empty.
    assert 102 <= counts.pop("put") <= 104
    assert sum(counts.values()) <= 100 + 8  # Each upload checks its target.

    view = site.view(OPTION)
    assert (view / "d/full").is_dir()
    site.requests()
    assert len(tree(view / "d/full").keys() - {"link"}) == 100
    log = site.proxy.log()
    assert not [e for e in log if e[0] == "head"]
    assert len([e for e in log if SUFFIX in e[1]]) <= 1

    view = site.view(OPTION)
    site.requests()
    assert not os.path.lexists(view / "missing")
    assert site.requests() == {"head": 1, "list": 2}

    site.cluster.fs("copyFromLocal", __file__, "/m/d/kept")
    site.cluster.fs("mv", "/m/d", "/m/e")
    site.persist()
    listed = site.storage.client.list_objects_v2(
        Bucket=storages.s3.BUCKET, Prefix=site.top + "/")["Contents"]
    assert [o["Key"] for o in listed if o["Key"].endswith("/")] == [
        site.top + "/e/empty/"]


@only_s3
def test_a_link_waits_for_its_target_and_survives_restarts(site):
    (site.at / "step-1").write_text("1")
    (site.at / "last").write_text("a file at first")
    site.persist()
    site.proxy.inject({"fault": "stall", "kind": "put", "key": "step-2"})
    (site.at / "step-2").write_bytes(b"2" * (2 << 20))
    replace_with_link(site.at / "last", "step-2")
    (site.at / "step-1").unlink()
    (site.at / "other").mkdir()  # A directory waits for nothing.
    acached.wait_for("the upload", site.proxy.held)
    site.cluster.fs("persist", "/m/other")
    assert tree(site.view(OPTION)) == {
        "step-1": b"1", "last": b"a file at first", "other": DIRECTORY}

    site.proxy.inject({"fault": "stall", "kind": "delete", "key": "/last"})
    site.proxy.release()
    acached.wait_for("the link object", lambda: site.proxy.held() and any(
        e[0] == "put" and "last" + SUFFIX in e[1] for e in site.proxy.log()))
    site.cluster.kill_tree()
    site.proxy.clear()
    site.cluster.start("-o", "writable")
    site.cluster.fs("persist", "/m")
    assert site.objects() == {"step-2": b"2" * (2 << 20), "other": DIRECTORY,
                              "last" + SUFFIX: b"step-2"}


@only_s3
def test_a_link_that_cannot_be_read_is_an_error(site):
    site.put("d/link" + SUFFIX, b"target")
    site.proxy.inject({"fault": "status", "status": 403,
                       "code": "AccessDenied", "key": SUFFIX})
    assert "link" + SUFFIX in site.cluster.fs("ls", "/m/d", check=False).stderr
    site.proxy.clear()
    assert tree(site.at / "d") == {"link": "-> target"}


@only_s3
def test_a_gateway_follows_no_link_out_of_the_mount(site, workdir):
    for name in "other", "m/nested":
        source = pathlib.Path(workdir, name)
        source.mkdir(parents=True)
        (source / "f").write_text("secret")
        site.cluster.fs("mount", "/" + name, "file://%s" % source)
    links = {"inside": "../f", "root": "..", "up": "../../other/f",
             "late": "../d/../../other/f", "nested": "../nested/f",
             "chain": "up", "absolute": str(source / "f")}
    site.put("f", b"ours")
    for name, target in links.items():
        site.put("d/" + name + SUFFIX, target.encode())
    assert site.hdfs.get("/m/d/inside") == b"ours"
    assert site.hdfs.get("/m/d/root/f") == b"ours"
    assert site.hdfs.get("/m/nested/f") == b"secret"
    for name in links.keys() - {"inside", "root"}:
        assert site.hdfs.ask("OPEN", "/m/d/" + name).status == 404, name
        assert (site.at / "d" / name).read_text() == "secret"


@only_s3
def test_a_snapshot_has_links_and_empty_directories(site, workdir):
    (site.at / "empty").mkdir()
    (site.at / "f").write_text("x")
    (site.at / "link").symlink_to("f")
    snap = Snapshots(site.cluster, os.path.join(workdir, "manifests"))
    snap.create("/m", "s")
    replace_with_link(site.at / "link", "other")
    site.persist()
    assert tree(snap.mount("s")) == {
        "empty": DIRECTORY, "f": b"x", "link": "-> f"}
    snap.run("verify", "/manifests/s")


def test_a_bucket_notification_refreshes_a_link(cluster, bucket, workdir):
    key = pathlib.Path(workdir, "events.key")
    key.write_text("a-word-that-only-we-know")
    address = "127.0.0.1:%d" % free_ports(1)[0]
    cluster.start("--set", "master.http=" + address,
                  "--set", "master.events-key-file=%s" % key)
    bucket.put("d/f", b"")
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint, OPTION)
    assert tree(cluster.at("m/d")) == {"f": b""}
    for target in "added", "changed":
        bucket.put("d/link" + SUFFIX, target.encode())
        event = {"Records": [{"s3": {"bucket": {"name": bucket.name},
                                     "object": {"key": "d/link" + SUFFIX}}}]}
        with urllib.request.urlopen(
                "http://%s/events?key=%s" % (address, key.read_text()),
                json.dumps(event).encode(), timeout=60):
            acached.wait_for("the link", lambda target=target: entry(
                cluster.at("m/d/link")) == "-> " + target)
