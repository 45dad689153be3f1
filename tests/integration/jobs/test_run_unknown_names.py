"""What a job is told about names that acached has not seen, while its storage
is down or its credentials have expired.  Each call is tried in each kind of
directory, and compared with the rules in write-path.md."""

import time

import pytest
import test_run_expiry as expiry

import acached
import untraceable
from amazon_s3 import S3Error

program, s3, top = untraceable.program, expiry.s3, expiry.top

# The lookup of a directory finds its first few names, and a page has 1,000.
SMALL, LARGE = 100, 1100
ATTEMPTS = 10  # of a request without a retry time
FAULTS = {"outage": (500, "InternalError"), "expiry": (400, "ExpiredToken")}
ERRORS = {"outage": "EIO", "expiry": "EACCES"}

# Calls on "{0}/NAME" that show their purpose by their number and flags.  Each
# leaves the file NAME.
CREATES = {
    "plain": "save('{0}/plain')",
    "exclusive": "save('{0}/exclusive', 'x')",
    "log": "save('{0}/log', 'a')",
    "renamed": "fd, t = tempfile.mkstemp(dir='{0}'); save(fd); "
               "os.replace(t, '{0}/renamed')",
    "d/f": "os.mkdir('{0}/d'); save('{0}/d/f')",
    "p/q/f": "pathlib.Path('{0}/p/q').mkdir(parents=True); save('{0}/p/q/f')",
    "step/s/done": "os.mkdir('{0}/t'); os.mkdir('{0}/t/s'); "
                   "os.rename('{0}/t', '{0}/step'); save('{0}/step/s/done')",
    "step/done": "save('{0}/step/done'); os.symlink('step', '{0}/latest')",
}
# These first examine a name that does not exist.
SAVES = {
    "a/b/c/f": "os.makedirs('{0}/a/b/c', exist_ok=True); save('{0}/a/b/c/f')",
    "copy": "sh('cp {0}/plain {0}/copy')",
    "link": "os.link('{0}/plain', '{0}/link')",
    "after": "os.mkdir('{0}/old'); save('{0}/old/f'); "
             "shutil.rmtree('{0}/old'); "
             "assert not os.path.lexists('{0}/after'); save('{0}/after')",
}
READ, STAT = "open('{0}/{1}')", "os.stat('{0}/{1}')"
PROBES = (READ, STAT, "os.link('{0}/{1}', 'x')", "os.unlink('{0}/{1}')")


def begin(s3, fault):
    def before(_):
        raise S3Error(*FAULTS[fault])
    s3.before = before


def end(s3):
    s3.before = lambda _: None


def fill(s3, directory, names):
    for i in range(names):
        s3.put("%s%04d" % (directory, i), b"old")


def listings(s3, prefix):
    return sum(q.operation == "list" and q.query.get("prefix", "") == prefix and
               "delimiter" in q.query for q in s3.requests)


def start(program, top, s3, options=("s3.attempts=1",)):
    return expiry.running(program, top, s3, expiry.log_in(top, "OLD"),
                          options=options, settings=())


def write_to(job, s3, directory, name="first"):
    """Returns when the directory's page is applied.  The leader persists the
    file after it has asked for that page."""
    assert job.do("save('%s/%s')" % (directory, name)) == "ok"
    acached.wait_for("the page", lambda: listings(s3, directory + "/"))
    acached.wait_for("the upload", lambda: s3.get(
        "%s/%s" % (directory, name)) == b"new")


def save_all(job, directory, saves):
    for line in saves.values():
        assert job.do(line.format(directory)) == "ok", (directory, line)
    return {("%s/%s" % (directory, name)).removeprefix("./") for name in saves}


@pytest.mark.parametrize("fault", ERRORS)
def test_a_job_saves_in_each_directory_whose_names_are_known(program, top, s3,
                                                             fault):
    """The directories are still known in a second fault."""
    for directory in "", "listed/", "written/", "replaced/":
        fill(s3, directory, SMALL)
    known, saved = (".", "listed", "written", "replaced", "made"), set()
    with start(program, top, s3) as job:
        assert job.do("os.listdir('listed'); os.mkdir('made')") == "ok"
        write_to(job, s3, "written")
        write_to(job, s3, "replaced", "0000")
        begin(s3, fault)
        for directory in known:
            assert job.do(READ.format(directory, "missing")) == "ENOENT"
            saved |= save_all(job, directory, CREATES | SAVES)
            assert job.do(STAT.format(directory, "0099")) == (
                "ENOENT" if directory == "made" else "ok")
            assert job.do(
                "assert 'plain' in os.listdir('%s')" % directory) == "ok"
            assert job.do(READ.format(directory, "step/s/missing")) == "ENOENT"
        end(s3)
        assert job.do("sh('%s fs persist / >&2')" % program) == "ok"
        begin(s3, fault)
        for directory in known:
            saved |= save_all(job, directory, {
                "next": "sh('cp {0}/plain {0}/next')"})
        end(s3)
    assert {key: s3.get(key) for key in saved} == dict.fromkeys(saved, b"new")


