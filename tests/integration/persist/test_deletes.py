"""The deletes of removals and renames take only the version that acached has
checked, and leave no directory without its marker."""

import contextlib

import pytest
from amazon_s3 import AmazonS3, S3Error
from counting_storages import CountingAzure, CountingGoogle
from test_lone_writer import Job

OURS, THEIRS = b"first", b"theirs"
SOURCE_STAYS = "the source of a rename was not removed"
FILES = ["file", "removed", *("%s/%d" % (d, i) for d in ("dir", "tree", "batch")
                              for i in range(5))]
CHANGES = """ls -lR out >/dev/null; mv out/file out/new-file
    mv out/dir out/new-dir; rm out/removed; sync_
    %s fs rm -R out/tree; rm out/batch/*"""
CHANGED = {"new-file": OURS} | {"new-dir/%d" % i: OURS for i in range(5)}


class Store:
    """`before_delete` and `after_copy` have the keys that another program
    overwrites, once, at that moment."""

    def __init__(self):
        self.before_delete, self.after_copy = set(), set()

    def overwrite(self, pending, text):
        for key in [key for key in list(pending) if key in text]:
            pending.discard(key)
            self.server.put(key, THEIRS)

    def files(self):
        return {k: body for k, body in self.contents().items() if body}

    def mount(self):
        self.contents, self.close = self.server.contents, self.server.close
        self.env, self.options = {}, ["--ufs", self.server.mount.uri, "out"]
        for option in self.server.mount.options.items():
            self.options += ["--option", "%s=%s" % option]


class S3(Store):
    def __init__(self):
        super().__init__()
        self.server = AmazonS3()
        self.env, self.close = self.server.environment(), self.server.stop
        self.options = ["--ufs", "s3://bucket", "out"]
        serve = self.server.serve

        def interfere(q):
            if q.operation in ("delete", "delete_many"):
                self.overwrite(self.before_delete,
                               [q.key] if q.key else q.texts("Key"))
            reply = serve(q)
            if q.operation == "copy":
                self.overwrite(self.after_copy, q.headers["x-amz-copy-source"])
            return reply
        self.server.serve = interfere

    def contents(self):
        return {key: self.server.get(key) for key in self.server.keys()}


class Google(Store):
    def __init__(self):
        super().__init__()
        self.server = CountingGoogle(None)
        self.mount()
        self.server.hooks.update(delete=self.delete, rewrite=self.rewrite)

    def delete(self, r):
        self.overwrite(self.before_delete, [r.key])
        return self.server.serve(r)

    def rewrite(self, r):
        reply = self.server.serve(r)
        self.overwrite(self.after_copy, [r.key.partition("/rewriteTo/")[0]])
        return reply


class Azure(Store):
    def __init__(self):
        super().__init__()
        self.server = CountingAzure(None)
        self.mount()
        blob = self.server.blob

        def interfere(method, key, query, headers, body):
            if method == "DELETE":
                self.overwrite(self.before_delete, [key])
            reply = blob(method, key, query, headers, body)
            self.overwrite(self.after_copy, headers["x-ms-copy-source"] or "")
            return reply
        self.server.blob = interfere


@pytest.fixture(params=[S3, Google, Azure])
def store(request, program, workdir):
    with contextlib.closing(request.param()) as made:
        for key in FILES:
            made.server.put(key, OURS)
        made.job = Job(program, workdir, made.env, *made.options)
        yield made


only_s3 = pytest.mark.parametrize("store", [S3], indirect=True)


def test_an_object_written_just_before_its_delete_stays(store, program):
    raced = ["file", "removed", "dir/1", "tree/2", "batch/3"]
    store.before_delete.update(raced)
    status, messages = store.job.run(CHANGES % program)
    assert store.files() == CHANGED | dict.fromkeys(raced, THEIRS), messages
    assert status == 0 and messages.count(SOURCE_STAYS) == 1, messages
    assert "batch/3 was not removed" in messages, messages


