"""Runs a reader from tests/bench/readers, which can import contrib/python and
examples.

The reader receives one line of JSON per job and replies with the same JSON
fields as reader.c.  One process runs many jobs, because importing PyTorch takes
seconds.
"""

import json
import os
import select
import signal
import subprocess
import sys

import library
from process import die_with_parent
from world import READER_S, TOP, Problem


class PythonReader:
    def __init__(self, world, name, wrap=list, python=sys.executable):
        """`wrap` turns the reader's command into the one to run."""
        self.name, self.wrap, self.python = name, wrap, python
        self.log = world.path(name + ".log")
        self.env = dict(
            os.environ, LIBACACHED=library.beside(world.program),
            PYTHONPATH="%s/contrib/python/src:%s/examples" % (TOP, TOP))
        self.process = None

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.stop()

    def start(self):
        program = os.path.join(TOP, "tests", "bench", "readers", self.name)
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                self.wrap([self.python, "-B", program]), env=self.env,
                text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=log, preexec_fn=die_with_parent, start_new_session=True)

    def stop(self):
        """Kills the reader and its children.  The next job starts a new one."""
        if self.process:
            with self.process:
                os.killpg(self.process.pid, signal.SIGKILL)
        self.process = None

    def read(self, data, **job):
        """Runs a job and returns its figures.  The reader checks every page."""
        if not self.process:
            self.start()
        print(json.dumps({"source": [data.top, data.list], **job}),
              file=self.process.stdin, flush=True)
        if select.select([self.process.stdout], [], [], READER_S)[0] and \
                (line := self.process.stdout.readline()):
            return json.loads(line)
        self.stop()
        with open(self.log) as f:
            last = f.read().strip().rpartition("\n")[2]
        raise Problem("%s did not reply: %s" % (self.name, last))
