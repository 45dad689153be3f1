"""Lists and reads a storage through its driver alone, using ufs_tool.c."""

import os
import re
import subprocess
import urllib.parse

import pytest
import rgw as ceph
from acached import binary


def ufs_tool():
    path = os.path.join(os.path.dirname(binary() or "x"), "tests", "lib",
                        "ufs_tool")
    if not os.path.exists(path):
        pytest.fail("%s is not built: make" % path)
    return path


KEYS = ["aws.accessKeyId=" + ceph.ACCESS_KEY,
        "aws.secretKey=" + ceph.SECRET_KEY]
ENOENT, EIO, EACCES, ECANCELED, ERR_CHANGED = -2, -5, -13, -125, -5006


def quote(s):
    return urllib.parse.quote(s, safe="/")


class Entry:
    def __init__(self, fields):
        self.type = fields[0]
        self.size = int(fields[1])
        self.mtime_ns = int(fields[2])
        self.version = fields[3]  # encoded
        self.name = urllib.parse.unquote(fields[4]) if fields[4:] else None


class Answers:
    """The parsed output of ufs_tool, keyed by the number of the command."""

    def __init__(self, text):
        self.results, self.entries, self.rest = {}, {}, {}
        self.refused = None  # the error if the storage could not be opened
        for line in text.splitlines():
            f = line.split("\t")
            if f[0] == "entry":
                self.entries.setdefault(int(f[1]), []).append(Entry(f[2:]))
            elif f[0] == "usage":
                (self.cpu_us, self.peak_kib, self.sent,
                 self.retries) = map(int, f[1:])
            elif f[0] == "open":
                self.refused = f[2]
            elif re.fullmatch(r"\d+\t-?\d+(\t.*)?", line):
                self.results[int(f[0])] = int(f[1])
                self.rest[int(f[0])] = f[2:]
            else:
                assert " level=" in line, line

    def error(self, n=0):
        return self.rest[n][-1]


class S3Driver:
    def __init__(self, bucket, top, *options, uri=None, endpoint=None,
                 env=None):
        self.bucket = bucket
        self.top = top
        self.uri = uri or bucket.uri
        self.options = list(options or KEYS)
        self.options.append("s3.endpoint=" +
                            (endpoint or bucket.proxy.endpoint))
        self.env = {**ceph.clean_env(), "HOME": top, "ACACHED_PARALLEL": "200",
                    **(env or {})}
        self.command_line = []  # an optional wrapper command

    def run(self, *commands, timeout=60):
        p = subprocess.run(
            self.command_line + [ufs_tool(), self.uri] + self.options,
            env=self.env,
            input="".join(c + "\n" for c in commands).encode(),
            stdout=subprocess.PIPE, timeout=timeout, check=False)
        answers = Answers(p.stdout.decode())
        assert p.returncode == (1 if answers.refused else 0)
        return answers

    def list(self, path="", limit=0):
        return self.run("list\t%s\t%d" % (quote(path), limit))

    def stat(self, path):
        a = self.run("stat\t" + quote(path))
        assert a.results[0] == 0, a.rest
        return Entry(a.rest[0])

    def out(self, name):
        return os.path.join(self.top, name)

    def command(self, path, version, offset, length, name):
        return "read\t%s\t%s\t%d\t%d\t%s" % (quote(path), version, offset,
                                             length, self.out(name))

    def read(self, path, version, offset, length):
        """(result, bytes or None, all answers)"""
        out = self.out("out")
        if os.path.exists(out):
            os.unlink(out)
        a = self.run(self.command(path, version, offset, length, "out"))
        data = None
        if a.results[0] >= 0:
            with open(out, "rb") as f:
                data = f.read()
        return a.results[0], data, a


def names(answers, n=0):
    return sorted(e.name for e in answers.entries.get(n, []))


def list_error(driver):
    driver.env["ACACHED_ATTEMPTS"] = "2"
    a = driver.list()
    assert a.results[0] < 0
    return a.error()
