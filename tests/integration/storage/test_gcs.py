"""Features specific to gs://: credentials, gzip, generations and HMAC keys.

test_storages.py covers the rest.
"""

import gzip
import json
import os
import random

import acached
import pytest
from exposure import exposed_texts
from rgw import ACCESS_KEY, SECRET_KEY
from storage_checks import WAIT_S, mounted, outcome
from storages import Mount
from storages.gcs import Gcs

GCLOUD_FILE = "/application_default_credentials.json"


@pytest.fixture(scope="module")
def gcs(tmp_path_factory):
    if Gcs.missing():
        pytest.skip("no emulator (contrib/install-deps --test)")
    server = Gcs(str(tmp_path_factory.mktemp("gcs")))
    try:
        server.start()
        yield server
    finally:
        server.stop()


def readers_of(gcs, cluster, name, options):
    """Mounts and reads a new directory; returns the identities that the storage
    saw."""
    gcs.put(name + "/f", name.encode())
    top = mounted(cluster, name, gcs.guarded(name, options))
    assert (top / "f").read_bytes() == name.encode()
    return {who for who, target in gcs.auth.passed if name + "%2F" in target}


def test_each_type_of_credentials_gets_its_token(gcs, cluster):
    auth = gcs.auth
    in_json = {"type": "json", "subject_token_field_name": "value"}
    fields = {"Metadata": "True"}
    other = {"service_account_impersonation_url": auth.url + "/impersonate"}
    cluster.start()
    for i, (who, credentials) in enumerate([
        ("account", auth.account()),
        ("user", auth.user()),
        ("workload", auth.workload(file=gcs.save("a", auth.subject + "\n"))),
        ("workload", auth.workload(file=gcs.save("b", {"value": auth.subject}),
                                   format=in_json)),
        ("workload", auth.workload(url=auth.url + "/subject", headers=fields)),
        ("workload impersonating", {**other, **auth.workload(
            url=auth.url + "/subject.json", headers=fields, format=in_json)}),
        ("account impersonating", {
            **other, "type": "impersonated_service_account",
            "source_credentials": auth.account()})]):
        assert readers_of(gcs, cluster, "type%d" % i, {
            "gs.credentials": json.dumps(credentials, indent=2)}) == {who}


def test_default_credentials_are_found_in_their_order(gcs, clusters,
                                                      monkeypatch):
    monkeypatch.setenv("GCE_METADATA_HOST", gcs.auth.url.split("//")[1])
    monkeypatch.setenv("CLOUDSDK_CONFIG", gcs.dir + "/gcloud")
    monkeypatch.delenv("GOOGLE_APPLICATION_CREDENTIALS", raising=False)
    default = {"gs.auth": "application-default"}
    cluster = clusters("a").start()
    assert readers_of(gcs, cluster, "machine", default) == {"machine"}
    gcs.save("gcloud" + GCLOUD_FILE, gcs.auth.user())
    assert readers_of(gcs, cluster, "gcloud", default) == {"user"}

    monkeypatch.setenv("GOOGLE_APPLICATION_CREDENTIALS", gcs.key_file)
    cluster = clusters("b").start()
    assert readers_of(gcs, cluster, "named", default) == {"account"}
    assert readers_of(gcs, cluster, "forced",
                      {"fs.gs.auth.type": "COMPUTE_ENGINE"}) == {"machine"}
    unasked = cluster.fs("mount", "/m", *gcs.guarded("named", {}).words(),
                         check=False)
    assert "no credentials were sent" in unasked.stderr


def test_rotated_keys_and_revoked_tokens_cost_no_error(gcs, cluster,
                                                       monkeypatch):
    def files():
        subject = gcs.save("subject", gcs.auth.subject)
        return [gcs.save("rotated.json", gcs.auth.account()),
                gcs.save("pool.json", gcs.auth.workload(file=subject))]

    gcs.put_all({"rot%d/%s/f" % (i, when): when.encode()
                 for i in (0, 1) for when in ("before", "after", "torn")})
    cluster.start()
    tops = [mounted(cluster, "m%d" % i, gcs.guarded(
        "rot%d" % i, {"gs.credentials-file": path}))
        for i, path in enumerate(files())]
    assert [(t / "before/f").read_bytes() for t in tops] == [b"before"] * 2
    monkeypatch.setattr(gcs.auth, "key_id", "second")
    monkeypatch.setattr(gcs.auth, "subject", "hush-another")
    files()
    gcs.auth.tokens.clear()
    assert [(t / "after/f").read_bytes() for t in tops] == [b"after"] * 2
    gcs.save("rotated.json", '{"type": "hush')
    gcs.auth.tokens.clear()
    assert (tops[0] / "torn/f").read_bytes() == b"torn"
    assert "hush" not in cluster.log_text()


def test_gzip_is_shown_as_stored(gcs, cluster):
    """The larger object is read in ranges."""
    files = {str(size): gzip.compress(
        random.Random(size).randbytes(size) + bytes(9999), 1)
        for size in (1000, 5 << 20)}
    for name, stored in files.items():
        gcs.put("gzip/" + name, stored)
        gcs.set_metadata("gzip/" + name, contentEncoding="gzip")
    assert gcs.ask("GET", gcs.raw_target("gzip/1000")) == \
        gzip.decompress(files["1000"])
    top = mounted(cluster.start(), "m", gcs.mount("gzip", gcs.port))
    for name, stored in files.items():
        assert (top / name).stat().st_size == len(stored)
        assert (top / name).read_bytes() == stored


def test_the_generation_is_the_version(gcs, cluster):
    gcs.put_all({"version/labelled": b"old", "version/replaced": b"old"})
    top = mounted(cluster.start(), "m", gcs.mount("version", gcs.port))
    assert sorted(os.listdir(top)) == ["labelled", "replaced"]
    gcs.set_metadata("version/labelled", metadata={"label": "cat"})
    gcs.put("version/replaced", b"new")
    assert (top / "labelled").read_bytes() == b"old"
    acached.wait_for("the new generation", lambda: outcome(
        (top / "replaced").read_bytes) == b"new", WAIT_S)


def test_hmac_keys_use_the_xml_api(bucket, cluster):
    bucket.put("a/d/f", b"by XML")
    bucket.put("b/d/f", b"by XML")
    cluster.start()
    for name, key, secret in (
            ("a", "gs.access-key", "gs.secret-key"),
            ("b", "fs.gcs.accessKeyId", "fs.gcs.secretAccessKey")):
        mount = Mount("gs://%s/%s" % (bucket.name, name), {
            "gs.endpoint": bucket.proxy.endpoint, "gs.attempts": 3,
            key: ACCESS_KEY, secret: SECRET_KEY})
        wrong = cluster.fs("mount", "/wrong", *mount.but({secret: "x"}).words(),
                           check=False)
        assert "SignatureDoesNotMatch" in wrong.stderr
        top = mounted(cluster, name, mount)
        assert os.listdir(top) == ["d"]
        assert (top / "d/f").read_bytes() == b"by XML"
    assert not [where for where, output in exposed_texts(cluster)
                if SECRET_KEY.encode() in output]
