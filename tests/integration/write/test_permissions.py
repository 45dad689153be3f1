"""Which mountpoints are writable, permission checks (modes, ACLs, root squash),
and extended attributes."""

import errno
import os
import stat
import struct
import subprocess
from pathlib import Path

import acached
import fstab
import pytest
from fileio import ACCESS, DEFAULT, acl
from fuse_counters import wait_sessions

ANN, BOB, TEAM, NOBODY = 4001, 4002, 4100, 65534


def outcome(call, *args):
    """"ok", or the name of the errno."""
    try:
        call(*args)
    except OSError as e:
        return errno.errorcode[e.errno]
    return "ok"


def as_user(uid, call, *args, groups=()):
    """The outcome in a process with `uid` as its user and group ID."""
    pid = os.fork()
    if pid == 0:
        number = 255
        try:
            os.setgroups(groups)
            os.setgid(uid)
            os.setuid(uid)
            number = getattr(errno, outcome(call, *args), 0)
        finally:
            os._exit(number)
    number = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    return errno.errorcode[number] if number else "ok"


def read(path):
    return Path(path).read_text()


def append(path):
    with open(path, "a") as f:
        f.write("x")


def make(path, mode, uid=0, gid=0):
    """Creates a file, or a directory if the path ends in a slash."""
    if path.endswith("/"):
        os.mkdir(path)
    else:
        append(path)
    os.chown(path, uid, gid)
    os.chmod(path, mode)


def owner_and_mode(path):
    st = os.stat(path)
    return st.st_uid, st.st_gid, stat.S_IMODE(st.st_mode)


@pytest.fixture
def storage(workdir):
    top = os.path.join(workdir, "storage")
    os.mkdir(top)
    append(top + "/old")
    return top


@pytest.fixture
def mountpoints(cluster, storage, monkeypatch):
    """mountpoints(OPTIONS, ...) starts one mountpoint per argument.  The first
    becomes the working directory, so users need no access to its parents."""
    def start(*options):
        cluster.master_node()
        cluster.worker_node("w")
        cluster.fs("mount", "--writable", "/", "file://" + storage)
        nodes = [cluster.fuse_node("m%d" % i, "-o", o)
                 for i, o in enumerate(options)]
        wait_sessions(cluster, len(nodes), 30)
        monkeypatch.chdir(nodes[0].mountpoint)
        os.chmod(nodes[-1].mountpoint, 0o755)
        return nodes
    return start


# writable mountpoints

def test_only_writable_makes_a_mountpoint_writable(cluster, storage, workdir):
    cluster.start("--ufs", "file://" + storage, "-o", "writable")
    where = os.path.join(workdir, "by-mount")
    os.mkdir(where)
    env = cluster.env(ACACHED_STATE_DIR=cluster.state)
    with fstab.helper_installed(cluster.program):
        for options, expected in (("defaults", "EROFS"), ("rw", "EROFS"),
                                  ("ro,writable", "EROFS"),
                                  ("defaults,writable", "ok")):
            subprocess.run(["mount", "-t", "fuse.acached", "none", where, "-o",
                            options], env=env, check=True, timeout=60)
            assert outcome(append, where + "/new") == expected, options
            cluster.run("stop", where, env=env)
    cluster.fs("persist", "/")
    assert read(storage + "/new") == "x"


def test_a_storage_of_an_earlier_start_stays_read_only(cluster, storage):
    cluster.start("--ufs", "file://" + storage, "-o", "rw,defaults")
    cluster.stop()
    cluster.start("--ufs", "file://" + storage, "-o", "writable")
    assert "updateMount --writable" in cluster.started[0].tail(100000)
    for call in append, os.unlink, lambda p: os.chmod(p, 0o600):
        assert outcome(call, cluster.at("old")) == "EROFS"
    assert outcome(os.mkdir, cluster.at("d")) == "EROFS"
    assert os.listdir(storage) == ["old"] and read(storage + "/old") == "x"
    cluster.fs("updateMount", "--writable", "/")
    append(cluster.at("old"))
    cluster.fs("persist", "/")
    assert read(storage + "/old") == "xx"


