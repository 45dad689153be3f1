"""The rendered chart under a model of how Karpenter removes a node.

Karpenter taints the node, and neither evicts nor awaits pods that tolerate the
taint.  It evicts the others in rounds, those of DaemonSets too, and switches
the node off after the last round.  The model follows the source of Karpenter
1.9, and has not been compared with a running one.
"""

import json
import shutil

import kubernetes
import pytest
from test_chart import HELM, pod_specs, render

pytestmark = pytest.mark.skipif(not HELM, reason="helm is not installed")

# As (key, value, effect).  The second one is from before Karpenter 1.0.
TAINTS = [("karpenter.sh/disrupted", "", "NoSchedule"),
          ("karpenter.sh/disruption", "disrupting", "NoSchedule")]
ANY = {"operator": "Exists"}
TEAM = {"key": "team", "value": "a", "effect": "NoSchedule"}


def tolerating(*tolerations):
    return {"worker.tolerations": list(tolerations),
            "csi.tolerations": list(tolerations)}


# With these values, the user does not exempt the worker from eviction.
ORDINARY = {
    "defaults": {},
    "no tolerations": tolerating(),
    "own toleration": tolerating(TEAM),
    "any NoExecute": tolerating({**ANY, "effect": "NoExecute"}),
    "other value": tolerating({"key": TAINTS[0][0], "value": "other"}),
    "surge": {"worker.maxSurge": 1},
    "worker's class": {"worker.priorityClassName": "high"},
    "no class": {**tolerating(TEAM), "csi.priorityClassName": ""},
    "driver's class": {**tolerating(TEAM), "csi.priorityClassName": "high",
                       "worker.priorityClassName": "system-cluster-critical"}}
VALUES = {
    **ORDINARY,
    "any taint": {**tolerating(ANY), "master.tolerations": [ANY]},
    "any NoSchedule": tolerating({**ANY, "key": "", "effect": "NoSchedule"}),
    "Karpenter's taints": tolerating(
        *[{"key": key, "value": value} for key, value, _ in TAINTS]),
    "older than the guard": {"guard": None}}


def tolerates(spec, key, value, effect):
    return any(t.get("key", "") in ("", key) and
               t.get("effect", "") in ("", effect) and
               (t.get("operator") == "Exists" or t.get("value", "") == value)
               for t in spec.get("tolerations", []))


def node_pods(values):
    """Returns {name: spec} for a node that runs a job."""
    objects = render(values)
    pods = {name: pod_specs(objects)["acached-" + name]
            for name in ("worker", "csi", "standby")}
    if guard := objects.get(("PodTemplate", "acached-guard")):
        pods["guard"] = guard["template"]["spec"]
    return {**pods, "job": {}}


def eviction_rounds(pods, taint):
    rounds = {}
    for name, spec in pods.items():
        is_critical = spec.get("priorityClassName", "").startswith("system-")
        has_daemonset = name != "job"  # The guard's second owner counts.
        if not tolerates(spec, *taint):
            rounds.setdefault((is_critical, has_daemonset), set()).add(name)
    return [rounds[rank] for rank in sorted(rounds)]


@pytest.mark.parametrize("case", VALUES)
def test_the_worker_and_the_driver_outlive_the_guard(case):
    pods = node_pods(VALUES[case])
    for taint in TAINTS:
        assert eviction_rounds(pods, taint) == [{"job"}, {"guard"}]


@pytest.mark.parametrize("case", ORDINARY)
def test_without_a_guard_the_worker_stops_after_the_jobs(case):
    pods = node_pods({**ORDINARY[case], "guard.enabled": False})
    for taint in TAINTS:
        assert eviction_rounds(pods, taint) == [{"job"}, {"worker"}]


@pytest.mark.parametrize("guard", [True, False])
@pytest.mark.parametrize("toleration", [TEAM, ANY])
def test_pods_run_on_the_nodes_that_the_user_chose(guard, toleration):
    pods = node_pods({**tolerating(toleration), "guard.enabled": guard})
    for name in ("worker", "csi", "standby"):
        assert tolerates(pods[name], "team", "a", "NoSchedule")
        assert tolerates(pods[name], "team", "b", "NoSchedule") == \
            (toleration == ANY)


@pytest.mark.parametrize("values", [
    tolerating(TEAM), tolerating(ANY, TEAM),
    {**tolerating(ANY), "master.tolerations": [TEAM]}])
def test_a_guard_fits_elsewhere_if_all_nodes_are_tainted(values):
    """Otherwise Cluster Autoscaler would remove no node."""
    guard = node_pods(values)["guard"]
    assert tolerates(guard, "team", "a", "NoSchedule")
    assert tolerates(guard, "other", "", "NoExecute")


def test_a_running_standby_keeps_its_tolerations(tmp_path, monkeypatch):
    """Helm 4 would wait until the user has deleted the standby's pods."""
    assert node_pods({})["standby"]["tolerations"] == [ANY]
    old = {"image": "acached:0.4.0", "pullPolicy": "Always", "resources": {},
           "podLabels": {}, "podAnnotations": {}}
    values = {**tolerating(TEAM), "global.standby": {
        "status": {"numberReady": 1},
        "metadata": {"annotations": {"acached/settings": json.dumps(old)}}}}
    chart = shutil.copytree(kubernetes.CHART, tmp_path / "acached")
    helpers = chart / "templates/_pods.tpl"
    helpers.write_text(helpers.read_text().replace(
        'lookup "apps/v1" "DaemonSet" .Release.Namespace $name',
        ".Values.global.standby"))
    monkeypatch.setattr(kubernetes, "CHART", chart)
    assert node_pods(values)["standby"]["tolerations"] == [TEAM]
    upgraded = node_pods({**values, "standby.upgrade": True})
    assert tolerates(upgraded["standby"], *TAINTS[0])
