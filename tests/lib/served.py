"""A test bucket behind a counting proxy, and a cluster that serves it."""

import acached
import data
import s3proxy


class Bucket:
    """A bucket with a counting proxy in front of it."""

    def __init__(self, server, name):
        self.server = server
        self.name = name
        self.uri = "s3://" + name
        self.proxy = s3proxy.S3Proxy(server.endpoint)
        self.s3 = server.client()
        self.s3.create_bucket(Bucket=name)

    def put(self, key, body):
        return self.s3.put_object(Bucket=self.name, Key=key, Body=body)

    def upload(self, top, names, prefix=""):
        return data.upload_tree(self.s3, self.name, top, names, prefix)


class Served:
    """A running cluster with the tree mounted at /s3 through the proxy."""

    def __init__(self, cluster, bucket, tree):
        self.cluster = cluster
        self.bucket = bucket
        self.proxy = bucket.proxy
        self.top, self.names = tree

    def start(self, *more, **kw):
        self.bucket.upload(self.top, self.names)
        self.cluster.start(*more, **kw)
        self.cluster.mount_s3("/s3", self.bucket.name, self.proxy.endpoint)
        return self

    @property
    def data(self):
        return self.cluster.at("s3")

    def read_all(self, *more, **kw):
        return acached.read_all(self.data, self.top, *more, **kw)

    def reader(self, *more):
        return acached.Reader(self.data, self.top, *more)
