"""Runs `acached admin doctor` and returns its checks by name."""

import json
import os
import subprocess


class Doctor:
    """Runs the doctor against a cluster of one master and one worker."""

    def __init__(self, cluster, workdir):
        self.cluster = cluster
        self.workdir = workdir
        self.state = cluster.state

    def path(self, name):
        return os.path.join(self.workdir, name)

    def ask(self, *words, before=(), settings=None):
        p = subprocess.run(
            [*before, self.cluster.program, "admin", "doctor", "--json",
             *(words or ("--state", self.state))],
            capture_output=True, text=True, timeout=120,
            env=self.cluster.env(**(settings or {})))
        found = {c["check"]: c for c in json.loads(p.stdout)}
        bad = any(c["level"] == "problem" for c in found.values())
        assert p.returncode == int(bad), (p.returncode, found)
        return found
