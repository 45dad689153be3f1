"""hf:// against a mock of the Hub.  tests/hub/test_real_hub.py uses the Hub."""

import concurrent.futures
import os
import pathlib
import random
import signal
import subprocess

import clients
import pytest
from acached import Node, wait_for
from clock import Clock
from hub import MTIME, Hub
from quorum import Masters
from ufs_read import ECANCELED, EIO, S3Driver

TOKEN = "hf_NeverShowThis"
MIB = 1 << 20
BIG = random.Random(1).randbytes(20 * MIB + 5)
FILES = {"config.json": b"{}", "empty": b"", "a b/ü#?%2F+.txt": b"odd",
         "a b/c/d": b"deep", "weights": BIG[:MIB]}


def read(*path):
    return pathlib.Path(*path).read_bytes()


def contents(top):
    return {str(p.relative_to(top)): p.read_bytes()
            for p in pathlib.Path(top).rglob("*") if p.is_file()}


def together(function, arguments):
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        return list(pool.map(function, arguments))


def start_host(cluster, name, host=None):
    address = host.address if host else "127.0.0.1"
    return Node(cluster, name, host).start(
        "worker,fuse", "--set", "worker.listen=%s:0" % address,
        "--set", "host.name=" + name)


def test_uri_forms(cluster, hub):
    cluster.start()
    hub.renamed["old"] = "o/n"
    hub.page = 2
    for i, (uri, repo, ref, folder) in enumerate([
            ("o/n", "models/o/n", "main", ""),
            ("models/o/n@v1.0/", "models/o/n", "v1.0", ""),
            ("old", "models/o/n", "main", ""),
            ("datasets/old@dev/x", "datasets/o/n", "dev", "x/"),
            ("spaces/o/n/x/y@z", "spaces/o/n", "main", "x/y@z/"),
            ("o/n@refs/pr/12/x", "models/o/n", "refs/pr/12", "x/"),
            ("o/n@a%2Fb", "models/o/n", "a/b", ""),
            ("datasets/o/n@refs/convert/parquet", "datasets/o/n",
             "refs/convert/parquet", "")]):
        commit = hub.push(repo, {folder + k: v for k, v in FILES.items()}, ref)
        assert commit in cluster.fs("mount", "/%d" % i, "hf://" + uri).stdout
        assert contents(cluster.at(str(i))) == FILES
    assert os.stat(cluster.at("0/weights")).st_mtime == MTIME


def test_refusals_name_the_fix(cluster, hub):
    cluster.start(mountpoint=False)
    for name in ("n", "gated", "private"):
        hub.push("models/o/" + name, FILES)
    hub.gated["models/o/gated"] = hub.private["models/o/private"] = "right"
    token = "--option=hf.token=" + TOKEN
    for *argv, message in [
            ("o/gated", "request access at %s/o/gated" % hub.url),
            ("o/gated", token, "request access"),
            ("o/private", "set HF_TOKEN"),
            ("o/private", token, "the token may read it"),
            ("o/missing", "hf://datasets/"),
            ("o/n@nope", "no such revision"),
            ("o/n/nope", "no such folder"),
            ("o/n", "--writable", "omit --writable"),
            ("o/n", token + "\nX: y", "hf.token"),
            ("o/n", "--option=hf.endpoint=host", "https://"),
            ("o/n/a b", "--option=hf.by-name=true", "whole repository"),
            ("buckets/o/n", "no commits"),
            *((bad, "expected hf://") for bad in (
                "", "datasets", "o/n@", "o/..", "o/n/../x", "o/n@%2E%2E",
                "o/n?x", "o/n@a%00"))]:
        p = cluster.fs("mount", "/m", "hf://" + argv[0], *argv[1:], check=False)
        assert p.returncode and message in p.stderr, argv
        assert TOKEN not in p.stderr
    cluster.fs("mount", "/m", "hf://o/gated", "--option=hf.token=right")