def test_a_source_written_during_its_copy_stays(store, program):
    store.after_copy.update(["file", "dir/1"])
    status, messages = store.job.run(CHANGES % program)
    assert store.files() == CHANGED | {"file": THEIRS, "dir/1": THEIRS}
    assert status == 0 and SOURCE_STAYS in messages, messages


@only_s3
def test_a_retry_does_not_take_an_old_copy_for_the_new_source(store):
    """The first attempts fail after their copies."""
    s3, serve, denied = store.server, store.server.serve, set()

    def deny_first_attempt(q):
        if q.operation == "delete" and q.key not in denied:
            if not q.is_conditional():
                denied.add(q.key)
                s3.put(q.key, OURS.upper())
            raise S3Error(403, "AccessDenied")
        return serve(q)
    s3.serve = deny_first_attempt
    status, messages = store.job.run(
        "ls -l out >/dev/null; mv out/file out/a; move out/removed out/b")
    assert (status, s3.get("a"), s3.get("b")) == (0, *[OURS.upper()] * 2)


@only_s3
def test_a_source_is_checked_although_conditions_are_ignored(store):
    """The source changes after the driver's own check of the copy."""
    s3, heads = store.server, []
    s3.serve_delete = lambda q: s3.delete(q.key) or s3.serve_bucket(q)

    def change(key):
        if key == "new":
            s3.before = after_first_head

    def after_first_head(q):
        if q.key == "file" and q.operation == "head":
            heads.append(q)
            if len(heads) == 2:
                s3.put("file", THEIRS)
    s3.changed = change
    status, messages = store.job.run("ls -l out >&2; mv out/file out/new")
    assert (s3.get("new"), s3.get("file")) == (OURS, THEIRS), messages
    assert status == 0 and "./file since its copy" in messages, messages


@only_s3
def test_a_link_written_just_before_its_delete_stays(store):
    store.before_delete.update(["a.rclonelink", "b.rclonelink"])
    status, messages = store.job.run(
        "ln -s 1 out/a; ln -s 2 out/b; sync_; rm out/a; mv out/b out/c")
    assert {k[0]: v for k, v in store.files().items() if k not in FILES} == {
        "a": THEIRS, "b": THEIRS, "c": b"2"}, messages
    assert status == 0, messages


@only_s3
@pytest.mark.parametrize("refusal", [
    (412, "PreconditionFailed"), (501, "NotImplemented"),
    (400, "InvalidArgument"), (403, "AccessDenied")], ids=lambda r: str(r[0]))
def test_a_rejected_condition_stops_no_removal(store, program, refusal):
    s3, rejected = store.server, []

    def reject(q):
        if (q.operation == "delete" and q.is_conditional() or
                q.operation == "delete_many" and q.texts("ETag") and
                refusal[0] != 412):
            rejected.append(q)
            raise S3Error(*refusal)
    s3.before = reject
    s3.batch_refusal = lambda key, etag: refusal[1]
    status, messages = store.job.run(
        CHANGES % program + """; echo 1 >out/last; sync_; theirs
        rm out/last""", rejected.clear)
    assert (status, store.files()) == (0, CHANGED), messages
    assert "warning" not in messages and not rejected, messages


def test_an_emptied_directory_stays(store):
    for key in ("deep/a/b/file", "moved/file", "unlisted/file"):
        store.server.put(key, OURS)
    status, messages = store.job.run(
        """cd out; rm -rf dir; mkdir dir; rm -rf deep; mkdir -p deep/a deep/new
        rm batch/*; rm unlisted/file; rm -rf tree; mkdir tree; echo 1 >tree/1
        rm tree/1; mv moved/file kept; rmdir moved; mkdir moved""")
    assert status == 0, messages
    assert {key.rstrip("/") for key in store.contents()} - {"deep"} == {
        "file", "removed", "kept", "dir", "deep/a", "deep/new", "batch",
        "unlisted", "tree", "moved"}
