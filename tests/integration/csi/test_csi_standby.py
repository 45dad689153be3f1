"""Volumes survive the end of the CSI driver or of its standby."""

import errno
import glob
import os
import random
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import acached
import handover
from acached import wait_for
from csi_standby import (Pod, Site, descriptors, fuse_children, supervisors,
                         watch_for_two_servers)
from csi_volumes import read, write

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def long(test):
    return pytest.mark.long(pytest.mark.timeout(600)(test))


@pytest.fixture
def site(cluster):
    return Site(cluster)


def terminate(*processes):
    for process in processes:
        os.kill(process.pid, signal.SIGTERM)


def wait_logged(process, text):
    wait_for(text, lambda: text in process.log())


def read_data(top):
    acached.forget_pages(top, ["data"])
    with open(os.path.join(top, "data"), "rb") as f:
        assert f.read() == handover.Jobs.DATA


def restart_as(process, program):
    usual, process.cluster.program = process.cluster.program, program
    try:
        process.restart()
    finally:
        process.cluster.program = usual


def test_a_job_survives_the_driver_and_the_standby(site):
    driver, standby = site.start().driver, site.standby
    with Pod(site.publish("a")) as pod:
        site.wait_protected()
        driver.kill()
        pod.advance()
        assert standby.probe()[0] == 503
        site.wait_unprotected(standby)
        driver.restart()
        site.wait_protected()
        standby.kill()
        site.wait_unprotected(driver)
        standby.restart()
        site.wait_protected()
        assert standby.probe()[0] == 200
        driver.stop()
        pod.advance()
        driver.restart()
        site.wait_protected()
        for pid in site.cluster.pids():
            assert site.token not in " ".join(acached.argv_of(pid))
    site.unpublish("a")
    site.wait_empty()
    assert "role=fuse volume=/team " in driver.log()
    for process in driver, standby:
        assert site.token not in process.log()
        process.stop()
    assert not site.cluster.admin_json("identity list")


def test_a_volume_keeps_its_directory_after_a_rename(site):
    driver = site.start().driver
    team = site.publish("team")
    os.mkdir(team + "/run")
    write(team + "/run/old", b"old")
    top = site.publish("run", "/team/run")
    site.wait_protected(2)
    os.rename(team + "/run", team + "/finished")
    os.mkdir(team + "/run")
    assert os.listdir(top) == ["old"]
    driver.kill()
    write(top + "/new", b"new")
    assert sorted(os.listdir(team + "/finished")) == ["new", "old"]
    assert os.listdir(team + "/run") == []


@long
@pytest.mark.failover
def test_pauses_are_short_and_locks_are_kept(site):
    driver = site.start().driver
    other = site.cluster.fuse_node("other", "-o", "writable")
    with Pod(site.publish("a"), "lock") as pod:
        for end in driver.stop, driver.kill, site.terminate_all_of_the_driver:
            end()
            until = time.monotonic() + 7  # longer than a lock's lease
            while time.monotonic() < until:
                pod.advance()
                assert handover.is_locked(other.at("team", "job.lock"))
            driver.restart()
            site.wait_protected()
        assert handover.is_locked(other.at("team", "job.lock"))
    print("longest pause: %.2f s" % pod.pause)
    assert pod.pause < 3


@long
def test_both_are_terminated_at_once(site):
    driver, standby = site.start().driver, site.standby
    with Pod(site.publish("a")) as pod:
        site.wait_protected()
        terminate(driver, standby)
        # The standby has either stayed, or left before it heard of the driver.
        wait_for("one exits", lambda: not (acached.alive(driver.pid) and
                                           acached.alive(standby.pid)))
        first, second = sorted((driver, standby),
                               key=lambda p: acached.alive(p.pid))
        site.wait_exit(first)
        wait_logged(second, "not exiting until")
        pod.advance()
        first.restart()
        site.wait_exit(second)
        second.restart()
        site.wait_protected()


@long
@pytest.mark.parametrize("last", ["driver", "standby"])
def test_the_last_holder_waits_for_the_other(site, last):
    site.start()
    second = getattr(site, last)
    first = site.standby if last == "driver" else site.driver
    with Pod(site.publish("a")) as pod:
        first.stop()
        terminate(second)
        wait_logged(second, "not exiting until")
        assert second.probe()[0] == 503
        pod.advance()
        first.restart()
        site.wait_exit(second)
        second.restart()
        site.wait_protected()


