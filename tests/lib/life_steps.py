"""The steps that test_life.py draws.  Each gets a `Life` of that module.

A *procedure* comes from the runbooks, and no job may notice it.  A *change*
runs while no job does.  A *fault* is a context manager, which yields a pattern
for the message that names it, and then repairs it.
"""

import concurrent.futures
import contextlib
import re
import signal

import acached
import life_job
from life_site import MASTER_PORT, STATE, TEAMS, WORKER_PORT
from life_teams import SETS, SHARDS
from quorum import keeps_pausing

PROCEDURES, CHANGES, FAULTS = [], [], []
# These end processes, and so would hide a leak.
RESTARTING = set()


def step(kind, restarts=False):
    def add(function):
        if kind is FAULTS:
            function = contextlib.contextmanager(function)
        kind.append(function)
        if restarts:
            RESTARTING.add(function)
        return function
    return add


# ---- procedures ----

@step(PROCEDURES, restarts=True)
def nodes_are_upgraded(life):
    for node in life.some(life.site.running(), 4):
        node.run("restart", seconds=120)
    life.site.admin("upgrade finalize")


@step(PROCEDURES, restarts=True)
def a_node_is_rebooted(life):
    node = life.one(life.site.masters + life.site.workers)
    node.stop()
    node.start()


@step(PROCEDURES, restarts=True)
def a_worker_is_replaced(life):
    site = life.site
    old = life.one(site.workers)
    site.spare.start()
    if life.rng.random() < 0.5:
        site.admin("rebalance", seconds=120)
    site.admin("decommission", site.worker_id(old), seconds=120)
    old.stop()
    old.wipe()
    site.workers[site.workers.index(old)], site.spare = site.spare, old


@step(PROCEDURES)
def a_worker_is_decommissioned_and_comes_back(life):
    worker = life.site.worker_id(life.one(life.site.workers))
    life.site.admin("decommission", worker, seconds=120)
    life.site.admin("recommission", worker)
    life.site.admin("rebalance", seconds=120)


@step(PROCEDURES)
def the_leadership_is_transferred(life):
    life.site.admin("quorum transfer")


@step(PROCEDURES)
def a_master_is_removed_and_added(life):
    node = life.one(life.site.masters[1:])
    life.site.admin("quorum remove", node.name)
    life.site.admin("quorum add", node.name)


@step(PROCEDURES, restarts=True)
def the_disk_of_a_master_is_replaced(life):
    node = life.one(life.site.masters)
    node.stop()
    node.sh("rm -rf %s/master" % STATE)
    node.start()


@step(PROCEDURES)
def the_cluster_key_is_rotated(life):
    life.site.admin("key add")
    life.site.copy_cluster_key()
    life.site.admin("key activate")
    life.site.admin("key retire", seconds=120)
    life.site.copy_cluster_key()


@step(PROCEDURES)
def the_storage_key_is_replaced(life):
    life.site.replace_storage_key()


@step(PROCEDURES)
def policies_change(life):
    for command in life.some((
            "pin {}", "unpin {}", "setTtl {} 2s", "unsetTtl {}",
            "setReplication --min 2 {}", "setReplication --min 0 {}"), 3):
        life.site.fs(*command.format("/" + SETS[0]).split())


@step(PROCEDURES)
def the_metadata_is_backed_up_and_checked(life):
    life.site.masters[0].sh("rm -f /backup/*; acached admin backup /backup")
    life.site.admin("fsck")


# ---- changes ----

@step(CHANGES)
def a_data_set_changes_in_the_bucket(life):
    keys = ["%s/shard-%d" % (life.data_set, i)
            for i in life.rng.sample(range(SHARDS), 6)]
    for key in keys[:4]:
        life.teams.upload(key)
    for key in keys[4:]:
        life.teams.delete(key)
    command = life.one((["load"], ["syncMetadata"], ["checkConsistency", "-r"]))
    life.site.fs(*command, "/" + life.data_set)


@step(CHANGES)
def results_are_uploaded_again(life):
    team = life.one(list(TEAMS))
    for key in team + "/private", life.one(life.teams.checkpoints(team)):
        life.teams.upload(key)
    life.site.fs("syncMetadata", "/" + team)


