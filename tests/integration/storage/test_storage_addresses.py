"""A storage or proxy whose name has several addresses."""

import collections
import contextlib
import http.server
import os
import socket
import subprocess
import threading

import pytest
from rgw import clean_env
from ufs_read import Answers, ufs_tool

ADDRESSES = ["127.0.27.%d" % i for i in range(8, 12)]
REQUESTS = 80


class Site:
    """Servers on one port that close each connection, and count them."""

    def __init__(self, stack, hosts):
        self.stack, self.hosts, self.port, self.seen = stack, hosts, 0, []

    def serve(self, address):
        seen = self.seen

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                seen.append(address)
                self.send_response_only(200)
                self.send_header("Content-Length", "0")
                self.send_header("ETag", '"1"')
                self.end_headers()

            do_HEAD = do_GET

        server = self.stack.enter_context(
            http.server.HTTPServer((address, self.port), Handler))
        self.port = server.server_port
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        self.stack.callback(server.shutdown)

    def silence(self, address):
        """A listener whose queue is full ignores further connections."""
        at = address, self.port
        self.stack.enter_context(socket.create_server(at, backlog=0))
        self.stack.enter_context(socket.create_connection(at))

    def stat(self, addresses, url, *options):
        self.hosts.write_text("".join(a + " many.test\n" for a in addresses))
        answers = Answers(subprocess.run(
            ["unshare", "--mount", "sh", "-c",
             'mount -B "$0" /etc/hosts && exec "$@"', self.hosts, ufs_tool(),
             url, "http.attempts=1", *options],
            input="stat\tf\n" * REQUESTS, text=True, capture_output=True,
            env={**clean_env(), "ACACHED_PARALLEL": "1", "RESOLV_MULTI": "on"},
            timeout=60, check=True).stdout)
        assert list(answers.results.values()) == [0] * REQUESTS, answers.rest
        return collections.Counter(self.seen)


@pytest.fixture
def site(tmp_path):
    if os.geteuid() != 0:
        pytest.skip("not root: /etc/hosts stays as it is")
    with contextlib.ExitStack() as stack:
        yield Site(stack, tmp_path / "hosts")


@pytest.mark.parametrize("server", ["storage", "proxy"])
def test_connections_use_all_addresses(site, server):
    for address in ADDRESSES:
        site.serve(address)
    url = "http://many.test:%d/" % site.port
    seen = site.stat(ADDRESSES, url) if server == "storage" else \
        site.stat(ADDRESSES, "http://behind.test/", "http.proxy=" + url)
    assert min(seen[a] for a in ADDRESSES) >= REQUESTS / 8, seen


def test_dead_addresses_fail_no_request(site):
    """One is silent, one refuses, and the kernel has no route to a link-local
    address without an interface."""
    site.serve(ADDRESSES[0])
    site.silence(ADDRESSES[1])
    site.serve(ADDRESSES[3])
    seen = site.stat(["fe80::1", *ADDRESSES],
                     "http://many.test:%d/" % site.port)
    assert min(seen[ADDRESSES[0]], seen[ADDRESSES[3]]) >= REQUESTS / 4, seen