def test_commit_is_kept(cluster, hub):
    commit = hub.push("models/o/n", FILES)
    cluster.start("--ufs", "hf://o/n")
    newer = hub.push("models/o/n", {"new": b"new"})
    cluster.stop()
    cluster.start("--ufs", "hf://o/n/")
    hub.private["models/o/n"] = TOKEN
    cluster.fs("updateMount", "/", "--replace", "--option=hf.token=" + TOKEN)
    cluster.fs("updateMount", "/", "--unset=hf.commit")
    assert "unmount" in cluster.fs(
        "updateMount", "/", "--option=hf.commit=" + newer, check=False).stderr
    assert "hf.commit=" + commit in cluster.fs("mount").stdout
    assert contents(cluster.mountpoint) == FILES
    assert len(hub.seen("revision")) == 1
    cluster.fs("unmount", "/")
    assert cluster.fs_json("mount", "--no-check", "/", "hf://o/n",
                           env=cluster.env(HF_TOKEN=TOKEN))["commit"] == newer
    assert contents(cluster.mountpoint) == {"new": b"new"}


@pytest.mark.failover
def test_new_leader_keeps_commit_and_token(cluster, hub):
    commit = hub.push("models/o/n", FILES)
    hub.private["models/o/n"] = TOKEN
    masters = Masters(cluster).start_all()
    masters.run("fs", "mount", "/m", "hf://o/n", "--option=hf.token=" + TOKEN)
    hub.push("models/o/n", {"new": b"new"})
    leader = masters[masters.leader()]
    leader.signal(signal.SIGKILL)
    leader.started.process.wait()
    cluster.started.remove(leader.started)
    assert contents(start_host(cluster, "a").at("m")) == FILES
    assert commit in masters.run("fs", "mount").stdout
    assert len(hub.seen("revision")) == 1


def test_run_finds_models_by_name(cluster, hub, workdir):
    clients.skip_without("frameworks")
    for name in "ab":
        hub.push("models/o/" + name, {"f": name.encode()})

    def run(script, *options):
        return cluster.run(
            "run", "--cache-dir", cluster.state, "--ufs", "hf://o/a", *options,
            cluster.mountpoint, "--", "sh", "-ec", script, cluster.program,
            clients.home("frameworks/env/bin/python"), env=cluster.env(
                HF_HUB_CACHE=workdir)).stdout

    assert run("echo $HF_HUB_CACHE$HF_HUB_OFFLINE") == workdir + "\n"
    hub.push("models/o/a", {"f": b"newer"})
    for _ in range(2):
        assert run("""$0 fs mount /models--o--b hf://o/b >&2; $1 -c 'if True:
            from huggingface_hub import hf_hub_download
            for name in "o/a", "o/b":
                print(open(hf_hub_download(name, "f")).read())'
            """, "--option=hf.by-name=true") == "newer\nb\n"


def test_warm_run_follows_the_branch(cluster, hub):
    for name, data in (("a", b"first"), ("b", b"later")):
        hub.push("datasets/o/n", {"a": data, "b": data})
        hub.private["datasets/o/n"] = TOKEN + name
        assert cluster.run(
            "run", "--cache-dir", cluster.state, "--ufs", "hf://datasets/o/n",
            cluster.mountpoint, "--", "cat", cluster.at(name),
            env=cluster.env(HF_TOKEN=TOKEN + name)).stdout == data.decode()


