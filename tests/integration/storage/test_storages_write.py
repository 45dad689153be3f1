"""Write behaviour that every writable storage must have, tested on each real
server (tests/lib/storages).  The tests call the drivers directly
(tests/lib/ufs_tool) and write through a mountpoint.

Use -k NAME to select one storage.
"""

import base64
import concurrent.futures
import contextlib
import errno
import functools
import json
import os
import pathlib
import random
import shutil
import socketserver
import struct
import subprocess
import tempfile
import threading
import urllib.parse

import acached
import google_auth
import pytest
import rgw
import storages
from storages.azure import CONTAINER, sas
from storages.s3 import BUCKET
from ufs_write import ATTRS, MTIME_NS, Stat, WriteDriver

MIB = 1 << 20
CHANGED = -5006
CONFLICT = -5008
REFUSED = -5012
ODD = "a b+c%20d&e=f?g#h<i>'\"ü;,@"


class Local(storages.Storage):
    name = "file"

    def start(self):
        """A test in platforms/ puts the storage on NFS."""
        if where := os.environ.get("FILE_STORAGE_DIR"):
            self.dir = tempfile.mkdtemp(dir=where)

    def writable(self, directory, port):
        os.makedirs(os.path.join(self.dir, directory), exist_ok=True)
        return storages.Mount("file://%s/%s" % (self.dir, directory), {})


ALL = {"file": Local, **{name: cls for name, cls in
                         storages.find_all().items() if cls.writable}}
RENAMING = ("file", "hdfs")


@pytest.fixture(scope="module")
def server_of():
    """Starts each server once, regardless of the order of the tests."""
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


def only(*names):
    return pytest.mark.parametrize("storage", names, indirect=True)


@pytest.fixture
def top(request):
    return request.node.originalname[5:45]


@pytest.fixture
def driver(storage, top, workdir):
    return WriteDriver(storage.writable(top, storage.port), workdir)


@pytest.fixture
def proxy(storage):
    with contextlib.closing(storage.proxy()) as made:
        yield made


def noise(size, seed=1):
    return random.Random(seed).randbytes(size)


def leftovers(storage, top):
    """The leftovers of puts, which listings do not show."""
    if storage.name == "file":
        return [name for _, _, names in os.walk(os.path.join(storage.dir, top))
                for name in names if name.startswith(".acached-")]
    if storage.name == "hdfs":
        listing = storage.server.call("GET", top, "LISTSTATUS")
        return [s["pathSuffix"] for s in listing["FileStatuses"]["FileStatus"]
                if s["pathSuffix"].startswith(".acached-")]
    if storage.name == "s3":
        return [u["Key"] for u in storage.client.list_multipart_uploads(
            Bucket=BUCKET, Prefix=top).get("Uploads", [])]
    return []


# ---- every storage ----

def test_a_put_has_the_version_that_is_listed(storage, driver):
    parts = (33 if storage.name == "gcs" else 17) * MIB + 3
    for size in parts, 0, 1, 100000, 8 * MIB:
        body = noise(size, size)
        written = driver.put("d/e/f", body, **ATTRS)
        assert not written.unsure
        driver.assert_is("d/e/f", body, written.version)
    assert list(driver.list("d/e")) == ["f"]
    name = ODD + "/" + ODD
    driver.assert_is(name, b"odd", driver.put(name, b"odd").version)


def test_a_put_that_fails_leaves_the_old_file(storage, top, driver):
    version = driver.put("f", b"old").version
    for size in 5, 13 * MIB:
        file = driver.file_of(noise(size))
        for keys, code in [({"fail_at": size - 1}, errno.EHOSTDOWN),
                           ({"cancel_at": size - 1}, errno.ECANCELED),
                           ({"forbidden": 1}, errno.ECANCELED)]:
            written = driver.do("put", "f", file=file, **keys)
            assert (written.code, written.unsure) == (-code, False), written
            assert top + "/f: " in written.why
            assert leftovers(storage, top) == []
    driver.assert_is("f", b"old", version)


def test_the_leftovers_of_a_killed_put_are_hidden_and_discarded(
        storage, top, driver):
    version = driver.put("f", b"old").version
    # Larger than the driver's buffers, so something has been sent when it dies.
    size = {"s3": 65, "azure": 65, "gcs": 33}.get(storage.name, 40) * MIB
    driver.run(driver.line("put", "f", file=driver.file_of(bytes(size)),
                           die_at=size - 1), status=9)
    if storage.name not in ("azure", "gcs"):
        acached.wait_for("its file", lambda: leftovers(storage, top), 60)
    assert list(driver.list()) == ["f"]
    for _ in range(2):
        driver.must("discard", "f")
        assert leftovers(storage, top) == []
    driver.assert_is("f", b"old", version)
    driver.assert_is("f", b"new", driver.put("f", b"new").version)


