"""Pins, loads and downloads on the Files page, against a real S3 server."""

import concurrent.futures
import re

import pytest
from acached import wait_for
from fileio import get
from rgw import SECRET_KEY
from web_ui import Web, link, notice, text_of


@pytest.fixture
def web(cluster, bucket):
    """/s3/a and /s3/b are each larger than the cache."""
    for name in "a/0", "a/1", "b/0", "b/1", "small/0":
        bucket.put(name, bytes(10 if "small" in name else 4 << 20))
    master = cluster.master_node("--set", "api.web=0")
    cluster.worker = cluster.worker_node("w", "--set", "worker.capacity=6M")
    cluster.wait_workers(1)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    return Web(cluster, master.ready["api.web"],
               "Bearer " + get(cluster.key).decode())


def files(web, path, **query):
    return web.page("/files", path=path, **query)


def kept(web, path):
    return text_of(re.search("<th>Kept<td>(.*)", files(web, path))[1])


def test_the_page_says_what_a_partial_pin_keeps_and_shares(web, bucket):
    first = notice(web.press(files(web, "/s3/a"), "Pin").page)
    assert "at most 4.00 MB" in first and "shares" not in first
    assert "at most 4.00 MB" in kept(web, "/s3/a")
    second = notice(web.press(files(web, "/s3/b"), "Pin").page)
    assert "shares that space with 1 other pin" in second
    bucket.proxy.reset()
    for path in "/s3/a", "/s3/a/0", "/s3/b":
        assert re.match("at most 4.00 MB.* 1 other pin", kept(web, path))
    assert web.entry("/s3/a")["rules"]["pin"]["sharing"] == 1
    assert bucket.proxy.log() == []
    assert web.post("pin", path="/s3/b")["sharing"] == 1
    web.post("unpin", path="/s3/b")
    assert "shares" not in kept(web, "/s3/a")


def test_a_pin_is_refused_if_s3_refuses_a_listing(web, bucket):
    page = files(web, "/s3")
    web.c.fs("updateMount", "/s3", "-n", "-o", "aws.secretKey=x" + SECRET_KEY)
    refused = web.press(page, "Pin")
    said = web.c.fs("pin", "/s3", check=False)
    assert refused.status >= 400 and said.returncode
    for text in text_of(refused.page), said.stderr:
        assert "no pin was changed" in text and "SignatureDoesNotMatch" in text
    assert web.c.fs_json("stat", "/s3")["rules"] == {}


def test_a_path_gets_one_load_job_and_its_page_can_be_paused(web, bucket):
    page = files(web, "/s3/small", sort="size")
    bucket.proxy.inject({"fault": "stall", "kind": "get"})
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        said = list(pool.map(lambda _: web.post("load", path="/s3/small/"),
                             range(8)))
    [job] = [j["id"] for j in web.get("jobs")["jobs"]]
    assert sorted((s["id"], s["was_running"]) for s in said) == [
        (job, False), *[(job, True)] * 7]
    page = web.press(page, "Load").page
    assert notice(page) == "The job %d is already loading this path." % job

    paused = web.page(link(page, "Pause auto-refresh"))
    for still in (paused, web.page(link(paused, "Name")),
                  web.press(paused, "Load").page):
        assert "<script" not in still and "http-equiv" not in still
    resume = link(paused, "Resume auto-refresh")
    assert "sort=size" in resume and "<script" in web.page(resume)

    web.press(paused, "Cancel")
    assert not web.post("load", path="/s3/small")["was_running"]
    bucket.proxy.clear()
    wait_for("the page is at rest",
             lambda: "auto-refresh" not in files(web, "/s3/small"), 40)


@pytest.mark.full
def test_a_download_without_a_worker_names_the_fix(web):
    """Like any read, it first waits 30 s for a worker."""
    url = link(files(web, "/s3/small/0"), "Download")
    web.c.worker.stop()
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for answer in pool.map(lambda u: web.send_once("GET", u),
                               (url, "/api/v1" + url)):
            assert answer.status == 503
            assert ("cannot download /s3/small/0: no worker is live; start a "
                    "worker with") in text_of(answer.body.decode())
