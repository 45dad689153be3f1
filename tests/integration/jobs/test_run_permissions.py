"""Groups, modes and ACLs under `acached run` on a file:// storage.

The model is the same script, run directly on an equal directory.
"""

import itertools
import os
import signal
import struct
import subprocess
from pathlib import Path
from typing import Any

import pytest

import acached
from user_hosts import PROJECT, UID, UserHosts, finish

COLLEAGUE, STRANGER, FOREIGN = 4401, 4402, 4403  # FOREIGN is a group.
RUN = "acached run --quiet --cache-dir ~/cache --cache-size 500M --ufs stored"
NO_FUSERMOUNT = "mount --bind /dev/null /usr/bin/fusermount3"

# The mode, the group and the default ACL.  An ACL lets the user write to each.
DIRECTORIES = {
    "plain": (0o775, PROJECT, ""),
    "setgid": (0o2770, PROJECT, ""),
    "minimal": (0o775, PROJECT, "u::7 g::7 o::0"),
    "user": (0o2770, PROJECT, f"u::7 u:{COLLEAGUE}:7 g::0 m::7 o::0"),
    "group": (0o775, PROJECT, f"u::7 g::5 g:{FOREIGN}:7 m::5 o::5"),
    "guest": (0o2770, FOREIGN, f"u::7 u:{UID}:7 g::7 m::7 o::0"),
    "guest-umask": (0o2770, FOREIGN, ""),
}

WRITER = """
import os, subprocess, sys

def save(path, mode=0o666, flags=os.O_TRUNC, size=1):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | flags, mode)
    os.write(fd, b"x" * size)
    os.close(fd)

places = [".", *sys.argv[2:]]
for n, d in enumerate(places):
    os.rename(f"{d}/old-dir", f"{d}/renamed-dir")
    save(f"{d}/renamed-dir/new")
    for umask in 0o022, 0o007, 0o077:
        os.umask(umask)
        at = f"{d}/{umask:o}-"
        save(at + "file")
        save(at + "program", 0o755)
        save(at + "private", 0o600)
        os.makedirs(at + "a/b")
        save(at + "a/b/file")
    os.umask(0o022)
    os.mkdir(f"{d}/private-dir", 0o700)
    save(f"{d}/private-dir/file")
    os.mkdir(f"{d}/step.tmp")
    save(f"{d}/step.tmp/large", size=1 << 20)
    save(f"{d}/step.tmp/private-large", 0o600, size=1 << 20)
    os.rename(f"{d}/step.tmp", f"{d}/step")
    os.symlink("step", f"{d}/latest")
    save(f"{d}/chmod", 0o600)
    os.chmod(f"{d}/chmod", 0o640)
    if sys.argv[1] != "namespace":
        save(f"{d}/chgrp")
        os.chown(f"{d}/chgrp", -1, os.getgid())
    # The mountpoint shows no mask, so the copy could be narrower.
    subprocess.run(["cp", "-p", f"{d}/22-private", f"{d}/copy"], check=True)
    for kind in "acl", "bare", "theirs":
        save(f"{d}/{kind}-overwritten")
        save(f"{d}/{kind}-appended", flags=os.O_APPEND)
        os.rename(f"{d}/{kind}-appended", f"{d}/{kind}-rotated")
        os.link(f"{d}/{kind}-linked", f"{d}/{kind}-link")
        save(f"{d}/new.tmp")
        os.rename(f"{d}/new.tmp", f"{d}/{kind}-replaced")
    # Only a member can take a group elsewhere.
    for to in places if "guest" not in d else ():
        save(f"{d}/new.tmp")
        os.rename(f"{d}/new.tmp", f"{to}/file-from-{n}")
        os.makedirs(f"{d}/dir.tmp/sub")
        save(f"{d}/dir.tmp/sub/file", size=1 << 20 if to == "user" else 1)
        os.rename(f"{d}/dir.tmp", f"{to}/dir-from-{n}")
"""

