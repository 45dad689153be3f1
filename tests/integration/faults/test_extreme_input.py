"""Extreme input works or gives an error, and never aborts a process."""

import http.server
import json
import os
import resource
import subprocess
import threading

import acached
import pytest


def limited(what, value):
    return lambda: resource.setrlimit(what, (value, value))


def test_the_longest_names_and_keys_work(cluster, tmp_path):
    cluster.master_node()
    cluster.fs("mkdir", "/d")
    access, secret = "a" * 128, "s" * 128
    keys = tmp_path / "keys"
    keys.write_text("access_key=%s\nsecret_key=%s\n" % (access, secret))
    keys.chmod(0o600)
    cluster.add_user("u" * 64, "--keys", keys)
    token = cluster.admin("token create", "--role", "client", "--name",
                          "t" * 128).stdout.strip()
    cluster.key = None
    for login in ({"ACACHED_ACCESS_KEY": access, "ACACHED_SECRET_KEY": secret},
                  {"ACACHED_TOKEN": token}):
        assert "/d" in cluster.run(
            "fs", "ls", "--master", cluster.master, "/",
            env=cluster.env(ACACHED_HOST_NAME="h" * 63, **login)).stdout


def test_a_token_without_masters_is_an_error(cluster):
    made_up = ("acached1_AABjY2NjY2NjY2NjY2NjY"
               "2NjaWlpaWlpaWlzc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3NzcwBOzAV7")
    p = cluster.fs("ls", "/", env=cluster.env(ACACHED_TOKEN=made_up),
                   check=False)
    assert p.returncode == 1 and "names no master" in p.stderr


def test_a_command_without_descriptors_fails(cluster):
    cluster.master_node()
    p = cluster.fs("ls", "/", check=False,
                   preexec_fn=limited(resource.RLIMIT_NOFILE, 7))
    assert p.returncode == 1 and "ulimit -n" in p.stderr


def test_a_memory_limit_beyond_the_address_space_fails_the_start(cluster):
    cluster.master_node()
    p = cluster.run("--role=worker", "--state", cluster.state, "--set",
                    "memory.limit=1T", check=False,
                    preexec_fn=limited(resource.RLIMIT_AS, 16 << 30))
    assert p.returncode == 1 and "lower memory.limit" in p.stderr


def test_an_endless_configuration_file_fails_the_start(cluster):
    p = cluster.run("--role=master", "--state", cluster.state, "--config",
                    "/dev/zero", check=False,
                    preexec_fn=limited(resource.RLIMIT_AS, 256 << 20))
    assert p.returncode == 1 and "File too large" in p.stderr


def test_a_piped_file_that_cannot_be_copied_fails_the_start(cluster):
    p = subprocess.run(
        [cluster.program, "--role=master", "--state", cluster.state,
         "--config", "-"], input="# a comment\n", text=True, timeout=60,
        capture_output=True, env=cluster.env(), restore_signals=False,
        preexec_fn=limited(resource.RLIMIT_FSIZE, 4))
    assert p.returncode == 1 and "use a regular file" in p.stderr


def test_a_restart_ignores_foreign_descriptors_from_systemd(cluster):
    script = ('for n in {3..62}; do eval "exec $n</dev/null"; done; '
              'LISTEN_PID=$$ exec "$@"')
    env = cluster.env(LISTEN_FDS="60", LISTEN_FDNAMES=":".join("x" * 60))
    started = acached.Started(
        ["bash", "-c", script, "-", cluster.program, "--role=master,worker",
         "--state", cluster.state], env, os.path.join(cluster.dir, "a.log"))
    cluster.started.append(started)
    started.wait_ready()
    old = cluster.child("worker")
    cluster.run("restart", "--state", cluster.state)
    cluster.wait_restarted("worker", old)


@pytest.mark.skipif(os.geteuid(), reason="mounting needs root")
def test_a_covered_mountpoint_takes_no_file_for_its_control_pipe(cluster):
    cluster.start()
    fuse, top = cluster.child("fuse"), os.open(cluster.mountpoint, os.O_RDONLY)
    subprocess.run(["mount", "-t", "tmpfs", "cover", cluster.mountpoint],
                   check=True)
    try:
        os.mkdir(cluster.at(".acached"))
        for n in range(100):
            os.mknod(cluster.at(".acached", "%02d" % n))
        os.stat(".acached/prefetch", dir_fd=top)
        acached.wait_for("the pipe's opener has ended",
                         lambda: not acached.descendants(fuse))
        assert os.listdir(top) == []
        assert cluster.child("fuse") == fuse
    finally:
        os.close(top)
        subprocess.run(["umount", "-l", cluster.mountpoint], check=True)


@pytest.fixture
def storage():
    """storage(answer) serves answer(target) to every GET; returns its URL."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = server.answer(self.path).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def serve(answer):
        server.answer = answer
        return "http://127.0.0.1:%d" % server.server_port

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield serve
        server.shutdown()


def test_a_huge_page_token_fails_the_listing(cluster, storage):
    def answer(target):
        page = {"kind": "storage#objects", "prefixes": ["d/"]}
        if "prefix=d" in target:
            page.update(prefixes=["d/e/"], nextPageToken="x" * 8_000_001)
        return json.dumps(page)

    cluster.start("--ufs", "gs://bucket", "--option", "gs.anonymous=true",
                  "--option", "gs.endpoint=" + storage(answer),
                  mountpoint=False)
    cluster.fs("ls", "/")
    p = cluster.fs("ls", "/d", check=False)
    assert p.returncode == 1 and "URL" in p.stderr


def test_an_impossible_length_fails_the_read(cluster, storage):
    url = storage(lambda _: (
        "<ListBucketResult><IsTruncated>false</IsTruncated><Contents>"
        "<Key>f</Key><ETag>1</ETag><Size>%d</Size>"
        "</Contents></ListBucketResult>" % (2**64 - 1)))
    cluster.start("--ufs", "s3://bucket", *acached.s3_options(url),
                  mountpoint=False)
    cluster.fs("ls", "/")
    p = cluster.fs("head", "/f", check=False)
    assert p.returncode == 1 and "impossible length" in p.stderr
