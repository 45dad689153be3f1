"""The standing cluster of test_life.py, as in deployment.md and teams.md.

Three masters, four workers, a spare worker and each team's mountpoint have a
machine of their own (machines.py).  Masters and workers have small ext4 disks.
The bucket is in Ceph, and belongs to an account whose keys can be removed.
"""

import contextlib
import itertools
import json
import os
import secrets
import shutil
import subprocess

import acached
import boto3
from machines import Machine
from s3proxy import S3Proxy

HOSTS = 10
TEAMS = {"vision": 2001, "speech": 2002}
MASTER_PORT, WORKER_PORT = 7000, 7001
MASTERS = "node1, node2, node3"
KEY = "/etc/acached/cluster.key"
STATE = "/var/lib/acached"
CONFIG = {
    "master": "cluster.key-file: %s\nmaster.listen: 0.0.0.0\nmaster.join: %s\n"
              % (KEY, MASTERS),
    "worker": "cluster.token-file: /etc/acached/token\nworker.listen: 0.0.0.0\n"
              "worker.dirs: /disk1/acached=24M\n",
    "fuse": "cluster.token-file: /etc/acached/token\n",
}
DISKS = {"master": STATE, "worker": "/disk1"}
MAKE_DISK = """
truncate -s 192M disk
mkfs.ext4 -q -m 0 disk
mount -o loop disk .%s
"""


class Node(Machine):
    """A machine that runs one role."""

    def __init__(self, host, top, program, role):
        super().__init__(host, top, program,
                         MAKE_DISK % DISKS[role] if role in DISKS else "")
        self.host, self.role = host, role
        self.write("/etc/acached/acached.conf",
                   "master.addresses: %s\n%s" % (MASTERS, CONFIG[role]))

    def __repr__(self):
        return "%s (%s)" % (self.name, self.role)

    def write(self, path, text):
        acached.write_key(self.path(path), text)

    def start(self, *more):
        if self.role == "fuse":
            more += ("-o", "writable,acl", "/mnt/data")
        self.run("--role=" + self.role, "--background", *more)

    def stop(self):
        self.run("stop", seconds=120)

    def signal(self, number):
        for pid in self.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def wipe(self):
        self.sh("rm -rf %s/* /disk1/acached" % STATE)

    def status(self):
        """What `acached status` prints."""
        return self.run("status", check=False).stdout

    def fill_disk(self):
        self.sh('cd "$1"; fallocate -l "$(df -B1 --output=avail . | tail -1 | '
                'tr -d " ")" filler; cat /dev/zero >filler2',
                DISKS[self.role], check=False)

    def free_disk(self):
        self.sh('rm -f "$1"/filler*', DISKS[self.role])

    def nft(self, rules):
        subprocess.run(["nsenter", "--net=/run/netns/" + self.host.netns,
                        "nft", "-f", "-"], input=rules, text=True, check=True)

    def close_port(self, hook, port, action):
        """`hook` is input or output, and `action` that of an nft rule."""
        self.nft("table inet life {\nchain c {\ntype filter hook %s priority 0"
                 "\ntcp dport %d %s\n}\n}\n" % (hook, port, action))

    def open_ports(self):
        self.nft("delete table inet life\n")

    def usage(self):
        """The memory, descriptors and disk space that acached uses here."""
        memory = descriptors = 0
        for pid in self.pids():
            with contextlib.suppress(OSError), \
                    open("/proc/%d/status" % pid) as f:
                memory += sum(int(line.split()[1]) << 10 for line in f
                              if line.startswith("RssAnon:"))
                descriptors += len(os.listdir("/proc/%d/fd" % pid))
        disk = self.sh("du -scB1 %s /disk1 2>/dev/null | tail -1" % STATE)
        return {"memory": memory, "descriptors": descriptors,
                "disk": int(disk.stdout.split()[0])}


class Storage:
    """A bucket in Ceph, which the cluster reaches through a proxy."""

    def __init__(self, rgw, address):
        self.rgw = rgw
        self.name = "life" + secrets.token_hex(4)
        self.admin("user", "create", "--display-name=Life")
        access, secret = self.add_key()
        self.s3 = boto3.client(
            "s3", endpoint_url=rgw.endpoint, region_name="us-east-1",
            aws_access_key_id=access, aws_secret_access_key=secret)
        self.s3.create_bucket(Bucket=self.name)
        self.proxy = S3Proxy(rgw.endpoint, host=address)

    def admin(self, *words):
        self.rgw.run("radosgw-admin", "-n", "client.rgw", *words,
                     "--uid=" + self.name)

    def add_key(self):
        key = secrets.token_hex(10).upper(), secrets.token_hex(20)
        self.admin("key", "create", "--access-key=" + key[0],
                   "--secret=" + key[1])
        return key

    def remove_key(self, key):
        self.admin("key", "rm", "--access-key=" + key[0])

    def put(self, key, body):
        self.s3.put_object(Bucket=self.name, Key=key, Body=body)

    def get(self, key):
        return self.s3.get_object(Bucket=self.name, Key=key)["Body"].read()

    def delete(self, key):
        self.s3.delete_object(Bucket=self.name, Key=key)

    def keys(self, prefix):
        pages = self.s3.get_paginator("list_objects_v2").paginate(
            Bucket=self.name, Prefix=prefix)
        return {o["Key"] for page in pages for o in page.get("Contents", ())}


