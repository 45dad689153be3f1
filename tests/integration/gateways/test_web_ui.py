"""The JSON API of the web UI, compared with the cluster's known state and with
the manual, and the rights that each request needs."""

import concurrent.futures
import json
import os
import re
import signal

import pytest
import quorum
import web_ui
from acached import wait_for
from fileio import get, put
from rgw import SECRET_KEY
from web_ui import Web, links, slow_job, token_of


@pytest.fixture(scope="module")
def web(program):
    yield from web_ui.serve(program)


# ---- the JSON ----

def test_the_cluster_json_matches_the_commands(web):
    doc = web.cluster_when("both workers have told their tiers",
                           lambda d: d["cache"]["capacity"] == 768 << 20 and
                           not d["missing"])
    report = web.c.report()
    for name in ("cluster", "version", "block_size", "addresses"):
        assert doc[name] == report[name]
    for name in ("id", "host", "addresses", "capacity", "live"):
        assert ([w[name] for w in doc["workers"]] ==
                [w[name] for w in report["workers"]])
    assert set(doc["numbers"]) == set(report["numbers"])
    assert sum(t["capacity"] for t in doc["cache"]["tiers"]) == 768 << 20
    [master] = web.c.admin_json("quorum info")["masters"]
    assert [(m["id"], m["role"]) for m in doc["masters"]] == [
        (master["id"], "leader")]
    for mount in doc["mounts"]:
        del mount["reads"]
    assert doc["mounts"] == web.c.fs_json("mount")


def test_the_json_of_entries_matches_the_commands(web):
    doc = web.get("files", path="/s/many")
    more = {"name", "owner", "group", "permissions"}
    assert ([{k: v for k, v in e.items() if k not in more}
             for e in doc["entries"]] == web.c.fs_json("ls", "/s/many"))
    entry = web.entry("/s/many/03")
    assert ({k: v for k, v in entry.items() if k not in more} ==
            web.c.fs_json("stat", "/s/many/03"))
    assert entry["name"] == "03" and entry["permissions"].startswith("-rw")


def test_pages_of_a_directory_have_each_name_once(web):
    pages, after = [], ""
    while after is not None:
        doc = web.get("files", path="/s/many", limit=10, after=after)
        pages.append([e["name"] for e in doc["entries"]])
        after = doc["next"]
    assert [len(p) for p in pages] == [10, 10, 5]
    assert sum(pages, []) == ["%02d" % i for i in range(25)]
    [following] = [u for u in links(web.page("/files", path="/s/many",
                                             limit=10))
                   if "after=" in u]
    assert re.findall(r"<bdi>(\d\d)</bdi>", web.page(following)) == pages[1]


def test_unfinished_uploads_are_hidden_and_cause_no_empty_page(web):
    for name in ("-a", ".acached-parts-1", ".acached-parts-2", "z"):
        os.makedirs(web.c.at("uploads", name))
    for limit in (1, 2):
        first = web.get("files", path="/uploads", limit=limit)
        assert first["next"] == "-a"
        last = web.get("files", path="/uploads", limit=limit, after="-a")
        assert [e["name"] for e in last["entries"]] == ["z"]
        assert (last["after"], last["next"]) == ("-a", None)


def test_the_open_of_an_empty_file_is_no_miss(web):
    def misses():
        return sum(m['acached_opens_total{mode="miss"}']
                   for m in web.c.admin_json("metrics", "-t",
                                             "worker").values())
    before = misses()
    assert get(web.c.at("s/many/00")) == b""
    assert misses() == before


def test_opens_show_as_hits_and_as_hot(web):
    def enough(doc):
        assert len(get(web.c.at("s/hot/h"))) == 1000
        hits = doc["total"]["opens"] - doc["total"]["misses"]
        return (hits >= 3 and doc["recent"] and not doc["missing"] and
                "/s/hot/h" in [b["path"] for b in doc["busiest"]])
    get(web.c.at("s/hot/h"))
    web.c.fs("load", "/s/hot")  # a read does not cache a file this new
    total = web.cluster_when("the file is hot", enough)["total"]
    assert total["misses"] >= 1
    assert total["hit_ratio"] == pytest.approx(
        1 - total["misses"] / total["opens"])


