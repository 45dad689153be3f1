"""The conditions that protect other programs' objects must not disturb a job
that has the storage to itself, whatever the server does."""

import contextlib
import subprocess
import sys

import pytest
from amazon_s3 import AmazonS3, S3Error
from google_bucket import GoogleBucket
from rgw import clean_env

WRITES = ("put", "copy", "complete")
WARNING = "changes of other programs may be overwritten"
LARGE = 20 << 20
CHANGES = """
echo one >out/new; echo one >out/old; echo one >out/tmp; sync_
echo two >out/new; move out/tmp out/renamed; rm out/gone
head -c %d /dev/zero >out/large; sync_
echo three >out/new; move out/new out/old; rm out/renamed
head -c %d /dev/zero >out/large""" % (LARGE, LARGE + 1)
CHANGED = {"old": b"three\n", "large": bytes(LARGE + 1)}


class Job:
    """`sync_` persists the changes so far.  `theirs` runs the function that was
    given, while the changes before it are still pending.  Unlike mv, `move`
    asks for no condition."""

    def __init__(self, program, workdir, env, *options):
        self.dir = workdir
        self.argv = [program, "run", "--cache-dir=cache", "--cache-size=200M",
                     *options, "--", "sh", "-ec"]
        self.env = clean_env() | env
        self.functions = (
            "sync_() { timeout 100 %s fs persist out >&2; }\n"
            "move() { %s -c 'import os, sys; os.rename(*sys.argv[1:])' $@; }\n"
            "theirs() { echo; read -r line; }\n" % (program, sys.executable))

    def run(self, script, theirs=lambda: None):
        with subprocess.Popen(
                ["timeout", "-k", "10", "150", *self.argv,
                 self.functions + script], cwd=self.dir,
                env=self.env, text=True, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, stderr=subprocess.PIPE) as job:
            if job.stdout.readline():
                theirs()
            messages = job.communicate("\n")[1]
        return job.returncode, messages


@pytest.fixture
def s3():
    with AmazonS3() as server:
        for key in ("old", "gone"):
            server.put(key, b"first")
        yield server


@pytest.fixture(params=["amazon", "other"])
def job(request, program, workdir, s3):
    """The server is also a proxy, so that it can have a name like Amazon's."""
    env = s3.environment()
    options = []
    if request.param == "amazon":
        env["AWS_ENDPOINT_URL"] = "http://s3.zz-test-1.amazonaws.com"
        options = ["--option", "s3.proxy=" + s3.endpoint,
                   "--option", "s3.no-proxy=127.0.0.1",
                   "--option", "s3.path-style=true"]
        answer = s3.answer

        def as_proxy(q):
            q.bucket, q.key = "bucket", q.key.partition("/bucket")[2][1:]
            q.operation = q.operations()[q.method]
            return answer(q)
        s3.answer = as_proxy
    made = Job(program, workdir, env, "--ufs", "s3://bucket", "out", *options)
    made.is_amazon = request.param == "amazon"
    return made


def stored(s3):
    return {k.partition(".conflict-")[0] + ".conflict" * (".conflict-" in k):
            s3.get(k) for k in s3.keys() if not k.endswith("/")}


def count(s3, operation, key=None):
    return sum(q.operation == operation and key in (None, q.key)
               for q in s3.requests)


def refuse(s3, head=False, header=None):
    def before(q):
        if head and q.key and q.operation in ("head", "get"):
            raise S3Error(403, "AccessDenied")
        if header and q.operation in WRITES and q.is_conditional():
            raise S3Error(*header)
    s3.before = before


def before_first_write(s3, key, change):
    """Calls change() before the first request that would show or check it."""
    before, pending = s3.before, [change]

    def hook(q):
        if q.key == key and q.operation in ("head", *WRITES) and pending:
            pending.pop()()
        before(q)
    s3.before = hook


def test_lost_replies_are_no_conflict(job, s3):
    """As under KMS, no ETag follows from the content."""
    serve, answered = s3.serve, set()

    def lose_first_reply(q):
        reply = serve(q)
        what = (q.operation, q.key, q.body, q.headers["x-amz-meta-acached-tag"])
        if q.method != "GET" and q.operation in (
                *WRITES, "delete", "delete_many") and what not in answered:
            answered.add(what)
            raise ConnectionError
        return reply
    s3.serve = lose_first_reply
    status, messages = job.run(CHANGES)
    assert (status, stored(s3) == CHANGED) == (0, True), messages
    assert "conflict" not in messages and "another" not in messages


@pytest.mark.parametrize("header", [(501, "NotImplemented"),
                                    (400, "InvalidArgument")])
def test_a_head_replaces_a_rejected_header(job, s3, header):
    refuse(s3, header=header)
    status, messages = job.run(CHANGES)
    assert (status, stored(s3) == CHANGED) == (0, True), messages
    assert WARNING not in messages
    before_first_write(s3, "raced", lambda: s3.put("raced", b"theirs"))
    assert job.run("ls out >&2; echo ours >out/raced")[0] == 125
    assert s3.get("raced") == b"theirs"


@pytest.mark.parametrize("job", ["other"], indirect=True)
def test_mv_is_stored_although_its_header_is_rejected(job, s3):
    """mv and `set -C` require a free name."""
    refuse(s3, header=(400, "InvalidArgument"))
    before_first_write(s3, "raced", lambda: s3.put("raced", b"theirs"))
    status, messages = job.run("""ls out >&2; mv out/old out/moved
        echo 1 >out/tmp; mv out/tmp out/new; mv out/gone out/raced
        head -c %d /dev/zero >out/tmp; mv out/tmp out/large; sync_
        set -C; echo 2 >out/exclusive""" % LARGE)
    assert status == 125 and WARNING not in messages, messages
    assert stored(s3) == {
        "moved": b"first", "new": b"1\n", "exclusive": b"2\n",
        "large": bytes(LARGE), "raced": b"theirs", "raced.conflict": b"first"}


