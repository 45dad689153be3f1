"""`fs snapshot mount`, mostly with manifests that the tests write."""

import errno
import os
import pathlib
import random
import stat
from concurrent.futures import ThreadPoolExecutor

import pytest

import manifest
from acached import s3_options, wait_for
from manifest import Entry
from quorum import Masters
from rgw import SECRET_KEY
from s3_gateway import Gateway
from snapshots import Snapshots
from webhdfs import WebHdfs


def upload(bucket, names, prefix="set/"):
    """Each file contains its name."""
    entries = []
    for name in names:
        put = bucket.put(prefix + name, name.encode())
        entries.append(Entry(name, len(name), etag=put["ETag"].strip('"'),
                             version_id=put.get("VersionId", "")))
    return entries


def save(snap, name, uri, entries=(), **how):
    data = manifest.write(uri, entries, **how)
    (snap.manifests / name).write_bytes(data)
    return data


def refusal(snap, name, *more):
    return snap.refusal("mount", "/" + name, "/manifests/" + name, *more)


def failure(cluster, *words):
    p = cluster.fs(*words, check=False)
    assert p.returncode, p.stdout
    return p.stderr


def errno_of(call, *arguments):
    with pytest.raises(OSError) as e:
        call(*arguments)
    return e.value.errno


def assert_only_gets(bucket):
    assert [e[:2] for e in bucket.proxy.log() if e[0] != "get"] == []


def test_old_versions_are_read_with_gets_alone(snap, cluster, bucket, rgw,
                                               clusters):
    snap.mount_bucket("/live", bucket, versioned=True)
    entries = upload(bucket, ["a", "d/b", "d/c", "expired", "rotated"])
    data = save(snap, "v1", bucket.uri + "/set", entries)
    digest = manifest.read(data).digest
    bucket.put("m/v1", data)
    bucket.put("set/a", b"other bytes")
    bucket.put("set/new", b"new")
    bucket.s3.delete_object(Bucket=bucket.name, Key="set/d/b")
    bucket.s3.delete_object(Bucket=bucket.name, Key="set/expired",
                            VersionId=entries[3].version_id)
    assert digest in refusal(snap, "v1", "--digest", 64 * "0")
    p = snap.run("mount", "/v1", "/live/m/v1", "--digest", digest)
    assert p.stdout == (
        "Mounted /live/m/v1 at /v1: 5 files of 21B\nStorage: %s/set, with the "
        "options of /live\nDigest: %s\n" % (bucket.uri, digest))
    shown = cluster.fs("mount").stdout
    assert "snapshot://" + digest in shown and "manifest=/live/m/v1" in shown

    bucket.proxy.reset()
    top = pathlib.Path(cluster.at("v1"))
    assert [(top / n).read_text() for n in ("a", "d/b")] == ["a", "d/b"]
    assert not (top / "new").exists() and not (top / "d/e/f").exists()
    assert "after the snapshot" in failure(cluster, "cat", "/v1/expired")
    cluster.fs("ls", "-R", "-f", "/v1")
    cluster.fs("checkConsistency", "/v1")
    assert sorted(os.listdir(top)) == ["a", "d", "expired", "rotated"]
    shown = cluster.fs("stat", "/v1/a").stdout
    assert entries[0].etag in shown and entries[0].version_id not in shown
    assert_only_gets(bucket)

    # The leader and the worker follow the credentials of the live mount.
    cluster.fs("updateMount", "/live", "-n", "-o", "aws.secretKey=wrong")
    assert "manifest /live/m/v1" in failure(cluster, "checkConsistency", "/v1")
    cluster.admin("doctor", check=False)  # The worker renews its options.
    assert errno_of((top / "rotated").read_text) == errno.EACCES
    cluster.fs("updateMount", "/live", "-o", "aws.secretKey=" + SECRET_KEY)
    wait_for("the new key", lambda: cluster.fs(
        "cat", "/v1/rotated", check=False).stdout == "rotated", every=0.2)
    cluster.stop()
    cluster.start()
    assert (top / "d/c").read_text() == "d/c"
    assert SECRET_KEY not in cluster.log_text()

    other = Snapshots(clusters("other").start(), snap.manifests)
    assert "no mount contains" in refusal(other, "v1")
    bucket.proxy.reset()
    top = other.mount("v1", *s3_options(bucket.proxy.endpoint))
    assert (top / "a").read_text() == "a"
    assert "/v1" not in other.cluster.admin("doctor", check=False).stdout
    assert_only_gets(bucket)


