"""The default cache directory, its variable, and the disks beside it."""

import os
from typing import Any

import pytest

from user_hosts import UID, UserHosts, finish

RUN = "acached run {} --ufs ./store data -- true"
ROOT = f"acached-{UID}"

# /var/tmp becomes the largest of the usual places.  The images are sparse.
FUNCTIONS = """
disk() {
    image=$(mktemp -p ../dev); truncate -s "$2" $image; mkdir -p "$1"
    mkfs.ext4 -q -N 4000 -C 64k -O bigalloc,^has_journal,^resize_inode \
        -O sparse_super2 -E lazy_itable_init $image
    mount -o loop,noinit_itable $image "$1"; chmod ${3:-1777} "$1"
}
hang() {
    mkdir -p "$1"; exec 7<>/dev/fuse
    mount -i -t fuse x "$1" \
        -o fd=7,rootmode=40000,user_id=0,group_id=0,allow_other
    sleep 600 >&- 2>&- &
}
"""


@pytest.fixture
def site(cluster: Any) -> UserHosts:
    made = UserHosts(cluster)
    made.env["USER"] = "bob"
    made.sh("mkdir store other")
    prepare(made, "disk /var/tmp $unit")
    return made


def prepare(site: UserHosts, script: str) -> None:
    fs = os.statvfs("/tmp")
    unit = fs.f_blocks * fs.f_frsize * 5 // 4
    site.sh(f"unit={unit}; {FUNCTIONS}{script}", root=True)


def test_a_far_larger_disk_is_named_once(site: UserHosts) -> None:
    prepare(site, """
        disk similar $((2 * unit)); disk 'fast one' $((4 * unit)) 755
        disk frozen $((5 * unit)); mount -o remount,ro frozen
        disk nfs/below $((5 * unit)); hang nfs; ln -s ../nfs/x 'fast one/tmp'
        mkdir ram; mount -t tmpfs -o size=$((5 * unit)) none ram""")
    assert all(" is writable at " in line or str(site.home) not in line
               for line in site.sh(RUN.format("")).splitlines())

    prepare(site, "install -d -o bob 'fast one/bob'")
    tasks = [site.spawn(
        f"unshare -u sh -c 'hostname n{rank}; setpriv --reuid={UID} "
        f"--regid={UID} --clear-groups acached run --job j --size 2 --rank "
        f"{rank} --ufs ./store {rank}/data -- true'", root=True)
        for rank in range(2)]
    said = "".join(map(finish, tasks))
    assert said.count("larger local disk") == 1, said
    for part in (f"{site.home}/fast one/bob ", "--cache-dir", "erases",
                 "leftover", f"is in /var/tmp/{ROOT}", "2 have such a disk"):
        assert part in said
    assert not site.sh(RUN.format("-q"))
    mount = "acached mount {} ./other m; acached unmount -q m"
    assert not site.sh(mount.format("-q"))
    assert site.sh(mount.format("")).count("larger local disk") == 1
    assert not site.sh("ls 'fast one/bob'")
    assert "larger" not in site.sh(
        "ACACHED_CACHE_DIR=/var/tmp " + RUN.format(""))


def test_the_variable_holds_for_every_command(site: UserHosts) -> None:
    prepare(site, "hang /var/tmp")
    site.env["ACACHED_CACHE_DIR"] = ' "~/my cache/"\r'
    root = f"{site.home}/my cache/{ROOT}"
    show = "acached run {} --ufs ./store data -- printenv ACACHED_STATE_DIR"
    assert root in site.sh("acached cache")
    assert root in site.sh(show.format(""))
    assert root not in site.sh(show.format("--cache-dir flag"))
    assert root in site.sh("acached run --discard-writes=0123456789abcdef")
    assert "/other" in site.sh(
        "acached mount -q ./other m; acached mount -q --cache-dir 'my cache' "
        "./other m; acached cache; acached unmount -q m")


@pytest.mark.parametrize("value", ["relative", "/proc/none"])
def test_a_bad_variable_is_named(cluster: Any, value: str) -> None:
    site = UserHosts(cluster)
    site.env["ACACHED_CACHE_DIR"] = value
    for command in RUN.format(""), "acached cache", "acached mount ./store m":
        assert "ACACHED_CACHE_DIR" in site.sh(f"mkdir -p store; ! {command}")


def test_leftovers_in_the_default_directory_are_named(site: UserHosts) -> None:
    site.sh("acached run --persist-timeout 1s --ufs ./store data -- sh -c "
            "'exec 3>data/save; chmod 555 store; echo saved >&3'", status=125)
    site.sh("chmod 755 store")
    for command in (RUN.format("-q --cache-dir new"),
                    "ACACHED_CACHE_DIR=~/new " + RUN.format("")):
        said = site.sh(command)
        assert said.count("unpersisted writes") == 1, said
        assert "give that job /var/tmp as --cache-dir" in said
    assert "unpersisted" not in site.sh(
        "acached run --cache-dir new --ufs ./other data -- true")
    site.sh(RUN.format("--cache-dir /var/tmp"))
    assert (site.home / "store/save").read_text() == "saved\n"
    assert "unpersisted" not in site.sh(RUN.format("--cache-dir new"))
