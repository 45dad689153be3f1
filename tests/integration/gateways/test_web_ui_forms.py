"""What the web UI and `fs free` say that they have done, and where the forms,
the pages of a directory and the error pages lead."""

import os
import re

import health
import pytest
import web_ui
from acached import wait_for
from fileio import get, put
from web_ui import Web, link, notice, text_of

FREE = "Evict this directory from the cache"
MARKUP = "<img src=x onerror=a>"


@pytest.fixture(scope="module")
def web(program):
    yield from web_ui.serve(program)


def files(web, path, **query):
    return web.page("/files", path=path, **query)


def names(page):
    return re.findall(r'<td class="wide"><a [^>]*><bdi>(\d\d)</bdi>', page)


# ---- free ----

def test_free_counts_each_file_once_and_du_shows_it_at_once(web):
    web.c.fs("load", "--replication", "2", "/s/data")
    p = web.c.fs("free", "/s/data")
    assert re.fullmatch(r"/s/data was freed: 2 files, \S+\n", p.stdout)
    assert not p.stderr
    assert web.c.fs_json("du", "/s/data")[0]["cached"] == 0
    assert notice(web.press(files(web, "/s/data"), FREE).page).startswith(
        "Nothing was freed.")


def test_free_says_that_unpersisted_files_stay(web):
    os.mkdir(web.c.at("s/kept"))
    web.c.fs("setWriteType", "/s/kept", "MUST_CACHE")
    put(web.c.at("s/kept/k"), b"k" * 777)
    said = notice(web.press(files(web, "/s/kept/k"), "Free").page)
    assert said.startswith("Nothing was freed.")
    assert "Not persisted, and therefore kept: 1 file (777 B)" in said
    p = web.c.fs("free", "/s/kept")
    assert p.stdout.startswith("/s/kept was freed: 0 files")
    assert "not freed: 1 unpersisted file, 777B" in p.stderr
    doc = web.post("free", path="/s/kept")
    assert [doc] == web.c.fs_json("free", "/s/kept")
    assert (doc["unpersisted_files"], doc["unpersisted_bytes"]) == (1, 777)


def test_free_says_that_a_stopped_worker_keeps_its_files(cluster):
    master = cluster.master_node("--set", "api.web=0")
    workers = []
    for i in (1, 2):
        workers.append(cluster.worker_node("w%d" % i))
        cluster.wait_workers(i)
    web = Web(cluster, master.ready["api.web"],
              "Bearer " + get(cluster.key).decode())
    for name in ("d/a", "d/b", "other"):
        os.makedirs(os.path.join(cluster.storage, "d"), exist_ok=True)
        put(os.path.join(cluster.storage, name), b"x" * 5000)
    cluster.fs("mount", "/s", "file://" + cluster.storage)
    cluster.fs("load", "--replication", "2", "/s/d")
    health.stop(workers[1])
    cluster.wait_workers(1)

    page = web.press(files(web, "/s/d"), FREE).page
    assert "Freed 2 files" in notice(page)
    assert "keeping 2 files: worker:2" in notice(page)
    assert 'class="note warn" role' in page
    assert "2 files on stopped or lost worker 2" in cluster.fs(
        "free", "/s/d").stderr
    assert not cluster.fs("free", "/s/other").stderr

    workers[1].restart()
    [doc] = cluster.fs_json("free", "/s/d")
    assert (doc["files"], doc["absent_workers"]) == (2, [])

    # A new leader does not know what a lost worker has.
    for node in (*workers, master):
        node.kill()
    master.restart()
    assert "any files on stopped or lost workers 1, 2" in cluster.fs(
        "free", "/s/d").stderr


@pytest.mark.failover
def test_free_names_a_worker_that_is_lost_meanwhile(cluster):
    cluster.master_node()
    worker = cluster.worker_node("w")
    os.makedirs(cluster.storage, exist_ok=True)
    put(os.path.join(cluster.storage, "a"), b"a")
    cluster.fs("mount", "/s", "file://" + cluster.storage)
    cluster.fs("load", "/s")
    worker.kill()
    said = cluster.fs("free", "/s", check=False).stderr
    assert "worker 1" in said and "free the path again when it is back" in said


def test_a_pinned_file_can_be_freed_from_the_error_page(web):
    os.makedirs(os.path.join(web.c.storage, "odd-pin"))
    put(os.path.join(web.c.storage, "odd-pin", MARKUP), b"p")
    web.c.fs("ls", "-f", "/s")
    web.c.fs("load", "/s/odd-pin")
    web.c.fs("pin", "/s/odd-pin/" + MARKUP)
    error = web.post("free", 409, path="/s/odd-pin")["error"]
    assert error.endswith('unpin it first, or add "force": true')
    refused = web.press(files(web, "/s/odd-pin", sort="size"), FREE)
    assert refused.status == 409 and "<img" not in refused.page
    assert MARKUP + " is pinned" in text_of(refused.page)
    assert " -f" not in text_of(refused.page)
    assert link(refused.page, "Back") == "/files?path=/s/odd-pin&sort=size"
    freed = web.press(refused.page, "Free the pinned files too")
    assert notice(freed.page).startswith("Freed 1 file")
    assert "sort=size" in freed.url