def test_s3_requests_are_counted_and_priced(web, bucket):
    for i in range(5):
        bucket.put("o%d" % i, bytes([i]) * 100000)
    web.c.mount_s3("/bucket", bucket.name, bucket.proxy.endpoint)
    try:
        for i in range(5):
            assert web.send("GET", "/api/v1/download", path="/bucket/o%d" % i
                            ).body == bytes([i]) * 100000

        def kinds(doc):
            return {
                k["kind"]: k["requests"] for k in doc["total"]["s3"]["kinds"]}
        doc = web.cluster_when("all are counted", lambda d: all(
            kinds(d)[k] == len(bucket.proxy.log(k))
            for k in ("get", "head", "list")) and len(d["mounts"]) == 2)
        s3, n = doc["total"]["s3"], kinds(doc)
        assert n["get"] >= 5 and n["list"] >= 1 and s3["bytes"] >= 500000
        assert s3["cost"] == pytest.approx(
            (n["get"] + n["head"]) * 0.0004 / 1000 + n["list"] * 0.005 / 1000 +
            s3["bytes"] * 0.09 / 2**30)
        assert SECRET_KEY not in json.dumps(doc) + web.page("/")
    finally:
        web.c.fs("unmount", "/bucket")


def test_a_tree_is_loaded_and_freed(web):
    def cached():
        return {e["cached"] for e in web.get("files",
                                             path="/s/data")["entries"]}
    job = web.post("load", path="/s/data")["id"]
    wait_for("the job is done", lambda: web.get("jobs", id=job)["jobs"][0][
        "state"] == "done", 40)
    [reported] = web.get("jobs", id=job)["jobs"]
    assert (reported["path"], reported["files_done"],
            reported["bytes_done"]) == ("/s/data", 2, 9300001)
    wait_for("all is cached", lambda: cached() == {"all"}, 30)
    assert web.post("free", path="/s/data")["files"] == 2
    wait_for("nothing is cached", lambda: cached() == {"none"}, 30)


def test_a_pinned_file_is_freed_only_with_force(web):
    web.c.fs("load", "/s/pins")
    assert "pin" in web.post("pin", path="/s/pins")["rules"]
    assert web.entry("/s/pins/p")["rules"]["pin"]["by"] == "/s/pins"
    assert "pin" in web.get("files", path="/s/pins")["entries"][0]["rules"]
    assert "pinned" in web.post("free", 409, path="/s/pins")["error"]
    web.post("free", path="/s/pins", force=True)
    assert web.post("unpin", path="/s/pins")["rules"] == {}
    assert web.c.fs_json("stat", "/s/pins")["rules"] == {}


def test_a_cache_only_file_can_be_persisted(web):
    os.mkdir(web.c.at("s/kept"))
    web.c.fs("setWriteType", "/s/kept", "MUST_CACHE")
    put(web.c.at("s/kept/k"), b"k" * 777)
    assert web.entry("/s/kept/k")["persistence"] == "NOT_PERSISTED"
    assert web.entry("/s/kept")["unpersisted_bytes"] == 777
    wait_for("it is done", lambda: web.post("persist", path="/s/kept")["done"],
             40)
    assert get(os.path.join(web.c.storage, "kept/k")) == b"k" * 777
    assert web.entry("/s/kept/k")["persistence"] == "PERSISTED"
    put(web.c.at("nowhere"), b"n")
    assert "no mount" in web.post("persist", 409, path="/nowhere")["error"]


def test_a_job_is_cancelled(web):
    job = slow_job(web.c)
    first = web.cluster_when("jobs are told", lambda d: d["jobs"])["jobs"][0]
    assert (first["id"], first["state"]) == (job, "running")
    web.post("cancel", id=job)
    assert web.get("jobs", id=job)["jobs"][0]["state"] == "cancelled"
    web.post("cancel", 404, id=job + 1000)


