"""Writes to a storage through its driver alone, using ufs_tool.c."""

import collections
import errno
import os
import subprocess
import urllib.parse

import rgw
from ufs_read import ufs_tool

MTIME_NS = 1500000000123000000
ATTRS = {"mode": "100640", "uid": os.getuid(), "gid": os.getgid(),
         "mtime_ns": MTIME_NS}
Written = collections.namedtuple(
    "Written", "code version was has_attrs unsure why", defaults=[""])
Stat = collections.namedtuple("Stat", "kind size mtime_ns version")


def quote(value):
    return urllib.parse.quote(value if isinstance(value, bytes) else str(value))


class WriteDriver:
    """Each method is one run of ufs_tool."""

    def __init__(self, mount, workdir):
        self.mount, self.dir = mount, workdir
        self.source = os.path.join(workdir, "source")

    def but(self, options):
        return WriteDriver(self.mount.but(options), self.dir)

    def run(self, *lines, status=0):
        done = subprocess.run(
            [ufs_tool(), self.mount.uri,
             *("%s=%s" % option for option in self.mount.options.items())],
            input="".join("\t".join(line) + "\n" for line in lines), text=True,
            capture_output=True, errors="replace", timeout=200,
            env={**rgw.clean_env(), "ACACHED_ATTRS": "1"})
        assert done.returncode == status, done.stdout + done.stderr
        rows = [line.split("\t") for line in done.stdout.splitlines()]
        self.peak_kib = int(rows[-1][2]) if rows else 0
        return rows[:-1]

    @staticmethod
    def line(verb, path, more=(), **keys):
        return [verb, quote(path), *("and=" + quote(p) for p in more),
                *(k + "=" + quote(v) for k, v in {"tag": 7, **keys}.items())]

    def do(self, verb, path, *more, **keys):
        row = self.run(self.line(verb, path, more, **keys))[0]
        return Written(int(row[1]), *map(urllib.parse.unquote, row[2:4]),
                       row[4] == "1", row[5] == "1", *row[6:])

    def must(self, verb, path, *more, **keys):
        written = self.do(verb, path, *more, **keys)
        assert written.code == 0, written
        return written

    def file_of(self, body):
        with open(self.source, "wb") as f:
            f.write(body)
        return self.source

    def put(self, path, body, **keys):
        return self.must("put", path, file=self.file_of(body), **keys)

    def stage(self, path: str, body: bytes, **keys: object) -> dict:
        """Returns the keys that publish or discard the staged upload."""
        keys = {**ATTRS, "stage_dir": "", **keys}
        staged = self.must("stage", path, file=self.file_of(body), **keys)
        return {**keys, "size": len(body), "receipt": staged.was}

    @staticmethod
    def to_stat(row):
        return Stat(row[2], int(row[3]), int(row[4]),
                    urllib.parse.unquote(row[5]))

    def stat(self, path):
        row = self.run(["stat", quote(path)])[0]
        return int(row[1]) or self.to_stat(row)

    def list(self, path=""):
        rows = self.run(["list", quote(path)])
        assert int(rows[-1][1]) in (0, -errno.ENOENT), rows[-1]
        return {urllib.parse.unquote(row[6]): self.to_stat(row)
                for row in rows[:-1]}

    def assert_is(self, path, body, version):
        """Asserts that stat, list and read return this body and version."""
        directory, _, name = path.rpartition("/")
        for seen in self.stat(path), self.list(directory)[name]:
            assert (seen.version, seen.size) == (version, len(body))
        got = os.path.join(self.dir, "got")
        row = self.run(["read", quote(path), quote(version), "0",
                        str(len(body)), got])[0]
        assert int(row[1]) == len(body), row
        with open(got, "rb") as f:
            same = f.read() == body
        assert same
