"""Features specific to Azure; test_storages.py covers the rest.

The server is Azurite with TLS.  azure_fakes.py provides tokens and hierarchical
accounts.
"""

import errno
import gzip
import os
import pathlib
import subprocess
import tempfile
import time
import urllib.parse

import acached
import pytest
from azure_fakes import CLIENT, Hierarchy, Issuer, SECRET, TENANT
from exposure import exposed_texts
from odd_keys import walk
from storages import Mount
from storages.azure import ACCOUNT, Azure, KEY, sas
from ufs_read import ERR_CHANGED, S3Driver, quote

NAME, BODY = "a b+\u00e4%41", b"0123456789" * 1000
OAUTH = "fs.azure.account.oauth2."
PROVIDER = ("fs.azure.account.auth.type=OAuth fs.azure.account.oauth.provider."
            "type=org.apache.hadoop.fs.azurebfs.oauth2.")


@pytest.fixture(scope="module")
def azurite():
    if Azure.missing():
        pytest.skip("no Azurite (contrib/install-deps --test)")
    with tempfile.TemporaryDirectory(prefix="ac-") as top:
        subprocess.run(
            ("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 "
             "-nodes -subj /CN=azurite -out cert.pem -keyout key.pem -addext "
             "subjectAltName=IP:127.0.0.1,DNS:%s.blob.localhost" %
             ACCOUNT).split(), cwd=top, check=True, capture_output=True)
        server = Azure(top, (top + "/cert.pem", top + "/key.pem"))
        try:
            server.start()
            server.put("one/" + NAME, BODY)
            yield server
        finally:
            server.stop()


@pytest.fixture
def issuer():
    with Issuer() as made:
        yield made


class Driver(S3Driver):
    """Settings in upper case are its entire environment; the others are
    options."""

    def __init__(self, top, uri, settings):
        self.top, self.uri, self.command_line = top, uri, []
        self.options = [s for s in settings if s[0].islower()]
        self.env = dict(s.split("=", 1) for s in settings if s[0].isupper())

    def names(self, path="", limit=0):
        answers = self.list(path, limit)
        assert answers.results == {0: 0}, (answers.refused, answers.rest)
        return sorted(e.name + "/" * (e.type == "d")
                      for e in answers.entries.get(0, []))

    def errno(self, path):
        return -self.run("stat\t" + quote(path)).results[0]

    def content(self, path):
        entry = self.stat(path)
        return self.read(path, entry.version, 0, entry.size)[1]


@pytest.fixture
def driver(azurite, issuer, workdir):
    file = pathlib.Path(workdir, "assertion")
    file.write_text(issuer.assertion + "\n")

    def make(settings="azure.key={key}", directory="one", scheme="abfss", **kw):
        return Driver(workdir, azurite.uri(scheme, directory, **kw), [
            "azure.ca-file=" + azurite.tls[0], *settings.format(
                key=KEY, sas=sas(), decoded=urllib.parse.unquote(sas()),
                url=issuer.url, tenant=TENANT, client=CLIENT, secret=SECRET,
                file=file, account=ACCOUNT, port=azurite.port,
                o=OAUTH).split()])

    return make


APPLICATION = ("azure.authority={url} azure.tenant={tenant} "
               "azure.client-id={client} ")
POD = ("AZURE_AUTHORITY_HOST={url}/ AZURE_TENANT_ID={tenant} "
       "AZURE_CLIENT_ID={client} ")
