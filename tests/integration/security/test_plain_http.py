"""The web UI and WebHDFS take secret keys, so without HTTPS they stay on
loopback unless http.plain names them."""

import os
import socket
from pathlib import Path

import pytest

import certificates
import released
from handover import Installed, hand_over
from rgw import free_ports

SECRET_KEYS = {"api.web", "api.webhdfs"}
ALL = {*SECRET_KEYS, "api.s3", "api.http"}


def accepts(host, port):
    with socket.socket() as s:
        return s.connect_ex((host, port)) == 0


def ports_of(cluster):
    lines = Path(cluster.state, "api/address").read_text().split()
    return {line.partition("=")[0]: int(line.rpartition(":")[2])
            for line in lines}


def on_all_addresses(cluster):
    """Only a socket for all addresses accepts a connection to 127.0.0.2."""
    ports = ports_of(cluster)
    assert all(accepts("127.0.0.1", port) for port in ports.values())
    return {key for key, port in ports.items() if accepts("127.0.0.2", port)}


@pytest.mark.parametrize("plain, https, limited", [
    ("", False, SECRET_KEYS), ("api.s3,api.web", False, {"api.webhdfs"}),
    ("api.webhdfs", False, {"api.web"}), ("", True, set())])
def test_secret_keys_need_https_or_a_choice(cluster, plain, https, limited):
    more = [f"--set={key}=0.0.0.0:0" for key in ALL]
    if https:
        ca = certificates.Authority(os.path.join(cluster.dir, "ca"))
        more += certificates.settings(ca.issue("first"))
    cluster.start(*more, "--set=http.plain=" + plain, mountpoint=False)
    assert on_all_addresses(cluster) == ALL - limited
    said = cluster.log_text()
    assert {key for key in ALL if f"add {key} to http.plain" in said} == limited
    doctor = cluster.admin("doctor", check=False).stdout
    assert https or "HTTPS" in doctor
    assert plain or ("only on loopback" in doctor) != https


@pytest.mark.parametrize("web, webhdfs, hosts", [
    ("[::]", "192.0.2.1", ["127.0.0.1", "127.0.0.1"]),
    ("127.0.0.2", "[::ffff:192.0.2.1]", ["127.0.0.2", "127.0.0.1"])])
def test_only_other_addresses_are_replaced(cluster, web, webhdfs, hosts):
    ports = free_ports(2)
    cluster.start(f"--set=api.web={web}:{ports[0]}",
                  f"--set=api.webhdfs={webhdfs}:{ports[1]}", mountpoint=False)
    assert [cluster.ready["api.web"], cluster.ready["api.webhdfs"]] == [
        f"{host}:{port}" for host, port in zip(hosts, ports, strict=True)]


def test_the_other_listeners_keep_their_ports(cluster):
    port = free_ports(1)[0]
    cluster.start(f"--set=api.web=192.0.2.1:{port}",
                  f"--set=api.webhdfs={port}", mountpoint=False)
    assert ports_of(cluster) == {"api.webhdfs": port}
    assert f"is off, since 127.0.0.1:{port} is in use" in cluster.log_text()


def test_an_upgrade_closes_them_and_keeps_their_ports(cluster):
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    config = Path(cluster.dir, "acached.conf")
    settings = "".join(f"{key}: 0.0.0.0:0\n" for key in ALL)
    config.write_text(settings)
    installed = Installed(cluster)
    installed.install(old)
    cluster.start("--config", str(config), mountpoint=False)
    ports = ports_of(cluster)

    hand_over(cluster, installed, cluster.program)
    assert on_all_addresses(cluster) == ALL - SECRET_KEYS
    assert "add api.web to http.plain" in cluster.log_text()
    config.write_text(settings + "http.plain: api.web, api.webhdfs\n")
    cluster.run("restart", cluster.state)
    assert on_all_addresses(cluster) == ALL
    assert all(ports_of(cluster)[key] == ports[key] for key in SECRET_KEYS)
