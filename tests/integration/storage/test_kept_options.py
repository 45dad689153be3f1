"""`fs mount --keep` takes new options unchecked only if the storage is away,
and not if it rejects them.  operations/test_start_errors.py has more for S3."""

import http.server
import threading

import pytest

import acached

STORAGES = {
    "s3": lambda url: ["s3://bucket", *acached.s3_options(url)],
    "gs": lambda url: ["gs://b", "--option=gs.anonymous=true",
                       "--option=gs.endpoint=" + url],
    "azure": lambda url: ["abfs://c@a.dfs.core.windows.net",
                          "--option=azure.auth=none",
                          "--option=azure.endpoint=%s/a" % url],
    "hdfs": lambda url: ["webhdfs://127.0.0.1/",
                         "--option=hdfs.endpoint=" + url],
}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(self.server.status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_HEAD = do_GET

    def log_message(self, *_):
        pass


@pytest.mark.parametrize("scheme", STORAGES)
def test_rejected_options_are_dropped(cluster, scheme):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    url = "http://127.0.0.1:%d" % server.server_port
    words = ["/m", *STORAGES[scheme](url), "--option=%s.attempts=1" % scheme]
    try:
        cluster.start(mountpoint=False)
        cluster.fs("mount", "--no-check", *words)
        for server.status, options in ((400, "the previous options"),
                                       (500, "the new, unchecked options")):
            assert options in cluster.fs("mount", "--keep", *words).stderr
    finally:
        server.shutdown()
        server.server_close()
