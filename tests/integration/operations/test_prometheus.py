"""The alerts in contrib/prometheus and the dashboard in contrib/grafana, tested
with promtool and with a Prometheus that scrapes a real cluster."""

import json
import math
import os
import re
import shutil
import signal
import subprocess
import urllib.error
import urllib.parse
import urllib.request

import pytest
import yaml

import acached
import s3_gateway
from rgw import free_ports
from process import die_with_parent

RULES = os.path.join(acached.TOP, "contrib/prometheus/acached-alerts.yml")
SAMPLE = os.path.join(acached.TOP, "contrib/prometheus/prometheus.yml")
DASHBOARD = os.path.join(acached.TOP, "contrib/grafana/acached.json")

needs_prometheus = pytest.mark.skipif(
    not shutil.which("prometheus") or not shutil.which("promtool"),
    reason="no Prometheus (contrib/install-deps --test)")


def read(path):
    with open(path) as f:
        return f.read()


def write_yaml(path, value):
    with open(path, "w") as f:
        yaml.safe_dump(value, f)
    return path


def alerts():
    return {r["alert"]: r
            for r in yaml.safe_load(read(RULES))["groups"][0]["rules"]}


def promtool(*argv):
    p = subprocess.run(["promtool", *argv], capture_output=True, text=True,
                       timeout=120)
    assert p.returncode == 0, p.stdout + p.stderr


def test_each_alert_has_a_description_and_a_runbook():
    def sections(page):
        return {re.sub(r"[^a-z -]", "", title.lower()).replace(" ", "-")
                for title in re.findall(r"^###? (.*)", read(os.path.join(
                    acached.TOP, "doc", page)), re.M)}

    reported = read(os.path.join(acached.TOP,
                                 "doc/reference/troubleshooting.md"))
    assert set(re.findall(r"`(Acached\w+)`", reported)) == set(alerts())
    for name, rule in alerts().items():
        output = rule["annotations"]
        assert output["summary"] and output["description"], name
        page, section = output["runbook"].split("#")
        assert section in sections(page), name


# WELL is a healthy cluster, sampled every minute for an hour.  For each alert,
# CASES has the deviation that must fire it and a near miss that must not.
ROLES = {"m1": "master", "m2": "master", "w": "worker", "f": "fuse", "a": "api",
         "d": "csi", "s": "standby"}
REGISTERED, CONNECTED = "acached_csi_registered", "acached_csi_peer_connected"
UNPROTECTED = "acached_csi_unprotected_mountpoints"
VOLUME_UP = 'acached_csi_volume_up volume="k"'
WELL = {
    **{(i, "up"): "1x60" for i in ROLES},
    ("m1", "acached_master_leads"): "1x60",
    ("m2", "acached_master_leads"): "0x60",
    ("m1", "acached_workers"): "1x60",
    ("m2", "acached_workers"): "0x60",
    ("w", 'acached_ufs_requests_total status="2xx"'): "0+100x60",
    ("a", 'acached_api_requests_total status="2xx"'): "0+100x60",
    ("w", CONNECTED): "0x60",
    ("s", REGISTERED): "0x60",
    ("d", REGISTERED): "1x60",
    ("d", CONNECTED): "1x60",
    ("s", CONNECTED): "1x60",
}
BRIEFLY = "1x58 0 1"
DOWN = 'acached_cluster_health verdict="down"'
DEGRADED = 'acached_cluster_health verdict="degraded"'
HIT, MISS, OVERFLOW = (("m1", 'acached_mount_%s_bytes_total mount="#1"' % name)
                       for name in ("hit", "miss", "overflow"))
