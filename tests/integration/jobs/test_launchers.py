"""Real launchers on hosts that share no writable directory: a job trains, saves
shards, is killed, and resumes (doc/guides/launchers.md)."""

import shutil

import pytest

import acached
import clients
import test_run_nodes
from test_run_meet import Process, finish, storage
from test_run_nodes import FILES, Site, kill

site = test_run_nodes.site
pytestmark = [pytest.mark.full, pytest.mark.timeout(600)]
TRAIN = acached.TOP + "/tests/lib/sharded_training.py"

# Stands in for ssh.  Each host has its own disk at the same path, and gets
# none of the caller's settings.
SSH = """#!/bin/sh
while [ "${{1#-}}" != "$1" ]; do shift; done
host=$1; shift
exec env -u ACACHED_MEET_SECRET HOME={top}/home TMPDIR={top}/home \\
    nsenter --net=/run/netns/{bridge}-${{host#node}} unshare -um sh -ec \\
    "hostname $host; mount --bind {top}/$host {top}/home; cd; $*"
"""


def commands(site: Site, launcher: str) -> list[list[str]]:
    """One for each host on which the user types something."""
    def run(host: str) -> list[str]:
        return [site.program, "run", "--meet", host, *storage(site), "--"]

    # PyTorch 1.13 cannot parse its default for -r and -t under Python 3.11.
    torchrun = ["torchrun", "-r", "1", "-t", "1", "--nnodes=2"]
    c10d = [*torchrun, "--rdzv_backend=c10d", "--rdzv_endpoint=node1"]
    static = [[*torchrun, "--master_addr=node1", "--node_rank", n]
              for n in "01"]
    ssh, home = str(site.dir / "ssh"), str(site.dir / "home")
    mpi = ["-wdir", home, *run("node1"), "env", "MASTER_ADDR=node1",
           "MASTER_PORT=29500", clients.DEBIAN_PYTHON]
    return {
        "torchrun-static": [run("auto") + words for words in static],
        "torchrun-c10d": [run("auto") + c10d] * 2,
        "torchrun-outside": [[*words, "--nproc_per_node=2", "--no_python",
                              *run("auto"), clients.DEBIAN_PYTHON]
                             for words in static],
        "mpirun.openmpi": [[
            launcher, "--allow-run-as-root", "--bind-to", "none",
            "--mca", "plm_rsh_agent", ssh, "-H", "node1:2,node2:1",
            "-x", "ACACHED_MEET_SECRET", *mpi]],
        "mpiexec.hydra": [[launcher, "-launcher-exec", ssh, "-launcher", "ssh",
                           "-hosts", "node1,node2", "-n", "2", *mpi]],
    }[launcher]


@pytest.mark.parametrize("launcher, ranks", [
    ("torchrun-static", 2), ("torchrun-c10d", 2), ("torchrun-outside", 4),
    ("mpirun.openmpi", 3), ("mpiexec.hydra", 2)])
def test_a_killed_job_resumes(site: Site, launcher: str, ranks: int) -> None:
    def launch(*more: str) -> list[Process]:
        """mpirun runs on a third host, as on a login node."""
        return [Process(site, 2 if "mpi" in launcher else host,
                        [*words, TRAIN, *more], TMPDIR=str(site.dir))
                for host, words in enumerate(commands(site, launcher))]

    for program in ("torchrun", launcher.split("-")[0]):
        if not shutil.which(program):
            pytest.skip("needs " + program)
    for name in ("home", "node1", "node2"):
        (site.dir / name).mkdir()
    (site.dir / "ssh").write_text(SSH.format(top=site.dir,
                                             bridge=site.hosts.bridge))
    (site.dir / "ssh").chmod(0o755)
    tasks = launch("3")
    tasks[0].wait_paused(120)  # Up to six processes import PyTorch first.
    kill(tasks)
    assert finish(launch(), 2).count("resumed from 2") == ranks
    assert {key for key in site.stored() if key[-1] != "/"} - set(FILES) == {
        f"step{step}/shard{n}" for step in range(1, 5) for n in range(ranks)}