WAYS = {
    "key": "azure.key={key}",
    "key, environment":
        "AZURE_STORAGE_ACCOUNT={account} AZURE_STORAGE_KEY={key}",
    "key, connection string": "AZURE_STORAGE_CONNECTION_STRING="
        "AccountName={account};AccountKey={key}",
    "sas": "azure.sas={sas}",
    "sas, decoded": "azure.sas=?{decoded}",
    "sas, environment":
        "AZURE_STORAGE_ACCOUNT={account} AZURE_STORAGE_SAS_TOKEN={sas}",
    "client": APPLICATION + "azure.client-secret={secret}",
    "client, environment":
        POD + "AZURE_CLIENT_SECRET={secret} azure.auth=client-secret",
    "client, Alluxio": "{o}client.endpoint={url}/{tenant}/oauth2/token "
                       "{o}client.id={client} {o}client.secret={secret}",
    "client, Hadoop": PROVIDER + "ClientCredsTokenProvider "
        "{o}client.endpoint={url}/{tenant}/oauth2/v2.0/token "
        "{o}client.id={client} {o}client.secret=of-other-accounts "
        "{o}client.secret.{account}.dfs.core.windows.net={secret}",
    "workload": APPLICATION + "azure.token-file={file}",
    "workload, environment":
        POD + "AZURE_FEDERATED_TOKEN_FILE={file} azure.auth=workload-identity",
    "workload, Hadoop": PROVIDER + "WorkloadIdentityTokenProvider "
        "{o}msi.authority={url} {o}msi.tenant={tenant} {o}client.id={client} "
        "{o}token.file={file}",
    "managed": "azure.metadata-endpoint={url}",
    "managed, Hadoop": PROVIDER + "MsiTokenProvider {o}client.id={client} "
        "{o}msi.endpoint={url}/metadata/identity/oauth2/token "
        "{o}msi.tenant={tenant}",
    "managed, App Service": "azure.auth=managed-identity "
        "IDENTITY_ENDPOINT={url}/app IDENTITY_HEADER={secret}",
    "managed, Machine Learning":
        "azure.client-id={client} MSI_ENDPOINT={url}/ml MSI_SECRET={secret}"}


@pytest.mark.parametrize("way", WAYS)
def test_each_way_to_authenticate_in_host_style_and_path_style(driver, way):
    for style in ("", " azure.endpoint=https://127.0.0.1:{port}/{account}"):
        d = driver(WAYS[way] + style)
        assert d.names() == [NAME]
        assert d.content(NAME) == BODY


@pytest.mark.parametrize("scheme", ["abfs", "abfss", "wasb", "wasbs", "az"])
def test_each_scheme_has_tls_and_verifies_it(driver, scheme):
    d = driver(scheme=scheme)
    assert d.content(NAME) == BODY
    del d.options[0]
    assert "azure.ca-file" in d.list().error()


@pytest.mark.parametrize("settings, words", [
    (APPLICATION + "azure.client-secret=mistyped", "check azure.client-secret"),
    (APPLICATION + "azure.token-file={file}.none", "check azure.token-file"),
    (WAYS["managed"] + " azure.client-id=other", "has a managed identity"),
    (POD + "AZURE_CLIENT_SECRET={secret}", "not public"),
    ("AZURE_STORAGE_ACCOUNT=other AZURE_STORAGE_KEY={key}", "not public")])
def test_an_identity_that_fails_is_named(driver, issuer, settings, words):
    output = driver(settings + " azure.attempts=1").list().error()
    assert words in output and "mistyped" not in output
    assert not issuer.issued


def test_a_sas_in_the_uri_is_refused_and_not_repeated(driver):
    output = driver("", "one?" + sas()).list().refused
    assert "as azure.sas" in output and "sig=" not in output


def test_a_sas_that_ends_soon_is_reported(azurite, driver, cluster):
    end = time.gmtime(time.time() + 86400)
    azurite.put_all({"ends/f": b"1"})
    d = driver("", "ends")
    cluster.master_node()
    cluster.fs("mount", "/d", d.uri, "--option",
               "azure.sas=" + sas(until=time.strftime("%FT%TZ", end)),
               *(word for o in d.options for word in ("--option", o)))
    acached.wait_for("the warning", lambda: time.strftime(
        "expires at %F %T", end) in str(cluster.report()["warnings"]), 60, 0.2)


def test_a_token_serves_all_and_is_replaced_when_refused(driver, issuer):
    d = driver(WAYS["managed"])
    issuer.stale = 1
    assert set(d.run(*["stat\t"] * 10).results.values()) == {0}
    assert len(issuer.issued) == 2
    issuer.stale = 9
    assert d.errno(NAME) == errno.EACCES
    assert len(issuer.issued) == 4


def test_a_cluster_renews_tokens_and_shows_none(azurite, driver, issuer,
                                                cluster, workdir):
    issuer.life_s = 1
    azurite.put_all({"two/first": b"1", "two/later": b"2"})
    cluster.start("--set", "log.level=debug")
    for way in ("client", "workload"):
        d = driver(WAYS[way], "two")
        cluster.fs("mount", "/" + way, d.uri,
                   *(word for o in d.options for word in ("--option", o)))
        assert cluster.fs("cat", "/%s/first" % way).stdout == "1"
    issuer.earlier = issuer.assertion  # A request may be in flight.
    issuer.assertion = "the.next.token"
    pathlib.Path(workdir, "next").write_text(issuer.assertion)
    os.rename(workdir + "/next", workdir + "/assertion")
    acached.wait_for("new tokens", lambda: cluster.fs("ls", "-f", "/workload")
                     and issuer.shown.count(issuer.assertion) > 1, 60, 0.2)
    issuer.earlier = None
    assert cluster.fs("cat", "/workload/later").stdout == "2"
    secrets = [SECRET[:6], issuer.assertion, *issuer.issued]
    assert not [where for where, output in exposed_texts(cluster)
                if any(secret.encode() in output for secret in secrets)]