CASES = {
    "AcachedClusterDown": (
        {("m1", DOWN): "0x30 1x30"},
        # A master that is cut off from the leader does not decide.
        {("m2", DOWN): "0x30 1x30"}),
    "AcachedClusterDegraded": (
        {("m1", DEGRADED): "0x30 1x30"}, {("m1", DEGRADED): "0x57 1x3"}),
    "AcachedNoLeader": (
        {("m1", "acached_master_leads"): "1x30 0x30"},
        {("m1", "acached_master_leads"): "1x30 0x30",
         ("m2", "acached_master_leads"): "0x31 1x29",
         ("m2", "acached_workers"): "0x31 1x29"}),
    "AcachedNoMaster": (
        {key: "1x30 stale" for key in WELL if ROLES[key[0]] == "master"},
        {("m2", "up"): "1x30 stale"}),
    "AcachedMasterDown": ({("m2", "up"): "1x30 0x30"}, {("m2", "up"): BRIEFLY}),
    "AcachedWorkerDown": ({("w", "up"): "1x30 0x30"}, {("w", "up"): BRIEFLY}),
    "AcachedMountpointDown": (
        {("f", "up"): "1x30 0x30"}, {("f", "up"): BRIEFLY}),
    "AcachedFacesDown": ({("a", "up"): "1x30 0x30"}, {("a", "up"): BRIEFLY}),
    "AcachedNoWorker": (
        {("m1", "acached_workers"): "1x30 0x30"},
        {("m1", "acached_workers"): BRIEFLY}),
    "AcachedMastersDiffer": (
        {("m1", "acached_masters_differ"): "0x30 1x30"},
        {("m1", "acached_masters_differ"): "0x60"}),
    "AcachedCheckpointsFail": (
        {("m1", 'acached_checkpoints_total result="failed"'): "0+1x60",
         ("m1", 'acached_checkpoints_total result="done"'): "3x60"},
        {("m1", 'acached_checkpoints_total result="failed"'): "0x40 1x20",
         ("m1", 'acached_checkpoints_total result="done"'): "3x41 4x19"}),
    "AcachedStorageFails": (
        {("w", 'acached_ufs_requests_total status="error"'): "0+50x60"},
        {("w", 'acached_ufs_requests_total status="5xx"'): "0+5x60",
         ("w", 'acached_ufs_requests_total status="4xx"'): "0+500x60"}),
    "AcachedFacesFail": (
        {("a", 'acached_api_requests_total status="5xx"'): "0+50x60"},
        {("a", 'acached_api_requests_total status="5xx"'): "0+5x60",
         ("a", 'acached_api_requests_total status="4xx"'): "0+500x60"}),
    "AcachedPersistingFails": (
        {("m1", "acached_persist_steps_failing"): "0x30 2x30"},
        # A stale value on a master that is no longer the leader.
        {("m2", "acached_persist_steps_failing"): "2x60"}),
    "AcachedWriteConflicts": (
        {("m1", "acached_persist_conflicts_total"): "0x55 2x5"},
        {("m1", "acached_persist_conflicts_total"): "2x60"}),
    "AcachedCredentialExpires": (
        {("m1", "acached_credentials_expiring"): "0x30 1x30"},
        {("m1", "acached_credentials_expiring"): "0x57 1x3"}),
    "AcachedWritersWait": (
        {("w", "acached_writes_waiting"): "0x30 2x30"},
        {("w", "acached_writes_waiting"): "0x55 2x5"}),
    "AcachedCacheTooSmall": (
        {HIT: "0+60x60", MISS: "0+40x60", OVERFLOW: "0+40x60"},
        # A first epoch.
        {HIT: "0x60", MISS: "0+100x60", OVERFLOW: "0x60"}),
    "AcachedAuditLinesLost": (
        {("a", 'acached_audit_lines_total result="lost"'): "0x55 9x5"},
        {("a", 'acached_audit_lines_total result="lost"'): "9x60",
         ("a", 'acached_audit_lines_total result="written"'): "0+9x60"}),
    "AcachedCsiDriverDown": (
        {("d", REGISTERED): "1x30 0x30"},
        # An upgrade of the driver.
        {("d", REGISTERED): "1x57 0x3", ("s", CONNECTED): "1x57 0x3"}),
    "AcachedCsiStandbyDown": (
        {("d", CONNECTED): "1x30 0x30"},
        {("d", CONNECTED): "1x57 0x3", ("d", UNPROTECTED): "0x57 2x3"}),
    "AcachedVolumeDown": (
        {("d", VOLUME_UP): "1x30 0x30"}, {("d", VOLUME_UP): BRIEFLY}),
}
# A pod that no longer exists is not a target, so only its peer can tell.
DRIVER_GONE = {("s", CONNECTED): "1x30 0x30", ("s", UNPROTECTED): "0x30 2x30",
               **{("d", metric): "1x30 stale"
                  for metric in ("up", REGISTERED, CONNECTED)}}
NO_LEADER = ["AcachedNoLeader", "AcachedClusterDown"]
ALL_MASTERS_DOWN = {
    **{(m, "up"): "1x57 0x3" for m in ("m1", "m2")},
    ("m1", "acached_master_leads"): "1x57 stale",
    ("m2", "acached_master_leads"): "0x57 stale"}


