"""Executes the runbooks of the manual on separate machines.

A runbook is a section with one `sh` block and one `text` block, which is
the output to expect.  The commands run on node1, unless a comment such as
`# On node2 and node3` precedes them.  Only the bucket's name and endpoint are
replaced.
"""

import os
import re
import shutil

import acached
import data
from machines import Machine
from rgw import ACCESS_KEY, SECRET_KEY
from s3proxy import S3Proxy

ON_HOSTS = re.compile(r"^# On (.*)\n", re.M)
SCP = re.compile(r"^scp -p (\S+) (node\d):(\S+)\n", re.M)


def load(*pages):
    """Returns {title: (script, expected output)} of pages in doc/."""
    text = ""
    for page in pages:
        with open(os.path.join(acached.TOP, "doc", page)) as f:
            text += f.read()
    found = {}
    for section in re.split(r"^###? ", text, flags=re.M)[1:]:
        title = section.partition("\n")[0]
        sh = re.findall(r"^```sh\n(.*?)^```$", section, re.M | re.S)
        out = re.findall(r"^```text\n(.*?)^```$", section, re.M | re.S)
        if sh or out:
            assert len(sh) == len(out) == 1 and title not in found, title
            found[title] = sh[0], out[0]
    return found


def as_pattern(text):
    """`...` alone matches any number of lines, and in a line, any text."""
    parts = []
    for line in text.splitlines():
        if line == "...":
            parts.append(r"(?:.*\n)*?")
        else:
            parts.append(r".*?".join(re.escape(p)
                                     for p in line.split("...")) + "\n")
    return re.compile("".join(parts) + r"\Z")


def steps(script):
    """Yields (host name, commands) in the order in which they are to run."""
    parts = ["node1"] + ON_HOSTS.split(script)
    for names, commands in zip(parts[::2], parts[1::2]):
        for name in re.findall(r"node\d", names) if commands.strip() else ():
            yield name, commands


class Site:
    """Machines, which are started on first use, and a bucket of pictures."""

    def __init__(self, runbooks, hosts, bucket, workdir, program):
        self.runbooks = runbooks
        self.hosts = {host.name: host for host in hosts.all}
        self.bucket = bucket
        self.dir = workdir
        self.program = program
        self.machines = {}
        self.top = os.path.join(workdir, "source")
        self.names = data.make_tree(self.top, 12, sizes=(100000, 100001))
        bucket.upload(self.top, self.names)
        self.proxy = S3Proxy(bucket.server.endpoint, host=hosts.gateway)
        self.node1 = self.on("node1")
        with open(self.node1.path("/run/secrets/s3"), "w") as f:
            f.write("aws.accessKeyId=%s\naws.secretKey=%s\n" %
                    (ACCESS_KEY, SECRET_KEY))

    def on(self, name):
        if name not in self.machines:
            self.machines[name] = Machine(self.hosts[name], self.dir,
                                          self.program)
        return self.machines[name]

    def execute(self, machine, commands):
        """Returns the output.  The machines have no ssh, so this function does
        the work of the `scp` lines, which must come last."""
        printed = machine.sh(SCP.sub("", commands)).stdout
        for source, name, target in SCP.findall(commands):
            shutil.copy(machine.path(source), self.on(name).path(target))
        return printed

    def run(self, title):
        script, expected = (
            text.replace("s3://pictures", self.bucket.uri)
            .replace("https://s3.example.com", self.proxy.endpoint)
            for text in self.runbooks[title])
        printed = "".join(self.execute(self.on(name), commands)
                          for name, commands in steps(script))
        assert as_pattern(expected).match(printed), \
            "printed:\n%s\nexpected:\n%s" % (printed, expected)

    def read(self, names=None, on="node1"):
        """Reads pictures through a mountpoint, and checks every byte."""
        for name in names or self.names:
            with open(self.on(on).at("pictures", name), "rb") as f, \
                    open(os.path.join(self.top, name), "rb") as g:
                assert f.read() == g.read()

    def close(self):
        for machine in self.machines.values():
            machine.close()
        self.proxy.close()
