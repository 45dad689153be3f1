"""The only master loses its state while the workers keep running."""

import contextlib
import fcntl
import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from acached import wait_for

SHARD = os.urandom(2 << 20)  # too large for a marker
STORED = {"run/latest": b"1", "run/step-1/shard": b"old", "run/log": b"log",
          "other/file": b"other"}
SAVED = {"run/latest": b"2", "run/step-2/a": SHARD, "run/step-2/b": SHARD[1:],
         "run/log.1": b"log", "other/file": b"other"}
KEPT = {"run/.recovered/latest.kept": b"2",
        "run/.recovered/step-2.kept/a": SHARD,
        "run/.recovered/step-2.kept/b": SHARD[1:]}


def fail(kind, status=503, **more):
    return {"fault": "status", "kind": kind, "status": status, **more}


class Site:
    """A master, a worker and a mountpoint, with STORED in a bucket."""

    def __init__(self, cluster, bucket):
        self.cluster, self.bucket = cluster, bucket
        self.backup = os.path.join(cluster.dir, "backup")
        self.disk = os.path.join(cluster.state, "master")
        for key, body in STORED.items():
            bucket.put(key, body)
        self.master = cluster.master_node()
        self.worker = cluster.worker_node("worker")
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint,
                         "--writable")
        self.top = Path(cluster.fuse_node("job", "-o", "writable").at("s3"))

    def save(self):
        """Makes the changes from STORED to SAVED, which stay unpersisted."""
        self.bucket.proxy.inject(fail("put"), fail("post"))
        run = self.top / "run"
        (run / "step-2").mkdir()
        for key in "run/step-2/a", "run/step-2/b", "run/latest":
            (self.top / key).write_bytes(SAVED[key])
        shutil.rmtree(run / "step-1")
        (run / "log").rename(run / "log.1")

    def lose_master(self):
        self.master.kill()
        os.rename(self.disk, self.disk + ".lost")

    def start_master(self, *more):
        self.master.start("master", "--set",
                          "master.listen=" + self.cluster.master, *more)

    def restore(self):
        self.start_master("--restore", self.backup)
        self.cluster.wait_workers(1)
        self.bucket.proxy.clear()

    def objects(self):
        s3, name = self.bucket.s3, self.bucket.name
        return {re.sub(r"(recovered|conflict)-\w+", r"\1", o["Key"]):
                s3.get_object(Bucket=name, Key=o["Key"])["Body"].read()
                for o in s3.list_objects_v2(Bucket=name).get("Contents", [])
                if not o["Key"].endswith("/")}

    def persisted(self):
        self.cluster.fs("persist", "/s3")
        return self.objects()

    def drafts(self):
        return b"".join(p.read_bytes() for p in
                        Path(self.worker.state).glob("**/drafts-1-*/*"))

    def status(self):
        return self.cluster.run("status", "--state", self.worker.state,
                                check=False)

    def wait_refusal(self):
        wait_for("the refusal", lambda:
                 "a restart of this worker joins" in self.status().stdout, 30)
        assert self.status().returncode == 4
        assert not self.cluster.workers()


@pytest.fixture
def site(cluster, bucket):
    return Site(cluster, bucket)


@pytest.mark.parametrize("data", ["cached", "unpersisted"])
def test_a_worker_with_data_waits_for_its_own_master(site, cluster, data):
    if data == "cached":
        cluster.fs("load", "/s3")
    else:
        site.save()
    site.lose_master()
    site.start_master()
    site.wait_refusal()

    site.master.kill()
    shutil.rmtree(site.disk)
    os.rename(site.disk + ".lost", site.disk)
    site.start_master()
    cluster.wait_workers(1)
    wait_for("a good status", lambda: site.status().returncode == 0, 30)
    site.bucket.proxy.clear()
    if data == "cached":
        site.bucket.proxy.reset()
        assert {k: (site.top / k).read_bytes() for k in STORED} == STORED
        cluster.fs("load", "/s3")
        assert site.bucket.proxy.gets() == 0
    else:
        assert site.persisted() == SAVED


def test_a_restarted_worker_joins_the_new_cluster(site, cluster):
    cluster.fs("load", "/s3")
    site.lose_master()
    site.start_master()
    site.wait_refusal()
    site.worker.kill()
    site.worker.restart()
    cluster.wait_workers(1)
    assert site.status().returncode == 0


def test_a_worker_without_data_joins_the_new_cluster(site, cluster):
    site.lose_master()
    site.start_master()
    cluster.wait_workers(1)


