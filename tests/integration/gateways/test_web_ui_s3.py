"""The web UI's requests, costs and fault texts, against a real S3 server."""

import json
import signal

import pytest
from acached import wait_for
from fileio import get
from rgw import SECRET_KEY
from web_ui import Web, link, notice, text_of

SIZE = 100000
# Dollars for 1,000 requests, and for a GB.
PRICES = {"get": 0.4, "head": 0.4, "list": 5, "put": 5, "post": 5, "delete": 0}
TRANSFER = 90


@pytest.fixture
def web(cluster, rgw, bucket):
    """The bucket has five files in data/, and is mounted at /bucket."""
    for i in range(5):
        bucket.put("data/o%d" % i, bytes([i]) * SIZE)
    cluster.leader = cluster.master_node()
    worker = cluster.worker_node(
        "w", "--set", "api.web=0",
        "--set", "api.price-read=%s" % PRICES["get"],
        "--set", "api.price-write=%s" % PRICES["put"],
        "--set", "api.price-transfer=%s" % TRANSFER)
    cluster.wait_workers(1)
    cluster.mount_s3("/bucket", bucket.name, bucket.proxy.endpoint,
                     "--writable")
    return Web(cluster, worker.ready["api.web"],
               "Bearer " + get(cluster.key).decode())


def user(web, name, rights):
    secret = web.c.add_user(name, "--uid", 4001 + len(rights), "--rights",
                            rights)["secret_key"]
    return web.of(name, secret)


def load(web, path):
    """Presses Load, and returns the job when it has ended."""
    web.press(web.page("/files", path=path), "Load")
    return web.when("jobs", "it ends", lambda d: d["jobs"][0]["ended_ms"])[
        "jobs"][0]


def test_the_page_counts_and_prices_the_requests_that_s3_got(web, bucket):
    assert load(web, "/bucket/data")["state"] == "done"
    web.c.fs("copyFromLocal", __file__, "/bucket/written")
    web.c.fs("persist", "/bucket")
    web.c.fs("rm", "/bucket/written")
    web.c.fs("persist", "/bucket")

    def kinds(doc):
        return {k["kind"]: k["requests"] for k in doc["total"]["s3"]["kinds"]}
    doc = web.cluster_when("all are counted", lambda d: kinds(d) == {
        k: len(bucket.proxy.log(k)) for k in PRICES})
    s3, n = doc["total"]["s3"], kinds(doc)
    assert n["get"] >= 5 and min(n["list"], n["put"]) >= 1
    assert s3["requests"] == len(bucket.proxy.log())
    # The proxy also counts the framing of chunked listings.
    sent = sum(entry[4] for entry in bucket.proxy.log())
    assert 5 * SIZE < s3["bytes"] <= sent
    assert s3["written_bytes"] == len(get(__file__))
    cost = (sum(n[k] * PRICES[k] for k in n) / 1000 +
            s3["bytes"] * TRANSFER / 2**30)
    assert s3["cost"] == pytest.approx(cost)
    assert "Storage cost $%.4f for %d requests" % (
        cost, s3["requests"]) in text_of(web.page("/"))


def test_viewing_and_freeing_cost_no_requests(web, bucket):
    load(web, "/bucket/data")
    web.page("/files", path="/bucket")
    web.c.fs("load", "/bucket/data/none", check=False)
    otto = user(web, "otto", "read,admin")
    web.c.wait_idle()
    bucket.proxy.reset()
    for who in (web, otto):
        page = who.page("/files", path="/bucket/data", limit=2)
        for label in ("Next page", "Next page", "Previous page"):
            page = who.page(link(page, label))
        who.page("/files", path="/bucket/data", sort="size")
        who.page("/")
        assert who.send("GET", "/download", path="/bucket/data/o1"
                        ).body == b"\1" * SIZE
    freed = otto.press(page, "Evict this directory from the cache")
    assert notice(freed.page).startswith("Freed 5 files")
    assert bucket.proxy.log() == []


def test_the_pages_say_why_s3_refuses(web, bucket):
    otto, rita = user(web, "otto", "read,admin"), user(web, "rita", "read")
    web.page("/files", path="/bucket/data")
    wrong = "wrong" + SECRET_KEY
    web.c.fs("updateMount", "/bucket", "-n", "-o", "aws.secretKey=" + wrong)
    job = load(web, "/bucket/data")
    assert job["state"] == "failed" and "SignatureDoesNotMatch" in job["error"]
    assert job["error"] in text_of(otto.page("/files", path="/bucket/data"))
    assert job["error"] in text_of(otto.page("/"))

    def shown(who):
        error = who.send_once("GET", "/files", path="/bucket/unknown")
        assert "SignatureDoesNotMatch" in error.body.decode()
        assert link(error.body.decode(), "Back") == "/files?path=/bucket"
        page = text_of(who.page("/files"))
        return "The cluster is degraded" in page and page
    page = wait_for("health has it", lambda: shown(otto), 60, 0.5)
    assert "requests fail at the storage of /bucket" in page
    assert "SignatureDoesNotMatch" in page and "Fix: " in page
    assert "requests fail at a storage" in shown(rita)
    assert SECRET_KEY not in page + otto.page("/") + json.dumps(job)


@pytest.mark.full
def test_files_shows_that_s3_is_down(web, rgw):
    load(web, "/bucket/data")
    assert "The cluster is" not in web.page("/files", path="/bucket/data")
    rgw.kill_gateway()
    try:
        error = web.send_once("GET", "/files", path="/bucket/unknown")
        assert error.status == 503 and b">Try again<" in error.body

        def shown():
            web.send_once("GET", "/files", path="/bucket/unknown")
            page = text_of(web.page("/files", path="/bucket/data"))
            return "requests fail at the storage of /bucket" in page and page
        assert "o4" in wait_for("health has it", shown, 120)
    finally:
        rgw.start_gateway()


@pytest.mark.failover
def test_files_shows_that_no_master_answers(web):
    web.page("/files", path="/bucket/data")
    web.c.leader.signal(signal.SIGSTOP)
    try:
        answer = web.send_once("GET", "/files", path="/bucket/data")
        assert answer.status == 503
        assert "The cluster is down" in text_of(answer.body.decode())
    finally:
        web.c.leader.signal(signal.SIGCONT)