def test_changed_files_fail_and_stay_listed(snap, cluster, bucket):
    snap.mount_bucket("/live", bucket)
    save(snap, "v1", bucket.uri + "/set",
         upload(bucket, "abcde") + [Entry("unversioned", 1)])
    top = snap.mount("v1")
    for name in ("a", "b", "c", "unversioned"):
        bucket.put("set/" + name, b"x")
    bucket.s3.delete_object(Bucket=bucket.name, Key="set/d")
    bucket.proxy.reset()
    for name in (*"abcd", "unversioned"):
        assert errno_of((top / name).read_bytes) == errno.EIO
        assert "snapshot verify" in failure(cluster, "cat", "/v1/" + name)
    assert bucket.proxy.gets() <= 12
    assert len(os.listdir(top)) == 6 and (top / "e").read_text() == "e"
    failure(cluster, "load", "/v1")
    assert_only_gets(bucket)
    assert "a was changed or deleted after the snapshot" in cluster.log_text()
    assert "/v1" not in cluster.admin("doctor", check=False).stdout


def test_the_mount_stays_read_only_and_keeps_its_sources(snap, cluster, bucket):
    snap.mount_bucket("/live", bucket, "--writable")
    save(snap, "v1", bucket.uri + "/set", upload(bucket, "ab"))
    save(snap, "v2", bucket.uri + "/set", [Entry("other")])
    top = snap.mount("v1")
    assert "cannot write" in failure(cluster, "updateMount", "-n", "--writable",
                                     "/v1")
    assert errno_of((top / "a").unlink) == errno.EROFS
    assert "set s3.endpoint there" in failure(
        cluster, "updateMount", "/v1", "-o", "s3.endpoint=http://127.0.0.1:9")
    assert "unmount it first" in snap.refusal("mount", "/v1", "/manifests/v2")
    assert "snapshot mount" in failure(cluster, "mount", "/x", "snapshot://0")
    cluster.fs("updateMount", "--replace", "/v1", "-o",
               "acached.sync.interval=0")
    for path in ("/live", "/manifests"):
        assert "snapshot at /v1" in failure(cluster, "unmount", "-f", path)
    with open(top / "a") as held:
        snap.mount("v1", *s3_options(bucket.proxy.endpoint))
        cluster.fs("unmount", "/live")
        assert held.read() == "a"
    cluster.fs("unmount", "/v1")
    cluster.fs("unmount", "/manifests")


def test_a_manifest_cannot_choose_its_storage(snap, cluster, bucket):
    options = s3_options(bucket.proxy.endpoint)
    entries = upload(bucket, "a")
    cluster.fs("mount", "/live", bucket.uri + "/set/", *options)
    for uri in (bucket.uri, bucket.uri + "/set2", bucket.uri + "/set/../x",
                "file://" + cluster.state, "snapshot://0"):
        save(snap, "bad", uri)
        refusal(snap, "bad")
        refusal(snap, "bad", "--from", "/live")
    save(snap, "bad", "http://127.0.0.1:9/x")
    assert "--from" in refusal(snap, "bad", "-o", "http.password=secret")
    save(snap, "bad", "file://" + cluster.state)
    cause = failure(cluster, "mount", "/x", cluster.state).split(": ")[-1]
    assert cause in refusal(snap, "bad", "--from", "file://" + cluster.state)

    save(snap, "v1", bucket.uri + "/set", entries)
    cluster.fs("mount", "/all", bucket.uri, *options)
    assert snap.json("mount", "/v0", "/manifests/v1")["source"] == "/live"
    cluster.mount_s3("/elsewhere", bucket.name, "http://127.0.0.1:9", "-n")
    assert "choose one with --from" in refusal(snap, "v1")
    assert (snap.mount("v1", "--from", "/all") / "a").read_text() == "a"