def test_an_explicit_condition_always_tries_its_header(job, s3):
    """A passing fault looks like a rejection of the header."""
    faults = [S3Error(400, "InvalidArgument")]

    def fail_once(q):
        if q.operation == "put" and faults:
            raise faults.pop()
    s3.before = fail_once
    status, messages = job.run(
        "echo 1 >out/plain; sync_; set -C; echo 2 >out/exclusive")
    assert status == 0 and not faults, messages
    assert [q.is_conditional() for q in s3.requests
            if (q.operation, q.key) == ("put", "exclusive")] == [True]


def test_a_passing_400_costs_no_explicit_condition(job, s3):
    """Only a server other than Amazon's can reject the header, by two 400s."""
    faults = [S3Error(400, "InvalidArgument")] * (3 if job.is_amazon else 1)

    def fail(q):
        if q.operation == "put" and faults:
            raise faults.pop()
    s3.before = fail
    status, messages = job.run(
        "(set -C; echo 1 >out/exclusive); sync_; echo 2 >out/plain")
    assert status == 0 and not faults, messages
    assert all(q.is_conditional() for q in s3.requests if q.operation == "put")


def test_the_header_replaces_a_denied_head(job, s3):
    refuse(s3, head=True)
    before_first_write(s3, "raced", lambda: s3.put("raced", b"theirs"))
    before_first_write(s3, "gone", lambda: s3.delete("gone"))
    status, messages = job.run("""ls -l out >&2; echo 1 >out/raced
        echo 2 >out/old; echo 3 >out/gone; echo 4 >out/new""")
    assert stored(s3) == {"raced": b"theirs", "raced.conflict": b"1\n",
                          "old": b"2\n", "gone": b"3\n", "new": b"4\n"}
    assert status == 125 and WARNING not in messages


def test_without_any_check_there_is_one_warning(job, s3):
    refuse(s3, head=True, header=(501, "NotImplemented"))
    status, messages = job.run("""ls -l out >&2; echo 1 >out/old; rm out/gone
        echo 2 >out/new; sync_; echo 3 >out/new""")
    assert (status, stored(s3)) == (0, {"old": b"1\n", "new": b"3\n"}), messages
    assert messages.count(WARNING) == 1


@pytest.mark.parametrize("size", [0, 5, LARGE])
def test_equal_bytes_are_no_conflict(job, s3, size):
    before_first_write(s3, "same", lambda: s3.put("same", bytes(size)))
    status, messages = job.run(
        "ls out >&2; head -c %d /dev/zero >out/same" % size)
    assert (status, s3.keys()) == (0, ["gone", "old", "same"]), messages
    assert not s3.uploads


def test_a_vanished_target_is_uploaded_once(job, s3):
    status, messages = job.run(
        "ls -l out >&2; theirs; head -c %d /dev/zero >out/old" % LARGE,
        lambda: s3.delete("old"))
    assert (status, s3.get("old") == bytes(LARGE)) == (0, True), messages
    assert count(s3, "begin", "old") == 1


def test_requests_for_uploads_and_removals(job, s3):
    for i in range(300):
        s3.put("d/%03d" % i, b"first")
    s3.put("d/stays", b"")
    status, messages = job.run("""ls -l out out/d >&2; theirs
        echo 1 >out/new; rm out/d/[0-9]*""", s3.requests.clear)
    assert (status, s3.keys("d/")) == (0, ["d/stays"]), messages
    assert count(s3, "head", "new") == (not job.is_amazon)
    assert count(s3, "put", "new") == 1
    assert len(s3.requests) < 50


def test_a_batch_keeps_the_objects_of_others(job, s3):
    for i in range(20):
        s3.put("d/%02d" % i, b"first")
    status, messages = job.run(
        "ls -l out/d >&2; theirs; rm out/d/[0-9]*",
        lambda: [s3.put(key, b"later") for key in ("d/03", "d/19")])
    assert [k for k in s3.keys("d/") if k != "d/"] == ["d/03", "d/19"]
    assert status == 0, messages


def test_google_keeps_parts_and_single_requests(program, workdir):
    with contextlib.closing(GoogleBucket()) as gs:
        options = [word for o in gs.mount.options.items()
                   for word in ("--option", "%s=%s" % o)]
        job = Job(program, workdir, {}, "--ufs", "gs://bucket", "out", *options)
        gs.once("complete", gs.lose_reply)
        gs.once("multipart", gs.lose_reply)
        script = ("ls out >&2; theirs; echo 1 >out/{0}; : >out/empty{0}; "
                  "head -c %d /dev/zero >out/large{0}" % LARGE)
        status, messages = job.run(script.format("a"))
        assert status == 0, messages
        assert gs.objects["largea"].body == bytes(LARGE)
        assert [gs.kinds.count(k) for k in (
            "multipart", "resumable", "complete")] == [2, 0, 1]
        status, messages = job.run(script.format("b"), lambda: [
            gs.put(key, b"theirs") for key in ("b", "largeb")])
        assert status == 125, messages
        assert gs.objects["b"].body == gs.objects["largeb"].body == b"theirs"