@pytest.mark.parametrize("before", ["nothing", "an empty master",
                                    "a restart of the worker", "a restore"])
def test_a_restore_persists_the_changes_of_the_backup(site, cluster, before):
    site.save()
    cluster.admin("backup", site.backup)
    site.lose_master()
    site.bucket.put("other/file", b"unrelated")
    if before == "an empty master":
        site.start_master()
        site.wait_refusal()
    elif before == "a restart of the worker":
        site.worker.kill()
        site.worker.restart()
    elif before == "a restore":
        site.start_master("--restore", site.backup)
        cluster.wait_workers(1)
        cluster.admin("backup", "--force", site.backup)
    if os.path.exists(site.disk):
        site.master.kill()
        shutil.rmtree(site.disk)
    site.restore()
    assert site.persisted() == {**SAVED, "other/file": b"unrelated"}
    wait_for("no drafts", lambda: not site.drafts(), 30)


@pytest.mark.parametrize("key", ["run/latest", "run/step-1/shard", "run/log",
                                 "run/log.1", "run/step-2/a"])
def test_a_restore_destroys_no_newer_object(site, cluster, key):
    site.save()
    cluster.admin("backup", site.backup)
    site.lose_master()
    site.bucket.put(key, b"new")
    site.restore()
    assert site.persisted() == {**STORED, key: b"new", **KEPT}
    cluster.fs("loadMetadata", "-R", "/s3")
    assert cluster.fs("cat", "/s3/" + key).stdout == "new"


def restore_without_worker(site):
    site.cluster.admin("backup", site.backup)
    site.lose_master()
    site.worker.kill()
    site.start_master("--restore", site.backup)
    site.bucket.proxy.clear()


def restart_master(site):
    site.master.kill()
    site.start_master()


def let_worker_persist(site):
    site.worker.restart()
    site.cluster.wait_workers(1)
    site.cluster.fs("persist", "/s3", check=False)  # It reports refusals.
    site.cluster.admin("fsck")
    return site.objects()


@pytest.mark.parametrize("key", ["run/latest", "run/step-1/shard", "run/log",
                                 "run/log.1", "run/step-2/a"])
def test_an_object_written_after_a_restore_stays(site, cluster, key):
    site.save()
    restore_without_worker(site)
    site.bucket.put(key, b"new")
    if key == "run/latest":
        restart_master(site)
    objects = let_worker_persist(site)
    assert objects.get(key) == b"new"
    for ours in "run/latest", "run/step-2/a", "run/step-2/b":
        assert SAVED[ours] in (objects.get(ours),
                               objects.get(ours + ".conflict"))
    if key in ("run/latest", "run/step-2/a"):
        assert objects["run/step-1/shard"] == b"old"

    # The new cluster's own changes are not compared.
    cluster.fs("loadMetadata", "-R", "/s3")
    cluster.fs("rm", "/s3/" + key)
    cluster.fs("persist", "/s3", check=False)
    assert key not in site.objects()


@pytest.mark.parametrize("change", ["mv", "rm"])
@pytest.mark.parametrize("key", [None, "run/step-1/shard", "run/step-1/added"])
def test_a_restored_change_of_a_directory(site, cluster, change, key):
    cluster.fs("loadMetadata", "-R", "/s3")
    site.bucket.proxy.inject(fail("put"), fail("post"), fail("delete"))
    want = dict(STORED)
    if change == "mv":
        cluster.fs("mv", "/s3/run/step-1", "/s3/run/moved")
    else:
        cluster.fs("rm", "-R", "/s3/run/step-1")
    restore_without_worker(site)
    restart_master(site)
    if key:
        site.bucket.put(key, b"new")
        want[key] = b"new"
    else:
        del want["run/step-1/shard"]
        want.update({"run/moved/shard": b"old"} if change == "mv" else {})
    assert let_worker_persist(site) == want


@pytest.mark.parametrize("key", ["run/latest", "run/free"])
def test_an_object_written_during_a_restored_upload_stays(site, cluster, key):
    site.bucket.proxy.inject(fail("put"))
    (site.top / "run/ours").write_bytes(b"ours")
    (site.top / "run/ours").rename(site.top / key)
    restore_without_worker(site)
    site.bucket.proxy.inject({"fault": "stall", "kind": "put"})
    site.worker.restart()
    wait_for("the upload", site.bucket.proxy.held, 40)
    site.bucket.put(key, b"new")
    site.bucket.proxy.clear()
    cluster.fs("persist", "/s3", check=False)
    assert site.objects() == {**STORED, key: b"new",
                              key + ".conflict": b"ours"}


