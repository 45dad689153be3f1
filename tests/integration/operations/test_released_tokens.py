"""The current build opens the state of a 0.3.0 cluster with tokens, a rotated
key, hard links, local replicas and unpersisted writes.

tests/lib/released_tokens.py creates the state."""

import json
import pathlib

import pytest

import acached
import released
import released_tokens as kept


def assert_access(site):
    def stat(env, path):
        return site.cluster.run("fs", "stat", "--master", kept.ADDRESS, path,
                                env=env, check=False)

    assert site.cluster.admin_json("tls")["required"]
    assert stat(site.token_env("team"), "/s3/team/small").returncode == 0
    assert stat(site.token_env("team"), "/s3/hot/0").returncode == 1
    assert stat(site.token_env("revoked"), "/s3").returncode != 0
    assert stat(site.cluster.env(), "/s3").returncode == 0
    (retired,) = site.kept.glob("key.retired-*")
    p = stat(site.cluster.env(ACACHED_CLUSTER_KEY_FILE=str(retired)), "/s3")
    assert p.returncode != 0 and "key" in p.stderr


@pytest.mark.parametrize("how", ["stopped", "killed"])
def test_a_cluster_with_tokens_opens_without_loss(cluster, rgw, how):
    top = pathlib.Path(cluster.dir, "kept")
    released.unpack("8b01c33d" + kept.SUFFIX, top)
    site = kept.Site(cluster, top / how)
    site.start_master()
    released.assert_same(json.loads((site.kept / "described.json").read_text()),
                         site.described())
    site.start_hosts()
    acached.wait_for("the replicas are back, before any read",
                     site.has_all_replicas, 30, 0.2)
    site.read(kept.files())
    for link, name in kept.LINKS.items():
        assert (site.tops[1] / link).samefile(site.tops[1] / name)
        assert (site.tops[1] / link).stat().st_nlink == 2
    assert_access(site)

    # The storage's secret is the one that the rotation has encrypted again.
    s3 = kept.fill_bucket(rgw)
    cluster.fs("updateMount", "/s3", "--option", "s3.endpoint=" + rgw.endpoint)
    for name in (*kept.WRITTEN, *kept.LINKS):
        cluster.fs("persist", "/s3/" + name, seconds=120)
        stored = s3.get_object(Bucket=kept.BUCKET, Key=name)["Body"].read()
        assert stored == kept.files()[name], name
    assert cluster.admin("upgrade").stdout == released.FINALIZED
    site.read(kept.files())
    cluster.admin("fsck")
