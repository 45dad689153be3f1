"""Host names are neither unique nor stable (doc/guides/leftover-writes.md)."""

import uuid

import pytest

import test_run_nodes
from test_run_dead_node import (ONE_REPLICA, SAVE, drafts, leave_writes, saves,
                                warnings)
from test_run_nodes import FILES, PAUSE, REFUSE_WRITES, kill

site = test_run_nodes.site
BOOT = """hostname "$0"; mount --bind "$1" /proc/sys/kernel/random/boot_id
shift; exec "$@" """


def boot(site, *names, one_kernel=False):
    """Gives the first hosts these names, and new boot IDs."""
    boot_id = None
    for host, name in zip(site.hosts.all, names):
        if not boot_id or not one_kernel:
            boot_id = site.dir / str(uuid.uuid4())
            boot_id.write_text(boot_id.name + "\n")
        prefix = ["unshare", "-m", "sh", "-ec", BOOT, name, str(boot_id)]
        host.argv = lambda argv, host=host, prefix=prefix: type(host).argv(
            host, prefix + argv)


def share_disk(site):
    disk = site.cache(0)
    site.cache = lambda host: disk


def owners(site):
    """The hash of a host's name in each slot."""
    return {slot: (slot / "slot").read_text().split()[5]
            for slot in site.slots(0)}


def test_clones_keep_two_replicas_and_find_them_after_a_reboot(site):
    boot(site, *["ubuntu"] * 3)
    leave_writes(site, [0, 1, 2], SAVE)
    assert sum(len(drafts(site, host)) for host in range(3)) == 6
    boot(site, *["ubuntu"] * 3)
    assert not warnings(site, [1, 0])
    assert site.stored() == saves(0, 1, 2)


def test_only_namesakes_get_another_name(site):
    boot(site, "ubuntu", "ubuntu", "ubuntu2")
    names = [out.strip() for out in site.run(
        [0, 1, 2], "echo $ACACHED_HOST_NAME", "-q")]
    assert names[0] != names[1] and not names[2]
    assert all(name.startswith("ubuntu_") for name in names[:2])


def test_a_given_name_makes_one_host(site):
    boot(site, "ubuntu", "ubuntu")
    leave_writes(site, [0, 1], SAVE, "--set=host.name=one")
    assert len(drafts(site, 0) + drafts(site, 1)) == 2


def test_renamed_pods_find_their_leftovers(site):
    leave_writes(site, [0, 1], SAVE, ONE_REPLICA)
    boot(site, "node2", "new")
    assert not warnings(site, [1, 0])
    assert site.stored() == saves(0, 1)


def test_renamed_containers_on_one_disk_have_several_leftovers(site):
    share_disk(site)
    boot(site, "a1", "a2", one_kernel=True)
    for d in "xy":
        site.put(d + "/empty", b"")
    site.proxy.inject(*REFUSE_WRITES)
    jobs = [site.pause([0, 1], f"echo $RANK >data/{d}/$RANK; {PAUSE}",
                       ONE_REPLICA) for d in "xy"]
    kill(jobs[0] + jobs[1])
    site.proxy.clear()
    boot(site, "b1", "b2", one_kernel=True)
    assert not warnings(site, [0, 1])
    assert {key: data for key, data in site.stored().items() if data} == \
        FILES | {f"{d}/{n}": b"%d\n" % n for d in "xy" for n in (0, 1)}
    assert len(site.slots(0)) == 4 and not drafts(site, 0)


@pytest.mark.parametrize("names", [("a", "new"), ("new", "b")])
def test_a_container_keeps_the_slot_of_its_name(site, names):
    share_disk(site)
    boot(site, "a", "b", one_kernel=True)
    leave_writes(site, [0, 1], SAVE, ONE_REPLICA)
    before = owners(site)
    boot(site, *names, one_kernel=True)
    assert not warnings(site, [0, 1])
    assert site.stored() == saves(0, 1)
    after = owners(site)
    assert after.keys() == before.keys()
    assert len(after.items() & before.items()) == 1


def test_the_journal_of_an_absent_container_is_taken(site):
    share_disk(site)
    boot(site, "a", "b", "c", one_kernel=True)
    leave_writes(site, [0, 1, 2], SAVE)
    assert not warnings(site, [1, 2])
    assert site.stored() == saves(0, 1, 2)
