"""The two ends of a proxy for a master's unix socket.  Tests that look into
requests use it, because TCP connections are encrypted."""

import contextlib
import os
import socket


@contextlib.contextmanager
def short_path(path):
    """A name for `path` that fits into a socket's address."""
    directory = os.open(os.path.dirname(path), os.O_PATH)
    try:
        yield "/proc/self/fd/%d/%s" % (directory, os.path.basename(path))
    finally:
        os.close(directory)


class MasterSocket:
    """Clients reach `listener` at `address`; connect() reaches the master."""

    def __init__(self, cluster):
        self.master = os.path.join(cluster.state, "master", "sock")
        path = os.path.join(cluster.dir, "proxy.sock")
        self.address = "unix:" + path
        with short_path(path) as short:
            self.listener = socket.create_server(short, family=socket.AF_UNIX)

    def connect(self):
        s = socket.socket(socket.AF_UNIX)
        with short_path(self.master) as short:
            s.connect(short)
        return s