def test_the_write_type_of_a_mountpoint_or_a_path(mountpoints, storage):
    _, through = mountpoints("writable", "writable,write_type=cache_through")
    os.mkdir("d")
    assert os.getxattr("d", "user.acached.write_type") == b"async_through"
    os.setxattr("d", "user.acached.write_type", b"must_cache")
    append("d/kept")
    assert os.getxattr("d/kept", "user.acached.write_type") == b"must_cache"
    assert os.getxattr("d/kept", "user.acached.persistence") == b"NOT_PERSISTED"
    append(through.at("d/stored"))
    assert os.listdir(storage + "/d") == ["stored"]
    assert os.getxattr("d/stored", "user.acached.persistence") == b"PERSISTED"
    os.removexattr("d", "user.acached.write_type")
    assert os.getxattr("d", "user.acached.write_type") == b"async_through"
    assert outcome(os.setxattr, "d", "user.acached.write_type", b"") == "EINVAL"
    assert outcome(os.setxattr, "d", "user.acached.version", b"x") == "EPERM"


# extended attributes

def test_extended_attributes_are_seen_everywhere(mountpoints):
    _, reader, without, _ = mountpoints("writable", "xattr", "writable,noxattr",
                                        "writable")
    assert os.listxattr("old") == []
    assert outcome(os.getxattr, reader.at("old"), "user.a") == "ENODATA"
    os.setxattr("old", "user.a", b"\0\xff")
    os.setxattr("old", "user.empty", b"")
    assert os.getxattr(reader.at("old"), "user.a") == b"\0\xff"
    append("old")
    os.rename("old", "f")
    assert sorted(os.listxattr("f")) == ["user.a", "user.empty"]
    assert os.getxattr("f", "user.empty") == b""
    for args, expected in (
            (("user.a", b"", os.XATTR_CREATE), "EEXIST"),
            (("user.b", b"", os.XATTR_REPLACE), "ENODATA"),
            (("user.b", b"x" * 65536), "ENOSPC"),
            (("user.b", b"x" * 60000), "ok"),
            (("security.capability", struct.pack("<5I", 2 << 24, 1, 0, 0, 0)),
             "ENOTSUP"),
            ((ACCESS, acl(ANN, 4)), "ENOTSUP")):
        assert outcome(os.setxattr, "f", *args) == expected, args[0]
    assert os.getxattr("f", "user.b") == b"x" * 60000
    os.removexattr("f", "user.a")
    assert outcome(os.removexattr, "f", "user.a") == "ENODATA"
    assert outcome(os.getxattr, reader.at("f"), "user.a") == "ENODATA"
    assert outcome(os.setxattr, reader.at("f"), "user.a", b"") == "EROFS"
    assert outcome(os.getxattr, without.at("f"), "user.b") == "ENOTSUP"


# permission checks

def test_owner_group_mode_and_sticky_bit(mountpoints):
    mountpoints("writable")
    make("team/", 0o2770, 0, TEAM)
    assert as_user(ANN, append, "team/f") == "EACCES"
    assert as_user(ANN, append, "team/f", groups=[TEAM]) == "ok"
    assert as_user(ANN, os.mkdir, "team/d", groups=[TEAM]) == "ok"
    assert owner_and_mode("team/f")[:2] == (ANN, TEAM)
    assert owner_and_mode("team/d")[2] & stat.S_ISGID
    make("tmp/", 0o1777)
    make("tmp/f", 0o640, ANN, TEAM)
    assert as_user(BOB, read, "tmp/f") == "EACCES"
    assert as_user(BOB, read, "tmp/f", groups=[TEAM]) == "ok"
    assert as_user(BOB, append, "tmp/f", groups=[TEAM]) == "EACCES"
    assert as_user(BOB, os.chmod, "tmp/f", 0o666) == "EPERM"
    assert as_user(BOB, os.unlink, "tmp/f") == "EPERM"
    assert as_user(ANN, os.chown, "tmp/f", BOB, -1) == "EPERM"
    assert as_user(ANN, os.unlink, "tmp/f") == "ok"