def test_a_file_is_moved_inside_the_storage(storage, driver):
    verb = "rename" if storage.name in RENAMING else "copy"
    for source, to, size in [("a", "d/e/b", 9 * MIB), (ODD, "d/" + ODD, 0),
                             ("c", "d/e/b", 7)]:
        body = noise(size)
        keys = {"version": driver.put(source, body).version, "size": size}
        before = driver.list("d")
        assert driver.do(verb, source, to=to, forbidden=1,
                         **keys).code == -errno.ECANCELED
        assert list(driver.list("d")) == list(before)
        moved = driver.must(verb, source, to=to, **keys)
        driver.assert_is(to, body, moved.version)
        if verb == "rename":
            assert moved.was == keys["version"]
            assert driver.stat(source) == -errno.ENOENT
    assert driver.do(verb, "none", to="x", **keys).code == -errno.ENOENT
    assert driver.stat("x") == -errno.ENOENT
    # Google's emulator ignores the condition.
    if verb == "copy" and storage.name != "gcs":
        driver.put("c", b"another")
        assert driver.do(verb, "c", to="x", **keys).code == CHANGED


def when(condition, tag):
    return {**ATTRS, "if": condition, "tag": tag}


@pytest.mark.parametrize("size", [0, 5, 8 * MIB + 1])
def test_a_put_honours_its_condition(storage, top, driver, size):
    name, body = "f%d" % size, noise(size)
    file = driver.file_of(body)
    assert driver.do("put", name, file=file, **when("1", 1)).code == CONFLICT
    assert driver.stat(name) == -errno.ENOENT
    first = driver.put(name, body, **when("absent", 2)).version
    # A retry of the same write is not a conflict.
    assert driver.put(name, body, **when("absent", 2)).version == first
    # A different write is a conflict, even with the same bytes.
    refused = driver.do("put", name, file=file,
                        **{**when("absent", 3), "mtime_ns": 10**18})
    assert refused.code == CONFLICT and "another writer" in refused.why
    body += b"more"
    second = driver.put(name, body, **when(first, 4)).version
    assert driver.put(name, body, **when(first, 4)).version == second
    # These bytes have the same length and time as those in the storage.
    assert driver.do("put", name, file=driver.file_of(body[:-1] + b"!"),
                     **when(first, 5)).code == CONFLICT
    driver.assert_is(name, body, second)
    assert leftovers(storage, top) == []


def test_a_staged_put_appears_only_when_it_is_published(storage, top, driver):
    old = driver.put("f", b"old").version
    large = (33 if storage.name == "gcs" else 9) * MIB
    files = {"f": b"newer", "d/e/" + ODD: noise(large), "g": noise(MIB + 1)}
    staged = {name: driver.stage(name, body, tag=len(body))
              for name, body in files.items()}
    for name, keys in staged.items():
        assert driver.do("publish", name, forbidden=1,
                         **keys).code == -errno.ECANCELED
    assert list(driver.list()) == ["f"]
    driver.assert_is("f", b"old", old)
    for name, keys in staged.items():
        first = driver.must("publish", name, **keys)
        again = driver.must("publish", name, **keys)
        assert (again.version, again.has_attrs) == (
            first.version, first.has_attrs)
        driver.assert_is(name, files[name], first.version)
        assert driver.put("h", b"x", **ATTRS).has_attrs == first.has_attrs
        assert driver.stat(name).kind == driver.stat("h").kind
    assert leftovers(storage, top) == []
    driver.must("discard", "f", **staged["f"])
    driver.assert_is("f", files["f"], driver.stat("f").version)


def test_publishing_honours_its_condition(storage, top, driver):
    old = driver.put("d/f", b"old").version
    keys = driver.stage("d/f", b"newer", **when(old, 1))
    assert driver.do("publish", "d/f",
                     **{**keys, "if": "absent"}).code == CONFLICT
    driver.assert_is("d/f", b"old", old)
    new = driver.must("publish", "d/f", **keys).version
    assert driver.must("publish", "d/f", **keys).version == new
    keys = driver.stage("d/f", b"newest", **when(new, 2))
    theirs = driver.put("d/f", b"theirs").version
    assert driver.do("publish", "d/f", **keys).code == CONFLICT
    driver.must("discard", "d/f", **keys)
    driver.assert_is("d/f", b"theirs", theirs)
    assert leftovers(storage, top) == []