@long
@pytest.mark.parametrize("reboot", [False, True])
def test_new_volumes_work_after_both_have_died(site, reboot):
    driver, standby = site.start().driver, site.standby
    old = site.publish("old")
    standby.kill()
    driver.kill()
    if reboot:
        for where, _, kind in acached.mounts_below(site.cluster.dir):
            if kind.startswith("fuse"):
                acached.clear_mounts(where)
    standby.restart()
    driver.restart()
    read_data(site.publish("new"))
    site.wait_protected()
    assert driver.metrics().get("acached_csi_lost_mountpoints_total",
                                0) == (not reboot)
    if not reboot:
        with pytest.raises(OSError) as failure:
            read_data(old)
        assert failure.value.errno == errno.ENOTCONN
    site.unpublish("old")
    read_data(site.target("new"))
    site.unpublish("new")
    site.wait_empty()


@long
def test_an_aborted_connection_is_replaced(site):
    site.start().publish("old")
    acached.cut_connections(site.top)
    site.wait_empty()
    read_data(site.publish("new"))
    site.wait_protected()


@long
@pytest.mark.failover
def test_supervisors_and_frozen_processes(site):
    driver, standby = site.start().driver, site.standby
    with Pod(site.publish("a")) as pod:
        for number in signal.SIGKILL, signal.SIGTERM:
            [old] = supervisors(driver)
            os.kill(old, number)
            wait_for("it exits", lambda old=old: not acached.alive(old))
            pod.advance()
            site.wait_protected()
        with site.frozen(driver):
            pod.advance()
            os.kill(supervisors(driver)[0], signal.SIGKILL)
            wait_for("the standby steps in", lambda: fuse_children(standby))
            pod.advance()
        site.wait_protected()
        driver.kill()
        pod.advance()
        with site.frozen(standby):
            driver.restart()
            wait_for("the driver serves", lambda: driver.probe()[0] == 200)
            second = site.publish("b", token=site.new_token())
            driver.kill()
        pod.advance()
        read_data(second)


@long
def test_a_driver_that_cannot_serve_leaves_them_to_the_standby(site):
    driver = site.start().driver
    with Pod(site.publish("a")) as pod:
        driver.stop()
        token = os.path.join(site.top, site.keys()[0], "token")
        os.rename(token, token + ".away")
        with open(token, "w") as f:
            f.write("damaged")
        driver.restart()
        wait_for("it says why", lambda: "cannot be served" in driver.probe()[1])
        pod.advance()
        driver.stop()
        os.replace(token + ".away", token)
        driver.restart()
        site.wait_protected()


@long
@pytest.mark.failover
def test_handover_versions_that_do_not_fit(site):
    driver, standby = site.start().driver, site.standby
    with Pod(site.publish("a")) as pod:
        driver.stop()
        restart_as(driver, handover.next_build())
        site.wait_protected()
        assert "delete the standby's pod" in standby.probe()[1]
        for end in driver.stop, driver.kill:
            end()
            assert not supervisors(standby)
            restart_as(driver, handover.next_build())
            pod.advance()
            site.wait_protected()
        driver.stop()
        driver.restart()
        wait_for("it says why", lambda: "previous image" in driver.probe()[1])
        driver.stop()
        restart_as(driver, handover.next_build())
        site.wait_protected()
        standby.stop()
        restart_as(standby, handover.next_build())
        site.wait_protected()
        assert standby.probe()[0] == 200
        driver.kill()
        pod.advance()


@long
@pytest.mark.parametrize("kernel_resends", [True, False])
@pytest.mark.failover
def test_either_is_killed_at_random_moments(site, kernel_resends):
    """This includes a driver that crashes in a loop."""
    driver, standby = site.driver, site.standby
    if not kernel_resends:
        for process in driver, standby:
            process.env["ACACHED_TEST_NO_RESEND"] = "1"
    site.start()
    seed = int(os.environ.get("CHECKER_SEED", random.getrandbits(32)))
    print("CHECKER_SEED=%d" % seed)
    dice = random.Random(seed)
    with Pod(site.publish("a"), "bulk") as pod, watch_for_two_servers(site):
        for _ in range(20):
            for _ in range(dice.randrange(1, 4)):
                if dice.random() < 0.5:
                    terminate(driver)
                    time.sleep(dice.random() * 0.4)
                if acached.alive(driver.pid):
                    driver.kill()
                time.sleep(dice.random() * 0.2)
                driver.restart(wait=False)
                time.sleep(dice.random() * 0.4)
            driver.wait_ready()
            wait_for("the driver holds it", lambda: driver.metrics().get(
                "acached_csi_mountpoints"))
            standby.kill()
            standby.restart()
            wait_for("the standby holds it", lambda: standby.metrics().get(
                "acached_csi_mountpoints"))
            pod.advance()
        site.wait_protected()
    print("longest pause: %.2f s" % pod.pause)
    assert pod.pause < 10
    site.unpublish("a")
    site.wait_empty()


