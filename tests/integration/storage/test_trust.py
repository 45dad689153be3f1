"""Finding and renewing the certificate authorities of storages."""

import functools
import http.server
import os
import ssl
import subprocess
import threading
import types

import pytest
from acached import wait_for
from rgw import clean_env
from ufs_read import ufs_tool


@pytest.fixture
def site(tmp_path):
    """An HTTPS server that closes each connection.  renew() gives it a
    certificate of a new CA, and returns that."""
    def renew():
        key, cert = tmp_path / "key", tmp_path / "cert"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes",
             "-subj", "/CN=" + os.urandom(4).hex(), "-keyout", key, "-out",
             cert, "-addext", "subjectAltName=IP:127.0.0.1"],
            check=True, capture_output=True)
        return cert.read_text()

    class Server(http.server.ThreadingHTTPServer):
        def get_request(self):
            connection, peer = self.socket.accept()
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
            return context.wrap_socket(connection, server_side=True), peer

    (tmp_path / "www").mkdir()
    (tmp_path / "www/f").write_text("x")
    with Server(("127.0.0.1", 0), functools.partial(
            http.server.SimpleHTTPRequestHandler,
            directory=tmp_path / "www")) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield types.SimpleNamespace(
            renew=renew, url="https://127.0.0.1:%d/" % server.server_port)
        server.shutdown()


@pytest.mark.parametrize("source", ["option", "host"])
def test_a_renewed_bundle_needs_no_restart(cluster, site, tmp_path, source):
    def lists():
        p = cluster.fs("ls", "-f", "/", check=False)
        assert not p.returncode or "certificate" in p.stderr
        return not p.returncode

    bundle, first = tmp_path / "bundle", site.renew()
    bundle.write_text(first)
    more, env = (["--option=http.ca-file=%s" % bundle], {}) \
        if source == "option" else ([], {"SSL_CERT_FILE": str(bundle)})
    cluster.spawn("--role=master,worker", "--state", cluster.state, "--ufs",
                  site.url, "--option=http.attempts=2", *more,
                  env=cluster.env(**env)).wait_ready()
    assert lists()
    bundle.write_text(first + site.renew())
    assert lists()
    (tmp_path / "third").write_text(site.renew())
    (tmp_path / "link").symlink_to("third")
    (tmp_path / "link").rename(bundle)
    assert lists()
    bundle.write_text(first + first[:200])
    wait_for("the warning",
             lambda: lists() and "earlier contents" in cluster.log_text())
    assert lists()
    bundle.write_text(first)
    wait_for("the removed CA to be distrusted", lambda: not lists())


def test_mounts_share_only_the_same_authorities(cluster, site, tmp_path):
    def mount(name, *bundle):
        (tmp_path / "www" / name).mkdir()
        return cluster.fs(
            "mount", "/" + name, site.url + name, "--option=http.attempts=1",
            *("--option=http.ca-file=%s" % (tmp_path / b) for b in bundle),
            check=False)

    def bytes_read():
        with open("/proc/%d/io" % cluster.child("master")) as f:
            return int(f.readline().split()[1])

    stranger = site.renew()
    (tmp_path / "wrong").write_text(stranger)
    size = (tmp_path / "right").write_text(300 * stranger + site.renew())
    cluster.start()
    assert mount("first", "right").returncode == 0
    before = bytes_read()
    for name in "abcd":
        assert mount(name, "right").returncode == 0
    assert bytes_read() - before < 2 * size  # it is checked every minute
    assert "certificate" in mount("other", "wrong").stderr
    assert "certificate" in mount("host").stderr


def test_the_whole_bundle_verifies_an_https_proxy(site, tmp_path):
    def stat():
        return subprocess.run(
            [ufs_tool(), "http://behind.test/", "http.proxy=" + site.url,
             "http.ca-file=%s/bundle" % tmp_path], input="stat\tf\n", text=True,
            env=clean_env(), capture_output=True, timeout=60, check=True).stdout

    (tmp_path / "www/http:").mkdir()  # the server takes the URL for a path
    (tmp_path / "www/http:/behind.test").symlink_to("..")
    (tmp_path / "bundle").write_text(site.renew() + site.renew())
    assert stat().startswith("0\t0\t")
    site.renew()
    assert "certificate" in stat()


@pytest.mark.parametrize("path, env", [
    ("ssl/certs/ca-certificates.crt", {}), ("pki/tls/certs/ca-bundle.crt", {}),
    ("ssl/ca-bundle.pem", {}), ("ssl/certs/0123abcd.0", {}),
    ("own.pem", {"REQUESTS_CA_BUNDLE": "/etc/own.pem"}),
    ("own/0123abcd.0", {"SSL_CERT_DIR": "/etc/none:/etc/own"}), ("other", {})])
def test_the_hosts_authorities_are_found(site, tmp_path, path, env):
    if os.geteuid() != 0:
        pytest.skip("not root: /etc/ssl/certs stays as it is")
    file = tmp_path / "etc" / path
    file.parent.mkdir(parents=True)
    file.write_text(site.renew())
    out = subprocess.run(
        ["unshare", "--mount", "sh", "-c", 'mount -B "$0" /etc && exec "$@"',
         tmp_path / "etc", ufs_tool(), site.url], input="stat\tf\n", text=True,
        env={**clean_env(), "SSL_CERT_FILE": "", "SSL_CERT_DIR": "", **env},
        capture_output=True, timeout=60, check=True).stdout
    if path == "other":
        assert "cannot load trusted SSL certificates from /etc/ssl/" in out
    else:
        assert out.startswith("0\t0\t"), out
