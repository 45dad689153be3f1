#!/usr/bin/python3
"""Creates the state of a released cluster that uses the features of 0.4.0.

    released_held.py PROGRAM NAME [OLDER]

creates tests/state/NAME-held.tar.xz using the binary of a release.  The archive
has a master and a host, after a clean stop and after kill -9.  The cluster has
lost a file with another host, and holds changes behind it.  It has a snapshot
mount, whose manifest is archived too, and an hf:// mount.
"""

import json
import os
import pathlib
import shutil

import acached
import hub
import released
import rgw
import s3proxy

SUFFIX = "-held"
BUCKET = "released-held"
ADDRESS = "127.0.20.5:17000"

STORED = {"run/step-1/shard": 2000000, "run/latest": 10, "run/old name": 20,
          "set/read/a": 100000, "set/read/b": 1, "set/unread/c": 4096}
LOST = "run/step-2/shard"
LATEST = b"step-2"  # It is held, like the removal of step-1 and the rename.
UNPERSISTED = "cached only/kept"
MANIFEST = "manifests/v1"
REPOSITORY = "models/owner/name"
MODEL = {"config.json": 100, "weights": 2000000, "unread/tokens": 4096}
# The files of the mountpoint that can be read without any storage.
CACHED = {"v1/read/a": released.content("set/read/a", STORED["set/read/a"]),
          "v1/read/b": released.content("set/read/b", STORED["set/read/b"]),
          "s3/run/latest": LATEST,
          "s3/" + UNPERSISTED: released.content(UNPERSISTED, 300000),
          **{"hub/" + name: released.content(name, MODEL[name])
             for name in ("config.json", "weights")}}


def fill_bucket(server):
    return released.fill_bucket(server, BUCKET, STORED)


def fill_hub(mock):
    mock.push(REPOSITORY, {name: released.content(name, size)
                           for name, size in MODEL.items()})


class Site:
    """The nodes of the cluster.  `kept` is the directory that is archived."""

    def __init__(self, cluster, kept):
        self.cluster, self.kept = cluster, kept
        cluster.key, cluster.master = str(kept / "key"), ADDRESS
        cluster.state = str(kept / "master")
        self.host = acached.Node(cluster, "host", acached.NamedHost("host"))
        self.host.state = str(kept / "host")
        self.top = pathlib.Path(self.host.mountpoint)

    def start(self):
        self.cluster.spawn(
            "--role=master", "--state", self.cluster.state, "--set",
            "master.listen=" + ADDRESS, "--set",
            "replication.durable=1").wait_ready()
        start_host(self.host)

    def assert_cached(self):
        for name, content in CACHED.items():
            assert (self.top / name).read_bytes() == content, name

    def persistence(self, name):
        return self.cluster.fs_json("stat", "/s3/" + name)["persistence"]

    def described(self):
        fs_json = self.cluster.fs_json
        return {"mounts": {m["path"]: m["uri"] for m in fs_json("mount")},
                "recovery": fs_json("recover", "--dry-run", "/s3")["changes"],
                "states": {name: self.persistence(name)
                           for name in (LOST, "run/latest", UNPERSISTED)},
                "stat": {name: fs_json("stat", "/" + name)
                         for name in (*CACHED, "s3/" + LOST)}}


def start_host(node):
    node.start("worker,fuse", "--set", "worker.listen=127.0.0.1:0", "--set",
               "worker.capacity=1G", "-o", "writable")


def lose_a_checkpoint(site, proxy):
    cluster, run = site.cluster, site.top / "s3/run"
    spot = acached.Node(cluster, "spot", acached.NamedHost("spot"))
    start_host(spot)
    cluster.wait_workers(2)
    proxy.inject({"fault": "status", "kind": "put", "key": "step-2"})
    os.mkdir(spot.at("s3/run/step-2"))
    pathlib.Path(spot.at("s3", LOST)).write_bytes(
        released.content(LOST, 2000000))
    (run / "latest").write_bytes(LATEST)
    (run / "old name").rename(run / "new name")
    shutil.rmtree(run / "step-1")
    spot.kill()
    acached.clear_mounts(spot.dir)
    cluster.wait_workers(1, 60)
    cluster.admin("removeWorker", "--all-lost")
    proxy.clear()
    assert site.persistence(LOST) == "LOST"


def use(site, proxy, mock, how):
    """After a stop, everything is in the checkpoint; after a kill, most of it
    is only in the journal."""
    cluster = site.cluster
    site.start()
    cluster.mount_s3("/s3", BUCKET, proxy.endpoint, "--writable")
    cluster.mount_s3("/gone", BUCKET, proxy.endpoint)
    if how == "killed":
        released.make_checkpoint(cluster)
    (site.top / "s3/manifests").mkdir()
    cluster.fs("snapshot", "create", "/s3/set", "/s3/" + MANIFEST)
    cluster.fs("snapshot", "mount", "/v1", "/s3/" + MANIFEST)
    (site.kept / "manifest").write_bytes(
        (site.top / "s3" / MANIFEST).read_bytes())
    cluster.fs("mount", "/hub", "hf://owner/name",
               env=cluster.env(HF_ENDPOINT=mock.url,
                               HF_HUB_DISABLE_IMPLICIT_TOKEN="1"))
    (site.top / "s3/cached only").mkdir()
    cluster.fs("setWriteType", "/s3/cached only", "must_cache")
    (site.top / "s3" / UNPERSISTED).write_bytes(CACHED["s3/" + UNPERSISTED])
    lose_a_checkpoint(site, proxy)
    for name in CACHED:
        cluster.fs("load", "/" + name)
    site.assert_cached()
    if how == "stopped":
        released.make_checkpoint(cluster)


def keep(program, top, how, older=None):
    """Leaves the state in top/kept/HOW."""
    kept = top / "kept" / how
    kept.mkdir(parents=True)
    server = rgw.Rgw(str(top / ("ceph-" + how))).start()
    proxy, mock = s3proxy.S3Proxy(server.endpoint), hub.Hub()
    cluster = acached.Cluster(str(top / how), program)
    try:
        fill_bucket(server)
        fill_hub(mock)
        site = Site(cluster, kept)
        released.write_key(cluster.key)
        if older:
            released.create_with(older, cluster, site.start)
        use(site, proxy, mock, how)
        (kept / "described.json").write_text(json.dumps(site.described()))
        cluster.stop(120) if how == "stopped" else cluster.kill_tree()
        for log in list(kept.glob("*/log")):
            shutil.rmtree(log)
    finally:
        cluster.destroy()
        mock.close()
        proxy.close()
        server.stop()


if __name__ == "__main__":
    released.main(__doc__, keep, SUFFIX)
