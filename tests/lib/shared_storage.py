"""Writable mounts whose storage is also changed by an external writer."""

import errno
import os

from acached import s3_options, wait_for
from fileio import get, put


def without_ids(files):
    return {name.split(".conflict-")[0] + ".conflict-ID"
            if ".conflict-" in name else name: data
            for name, data in files.items()}


def files_in(top):
    return without_ids({n: get(os.path.join(top, n)) for n in os.listdir(top)})


class Shared:
    """A writable mount /m, whose storage another writer uses too."""

    def __init__(self, cluster, write_type, *storage):
        self.cluster = cluster
        cluster.start("-o", "writable", "--set", "worker.capacity=16M")
        cluster.fs("mount", "--writable", "--write-type", write_type, "/m",
                   *storage)

    def at(self, *parts):
        return self.cluster.at("m", *parts)

    def expect(self, files):
        """Asserts that the storage and the mountpoint hold exactly `files`."""
        self.cluster.fs("persist", "/m")
        assert self.stored() == files
        wait_for("the mountpoint shows %s" % files,
                 lambda: without_ids(dict.fromkeys(os.listdir(self.at())))
                 .keys() == files.keys(), 10)
        assert files_in(self.at()) == files


class SharedDirectory(Shared):
    def __init__(self, cluster, write_type):
        os.makedirs(cluster.storage)
        super().__init__(cluster, write_type, "file://" + cluster.storage)

    def theirs(self, name, data):
        put(os.path.join(self.cluster.dir, "new"), data)
        os.rename(os.path.join(self.cluster.dir, "new"),
                  os.path.join(self.cluster.storage, name))

    def stored(self):
        return files_in(self.cluster.storage)


class SharedBucket(Shared):
    def __init__(self, cluster, write_type, bucket):
        self.bucket = bucket
        super().__init__(cluster, write_type, bucket.uri,
                         *s3_options(bucket.proxy.endpoint))

    def stored(self):
        s3, name = self.bucket.s3, self.bucket.name
        return without_ids({
            o["Key"]: s3.get_object(Bucket=name, Key=o["Key"])["Body"].read()
            for o in s3.list_objects_v2(Bucket=name).get("Contents", [])})

    def race(self, name, call, *args):
        """Creates `name` externally just after acached listed it as absent,
        then makes the call.  Returns the call's errno name, or None."""
        os.listdir(self.at())
        self.bucket.put(name, b"theirs")
        try:
            return call(*args)
        except OSError as e:
            return errno.errorcode[e.errno]