def test_a_staged_put_that_is_gone_is_stale(storage, top, driver):
    if storage.name == "s3":  # Ceph answers with status 500.
        driver = driver.but({"s3.attempts": "2"})
    driver.put("d/f", b"old", **ATTRS)
    keys = driver.stage("d/f", b"new", tag=1)
    assert driver.do("publish", "d/f",
                     **{**keys, "receipt": "x"}).code == -errno.ESTALE
    driver.must("discard", "d/f", **keys)
    if storage.name == "azure":  # Only a write drops uncommitted blocks.
        driver.must("publish", "d/f", **driver.stage("d/f", b"old", tag=2))
    assert leftovers(storage, top) == []
    old = driver.stat("d/f").version
    assert driver.do("publish", "d/f", **keys).code == -errno.ESTALE
    driver.assert_is("d/f", b"old", old)
    driver.stage("d/f", b"its receipt is lost", tag=3)
    driver.must("discard", "d/f", tag=3, stage_dir="")
    assert leftovers(storage, top) == []


def test_a_staged_put_survives_other_changes(storage, driver):
    driver.put("run/last/f", b"old")
    keys, other = (driver.stage("run/last/f", b"new", stage_dir="run", tag=tag)
                   for tag in (1, 2))
    driver.must("discard", "run/last/f", **other)
    if storage.name in RENAMING:
        driver.must("rename", "run/last", to="run/old", mode="40755")
    elif storage.name != "azure":  # A delete drops uncommitted blocks.
        driver.must("remove", "run/last/f")
    driver.assert_is("run/last/f", b"new",
                     driver.must("publish", "run/last/f", **keys).version)


@only("file")
def test_a_staged_file_inherits_the_acl_of_its_target(storage, top, driver):
    root = pathlib.Path(storage.dir, top)
    body = noise(5 * MIB)
    keys = driver.stage("d/f", body)
    assert [p.stat().st_mode & 0o777 for p in root.iterdir()] == [0o600]
    (root / "d").mkdir()
    entries = [(1, 7, -1), (2, 4, os.getuid()), (4, 5, -1), (16, 5, -1),
               (32, 0, -1)]
    os.setxattr(root / "d", "system.posix_acl_default", struct.pack("<I", 2) +
                b"".join(struct.pack("<HHi", *entry) for entry in entries))
    driver.assert_is("d/f", body, driver.must("publish", "d/f", **keys).version)
    driver.put("d/g", b"x", **ATTRS)
    assert len({os.getxattr(root / "d" / name, "system.posix_acl_access")
                for name in "fg"}) == 1
    assert driver.do("stage", "d/e/f", file=driver.source,
                     stage_dir="").code == -errno.EOPNOTSUPP
    assert leftovers(storage, top) == []


@only("hdfs")
def test_what_hdfs_denies_to_anybody_is_private(storage, top, cluster):
    mount, server = storage.writable(top, storage.port), storage.server
    modes = {"open": "644", "own": "600", "team": "640", "barred": "644"}
    for name, permission in modes.items():
        server.put(f"{top}/{name}", b"x", permission=permission)
    server.call("PUT", top + "/barred", "MODIFYACLENTRIES",
                aclspec="user:eve:---")
    server.call("PUT", top + "/d", "MKDIRS", permission="750")
    server.call("PUT", top + "/own", "SETOWNER", owner="writer")
    cluster.start_writable()
    cluster.fs("mount", "--writable", "/m", *mount.words())
    cluster.fs("mount", "/all",
               *mount.but({"hdfs.ignore-modes": "true"}).words())

    def shown(point):
        return [os.stat(cluster.at(point, name)).st_mode & 0o777
                for name in (*modes, "d")]
    assert shown("m") == [0o644, 0o600, 0o600, 0o600, 0o700]
    assert shown("all") == [0o644] * 4 + [0o755]
    with open(cluster.at("m", "own"), "w") as f:
        f.write("new")
    cluster.fs("persist", "/m")
    assert server.status(top + "/own")["permission"] == "600"
    os.chmod(cluster.at("m", "own"), 0o640)
    cluster.fs("persist", "/m")
    cluster.fs("ls", "-f", "/m")
    assert shown("m")[1] == 0o640


