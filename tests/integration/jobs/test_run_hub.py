"""`acached run` with hf://, against a mock of the Hub."""

import pathlib
import subprocess
from collections.abc import Callable

import clients
import pytest
from acached import Cluster
from hub import Hub

Run = Callable[..., subprocess.CompletedProcess]
BY_NAME = "--option=hf.by-name=true"
FILES = {"same": b"same\n", "d/e/same": b"deep\n", "d/changed": b"old\n",
         "f/gone": b"gone\n", "kind": b"file\n"}
SHOW = "cd m; test ! -e d/missing; find . -type f | sort | xargs grep -H ''"


def shown(files: dict[str, bytes]) -> str:
    return "".join("./%s:%s" % (name, files[name].decode())
                   for name in sorted(files))


@pytest.fixture
def run(cluster: Cluster, hub: Hub) -> Run:
    def job(script: str, *options: str, uri: str = "hf://o/n",
            check: bool = True, **env: str) -> subprocess.CompletedProcess:
        hub.requests, hub.sent = [], 0
        return cluster.run(
            "run", "--cache-dir", cluster.state, "--cache-size=200M", "--ufs",
            uri, "m", "--option=hf.attempts=1", *options, "--", "sh", "-ec",
            script, cluster.program, cwd=cluster.dir, check=check, seconds=200,
            env=cluster.env(LC_ALL="C", **env))
    return job


def test_a_warm_run_asks_nothing_about_its_commit(
        run: Run, hub: Hub, cluster: Cluster) -> None:
    uri = "hf://o/n@" + hub.push("models/o/n", FILES)
    hub.page = 2
    assert run(SHOW, uri=uri).stdout == shown(FILES)
    assert run(SHOW, uri=uri).stdout == shown(FILES)
    assert hub.requests == []
    for page in pathlib.Path(cluster.state).rglob("hub-listings/*/*"):
        page.write_bytes(page.read_bytes().replace(b"same", b"sane"))
    assert run(SHOW, uri=uri).stdout == shown(FILES)
    assert hub.seen("tree") and not hub.sent


def test_a_branch_moves_and_keeps_shared_files(
        run: Run, hub: Hub, cluster: Cluster) -> None:
    assert hub.push("models/o/n", FILES) in run(SHOW).stderr
    new = {"d/changed": b"new\n", "g/added": b"added\n", "kind/x": b"dir\n"}
    files = {"same": FILES["same"], "d/e/same": FILES["d/e/same"], **new}
    commit = hub.squash("models/o/n", files)
    p = run(SHOW)
    assert p.stdout == shown(files) and commit in p.stderr
    assert hub.sent == sum(map(len, new.values()))
    assert [d.name for d in pathlib.Path(cluster.state).rglob(
        "hub-listings/*")] == [commit]
    assert "unmount first" in run(
        "! $0 fs updateMount acached:/ --option=hf.follow=true").stderr
    assert [r.kind for r in hub.requests] == ["revision"]

    for status in 503, 429:
        hub.refuse = {"": status}
        p = run(SHOW, "--quiet")
        assert p.stdout == shown(files)
        assert "last known commit " + commit in p.stderr
    hub.refuse = {}
    del hub.refs["models/o/n"]["main"]
    p = run(SHOW, check=False)
    assert p.returncode == 125 and "no such revision" in p.stderr


def test_a_job_never_sees_two_commits(run: Run, hub: Hub) -> None:
    first = hub.push("models/o/n", FILES)
    run(SHOW)
    files = {name: data.upper() for name, data in FILES.items()}
    commit = hub.push("models/o/n", files)
    for status in 503, 403:
        hub.refuse = {commit + "/d": status, "recursive": status}
        assert run("! cat m/d/changed m/d/e/same",
                   "--option=hf.retry-time=1s").stdout == ""
    hub.refuse = {}
    assert run(SHOW).stdout == shown(files)
    for _ in range(2):
        assert run(SHOW, "--option=hf.commit=" + first).stdout == shown(FILES)
    assert hub.requests == []