def rule_test(name, series, firing):
    def selector(instance, words):
        metric, *labels = words.split()
        return '%s{job="acached",cluster="c",instance="%s",role="%s",%s}' % (
            metric, instance, ROLES[instance], ",".join(labels))

    return {
        "name": name, "interval": "1m",
        "input_series": [{"series": selector(*key), "values": values}
                         for key, values in {**WELL, **series}.items()],
        "promql_expr_test": [{
            "expr": 'count by (alertname) (max_over_time('
                    'ALERTS{alertstate="firing"}[1h]))',
            "eval_time": "60m",
            "exp_samples": [{"labels": '{alertname="%s"}' % alert, "value": 1}
                            for alert in firing]}]}


@needs_prometheus
def test_each_alert_fires_alone_and_not_early(workdir):
    promtool("check", "config", SAMPLE)
    promtool("check", "rules", RULES)
    assert set(CASES) == set(alerts())
    tests = [rule_test("well", {}, []),
             rule_test("no master", ALL_MASTERS_DOWN, NO_LEADER),
             rule_test("no pod", {key: "1x30 stale" for key in WELL
                                  if ROLES[key[0]] not in ("csi", "standby")},
                       ["AcachedNoMaster"]),
             rule_test("no driver", DRIVER_GONE, ["AcachedCsiDriverDown"]),
             rule_test("silent driver", {("d", "up"): "1x30 0x30"},
                       ["AcachedCsiDriverDown"]),
             rule_test("unprotected", {("d", UNPROTECTED): "0x30 1x30"},
                       ["AcachedCsiStandbyDown"]),
             rule_test("stalled for one sample", {
                 ("m1", 'acached_persist_stalled cause="no_answer"'): "0x59 1",
                 ("m1", 'acached_persist_stalled cause="lost"'): "0x60"},
                 ["AcachedPersistingFails"]),
             rule_test("failing briefly", {
                 ("m1", "acached_persist_steps_failing"): "0x55 1x5"}, [])]
    for name, (bad, near) in CASES.items():
        tests += [rule_test(name, bad,
                            NO_LEADER if name == NO_LEADER[0] else [name]),
                  rule_test("nearly " + name, near, [])]
    promtool("test", "rules", write_yaml(
        os.path.join(workdir, "tests.yml"),
        {"rule_files": [RULES], "tests": tests}))


class Prometheus:
    """Runs with the sample configuration, but alerts fire without delay."""

    def __init__(self, top, targets):
        config = yaml.safe_load(read(SAMPLE))
        config["global"] = {"scrape_interval": "1s",
                            "evaluation_interval": "1s"}
        for group in config["scrape_configs"][0]["static_configs"]:
            group["targets"] = targets[group["labels"]["role"]]
        rules = yaml.safe_load(read(RULES))
        for rule in rules["groups"][0]["rules"]:
            rule.pop("for", None)
        write_yaml(os.path.join(top, config["rule_files"][0]), rules)
        self.address = "127.0.0.1:%d" % free_ports(1)[0]
        with open(os.path.join(top, "prometheus.out"), "w") as log:
            self.process = subprocess.Popen(
                ["prometheus", "--web.listen-address=" + self.address,
                 "--storage.tsdb.path=" + os.path.join(top, "tsdb"),
                 "--config.file=" + write_yaml(
                     os.path.join(top, "prometheus.yml"), config)],
                stdout=log, stderr=log, preexec_fn=die_with_parent)

    def get(self, path, **query):
        url = "http://%s%s?%s" % (self.address, path,
                                  urllib.parse.urlencode(query))
        with urllib.request.urlopen(url, timeout=30) as answer:
            return answer.read()

    def is_ready(self):
        try:
            return self.get("/-/ready")
        except OSError:
            return False

    def api(self, what, **query):
        try:
            return json.loads(self.get("/api/v1/" + what, **query))["data"]
        except urllib.error.HTTPError as e:
            raise AssertionError("%s: %s" % (query, e.read())) from None

    def has_data(self, query):
        return any(math.isfinite(float(r["value"][1]))
                   for r in self.api("query", query=query)["result"])

    def firing(self):
        return {(a["labels"]["alertname"], a["labels"].get("instance"))
                for a in self.api("alerts")["alerts"] if a["state"] == "firing"}

    def close(self):
        self.process.kill()
        self.process.wait(30)


def test_the_thresholds_of_the_dashboard_have_the_keys_that_grafana_reads():
    found = [p["fieldConfig"]["defaults"].get("thresholds")
             for p in json.loads(read(DASHBOARD))["panels"]
             if "fieldConfig" in p]
    assert {frozenset(t) for t in found if t} == {frozenset(("mode", "steps"))}


