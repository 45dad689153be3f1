"""Starts hosts that have only a token: no cluster key and no master address.

    cluster.master_node()
    worker = joined.worker(cluster, "w", joined.token(cluster, "worker"))
    host = joined.mountpoint(cluster, "f", joined.token(cluster, "client"))
    joined.run(cluster, "fs", "ls", "/", ACACHED_TOKEN=text)
"""

import os

import acached


def token(cluster, role, *more):
    """Creates a token, and returns its text."""
    return cluster.admin("token create", "--role", role, *more).stdout.strip()


def env(cluster, **more):
    """An environment that does not name the cluster key."""
    variables = cluster.env(**more)
    variables.pop("ACACHED_CLUSTER_KEY_FILE", None)
    return variables


def run(cluster, *argv, check=True, **variables):
    """Runs a command whose only credential is in these variables."""
    return cluster.run(*argv, check=check, env=env(cluster, **variables))


class Node(acached.Node):
    """Roles whose token is in `token_file`.  `variables` are added to their
    environment."""

    def __init__(self, cluster, name, text, host=None):
        super().__init__(cluster, name, host)
        self.token_file = os.path.join(self.dir, "token")
        self.variables = {}
        self.give(text)

    def give(self, text):
        """Replaces the token, for the next start."""
        acached.write_key(self.token_file, text + "\n")

    def start(self, role, *more, wait=True):
        here = self.host.address if self.host else "127.0.0.1"
        self.argv = ["--role=" + role, "--state", self.state,
                     "--token-file", self.token_file]
        if "worker" in role:
            self.argv += ["--set", "worker.listen=%s:0" % here,
                          "--set", "worker.http=%s:0" % here]
        if "fuse" in role:
            self.argv += ["--set", "fuse.http=%s:0" % here]
        self.argv += more
        return self.restart(wait)

    def restart(self, wait=True):
        argv = list(self.argv)
        if "fuse" in argv[0] and self.mountpoint not in argv:
            argv.append(self.mountpoint)
        self.started = self.cluster.spawn(
            *argv, host=self.host, env=env(self.cluster, **self.variables))
        return self.wait_ready() if wait else self


def worker(cluster, name, text, *more, host=None, wait=True):
    return Node(cluster, name, text, host).start("worker", *more, wait=wait)


def mountpoint(cluster, name, text, *more, path=None, host=None, wait=True):
    """`path`: the directory of the namespace that it shows."""
    node = Node(cluster, name, text, host)
    where = [node.mountpoint, path] if path else []
    return node.start("fuse", *more, *where, wait=wait)


def failed_start(node):
    """What a role says when it ends instead of becoming ready.  If the masters
    take more than 3 s to refuse it, it is ready already, and only logs that."""
    started = node.started
    assert started.seen.wait(acached.PATIENCE_S)
    if started.line:
        assert "no master answers yet" in started.tail()
        acached.wait_for("the refusal",
                         lambda: "level=error" in started.tail())
        node.kill()
    else:
        assert started.process.wait(acached.PATIENCE_S) != 0
        node.cluster.started.remove(started)
    return started.tail()