def test_each_process_shows_its_log_and_configuration(web):
    names = ["master", "worker:1", "worker:2", "api",
             "fuse:" + web.c.mountpoint]
    web.when("processes", "all are named", lambda d: d["processes"] == names)
    for name in names:
        doc = web.process(name)
        capacity = doc["configuration"]["worker.capacity"]
        assert (capacity["value"], capacity["from"]) == (
            "512M" if name == "worker:2" else "256M", "--set")
        wait_for("its last line is in the file",
                 lambda line=doc["log"][-1]: line in web.c.log_text(), 30)
    assert len(web.process("master", lines=1)["log"]) == 1
    web.get("processes", 404, process="master:127.0.0.1:1")


def test_a_log_level_is_set(web):
    def levels():
        return web.c.admin_json("logLevel", "--target", "worker:2")["worker:2"]
    reported = web.post("log-level", process="worker:2", module="store",
                        level="warn")
    assert reported["levels"] == levels() == {"all": "info", "store": "warn"}
    web.post("log-level", 400, process="worker:2", level="loud")
    web.post("log-level", process="worker:2", level="info")
    assert levels() == {"all": "info"}


def test_bad_requests_get_a_specific_error(web):
    for query in ({"path": "s"}, {"path": "/s/../s"}, {"limit": 1001},
                  {"limit": "-1"}):
        web.get("files", 400, **query)
    web.get("files", 404, path="/s/none")
    web.get("download", 400, path="/s")
    web.get("load", 405, path="/s")
    web.get("nothing", 404)
    web.post("cluster", 405)
    web.post("pin", 400)
    web.post("cancel", 400, id="x")
    web.post("pin", 400, path="/s/data\ufffd00x")
    assert web.send("POST", "/do/unpin", "path=/s/data%00x&token=" +
                    token_of(web)).status == 400
    web.post("pin", 413, path="x" * 70000)
    assert web.send("POST", "/api/v1/pin", "[", {
        "Content-Type": "application/json"}).status == 400


def test_a_hung_worker_is_named_and_reloads_share_one_survey(web):
    def calls():
        return web.c.second.metrics()["acached_rpcs_total"]
    before = calls()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        surveys = {doc["time_ms"] for doc in pool.map(
            lambda _: web.get("cluster"), range(100))}
    assert len(surveys) < 30 and calls() - before < 100

    web.c.second.signal(signal.SIGSTOP)
    try:
        # On a slow machine the master may already have declared it lost.
        doc = web.cluster_when("it is missed", lambda d: d["workers"][1][
            "silent"] or not d["workers"][1]["live"])
        assert doc["workers"][0]["live"]
        if doc["workers"][1]["silent"]:
            assert "worker:2" in [m["process"] for m in doc["missing"]]
        assert re.search(r'tag \w+">(unresponsive|lost)<', web.page("/"))
    finally:
        web.c.second.signal(signal.SIGCONT)
    web.cluster_when("it is back", lambda d: not d["missing"] and
                     d["workers"][1]["live"])


@pytest.mark.failover
def test_without_a_master_the_logs_of_this_host_are_shown(web):
    master = web.c.child("master")
    os.kill(master, signal.SIGSTOP)
    try:
        def refusal():
            answer = web.send_once("GET", "/")
            return answer.status == 503 and answer.body.decode()
        assert 'http-equiv="refresh"' in wait_for("it is missed", refusal, 40,
                                                  0.1)
        assert web.process("worker")["configuration"]
    finally:
        os.kill(master, signal.SIGCONT)
    web.cluster_when("all are back", lambda d: not d["missing"] and
                     all(w["live"] for w in d["workers"]))


def test_each_of_three_masters_is_shown_and_one_that_is_gone_is_named(clusters):
    c = clusters()
    masters = quorum.Masters(c).start_all()
    node = c.worker_node("w", "--set", "api.web=0")
    web = Web(c, node.ready["api.web"], "Bearer " + get(c.key).decode())
    web.cluster_when("all answer", lambda d: not d["missing"] and sorted(
        m["role"] for m in d["masters"]) == ["follower", "follower", "leader"])
    for node in masters.nodes.values():
        keys = web.process("master:" + node.address)["configuration"]
        assert keys["master.listen"]["value"] == node.address
    gone = masters[masters.leader()]
    gone.kill()
    web.cluster_when("it is named", lambda d: [
        m["process"] for m in d["missing"]] == ["master:" + gone.address])


# ---- rights ----

