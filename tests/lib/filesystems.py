"""Real file systems (ext4, NFS, CephFS) for tests of file:// storages.

acached reads each at `here`, and the test writes at `there`.  For a network
file system, `there` is the view of another host."""

import os
import pathlib
import subprocess

import acached
import rgw
from storages import START_S, Storage

GANESHA = """
NFS_CORE_PARAM {{
    Bind_addr = 127.0.0.1; NFS_Port = 2049; Protocols = 4;
    Enable_UDP = false; Enable_NLM = false; Enable_RQUOTA = false;
}}
NFS_KRB5 {{ Active_krb5 = false; CCacheDir = "{dir}"; }}
NFSv4 {{
    Graceless = true; Only_Numeric_Owners = true; RecoveryRoot = "{dir}";
    Lease_Lifetime = 120; Grace_Period = 120;
}}
# The tests write to the exported directory directly, so disable caching.
MDCACHE {{ Dir_Chunk = 0; }}
EXPORT {{
    Export_Id = 1; Path = "{path}"; Pseudo = /data; Access_Type = RO;
    Squash = No_Root_Squash; SecType = sys; Attr_Expiration_Time = 0;
    FSAL {{ Name = VFS; }}
}}
"""


class FileSystem(Storage):
    """Reuses Storage for its temporary directory and process management."""

    here = there = None

    def directory(self, name):
        path = os.path.join(self.dir, name)
        os.makedirs(path, exist_ok=True)
        return path

    def mount_fuse(self, name, *argv):
        path = self.directory(name)
        client = self.spawn([*argv, path])
        acached.wait_for(name, lambda: acached.is_mounted(path) or
                         client.poll() is not None, START_S)
        assert client.poll() is None, argv
        return path

    def end_writing(self):
        """Called when the test has finished writing its files."""

    def kill(self):
        """Aborts the FUSE connections first.  A client that is blocked on its
        own mountpoint, as ceph-fuse can be while it invalidates a name, cannot
        be killed before that."""
        acached.clear_mounts(self.dir)
        for process in self.processes:
            process.kill()

    def stop(self):
        self.kill()
        super().stop()


class Disk(FileSystem):
    name = "disk"
    needs = ("mkfs.ext4", "/dev/loop-control")

    def start(self):
        self.here = self.there = self.directory("disk")
        subprocess.run(["mkfs.ext4", "-q", "-I", "256", self.there + ".image",
                        "128M"], check=True)
        subprocess.run(["mount", "-o", "loop", self.there + ".image",
                        self.there], check=True)


class Nfs(Disk):
    name = "nfs"
    client = os.path.join(os.path.dirname(acached.binary() or "/"),
                          "tests/lib/nfs_fs")
    needs = Disk.needs + ("ganesha.nfsd", client)

    def start(self):
        super().start()
        conf = os.path.join(self.dir, "ganesha.conf")
        with open(conf, "w") as f:
            f.write(GANESHA.format(dir=self.dir, path=self.there))
        # Ganesha runs in its own network namespace.  It binds to no address at
        # all unless the namespace has one besides 127.0.0.1.
        log = pathlib.Path(conf + ".log")
        log.touch()
        server = self.spawn(
            ["unshare", "--net", "sh", "-ec", "ip link set lo up; "
             'ip address add 127.0.0.2/8 dev lo; exec "$@"', "sh",
             "ganesha.nfsd", "-F", "-f", conf, "-L", log, "-p", conf + ".pid"],
            env={"DBUS_SYSTEM_BUS_ADDRESS": "unix:path=%s/none" % self.dir})
        acached.wait_for("ganesha", lambda: server.poll() is not None or
                         "SERVER INITIALIZED" in log.read_text(), START_S)
        assert server.poll() is None, log.read_text()
        self.here = self.mount_fuse(
            "nfs", "nsenter", "--net", "--target=%d" % server.pid, self.client,
            "nfs://127.0.0.1/data?version=4")


class CephFs(FileSystem):
    name = "cephfs"
    needs = rgw.PROGRAMS + ("ceph-mds", "ceph-fuse")

    def __init__(self, path):
        super().__init__(path)
        self.ceph = rgw.Rgw(os.path.join(path, "ceph"))

    def start(self):
        ceph = self.ceph.start()
        ceph.end("rgw")
        for pool in "names", "bytes":
            ceph.run("ceph", "osd", "pool", "create", pool, "8")
        ceph.run("ceph", "fs", "new", "data", "names", "bytes")
        self.spawn(["ceph-mds", "-f", "-i", "a", "-c", ceph.conf,
                    "--public-addr", "127.0.0.1", "--mds-tick-interval=0.1",
                    "--mds-data", self.directory("mds")])
        acached.wait_for("the mds", lambda: b"up:active" in ceph.run(
            "ceph", "mds", "stat"), START_S, 0.3)
        self.here, self.there = self.client("here"), self.client("there")

    def client(self, name):
        return self.mount_fuse(name, "ceph-fuse", "-f", "-c", self.ceph.conf,
                               "--id", name)

    def end_writing(self):
        """Remounts the writer.  Otherwise the other client would wait for one
        MDS tick on each new file."""
        subprocess.run(["umount", self.there], check=True)
        self.processes[-1].wait(START_S)
        self.client("there")

    def stop(self):
        super().stop()
        self.ceph.stop()
