"""The gateways and the web UI reveal neither the names nor the totals of what a
user may not enter."""

import os

import pytest

import s3_gateway
import web_ui
import webhdfs


@pytest.fixture(scope="module")
def site(program):
    """/t has directories that let ann in or not, by their mode or by an ACL."""
    for g in s3_gateway.serve(program, "--set", "api.webhdfs=0",
                              "--set", "api.web=0"):
        g.ann = g.cluster.add_user("ann", "--uid", "4001")
        g.hdfs = webhdfs.WebHdfs(g.cluster.ready["api.webhdfs"], "boss")
        web = web_ui.Web(g.cluster, g.cluster.ready["api.web"])
        g.anns_web = web.of("ann", g.ann["secret_key"])
        g.roots_web = web.of("boss", g.root["secret_key"])
        for top in ("", "/t"):
            for name, mode, acl, size in (
                    ("open", "755", None, 1), ("private", "700", None, 10),
                    ("granted", "700", "r-x", 100),
                    ("barred", "755", "---", 1000), ("blind", "711", None, 0)):
                path = "%s/%s" % (top, name)
                g.hdfs.call("MKDIRS", path + "/deep", permission="755")
                g.hdfs.put(path + "/deep/file", b"x" * size)
                g.hdfs.call("SETPERMISSION", path, permission=mode)
                if acl:
                    g.hdfs.call("MODIFYACLENTRIES", path,
                                aclspec="user:ann:" + acl)
        secret = os.path.join(g.cluster.dir, "secret")
        os.mkdir(secret)
        g.cluster.fs("mount", "/private/mount", "file://" + secret)
        g.cluster.fs("chmod", "700", "/data")
        yield g


def test_list_buckets_shows_only_buckets_that_the_user_may_enter(site):
    def names(client):
        return [b["Name"] for b in client.list_buckets()["Buckets"]]

    assert names(site.client(site.ann)) == ["blind", "granted", "open", "t"]
    assert {"barred", "data", "private"} < set(names(site.s3))
    page = site.ask("GET", "/?max-buckets=1", user=site.ann).body.decode()
    assert "<ContinuationToken>blind<" in page and "barred" not in page
    page = site.ask("GET", "/?max-buckets=1&continuation-token=open",
                    user=site.ann).body.decode()
    assert "<Name>t<" in page and "<ContinuationToken>" not in page


def counted(web):
    return web.when("files", "it is counted", lambda d: not any(
        e.get("usage", {}).get("counting") for e in (d["entry"], *d["entries"])
        ) and "usage" in d["entry"], path="/t")


def test_the_web_ui_counts_only_what_the_user_may_list(site):
    whole = counted(site.roots_web)["entry"]
    assert (whole["usage"]["files"], whole["usage"]["bytes"]) == (5, 1111)
    assert whole["unpersisted_bytes"] == 1111

    doc = counted(site.anns_web)
    own = doc["entry"]
    assert (own["usage"]["files"], own["usage"]["bytes"]) == (2, 101)
    assert (own["unpersisted_files"], own["unpersisted_bytes"]) == (2, 101)
    assert {e["name"]: e["usage"]["bytes"] for e in doc["entries"]
            if "usage" in e} == {"granted": 100, "open": 1}
    by_size = site.anns_web.get("files", path="/t", sort="size")["entries"]
    assert [e["name"] for e in by_size] == ["barred", "blind", "private",
                                            "open", "granted"]


def test_a_job_does_not_tell_the_size_of_a_directory(site):
    site.cluster.fs("load", "/t/private")
    (job,) = site.roots_web.get("jobs")["jobs"]
    assert (job["files"], job["bytes"], job["counts_hidden"]) == (1, 10, False)
    (job,) = site.anns_web.get("jobs")["jobs"]
    assert (job["files"], job["bytes"], job["counts_hidden"]) == (0, 0, True)
    assert "0 of 0" not in site.anns_web.page("/")


def test_webhdfs_neither_sums_nor_names_what_is_hidden(site):
    ann = site.hdfs.as_user("ann")
    for op in ("GETCONTENTSUMMARY", "GETQUOTAUSAGE"):
        for path in ("/t", "/t/private", "/t/barred", "/t/blind"):
            refusal = ann.ask(op, path)
            assert refusal.exception == "AccessControlException"
            assert "deep" not in refusal.message
        assert ann.ask(op, "/t/granted").status == 200
    assert site.hdfs.call("GETTRASHROOT", "/private/mount/f") == {
        "Path": "/private/mount/.Trash/boss"}
    assert ann.call("GETTRASHROOT", "/private/mount/f") == {
        "Path": "/user/ann/.Trash"}