def test_a_restore_moves_a_large_directory(site, cluster):
    top = Path(cluster.storage)
    (top / "a").mkdir(parents=True)
    for name in range(1500):
        (top / "a" / str(name)).write_text(str(name))
    cluster.fs("mount", "--writable", "/local", "file://" + cluster.storage)
    cluster.fs("loadMetadata", "-R", "/local")
    site.worker.kill()
    cluster.fs("mv", "/local/a", "/local/b")
    cluster.fs("rm", "/local/b/1")
    cluster.fs("mv", "/local/b/0", "/local/b/1")
    cluster.fs("mv", "/local/b", "/local/c")
    cluster.admin("backup", site.backup)
    site.lose_master()
    site.start_master("--restore", site.backup)
    site.worker.restart()
    cluster.wait_workers(1)
    cluster.fs("persist", "/local")
    assert os.listdir(top) == ["c"] and len(os.listdir(top / "c")) == 1499
    assert (top / "c/1").read_text() == "0"


def test_a_master_stops_while_it_compares(site, cluster):
    site.save()
    restore_without_worker(site)
    site.bucket.proxy.inject({"fault": "stall", "kind": "head"})
    site.worker.restart()
    wait_for("a comparison", site.bucket.proxy.held, 40)
    cluster.run("stop", "--state", cluster.state)
    site.bucket.proxy.clear()
    site.start_master()
    cluster.wait_workers(1)
    assert site.persisted() == SAVED


def test_a_restore_goes_on_after_a_checkpoint_and_a_restart(site, cluster):
    """The second rename needs the version that the first one has made."""
    cluster.fs("loadMetadata", "-R", "/s3")
    site.bucket.proxy.inject(fail("put"), fail("post"), fail("delete"))
    cluster.fs("mv", "/s3/run/step-1", "/s3/run/first")
    cluster.fs("mv", "/s3/run/first/shard", "/s3/run/first/second")
    restore_without_worker(site)
    site.bucket.proxy.inject({"fault": "stall", "kind": "head",
                              "key": "first/second"})
    site.worker.restart()
    wait_for("the second rename", site.bucket.proxy.held, 40)
    cluster.admin("backup", site.backup + ".other")  # for its checkpoint
    restart_master(site)
    site.bucket.proxy.clear()
    cluster.wait_workers(1)
    want = dict(STORED)
    want["run/first/second"] = want.pop("run/step-1/shard")
    assert site.persisted() == want


def test_a_restore_that_cannot_save_its_versions_keeps_the_files(
        site, cluster):
    site.save()
    cluster.admin("backup", site.backup)
    site.lose_master()
    os.makedirs(os.path.join(site.disk, "restored-versions"))
    site.restore()
    assert site.persisted() == {**STORED, **KEPT}


def test_a_restore_during_an_outage_destroys_nothing(site, cluster):
    site.save()
    cluster.admin("backup", site.backup)
    site.lose_master()
    site.bucket.proxy.inject(fail("any", 403, code="AccessDenied"))
    site.bucket.put("run/latest", b"3")
    site.restore()
    cluster.fs("persist", "/s3", check=False)  # It reports the refusals.
    assert site.objects() == {**SAVED, "run/latest": b"3",
                              "run/latest.conflict": b"2",
                              "run/step-1/shard": b"old"}
    cluster.admin("fsck")


@pytest.mark.parametrize("folder, kept", [
    ("other", "other/.recovered/second.kept"),
    ("new", ".recovered/new.kept/second")])
def test_a_restore_after_the_old_cluster_has_stored_a_part(
        site, cluster, folder, kept):
    """The worker no longer has the draft of the stored file."""
    first = folder + "/first"
    site.bucket.proxy.inject(fail("put"))
    (site.top / folder).mkdir(exist_ok=True)
    (site.top / first).write_bytes(SHARD)
    (site.top / folder / "second").write_bytes(b"second")
    cluster.admin("backup", site.backup)
    site.bucket.proxy.inject(fail("put", key="second"))
    wait_for("the first file", lambda: first in site.objects() and
             SHARD not in site.drafts(), 30)
    site.lose_master()
    site.restore()
    want = {**STORED, first: SHARD, kept: b"second"}
    wait_for("the second file", lambda: site.objects() == want, 40)
    assert cluster.fs("cat", "/s3/" + first, text=False).stdout == SHARD
    assert cluster.fs_json("recover", "--force", "/s3")["lost"] == 1
    assert site.persisted() == want