def test_unauthenticated_clients_learn_how_to_add_a_user(web):
    for who in (Web(web.c, web.address), web.of("ada", "wrong"),
                web.of("nobody", "x"), Web(web.c, web.address,
                                           "Bearer " + "0" * 64)):
        for name in ("cluster", "jobs", "files", "download", "processes"):
            who.get(name, 401, path="/s/hot/h")
        who.post("pin", 401, path="/s")
        answer = who.send("GET", "/")
        assert answer.headers["WWW-Authenticate"].startswith("Basic ")
        assert b"acached admin user add NAME" in answer.body


def test_each_right_allows_only_its_own_requests(web):
    for name in ("cluster", "jobs", "files", "download"):
        web.of("will").get(name, 403, path="/s/hot/h")
    rita = web.of("rita")
    rita.get("processes", 403)
    for name in ("load", "free", "pin", "unpin", "persist", "cancel",
                 "log-level"):
        rita.post(name, 403, path="/s/hot", id=1, process="master",
                  level="info")
    assert "<form" not in rita.page("/files", path="/s/hot") + rita.page("/")
    web.of("otto").get("processes")
    web.of("otto").post("unpin", path="/s/hot")


def test_names_that_a_user_cannot_list_are_shown_nowhere(web):
    """One directory is inaccessible; the other is searchable but not
    readable."""
    paths = []
    for name, mode in (("closed", 0o700), ("unlisted", 0o711)):
        os.makedirs(web.c.at(name, "secret"))
        put(web.c.at(name, "secret/plan"), b"plan")
        os.chmod(web.c.at(name), mode)
        web.post("load", path="/%s/secret" % name)
        paths.append("/%s/secret/plan" % name)
    web.c.fs("mount", "/closed/secret-mount",
             "file://" + web.c.storage + "/hot")
    web.post("load", path="/s/many")

    def are_hot(doc):
        for path in paths:
            assert get(web.c.mountpoint + path) == b"plan"
        return (set(paths) <= {b["path"] for b in doc["busiest"]} and
                "secret-mount" in json.dumps(doc["mounts"]))
    web.cluster_when("both are hot", are_hot)
    for who in (web.of("rita"), web.of("otto")):
        doc = who.cluster_when("some are hidden", lambda d: None in [
            b["path"] for b in d["busiest"]])
        assert "secret" not in json.dumps([doc, who.get("jobs")])
        assert "secret" not in who.page("/")
        wait_for("its own are shown", lambda who=who: "/s/many" in [
            j["path"] for j in who.get("jobs")["jobs"]], 30)
        who.get("files", 403, path="/closed")
        who.get("files", 403, path="/unlisted")
        who.get("download", 403, path=paths[0])
        assert who.send("GET", "/download", path=paths[1]).body == b"plan"
    web.of("otto").post("pin", 403, path=paths[0])
    web.c.fs("unmount", "/closed/secret-mount")


def test_cross_site_requests_change_nothing(web):
    ada = web.of("ada")

    def form(token, **headers):
        return ada.send("POST", "/do/pin", "token=" + token, headers,
                        path="/s/hot").status
    ours = token_of(ada)
    assert form("") == form(token_of(web.of("otto"))) == 403
    assert form(ours, Origin="http://elsewhere.invalid") == 403
    assert form(ours, Origin="null") == 403
    for site in ("cross-site", "same-site"):
        assert form(ours, **{"Sec-Fetch-Site": site}) == 403
    for kind in ("text/plain", "text/plain; application/json",
                 "application/x-www-form-urlencoded"):
        ada.post("pin", 415, {"Content-Type": kind}, path="/s/hot")
    assert ada.send("GET", "/do/pin", path="/s/hot", token=ours).status == 405
    assert web.entry("/s/hot")["rules"] == {}
    assert form(ours, Origin="http://" + web.address) == 303
    assert web.post("unpin", path="/s/hot")["rules"] == {}
    for url in ("/", "/none", "/api/v1/jobs", "/download?path=/s/hot/h"):
        policy = ada.send("GET", url).headers["Content-Security-Policy"]
        assert "default-src 'none'" in policy
        assert "frame-ancestors 'none'" in policy
