"""Hosts whose OpenSSL lacks algorithms, as in FIPS mode."""

import base64
import errno
import hashlib
import os
import subprocess
import sys

import acached
import library
import pytest
import s3_gateway

LIB = os.path.dirname(acached.__file__)


@pytest.fixture(scope="module")
def without(tmp_path_factory):
    """without("NAME ...") returns the variables that hide those algorithms."""
    top = tmp_path_factory.mktemp("openssl")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", top / "partial.so",
                    LIB + "/partial_provider.c", "-lcrypto"], check=True)
    (top / "conf").write_text(
        "openssl_conf=init\n[init]\nproviders=all\n[all]\npartial=partial\n"
        "[partial]\nmodule=%s/partial.so\nactivate=1\n" % top)
    return lambda names: {"OPENSSL_CONF": str(top / "conf"),
                          "WITHOUT_ALGORITHMS": names}


@pytest.mark.parametrize("name", [
    "SHA2-256", "HMAC", "AES-256-GCM", "AES-128-GCM", "AES-256-CBC", "CMAC",
    "ED25519", "X25519"])
def test_a_start_names_the_missing_algorithm(cluster, without, name):
    p = cluster.run("--role=master,worker", "--state", cluster.state,
                    "--background", env=cluster.env(**without(name)),
                    check=False)
    assert p.returncode == 1
    assert "OpenSSL does not provide " + name in p.stderr


def test_commands_and_the_library_return_an_error(cluster, tmp_path):
    cluster.master_node()
    (tmp_path / "conf").write_text(
        "openssl_conf=init\n[init]\nalg_section=algorithms\n"
        "[algorithms]\ndefault_properties=fips=yes\n")
    env = cluster.env(OPENSSL_CONF=str(tmp_path / "conf"), PYTHONPATH=LIB)
    p = cluster.run("fs", "ls", "--master", cluster.master, "/", env=env,
                    check=False)
    assert p.returncode == 1 and "OpenSSL does not provide" in p.stderr
    assert "checksum" in cluster.run("fs", "help", env=env).stdout

    said = subprocess.check_output([sys.executable, "-c", """if True:
        import library, sys
        try:
            library.Library(sys.argv[1], masters=sys.argv[2]).stat("/")
        except OSError as e:
            print(e.errno, e.strerror)
        """, library.beside(cluster.program), cluster.master], env=env,
        text=True)
    assert said.startswith("%d OpenSSL does not provide" % errno.ENOTSUP)


def test_checksums_work_without_md5_and_sha1(cluster, without, monkeypatch):
    data = b"some bytes"
    md5 = hashlib.md5(data).hexdigest()
    sha1 = base64.b64encode(hashlib.sha1(data).digest()).decode()
    env = cluster.env(**without("MD5 SHA1"))
    monkeypatch.setattr(cluster, "env", lambda: env)
    gateway = s3_gateway.Gateway(cluster)
    put = gateway.ask("PUT", "/data/f", {"x-amz-checksum-sha1": sha1}, data)
    assert (put.status, put.headers["ETag"]) == (200, '"%s"' % md5)
    assert cluster.fs("checksum", "/data/f").stdout == "md5sum: %s\n" % md5

    cluster.fs("mount", "/s3", "s3://data", "--option", "s3.verify=md5",
               *acached.s3_options(gateway.url, gateway.root["access_key"],
                                   gateway.root["secret_key"]))
    assert cluster.fs("cat", "/s3/f", text=False).stdout == data