@step(CHANGES, restarts=True)
def the_masters_are_restored_from_a_backup(life):
    first, *others = life.site.masters
    first.sh("rm -f /backup/*; acached admin backup /backup")
    keys = life.teams.below(life.data_set)
    life.teams.upload(keys[0])
    life.teams.delete(keys[-1])
    for node in life.site.masters:
        node.kill_tree()
        node.wipe()
    first.sh("acached --role=master --background --restore /backup/*")
    for node in others:
        node.start()
    for node in life.site.clients:
        node.stop()
        node.start()


# ---- faults ----

def closed_port(life, nodes, hook, port):
    action = life.one(("drop", "reject with tcp reset"))
    return applied(nodes, lambda node: node.close_port(hook, port, action),
                   lambda node: node.open_ports())


def ended(life, nodes):
    how = life.one(("stop", "kill_tree"))
    return applied(nodes, lambda node: getattr(node, how)(),
                   lambda node: node.start())


def full_disks(nodes):
    return applied(nodes, lambda node: node.fill_disk(),
                   lambda node: node.free_disk())


@contextlib.contextmanager
def applied(nodes, fault, repair):
    for node in nodes:
        fault(node)
    yield
    for node in nodes:
        repair(node)


@step(FAULTS, restarts=True)
def workers_end(life):
    with ended(life, life.some(life.site.workers)):
        yield "(is|are) lost"


@step(FAULTS, restarts=True)
def masters_end(life):
    with ended(life, life.some(life.site.masters)):
        yield "no master (leads|answers)|master .* does not respond"


@step(FAULTS)
def nodes_freeze(life):
    nodes = life.one((life.site.masters, life.site.workers, life.site.clients))
    with applied(life.some(nodes), lambda node: node.signal(signal.SIGSTOP),
                 lambda node: node.signal(signal.SIGCONT)):
        yield "(is|are) lost|no master (leads|answers)|not (respond|answer)"


@step(FAULTS, restarts=True)
def a_mountpoint_is_killed(life):
    node = life.one(life.site.clients)
    node.kill_tree()
    yield "/mnt/data: dead"
    node.start()


@step(FAULTS, restarts=True)
def a_worker_dies_with_its_disk(life):
    node = life.one(life.site.workers)
    worker = life.site.worker_id(node)
    node.kill_tree()
    yield "is lost"
    node.wipe()
    node.start()
    acached.wait_for("the old worker can be removed", lambda: not
                     life.site.admin("removeWorker", worker,
                                     check=False).returncode, every=0.5)


@step(FAULTS)
def the_port_of_workers_is_closed(life):
    with closed_port(life, life.some(life.site.workers), "input", WORKER_PORT):
        yield "the leader cannot connect to|cannot reach the worker"


@step(FAULTS)
def a_client_cannot_connect_to_the_workers(life):
    with closed_port(life, life.some(life.site.clients), "output", WORKER_PORT):
        yield "cannot reach the worker"


@step(FAULTS)
def the_port_of_masters_is_closed(life):
    with closed_port(life, life.some(life.site.masters), "input", MASTER_PORT):
        yield "no master (leads|answers)|not answer this host|" \
            "not (respond|receive)"


@step(FAULTS)
def nodes_cannot_connect_to_the_masters(life):
    nodes = life.one((life.site.workers, life.site.clients))
    with closed_port(life, life.some(nodes), "output", MASTER_PORT):
        yield "(is|are) lost|no master answers"


@step(FAULTS)
def nodes_cannot_connect_to_the_storage(life):
    site = life.site
    nodes = life.one((site.masters, life.some(site.workers),
                      site.masters + site.workers))
    with closed_port(life, nodes, "output", site.storage.proxy.port):
        yield "cannot use a storage|requests fail at the storage"


def expect_handover(site, leader):
    """An earlier handover in the last ten minutes prevents this one."""
    acached.wait_for("the leader hands over, or has to wait", lambda: (
        site.leader() is not leader or
        re.search("once in ten minutes|handovers have stopped", site.health())),
        90, 1)


@step(FAULTS)
def the_leader_cannot_connect_to_the_storage(life):
    site, node = life.site, life.site.leader()
    with closed_port(life, [node], "output", site.storage.proxy.port):
        node.sh("timeout 3 acached fs ls -f /data", check=False)
        yield "cannot use the storage|requests fail at the storage"
        expect_handover(site, node)