@only("hdfs")
def test_a_staged_file_never_gets_another_group(storage, top, driver):
    driver.put("d/g", b"x")
    driver.must("publish", "d/g", **driver.stage("d/g", b"new"))
    status = storage.server.call("GET", top + "/d/g", "GETFILESTATUS")
    assert status["FileStatus"]["permission"] == "640"
    keys = driver.stage("d/f", b"new")
    storage.server.call("PUT", top + "/d", "SETOWNER", group="others")
    assert driver.do("publish", "d/f", **keys).code == -errno.ESTALE
    assert driver.do("stage", "d/e/f", file=driver.source,
                     stage_dir="").code == -errno.EOPNOTSUPP


def test_a_move_honours_its_condition(storage, driver):
    verb = "rename" if storage.name in RENAMING else "copy"
    old = driver.put("to", b"older").version
    theirs = driver.put("to", b"theirs").version
    for tag, to, condition in (1, "to", theirs), (2, "d/new", "absent"):
        body = b"ours %d" % tag
        keys = {"version": driver.put("f", body).version, "size": len(body)}
        for wrong in "absent", old:
            assert driver.do(verb, "f", to="to", **keys,
                             **when(wrong, 9)).code == CONFLICT
        moved = driver.must(verb, "f", to=to, **keys, **when(condition, tag))
        again = driver.do(verb, "f", to=to, **keys, **when(condition, tag))
        assert (again.code, again.version) == (
            (0, moved.version) if verb == "copy" else (-errno.ENOENT, ""))
        driver.assert_is(to, body, moved.version)


@only("file", "s3", "azure", "hdfs")
def test_one_of_many_exclusive_puts_wins(driver):
    def create(i):
        file = "%s%d" % (driver.source, i)
        pathlib.Path(file).write_bytes(b"%d" % i)
        return driver.do("put", "f", file=file, **when("absent", i))
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        results = list(pool.map(create, range(6)))
    codes = [written.code for written in results]
    assert sorted(codes) == [CONFLICT] * 5 + [0], results
    winner = codes.index(0)
    driver.assert_is("f", b"%d" % winner, results[winner].version)


def test_files_are_removed_many_at_a_time(driver):
    names = ["d/%d" % i for i in range(20)] + [ODD, "stays", "x/stays"]
    file = driver.file_of(b"x")
    rows = driver.run(*(driver.line("put", name, file=file, tag=i)
                        for i, name in enumerate(names)))
    assert {row[1] for row in rows} == {"0"}
    assert driver.do("remove", "stays", forbidden=1).code == -errno.ECANCELED
    for _ in range(2):
        driver.must("remove", "none/at/all", *names[:-2])
        driver.must("remove", "d", "x", "none", "stays", mode="40000")
    driver.must("remove", b"\xff", "none")
    assert sorted(driver.list()) == ["stays", "x"]
    assert list(driver.list("x")) == ["stays"]


@only("s3", "azure", "gcs")
def test_an_empty_object_is_a_marker_of_its_directory(driver):
    for name in "d", "d/f", "e":
        driver.must("put", name, file=driver.file_of(b""))
    assert driver.stat("d").kind[0] == driver.list()["d"].kind[0] == "d"
    assert driver.stat("e").kind[0] == driver.list()["e"].kind[0] != "d"
    driver.must("remove", "d/f")
    driver.must("remove", "d", mode="40000")
    assert list(driver.list()) == ["e"]


def test_directories_are_created_where_supported_or_configured(storage, driver):
    if storage.name not in RENAMING:
        for verb, mode in ("make", "40755"), ("set_attrs", "100644"):
            assert driver.do(verb, "d", mode=mode).code == -errno.EOPNOTSUPP
        assert driver.list() == {}
        driver = driver.but({storage.prefix + ".directory-markers": "true"})
    for _ in range(2):
        driver.must("make", "d/e", **{**ATTRS, "mode": "40750"})
    assert driver.stat("d/e").kind[0] == driver.list("d")["e"].kind[0] == "d"
    assert driver.list("d/e") == {}
    assert driver.do("make", "p", mode="10644").code == -errno.EOPNOTSUPP
    assert driver.do("make", "l", mode="120777", target="t").code == (
        0 if storage.name == "file" else -errno.EOPNOTSUPP)
    driver.must("remove", "d/e", mode="40000")
    assert driver.stat("d/e") == -errno.ENOENT


def test_a_name_that_cannot_be_stored_is_refused(storage, driver):
    written = driver.do("put", b"caf\xe9", file=driver.file_of(b"x"))
    if storage.name == "file":
        assert written.code == 0
        return
    assert written.code == -errno.EILSEQ and "UTF-8" in written.why
    version = driver.put("a", b"x").version
    assert driver.do("rename" if storage.name in RENAMING else "copy", "a",
                     to=b"caf\xe9", version=version).code == -errno.EILSEQ
    assert list(driver.list()) == ["a"]