def test_links_do_not_lead_out(snap, cluster, workdir):
    outside = pathlib.Path(workdir, "outside")
    outside.mkdir()
    (outside / "f").write_text("secret")
    cluster.fs("mount", "/outside", outside)
    snap.create("/outside", "real")
    real = manifest.read((snap.manifests / "real").read_bytes()).entries[1]
    (snap.manifests / "door").symlink_to(outside)
    links = {"d/up": "..", "d/near": "./../d/x", "d/absolute": str(outside),
             "d/far": "../../x", "d/through": "up/../x"}
    save(snap, "v1", "file://%s" % snap.manifests, [
        real._replace(path="door/f"),
        *(Entry(path, len(to), mode=stat.S_IFLNK, target=to)
          for path, to in links.items())])
    top = snap.mount("v1")
    assert not os.path.lexists(top / "d/far")
    assert sorted(os.listdir(top / "d")) == ["near", "up"]
    failure(cluster, "cat", "/v1/door/f")
    save(snap, "v2", "file://%s/door" % snap.manifests, [real])
    snap.mount("v2")
    failure(cluster, "cat", "/v2/f")
    assert (snap.mount("real") / "f").read_text() == "secret"


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_private_data_stays_private(snap, cluster, bucket):
    def root_of(name, uri, *more, entries=()):
        save(snap, name, uri, entries)
        s = snap.mount(name, *more).stat()
        return s.st_uid, s.st_gid, s.st_mode & 0o777

    snap.mount_bucket("/live", bucket, "-o", "uid=7", "-o", "gid=8", "-o",
                      "umask=027")
    assert root_of("options", bucket.uri + "/gone") == (7, 8, 0o750)
    for path, owner in (("team", 7), ("team/other", 9)):
        (snap.manifests / path / "set").mkdir(parents=True)
        (snap.manifests / path).chmod(0o750)
        os.chown(snap.manifests / path, owner, owner)
    uri = "file://%s" % snap.manifests
    assert root_of("parent", uri + "/team/set") == (7, 7, 0o750)
    assert root_of("two", uri + "/team/other/set") == (0, 7, 0o700)
    assert root_of("open", uri + "/team/set", "-o", "umask=0") == (0, 0, 0o755)
    root = Entry("", mode=stat.S_IFDIR | 0o700, uid=5, gid=6)
    assert root_of("root", uri, entries=[root]) == (5, 6, 0o700)
    os.mkdir(cluster.at("manifests/acl"))
    cluster.fs("setfacl", "--force", "-m", "user:9:---", "/manifests/acl")
    assert root_of("denied", uri + "/acl") == (0, 0, 0o700)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_manifest_that_others_can_write_needs_its_digest(snap):
    data = save(snap, "v1", "file://%s" % snap.manifests)
    digest = manifest.read(data).digest
    for owner, mode in (7, 0o444), (0, 0o664), (0, 0o646):
        os.chown(snap.manifests / "v1", owner, 0)
        (snap.manifests / "v1").chmod(mode)
        message = refusal(snap, "v1")
        assert "--digest" in message and digest not in message
    snap.mount("v1", "--digest", digest)


def test_a_token_cannot_mount(cluster, workdir):
    cluster.master_node()
    cluster.worker_node("worker")
    snap = Snapshots(cluster, workdir + "/manifests")
    save(snap, "v1", "file://%s" % snap.manifests)
    token = cluster.admin("token create", "--role", "client").stdout.strip()
    env = cluster.env(ACACHED_TOKEN=token)
    del env["ACACHED_CLUSTER_KEY_FILE"]
    for more in [], ["--from", "file://%s" % snap.manifests]:
        p = cluster.run("fs", "snapshot", "mount", "/v1", "/manifests/v1",
                        *more, env=env, check=False)
        assert p.returncode == 1 and "may not make the call mount" in p.stderr
    assert "/v1" not in cluster.fs("mount").stdout


def test_local_files_are_copied_from_the_cache(snap, cluster):
    path = snap.manifests / "set/f"
    path.parent.mkdir()
    path.write_text("old")
    snap.create("/manifests/set", "v1")
    cluster.fs("load", "/manifests/set")
    top = snap.mount("v1")
    path.write_text("new")
    assert (top / "f").read_text() == "old"
    cluster.fs("ls", "-f", "/manifests/set")
    assert cluster.fs("cat", "/manifests/set/f").stdout == "new"


def test_a_damaged_manifest_gives_errors_and_no_other_names(snap, cluster):
    uri, path = "file://%s" % snap.manifests, snap.manifests / "v1"
    entries = [Entry("%s/%s%d" % (d, d * 4, i), etag="e")
               for d in "abcdefgh" for i in range(8)]
    good = save(snap, "v1", uri, entries, block_records=4)
    edited = good.replace(b"gggg", b"ggga")
    for bad in (edited, good[:-1], b""):
        path.write_bytes(bad)
        assert "/manifests/v1" in refusal(snap, "v1")
    path.write_bytes(good)
    top = snap.mount("v1")
    path.chmod(0o444)
    assert len(os.listdir(top / "c")) == 8
    other = manifest.write(uri, [e._replace(etag="f") for e in entries],
                           block_records=4)
    for bad in (edited, other, good[:-1], None):
        path.unlink()
        if bad:
            path.write_bytes(bad)
        if bad == other:  # The leader opens it anew.
            cluster.fs("updateMount", "-n", "/v1")
        assert "manifest /manifests/v1" in failure(cluster, "ls", "/v1/g")
        assert errno_of(os.listdir, top / "g") == errno.EIO
        assert errno_of(os.stat, top / "g/gggg5") == errno.EIO
    path.write_bytes(good)
    assert len(os.listdir(top / "g")) == 8