@long
@pytest.mark.failover
def test_32_mountpoints_move_and_no_more_are_started(site):
    driver = site.start().driver
    for i in range(33):
        handover.Jobs.prepare("%s/team/%d" % (site.cluster.storage, i))
    with ThreadPoolExecutor(4) as pool:
        tops = list(pool.map(
            lambda i: site.publish(str(i), "/team/%d" % i), range(32)))
    assert "csi.max-mountpoints" in driver.refuses(
        "RESOURCE_EXHAUSTED", "NodePublishVolume",
        **site.request("32", "/team/32"))
    with Pod(tops[0]) as first, Pod(tops[31]) as last:
        for end in driver.stop, driver.kill:
            end()
            began = time.monotonic()
            for top in tops:
                read_data(top)
            print("%s: all were read after %.2f s" % (
                end.__name__, time.monotonic() - began))
            driver.restart()
            site.wait_protected(32)
    print("longest pause: %.2f s" % max(first.pause, last.pause))
    assert max(first.pause, last.pause) < 10
    for i in range(32):
        site.unpublish(str(i))
    site.wait_empty()


@long
@pytest.mark.failover
def test_without_a_cluster_starts_fail_and_stops_succeed(site):
    driver = site.start().driver
    with open(os.path.join(site.publish("a"), "kept"), "wb") as f:
        f.write(b"acknowledged")
    site.master.kill()
    began = time.monotonic()
    assert "unreachable" in driver.refuses(
        "UNAVAILABLE", "NodePublishVolume", **site.request("b"))
    assert time.monotonic() - began < 16
    site.unpublish("a")
    site.wait_empty()
    site.master.argv += ["--set", "master.listen=" + site.cluster.master]
    site.master.restart()
    with open(os.path.join(site.publish("b"), "kept"), "rb") as f:
        assert f.read() == b"acknowledged"


@long
def test_the_standby_uses_the_masters_of_the_latest_driver(site):
    driver, standby = site.start().driver, site.standby
    with Pod(site.publish("a")) as pod:
        driver.stop()
        site.move_master()
        site.set_master(driver)
        driver.restart()
        site.wait_protected()
        pod.advance()
        for end in driver.kill, driver.stop:
            end()
            pod.advance()
            assert "--master=" + site.cluster.master in acached.argv_of(
                supervisors(standby)[0])
            driver.restart()
            site.wait_protected()


@long
@pytest.mark.failover
def test_handovers_need_no_master(site):
    driver = site.start().driver
    with Pod(site.publish("a")) as pod:
        site.master.kill()
        for end in driver.stop, driver.kill:
            end()
            wait_for("the standby serves", lambda: fuse_children(site.standby))
            driver.restart()
            site.wait_protected()
        site.master.argv += ["--set", "master.listen=" + site.cluster.master]
        site.master.restart()
        pod.advance()


@long
def test_a_tenant_cannot_keep_the_driver_from_becoming_ready(site):
    """One volume has lost its directory, and another its token."""
    driver = site.start().driver
    team = site.publish("team")
    os.mkdir(team + "/gone")
    site.publish("gone", "/team/gone")
    os.rmdir(team + "/gone")
    revoked = site.publish("revoked", token=site.new_token("--name", "r"))
    site.cluster.admin("token revoke", "r")
    for end in driver.stop, driver.kill:
        end()
        read_data(team)
        driver.restart()
        site.wait_protected(3)
    with pytest.raises(PermissionError):
        read_data(revoked)


