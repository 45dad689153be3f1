#!/usr/bin/python3
"""Creates and unpacks the state of a released cluster of three masters and a
worker that has accepted writes, to test upgrades.

    released_quorum.py PROGRAM NAME [OLDER]

creates tests/state/NAME-quorum.tar.xz using the binary of a release.  The
archive has the state directories after a clean stop and after kill -9, and a
backup.  The cluster has users, policies and unpersisted changes.
"""

import json
import os
import pathlib
import shutil

import acached
import released
import rgw
from quorum import Masters

SUFFIX = "-quorum"
BUCKET = "released-quorum"
# The state records the masters' addresses.
ADDRESSES = ("127.0.20.1:17000", "127.0.20.2:17000", "127.0.20.3:17000")

STORED = {"pinned/a": 100000, "old name": 4096, "removed": 1, "log": 5000}
WRITTEN = {"new/empty": 0, "new/small": 4096, "new/ü 3 MB": 3000000,
           "cached only/kept": 300000}
APPENDED = b"appended while the storage was down"
POLICIES = (("pin", "/s3/pinned"), ("setQuota", "/s3/new", "1G"),
            ("setTtl", "/s3/pinned", "36500d"),
            ("setReplication", "--min", "1", "--max", "2", "/s3/pinned"),
            ("setWriteType", "/s3/cached only", "must_cache"))


def files():
    """{name: content} of all files of the cluster after the writes."""
    found = {name: released.content(name, size)
             for name, size in {**STORED, **WRITTEN}.items()}
    found["new name"] = found.pop("old name")
    found["log"] += APPENDED
    del found["removed"]
    return found


def fill_bucket(server):
    """Restores the storage as it was before any write; returns a client."""
    return released.fill_bucket(server, BUCKET, STORED)


class Site:
    """The nodes of the cluster."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.masters = Masters(cluster)
        released.write_key(cluster.key)
        for node, address in zip(self.masters.nodes.values(), ADDRESSES,
                                 strict=True):
            node.address = address
        cluster.master = ",".join(ADDRESSES)
        self.worker = acached.Node(cluster, "worker", None)
        self.fuse = acached.Node(cluster, "fuse", None)
        self.top = pathlib.Path(self.fuse.at("s3"))
        self.run = self.masters.run

    def kept_nodes(self):
        return [*self.masters.nodes.values(), self.worker]

    def start_others(self):
        self.worker.start("worker", "--set", "worker.listen=127.0.0.1:0",
                          "--set", "worker.capacity=1G")
        self.fuse.start("fuse", "-o", "writable")

    def start_again(self):
        for name in self.masters.nodes:
            self.masters.start(name, wait=False)
        for node in self.masters.nodes.values():
            node.wait_ready()
        self.masters.wait_voters(3)
        self.start_others()

    def unpack(self, name, how):
        """Installs the archived state; returns the unpacked directory."""
        top = pathlib.Path(self.cluster.dir, "kept")
        released.unpack(name + SUFFIX, top)
        for node in self.kept_nodes():
            os.rename(top / how / node.name, node.state)
        return top / how

    def json(self, *argv):
        return json.loads(self.run(*argv, "--json").stdout)

    def described(self):
        """The JSON output of the commands that describe users and entries."""
        paths = ["/s3/" + n for n in (*files(), "pinned", "new", "cached only")]
        return {"users": self.json("admin", "user", "list"),
                "stat": {p: self.json("fs", "stat", p) for p in paths}}


def write(site, server):
    site.run("fs", "mount", "--writable", "/s3", "s3://" + BUCKET,
             *acached.s3_options(server.endpoint))
    site.run("admin", "user", "add", "alice")
    for name in ("new", "cached only"):
        (site.top / name).mkdir()
    for policy in POLICIES:
        site.run("fs", *policy)
    site.run("fs", "load", "/s3")
    os.listdir(site.top)
    leader = site.masters[site.masters.leader()]
    released.request_checkpoint(leader.state)
    site.run("admin", "fsck", check=False)
    site.run("admin", "user", "add", "bob")
    released.wait_for_checkpoint(leader.state)
    server.stop()
    for name, size in WRITTEN.items():
        (site.top / name).write_bytes(released.content(name, size))
    with open(site.top / "log", "ab") as f:
        f.write(APPENDED)
    (site.top / "old name").rename(site.top / "new name")
    (site.top / "removed").unlink()
    (site.top / "new/link").symlink_to("small")
    (site.top / "new/small").chmod(0o600)
    os.setxattr(site.top / "new/small", "user.label", b"cat")


def keep(program, top, how, older=None):
    """Leaves the state in top/kept/HOW."""
    kept = top / "kept" / how
    kept.mkdir(parents=True)
    server = rgw.Rgw(str(top / ("ceph-" + how))).start()
    cluster = acached.Cluster(str(top / how), program)
    try:
        fill_bucket(server)
        site = Site(cluster)
        if older:
            released.create_with(older, cluster, site.masters.start_all)
            site.start_again()
        else:
            site.masters.start_all()
            site.start_others()
        write(site, server)
        (kept / "described.json").write_text(json.dumps(site.described()))
        site.run("admin", "backup", kept / "backup")
        cluster.stop(120) if how == "stopped" else cluster.kill_tree()
        for node in site.kept_nodes():
            shutil.rmtree(os.path.join(node.state, "log"), True)
            os.rename(node.state, kept / node.name)
    finally:
        cluster.destroy()
        server.stop()


if __name__ == "__main__":
    released.main(__doc__, keep, SUFFIX)
