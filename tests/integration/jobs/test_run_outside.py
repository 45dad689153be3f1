"""Commands that examine a running job from a second terminal."""

import json
import os
import re

import test_run_mount
from user_hosts import UserHosts, finish

desk = test_run_mount.desk
COMMANDS = ["top", "-n1", "-i.1"], ["metrics"], ["report"], ["logs"]


def begun(job):
    while (line := job.stdout.readline()) != "begun\n":
        assert line
    return job


def start_job(desk, *folders):
    storages = [word for f in folders for word in ("--ufs", "source", f)]
    job = desk.start("acached", "run", "-q", "--cache-dir=cache", *storages,
                     "--read-only", "--", "sh", "-c", "echo begun; cat")
    return begun(job)


def admin(desk, *words, status=0, **more):
    return finish(desk.start("acached", "admin", *words, **more), status)


def doctor(desk, *words):
    return desk.start("acached", "admin", "doctor", *words).communicate()[0]


def mountpoints(desk, *words, **more):
    found = json.loads(admin(desk, "metrics", "--json", *words, **more))
    return sorted(os.path.basename(name) for name in found if "fuse:" in name)


def test_the_only_job_is_found_unless_a_cluster_is_named(desk):
    job = start_job(desk, "data")
    for words in COMMANDS:
        assert f"examining {desk.data}, a job of sh" in admin(desk, *words)
    assert re.search(r"ok +health +healthy", doctor(desk))
    assert mountpoints(desk) == mountpoints(desk, ".") == ["data"]

    plain, down = desk.env, str(desk.dir / "down")
    (desk.dir / "conf").touch()
    assert "no cluster runs" in admin(desk, "top", "--state", down, status=1)
    for named in {"ACACHED_STATE_DIR": down}, {"ACACHED_CONFIG": "conf"}:
        desk.env = {**plain, **named}
        for words in COMMANDS:
            assert "no cluster runs" in admin(desk, *words, status=1)
        assert mountpoints(desk, "data") == ["data"]
    desk.env = plain
    finish(job)
    assert "no cluster runs" in admin(desk, "top", status=1)


def test_several_are_listed_and_chosen_by_their_folders(desk):
    odd = "caf\udce9"
    jobs = [start_job(desk, "one", "two"), start_job(desk, "one"),
            start_job(desk, odd)]
    desk.mount("--read-only")
    for words in COMMANDS:
        said = admin(desk, *words, status=1)
        assert said.count("state directory /") == 4, said
        admin(desk, *words, "two")
    said = doctor(desk)
    assert "several" in said and not re.search(" health ", said), said
    assert "start the cluster" not in said
    assert mountpoints(desk, "two/") == ["one", "two"]
    assert len(mountpoints(desk, odd)) == 1
    assert mountpoints(desk, "acached_fuse", "data") == ["data"]
    assert mountpoints(desk, cwd=desk.data) == ["data"]
    assert "no metric name" in admin(desk, "metrics", "typo", status=2)
    assert "a mount" in admin(desk, "top", "source", status=1)

    dirs = re.findall("state directory (/.*)",
                      admin(desk, "top", "one", status=1))
    assert sorted(mountpoints(desk, d) for d in dirs) == [
        ["one"], ["one", "two"]]
    desk.env["ACACHED_MASTER"] = f"unix:{dirs[0]}/master/sock"
    assert "examining" not in admin(desk, "report")
    assert mountpoints(desk, "data") == ["data"]
    del desk.env["ACACHED_MASTER"]
    for job in jobs:
        finish(job)
    desk.unmount()


def test_the_job_of_another_account_is_not_shown(cluster):
    hosts = UserHosts(cluster)
    run = ("acached run -q --cache-dir={0}-cache --ufs source {0} --read-only "
           "-- sh -c 'echo begun; cat'")
    home = f"cd {hosts.home}; "
    hosts.sh("mkdir source; touch source/f")
    for root, folder in (False, "bobs"), (True, "roots"):
        job = begun(hosts.spawn(home + run.format(folder), root=root))
        assert "healthy" in hosts.sh("acached admin report", root=root)
        for words in "", folder:
            said = hosts.sh(f"{home} acached admin top -n1 {words}",
                            root=not root, status=1)
            assert "-cache" not in said and "a job of" not in said, said
        finish(job)


def test_each_node_of_a_job_finds_the_master(desk, make_hosts):
    def start(rank, words, *more):
        return desk.start(*hosts[rank].argv(["acached", *words.split(), *more]))

    hosts = make_hosts(2)
    desk.env["ACACHED_MEET_SECRET"] = "0123456789abcdef" * 2
    jobs = [start(n, f"run -q --meet node1 --size 2 --rank {n} --read-only "
                  f"--cache-dir=cache{n} --ufs source data -- sh -c",
                  "echo begun; cat") for n in (0, 1)]
    for job in jobs:
        begun(job)
    for n in 0, 1:
        (slot,) = desk.dir.glob(f"cache{n}/*/*-??????")
        found = json.loads(finish(start(n, "admin metrics --json", str(slot))))
        assert {"master", "worker:1", "worker:2", f"fuse:{desk.data}"} == set(
            found)
    for job in jobs:
        job.stdin.close()
        job.stdin = None
    for job in jobs:
        finish(job)