def test_a_change_by_another_user_clears_setuid(mountpoints):
    _, other = mountpoints("writable", "writable")
    for i, call in enumerate((append, lambda p: os.truncate(p, 0),
                              lambda p: open(p, "w").close())):
        make("f%d" % i, 0o6777, ANN, ANN)
        assert as_user(BOB, call, "f%d" % i) == "ok"
        assert owner_and_mode(other.at("f%d" % i)) == (ANN, ANN, 0o777), i
    make("f", 0o6755, ANN, ANN)
    append("f")
    assert owner_and_mode("f") == (ANN, ANN, 0o6755)
    os.chown("f", BOB, BOB)
    assert owner_and_mode(other.at("f")) == (BOB, BOB, 0o755)


def test_set_group_id_is_cleared_as_on_a_local_disk(mountpoints, workdir,
                                                    monkeypatch):
    def allocate(path):
        os.posix_fallocate(os.open(path, os.O_RDWR), 0, 100)

    def edit(path):
        os.write(os.open(path, os.O_RDWR), b"y")

    def set_acl(path):
        os.setxattr(path, ACCESS, acl(BOB, 6))

    def modes_after_changes(seen_at):
        modes = {}
        for i, call in enumerate((
                append, edit, allocate, set_acl, lambda p: os.truncate(p, 0),
                lambda p: open(p, "w").close(), lambda p: os.chown(p, -1, ANN),
                lambda p: os.setxattr(p, "user.a", b""))):
            for uid, groups in (ANN, ()), (ANN, (TEAM,)), (0, ()):
                name = "f%d-%d-%d" % (i, uid, len(groups))
                make(name, 0o2666, ANN, TEAM)
                assert as_user(uid, call, name, groups=groups) == "ok"
                modes[name] = owner_and_mode(name)
                assert owner_and_mode(seen_at(name)) == modes[name]
        make("d/", 0o2777, ANN, TEAM)
        assert as_user(ANN, set_acl, "d") == "ok"
        return {**modes, "d": owner_and_mode("d")}

    _, other = mountpoints("writable,acl", "writable,acl")
    ours = modes_after_changes(other.at)
    assert ours["f0-%d-0" % ANN][2] == 0o666
    make(workdir + "/local/", 0o755)
    monkeypatch.chdir(workdir + "/local")
    assert ours == modes_after_changes(str)


def test_the_flags_of_mount_are_honoured(mountpoints):
    flags = {"sync", "dirsync", "nodiratime", "lazytime", "nosymfollow"}
    here, other = mountpoints("writable,strictatime," + ",".join(flags),
                              "writable")
    line, = (line for line in read("/proc/self/mounts").splitlines()
             if line.split()[1] == here.mountpoint)
    options = set(line.split()[3].split(","))
    assert flags <= options and "relatime" not in options
    for mode in "wb", "r+b", "ab":
        with open("f", mode, buffering=0) as f:
            f.write(mode.encode())
            assert read(other.at("f")).endswith(mode)
    os.symlink("f", "link")
    assert outcome(read, "link") == "ELOOP"


def test_acls_are_checked_and_inherited(mountpoints):
    _, other = mountpoints("writable,acl", "writable,acl")
    make("f", 0o600)
    assert as_user(ANN, read, "f") == "EACCES"
    os.setxattr(other.at("f"), ACCESS, acl(ANN, 4))
    assert owner_and_mode("f")[2] == 0o740
    assert as_user(ANN, read, "f") == "ok"
    assert as_user(ANN, append, "f") == as_user(BOB, read, "f") == "EACCES"
    os.chmod("f", 0o700)  # the mask
    assert as_user(ANN, read, "f") == "EACCES"
    make("d/", 0o755)
    os.setxattr("d", DEFAULT, acl(BOB, 7))
    os.mkdir("d/e")
    append("d/e/f")
    assert owner_and_mode("d/e/f")[2] == 0o660  # regardless of the umask
    assert as_user(BOB, append, "d/e/f") == "ok"
    assert as_user(ANN, os.listdir, "d/e") == "EACCES"
    os.removexattr(other.at("d/e/f"), ACCESS)
    assert as_user(BOB, read, "d/e/f") == "EACCES"