READER = """
import os, sys

for path in sys.argv[1:]:
    try:
        seen = os.listdir(path) if os.path.isdir(path) else open(path).read()
    except PermissionError:
        seen = "denied"
    print(path, seen, os.access(path, os.R_OK), os.access(path + "/", os.X_OK))
"""

# Reading an ACL stalls or fails while the file ~/stall or ~/fail exists.
OUTAGE = """
#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t lgetxattr(const char *path, const char *name, void *to, size_t size)
{
    while (access(HOME "/stall", F_OK) == 0)
        usleep(10000);
    if (access(HOME "/fail", F_OK) != 0)
        return syscall(SYS_lgetxattr, path, name, to, size);
    errno = access(HOME "/deny", F_OK) == 0 ? EACCES : EIO;
    return -1;
}
"""


def set_acl(path: Path, kind: str, text: str) -> None:
    tags = {"u": 1, "g": 4, "m": 16, "o": 32}
    os.setxattr(path, "system.posix_acl_" + kind, b"\2\0\0\0" + b"".join(
        struct.pack("<HHi", tags[tag] << bool(who), int(may), int(who or -1))
        for tag, who, may in (entry.split(":") for entry in text.split())))


def make_directory(path: Path, mode: int, group: int, default: str) -> None:
    for kind, use in itertools.product(
            ("acl", "bare", "theirs"),
            ("overwritten", "appended", "linked", "replaced")):
        file = path / f"{kind}-{use}"
        file.write_text("old")
        os.chown(file, COLLEAGUE if kind == "theirs" else UID, PROJECT)
        file.chmod(0o660)
        if kind == "acl":
            set_acl(file, "access", f"u::6 u:{STRANGER}:4 g::0 m::4 o::0")
    (path / "old-dir").mkdir()
    for each in path, path / "old-dir":
        os.chown(each, COLLEAGUE, group)
        set_acl(each, "access", f"u::7 u:{UID}:7 g::7 m::7 o::0")
        each.chmod(mode)
        if default:
            set_acl(each, "default", default)


def make_project(top: Path) -> None:
    for name, attributes in DIRECTORIES.items():
        (top / name).mkdir(parents=True)
        make_directory(top / name, *attributes)
    make_directory(top, 0o2770, PROJECT, f"u::7 u:{STRANGER}:5 g::7 m::7 o::0")


def permissions(top: Path) -> set[tuple[str, ...]]:
    return {(str(p.relative_to(top)), f"{p.lstat().st_mode:o}",
             str(p.lstat().st_gid),
             *(os.getxattr(p, name).hex()
               for name in sorted(os.listxattr(p, follow_symlinks=False))
               if "acl" in name))
            for p in [top, *top.rglob("*")]}


def open_to_others(top: Path) -> set[tuple[int, int]]:
    """The inodes and times of the files that are not private right now."""
    found = set()
    for directory, _, names in os.walk(top):
        for name in names:
            try:
                st = os.lstat(f"{directory}/{name}")
            except FileNotFoundError:
                continue
            if st.st_mode & 0o077:
                found.add((st.st_ino, st.st_mtime_ns))
    return found


@pytest.fixture
def site(cluster: Any) -> UserHosts:
    hosts = UserHosts(cluster)
    hosts.sh("mkdir m")
    (hosts.home / "writer.py").write_text(WRITER)
    (hosts.home / "reader.py").write_text(READER)
    return hosts


@pytest.mark.parametrize("how", [
    "run", "killed", *(pytest.param(how, marks=pytest.mark.full)
                       for how in ("namespace", "mount", "through"))])