@only(*(name for name in ALL if name != "file"))
def test_transient_errors_are_retried(storage, top, proxy, workdir):
    driver = WriteDriver(storage.writable(top, proxy.port), workdir)
    status, headers, text = storage.refusal(500, "InternalError")
    for size in 1000, 17 * MIB:
        proxy.clear()
        proxy.inject({"fault": "status", "status": status, "headers": headers,
                      "body": text, "kind": "any", "count": 1},
                     {"fault": "reset", "kind": "any", "after": 1, "count": 1})
        body = noise(size)
        version = driver.put("f", body).version
        assert proxy.counts()["status"]["500"]
        driver.assert_is("f", body, version)
        assert leftovers(storage, top) == []


@pytest.mark.parametrize("storage, status, code, want", [
    ("s3", 403, "InvalidObjectState", REFUSED),
    ("s3", 403, "AccessDenied</Code><Message>protected by object lock"
     "</Message><Code>AccessDenied", REFUSED),
    ("s3", 403, "AccessDenied", -errno.EACCES),
    ("s3", 400, "ExpiredToken", -errno.EACCES),
    ("s3", 403, "QuotaExceeded", -errno.EDQUOT),
    ("s3", 400, "Unheard", -errno.EIO),
    ("azure", 409, "BlobArchived", REFUSED),
    ("azure", 409, "BlobImmutableDueToLegalHold", REFUSED),
    ("azure", 409, "BlobBeingRehydrated", -errno.EACCES),
    ("gcs", 403, "retentionPolicyNotMet", REFUSED),
    ("gcs", 403, "AccessDenied", -errno.EACCES)], indirect=["storage"])
def test_only_known_errors_are_final(storage, top, proxy, workdir, status,
                                     code, want):
    driver = WriteDriver(storage.writable(top, proxy.port), workdir)
    status, headers, text = storage.refusal(status, code)
    proxy.inject({"fault": "status", "status": status, "headers": headers,
                  "body": text, "kind": "any", "key": top})
    assert driver.do("remove", "f").code == want


@only("s3")
def test_a_spill_to_r2_has_equal_parts(storage, top, driver, cluster):
    cluster.start("-o", "writable,write_type=through",
                  "--set", "worker.capacity=16M", "--set", "block.size=4M")
    body = noise(33 * MIB)
    with contextlib.closing(storage.proxy()) as proxy:
        mount = storage.writable(top, proxy.port).but({"s3.dialect": "r2"})
        cluster.fs("mount", "--writable", "/m", *mount.words())
        pathlib.Path(cluster.at("m/f")).write_bytes(body)
        assert sum("partNumber" in str(r) for r in proxy.log("put")) == 2
    driver.assert_is("f", body, driver.stat("f").version)


def test_a_file_larger_than_the_cache_arrives(storage, top, driver, cluster):
    old = driver.put("d/f", b"old")
    cluster.start("-o", "writable,write_type=through",
                  "--set", "worker.capacity=16M", "--set", "block.size=4M")
    cluster.fs("mount", "--writable", "/m", *driver.mount.words())
    body = noise((64 if storage.name in ("gcs", "hdfs") else 24) * MIB)

    with pytest.raises(OSError) as refused:
        with open(cluster.at("m/d/f"), "wb", buffering=0) as f:
            f.write(body)
            os.pwrite(f.fileno(), b"too late", 0)
    assert refused.value.errno == errno.ESPIPE
    driver.assert_is("d/f", b"old", old.version)
    acached.wait_for("no leftovers",
                     lambda: not leftovers(storage, top + "/d"), 60, 0.2)

    pathlib.Path(cluster.at("m/d/f")).write_bytes(body)
    assert list(driver.list("d")) == ["f"]
    driver.assert_is("d/f", body, driver.stat("d/f").version)
    assert leftovers(storage, top + "/d") == []
    same = pathlib.Path(cluster.at("m/d/f")).read_bytes() == body
    assert same