def test_a_profile_selects_a_stored_token(cluster, hub, workdir):
    cluster.start()
    hub.push("models/o/n", FILES)
    hub.private["models/o/n"] = TOKEN + "work"
    top = pathlib.Path(workdir, "login")
    top.mkdir()
    (top / "active").write_text(TOKEN + "work")
    (top / "stored_tokens").write_text(f"""
[oauth-work-2]
hf_token = {TOKEN}other
[oauth-work]\r
refresh_token = {TOKEN}refresh\r
hf_token = {TOKEN}work\r
expires_at = 4102444800\r
[plain]
hf_token = {TOKEN}work
[oauth-empty]
refresh_token = {TOKEN}work
[oauth-twice]
hf_token = {TOKEN}work
hf_token = {TOKEN}work
""")
    paths = (f"/{i}" for i in range(100))

    def mount(profile, *options, token="work", **more):
        done = cluster.fs(
            "mount", *options, next(paths), "hf://o/n", check=False,
            env=cluster.env(**{
                "HF_TOKEN_PATH": str(top / "active"), "HF_PROFILE": profile,
                "HF_TOKEN": TOKEN + token, **more}))
        assert TOKEN not in done.stdout + done.stderr
        return done

    assert not mount("work", token="other").returncode
    assert not mount("").returncode
    assert not mount("work-2", "--option", f"hf.token={TOKEN}work").returncode
    assert mount("work-2").returncode
    assert mount("work", HF_HUB_DISABLE_IMPLICIT_TOKEN="1").returncode
    # Neither HF_TOKEN nor the token file stands in for a missing profile.
    for profile in "plain", "oauth-work", "empty", "twice", TOKEN, "no file":
        if profile == "no file":
            (top / "stored_tokens").unlink()
        done = mount(profile)
        assert done.returncode
        assert "without a token: HF_PROFILE" in done.stderr


def test_token_of_the_user_who_mounts(cluster, hub, workdir):
    cluster.start()
    hub.push("models/o/n", FILES)
    hub.page, hub.link_origin = 2, hub.cdn.url
    env = cluster.env()
    for i, (name, value, file) in enumerate([  # Each overrides those before.
            ("HF_TOKEN", "", ".cache/huggingface/token"),
            ("XDG_CACHE_HOME", workdir + "/x", "x/huggingface/token"),
            ("HF_HOME", "~/h", "h/token"),
            ("HF_TOKEN_PATH", workdir + "/t", "t"),
            ("HF_TOKEN", TOKEN + "4\n", "unused")]):
        path = pathlib.Path(workdir, file)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("%s%d\r\n" % (TOKEN, i))
        env[name] = value
        hub.private["models/o/n"] = TOKEN + str(i)
        cluster.fs("mount", "/%d" % i, "hf://o/n", env=env)
        assert contents(cluster.at(str(i))) == FILES
    env["HF_HUB_DISABLE_IMPLICIT_TOKEN"] = "1"
    assert cluster.fs("mount", "/x", "hf://o/n", env=env,
                      check=False).returncode
    assert TOKEN not in (cluster.fs("mount").stdout +
                         cluster.fs("mount", "--json").stdout)
    cluster.stop()
    assert subprocess.run(["grep", "-rq", TOKEN, cluster.dir]).returncode == 1


def test_lookups_share_the_pages_of_a_listing(cluster, hub):
    hub.push("models/o/n", {"d/%d" % i: b"xx" for i in range(30)})
    hub.page = 10
    cluster.start("--ufs", "hf://o/n")
    assert together(lambda i: os.path.exists(cluster.at("d/%d" % i)),
                    range(60)) == [True] * 30 + [False] * 30
    assert len(os.listdir(cluster.at("d"))) == 30
    assert len(hub.seen("tree")) == 1 + 3


@pytest.mark.parametrize("recursive", [True, False])
def test_a_walk_lists_recursively(cluster, hub, recursive):
    names = ["data/l%d/%s/f" % (i, split) for split in ("train", "test")
             for i in range(200 if recursive else 5)]
    hub.push("datasets/o/n", {"top/" + name: b"" for name in names})
    hub.recursive, hub.page = recursive, 200
    cluster.start("--ufs", "hf://datasets/o/n/top")
    assert read(cluster.at(names[0])) == b""
    assert len(hub.seen("tree")) == 4
    assert sorted(contents(cluster.mountpoint)) == sorted(names)
    assert len(hub.seen("tree")) <= 30


def test_two_files_list_little_of_a_huge_repository(cluster, hub):
    hub.push("datasets/o/n", {"%s/%d/f" % (top, i): b""
                              for top in "ab" for i in range(9)} |
             {"c/d/%d/f" % i: b"" for i in range(2000)})
    hub.page = 10
    cluster.start("--ufs", "hf://datasets/o/n")
    assert read(cluster.at("a/1/f")) == read(cluster.at("b/1/f")) == b""
    assert len(hub.seen("tree")) <= 20


