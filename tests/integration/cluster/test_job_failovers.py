"""A background job on a quorum of real masters, whose leaders are killed."""

import concurrent.futures
import json
import threading
import time
import urllib.parse

import acached
import pages
from quorum import Masters

PAGES = 100
KILLS = (35, 70)  # before these pages


class SlowHandler(pages.Handler):
    def do_GET(self):
        query = urllib.parse.parse_qs(self.path.partition("?")[2])
        if query.get("prefix") == ["p/"] and "delimiter" in query:
            page = int(query.get("continuation-token", ["0"])[0]) // 1000
            self.server.listed.append(page)
            if page in self.server.gates:
                self.server.gates[page].wait()
            time.sleep(0.05)  # the latency of the storage
        try:
            super().do_GET()
        except ConnectionError:  # That leader has been killed.
            self.close_connection = True


class SlowPages(pages.Pages):
    """Holds back the pages in KILLS until their gates are set."""

    def __init__(self):
        super().__init__(PAGES * 1000)
        self.RequestHandlerClass = SlowHandler
        self.listed = []
        self.gates = {page: threading.Event() for page in KILLS}

    def close(self):
        for gate in self.gates.values():
            gate.set()
        super().close()


def test_the_next_leader_continues_a_listing(cluster):
    masters = Masters(cluster).start_all()
    server = SlowPages()
    pool = concurrent.futures.ThreadPoolExecutor()
    try:
        masters.run("fs", "mount", "/s3", "s3://bucket", "--option",
                    "s3.anonymous=true", "--option",
                    "s3.endpoint=" + server.endpoint)
        sync = pool.submit(masters.run, "fs", "syncMetadata", "--json", "/s3/p",
                           seconds=200)
        for page in KILLS:
            acached.wait_for("the page", lambda p=page: p in server.listed, 60)
            leader = masters.leader()
            masters[leader].kill()
            server.gates[page].set()
            masters.leader()
            masters.start(leader)
        found = json.loads(sync.result().stdout)
    finally:
        server.close()
        pool.shutdown(wait=False)
    assert found["files"] == found["new"] == PAGES * 1000
    assert len(server.listed) <= 1.3 * PAGES, server.listed