@only(*RENAMING)
def test_an_upload_follows_its_directory(storage, top, driver, cluster):
    driver.put("d/f", b"old")
    cluster.start("-o", "writable,write_type=through",
                  "--set", "worker.capacity=16M", "--set", "block.size=4M")
    cluster.fs("mount", "--writable", "/m", *driver.mount.words())
    body = noise(66 * MIB)

    with open(cluster.at("m/d/f"), "wb", buffering=0) as f:
        f.write(body[:24 * MIB])
        os.rename(cluster.at("m/d"), cluster.at("m/e"))
        f.write(body[24 * MIB:48 * MIB])
        os.rename(cluster.at("m/e"), cluster.at("m/g"))
        f.write(body[48 * MIB:])
    driver.assert_is("g/f", body, driver.stat("g/f").version)
    assert list(driver.list("")) == ["g"]
    assert leftovers(storage, top + "/g") == []


@only("file")
def test_a_log_does_not_conflict_with_itself(driver, cluster):
    cluster.start("-o", "writable")
    cluster.fs("mount", "--writable", "/m", *driver.mount.words())
    log = pathlib.Path(cluster.at("m/log"))
    for epoch in range(4):
        with log.open("a") as f:
            f.write(str(epoch))
        cluster.fs("persist", "/m")
        if epoch == 1:
            log = log.rename(log.with_name("renamed"))
            cluster.fs("persist", "/m")
    assert list(driver.list()) == ["renamed"]
    driver.assert_is("renamed", b"0123", driver.stat("renamed").version)


def test_what_a_mountpoint_writes_is_persisted(storage, top, driver, cluster):
    driver.put("old/kept", b"kept")
    driver.put("old/gone", b"gone")
    driver.put("tree/a/b", b"b")
    cluster.start("-o", "writable")
    cluster.fs("mount", "--writable", "/m", *driver.mount.words())
    at = pathlib.Path(cluster.at("m"))
    files = {"large": noise(9 * MIB), "empty": b"", "sub/" + ODD: b"odd"}
    (at / "old/sub").mkdir()
    for name, body in files.items():
        (at / "old" / name).write_bytes(body)
    cluster.fs("persist", "/m")
    (at / "old/gone").unlink()
    shutil.rmtree(at / "tree")
    (at / "old").rename(at / "new")
    (at / "new/large").chmod(0o600)
    (at / "new/empty").rename(at / "new/renamed")
    files["renamed"], files["kept"] = files.pop("empty"), b"kept"
    cluster.fs("persist", "/m")

    assert list(driver.list()) == ["new"]
    assert sorted(driver.list("new")) == ["kept", "large", "renamed", "sub"]
    for name, body in files.items():
        path = "new/" + name
        driver.assert_is(path, body, driver.stat(path).version)
    assert leftovers(storage, top) == []

    def stats():
        return {name: (s.st_ino, s.st_mode, s.st_size, s.st_mtime_ns,
                       json.loads(cluster.fs("stat", "--json", "/m/new/" +
                                             name).stdout)["id"])
                for name in files for s in [(at / "new" / name).stat()]}
    before = stats()
    for name in "new/theirs", "new/sub/theirs":
        driver.put(name, b"")

        def is_learned(name=name):
            cluster.fs("loadMetadata", "-R", "/m")
            return "theirs" in os.listdir((at / name).parent)
        acached.wait_for("a refresh that is believed", is_learned, 60, 0.2)
    assert stats() == before
    assert os.listdir(at) == ["new"]
    assert all((at / "new" / name).read_bytes() == body
               for name, body in files.items())


@only("azure")
def test_a_sas_writes_what_it_permits(driver):
    driver = driver.but({"azure.key": None, "azure.sas": sas("rl")})
    refused = driver.do("put", "f", file=driver.file_of(b"x"))
    assert refused.code == -errno.EACCES and "sp=rcwdl" in refused.why
    driver = driver.but({"azure.sas": sas("rcwdl")})
    body = noise(9 * MIB)
    copied = driver.must("copy", "f", to="g", size=len(body),
                         version=driver.put("f", body).version)
    driver.must("remove", "f")
    driver.assert_is("g", body, copied.version)


@only("azure")
def test_blocks_of_another_program_stop_no_upload(storage, top, driver):
    body = noise(17 * MIB)
    for theirs in b"1", b"000001", b"x" * 36:
        name = "f%d" % len(theirs)
        storage.call("PUT", "%s/%s/%s" % (CONTAINER, top, name),
                     urllib.parse.urlencode({
                         "blockid": base64.b64encode(theirs), "comp": "block"}),
                     b"theirs")
        driver.assert_is(name, body, driver.put(name, body).version)


@only("azure")
def test_a_marker_with_a_slash_is_removed_with_its_directory(
        storage, top, driver):
    storage.put(top + "/d/", b"")
    assert list(driver.list()) == ["d"]
    driver.must("remove", "d", mode="40000")
    assert driver.list() == {}