def test_an_expired_token(cluster, hub):
    def health():
        return cluster.admin("report", check=False).stdout

    cluster.start()
    hub.private["models/o/private"] = TOKEN
    for name in "public", "private":
        hub.push("models/o/" + name, FILES)
        cluster.fs("mount", "/" + name, "hf://o/" + name,
                   "--option=hf.token=" + TOKEN)
    hub.expired.add(TOKEN)
    assert contents(cluster.at("public")) == FILES
    assert len(hub.seen("expired")) < len(hub.seen("resolve"))
    wait_for("the reason", lambda: "hf auth login" in health(), every=0.3)
    assert "expired" in health()
    for words in ("cat", "/private/weights"), ("ls", "/private/a b"):
        message = cluster.fs(*words, check=False).stderr
        assert "has expired" in message and "hf auth login" in message
    hub.expired.clear()  # A wrong refusal does not last.
    assert contents(cluster.at("private")) == FILES
    cluster.fs("mount", "/public", "hf://o/public", "--option=hf.token=new")
    wait_for("health", lambda: "expired" not in health(), 90, every=0.5)


@pytest.mark.full
def test_a_refused_token_is_tried_again(cluster, hub, workdir):
    def sends_token(name):
        hub.requests = []
        cluster.fs("ls", "/" + name)
        return any(r.token for r in hub.requests)

    def health():
        return cluster.admin("report", check=False).stdout

    clock = Clock(os.path.join(workdir, "clock"))
    masters = Masters(cluster, 1)
    masters["first"].state, masters["first"].host = cluster.state, clock
    masters.start("first")
    hub.push("models/o/n", {"a/b/c/d/e/f": b""})
    hub.recursive = False
    cluster.fs("mount", "/m", "hf://o/n", "--option=hf.token=" + TOKEN)
    hub.expired.add(TOKEN)
    assert sends_token("m/a") and not sends_token("m/a/b")
    clock.jump(200)
    assert sends_token("m/a/b/c") and not sends_token("m/a/b/c/d")
    wait_for("the reason", lambda: "hf auth login" in health(), every=0.3)
    hub.expired.clear()
    clock.jump(400)
    assert sends_token("m/a/b/c/d/e")
    wait_for("health", lambda: "hf auth login" not in health(), every=0.3)


def test_a_mirror_that_redirects(cluster, hub):
    files = {"big": BIG, **FILES}
    hub.push("models/o/n", files)
    hub.page = 2
    env = cluster.env(HF_ENDPOINT=hub.mirror.url, HF_TOKEN=TOKEN)
    cluster.start().fs("mount", "/m", "hf://o/n", env=env)
    assert read(cluster.at("m/big")) == BIG
    assert len(hub.seen("resolve")) == 1
    assert contents(cluster.at("m")) == files
    hub.private["models/o/n"] = TOKEN
    assert "redirects to " + hub.url in cluster.fs(
        "mount", "/p", "hf://o/n", env=env, check=False).stderr
    assert not any(r.token for r in hub.requests)


def test_one_resolve_until_the_url_expires(cluster, hub):
    hub.push("models/o/n", {"big": BIG})
    cluster.start("--set", "worker.loops=3", "--ufs", "hf://o/n")
    for i, (hub.signature, resolves) in enumerate([(0, 1), (0, 1), (1, 2)]):
        cluster.fs("load", "/big")
        assert read(cluster.at("big")) == BIG
        assert len(hub.seen("resolve")) == resolves
        assert hub.sent == (i + 1) * len(BIG)
        cluster.fs("free", "/big")
    assert "signed" not in cluster.log_text()


@pytest.mark.parametrize("wait_s", [0, pytest.param(300, marks=[
    pytest.mark.long, pytest.mark.failover, pytest.mark.timeout(600)])])
