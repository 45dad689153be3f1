"""Runs real clients, each in a process of the Python that it was installed for.

    with Client(env={"AWS_ACCESS_KEY_ID": key, ...}) as c:
        names = c.run('''
            import boto3
            s3 = boto3.client("s3", endpoint_url=url)
            result = [b["Name"] for b in s3.list_buckets()["Buckets"]]
        ''', url=url)

A script receives its arguments as variables and sets `result`; both are passed
as JSON.  Variables persist between scripts, so a client starts only once.  The
clients are datasets, deltalake, duckdb, frameworks, hadoop_tools, lance,
mlflow, pyarrow, pyarrow_current, pyspark, pyspark_current, s3_readers and
s3torch.  `contrib/install-deps --test` installs them; a test is skipped if its
client is missing.  Without a name, a script gets the tests' own libraries.
"""

import contextlib
import glob
import json
import os
import select
import signal
import subprocess
import sys
import tempfile
import textwrap

import pytest
from rgw import clean_env
from process import die_with_parent
from storages import SERVERS

# Debian's libraries, such as PyTorch 1, exist only for this Python.
DEBIAN_PYTHON = "/usr/bin/python3"
FOR_DEBIAN = {"pyarrow", "pyspark", "s3torch"}
WITH_OWN_PYTHON = {"duckdb", "frameworks"}

# The output of scripts and their libraries is redirected to the log.
SERVE = """
import json, os, sys, traceback
answers = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
names = sys.modules["__main__"].__dict__
for line in sys.stdin:
    script, variables = json.loads(line)
    names.update(variables, result=None)
    try:
        exec(script, names)
        answer = json.dumps([None, names["result"]], default=str)
    except Exception:
        answer = json.dumps([traceback.format_exc(), None])
    print(answer, file=answers, flush=True)
"""

# The scripts of "duckdb" find a connection `db` with httpfs loaded.
DUCKDB = """
import duckdb
db = duckdb.connect(config={"autoinstall_known_extensions": False,
                            "allow_unsigned_extensions": True})
db.load_extension(httpfs)
"""


class ScriptFailed(AssertionError):
    """A script raised an exception; the message is its traceback."""


def home(name):
    return os.path.join(SERVERS, name)


def python(*names):
    """The Python that runs these clients."""
    for name in WITH_OWN_PYTHON.intersection(names):
        return home(name + "/env/bin/python")
    return DEBIAN_PYTHON if FOR_DEBIAN.intersection(names) else sys.executable


def debian_has(module):
    return os.path.isdir("/usr/lib/python3/dist-packages/" + module)


def needs_debian(*modules):
    """A mark that skips a test unless DEBIAN_PYTHON has these modules."""
    lacking = [m for m in modules if not debian_has(m)]
    return pytest.mark.skipif(lacking, reason="no python3-%s (contrib/"
                              "install-deps --test)" % ", ".join(lacking))


def skip_without(*names):
    for name in names:
        if not os.path.exists(os.path.join(home(name), "versions")):
            pytest.skip("no %s (contrib/install-deps --test)" % name)


class Client:
    """A Python process that can import the clients in `names`.  They must be
    for the same Python.  `host` is a simulated host from hosts.py."""

    def __init__(self, *names, env=None, host=None):
        skip_without(*names)
        argv = [python(*names), "-c", SERVE]
        self.dir = tempfile.TemporaryDirectory(prefix="acached-client-")
        self.log = os.path.join(self.dir.name, "log")
        plain = {k: v for k, v in clean_env().items()
                 if not k.lower().endswith("_proxy")}
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                host.argv(argv) if host else argv, cwd=self.dir.name,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                env={**plain, "HOME": self.dir.name, "TMPDIR": self.dir.name,
                     "AWS_DEFAULT_REGION": "us-east-1", **(env or {}),
                     "PYTHONPATH": ":".join(map(home, names))},
                text=True, preexec_fn=die_with_parent, start_new_session=True)
        if "duckdb" in names:
            self.run(DUCKDB, httpfs=glob.glob(home(
                "duckdb/env/duckdb/extensions/*/*/httpfs.duckdb_extension"))[0])

    def run(self, script, seconds=120, **variables):
        print(json.dumps([textwrap.dedent(script), variables], default=str),
              file=self.process.stdin, flush=True)
        answered = select.select([self.process.stdout], [], [], seconds)[0]
        line = answered and self.process.stdout.readline()
        if not line:
            self.kill()
            raise AssertionError("no answer within %g s:\n%s" % (
                seconds, self.tail()))
        failure, result = json.loads(line)
        if failure:
            raise ScriptFailed(failure)
        return result

    def tail(self):
        with open(self.log, errors="replace") as f:
            return f.read()[-4000:]

    def kill(self):
        """Kills the client and all its child processes."""
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def close(self):
        self.kill()
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.stdout.close()
        self.dir.cleanup()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