@only("s3", "azure", "gcs")
def test_a_tagged_copy_is_recognized(driver):
    source = driver.put("a", b"x").version
    version = driver.must("copy", "a", to="b", version=source, size=1, tag=1,
                          tagged=1).version
    driver.assert_is("b", b"x", version)
    assert driver.must("recognize", "b", size=1, tag=1).version == version
    assert not driver.must("recognize", "b", size=1, tag=2).version


@only("azure")
def test_a_conditional_copy_keeps_blob_metadata(storage, top, driver):
    metadata = {"meta-zed": "1", "meta-a_b": "2", "meta-ab": "3"}
    storage.put(top + "/a", b"x", metadata)
    driver.must("copy", "a", to="b", version=driver.stat("a").version, size=1,
                **when("absent", 1))
    copy = storage.call("HEAD", "%s/%s/b" % (CONTAINER, top))
    assert {name: copy["x-ms-" + name] for name in metadata} == metadata


@only("gcs")
def test_only_writes_get_a_token_that_may_write(storage, driver):
    storage.auth.tokens.clear()
    driver.list()
    assert [t[1] for t in storage.auth.tokens.values()] == [google_auth.READ]
    driver.put("f", b"x")
    assert google_auth.WRITE in [t[1] for t in storage.auth.tokens.values()]


# ---- storages with real directories ----

@only(*RENAMING)
def test_directories_are_renamed_and_attributes_set(driver):
    version = driver.put("d/f", b"bytes", **ATTRS).version
    assert driver.stat("d/f").mtime_ns == MTIME_NS
    driver.put("full/g", b"")
    assert driver.do("rename", "d", to="full").code == -errno.ENOTEMPTY
    assert driver.do("put", "full", file=driver.source).code == -errno.EISDIR
    assert driver.do("put", "d/f/x", file=driver.source).code == -errno.ENOTDIR
    driver.must("rename", "d", to="x/y")
    driver.assert_is("x/y/f", b"bytes", version)
    changed = driver.must("set_attrs", "x/y/f",
                          **{**ATTRS, "mtime_ns": 10**18})
    assert changed.was == version
    driver.assert_is("x/y/f", b"bytes", changed.version)
    assert driver.stat("x/y/f").mtime_ns == 10**18
    assert driver.do("set_attrs", "none", **ATTRS).code == -errno.ENOENT


# ---- S3 ----

def test_an_error_reply_before_the_end_of_the_body_is_received(workdir):
    """The server closes with bytes unread, which resets the connection."""
    text = b"<Error><Code>QuotaExceeded</Code></Error>"

    class Hasty(socketserver.BaseRequestHandler):
        def handle(self):
            self.request.recv(100000)
            self.request.sendall(b"HTTP/1.1 403 No\r\nContent-Length: %d\r\n"
                                 b"\r\n%s" % (len(text), text))
            self.request.close()

    with socketserver.TCPServer(("127.0.0.1", 0), Hasty) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            driver = WriteDriver(storages.Mount("s3://bucket", {
                "s3.endpoint": "http://127.0.0.1:%d" % server.server_address[1],
                "s3.anonymous": "true", "s3.attempts": 4}), workdir)
            file = driver.file_of(bytes(8 * MIB))
            rows = driver.run(*[driver.line("put", "f", file=file)] * 10)
        finally:
            server.shutdown()
    assert [int(row[1]) for row in rows] == [-errno.EDQUOT] * 10, rows


@only("s3")
def test_a_long_put_takes_little_memory(driver):
    with open(driver.source, "wb") as f:
        f.truncate(160 * MIB)
    version = driver.must("put", "f", file=driver.source).version
    assert driver.peak_kib < 110 << 10 or "ASAN_OPTIONS" in os.environ
    assert version.endswith("-20")
    driver.must("remove", "f")


@only("s3")
def test_uploads_of_other_keys_are_not_discarded(storage, top, driver):
    for key in "f", "f2", "f/g", ODD:
        storage.client.create_multipart_upload(Bucket=BUCKET,
                                               Key=top + "/" + key)
    driver.must("discard", "f")
    driver.must("discard", ODD)
    assert sorted(leftovers(storage, top)) == [top + "/f/g", top + "/f2"]


@only("s3")
def test_a_completion_whose_reply_is_lost(storage, top, proxy, workdir):
    driver = WriteDriver(storage.writable(top, proxy.port), workdir)
    proxy.inject({"fault": "reset-body", "kind": "post", "after": 1,
                  "count": 1})
    body = noise(9 * MIB)
    written = driver.put("f", body)
    assert written.unsure and len(proxy.log("post")) == 3
    driver.assert_is("f", body, written.version)