def test_a_chosen_commit_does_not_stand_in_for_the_branch(
        run: Run, hub: Hub) -> None:
    hub.push("models/o/n", {"f": b"main"})
    option = "hf.commit=" + hub.push("models/o/n", {"f": b"side"}, ref="side")
    run("true")
    run("cat m/f", "--option", option)
    for status in 503, 429:
        hub.refuse = {"": status}
        p = run("cat m/f", check=False)
        assert p.returncode == 125 and option in p.stderr
    assert run("cat m/f", "--option", option).stdout == "side"


def test_a_snapshot_outlasts_the_commit_of_its_run(
        run: Run, hub: Hub, tmp_path: pathlib.Path) -> None:
    out = "--ufs", str(tmp_path), "out"
    hub.push("models/o/n", {"f": b"old"})
    run("$0 fs snapshot create m out/v1; $0 fs snapshot verify out/v1", *out)
    hub.push("models/o/n", {"f": b"new"})
    assert run("$0 fs snapshot mount m/v1 out/v1 >&2; cat m/f m/v1/f",
               *out).stdout == "newold"


def test_names_lead_to_the_mounted_commits(run: Run, hub: Hub) -> None:
    script = """for r in "$TRANSFORMERS_CACHE"/models--*; do
        find "$r/snapshots/$(cat "$r/refs/main")" -type l -exec cat {} +
        done; mkdir "$HF_HUB_CACHE/models--o--own"; exit 1"""
    for data in b"old", b"new":
        hub.push("models/o/n", {"unet/deep/w": data})
        hub.push("models/o/z", {"w": data.upper()})
        p = run(script, BY_NAME, "--ufs=hf://o/z", "z", BY_NAME, check=False,
                TRANSFORMERS_CACHE="/elsewhere")
        assert p.stdout.encode() == data + data.upper()
        assert "mkdir" not in p.stderr and "add `--ufs hf://" in p.stderr
    assert "two storages have the name o/n" in run(
        "true", BY_NAME, "--ufs=hf://o/n", "z", BY_NAME, check=False).stderr


def test_a_data_set_is_loaded_by_path(run: Run, hub: Hub) -> None:
    for repo in "models/o/n", "datasets/o/n":
        hub.push(repo, FILES)
    p = run("true", BY_NAME, uri="hf://datasets/o/n", check=False)
    assert p.returncode == 2 and 'load_dataset("/' in p.stderr
    assert run("echo $HF_DATASETS_CACHE", BY_NAME, "--ufs=hf://datasets/o/n",
               "d", HF_HOME="/h").stdout == "/h/datasets/acached-offline\n"


@pytest.mark.full
def test_an_online_job_downloads_what_is_not_mounted(
        run: Run, hub: Hub, cluster: Cluster) -> None:
    clients.skip_without("frameworks")
    hub.push("models/o/n", {"d/f": b"mounted"})
    hub.push("models/o/own", {"d/f": b"downloaded"})
    assert run(clients.home("frameworks/env/bin/python") + """ -c 'if True:
        import huggingface_hub, pathlib
        for name in "o/n", "o/own":
            top = pathlib.Path(huggingface_hub.snapshot_download(name))
            print(*(f.read_text() for f in top.rglob("f")))'
        """, BY_NAME, HF_HUB_OFFLINE="0").stdout == "mounted\ndownloaded\n"
    assert not list(pathlib.Path(cluster.state).rglob("models--*"))


@pytest.mark.full
def test_scratch_files_lie_beside_those_of_a_repository(
        run: Run, hub: Hub) -> None:
    hub.push("models/o/n", FILES)
    for _ in "cold", "warm":
        assert run("test ! -e m/d/own; echo own >m/d/own; cat m/d/own",
                   "--scratch").stdout == "own\n"
    assert run(SHOW).stdout == shown(FILES)
