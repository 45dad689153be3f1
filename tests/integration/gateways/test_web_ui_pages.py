"""The HTML pages of the web UI, in w3m and in Chromium."""

import http.server
import os
import re
import shutil
import subprocess
import threading
import urllib.parse

import browser
import pytest
import web_ui
from acached import wait_for
from fileio import get
from web_ui import HOSTILE, PAGE, SHOWN, links, slow_job


@pytest.fixture(scope="module")
def web(program):
    yield from web_ui.serve(program)


def test_the_link_of_any_name_leads_to_its_bytes(web):
    got = []
    for url in links(web.page("/files", path="/s/odd")):
        if url.startswith("/files?path=/s/odd/"):
            [download] = [u for u in links(web.page(url)) if "/download" in u]
            answer = web.send("GET", download)
            assert answer.headers["Content-Type"] == "application/octet-stream"
            assert "attachment;" in answer.headers["Content-Disposition"]
            assert "sandbox" in answer.headers["Content-Security-Policy"]
            got.append(answer.body)
    assert sorted(got) == sorted([*HOSTILE, PAGE])
    for entry in web.get("files", path="/s/odd")["entries"]:
        assert web.post("unpin", path=entry["path"])["path"] == entry["path"]


@pytest.mark.skipif(not shutil.which("w3m"), reason="no w3m")
def test_w3m_shows_all_pages(web, workdir):
    def dump(url):
        return subprocess.run(
            ["w3m", "-dump", "-no-proxy", "-cols", "200", "-O", "UTF-8",
             "http://ada:%s@%s%s" % (urllib.parse.quote(
                 web.c.secrets["ada"], safe=""), web.address, url)],
            env={"HOME": workdir, "PATH": os.environ["PATH"]}, check=True,
            stdin=subprocess.DEVNULL, capture_output=True, timeout=60,
        ).stdout.decode().replace("\u00a0", " ")
    wait_for("the cluster", lambda: re.search(
        r"\nworker:2 .* of 512\.00 MB(?s:.*)"
        r"\nHit ratio .*\nCached .* of 768\.00 MB", dump("/")), 40)
    listing = dump("/files?path=/s/odd")
    assert "\x1b" not in listing and "\u202e" not in listing
    for shown in SHOWN.values():
        assert " ".join(shown.split()) in listing
    wait_for("the worker", lambda: re.search(
        r"worker\.capacity +512M +--set", dump(
            "/processes?process=worker:2")), 40)


@pytest.fixture(scope="module")
def started_browser(web):
    if browser.missing():
        pytest.skip("no " + browser.missing())
    b = browser.Browser(os.path.join(web.c.dir, "browser"))
    try:
        b.home = "http://" + web.address
        b.open("http://ada:%s@%s/files" % (
            urllib.parse.quote(web.c.secrets["ada"], safe=""), web.address))
        b.open(b.home + "/files")
        b.requests()
        b.complaints()
        yield b
    finally:
        b.close()


@pytest.fixture
def chromium(started_browser):
    """Signed in as ada.  No page may log a console message or contact another
    host."""
    b = started_browser
    yield b
    b.open("about:blank")
    assert [c for c in b.complaints() if "status of 503" not in c] == []
    asked = {urllib.parse.urlsplit(u) for u in b.requests()}
    assert {"http://" + u.netloc for u in asked
            if u.scheme not in ("data", "chrome", "about")} == {b.home}


def visit(b, url, selector):
    """Reloads until the page has `selector`; data that arrived late may be
    missing."""
    wait_for(selector, lambda: b.open(b.home + url) or b.texts(selector), 60)


def test_chromium_shows_all_pages_on_any_screen(chromium):
    colours = set()
    for url, heading in (("/?still", "Cluster"), ("/processes", "master"),
                         ("/files?path=/s/odd", "Files / s / odd")):
        visit(chromium, url, "table")
        assert chromium.texts("h1") == [heading]
        for width, dark in ((360, True), (1280, False)):
            chromium.screen(width, dark)
            assert chromium.value(
                "document.documentElement.scrollWidth") <= width
            colours.add(chromium.value(
                "getComputedStyle(document.body).backgroundColor"))
    assert len(colours) == 2