@only("s3")
def test_a_conditional_copy_keeps_metadata(storage, top, driver):
    driver = driver.but({"s3.copy-cutoff": "5M"})
    for size in 5, 6 * MIB:
        body, to = noise(size), "b%d" % size
        etag = storage.client.put_object(
            Bucket=BUCKET, Key=top + "/a", Body=body, ContentType="image/png",
            Metadata={"color": "red"})["ETag"].strip('"')
        keys = {"to": to, "version": etag, "size": size}
        version = driver.must("copy", "a", **keys, **when("absent", 1)).version
        assert driver.must("copy", "a", **keys,
                           **when("absent", 1)).version == version
        assert driver.do("copy", "a", **keys,
                         **when("absent", 2)).code == CONFLICT
        driver.assert_is(to, body, version)
        head = storage.client.head_object(Bucket=BUCKET, Key=top + "/" + to)
        assert (head["ContentType"], head["Metadata"]["color"]) == (
            "image/png", "red")
    assert leftovers(storage, top) == []


@only("s3")
def test_a_copy_in_parts_keeps_metadata(storage, top, driver):
    body = noise(11 * MIB)
    etag = storage.client.put_object(
        Bucket=BUCKET, Key=top + "/a", Body=body, ContentType="image/png",
        Metadata={"color": "red"})["ETag"].strip('"')
    driver = driver.but({"s3.copy-cutoff": "5M"})
    assert driver.do("copy", "a", to="b", version="0" * 32,
                     size=len(body)).code == CHANGED
    version = driver.must("copy", "a", to="b", version=etag,
                          size=len(body)).version
    assert version.endswith("-3")
    driver.assert_is("b", body, version)
    head = storage.client.head_object(Bucket=BUCKET, Key=top + "/b")
    assert (head["ContentType"], head["Metadata"]) == (
        "image/png", {"color": "red"})


@only("s3")
def test_attributes_go_into_metadata(storage, top, driver):
    owner = {**ATTRS, "uid": 1234, "gid": 56}
    for whose, mode, mtime, size in [
            ("s3fs", "33184", "1500000000.123000000", 9 * MIB),
            ("rclone", "100640", "1500000000.123", 5)]:
        plain, driver = driver, driver.but({"s3.metadata": whose})
        body, key = noise(size), top + "/" + whose
        written = driver.put(whose, body, **owner)
        assert written.has_attrs
        tag = {"acached-tag": "%016x" % 7} if size > 8 * MIB else {}
        assert storage.client.head_object(Bucket=BUCKET, Key=key)[
            "Metadata"] == {"uid": "1234", "gid": "56", "mode": mode,
                            "mtime": mtime, **tag}
        assert driver.stat(whose) == driver.list()[whose] == Stat(
            "f:640:1234:56", size, MTIME_NS, written.version)
        changed = driver.must("set_attrs", whose, **{**owner, "mode": "100755"})
        assert changed.has_attrs and changed.was == written.version
        driver.assert_is(whose, body, changed.version)
        assert driver.list()[whose].kind == "f:755:1234:56"
        driver = plain
        assert driver.stat(whose).kind == "f:0:-1:-1"


@only("s3")
@pytest.mark.skipif(not shutil.which("rclone"), reason="rclone is missing")
def test_metadata_is_that_of_rclone(storage, top, driver):
    os.utime(driver.file_of(b"x"), ns=(MTIME_NS, MTIME_NS))
    os.chmod(driver.source, 0o640)
    subprocess.run(
        ["rclone", "copyto", "-M", "--config=/dev/null", "--s3-provider=Ceph",
         "--s3-endpoint", storage.server.endpoint, "--s3-access-key-id",
         rgw.ACCESS_KEY, "--s3-secret-access-key", rgw.SECRET_KEY,
         driver.source, ":s3:%s/%s/theirs" % (BUCKET, top)],
        check=True, env=rgw.clean_env(), timeout=60)
    driver = driver.but({"s3.metadata": "rclone"})
    driver.put("ours", b"x", **ATTRS)
    ours, theirs = (storage.client.head_object(
        Bucket=BUCKET, Key=top + "/" + name)["Metadata"]
        for name in ("ours", "theirs"))
    assert len(ours) == 4 and ours.items() <= theirs.items()
    assert driver.stat("ours") == driver.stat("theirs")