CALLS = [
    (read, "secret"), (read, "public"), (read, "granted"),
    (os.stat, "closed/f"), (read, "closed/f"), (os.listdir, "closed"),
    (append, "public"), (append, "open"), (append, "new"),
    (os.truncate, "public", 0), (os.truncate, "open", 0),
    (os.mkdir, "d"), (os.symlink, "x", "link"), (os.unlink, "public"),
    (os.chmod, "open", 0o600), (os.chown, "open", NOBODY, -1),
    (os.utime, "open", (1, 1)), (os.utime, "open"), (os.utime, "public"),
    (os.setxattr, "public", "user.a", b""),
    (os.setxattr, "open", "user.a", b""), (os.getxattr, "secret", "user.a"),
    (os.setxattr, "open", ACCESS, acl(NOBODY, 7)),
    (append, "tmp/mine"), (os.chmod, "tmp/mine", 0o600),
    (os.chown, "tmp/mine", 0, 0), (os.chown, "tmp/mine", -1, ANN),
    (os.unlink, "tmp/hers"), (os.rename, "tmp/hers", "tmp/x"),
    (os.rename, "tmp/mine", "tmp/hers"), (os.rename, "tmp/mine", "mine"),
    (os.rename, "tmp/mine", "all/mine"), (os.rename, "all/d", "tmp/d"),
    (os.rename, "all/d", "all/e"), (os.rmdir, "all/e"),
]


def test_squashed_root_has_the_rights_of_the_user_nobody(
        mountpoints, monkeypatch):
    """The kernel checks the user nobody, and acached checks root."""
    squashed, plain = mountpoints("writable,acl,root_squash", "writable,acl")
    outcomes = []
    for top, run in ("a", outcome), ("b", lambda *c: as_user(NOBODY, *c)):
        make(plain.at(top + "/"), 0o755)
        for name, mode in (("secret", 0o600), ("public", 0o644),
                           ("granted", 0o600), ("open", 0o6777),
                           ("closed/", 0o700), ("closed/f", 0o644),
                           ("tmp/", 0o1777), ("tmp/hers", 0o666),
                           ("all/", 0o777), ("all/d/", 0o755)):
            make(plain.at(top, name), mode, ANN, ANN)
        os.setxattr(plain.at(top, "granted"), ACCESS, acl(NOBODY, 4))
        monkeypatch.chdir(squashed.at(top))
        # The kernel has cached it now.
        assert as_user(ANN, read, "closed/f") == "ok"
        outcomes.append([(call, run(*call)) for call in CALLS])
        assert owner_and_mode("all/mine") == (NOBODY, NOBODY, 0o600)
        assert owner_and_mode("open") == (ANN, ANN, 0o777)
    assert outcomes[0] == outcomes[1]
    assert {o for _, o in outcomes[0]} == {"ok", "EACCES", "EPERM"}


def test_squashed_root_creates_no_setgid_file_of_another_group(mountpoints):
    _, plain = mountpoints("writable,root_squash", "writable")
    make(plain.at("d/"), 0o2777, ANN, ANN)
    os.close(os.open("d/created", os.O_WRONLY | os.O_CREAT, 0o2750))
    os.mknod("d/made", stat.S_IFREG | 0o2750)
    for name in "d/created", "d/made":
        assert owner_and_mode(name) == (NOBODY, ANN, 0o750)


def test_root_is_squashed_on_a_read_only_mountpoint(cluster, storage):
    os.chmod(storage, 0o755)
    make(storage + "/secret", 0o600)
    cluster.start("--ufs", "file://" + storage, "-o", "root_squash")
    acached.wait_for("it is mounted", lambda: os.listdir(cluster.mountpoint))
    assert read(cluster.at("old")) == "x"
    assert outcome(read, cluster.at("secret")) == "EACCES"