@pytest.mark.parametrize("fault", ERRORS)
def test_no_stored_name_seems_missing_in_other_directories(program, top, s3,
                                                           fault):
    error, is_visible = ERRORS[fault], not untraceable.is_wrapper(program)
    for directory in "small/", "small/sub/", "large/", "busy/":
        fill(s3, directory, SMALL if "small" in directory else LARGE)
    saved = set()

    def refuse_further_pages(q):
        if "continuation-token" in q.query:
            raise S3Error(403, "AccessDenied")

    with start(program, top, s3) as job:
        s3.before = refuse_further_pages  # so that `busy` stays incomplete
        write_to(job, s3, "busy")
        begin(s3, fault)
        for directory in "small", "large":
            for probe in PROBES:
                assert job.do(probe.format(directory, "0099")) == error, probe
        if is_visible:  # It is not known that this name was free.
            assert job.do("sh('mkdir small/logs small/sub')") == "ok"
            assert job.do(STAT.format("small/sub", "0099")) == error
            saved |= save_all(job, "large", CREATES)
        else:
            assert job.do("save('large/plain')") == error
        if is_visible or fault == "expiry":
            assert job.do(READ.format("busy", "1099")) == error
        if fault == "outage":
            saved |= save_all(job, "busy", CREATES | SAVES)
        else:
            assert job.do(STAT.format("busy", "1099")) == error
        end(s3)
    assert {key: s3.get(key) for key in saved} == dict.fromkeys(saved, b"new")
    assert s3.get("small/sub/0099") == b"old"


@pytest.mark.parametrize("fault", ERRORS)
def test_a_listing_of_an_earlier_run_does_not_count(program, top, s3, fault):
    fill(s3, "ckpt/", SMALL)
    with start(program, top, s3) as job:
        assert job.do("list(os.walk('.')); save('ckpt/first')") == "ok"
    s3.put("last", b"old")
    s3.put("ckpt/last", b"old")
    pages = listings(s3, "")
    with start(program, top, s3) as job:
        assert listings(s3, "") - pages <= 2  # with the mount's check
        begin(s3, fault)
        assert job.do(STAT.format("ckpt", "last")) == ERRORS[fault]
        assert job.do(STAT.format(".", "last")) == "ok"
        assert job.do("sh('cp /dev/null new')") == "ok"
        end(s3)


def test_an_unknown_name_waits_as_a_read_does(program, top, s3):
    """The storage fails for longer than all attempts of a request."""
    fill(s3, "train/", LARGE)
    failed = []

    def before(q):
        if len(failed) <= ATTEMPTS:
            failed.extend([q] * (q.key == "train/1099"))
            raise S3Error(500, "InternalError")

    with start(program, top, s3, options=()) as job:
        s3.before = before
        assert job.do("assert open('train/1099').read() == 'old'") == "ok"
    assert len(failed) > ATTEMPTS


@pytest.mark.parametrize("fault", ERRORS)
def test_a_known_directory_answers_with_each_write_type(program, top, s3,
                                                        fault):
    with expiry.running(program, top, s3, expiry.log_in(top, "OLD"),
                        options=["s3.attempts=1"],
                        settings=["-o", "write_type=cache_through"]) as job:
        begin(s3, fault)
        assert job.do("os.stat('missing')") == "ENOENT"
        assert job.do("assert not os.listdir()") == "ok"
        end(s3)


def test_a_slow_listing_is_no_outage(program, top, s3):
    """It takes longer than a writer waits for a lookup."""
    with start(program, top, s3) as job:
        s3.put("late", b"old")
        s3.before = lambda q: time.sleep(4 * (q.operation == "list"))
        assert job.do("assert os.listdir() == ['late']") == "ok"
    assert job.errors.read_text() == ""


def test_a_directory_costs_one_page_and_is_listed_afresh(program, top, s3):
    fill(s3, "small/", SMALL)
    with start(program, top, s3) as job:
        write_to(job, s3, "small")
        assert listings(s3, "") == listings(s3, "small/") == 1
        s3.put("late", b"old")
        s3.put("small/late", b"old")
        assert job.do("assert 'late' in os.listdir('.')") == "ok"
        assert job.do("assert 'late' in os.listdir('small')") == "ok"