def test_a_public_container_needs_no_credentials(azurite, driver):
    azurite.call("PUT", "public", "restype=container",
                 fields={"blob-public-access": "container"})
    d = driver("", "", container="public")
    assert (d.errno(""), d.names()) == (0, [])
    azurite.put("d/f", BODY, container="public")
    assert (d.names(), d.content("d/f")) == (["d/"], BODY)


def test_the_directories_of_a_flat_account(azurite, driver):
    for key in ("both", "both/hidden", "hadoop-2", "hadoop/f", "implied/f"):
        azurite.put("flat/" + key, b"x")
    for key, body in (("empty", b""), ("hadoop", b""), ("full", b"x")):
        azurite.put("flat/" + key, body, {"meta-hdi_isfolder": "true"})
    d = driver(directory="flat")
    names = ["both", "empty/", "full", "hadoop-2", "hadoop/", "implied/"]
    assert [d.names(limit=n) for n in (0, 1, 2)] == [names] * 3
    for name in names:
        assert (d.stat(name.strip("/")).type == "d") == name.endswith("/")
    assert (d.names("empty"), d.names("hadoop")) == ([], ["f"])
    assert d.errno("impl") == -d.list("impl").results[0] == errno.ENOENT
    assert driver(directory="flat/empty").errno("") == 0


def test_blobs_of_all_kinds_are_read_as_stored(azurite, driver):
    d, packed = driver(directory="kinds"), gzip.compress(BODY)
    azurite.put("kinds/packed", packed, {"blob-content-encoding": "gzip"})
    azurite.put("kinds/page", b"", {"blob-type": "PageBlob",
                                    "blob-content-length": "1024"})
    azurite.put("kinds/log", b"", {"blob-type": "AppendBlob"})
    assert [d.content(name) for name in d.names()] == [b"", packed, bytes(1024)]
    old = d.stat("log").version
    azurite.call("PUT", "storage/kinds/log", "comp=appendblock", b"more")
    assert d.read("log", old, 0, 4)[0] == ERR_CHANGED
    new = d.stat("log").version
    assert [d.read("log", new, at, 9)[1] for at in (2, 9)] == [b"re", b""]
    azurite.call("PUT", "storage/kinds/packed", "comp=tier",
                 fields={"access-tier": "Archive"})
    result, _, answers = d.read("packed", d.stat("packed").version, 0, 9)
    assert result == -errno.EACCES and "rehydrate" in answers.error()


def test_a_hierarchical_account(cluster, workdir):
    files = {"a/b/f": BODY, "a/g": b"g", "a-1": b"1", "z": b"z",
             "a/\uffff/%41+\ufffe": b"encoded"}
    dirs = dict.fromkeys(["a", "a/b", "a/empty", "a/\uffff", "empty"])
    with Hierarchy({**files, **dirs}) as fake:
        mount = Mount("abfs://c@lake.dfs.localhost:%d" % fake.server_port,
                      {"azure.tls": "false"})
        cluster.start().fs("mount", "/m", *mount.words())
        assert sorted(os.listdir(cluster.at("m"))) == ["a", "a-1", "empty", "z"]
        assert walk(os.fsencode(cluster.at("m"))) == (
            {key.encode(): body for key, body in files.items()},
            {b"", *map(str.encode, dirs)})
        d = Driver(workdir, mount.uri, ["azure.tls=false"])
        assert d.stat("a/empty").type == "d"
        for path in ("none", "z/below/a/file", "z.", "a./g", "a\\g", "\x01"):
            assert d.errno(path) == errno.ENOENT, path
        assert d.list("z").results[0] == -errno.ENOENT
        for root, code in (("/a", 0), ("/empty", 0), ("/z", errno.ENOTDIR)):
            d.uri = mount.uri + root
            assert d.errno("") == code