def test_results_get_the_same_permissions(site: UserHosts, how: str) -> None:
    stored, direct = site.home / "stored", site.home / "direct"
    make_project(stored)
    make_project(direct)
    write = f"python3 ~/writer.py {how} {' '.join(DIRECTORIES)}"
    site.sh(f"cd direct; {write}")
    options = "-o write_type=cache_through" if how == "through" else ""
    script = f"{RUN} {options} m -- sh -ec 'cd m; {write}'"
    if how == "namespace":
        site.sh(NO_FUSERMOUNT, root=True)
    elif how == "mount":
        script = f"""acached mount --cache-dir ~/cache --cache-size 500M \
            stored m; (cd m; {write}); acached unmount m"""
    elif how == "killed":
        job = site.spawn(f"""{RUN} m -- sh -ec \
            'cd m; {write}; sync .; echo written; read x'""", host="doomed")
        assert job.stdout.readline() == "written\n"
        os.kill(site.init_of("doomed"), signal.SIGKILL)
        job.communicate(timeout=120)
        del site.inits["doomed"]
        script = f"{RUN} m -- true"
    job = site.spawn(script, host="doomed" if how == "killed" else "node1")
    exposed: set[tuple[int, int]] = set()

    def has_ended() -> bool:
        exposed.update(open_to_others(stored / "user"))
        assert not any(p.stat().st_mode & 0o077
                       for p in stored.glob("*/private-dir"))
        return job.poll() is not None

    acached.wait_for("the job", has_ended, 300)
    finish(job)
    seen, right = permissions(stored), permissions(direct)
    assert sorted(seen - right) == sorted(right - seen)
    assert not exposed & {(p.stat().st_ino, p.stat().st_mtime_ns)
                          for p in stored.rglob("*private*") if p.is_file()}


@pytest.mark.full
def test_a_spill_keeps_the_acl(site: UserHosts) -> None:
    stored = site.home / "stored"
    make_project(stored)
    right = permissions(stored)
    site.sh(f"""{RUN.replace("500M", "50M")} -o write_type=through m -- sh -ec \
        'for f in acl bare; do yes | head -c 80M >m/$f-overwritten; done'""")
    assert permissions(stored) == right


def test_a_warm_job_follows_the_directory(site: UserHosts) -> None:
    stored = site.home / "stored"
    site.sh("mkdir stored")
    os.chown(stored, UID, PROJECT)
    for mode, default, right in [(0o2770, "u::7 g::7 o::0", (0o660, PROJECT)),
                                 (0o770, "", (0o644, UID))]:
        stored.chmod(mode)
        set_acl(stored, "default", default)
        site.sh(f"umask 022; {RUN} m -- touch m/{mode}")
        st = (stored / str(mode)).stat()
        assert (st.st_mode & 0o777, st.st_gid) == right


def make_data_set(top: Path) -> list[str]:
    """Each ACL is on a file, and on a directory that holds a public file."""
    paths = []
    for n, (group, named, may, owning, mask, others) in enumerate(
            itertools.product((PROJECT, FOREIGN), (f"u:{UID}", f"g:{PROJECT}"),
                              (0, 1, 5), (0, 5), (1, 5), (0, 5))):
        entries = [f"{named}:{may}", f"g::{owning}"]
        middle = " ".join(entries if named[0] == "u" else entries[::-1])
        (top / f"d{n}").mkdir(parents=True)
        for name in f"d{n}/f", f"f{n}":
            (top / name).write_text(name)
        for name in f"d{n}", f"f{n}":
            os.chown(top / name, COLLEAGUE, group)
            set_acl(top / name, "access",
                    f"u::7 {middle} m::{mask} o::{others}")
        paths += [f"d{n}/f", f"d{n}", f"f{n}"]
    return paths


@pytest.mark.parametrize("options, setup", [
    ("--read-only", ""), ("", ""), ("", NO_FUSERMOUNT)],
    ids=["read-only", "writable", "namespace"])
def test_a_job_reads_what_its_user_can(site: UserHosts, options: str,
                                       setup: str) -> None:
    site.sh("mkdir stored")
    if not os.major(site.home.stat().st_dev):
        pytest.skip("access(2) shows denials only on a block device")
    paths = make_data_set(site.home / "stored")
    read = "python3 ~/reader.py " + " ".join(paths)
    site.sh(setup, root=True)
    seen = site.sh(f"{RUN} {options} m -- sh -ec 'cd m; {read}' 2>warnings")
    assert seen.splitlines() == site.sh(f"cd stored; {read}").splitlines()