class Site:
    def __init__(self, hosts, rgw, top, program):
        roles = ["master"] * 3 + ["worker"] * 5 + ["fuse"] * 2
        self.nodes = [Node(host, top, program, role)
                      for host, role in zip(hosts.all, roles, strict=True)]
        self.masters, self.workers = self.nodes[:3], self.nodes[3:7]
        self.spare, self.clients = self.nodes[7], self.nodes[8:]
        self.storage = Storage(rgw, hosts.gateway)
        self.storage_key = self.storage.add_key()
        self.token_names = map("token-%d".__mod__, itertools.count())

    def start(self):
        first = self.masters[0]
        first.write(KEY, secrets.token_hex(32))
        self.copy_cluster_key()
        first.start("--bootstrap")
        for node in self.masters[1:]:
            node.start()
        self.admin("tls require")
        for node in *self.workers, self.spare, *self.clients:
            self.give_token(node)
        for node in *self.workers, *self.clients:
            node.start()
        self.write_storage_key()
        self.mount("data")
        for team, gid in TEAMS.items():
            self.mount(team, "--writable", "--option=gid=%d" % gid,
                       "--option=acached.dir-mode=2770",
                       "--option=acached.file-mode=660")
            # One worker's share has room for all of a team's files.
            self.fs("setQuota", "/" + team, "64M")

    def running(self):
        return [*self.masters, *self.workers, *self.clients]

    def admin(self, command, *words, **kw):
        """Runs on the first master's machine, whose master may be down."""
        return self.masters[0].run("admin", *command.split(), *words, **kw)

    def fs(self, *words, **kw):
        return self.masters[0].run("fs", *words, **kw)

    def ask(self, command):
        """The JSON of an admin command, without its warnings."""
        return json.loads(self.masters[0].sh(
            "acached admin %s --json 2>/dev/null" % command,
            check=False).stdout)

    def health(self):
        """The verdict and the reasons, as `admin report` prints them."""
        lines = self.admin("report", check=False).stdout.splitlines(True)
        return "".join(line for line in lines
                       if line.startswith(("health:", "reason:")))

    def leader(self):
        def find():
            return [node for m in self.ask("quorum")["masters"]
                    for node in self.masters if m["role"] == "leader"
                    and m["address"].startswith(node.name + ":")]

        return acached.wait_for("a master leads", find, every=0.5)[0]

    def worker_id(self, node):
        found, = (str(w["id"]) for w in self.ask("report")["workers"]
                  if w["host"] == node.name and w["live"])
        return found

    def copy_cluster_key(self):
        for node in self.masters[1:]:
            shutil.copy(self.masters[0].path(KEY), node.path(KEY + ".new"))
            os.rename(node.path(KEY + ".new"), node.path(KEY))

    def give_token(self, node):
        node.token = next(self.token_names)
        node.write("/etc/acached/token", self.masters[0].sh(
            'acached admin token create --role "$1" --name "$2" 2>/dev/null',
            "client" if node.role == "fuse" else "worker", node.token).stdout)

    def write_storage_key(self):
        self.masters[0].write(
            "/run/secrets/s3",
            "aws.accessKeyId=%s\naws.secretKey=%s\n" % self.storage_key)

    def mount(self, name, *more):
        self.fs("mount", "/" + name, "s3://%s/%s" % (self.storage.name, name),
                "--option-file=/run/secrets/s3", "--option=s3.path-style=true",
                "--option=s3.endpoint=" + self.storage.proxy.endpoint, *more)

    def replace_storage_key(self):
        self.storage_key = self.storage.add_key()
        self.write_storage_key()
        for name in "data", *TEAMS:
            self.fs("updateMount", "/" + name, "--option-file=/run/secrets/s3")

    def save_logs(self, directory):
        for node in self.nodes:
            with contextlib.suppress(FileNotFoundError):
                shutil.copytree(node.path(STATE + "/log"),
                                os.path.join(directory, node.name))

    def close(self):
        for node in self.nodes:
            node.close()
        self.storage.proxy.close()