@step(FAULTS)
def the_leader_keeps_pausing(life):
    node = life.site.leader()
    with keeps_pausing(node):
        yield "keeps pausing|not (respond|answer|receive)"
        expect_handover(life.site, node)


@step(FAULTS, restarts=True)
def a_mounted_directory_vanishes(life):
    site = life.site
    for node in site.masters:
        node.sh("mkdir -p /srv/local; touch /srv/local/file")
    site.fs("mount", "/local", "file:///srv/local")
    for node in site.masters:
        node.sh("mv /srv/local /srv/away")
        node.stop()
        node.start()
    assert site.fs("ls", "-f", "/local", check=False).returncode
    acached.wait_for("health names the directory",
                     lambda: "/srv/local" in site.health(), 30, 0.5)
    yield "requests fail at the storage"
    for node in site.masters:
        node.sh("mv /srv/away /srv/local")
    assert "/local/file" in site.fs("ls", "-f", "/local").stdout
    site.fs("unmount", "/local")


@step(FAULTS)
def the_storage_is_overloaded(life):
    life.site.storage.proxy.inject({"fault": "status", "kind": "any",
                                    "status": life.one((500, 503))})
    yield "throttled by the storage|requests fail at the storage"
    life.site.storage.proxy.clear()


@step(FAULTS)
def the_storage_hangs(life):
    life.site.storage.proxy.inject({"fault": "stall", "kind": "any"})
    yield "requests fail at the storage|not being persisted"
    life.site.storage.proxy.clear()


@step(FAULTS)
def the_storage_key_expires(life):
    life.site.storage.remove_key(life.site.storage_key)
    yield "requests fail at the storage .*InvalidAccessKeyId"
    life.site.replace_storage_key()


@step(FAULTS, restarts=True)
def the_token_of_a_client_is_revoked(life):
    node = life.one(life.site.clients)
    life.site.admin("token revoke", node.token)
    yield "revoked"
    life.site.give_token(node)
    node.stop()
    node.start()


@step(FAULTS)
def cache_disks_are_full(life):
    with full_disks(life.some(life.site.workers)):
        yield "cache director(y that is|ies that are) full"


@step(FAULTS, restarts=True)
def a_cache_disk_vanishes(life):
    node = life.one(life.site.workers)
    node.sh("python3 -c 'import fcntl, os; "  # EXT4_IOC_SHUTDOWN
            'fcntl.ioctl(os.open("/disk1", 0), 0x8004587d, bytes(4))\'')
    acached.wait_for("health names the disk",
                     lambda: "/disk1/acached" in life.site.health(), 30, 0.5)
    yield "out of service: /disk1/acached"
    node.kill_tree()
    node.sh("umount /disk1; mount -o loop /disk /disk1")
    node.start()


@step(FAULTS, restarts=True)
def masters_and_workers_end_under_an_open_file(life):
    key = life.teams.below(life.data_set)[0]
    path = life.one(life.site.clients).path("/mnt/data/" + key)
    nodes = life.site.masters + life.site.workers
    with open(path, "rb") as f:
        for node in nodes:
            node.kill_tree()
        reading = concurrent.futures.ThreadPoolExecutor(1).submit(
            life_job.read_open, f)
        yield "no master (leads|answers)"
        concurrent.futures.wait([reading], 33)  # A worker gets only 30 s.
        for node in life.site.masters:
            node.start()
        for node in life.site.workers:
            node.start("--set=worker.listen=0.0.0.0:%d" % (WORKER_PORT + 100))
        assert reading.result(120) in life.teams.versions[key]
    for node in life.site.workers:
        node.stop()
        node.start()


@step(FAULTS)
def the_disks_of_masters_are_full(life):
    with full_disks(life.some(life.site.masters)):
        yield "disks are full|cannot keep up"


# The short life of CI leaves these out.
SLOW = {a_cache_disk_vanishes, masters_and_workers_end_under_an_open_file,
        the_leader_cannot_connect_to_the_storage, the_leader_keeps_pausing,
        a_mounted_directory_vanishes}