# ---- confirmations ----

def test_a_confirmation_is_shown_once_and_only_to_its_user(web):
    ada = web.of("ada")
    url = ada.send("POST", "/do/unpin", "token=" + web_ui.token_of(ada),
                   path="/s/hot").headers["Location"]
    for forged in ("free", "unpin", "", "0" * 16, MARKUP):
        for page in ("/", "/files"):
            assert notice(ada.page(page, done=forged)) is None
    assert notice(web.of("otto").page(url)) is None
    first = ada.send("GET", url)
    assert notice(first.body.decode()) == "Unpinned."
    assert first.headers["Cache-Control"] == "no-store"
    assert notice(ada.page(url)) is None


def test_parameters_that_a_page_keeps_stay_text(web):
    odd = '"><img src=x>\r\nA: b'
    for path in ("/s/hot", "/s/hot/h", "/s/none/" + odd):
        for name in ("after", "until", "sort", "order", "limit"):
            answer = web.send("GET", "/files", path=path, **{name: odd})
            assert b"<img" not in answer.body
    done = web.press(files(web, "/s/hot/h", after=odd), "Load")
    assert done.status == 200 and "%0D%0AA" in done.url


# ---- loads ----

@pytest.mark.parametrize("view", ({}, {"sort": "name", "order": "desc"}))
def test_load_stays_on_the_page(web, view):
    second = web.page(link(files(web, "/s/many", limit=10, **view),
                           "Next page"))
    loaded = web.press(second, "Load").page
    assert "has started" in notice(loaded) and 'id="jobs"' in loaded
    assert names(loaded) == names(second) and len(names(second)) == 10


def test_a_directory_shows_the_progress_of_its_job(web):
    job = web_ui.slow_job(web.c)
    page = wait_for("it has a size", lambda: "of 64.00 MB" in text_of(
        p := files(web, "/s/slow", sort="size")) and p, 40)
    assert "running" in page and 'http-equiv="refresh"' in page
    assert 'id="jobs"' not in files(web, "/s")
    cancelled = web.press(page, "Cancel")
    assert cancelled.url.startswith("/files?path=/s/slow&sort=size&")
    assert notice(cancelled.page) == "The job %d was cancelled." % job
    assert 'http-equiv="refresh"' not in files(web, "/s/slow")


def test_an_administrator_sees_the_job_of_a_path_that_is_gone(web):
    os.makedirs(web.c.at("before/sub"))
    os.makedirs(web.c.at("private/sub"))
    os.chmod(web.c.at("private"), 0o700)
    ids = [web.post("load", path=path)["id"]
           for path in ("/before", "/before/sub", "/private/sub")]
    os.rename(web.c.at("before"), web.c.at("after"))
    os.rmdir(web.c.at("private/sub"))

    def seen(user):
        jobs = [web.of(user).get("jobs", id=i)["jobs"][0] for i in ids]
        return [(j["path"] or j["hidden"], "error" in j) for j in jobs]
    expected = [("/before", True), ("/before/sub", True),
                ("no permission", False)]
    assert seen("otto") == expected
    put(web.c.at("before"), b"a file in its place")
    assert seen("otto") == expected
    os.remove(web.c.at("before"))
    assert [path for path, _ in seen("rita")] == [
        "no longer exists", "no longer exists", "no permission"]


# ---- finding the way ----

@pytest.mark.parametrize("view", ({}, {"sort": "name", "order": "desc"}))
@pytest.mark.parametrize("limit", (1, 10, 24))
def test_previous_page_retraces_next_page(web, view, limit):
    page, pages = files(web, "/s/many", limit=limit, **view), []
    while url := link(page, "Next page"):
        pages.append(names(page))
        page = web.page(url)
    assert len(pages) == 24 // limit
    while url := link(page, "Previous page"):
        page = web.page(url)
        assert names(page) == pages.pop()
    assert not pages


def test_the_previous_page_is_found_in_a_large_directory(web):
    os.makedirs(os.path.join(web.c.storage, "large"))
    for i in range(1100):
        os.mknod(os.path.join(web.c.storage, "large", "%04d" % i))
    web.c.fs("ls", "-f", "/s")
    doc = web.get("files", path="/s/large", limit=100, until="1049")
    assert (doc["after"], doc["next"]) == ("0949", "1049")


def test_links_to_other_directories_keep_the_order(web):
    page = files(web, "/s/many", sort="size", order="desc", limit=2, after=2)
    assert link(page, "<bdi>s</bdi>") == "/files?path=/s&sort=size&order=desc"


def test_each_error_page_leads_back(web):
    for url, back in (("/files?path=/s/hot/none/", "/files?path=/s/hot"),
                      ("/files?path=/none", "/files?path=/"),
                      ("/files?path=/s/hot&sort=x", "/files?path=/s"),
                      ("/files?path=//elsewhere.invalid", "/files?path=/"),
                      ("/download?path=/s/none", "/files?path=/s"),
                      ("/processes?process=none", "/"), ("/none", "/")):
        answer = web.send("GET", url)
        assert answer.status >= 400
        assert link(answer.body.decode(), "Back") == back