@pytest.mark.parametrize("options, shares", [
    ("", False), ("-o dataset", False), ("-o allow_other", True)])
def test_no_other_account_gains_access(site: UserHosts, options: str,
                                       shares: bool) -> None:
    site.sh("mkdir stored; cd stored; echo a >public; echo b >shared")
    os.chown(site.home / "stored/shared", COLLEAGUE, FOREIGN)
    set_acl(site.home / "stored/shared", "access",
            f"u::6 u:{UID}:4 g::0 m::4 o::0")
    site.sh("""echo user_allow_other >../fuse.conf
        mount --bind ../fuse.conf /etc/fuse.conf""", root=True)
    job = site.spawn(f"{RUN} {options} m -- cat m/shared -")
    assert job.stdout.readline() == "b\n"
    said = site.sh(f"""setpriv --reuid={STRANGER} --regid={UID} \
        --groups={PROJECT if shares else FOREIGN} \
        cat m/public m/shared 2>/dev/null""", root=True, status=1)
    assert said == ("a\n" if shares else "")
    finish(job)


@pytest.mark.parametrize("root", [False, True], ids=["allow_other", "root"])
def test_the_group_does_not_gain_the_mask(site: UserHosts, root: bool) -> None:
    site.sh("mkdir stored; echo a >stored/public")
    set_acl(site.home / "stored", "default",
            f"u::7 u:{COLLEAGUE}:7 g::0 m::7 o::0")
    site.sh("""echo user_allow_other >../fuse.conf
        mount --bind ../fuse.conf /etc/fuse.conf""", root=True)
    run = RUN.replace("~/", f"{site.top}/") if root else RUN
    job = site.spawn(f"""{run} -o allow_other m -- sh -ec \
        'umask 077; echo b >m/new; cat m/new -'""", root=root)
    assert job.stdout.readline() == "b\n"
    said = site.sh(f"""setpriv --reuid={STRANGER} --regid={UID} --groups=0 \
        cat m/public m/new 2>/dev/null""", root=True, status=1)
    assert said == "a\n"
    finish(job)


def readers_of_a_bucket(site: UserHosts, bucket: Any, setup: str, options: str,
                        root: bool) -> list[int]:
    """Who can read through a job: COLLEAGUE of PROJECT, or STRANGER."""
    bucket.put("data/f", b"secret\n")
    site.sh("""echo user_allow_other >../fuse.conf
        mount --bind ../fuse.conf /etc/fuse.conf""", root=True)
    given = " ".join(acached.s3_options(bucket.proxy.endpoint))
    job = site.spawn(f"""{setup}
        acached run --quiet --cache-dir {site.top if root else "~"}/cache \
            --cache-size 500M --ufs {bucket.uri}/data {given} {options} m \
            -- cat m/f -""", root=root)
    assert job.stdout.readline() == "secret\n"
    readers = [uid for uid, group in ((COLLEAGUE, PROJECT), (STRANGER, FOREIGN))
               if site.sh(f"""setpriv --reuid={uid} --regid={group} \
                   --clear-groups cat m/f 2>/dev/null || :""", root=True)]
    finish(job)
    return readers


@pytest.mark.parametrize("options, readers", [
    ("", []), ("-o allow_other", [COLLEAGUE, STRANGER])])
def test_a_users_bucket_is_private(site: UserHosts, bucket: Any, options: str,
                                   readers: list[int]) -> None:
    assert readers_of_a_bucket(site, bucket, "umask 022", options,
                               False) == readers


@pytest.mark.parametrize("umask, mode, options, readers", [
    ("022", "755", "", [COLLEAGUE, STRANGER]),
    ("077", "755", "", []),
    ("066", "755", "", []),
    ("022", "700", "", []),
    ("022", "750", "", [COLLEAGUE]),
    ("022", "705", "", [STRANGER]),
    ("077", "700", "-o allow_other", [COLLEAGUE, STRANGER]),
    ("077", "700", f"-o mount_group={FOREIGN}", [STRANGER]),
    ("077", "700", f"--option uid={STRANGER}", [STRANGER])])
