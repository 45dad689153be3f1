"""Hosts whose OpenSSL lacks algorithms, as in FIPS mode."""

import base64
import errno
import hashlib
import os
import subprocess
import sys

import acached
import compilers
import library
import pytest
import s3_gateway
from fileio import put

LIB = os.path.dirname(acached.__file__)


@pytest.fixture(scope="module")
def without(tmp_path_factory):
    """without("NAME ...") returns the variables that hide those algorithms."""
    top = tmp_path_factory.mktemp("openssl")
    subprocess.run([*compilers.c23(), "-shared", "-fPIC", "-o",
                    top / "partial.so", LIB + "/partial_provider.c",
                    "-lcrypto"], check=True)
    (top / "conf").write_text(
        "openssl_conf=init\n[init]\nproviders=all\n[all]\npartial=partial\n"
        "[partial]\nmodule=%s/partial.so\nactivate=1\n" % top)
    return lambda names: {"OPENSSL_CONF": str(top / "conf"),
                          "WITHOUT_ALGORITHMS": names}


@pytest.mark.parametrize("name", ["SHA2-256", "HMAC", "ED25519"])
def test_a_start_names_the_missing_algorithm(cluster, without, name):
    p = cluster.run("--role=master,worker", "--state", cluster.state,
                    "--background", env=cluster.env(**without(name)),
                    check=False)
    assert p.returncode == 1
    assert "OpenSSL does not provide " + name in p.stderr


@pytest.mark.parametrize("name", ["X25519", "AES-128-GCM", "AES-256-GCM",
                                  "AES-256-CBC", "CMAC"])
def test_one_host_works_with_a_warning(cluster, without, monkeypatch, name):
    env = cluster.env(**without(name))
    monkeypatch.setattr(cluster, "env", lambda: env)
    cluster.start_writable()
    assert "warning: OpenSSL does not provide " + name in cluster.log_text()
    put(cluster.at("f"), b"bytes")
    assert cluster.fs("cat", "/f").stdout == "bytes"
    if name == "AES-256-GCM":
        for command in "token create --role=client", "user add u":
            p = cluster.admin(command, check=False)
            assert p.returncode == 1 and name in p.stderr, p.stderr
    cluster.run("stop", cluster.state)


@pytest.mark.parametrize("name", ["AES-256-GCM", "CMAC"])
def test_a_token_aborts_no_master(cluster, without, monkeypatch, name):
    master = cluster.master_node()
    cluster.fs("mkdir", "/d")
    cluster.fs("touch", "/d/f")
    token = cluster.admin("token create --role=client --path=/d").stdout.strip()
    master.kill()
    env = cluster.env(**without(name))
    with monkeypatch.context() as patch:
        patch.setattr(cluster, "env", lambda: env)
        cluster.master = master.restart().ready["master"]
    cluster.key = None
    p = cluster.run("fs", "ls", "--master", cluster.master, "/d", check=False,
                    env=cluster.env(ACACHED_TOKEN=token))
    assert p.returncode == (0 if name == "CMAC" else 1)
    assert "child died" not in cluster.log_text()


def test_a_node_is_controlled_without_certificates(cluster, without):
    master, worker = cluster.master_node(), cluster.worker_node("worker")
    cluster.admin("key add")
    cluster.admin("key activate")
    env = cluster.env(**without("ED25519"))
    cluster.run("status", master.state, env=env)
    p = cluster.run("status", worker.state, env=env, check=False)
    assert "worker: runs" in p.stdout and "cannot provide TLS" in p.stdout
    for node in worker, master:
        for command in "restart", "stop":
            cluster.run(command, node.state, env=env)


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
    got = gateway.ask("PUT", "/data/f", {"x-amz-checksum-sha1": sha1}, data)
    assert (got.status, got.headers["ETag"]) == (200, '"%s"' % md5)
    assert cluster.fs("checksum", "/data/f").stdout == "md5sum: %s\n" % md5

    cluster.fs("mount", "/s3", "s3://data", "--option", "s3.verify=md5",
               *acached.s3_options(gateway.url, gateway.root["access_key"],
                                   gateway.root["secret_key"]))
    assert cluster.fs("cat", "/s3/f", text=False).stdout == data
