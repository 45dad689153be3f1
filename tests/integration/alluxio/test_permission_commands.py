"""`fs chmod` with symbolic modes, `chgrp`, `getfacl` and `setfacl`."""

import os
import stat
import subprocess

import pytest

MODES = ["u+x", "go-r", "a=rX", "u=rw,g=u,o=", "+x", "=r", "g+s,o+t", "ug+w-x",
         "a-x,a+X", "u+s", "o=g", "a=", "u=rwx,go=rx"]


def test_symbolic_modes_do_what_chmod_does(place, tmp_path):
    place.put("d/f")
    os.chmod(os.path.join(place.local, "d"), 0o755)
    (tmp_path / "d").mkdir()
    (tmp_path / "d/f").touch()
    (tmp_path / "d").chmod(0o755)
    (tmp_path / "d/f").chmod(0o644)
    for mode in MODES:
        subprocess.run(["chmod", "-R", mode, tmp_path / "d"], check=True)
        place.fs("chmod", "-R", mode, "@/d")
        for name in ("d", "d/f"):
            ours = place.cluster.fs_json("stat", place.path + "/" + name)
            assert int(ours["mode"], 8) == stat.S_IMODE(
                (tmp_path / name).stat().st_mode), (mode, name)
    for wrong in ("", "u", "u+q", "u+x,", "z+x", "u=gw", "888", "77777"):
        assert "mode" in place.fs("chmod", wrong, "@/d", status=2).stderr


def test_chgrp_changes_only_the_group(place):
    place.put("d/f")
    owner = place.fs("stat", "-f", "%u", "@/d/f").stdout.strip()
    assert place.fs("chgrp", "-R", "4321", "@/d").stdout == \
        "Changed group of @/d to 4321\n"
    assert place.fs("stat", "-f", "%u %g", "@/d/f").stdout == owner + " 4321\n"
    assert "no such group" in place.fs("chgrp", "no-such", "@/d",
                                       status=2).stderr


def entries(place, name):
    return place.fs("getfacl", "@/" + name).stdout.split("\n")[3:-1]


def test_acls_are_edited_and_printed_as_in_alluxio(place):
    place.put("f", "d/x")
    plain = ["user::rw-", "group::r--", "other::r--"]
    assert place.fs("getfacl", "@/f").stdout.startswith("# file: @/f\n# owner")
    assert entries(place, "f") == plain
    p = place.fs("setfacl", "-m", "user:daemon:r-x,g:root:rw", "@/f")
    assert "-o acl" in p.stderr and not p.stdout
    assert entries(place, "f") == plain + [
        "user:daemon:r-x", "group:root:rw-", "mask::rwx"]
    place.fs("setfacl", "-x", "user:daemon", "@/f")
    assert entries(place, "f") == plain + ["group:root:rw-", "mask::rw-"]
    place.fs("setfacl", "-b", "@/f")
    assert entries(place, "f") == plain
    place.fs("setfacl", "--set", "user::rwx,group::---,other::---", "@/f")
    assert place.mode("f") == "-rwx------"

    place.fs("setfacl", "-R", "-m", "user:77:r--,default:user:78:r--", "@/d")
    assert entries(place, "d/x") == plain + ["user:77:r--", "mask::r--"]
    place.fs("setfacl", "-d", "-m", "user:79:r--", "@/d")
    place.fs("touch", "@/d/new")
    assert {"user:78:r--", "user:79:r--"} < set(entries(place, "d/new"))
    place.fs("setfacl", "-k", "@/d")
    assert not [e for e in entries(place, "d") if "default" in e]


def test_an_invalid_acl_changes_nothing(place):
    place.put("f")
    for words, status, text in (
            (["-m", "user:no-such:r--"], 1, "no-such"),
            (["-m", "user:77:rwz"], 2, "user:77:rwz"),
            (["-m", ""], 2, "entr"),
            (["--set", "user:77:r--"], 1, "required"),
            (["-d", "-m", "user:77:r--"], 1, "only directories"),
            ([], 2, "-m")):
        assert text in place.fs("setfacl", *words, "@/f", status=status).stderr
    assert entries(place, "f") == ["user::rw-", "group::r--", "other::r--"]


@pytest.mark.parametrize("options", ["ro", "xattr", "writable"])
def test_an_acl_that_a_mountpoint_would_ignore_is_refused(cluster, options):
    cluster.start("-o", options)
    cluster.fs("touch", "/f")
    p = cluster.fs("setfacl", "-m", "user:4321:---", "/f", check=False)
    assert p.returncode == 1
    assert cluster.mountpoint in p.stderr and "-o acl" in p.stderr
    assert "4321" not in cluster.fs("getfacl", "/f").stdout
    cluster.fs("setfacl", "-m", "group::rw-", "/f")  # The mode expresses this.
    cluster.fs("setfacl", "--force", "-m", "user:4321:---", "/f")


def test_a_mountpoint_with_acls_enforces_them(cluster, workdir):
    def readable():
        return subprocess.run(["cat", cluster.at("f")], user=4321, group=4321,
                              capture_output=True, check=False).returncode == 0

    os.chmod(workdir, 0o755)
    cluster.start("-o", "acl,allow_other")
    cluster.fs("touch", "/f")
    cluster.fs("chmod", "644", "/f")
    assert readable()
    assert not cluster.fs("setfacl", "-m", "user:4321:---", "/f").stderr
    assert not readable()
