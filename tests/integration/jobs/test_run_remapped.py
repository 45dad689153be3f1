"""`acached run` as the root of a user namespace, as under Pyxis."""

import os
import subprocess

import pytest

import acached
from user_hosts import PROJECT, UID, UserHosts, finish

OTHER = 4323
REMAP = "unshare -Urm"


def job(script, storage="project"):
    return (f"acached run --quiet --cache-dir ~/cache --ufs ~/{storage} data "
            f"-- sh -ec '{script}'")


@pytest.fixture
def site(cluster):
    site = UserHosts(cluster)
    site.sh("mkdir data own; mkdir -m 1777 cache")
    site.sh(f"""mkdir -p project/team project/closed; cd project
        for f in team/shared team/fixed closed/file; do echo old >$f; done
        chown -R {OTHER}:{PROJECT} .; chmod 2770 . team; chmod 2750 closed
        chmod 660 team/shared; chmod 640 team/fixed closed/file""", root=True)
    return site


def leave_writes(site, prefix):
    run = job("echo saved >data/file; echo; cat", "own")
    p = site.spawn(f"{prefix} " + run.replace(
        " data ", " data -o writable,write_type=must_cache "), host="killed")
    assert p.stdout.readline() == "\n"
    os.kill(site.inits["killed"], 9)
    p.wait()
    acached.wait_for("the host's end", lambda: not os.path.exists(
        "/proc/%d" % site.inits["killed"]))


def sh_with_range(site, count, script):
    """As under rootless Podman, root has `count` further IDs."""
    p = site.spawn("""exec unshare -Um sh -ec 'echo; read go; exec bash -e'""")
    assert p.stdout.readline() == "\n"
    pid = acached.descendants(p.pid)[-1]
    for name in ("uid_map", "gid_map"):
        subprocess.run(["dd", "status=none", f"of=/proc/{pid}/{name}"],
                       input=f"0 {UID} 1\n1 100000 {count}\n", text=True,
                       check=True)
    p.stdin.write(f"\n{script}\n")
    return finish(p)


def test_it_has_the_rights_of_its_account(site):
    said = site.sh(f"{REMAP} " + job("""cd data; cat team/shared closed/file
        echo new >>team/shared; mkdir out; echo new >out/tmp; mv out/tmp out/a
        cp -a closed/file out/copy
        for change in "touch closed/new" "mkdir closed/new" "rm closed/file" \\
            "mv out/a closed" "truncate -s 0 team/fixed" "tee closed/file" \\
            "chmod 777 closed"; do
            if $change </dev/null 2>/dev/null; then echo "$change"; fi
        done
        echo new >team/tmp; mv team/tmp team/fixed"""))
    assert said == "old\nold\n"
    top = site.home / "project"
    assert os.listdir(top / "closed") == ["file"]
    assert (top / "team/shared").read_text() == "old\nnew\n"
    assert (top / "team/fixed").read_text() == "new\n"
    for name in ("out", "out/a", "team/shared"):
        st = (top / name).stat()
        assert (st.st_uid, st.st_gid) == (UID, PROJECT) and st.st_mode & 0o40
    assert (top / "out").stat().st_mode & 0o2000


@pytest.mark.parametrize("box", ["unshare -Ucm", REMAP + "pf --mount-proc"])
def test_tasks_in_separate_containers_get_advice(site, box):
    """In another PID namespace, the mountpoint's process ID may be in use."""
    run = job("echo saved >data/file", "own").replace(
        " --ufs", " --size 2 --job j --rank $1 --linger 0 --ufs")
    (site.home / "task").write_text(f"""[ $$$1 != 11 ] ||
        for i in $(seq 99); do sleep 600 & done
        {run}""")
    said = site.sh(f"""for r in 0 1; do
        {box} sh task $r || echo "status $?" & done; wait""")
    assert said.splitlines().count("status 125") == 1, said
    assert "acached run ... -- apptainer exec" in said
    assert (site.home / "own/file").read_text() == "saved\n"
    assert not os.listdir(site.home / "data")


def test_it_has_the_cache_of_its_account(site):
    """Neither kind of job may get a journal with the other's owners."""
    for n, prefix in enumerate(["", REMAP, "", REMAP]):
        site.sh(f"{prefix} " + job(
            f"mkdir -p data/d; echo {n} >>data/d/log", "own"))
    assert (site.home / "own/d/log").read_text().split() == list("0123")
    site.sh(f"""chmod 755 .; install -d -o {OTHER} other; HOME=$PWD/other
        setpriv --reuid={OTHER} --regid={OTHER} --clear-groups {REMAP} sh -ec \\
            'acached cache --cache-dir cache; ! ls cache/acached-{UID}'""",
            root=True)
    assert sorted(os.listdir(site.home / "cache")) == [
        f"acached-{UID}", f"acached-{OTHER}"]


@pytest.mark.parametrize("first, second", [
    ("", "range"), ("", REMAP), (REMAP, "")])
def test_leftovers_belong_to_the_account_whoever_persists_them(site, first,
                                                               second):
    leave_writes(site, first)
    script = job("cat data/file", "own")
    assert "saved\n" == (sh_with_range(site, 65536, script) if second == "range"
                         else site.sh(f"{second} {script}"))
    st = (site.home / "own/file").stat()
    assert (st.st_uid, st.st_gid) == (UID, UID)


def test_leftovers_that_cannot_leave_acached_0_cause_a_warning(site):
    leave_writes(site, REMAP)
    site.sh(f"mv cache/acached-{UID} cache/acached-0")
    site.sh("mount --bind cache/acached-0 cache/acached-0", root=True)
    said = site.sh(f"{REMAP} " + job("true", "own"))
    assert "acached-0" in said and "cannot be moved" in said


@pytest.mark.parametrize("count", [2000, 65536])
def test_root_with_a_range_keeps_its_powers(site, count):
    site.sh("""install -d -m 700 -o 100999 -g 100999 project/inner
        install -m 600 -o 100999 -g 100999 project/team/shared project/inner
        """, root=True)
    assert sh_with_range(site, count, job("""cd data; stat -c %u inner
        echo new >>inner/shared; touch inner/new; chown 7:8 inner/new
        echo new >team/new""")) == "1000\n"
    owners = {name: (site.home / "project" / name).stat()
              for name in ("inner/shared", "inner/new", "team/new")}
    assert [(st.st_uid, st.st_gid) for st in owners.values()] == [
        (100999, 100999), (100006, 100007), (UID, PROJECT)]
