"""A pytest plugin that starts every mountpoint with a client token in place of
the cluster key, so that existing tests check restricted clients:

    PYTHONPATH=tests/lib python3 -m pytest -p scoped_tokens TESTS
"""

import os

import acached
import joined
import pytest
from rgw import free_ports


def token_file(cluster, *options):
    """Creates a client token with these options, and returns its file."""
    path = os.path.join(cluster.dir, "token-" + os.urandom(4).hex())
    acached.write_key(path, joined.token(cluster, "client", *options))
    return path


def without(argv, *flags):
    """Leaves out these flags and their values."""
    return [a for before, a in zip((None, *argv), argv, strict=False)
            if a not in flags and before not in flags]


def restrict_mountpoints(monkeypatch, path="/"):
    """Mountpoints that start from now on join with a token for `path`."""
    spawn, start = acached.Cluster.spawn, acached.Cluster.start

    def spawn_with_token(cluster, *argv, env=None, **kw):
        if "--role=fuse" not in argv:
            return spawn(cluster, *argv, env=env, **kw)
        if not hasattr(cluster, "token"):
            cluster.token = token_file(cluster, "--path", path)
        return spawn(cluster, "--token-file=" + cluster.token,
                     *without(argv, "--master"), env=joined.env(cluster), **kw)

    def start_apart(cluster, *more, mountpoint=True, **kw):
        # The token has the master's address, which a restart must keep.
        if not hasattr(cluster, "listen"):
            cluster.listen = "master.listen=127.0.0.1:%d" % free_ports(1)[0]
        servers = ["--set", cluster.listen, *without(more, "-o")]
        if "writable" in more and "--ufs" in more:
            servers += ["--option", "acached.writable=true"]
        start(cluster, *servers, mountpoint=False, **kw)
        if mountpoint:
            cluster.ready.update(cluster.spawn(
                "--role=fuse", "--state", cluster.state,
                *without(more, "--ufs", "--option"),
                cluster.mountpoint).wait_ready())
        return cluster

    monkeypatch.setattr(acached.Cluster, "spawn", spawn_with_token)
    monkeypatch.setattr(acached.Cluster, "start", start_apart)


@pytest.fixture(scope="session", autouse=True)
def scoped_tokens():
    with pytest.MonkeyPatch.context() as monkeypatch:
        restrict_mountpoints(monkeypatch)
        yield