@long
def test_a_running_volume_outlives_the_ttl_of_its_token(site):
    def wait_renewed():
        [file] = glob.glob(site.top + "/*/fuse/*/credential")
        before = read(file)
        wait_for("a new certificate", lambda: read(file) != before, 60)

    site.master.kill()
    site.master.argv += ["--set", "master.listen=" + site.cluster.master,
                         "--set", "cluster.credential-life=10s"]
    site.master.restart()
    driver = site.start().driver
    token = site.new_token("--path", "/team", "--name", "short", "--ttl", "20s")
    top = site.publish("a", token=token)
    with Pod(top) as pod:
        site.wait_protected()
        wait_for("the token has expired", lambda: "expired" in
                 site.cluster.admin("token list").stdout, 60)
        for end in driver.stop, driver.kill:
            end()
            pod.advance()
            wait_renewed()
            driver.restart()
            site.wait_protected()
            wait_renewed()
            pod.advance()
            read_data(top)
        site.publish("a", token=token)
        assert "expired" in driver.refuses(
            "PERMISSION_DENIED", "NodePublishVolume",
            **site.request("new", token=token))
    site.cluster.admin("token revoke", "short")
    wait_for("the volume is refused", lambda: "refuses" in driver.call(
        "NodeGetVolumeStats", volume_id="a",
        volume_path=top)["volume_condition"]["message"])


@long
@pytest.mark.parametrize("attributes", [{"profile": "dataset"},
                                        {"readOnly": "true"}])
def test_read_only_volumes_survive(site, attributes):
    driver = site.start().driver
    top = site.publish("a", **attributes)
    with Pod(top, "read") as pod:
        for end in driver.stop, driver.kill:
            end()
            pod.advance()
            assert os.listdir(top) == ["data"]
            driver.restart()
            site.wait_protected()


@long
@pytest.mark.failover
def test_a_frozen_server_is_replaced_only_when_it_has_died(site):
    driver, standby = site.start().driver, site.standby
    with Pod(site.publish("a")) as pod, watch_for_two_servers(site):
        site.wait_protected()
        driver.signal(signal.SIGSTOP)
        time.sleep(2)  # The standby waits 1 s for an unserved mountpoint.
        assert not supervisors(standby)
        driver.kill()
        pod.advance()


@long
@pytest.mark.failover
def test_the_next_driver_completes_a_stop(site):
    driver = site.start().driver
    write(site.publish("a") + "/kept", b"acknowledged")
    site.wait_protected()
    os.kill(fuse_children(driver)[0], signal.SIGSTOP)
    with ThreadPoolExecutor(1) as pool:
        pool.submit(site.unpublish, "a")
        wait_logged(driver, "shutting down")
        driver.kill()
    wait_for("the standby steps in", lambda: fuse_children(site.standby))
    driver.restart()
    site.wait_empty()
    site.wait_protected(0)
    assert read(site.publish("b"), "kept") == b"acknowledged"


@long
def test_a_job_survives_the_unmount_of_the_shared_mountpoint(site):
    driver = site.start().driver
    with Pod(site.publish("a")) as pod:
        site.wait_protected()
        subprocess.run(["umount", "--lazy", "%s/%s/mnt" % (
            site.top, site.keys()[0])], check=True)
        for end in driver.stop, driver.kill:
            end()
            driver.restart()
            site.wait_protected()
            pod.advance()
    site.unpublish("a")
    site.wait_empty()
    read_data(site.publish("b"))


@long
def test_only_the_servers_are_left_to_the_oom_killer(site):
    """A plain file stands in for the score, since lowering the real one needs
    CAP_SYS_RESOURCE."""
    for process in site.driver, site.standby:
        write("%s/%s.score" % (site.cluster.dir, process.host.name), b"700\n")
        process.host.setup = (
            "mount --make-rprivate /proc && "
            "mount --bind %s/%s.score /proc/$$/oom_score_adj"
            % (site.cluster.dir, process.host.name))
    top = site.start().publish("a")
    site.wait_protected()
    for process in site.driver, site.standby:
        read_data(top)
        assert read(site.cluster.dir, process.host.name + ".score") == b"-1000"
        [server] = fuse_children(process)
        assert read("/proc/%d/oom_score_adj" % server) == b"700\n"
        if process is site.driver:
            process.kill()


@long
def test_no_descriptor_or_process_is_leaked(site):
    driver, standby = site.start().driver, site.standby

    def cycle(other):
        top = site.publish("a")
        site.wait_protected()
        for end in other.stop, other.kill:
            end()
            read_data(top)
            other.restart()
            site.wait_protected()
        site.unpublish("a")
        site.wait_empty()
        site.wait_protected(0)

    for process, other in (standby, driver), (driver, standby):
        cycle(other)
        before = descriptors(process)
        assert not [name for name in before if "fuse" in name]
        for _ in range(3):
            cycle(other)
        wait_for("nothing is left", lambda p=process, n=len(before): (
            len(descriptors(p)) <= n and not acached.descendants(p.pid)))
