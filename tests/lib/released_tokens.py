#!/usr/bin/python3
"""Creates and unpacks the state of a released cluster that uses the features
of 0.3.0: tokens, a rotated key, hard links and local replicas.

    released_tokens.py PROGRAM NAME

creates tests/state/NAME-tokens.tar.xz using the binary of a release.  The
archive has the state of a master and of two hosts that have joined with a
token, after a clean stop and after kill -9.  Some writes are unpersisted.  Its
keys and tokens open nothing but this state.
"""

import json
import os
import pathlib
import shutil

import acached
import released
import rgw

SUFFIX = "-tokens"
BUCKET = "released-tokens"
ADDRESS = "127.0.20.4:17000"  # The tokens record it.

STORED = {"hot/%d" % i: 100000 for i in range(12)}
WRITTEN = {"team/small": 4096, "team/3 MB": 3000000}
# The first link is in the checkpoint, and the second only in the journal.
LINKS = {"team/link 1": "team/small", "team/link 2": "team/3 MB"}
TOKENS = {"worker": ("--role=worker",),
          "team": ("--role=client", "--path=/s3/team", "--read-only"),
          "revoked": ("--role=client",)}


def files():
    """{name: content} of all files of the cluster after the writes."""
    found = {name: released.content(name, size)
             for name, size in {**STORED, **WRITTEN}.items()}
    return found | {link: found[name] for link, name in LINKS.items()}


def fill_bucket(server):
    return released.fill_bucket(server, BUCKET, STORED)


class Site:
    """The nodes of the cluster.  `kept` is the directory that is archived."""

    def __init__(self, cluster, kept):
        self.cluster, self.kept = cluster, kept
        cluster.key, cluster.master = str(kept / "key"), ADDRESS
        cluster.state = str(kept / "master")
        self.hosts = [acached.Node(cluster, name, acached.NamedHost(name))
                      for name in ("one", "two")]
        self.tops = [pathlib.Path(node.at("s3")) for node in self.hosts]

    def token_env(self, name):
        env = self.cluster.env(
            ACACHED_TOKEN=(self.kept / (name + ".token")).read_text())
        del env["ACACHED_CLUSTER_KEY_FILE"]
        return env

    def start_master(self):
        self.cluster.spawn("--role=master", "--state", self.cluster.state,
                           "--set", "master.listen=" + ADDRESS).wait_ready()

    def start_hosts(self):
        for node in self.hosts:
            self.cluster.spawn(
                "--role=worker,fuse", "--state", str(self.kept / node.name),
                "--set", "worker.listen=127.0.0.1:0", "--set",
                "worker.capacity=1G", "-o", "writable", node.mountpoint,
                env=self.token_env("worker"), host=node.host).wait_ready()
        self.cluster.wait_workers(2)

    def has_all_replicas(self):
        """Whether each stored file has one besides its home copy."""
        return sum(w["numbers"].get("bytes of local replicas", 0) for w in
                   self.cluster.workers().values()) >= sum(STORED.values())

    def read(self, names):
        want = files()
        for top in self.tops:
            for name in names:
                assert (top / name).read_bytes() == want[name], name
            acached.forget_pages(top, names)

    def described(self):
        return {"tokens": self.cluster.admin_json("token list"),
                "identities": self.cluster.admin_json("identity list"),
                "stat": {name: self.cluster.fs_json("stat", "/s3/" + name)
                         for name in files()}}


def use(site, server):
    cluster, top = site.cluster, site.tops[0]
    released.write_key(cluster.key)
    site.start_master()
    cluster.mount_s3("/s3", BUCKET, server.endpoint, "--writable")
    cluster.mount_s3("/gone", BUCKET, server.endpoint)
    cluster.admin("tls require")
    made = {name: cluster.admin_json("token create", "--name", name, *rights)
            for name, rights in TOKENS.items()}
    for name, token in made.items():
        (site.kept / (name + ".token")).write_text(token["token"])
    site.start_hosts()
    for step in ("add", "activate", "retire"):
        cluster.admin("key " + step, seconds=120)
    acached.wait_for("the local replicas", lambda: site.read(STORED) or
                     site.has_all_replicas(), 60, 0.5)
    (top / "team").mkdir()
    os.listdir(top)
    server.stop()
    for i, (link, name) in enumerate(LINKS.items()):
        (top / name).write_bytes(files()[name])
        os.link(top / name, top / link)
        if i == 0:
            released.make_checkpoint(cluster)
    cluster.admin("token revoke", made["revoked"]["id"])


def keep(program, top, how):
    """Leaves the state in top/kept/HOW."""
    kept = top / "kept" / how
    kept.mkdir(parents=True)
    server = rgw.Rgw(str(top / ("ceph-" + how))).start()
    cluster = acached.Cluster(str(top / how), program)
    try:
        fill_bucket(server)
        site = Site(cluster, kept)
        use(site, server)
        (kept / "described.json").write_text(json.dumps(site.described()))
        cluster.stop(120) if how == "stopped" else cluster.kill_tree()
        for log in list(kept.glob("*/log")):
            shutil.rmtree(log)
    finally:
        cluster.destroy()
        server.stop()


if __name__ == "__main__":
    released.main(__doc__, keep, SUFFIX)
