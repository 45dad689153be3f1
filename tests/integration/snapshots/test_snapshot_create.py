"""`fs snapshot create` and `fs snapshot verify`."""

import contextlib
import json
import os
import pathlib
import signal
import stat
import subprocess

import acached
import manifest
import odd_keys
import pages
import pytest
import storages
from quorum import Masters
from s3proxy import S3Proxy
from snapshots import Snapshots


def entries(snap, name):
    """Reads the manifest from its storage, where it must be by now."""
    read = manifest.read((snap.manifests / name).read_bytes())
    return {e.path: e for e in read.entries}


def problems(snap, name, *more):
    p = snap.run("verify", "--json", "/manifests/" + name, *more, check=False)
    assert p.returncode in (0, 1), p.stderr
    found = {f["path"]: f["problem"] for f in json.loads(p.stdout)}
    assert p.returncode == bool(found)
    return found


def start_create(cluster, *words):
    return subprocess.Popen(
        [cluster.program, "fs", "snapshot", "create", *words],
        env=cluster.env(), stdout=subprocess.PIPE, text=True)


def test_verify_finds_what_the_storage_has_lost(snap, bucket, clusters):
    def delete(key, **more):
        bucket.s3.delete_object(Bucket=bucket.name, Key="set/" + key, **more)

    def put(*keys, body=b"old"):
        return [bucket.put("set/" + key, body) for key in keys]

    names = "same", "d/changed", "d/gone\033", "d/e/expired"
    put(*names)
    bucket.put("settle", b"")
    snap.mount_bucket("/s3", bucket)
    said = snap.run("create", "/s3/set", "/manifests/plain").stdout
    assert "not one instant" in said and "does not keep old bytes" in said
    snap.cluster.fs("ls", "-R", "/s3")
    again = snap.run("create", "/s3/set", "/manifests/again", "--json")
    assert json.loads(again.stdout)["digest"] in said
    assert "not one instant" in again.stderr
    assert problems(snap, "plain") == {}

    snap.mount_bucket("/s3", bucket, versioned=True)
    version = put(*names)[-1]["VersionId"]
    made = snap.create("/s3/set", "versioned")
    assert (made["old_bytes"], made["files"], made["uri"]) == \
        ("kept", 4, bucket.uri + "/set")
    put("d/changed", "d/e/expired", "added", body=b"new")
    delete("d/gone\033")
    assert problems(snap, "versioned") == {}
    delete("d/e/expired", VersionId=version)

    other = Snapshots(clusters("other").start(mountpoint=False), snap.manifests)
    p = other.run("verify", "/manifests/plain", check=False)
    assert p.returncode == 3 and "no mount contains" in p.stderr
    other.cluster.mount_s3("/x/y", bucket.name + "/set", bucket.proxy.endpoint)
    bucket.proxy.reset()
    assert problems(other, "versioned") == {"d/e/expired": "expired"}
    assert len(bucket.proxy.log()) == 1 + 3
    bucket.proxy.reset()
    assert len(problems(other, "versioned", "--no-read")) == 1
    assert len(bucket.proxy.log()) == 1
    assert problems(other, "plain", "--from", "/x/y") == {
        "d/changed": "changed", "d/e/expired": "changed",
        "d/gone\033": "missing"}
    assert "missing d/gone\\033\n" in other.run(
        "verify", "/manifests/plain", check=False).stdout

    damaged = bytearray((snap.manifests / "plain").read_bytes())
    damaged[len(damaged) // 2] ^= 1
    (snap.manifests / "damaged").write_bytes(damaged)
    p = other.run("verify", "/manifests/damaged", check=False)
    assert p.returncode == 3 and "/manifests/damaged" in p.stderr


def test_verify_fails_where_reading_does(snap, rgw, bucket):
    arn = "arn:aws:s3:::" + bucket.name
    bucket.s3.put_bucket_policy(Bucket=bucket.name, Policy=json.dumps({
        "Version": "2012-10-17", "Statement": [{
            "Effect": "Allow", "Principal": "*",
            "Action": ["s3:List*", "s3:GetObject"],
            "Resource": [arn, arn + "/open/*"]}]}))
    for key in "open/same", "open/changed", "closed/f":
        bucket.put(key, b"old")
    snap.cluster.fs("mount", "/s3", bucket.uri, "-o", "s3.anonymous=true",
                    "-o", "s3.endpoint=" + bucket.proxy.endpoint)
    assert snap.create("/s3", "v1")["versioned_files"] == 3
    assert problems(snap, "v1") == {"closed/f": "unreadable"}
    bucket.put("open/changed", b"new")
    assert (snap.mount("v1") / "open/same").read_text() == "old"
    assert "after the snapshot" in snap.cluster.fs(
        "cat", "/v1/open/changed", check=False).stderr


@pytest.mark.parametrize("files", [
    1, pytest.param(1025, marks=pytest.mark.full)])
def test_verify_tells_a_refusal_from_an_outage(snap, bucket, files):
    for i in range(files):
        bucket.put(str(i), b"x")
    snap.mount_bucket("/s3", bucket, "--option=s3.attempts=1")
    snap.create("/s3", "v1")
    bucket.proxy.inject({"fault": "status", "status": 403,
                         "code": "InvalidObjectState"})
    assert list(problems(snap, "v1").values()) == ["unreadable"] * files
    bucket.proxy.reset()
    bucket.proxy.inject({"fault": "status", "status": 503})
    p = snap.run("verify", "/manifests/v1", check=False)
    assert (p.returncode, p.stdout) == (3, "") and "503" in p.stderr
    assert len(bucket.proxy.log()) < 200


@pytest.mark.parametrize("kind", ["s3", "file"])
def test_times_are_those_of_the_live_mount(snap, bucket, tmp_path, kind):
    def times(top):
        return {p.relative_to(top): p.lstat().st_mtime_ns
                for p in top.rglob("*")}

    for key in "empty/", "marked/f", "marked/", "a/b/f", "touched/f", "z/":
        bucket.put(key, b"")
        (tmp_path / os.path.dirname(key)).mkdir(parents=True, exist_ok=True)
        (tmp_path / key).touch()
    if kind == "s3":
        snap.mount_bucket("/live", bucket, "--writable")
    else:
        snap.cluster.fs("mount", "--writable", "/live", tmp_path)
    live = pathlib.Path(snap.cluster.at("live"))
    unlisted = snap.create("/live", "v0")["digest"]
    assert times(snap.mount("v0")) == times(live)
    assert snap.create("/live", "again")["digest"] == unlisted
    subprocess.run("mkdir -p new/d new/none; echo > new/d/f; ln -s d new/link;"
                   "touch -d 2001-02-03 touched/f a/b",
                   shell=True, check=True, cwd=live)
    snap.create("/live", "v1")
    assert times(snap.mount("v1")) == times(live)


def test_no_umask_locks_the_team_out(snap, tmp_path):
    (tmp_path / "team/set").mkdir(parents=True)
    (tmp_path / "team/set/f").touch(0o644)
    snap.cluster.fs("mount", "/live", tmp_path)
    before = os.umask(0o077)
    try:
        snap.create("/live/team/set", "v1")
    finally:
        os.umask(before)
    assert (snap.manifests / "v1").stat().st_mode & 0o777 == 0o644
    (tmp_path / "team").chmod(0o750)
    snap.cluster.fs("ls", "-f", "/live")
    top = snap.mount("v1")
    # The file may have another group than the team's.
    assert [p.stat().st_mode & 0o777 for p in (top, top / "f")] == \
        [0o750, 0o644]


def test_names_are_those_of_the_live_mount(snap, bucket):
    keys = [key for row in odd_keys.KEYS for key in row[0]]
    for key in keys + ["d/.acached-0123456789abcdef.spill"]:
        bucket.put(key, odd_keys.body(key.encode()))
    snap.mount_bucket("/s3", bucket)
    p = snap.run("create", "/s3", "/manifests/odd")
    wanted = odd_keys.Expected(keys)
    assert set(map(os.fsencode, entries(snap, "odd"))) == \
        {*wanted.files, *wanted.dirs}
    assert "skipped a//b" in p.stderr and "Names skipped" in p.stdout
    assert problems(snap, "odd") == {}


def test_writes_and_permissions_are_recorded(snap, bucket):
    fs = snap.cluster.fs
    for key in "before/f", "removed", "private/f", "secret", "acl":
        bucket.put(key, b"x")
    snap.mount_bucket("/s3", bucket, "--writable")
    top = pathlib.Path(snap.cluster.at("s3"))
    (top / "before").rename(top / "after")
    (top / "removed").unlink()
    (top / "empty").mkdir()
    (top / "cached").mkdir()
    fs("setWriteType", "/s3/cached", "must_cache")
    (top / "cached/f").write_text("cached")
    (top / "cached/link").symlink_to("f")
    fs("chmod", "750", "/s3/private", "/s3")
    fs("chmod", "600", "/s3/secret")
    fs("chown", "1234:99", "/s3/private", "/s3/secret")
    fs("setfacl", "--force", "-m", "user:77:---", "/s3/acl")
    (top / "new").write_text("new")
    (top / "out").symlink_to("../x")
    assert "hides out: " in snap.run("create", "/s3", "/manifests/v1").stderr
    got = entries(snap, "v1")
    assert sorted(got) == ["", "acl", "after", "after/f", "cached", "cached/f",
                           "cached/link", "empty", "new", "out", "private",
                           "private/f", "secret"]
    assert (got["cached/f"].size, got["cached/link"].target) == (6, "f")
    assert [stat.S_IMODE(got[name].mode) for name in (
        "", "private", "secret", "acl")] == [0o750, 0o750, 0o600, 0o600]
    assert (got["private"].gid, got["secret"].uid) == (99, 1234)
    assert stat.S_IMODE((snap.manifests / "v1").stat().st_mode) == 0o600
    assert snap.run("verify", "/manifests/v1").stderr == ""
    fs("chmod", "600", "/s3/after/f")
    assert "after/f has a wider" in snap.run("verify", "/manifests/v1").stderr

    assert (snap.mount("v1") / "cached/link").read_text() == "cached"
    assert "in a snapshot" in snap.refusal("create", "/v1", "/manifests/v2")
    assert "is mounted at /v1" in \
        snap.refusal("create", "--force", "/s3", "/manifests/v1")

    # Another process holds it, since every close of a descriptor commits.
    with subprocess.Popen(["tee", top / "unclosed"], stdin=subprocess.PIPE):
        acached.wait_for("the file", (top / "unclosed").exists)
        assert "/s3/unclosed: its writer has not closed it" in \
            snap.refusal("create", "/s3", "/manifests/v2")


def test_a_mode_of_zero_stays_closed(snap, bucket):
    for key in "f", "d/f":
        bucket.put(key, b"x")
    snap.mount_bucket("/s3", bucket, "--writable")
    snap.cluster.fs("chmod", "000", "/s3/f", "/s3/d")
    snap.create("/s3", "v1")
    top = snap.mount("v1")
    assert [(top / name).stat().st_mode & 0o777 for name in "fd"] == [0, 0]


def test_the_writer_gets_the_digest_that_others_get(snap, bucket):
    snap.mount_bucket("/s3", bucket, "--writable")
    subprocess.run("umask 002; mkdir -p new/set/d; touch new/set/d/f",
                   shell=True, check=True, cwd=snap.cluster.at("s3"))
    snap.cluster.fs("persist", "/s3")
    bucket.proxy.inject({"fault": "latency", "kind": "put", "ms": 200})
    snap.cluster.fs("mv", "/s3/new", "/s3/final")
    made = snap.create("/s3/final/set", "v1", "--ufs-times")
    assert made["files"] == 1
    snap.cluster.fs("persist", "/s3")
    snap.cluster.fs("unmount", "/s3")
    snap.mount_bucket("/other", bucket)
    assert snap.create("/other/final/set", "v2")["digest"] == made["digest"]


def test_a_renamed_directory_is_complete(snap, bucket):
    for key in "new/f", "new/d/f", "slow/f":
        bucket.put(key, b"x")
    snap.mount_bucket("/s3", bucket, "--writable")
    c = snap.cluster
    c.fs("ls", "/s3")
    # This listing keeps the rename from being settled.
    bucket.proxy.inject({"fault": "stall", "kind": "list", "count": 1})
    with subprocess.Popen([c.program, "fs", "ls", "-f", "/s3"], env=c.env()):
        acached.wait_for("the listing", bucket.proxy.held)
        c.fs("mv", "/s3/new", "/s3/final")
        made = snap.create("/s3", "v1")
        bucket.proxy.release()
    assert (made["files"], made["skipped"]) == (3, 0)


def test_a_rename_out_of_the_tree_is_awaited(snap, bucket):
    for key in "set/f", "set/d/f":
        bucket.put(key, b"x")
    snap.mount_bucket("/s3", bucket, "--writable")
    bucket.proxy.inject({"fault": "latency", "kind": "put", "ms": 500})
    snap.cluster.fs("mv", "/s3/set/d", "/s3/out")
    assert snap.create("/s3/set", "v1")["files"] == 1


def test_a_rename_during_the_listing_is_an_error(snap, bucket):
    bucket.put("d/f", b"x")
    snap.mount_bucket("/s3", bucket, "--writable")
    snap.cluster.fs("ls", "-R", "/s3")
    bucket.proxy.inject({"fault": "stall", "kind": "list", "count": 1},
                        {"fault": "status", "kind": "put"})
    with start_create(snap.cluster, "/s3", "/manifests/v1") as p:
        acached.wait_for("the listing", bucket.proxy.held)
        snap.cluster.fs("mv", "/s3/d", "/s3/e")
        bucket.proxy.release()
        p.communicate()
    bucket.proxy.inject()
    assert p.returncode == 1 and not os.listdir(snap.manifests)


def test_outdated_owners_are_not_recorded(snap, bucket):
    def put(key, uid, mode):
        bucket.s3.put_object(Bucket=bucket.name, Key=key, Body=uid, Metadata={
            "uid": uid, "gid": uid, "mode": str(stat.S_IFREG | mode)})

    for key in "seen", "given":
        put(key, "12", 0o600)
    snap.mount_bucket("/s3", bucket, "--writable", "-o", "s3.metadata=s3fs")
    snap.cluster.fs("ls", "/s3")
    snap.cluster.fs("chown", "13", "/s3/given")
    snap.cluster.fs("persist", "/s3")
    for key in "seen", "given":
        put(key, "56", 0o640)
    snap.create("/s3", "v1")
    assert {(e.uid, e.gid, e.mode) for e in entries(snap, "v1").values()
            if e.path} == {(56, 56, 0o100640)}


def test_refused_changes(snap, bucket):
    bucket.put("set/f", b"x")
    snap.mount_bucket("/s3", bucket, "--writable")
    bucket.proxy.inject({"fault": "status", "kind": "put", "key": "refused",
                         "status": 400, "code": "KeyTooLongError"})
    assert "/s3/refused is only in the cache" in \
        snap.refusal("create", "/s3/set", "/s3/refused")
    pathlib.Path(snap.cluster.at("s3/set/refused")).write_text("x")
    assert "cannot include /s3/set/refused" in \
        snap.refusal("create", "/s3/set", "/manifests/v1")
    made = snap.create("/s3/set", "v1", "--partial")
    assert (made["files"], made["left_out"]) == (1, 1)


def test_deferred_closes_and_many_links(cluster, workdir, bucket):
    cluster.start("-o", "writable,async_close")
    snap = Snapshots(cluster, os.path.join(workdir, "manifests"))
    snap.mount_bucket("/s3", bucket, "--writable")
    top = pathlib.Path(cluster.at("s3"))
    for i in range(1010):  # more than one reply names
        (top / str(i)).symlink_to("f0")
    for i in range(10):
        (top / ("f%d" % i)).write_text("x")
    made = snap.create(top, "v1")
    assert (made["links"], made["files"], made["bytes"]) == (1010, 10, 10)


def test_modes_in_object_metadata(snap, bucket):
    for key in "a", "d/b":
        bucket.s3.put_object(Bucket=bucket.name, Key=key, Metadata={
            "uid": "12", "gid": "34", "mode": str(0o100640)})
    snap.mount_bucket("/s3", bucket, "-o", "s3.metadata=s3fs")
    snap.create("/s3", "v1")
    e = entries(snap, "v1")["d/b"]
    assert (e.mode, e.uid, e.gid) == (0o100640, 12, 34)
    bucket.proxy.reset()
    assert problems(snap, "v1") == {}
    assert not bucket.proxy.log("head")


def test_mistakes_are_refused_before_the_listing(snap, bucket):
    for key in "set/f", "set/inner/hidden":
        bucket.put(key, b"x")
    snap.mount_bucket("/s3", bucket)
    (snap.manifests / "taken").write_text("mine")
    bucket.proxy.reset()
    for source, name, message in (
            ("/s3", "/manifests/taken", "--force"),
            ("/s3", "/manifests", "is a directory"),
            ("/s3", "/manifests/none/v1", "/manifests/none does not exist"),
            ("/s3", "/s3/v1", "read-only"),
            ("/s3", "/v1", "/v1 is outside all mounts"),
            ("/", "/manifests/v1", "/ is outside all mounts"),
            ("/s3/none", "/manifests/v1", "/s3/none: No such file"),
            ("/s3/set/f", "/manifests/v1", "is not a directory")):
        assert message in snap.refusal("create", source, name)
    assert not [r for r in bucket.proxy.log() if "version" in r[1]]
    assert os.listdir(snap.manifests) == ["taken"]
    assert (snap.manifests / "taken").read_text() == "mine"

    snap.cluster.mount_s3("/s3/set/nested", bucket.name + "/set/inner",
                          bucket.proxy.endpoint, "--writable")
    bucket.put("set/nested/shadowed", b"x")
    assert "/s3/set/nested: it is another mount" in \
        snap.refusal("create", "/s3", "/manifests/v1")
    first = snap.create("/s3", "taken", "--partial", "--force")
    assert (first["files"], first["left_out"]) == (2, 1)
    for _ in range(2):  # A manifest inside the tree does not list itself.
        assert snap.json("create", "-pf", "/s3", "/s3/set/nested/m")[
            "digest"] == first["digest"]


def test_a_directory_is_walked_in_pages(snap, workdir):
    top = pathlib.Path(workdir, "source")
    names = ["d%d/e/f" % i for i in range(40)] + \
        ["many/%d" % i for i in range(1100)]
    for name in names:
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text("x")
    for i in range(200):  # These do not fit into one reply.
        (top / "d0" / str(i)).symlink_to("x" * 4000)
    os.mkfifo(top / "pipe")
    snap.cluster.fs("mount", "/local", "file://%s" % top)
    (top / "d1/e/f").write_text("unsettled")
    made = snap.create("/local", "v1")
    assert (made["files"], made["links"], made["skipped"]) == (1140, 200, 1)
    assert set(names) < set(entries(snap, "v1"))
    assert (snap.manifests / "v1").stat().st_ctime >= \
        (top / "d1/e/f").stat().st_ctime + 2
    (top / "d1/e/f").write_text("different")
    (top / "d2").rename(top / "moved")
    assert problems(snap, "v1") == {"d1/e/f": "changed", "d2/e/f": "missing"}


def test_a_token_is_not_enough(cluster):
    cluster.master_node()
    token = cluster.admin("token create", "--role", "client").stdout.strip()
    env = cluster.env(ACACHED_TOKEN=token)
    del env["ACACHED_CLUSTER_KEY_FILE"]
    for words in ["create", "/a", "/b"], ["verify", "/b"]:
        p = cluster.run("fs", "snapshot", *words, env=env, check=False)
        assert p.returncode and "needs the right to mount" in p.stderr


def test_an_interrupt_and_a_new_leader(cluster, workdir):
    masters = Masters(cluster).start_all()
    cluster.worker_node("w")
    place = pathlib.Path(workdir, "manifests")
    place.mkdir()
    masters.run("fs", "mount", "--writable", "/manifests", "file://%s" % place)
    with contextlib.closing(pages.Pages(3000)) as server, \
            contextlib.closing(S3Proxy(server.endpoint)) as proxy:
        masters.run("fs", "mount", "/s3", "s3://bucket/p",
                    *acached.s3_options(proxy.endpoint))

        def held_in_the_listing():
            before = proxy.held()
            proxy.inject({"fault": "stall", "kind": "any", "after": 3,
                          "count": 1})
            p = start_create(cluster, "--master", cluster.master, "/s3",
                             "/manifests/v1")
            acached.wait_for("the listing", lambda: proxy.held() > before)
            return p

        with held_in_the_listing() as p:
            p.send_signal(signal.SIGINT)
        assert p.returncode == -signal.SIGINT
        assert masters.run("fs", "ls", "/manifests").stdout == ""
        with held_in_the_listing() as p:
            masters.run("admin", "quorum", "transfer")
            proxy.release()
            assert "3000 files" in p.communicate()[0]
    assert os.listdir(place) == ["v1"]


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("kind", storages.find_all())
def test_every_storage(snap, kind):
    cls = storages.find_all()[kind]
    if cls.missing():
        pytest.skip("%s missing" % ", ".join(cls.missing()))
    with storages.running(cls) as server:
        server.put_all({"top/a b/" + name: b"old"
                        for name in ("same", "d/changed", "d/gone")})
        snap.cluster.fs("mount", "/m",
                        *server.mount("top", server.port).words())
        assert snap.create("/m/a b", "v1")["files"] == 3
        assert problems(snap, "v1") == {}
        server.put("top/a b/d/changed", b"longer")
        server.remove("top/a b/d/gone")
        assert sorted(problems(snap, "v1")) == ["d/changed", "d/gone"]
