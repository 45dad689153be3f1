"""A running cluster for tests of `acached fs snapshot`."""

import json
import pathlib


class Snapshots:
    """The local directory `manifests` is mounted writable at /manifests."""

    def __init__(self, cluster, manifests):
        self.cluster = cluster
        self.manifests = pathlib.Path(manifests)
        self.manifests.mkdir(exist_ok=True)
        cluster.fs("mount", "--writable", "/manifests",
                   "file://%s" % manifests)

    def run(self, *words, **kw):
        return self.cluster.fs("snapshot", *words, **kw)

    def json(self, *words, **kw):
        return json.loads(self.run(*words, "--json", **kw).stdout)

    def refusal(self, *words):
        """The message of a command that must fail."""
        p = self.run(*words, check=False)
        assert p.returncode == 1, p.stdout + p.stderr
        return p.stderr

    def create(self, path, name, *more):
        return self.json("create", path, "/manifests/" + name, *more)

    def mount(self, name, *more):
        """Mounts a manifest at /NAME, and returns that local directory."""
        self.run("mount", "/" + name, "/manifests/" + name, *more)
        return pathlib.Path(self.cluster.at(name))

    def mount_bucket(self, path, bucket, *more, versioned=False):
        if versioned:
            bucket.s3.put_bucket_versioning(
                Bucket=bucket.name,
                VersioningConfiguration={"Status": "Enabled"})
        self.cluster.mount_s3(path, bucket.name, bucket.proxy.endpoint, *more)