def test_root_admits_as_its_umask_and_folder_do(
        site: UserHosts, bucket: Any, umask: str, mode: str, options: str,
        readers: list[int]) -> None:
    setup = f"chown 0:{PROJECT} m; chmod {mode} m; umask {umask}"
    assert readers_of_a_bucket(site, bucket, setup, options, True) == readers


def build_outage(site: UserHosts) -> None:
    subprocess.run(["cc", "-shared", "-fPIC", f'-DHOME="{site.home}"', "-xc",
                    "-", "-o", site.home / "outage.so"],
                   input=OUTAGE, text=True, check=True)


@pytest.mark.parametrize("how", ["fail", "stall"])
def test_an_outage_opens_no_file(site: UserHosts, how: str) -> None:
    """A wait of 10 s for each directory would exceed the timeout of sh()."""
    stored = site.home / "stored"
    site.sh("mkdir stored")
    set_acl(stored, "default", "u::7 g::7 o::0")
    build_outage(site)
    said = site.sh(f"""mkdir stored/d{{1..15}}; umask 022
        export ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0
        LD_PRELOAD=~/outage.so {RUN} m -- sh -ec '
            ls -R m; touch {how}
            for d in m/d*; do echo >$d/f; done
            mkdir -p m/d1/a/b; echo >m/d1/a/b/f; mv m/d1/a/b/f m/d1/moved
            rm {how}
            until echo >m/d1/later; [ $(stat -c %a m/d1/later) = 660 ]
            do rm m/d1/later; sleep 0.1; done'""")
    assert len(list(stored.glob("*/f"))) == 15
    assert not [p for p in stored.rglob("*") if p.stat().st_mode & 0o007]
    assert said.count("new files are private") == 1


@pytest.mark.parametrize("how, seconds, killed", [
    ("fail", 2, False), ("fail", 2, True),
    pytest.param("stall", 15, True, marks=pytest.mark.full)])
def test_an_upload_waits_for_an_unread_acl(
        site: UserHosts, how: str, seconds: int, killed: bool) -> None:
    stored, direct = site.home / "stored", site.home / "direct"
    make_project(stored)
    make_project(direct)
    build_outage(site)
    write = """for f in acl bare user/acl plain/acl; do
            yes | head -c 2M >$f-overwritten; echo >>$f-appended
            echo >$f-replaced; mv $f-replaced $f-1; mv $f-1 $f-2
            ln $f-linked $f-link
        done; mv user moved"""
    site.sh(f"cd direct; {write}")
    job = site.spawn(f"""
        export ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0
        LD_PRELOAD=~/outage.so {RUN} m -- sh -ec '
            ls -R m >/dev/null; touch {how}; cd m; {write}; sync .
            acached fs persist --timeout {seconds}s / >/dev/null 2>&1 || :
            echo written; read x || :'""", host="doomed")
    assert "written\n" in iter(job.stdout.readline, "")
    assert (stored / "acl-overwritten").stat().st_size == len("old")
    if killed:
        os.kill(site.init_of("doomed"), signal.SIGKILL)
        job.communicate(timeout=120)
        del site.inits["doomed"]
        job = site.spawn(f"{RUN} m -- true", host="doomed")
    (site.home / how).unlink()
    finish(job)
    assert (stored / "acl-overwritten").stat().st_size == 2 << 20
    seen, right = permissions(stored), permissions(direct)
    assert sorted(seen - right) == sorted(right - seen)


def test_a_denied_acl_does_not_block_the_upload(site):
    build_outage(site)
    site.sh(f"""mkdir stored; echo old >stored/f; touch fail deny
        export ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0
        LD_PRELOAD=~/outage.so {RUN} m --persist-timeout 10s -- \\
            sh -c 'echo new >m/f'""")
    assert (site.home / "stored/f").read_text() == "new\n"
