"""`acached run` for an ordinary account that cannot mount in the usual way."""

import os
import re
import shutil

import pytest

from user_hosts import PROJECT, UID, UserHosts, finish

NO_FUSERMOUNT = "mount --bind /dev/null /usr/bin/fusermount3"
NOT_SETUID = "install -m 755 /usr/bin/fusermount3 ../bin"


def job(storage, script):
    return (f"acached run --quiet --cache-dir ~/cache -o writable "
            f"--ufs file://$HOME/{storage} data -- sh -ec '{script}'")


@pytest.fixture
def site(cluster):
    site = UserHosts(cluster)
    site.sh("mkdir data a b c; for s in a b c; do echo $s >$s/name; done")
    return site


@pytest.mark.parametrize("fault", [NO_FUSERMOUNT, NOT_SETUID],
                         ids=["missing", "not_setuid"])
def test_without_fusermount3_the_user_keeps_the_same_rights(site, fault):
    site.sh(f"""{fault}
        install -d -m 2770 -g {PROJECT} a/team outside
        install -m 660 -g {PROJECT} a/name a/team/shared
        install -m 644 a/name a/roots""", root=True)
    said = site.sh(job("a", """
        id -u; id -g; pwd
        grep -c "^Cap[PEA].*0000000000000000" /proc/self/status
        cat data/team/shared data/roots; test ! -w data/roots
        mkdir data/team/out; echo saved >data/team/out/new
        mv data/team/out/new data/team/out/checkpoint
        rm data/team/shared; touch outside/f"""))
    assert said.split() == [str(UID), str(UID), str(site.home), "3", "a", "a"]
    saved = site.home / "a/team/out/checkpoint"
    assert (saved.read_text(), saved.stat().st_gid) == ("saved\n", PROJECT)
    assert os.listdir(site.home / "a/team") == ["out"]
    site.sh("! grep -s fuse.acached /proc/[0-9]*/mounts", root=True)


def test_several_storages_without_fusermount3(site):
    site.sh(f"""{NO_FUSERMOUNT}
        install -m 660 -g {PROJECT} c/name b/shared""", root=True)
    assert site.sh("""acached run --quiet --cache-dir ~/cache --ufs a data \
        --ufs b out -- sh -ec 'cat data/name out/name >out/shared'
        cat b/shared""").split() == ["a", "b"]


def test_the_next_job_waits_for_no_lease(site):
    site.sh(NO_FUSERMOUNT, root=True)
    for _ in range(2):
        site.sh(job("a", "cp data/name data/copy"))
    logs = "".join(f.read_text() for f in site.home.glob("cache/**/*.log"))
    assert "elected leader" in logs and "changes were delayed" not in logs


def start(site, storage, root=False):
    return site.spawn(job(storage, """
        cat data/name; cat; cp data/name data/copy
        env -i "$(which acached)" fs cat ./data/name"""), root=root)


@pytest.mark.parametrize("root", [False, True])
def test_jobs_come_and_go_on_one_mountpoint(site, root):
    def begin(storage):
        p = start(site, storage, root)
        assert p.stdout.readline() == storage + "\n"
        return p

    a, b = begin("a"), begin("b")
    assert site.sh("cat data/name", root=root) == "a\n"
    assert finish(a) == "a\n"
    c = begin("c")
    assert finish(b) == "b\n"
    assert finish(c) == "c\n"
    assert site.sh("ls data; cat [abc]/copy", root=True).split() == list("abc")


def test_jobs_that_start_at_once_see_their_own_data(site):
    jobs = {storage: start(site, storage) for storage in "abc"}
    for storage, p in jobs.items():
        assert p.stdout.readline() == storage + "\n"
    for storage, p in jobs.items():
        assert finish(p) == storage + "\n"


USER = f"--reuid={UID} --regid={UID} --clear-groups"
# Each user namespace has its own limit, so the host's stays as it is.
NO_NAMESPACES = f"""setpriv {USER} unshare -c --keep-caps sh -ec '
    echo 0 >/proc/sys/user/max_user_namespaces
    exec setpriv --inh-caps=-all "$@"' -"""
# A chroot causes the same error as AppArmor.
APPARMOR = f"""mount -t tmpfs fake /proc/sys/kernel
    echo 1 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
    mount --rbind / ../mnt; unshare -R ../mnt -w ~ setpriv {USER}"""


@pytest.mark.parametrize("prefix, advice", [
    (f"chmod 600 ../dev/fuse; setpriv {USER}", "mode 666"),
    (NO_NAMESPACES, "user.max_user_namespaces"),
    (APPARMOR, "AppArmor profile")], ids=["device", "sysctl", "apparmor"])
def test_a_refusal_says_what_to_ask_for(site, prefix, advice):
    said = site.sh(f"{NO_FUSERMOUNT}\n{prefix} {job('a', 'true')}", root=True,
                   status=125)
    assert "ask the administrator" in said and advice in said


CHROOT = "mount --rbind / ../mnt; unshare -R ../mnt -w ~"
LIKE_APPARMOR = """printf '%s\\n' '#!/bin/sh' 'exec >&2' \\
    'echo fusermount3: mount failed: Permission denied; exit 1' \\
    >../bin/fusermount3; chmod 755 ../bin/fusermount3"""


@pytest.mark.parametrize("command", [
    job("a", "true"), "acached mount --cache-dir ~/cache ./a data",
    "acached --role=master,worker,fuse --state ~/state data"],
    ids=["run", "mount", "role"])
@pytest.mark.parametrize("prefix, advice", [
    (f"{LIKE_APPARMOR}; {CHROOT} setpriv {USER}", "AppArmor.*/tmp"),
    (f"{CHROOT} setpriv --bounding-set=-sys_admin", "container.*SYS_ADMIN"),
    (f"{CHROOT} setpriv --no-new-privs {USER}", "container.*no-new-priv")],
    ids=["apparmor", "capability", "setuid"])
def test_a_refusal_names_apparmor_or_the_container(site, prefix, advice,
                                                   command):
    said = site.sh(f"{prefix} {command} || true", root=True)
    assert re.search(advice, said) and "install fuse3" not in said, said


def test_a_failed_unmount_is_reported(site):
    helper = site.top / "bin/fusermount3"
    helper.write_text("""#!/bin/sh
        [ "$1" = -u ] || exec /usr/bin/fusermount3 "$@"
        echo not today >&2; exit 1""")
    helper.chmod(0o755)
    said = site.sh(job("a", "cat data/name"))
    assert said.count(f"cannot unmount {site.home}/data: not today") == 1
    assert site.sh(job("b", "cat data/name")) == "b\n"


@pytest.mark.parametrize("mode, prefix, private", [
    (755, "", False), (700, "", True),
    (700, "mount --rbind / ../../mnt; unshare -R ../../mnt -w $PWD", False)],
    ids=["open", "private", "no_namespaces"])
def test_a_private_network_home_gets_a_namespace(site, mode, prefix, private):
    """With root_squash, fusermount3 could not unmount there."""
    if not shutil.which("bindfs"):
        pytest.skip("bindfs is not installed (contrib/install-deps --test)")
    site.sh(f"mkdir -m {mode} nfs")
    run = job("a", "cat data/name /proc/self/uid_map")
    said = site.sh(f"bindfs nfs nfs; cd nfs; {prefix} setpriv {USER} {run}",
                   root=True)
    assert said.split()[:2] == ["a", str(UID if private else 0)]
    site.sh("! grep -s fuse.acached /proc/[0-9]*/mounts", root=True)
