"""The ctime of a written file, which git and backup programs compare."""

import os

import pytest

STEPS = {
    "write": lambda fd: os.write(fd, b"text"),
    "fstat": os.fstat,
    "utime": lambda fd: os.utime(fd, (1, 1)),
    "chmod": lambda fd: os.chmod(fd, 0o600),
    "truncate": lambda fd: os.truncate(fd, 2),
    "fsync": os.fsync,
}


def ctimes(two, name):
    return {os.stat(at(name)).st_ctime_ns for at in (two.a, two.b)}


@pytest.mark.parametrize("steps", [
    "", "write", "write fstat", "fstat write", "write utime chmod",
    "write truncate", "write fstat fsync write", "write fsync fstat"])
def test_an_unchanged_file_has_one_ctime(two, steps):
    before = 0
    for _ in "created", "rewritten":
        fd = os.open(two.a("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        results = [STEPS[step](fd) for step in steps.split()]
        os.close(fd)
        [ctime] = ctimes(two, "f")
        assert ctime > before
        if steps.endswith("fstat"):
            assert ctime == results[-1].st_ctime_ns
        two.persist()
        assert ctimes(two, "f") == {ctime}
        before = ctime


@pytest.mark.parametrize("change", [
    lambda path: os.chmod(path, 0o600),
    lambda path: os.utime(path, (1, 1)),
    lambda path: os.link(path, path + "2"),
    lambda path: os.setxattr(path, "user.a", b"b"),
], ids=["chmod", "utime", "link", "setxattr"])
def test_a_later_change_moves_the_ctime_that_the_writer_has_seen(two, change):
    with open(two.a("f"), "wb", buffering=0) as f:
        f.write(b"text")
        seen = os.fstat(f.fileno()).st_ctime_ns
    assert ctimes(two, "f") == {seen}
    change(two.b("f"))
    [ctime] = ctimes(two, "f")
    assert ctime != seen