def test_three_hosts_fetch_each_byte_once(cluster, hub, wait_s):
    files = {"big": BIG * (4 if wait_s else 1), **FILES}
    hub.push("models/o/n", files)
    cluster.master_node()
    nodes = [start_host(cluster, name) for name in "abc"]
    cluster.wait_workers(3)
    cluster.fs("mount", "/m", "hf://o/n")
    hub.limit(wait_s)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        big = [pool.submit(read, n.at("m/big")) for n in nodes]
        trees = [pool.submit(contents, n.at("m")) for n in nodes]
        if wait_s:
            wait_for("the report", lambda: "rate limit" in cluster.admin(
                "doctor", check=False).stdout, 100, every=2)
        cluster.fs("mount", "--keep", "/other", "hf://o/n", seconds=400)
        assert all(f.result() == files["big"] for f in big)
        assert all(f.result() == files for f in trees)
    assert hub.sent == sum(map(len, files.values()))


@pytest.mark.long
@pytest.mark.failover
@pytest.mark.timeout(400)
def test_chain_broadcast_outlasts_a_rate_limit(cluster, make_hosts, request):
    data, hosts = BIG * 3, make_hosts(3)
    hub = Hub(hosts.gateway)
    request.addfinalizer(hub.close)
    hub.push("models/o/n", {"big": data})
    cluster.master_node(listen=hosts.gateway + ":0")
    nodes = [start_host(cluster, h.name, h) for h in hosts.all]
    cluster.wait_workers(3)
    cluster.fs("mount", "/m", "hf://o/n",
               env=cluster.env(HF_ENDPOINT=hub.url, HF_TOKEN=TOKEN))
    fds = [os.open(n.at("m/big"), os.O_RDONLY) for n in nodes]
    try:
        for offset in (3 * MIB, 2 * MIB, MIB):  # The chain forms.
            for fd in fds:
                os.pread(fd, 1, offset)
        with hub.lock:
            hub.signature += 1
            hub.limit(60)
        assert all(together(lambda fd: os.read(fd, len(data)) == data, fds))
    finally:
        together(os.close, fds)
    assert hub.seen("limited") and hub.sent == len(data)


@pytest.mark.long
@pytest.mark.failover
@pytest.mark.timeout(600)
def test_starts_outlast_the_longest_wait(clusters, hub):
    hub.push("models/o/n", FILES)
    hub.limit(300)
    a, b = clusters("a"), clusters("b")
    job, _ = together(lambda argv: a.run(*argv, seconds=400), [
        ("run", "--cache-dir", a.state, "--ufs", "hf://o/n", a.mountpoint,
         "--", "cat", a.at("config.json")),
        ("--role=master,worker,fuse", "--background", "--state", b.state,
         "--ufs", "hf://o/n", b.mountpoint)])
    assert job.stdout == "{}" and "rate limit" in job.stderr
    assert contents(b.mountpoint) == FILES
    b.run("stop", b.state)


def test_rate_limit_is_waited_out(cluster, hub):
    hub.push("models/o/n", FILES)
    cluster.start()
    hub.limit(1, "Retry-After")
    assert "rate limit" in cluster.fs("mount", "/", "hf://o/n",
                                      "--option=hf.attempts=1").stderr
    assert len(hub.seen("limited")) == 1
    hub.limit(2)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(read, cluster.at("weights"))
        wait_for("the worker's warning", lambda: cluster.started[0].tail(
            MIB).count("waiting for the Hub's rate limit") == 2)
        assert read(cluster.at("config.json")) == b"{}"
        assert first.result() == FILES["weights"]
    assert len(hub.seen("limited")) == 2


@pytest.mark.parametrize("command, path, text", [
    ("ls", "/m/a b/c", "/m/a b/c/d"), ("cat", "/m/config.json", "{}")])
