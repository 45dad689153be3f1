"""A cluster on three hosts, and the verdict on its health as each of the places
that show it gives it."""

import concurrent.futures
import html
import json
import os
import re
import shutil
import signal
import subprocess

import yaml

import acached
import quorum
from web_ui import Web, undocumented

RULES = os.path.join(acached.TOP, "contrib/prometheus/acached-alerts.yml")
DASHBOARD = os.path.join(acached.TOP, "contrib/grafana/acached.json")
HEALTH_METRICS = "acached_(cluster_|master_leads)"
VERDICTS = ("healthy", "degraded", "down")


def summary(health):
    """The verdict and the faults; None if a process was too slow to tell."""
    return health and (health["verdict"],
                       {r["fault"] for r in health["reasons"]})


def is_running(node):
    return node.started.process.poll() is None


def stop(node):
    """Stops the node cleanly."""
    os.kill(node.pid, signal.SIGTERM)
    assert node.started.process.wait(60) == 0
    node.cluster.started.remove(node.started)


class Site:
    """Three masters, worker 1 on node1 and worker 2 on node2.  The web UI runs
    next to worker 1, and commands run as on that worker's node."""

    def __init__(self, cluster, hosts):
        self.cluster = cluster
        self.masters = quorum.Masters(cluster, hosts=hosts.all)
        first = self.masters["first"]
        for name, node in self.masters.nodes.items():
            join = [] if node is first else ["--join", first.address]
            self.masters.start(name, *join, "--set",
                               "master.http=%s:0" % node.host.address,
                               "--set", "replication.durable=1")
        self.masters.wait_voters(3)
        self.worker1 = cluster.worker_node(
            "w1", "--set", "api.web=%s:0" % hosts[0].address,
            "--set", "http.plain=api.web",
            "--set", "worker.capacity=100M", host=hosts[0])
        acached.wait_for("worker 1", lambda: self.report().get("workers"), 60)
        self.worker2 = cluster.worker_node(
            "w2", "--set", "worker.capacity=100M", host=hosts[1])

    def report(self):
        p = self.masters.run("admin", "report", "--json", check=False)
        return json.loads(p.stdout)

    def workers(self):
        return [(w["id"], w["host"], w["live"])
                for w in self.report().get("workers", ())]

    def leader(self):
        return self.masters[self.masters.leader()]

    def followers(self):
        leader = self.leader()
        return [n for n in self.masters.nodes.values() if n is not leader]

    # Each of the following methods returns whether its place shows `verdict`
    # and `faults`, or else what it shows.  `names` must occur in the reasons.

    def in_status(self, verdict, faults, names):
        node = self.worker1 if is_running(self.worker1) else self.leader()
        env = self.cluster.env()
        del env["ACACHED_CLUSTER_KEY_FILE"]  # The node knows where its key is.
        p = self.cluster.run("status", node.state, check=False, env=env)
        shown = p.stdout.partition("  cluster: ")[2]
        return (p.returncode == (4 if "no_leader" in faults else 0) and
                shown.startswith(verdict + "\n") and
                shown.count("\n") == 1 + len(faults) and
                all(name in shown for name in names)) or p

    def in_status_json(self, verdict, faults, names):
        node = self.worker1 if is_running(self.worker1) else self.leader()
        p = self.cluster.run("status", "--json", node.state, check=False)
        shown = [summary(role.get("health")) for role in json.loads(p.stdout)]
        return (shown and all(s == (verdict, faults) for s in shown)) or p

    def in_doctor(self, verdict, faults, names):
        p = self.masters.run("admin", "doctor", "--json", check=False)
        checks = json.loads(p.stdout)
        lines = [c for c in checks if c["check"] == "health"]
        cluster, = [c for c in checks if c["check"] == "cluster"]
        healthy = verdict == "healthy"
        return (len(lines) == max(len(faults), 1) and
                all(c["found"].startswith(verdict) and
                    summary(c["health"]) == (verdict, faults) and
                    (c["level"] == "ok") == healthy and
                    bool(c["mend"]) != healthy for c in lines) and
                (cluster["level"] == "ok") == healthy and
                (verdict != "down" or p.returncode == 1)) or p

    def in_report(self, verdict, faults, names):
        p = self.masters.run("admin", "report", check=False)
        order = "health: +%s\n(reason: .*; .*\n){%d}" % (verdict, len(faults))
        if "no_leader" not in faults:
            order += r"(master .*\n){3}(worker .*\n(  .*\n)*)+cluster:"
        return (bool(re.match(order, p.stdout)) and
                (p.returncode == 1) == ("no_leader" in faults) and
                all(name in p.stdout for name in names)) or p

    def in_report_json(self, verdict, faults, names):
        report = self.report()
        return (summary(report["health"]) == (verdict, faults) and
                ("error" in report) == ("no_leader" in faults)) or report

    def in_web_ui(self, verdict, faults, names):
        if not is_running(self.worker1):
            return True
        with open(self.cluster.key) as f:
            web = Web(self.cluster, self.worker1.ready["api.web"],
                      "Bearer " + f.read())
        page = html.unescape(web.send_once("GET", "/").body.decode())
        answer = web.send_once("GET", "/api/v1/cluster")
        doc = json.loads(answer.body)
        assert not undocumented("cluster" if answer.status == 200 else "error",
                                doc)
        order = ["The cluster is " + verdict]
        if "no_leader" not in faults:
            order += ["<h2>Masters", "<h2>Workers", "Hit ratio", "<h2>Jobs"]
        return (summary(doc.get("health")) == (verdict, faults) and
                bool(re.search(".*".join(order), page, re.S)) and
                all(name in page for name in names)) or doc.get("health")

    def scrape(self):
        """The health metrics of each master; None for one that is dead."""
        found = {}
        for name, node in self.masters.nodes.items():
            try:
                found[name] = {k: v for k, v in node.metrics("master").items()
                               if re.match(HEALTH_METRICS, k)}
            except OSError:
                found[name] = None
        return found

    def in_metrics(self, verdict, faults, names):
        up = [m for m in self.scrape().values() if m]
        deciding = [m for m in up if m["acached_master_leads"]] or up
        expected = {'acached_cluster_health{verdict="%s"}' % verdict,
                    *('acached_cluster_faults{fault="%s"}' % f for f in faults)}
        return all({k for k, v in m.items() if v and "{" in k} == expected
                   for m in deciding) or deciding

    def in_alerts(self, verdict, faults, names):
        """Has promtool evaluate the alerts and the dashboard's panel, as if the
        current metrics had lasted for ten minutes."""
        if not shutil.which("promtool"):
            return True
        series = []
        for name, metrics in self.scrape().items():
            own = 'job="acached",cluster="c",role="master",instance="%s"' % name
            for key, value in {"up": bool(metrics), **(metrics or {})}.items():
                metric, _, labels = key.rstrip("}").partition("{")
                series.append({"series": "%s{%s,%s}" % (metric, own, labels),
                               "values": "%dx10" % value})
        with open(DASHBOARD) as f:
            panel, = [p["targets"][0]["expr"] for p in json.load(f)["panels"]
                      if p["title"] == "Health"]
        value = VERDICTS.index(verdict)
        firing = [] if verdict == "healthy" else [{
            "labels": '{alertname="AcachedCluster%s"}' % verdict.title(),
            "value": 1}]
        path = os.path.join(self.cluster.dir, "rules-test.yml")
        with open(path, "w") as f:
            yaml.safe_dump({"rule_files": [RULES], "tests": [{
                "interval": "1m", "input_series": series, "promql_expr_test": [
                    {"eval_time": "10m", "exp_samples": firing,
                     "expr": 'count by (alertname) (ALERTS{alertstate="firing",'
                             'alertname=~"AcachedCluster.*"})'},
                    {"eval_time": "10m", "expr": panel.replace("$cluster", "c"),
                     "exp_samples": [{"labels": "{}", "value": value}]}]}]}, f)
        p = subprocess.run(["promtool", "test", "rules", path], text=True,
                           capture_output=True, timeout=120)
        return p.returncode == 0 or p

    def expect(self, verdict, *faults, names=()):
        """Waits until every place shows this verdict for these reasons."""
        expected = verdict, set(faults), names

        def wait(place):
            shown = []

            def agrees():
                shown[:] = [place(*expected)]
                return shown[0] is True
            try:
                acached.wait_for(place.__name__, agrees, 90, 0.2)
            except AssertionError as e:
                raise AssertionError("%s: expected %s, found %s" % (
                    e, expected, shown)) from None

        wait(self.in_metrics)  # the cheapest one to poll
        places = (self.in_status, self.in_status_json, self.in_doctor,
                  self.in_report, self.in_report_json, self.in_web_ui,
                  self.in_alerts)
        with concurrent.futures.ThreadPoolExecutor(len(places)) as pool:
            list(pool.map(wait, places))
