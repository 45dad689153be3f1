"""A bucket with more names than the master has memory for."""

import contextlib
import os
import pathlib
import subprocess

import pytest

from pages import A_DIR, Pages

LIMIT = 8 << 20
SUFFIX = "x" * 100  # Long names reach the limit with fewer files.


@pytest.fixture
def pages():
    server = Pages(50000, SUFFIX)
    yield server
    server.close()


def start(cluster, pages):
    cluster.start("--set", "master.memory-limit=%d" % LIMIT)
    cluster.fs("mount", "/s3", "s3://bucket", "--option", "s3.anonymous=true",
               "--option", "s3.endpoint=" + pages.endpoint)


def number(cluster, name):
    report = cluster.admin("report").stdout
    return next(int(line.split()[1]) for line in report.splitlines()
                if line.startswith(name + ":"))


def names_in(directory, suffix):
    return ["%05d/image-%06d.png%s" % (directory, i, suffix)
            for i in range(A_DIR)]


@pytest.mark.parametrize("n, suffix, fitting", [
    pytest.param(45000, SUFFIX, 38000, id="45000"),
    pytest.param(500000, "", 100000, id="500000",
                 marks=[pytest.mark.long, pytest.mark.timeout(600)])])
def test_find_completes_within_the_limit(cluster, pages, n, suffix, fitting):
    pages.n, pages.suffix = n, suffix
    local = os.path.join(cluster.dir, "local")
    os.makedirs(local)
    data = os.urandom(1000)
    for name in ("open", "other"):
        with open(os.path.join(local, name), "wb") as f:
            f.write(data)
    start(cluster, pages)
    cluster.fs("mount", "/local", "file://" + local)
    # What a shell's working directory is to the mountpoint.
    idle = os.open(cluster.at("s3/t/00000"), os.O_PATH)
    unread = os.open(cluster.at("local/open"), os.O_RDONLY)
    try:
        found = subprocess.run(
            ["find", cluster.at("s3/t"), "-type", "f", "-printf", r"%P\n"],
            capture_output=True, text=True, timeout=300, check=False)
        assert (found.returncode, found.stderr) == (0, "")
        assert sorted(found.stdout.split()) == [
            name for d in range(n // A_DIR) for name in names_in(d, suffix)]
        assert number(cluster, "namespace_forgotten") > n - fitting
        assert number(cluster, "namespace_bytes") < LIMIT
        assert len(os.listdir("/proc/self/fd/%d" % idle)) == A_DIR
        assert os.stat("image-000007.png" + suffix,
                       dir_fd=idle).st_size == 100007
        assert os.read(unread, 2000) == data
    finally:
        os.close(idle)
        os.close(unread)


def test_a_listed_directory_is_looked_up_before_its_use(cluster, pages):
    """That lookup protects it; test_forgetter.c covers the master's side."""
    for name in "abc":
        os.makedirs(os.path.join(cluster.storage, "top", name))
    pages.n = 15000
    cluster.start_writable("--set", "master.memory-limit=%d" % LIMIT)
    cluster.fs("mount", "/s3", "s3://bucket", "--option", "s3.anonymous=true",
               "--option", "s3.endpoint=" + pages.endpoint)

    def lookups():
        return cluster.admin_json("metrics")["master"][
            'acached_rpc_calls_served_total{call="lookup"}']

    cluster.fs("ls", "/s3/p")
    assert number(cluster, "namespace_bytes") > LIMIT // 4
    assert sorted(e.name for e in os.scandir(cluster.at("top"))
                  if e.is_dir()) == list("abc")
    before = lookups()
    for name in "abc":
        os.close(os.open(cluster.at("top", name), os.O_PATH))
    assert lookups() - before >= 3


@pytest.mark.long  # A leader forgets nothing in its first 10 s.
@pytest.mark.timeout(300)
def test_directories_that_were_only_listed_are_forgotten(cluster):
    local = pathlib.Path(cluster.dir, "local")
    names = ["%03d%s" % (i, SUFFIX) for i in range(A_DIR)]
    for name in names:
        (local / name).mkdir(parents=True)
        (local / name / "label").touch()
    cluster.start("--set", "master.memory-limit=%d" % LIMIT)
    with contextlib.ExitStack() as stack:
        held = []
        for day in range(38):
            cluster.fs("mount", "/%d" % day, "file://%s" % local)
            top = cluster.at(str(day))
            assert sorted(os.listdir(top)) == names
            # The mountpoint learns as little of this as of a chdir.
            held.append(os.open(os.path.join(top, names[0]), os.O_PATH))
            stack.callback(os.close, held[-1])
        assert number(cluster, "namespace_forgotten") >= A_DIR - 1
        for day, fd in enumerate(held):
            assert os.stat("label", dir_fd=fd).st_size == 0
            used, unused = (cluster.at("%d/%s" % (day, n)) for n in names[:2])
            assert os.path.samestat(os.fstat(fd), os.stat(used))
            assert os.stat(unused + "/label").st_size == 0


def hold(stack, script, *args):
    """Runs a shell up to its `read`.  Closing its input lets it finish."""
    shell = stack.enter_context(subprocess.Popen(
        ["unshare", "--mount", "sh", "-ec", script, "sh", *args], text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    assert shell.stdout.readline() == "\n"
    return shell


@pytest.mark.root
@pytest.mark.full
@pytest.mark.timeout(600)
def test_visited_directories_are_forgotten_unless_held(cluster):
    days, each = 50, 500
    local = pathlib.Path(cluster.dir, "local")
    for i in range(each):
        (local / "day" / ("%0250d" % i)).mkdir(parents=True)
    for name in ("cwd", "fd", "bound", "covered", "left"):
        (local / "jobs" / name / "in").mkdir(parents=True)
        (local / "jobs" / name / "in" / "label").write_text(name)
    cluster.start("--set", "master.memory-limit=%d" % LIMIT)
    cluster.fs("mount", "/jobs", "file://%s/jobs" % local)
    for day in range(days):
        cluster.fs("mount", "/days/%d" % day, "file://%s/day" % local)
    left = os.stat(cluster.at("jobs/left/in")).st_ino
    with contextlib.ExitStack() as stack:
        shell = hold(stack, """
            exec 3<$1/fd/in
            mount --bind $1/bound/in $2
            mount -t tmpfs none $1/covered/in
            printf tmpfs >$1/covered/in/label
            cd $1/cwd/in
            echo; read line || :
            cat label /proc/self/fd/3/label $2/label $1/covered/in/label
            test . -ef $1/cwd/in""", cluster.at("jobs"), str(local))
        found = subprocess.run(
            ["find", cluster.at("days"), "-mindepth", "2", "-printf", "."],
            capture_output=True, text=True, timeout=500, check=False)
        assert (found.returncode, found.stderr[:500]) == (0, "")
        assert len(found.stdout) == days * each
        assert number(cluster, "namespace_bytes") < LIMIT
        assert os.stat(cluster.at("jobs/left/in")).st_ino != left
        assert shell.communicate()[0] == "cwdfdboundtmpfs"
        assert shell.returncode == 0


def test_a_refusal_names_its_fix(cluster, pages):
    start(cluster, pages)
    refused = cluster.fs("ls", "/s3/p", check=False)
    assert refused.returncode != 0
    assert "memory limit of 8 MiB" in refused.stderr
    assert "raise master.memory-limit" in refused.stderr
    assert "namespace_full" in cluster.admin("report", "--json",
                                             check=False).stdout
    assert os.stat(cluster.at("s3/p/0000007" + SUFFIX)).st_size == 1

    # The time of this directory needs a listing, which does not fit.
    assert os.path.isdir(cluster.at("s3/t"))
    requests = pages.requests
    for _ in range(5):
        assert os.path.isdir(cluster.at("s3/t"))
    assert pages.requests == requests