def test_a_backup_knows_the_versions_after_many_other_files(site, cluster):
    """The master has compacted its log of versions meanwhile."""
    for i in range(6):
        Path(cluster.storage, str(i)).mkdir(parents=True)
        for name in range(900):
            Path(cluster.storage, str(i), str(name)).touch()
    cluster.fs("mount", "--writable", "/local", "file://" + cluster.storage)
    site.bucket.proxy.inject(fail("put"))
    (site.top / "run/latest").write_bytes(b"2")
    cluster.fs("loadMetadata", "-R", "/local")
    for i in range(6):
        cluster.fs("rm", "-R", "/local/%d" % i)
    cluster.fs("persist", "/local")
    cluster.admin("backup", site.backup)
    site.lose_master()
    site.restore()
    assert site.persisted() == {**STORED, "run/latest": b"2"}


def test_what_the_backup_lacks_stays_on_the_disk(site, cluster):
    site.bucket.proxy.inject(fail("put"))
    with open(site.top / "edited", "wb", 0) as f:
        f.write(b"early")
        os.fsync(f.fileno())
        cluster.admin("backup", site.backup)
        f.write(b"a later edit")
    (site.top / "later").write_bytes(b"a later file")
    site.lose_master()
    site.restore()
    assert site.persisted() == {**STORED, "edited": b"early"}
    wait_for("the release of the drafts", lambda:
             site.worker.metrics()["acached_drafts"] == 0, 30)
    assert b"a later edit" in site.drafts() and b"a later file" in site.drafts()


def test_a_second_restore_keeps_the_work_of_the_first(site, cluster):
    site.save()
    cluster.admin("backup", site.backup)
    site.lose_master()
    site.bucket.put("run/latest", b"3")
    site.restore()
    first = site.persisted()
    wait_for("no drafts", lambda: not site.drafts(), 30)
    site.master.kill()
    shutil.rmtree(site.disk)
    site.worker.kill()
    site.start_master("--restore", site.backup)
    site.worker.restart()
    cluster.wait_workers(1)
    wait_for("the loss of the released drafts", lambda:
             cluster.fs_json("recover", "--force", "/s3")["lost"], 40)
    assert site.persisted() == first == {**STORED, "run/latest": b"3", **KEPT}


@contextlib.contextmanager
def slow_backup(site):
    """Its first piece waits in a pipe until the block ends."""
    cluster = site.cluster
    with subprocess.Popen([cluster.program, "admin", "backup", "-",
                           "--master", cluster.master],
                          env=cluster.env(), stdout=subprocess.PIPE) as backup:
        first = backup.stdout.read(1)
        yield
        Path(site.backup).write_bytes(first + backup.stdout.read())
    assert backup.returncode == 0


def test_a_backup_keeps_its_versions_while_another_is_taken(site, cluster):
    Path(cluster.storage).mkdir()
    for _ in range(12000):  # The checkpoint has several pieces.
        Path(cluster.storage, os.urandom(120).hex()).touch()
    cluster.fs("mount", "/local", "file://" + cluster.storage)
    cluster.fs("loadMetadata", "-R", "/local")
    site.save()
    with slow_backup(site):
        cluster.fs("mkdir", "/later")
        cluster.admin("backup", site.backup + ".other")
    site.lose_master()
    site.restore()
    assert site.persisted() == SAVED


def test_a_backup_has_the_versions_of_changes_made_while_it_waits(
        site, cluster):
    """No checkpoint is taken for some seconds after a backup."""
    cluster.admin("backup", site.backup + ".other")
    cluster.fs("mkdir", "/later")
    with ThreadPoolExecutor() as pool:
        backup = pool.submit(cluster.admin, "backup", site.backup)
        cluster.admin("fsck")
        site.save()
        if backup.done():
            cluster.admin("backup", "--force", site.backup)
        backup.result()
    site.lose_master()
    site.restore()
    assert site.persisted() == SAVED


def test_two_backups_do_not_write_one_file(site, cluster):
    with open(site.backup + ".part", "wb", 0) as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        other.write(b"the first piece")
        result = cluster.admin("backup", site.backup, check=False)
    assert "another backup is writing" in result.stderr
    assert Path(other.name).read_bytes() == b"the first piece"
    cluster.admin("backup", site.backup)