def queries():
    """The dashboard's queries as Grafana sends them, plus each selector in them
    and in the rules, because a sum would hide a selector that matches
    nothing."""
    panels = json.loads(read(DASHBOARD))["panels"]
    found = {t["expr"].replace("$cluster", "main")
             .replace("$__rate_interval", "1m")
             for p in panels for t in p.get("targets", [])}
    for query in list(found) + [r["expr"] for r in alerts().values()]:
        found.update(re.findall(r"\w+{[^}]*}", query))
    # The cluster has no CSI driver, but every role exports all metrics,
    # except for the one that test_csi_operator.py checks.
    return {re.sub('role="(csi|standby)"', 'role="worker"', q) for q in found
            if "acached_csi_volume_up" not in q}


@needs_prometheus
def test_a_real_cluster_fills_the_dashboard_and_a_dead_worker_alerts(
        cluster, workdir):
    roles = ("master", "worker", "fuse", "api")
    gateway = s3_gateway.Gateway(cluster, *[word for role in roles for word in (
        "--set", role + ".http=127.0.0.1:0")])
    cluster.key = os.path.join(cluster.state, "cluster.key")
    cluster.master = cluster.ready["master"]
    second = cluster.worker_node("w2")
    cluster.wait_workers(2)
    targets = {role: [cluster.ready[role + ".http"]] for role in roles}
    targets["worker"].append(second.ready["worker.http"])
    empty = queries()
    assert len(empty) > 60
    names = ("f%d" % i for i in range(10000))

    def work_and_ask():
        name = next(names)
        with open(os.path.join(cluster.storage, "cold-" + name), "wb") as f:
            f.write(b"c" * 5000)
        cluster.fs("syncMetadata", "/data")
        with open(gateway.at("data", "cold-" + name), "rb") as f:
            assert f.read() == b"c" * 5000
        gateway.s3.put_object(Bucket="data", Key=name, Body=b"w" * 5000)
        assert gateway.s3.get_object(
            Bucket="data", Key=name)["Body"].read() == b"w" * 5000
        empty.difference_update([q for q in empty if prometheus.has_data(q)])
        return not empty

    prometheus = Prometheus(workdir, targets)
    try:
        acached.wait_for("Prometheus is ready", prometheus.is_ready, 60, 0.1)
        try:
            acached.wait_for("each query gives data", work_and_ask, 90, 0.5)
        finally:
            print("without data:", *sorted(empty), sep="\n")
        acached.wait_for("every rule is evaluated, and none fires", lambda: all(
            r["health"] == "ok" and r["state"] == "inactive" for r in
            prometheus.api("rules")["groups"][0]["rules"]), 60, 0.2)
        # Unpersisted data on that worker would fire another alert.
        cluster.fs("persist", "/data")
        second.signal(signal.SIGTERM)  # The leader notices that at once.
        acached.wait_for("its alert fires", lambda: prometheus.firing() == {
            ("AcachedWorkerDown", second.ready["worker.http"]),
            ("AcachedClusterDegraded", None)}, 60, 0.2)
    finally:
        prometheus.close()


def test_requests_to_a_storage_are_counted_by_their_priced_kinds(
        cluster, bucket):
    bucket.put("d/old", b"o" * 1000)
    cluster.start("-o", "writable")
    cluster.mount_s3("/b", bucket.name, bucket.proxy.endpoint, "--writable")
    cluster.fs("stat", "/b/d/none", check=False)
    assert read(cluster.at("b/d/old")) == "o" * 1000
    with open(cluster.at("b/d/new"), "wb") as f:
        f.write(b"n" * 7000)
    os.unlink(cluster.at("b/d/old"))
    cluster.fs("persist", "/b")

    def counted(prefix):
        sums = {}
        for numbers in cluster.admin_json("metrics", prefix).values():
            for name, n in numbers.items():
                kind = name.partition('="')[2].rstrip('"}')
                sums[kind] = sums.get(kind, 0) + n
        return {kind: n for kind, n in sums.items() if n}

    def agree():
        ours = counted("acached_ufs_calls_total")
        print(ours, bucket.proxy.counts()["requests"])
        return ours == bucket.proxy.counts()["requests"] and ours

    assert {"get", "list", "put"} <= set(
        acached.wait_for("the proxy has counted the same", agree, 20, 0.2))
    assert counted("acached_ufs_written_bytes_total")[""] >= 7000
