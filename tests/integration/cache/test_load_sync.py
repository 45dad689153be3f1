"""`fs load` of a directory compares it with the storage first."""

import os

import pytest

from acached import wait_for

OLD = {"%s/%d" % (d, i): b"old %d" % i for d in ("a", "b") for i in range(3)}


class DataSet:
    """Half of it is cached.  Then the bucket changes."""

    def __init__(self, cluster, bucket):
        self.cluster, self.bucket, self.proxy = cluster, bucket, bucket.proxy
        for key, body in OLD.items():
            bucket.put("set/" + key, body)
        cluster.start()
        cluster.mount_s3("/s3", bucket.name, self.proxy.endpoint,
                         "--option", "acached.preload=false")
        cluster.fs("load", "--metadata-only", "/s3/set")
        cluster.fs("load", "/s3/set/a")

    def change(self):
        new = {key: b"new " + body for key, body in OLD.items()}
        new |= {"a/8": b"added", "b/9": b"added"}
        del new["a/0"]
        self.bucket.s3.delete_object(Bucket=self.bucket.name, Key="set/a/0")
        for key, body in new.items():
            self.bucket.put("set/" + key, body)
        self.proxy.reset()
        return new

    def read(self):
        top, files = self.cluster.at("s3", "set"), {}
        for d in os.listdir(top):
            for name in os.listdir(os.path.join(top, d)):
                with open(os.path.join(top, d, name), "rb") as f:
                    files[d + "/" + name] = f.read()
        return files


@pytest.fixture
def d(cluster, bucket):
    return DataSet(cluster, bucket)


@pytest.mark.parametrize("argv", [
    ["/s3/set"], ["--verify", "/s3/set"], ["--partial-listing", "/s3/set"],
    ["/s3/set/*"]], ids=" ".join)
def test_a_load_caches_the_new_data_set(d, argv):
    new = d.change()
    p = d.cluster.fs("load", *argv)
    assert ": 2 new, 5 changed, 1 gone in the storage\n" in p.stderr
    assert "7 of 7 files" in p.stdout
    listings = [e[1] for e in d.proxy.log("list")]
    assert len(listings) == len(set(listings)), listings
    d.proxy.reset()
    assert d.read() == new
    assert not d.proxy.gets()


def test_a_submitted_load_syncs_even_after_a_crash_of_the_master(d):
    new = d.change()
    d.proxy.inject({"fault": "stall", "kind": "list"})
    d.cluster.fs("load", "--submit", "/s3/set")
    wait_for("the listing", d.proxy.held)
    old = d.cluster.kill("master")
    d.proxy.clear()
    d.cluster.wait_restarted("master", old)
    wait_for("the load", lambda: "SUCCEEDED" in d.cluster.fs(
        "load", "--progress", "/s3/set", check=False).stdout)
    assert d.read() == new


def test_other_loads_list_nothing(d, workdir):
    index = os.path.join(workdir, "index")
    with open(index, "w") as f:
        f.write("/s3/set/a\n/s3/set/b/1\n")
    d.proxy.reset()
    for argv in (["--no-sync", "/s3/set"], ["--index", index], ["/s3/set/a/1"]):
        assert d.cluster.fs("load", *argv).stderr == ""
    d.cluster.fs("pin", "/s3/set")
    assert not d.proxy.log("list") and not d.proxy.log("head")


def test_a_directory_that_is_newer_than_its_parents_listing_is_found(d):
    d.bucket.put("set/c/0", b"added")
    assert "1 of 1 files" in d.cluster.fs("load", "/s3/set/c").stdout


def test_a_snapshot_is_not_listed_again(d):
    os.makedirs(d.cluster.storage, exist_ok=True)
    d.cluster.fs("mount", "--writable", "/m", "file://" + d.cluster.storage)
    d.cluster.fs("snapshot", "create", "/s3/set", "/m/manifest")
    d.cluster.fs("snapshot", "mount", "/v1", "/m/manifest")
    d.cluster.fs("load", "/v1")
    d.change()
    p = d.cluster.fs("load", "/v1")
    assert "6 of 6 files" in p.stdout and p.stderr == ""
    assert not d.proxy.log()


def test_the_known_files_are_loaded_if_the_listing_fails(d):
    d.proxy.inject({"fault": "status", "status": 403, "kind": "list"})
    p = d.cluster.fs("load", "--verify", "/s3/set")
    assert "warning: a listing failed" in p.stderr and "403" in p.stderr
    assert "6 of 6 files" in p.stdout
    d.proxy.clear()
    d.proxy.reset()
    assert d.read() == OLD
    assert not d.proxy.gets()


def test_a_directory_that_was_never_listed_still_fails_the_load(d):
    d.bucket.put("other/x", b"x")
    d.cluster.fs("ls", "-f", "/s3")
    d.proxy.inject({"fault": "status", "status": 403, "kind": "list"})
    p = d.cluster.fs("load", "/s3", check=False)
    assert p.returncode == 3 and "/s3/other" in p.stderr, p


def test_unpersisted_entries_do_not_count_as_gone(cluster, bucket):
    for name in "deleted", "renamed":
        bucket.put(name, b"stored")
    cluster.start("-o", "writable")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, "--writable")
    cluster.fs("load", "/s3")
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 500})
    bucket.s3.delete_object(Bucket=bucket.name, Key="deleted")
    os.rename(cluster.at("s3", "renamed"), cluster.at("s3", "moved"))
    os.mkdir(cluster.at("s3", "made"))
    with open(cluster.at("s3", "saved"), "w") as f:
        f.write("new")
    assert " 0 changed, 1 gone in" in cluster.fs("load", "/s3").stderr
    bucket.proxy.clear()