def test_a_hostile_name_is_text_and_a_download_is_not_run(web, chromium):
    # Without `still`, the page has its own script while it counts the files.
    chromium.open(chromium.home + "/files?path=/s/odd&still")
    assert sorted(chromium.texts("td a")) == sorted([*SHOWN.values(),
                                                     "page.html"])
    assert chromium.texts("script, img") == []
    chromium.click("td a[href*=script]")
    wait_for("its page", lambda: "<script>" in chromium.value("document.title"),
             30)
    assert chromium.texts("script, img") == []

    chromium.open(chromium.home + "/files?path=/s/odd/page.html")
    chromium.click("a[href^='/download']")
    saved = os.path.join(chromium.downloads, "page.html")
    wait_for("it is saved",
             lambda: os.path.exists(saved) and get(saved) == PAGE, 30)
    assert chromium.value("document.title").startswith("/s/odd/page.html")


def test_forms_work_in_chromium(web, chromium):
    def press(label, notice):
        chromium.click("input[value='%s']" % label)
        wait_for(notice, lambda: notice in "".join(chromium.texts(".note")), 30)
    path = b"/s/odd/latin\xe4\xff"
    chromium.open(chromium.home + "/files?path=" + urllib.parse.quote(path))
    press("Pin", "Pinned")
    assert "pin" in web.entry(path)["rules"]
    press("Unpin", "Unpinned")
    assert web.entry(path)["rules"] == {}

    web.c.fs("load", "/s/form")
    visit(chromium, "/files?path=/s/form", "summary")
    chromium.click("summary")
    press("Evict this directory from the cache", "Freed 1 file")
    chromium.click(".sorts td a")
    wait_for("the file",
             lambda: chromium.texts("h1") == ["Files / s / form / f"], 30)
    for step in ("back", "refresh"):
        chromium.call(step)
        assert chromium.texts("h1") == ["Files / s / form"]
        assert chromium.texts("[role=status]") == []

    job = slow_job(web.c)
    visit(chromium, "/?still", "#jobs form")
    chromium.click("form[action$='id=%d'] [type=submit]" % job)
    wait_for("it is cancelled", lambda: web.get("jobs", id=job)["jobs"][0][
        "state"] == "cancelled", 30)

    visit(chromium, "/processes?process=api", "select")
    chromium.value("document.querySelector('select').value = 'warn'")
    press("Set level", "The level is set")
    assert web.process("api")["levels"] == {"all": "warn"}


def test_a_load_updates_the_page_under_the_focus(web, chromium):
    def state():
        return chromium.value(
            "[window.isSame, document.querySelector('details').open, "
            "document.activeElement.value]")
    job = slow_job(web.c)
    visit(chromium, "/files?path=/s/slow", "#jobs form")
    chromium.click("summary")
    chromium.value("(window.isSame = true, "
                   "document.querySelector('details [type=submit]').focus())")
    web.post("cancel", id=job)
    wait_for("the page shows it",
             lambda: chromium.texts("#jobs .tag") == ["cancelled"], 40)
    assert state() == [True, True, "Evict this directory from the cache"]
    assert chromium.texts("#jobs form, #pause") == []


def test_a_page_of_another_site_can_neither_frame_nor_post(web,
                                                           started_browser):
    b = started_browser
    page = ("<iframe src='HOME/files'></iframe>"
            "<form method=post action='HOME/do/pin?path=/s/form'>"
            "<input type=submit></form>").replace("HOME", b.home).encode()

    class Elsewhere(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(page)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Elsewhere) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,),
                         daemon=True).start()
        try:
            b.open("http://127.0.0.1:%d/" % server.server_port)
            wait_for("the frame is refused",
                     lambda: "frame-ancestors" in "".join(
                b.complaints()), 30)
            b.click("input")
            wait_for("the form is refused",
                     lambda: b.texts("h1") == ["Access denied"], 30)
        finally:
            server.shutdown()
            b.open("about:blank")
            b.requests()
            b.complaints()
    assert web.entry("/s/form")["rules"] == {}
