"""Debian's tinyproxy as a forward proxy on loopback."""

import contextlib
import pathlib
import re
import shutil
import subprocess
import tempfile
import types

import pytest
from acached import wait_for
from process import die_with_parent
from rgw import free_ports
from storages import is_listening


@contextlib.contextmanager
def tinyproxy(*settings):
    """Yields its `port` and `url`, and `requests()`, which returns the request
    lines so far."""
    if not shutil.which("tinyproxy"):
        pytest.skip("tinyproxy is missing (contrib/install-deps --test)")
    with tempfile.TemporaryDirectory(prefix="ac-") as top:
        port = free_ports(1)[0]
        config, log = pathlib.Path(top, "conf"), pathlib.Path(top, "log")
        config.write_text("\n".join([
            "Listen 127.0.0.1", "Port %d" % port, "LogLevel Connect",
            'LogFile "%s"' % log, "MaxClients 200", *settings, ""]))
        with subprocess.Popen(["tinyproxy", "-d", "-c", config],
                              preexec_fn=die_with_parent) as process:
            try:
                wait_for("tinyproxy", lambda: is_listening(port))
                yield types.SimpleNamespace(
                    port=port, url="http://127.0.0.1:%d" % port,
                    requests=lambda: re.findall(
                        r"Request \(.*?\): (.*) HTTP/", log.read_text()))
            finally:
                process.kill()