def test_one_open_reads_little_of_a_flat_directory(cluster, bucket, workdir):
    cluster.start("--set", "api.webhdfs=0")
    snap = Snapshots(cluster, workdir + "/manifests")
    snap.mount_bucket("/live", bucket)
    names = ["%05d" % i for i in range(10000)]
    data = manifest.write(bucket.uri + "/set", upload(bucket, ["05000x"]) + [
        Entry(name, etag="e" * 32) for name in names], block_records=110)
    bucket.put("m", data)
    snap.run("mount", "/v1", "/live/m")
    bucket.proxy.reset()
    top = pathlib.Path(cluster.at("v1"))
    assert (top / "05000x").read_text() == "05000x"
    assert sum(e[4] for e in bucket.proxy.log("get")) < len(data) / 20

    cluster.add_user("reader", "--uid", "1000")
    hdfs = WebHdfs(cluster.ready["api.webhdfs"], "reader")
    assert hdfs.ask("GETFILESTATUS", "/v1").status == 200
    bucket.proxy.inject({"fault": "stall"})
    with ThreadPoolExecutor(100) as pool:
        answers = pool.map(lambda n: hdfs.ask("GETFILESTATUS", "/v1/" + n),
                           names[::100])
        wait_for("the limit of reads", lambda: bucket.proxy.held() == 64)
        bucket.proxy.clear()
        assert {a.status for a in answers} == {200}
    assert sorted(os.listdir(top)) == sorted([*names, "05000x"])
    assert sum(e[4] for e in bucket.proxy.log("get")) < 1.1 * len(data)
    assert_only_gets(bucket)


def test_loads_pins_preloading_and_gateways(cluster, bucket, workdir):
    gateway = Gateway(cluster, "--set", "api.webhdfs=0")
    snap = Snapshots(cluster, workdir + "/manifests")
    snap.mount_bucket("/live", bucket)
    many = ["many/%03d" % i for i in range(300)]
    upload(bucket, ["s3", "hdfs", "load/a", "load/b", *many])
    snap.create("/live/set", "set1")
    top = snap.mount("set1")
    bucket.proxy.reset()

    got = gateway.s3.get_object(Bucket="set1", Key="s3")
    assert got["Body"].read() == b"s3"
    listed = gateway.s3.list_objects_v2(Bucket="set1", Prefix="s")
    assert listed["Contents"][0]["ETag"] == got["ETag"]
    hdfs = WebHdfs(cluster.ready["api.webhdfs"], "boss")
    assert hdfs.ask("OPEN", "/set1/hdfs").body == b"hdfs"

    cluster.fs("pin", "/set1/load")
    cluster.fs("load", "/set1/load")
    assert bucket.proxy.gets() == 4
    cluster.fs("free", "/set1/load", check=False)
    assert (top / "load/b").read_text() == "load/b"
    assert bucket.proxy.gets() == 4

    os.listdir(top / "many")
    for name in random.Random(1).sample(many, 150):
        assert (top / name).read_text() == name
    wait_for("the rest is preloaded", lambda: bucket.proxy.gets() == 304)
    assert_only_gets(bucket)


def test_a_new_leader_opens_the_manifest(cluster, bucket):
    masters = Masters(cluster).start_all()
    cluster.worker_node("worker")
    bucket.put("m", manifest.write(bucket.uri + "/set", upload(bucket, "a")))
    masters.run("fs", "mount", "/live", bucket.uri,
                *s3_options(bucket.proxy.endpoint))
    masters.run("fs", "snapshot", "mount", "/v1", "/live/m")
    masters.transfer("second")
    masters["first"].kill()
    assert masters.run("fs", "cat", "/v1/a").stdout == "a"


def test_a_job_mounts_a_snapshot(cluster, bucket):
    bucket.put("m", manifest.write(bucket.uri + "/set", upload(bucket, "a")))
    p = cluster.run(
        "run", "--ufs", bucket.uri, *s3_options(bucket.proxy.endpoint),
        "--cache-dir", cluster.dir, "--set=worker.capacity=500M", "data", "--",
        "sh", "-ec", '"$0" fs snapshot mount data/v1 data/m >&2; cat data/v1/a',
        cluster.program, cwd=cluster.dir, env=cluster.env(HOME=cluster.dir))
    assert p.stdout == "a"