def test_health_reports_the_rate_limit(cluster, hub, command, path, text):
    hub.push("models/o/n", FILES)
    hub.recursive = False
    cluster.start()
    hub.refuse["/tree/%s/a" % hub.refs["models/o/n"]["main"]
               if command == "ls" else "config.json"] = 429
    cluster.fs("mount", "/m", "hf://o/n", "--option=hf.attempts=1")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        held = pool.submit(cluster.fs, command, path, seconds=180)
        try:
            wait_for("the fault", lambda: "storage_throttled" in [
                r["fault"] for r in cluster.report()["health"]["reasons"]],
                60, 0.5)
        finally:
            hub.refuse = {}
        assert text in held.result().stdout


def test_wrong_answers_give_no_wrong_bytes(hub, workdir):
    data = BIG[:MIB]
    commit = hub.push("models/o/n", {"f": data, "small": b"small"})
    driver = S3Driver(None, workdir, uri="hf://o/n", endpoint=hub.url)
    driver.options = ["hf.endpoint=" + hub.url, "hf.commit=" + commit,
                      "hf.mtime=0", "hf.attempts=2"]
    version = driver.stat("f").version
    unsized = {"Content-Length": None}
    for good, *hub.tamper in [
            (True, lambda s, h, b: (200, {}, data)),
            (True, lambda s, h, b: (200, unsized, data)),
            (True, lambda s, h, b: (200, unsized, b"x" * 5000)),
            (True, lambda s, h, b: (s, h | {"Content-Length": 900}, b[:99])),
            (True, lambda s, h, b: (503, {}, b"")),
            (False, lambda s, h, b: (200, {}, b"x" * 5000)),
            (True, lambda s, h, b: (s, h, b"x" + b)),
            (False, lambda s, h, b: (s, h | {"X-Repo-Commit": "0" * 40}, b)),
            (False, lambda s, h, b: (
                s, {"Content-Range": "bytes 0-899/%d" % MIB}, b)),
            (False, *[lambda s, h, b: (404, {}, b"")] * 9)]:
        assert driver.read("f", version, 100, 900)[:2] == (
            (900, data[100:1000]) if good else (EIO, None))
    hub.tamper = []
    assert driver.read("f", version, MIB - 3, 9)[1] == data[-3:]
    assert driver.read("f", version, MIB, 9)[1] == b""
    assert driver.read("small", driver.stat("small").version, 1, 2)[1] == b"ma"
    hub.limit(300)
    assert set(driver.run(*[driver.command("f", version, 0, 9, "out")] * 3,
                          "stat\tf", "stat\tg", "stat\ta/f", "stat\tb/f",
                          "stat\tc/f", "cancel").results.values()) == {
                              ECANCELED}


def test_transformers_by_path_and_by_name(cluster, hub, workdir):
    cluster.start()
    with clients.Client("frameworks", env={
            "HF_HUB_CACHE": cluster.at("m"), "HF_ENDPOINT": hub.url}) as c:
        c.run("""
            from transformers import BertConfig, BertModel
            made = BertModel(BertConfig(
                hidden_size=12, num_hidden_layers=1, intermediate_size=8))
            made.save_pretrained(path)
            def check(name, **more):
                got = BertModel.from_pretrained(name, **more).state_dict()
                assert all(v.equal(got[k])
                           for k, v in made.state_dict().items())
            """, path=workdir + "/model")
        files = contents(workdir + "/model")
        hub.refs["models/o/n"]["main"] = hub.push("models/o/n", files,
                                                  "refs/pr/1")
        cluster.fs("mount", "/m", "hf://o/n@refs/pr/1")
        assert contents(cluster.at("m")) == files
        cluster.fs("updateMount", "/m", "--option=hf.by-name=true")
        cluster.fs("mount", "/hub/models--o--n", "hf://o/n")
        cluster.fs("ls", "-f", "/m")
        c.run("check(path); check('o/n'); check('o/n', revision='refs/pr/1')",
              path=cluster.at("m"))
        assert hub.sent == sum(map(len, files.values()))
        c.run("check('o/n', cache_dir=path)", path=cluster.at("hub"))
    subprocess.run(["find", "-L", cluster.at("m")], check=True)  # no cycle
