"""The Helm chart without a cluster: what it renders, and what it refuses."""

import base64
import json
import os
import shutil
import subprocess

import acached
import kubernetes
import kubernetes_node
import pytest
import yaml

HELM = shutil.which("helm", path=kubernetes_node.PATH)
pytestmark = pytest.mark.skipif(not HELM, reason="helm is not installed")

MINIMAL = {"storage": {"uri": "s3://pictures", "secret": "keys"}}
ODD = 'a "b": {c} #d \'$e\\'
EVERYTHING = {
    "image": {"repository": "registry:5000/x/acached", "tag": 20270101},
    "imagePullSecrets": [{"name": "123"}], "clusterDomain": "k8s.example",
    "storage.options": {"s3": {"region": ODD}, "umask": "022"},
    "storages.web": {"uri": "https://example.org/" + ODD},
    "serviceAccount": {"roleArn": "arn:aws:iam::1:role/r",
                       "annotations": {"a/b": ODD}},
    "volumes.vision": {"namespace": "123", "name": "true", "path": "/" + ODD,
                       "readOnly": True, "tokenSecret": "null"},
    "storageClass.enabled": True, "networkPolicy.enabled": True,
    "prometheus": {"podMonitor": {"enabled": True}, "rules": {"enabled": True}},
    "gateways.s3.onWorkers": True,
    "gateways.tlsSecret": "https", "clusterKey.existingSecret": "my-key",
    "config": {"replication": {"durable": 2}, "log.level": "warn"},
    "master": {"replicas": 5, "podLabels": {"team": "1"},
               "persistence": {"nodes": ["a", "b"]}},
    "worker": {"config": {"worker.encrypt-contents": False,
                          "log.level": "debug"},
               "disks": [{"path": "/mnt/a", "capacity": "2Ti", "tier": "ssd"}],
               "nodeSelector": {"gpu": "true"}, "priorityClassName": "high"},
    "csi.kubeletDir": "/data/kubelet/"}


def helm(*argv, values=None):
    return subprocess.run(
        [HELM, *argv, kubernetes.CHART, "--values=-"], text=True, check=False,
        input=json.dumps(kubernetes.merged(MINIMAL, values)),
        capture_output=True, env={"KUBECONFIG": os.devnull, "HOME": "/none"})


def render(values=None, name="acached", namespace="default"):
    """Returns {(kind, name): object}."""
    p = helm("template", "--namespace", namespace, name, values=values)
    assert p.returncode == 0, p.stderr
    found = [o for o in yaml.load_all(p.stdout, yaml.CSafeLoader) if o]
    objects = {(o["kind"], o["metadata"]["name"]): o for o in found}
    assert len(objects) == len(found)
    return objects


def pod_specs(objects):
    return {name: o["spec"]["template"]["spec"]
            for (_, name), o in objects.items()
            if "template" in o.get("spec", {})}


@pytest.fixture(scope="module")
def minimal():
    return render()


@pytest.fixture(scope="module")
def everything():
    return render(EVERYTHING)


def test_lint_passes():
    p = helm("lint", "--strict", values=EVERYTHING)
    assert p.returncode == 0, p.stdout


def test_a_bucket_and_a_secret_give_a_claim(minimal):
    claim = minimal["PersistentVolumeClaim", "acached"]["spec"]
    volume = minimal["PersistentVolume", claim["volumeName"]]["spec"]
    assert claim["accessModes"] == ["ReadWriteMany"]
    assert ("CSIDriver", volume["csi"]["driver"]) in minimal
    assert ("Secret", volume["csi"]["nodePublishSecretRef"]["name"]) in minimal
    assert len({c["image"] for spec in pod_specs(minimal).values() for c in
                spec["containers"] + spec.get("initContainers", [])}) == 1


def test_the_masters_survive_the_loss_of_a_node(minimal):
    masters = minimal["StatefulSet", "acached-master"]["spec"]
    budget = minimal["PodDisruptionBudget", "acached-master"]["spec"]
    assert masters["replicas"] == 3 and budget["maxUnavailable"] == 1
    assert budget["selector"] == masters["selector"]
    assert masters["volumeClaimTemplates"][0]["metadata"]["name"] == "journal"
    assert list(masters["template"]["spec"]["affinity"]["podAntiAffinity"]) == \
        ["preferredDuringSchedulingIgnoredDuringExecution"]


def test_pods_have_only_the_privileges_that_they_need(everything):
    may_use_api = set()
    for name, spec in pod_specs(everything).items():
        assert spec["automountServiceAccountToken"] is False
        assert spec["enableServiceLinks"] is False
        for c in spec["containers"]:
            assert c["securityContext"]["readOnlyRootFilesystem"]
            if name not in ("acached-csi", "acached-standby"):
                assert spec["securityContext"]["runAsNonRoot"]
                assert c["securityContext"]["capabilities"] == {"drop": ["ALL"]}
            if any(m["name"] == "kubernetes-api" for m in c["volumeMounts"]):
                may_use_api.add(c["name"])
    assert may_use_api == {"setup", "provisioner", "check", "uninstall", "csi",
                           "guard"}
    key_readers = set()
    for (kind, name), o in everything.items():
        assert kind != "Secret" or not {"data", "stringData"} & set(o)
        for rule in o.get("rules", []):
            if "secrets" in rule["resources"] and rule["verbs"] != ["create"]:
                assert rule["resourceNames"]
                if "my-key" in rule["resourceNames"]:
                    key_readers.add(name)
    assert key_readers == {"acached-master"}


def test_webhdfs_asks_for_a_secret(minimal):
    master = pod_specs(minimal)["acached-master"]["containers"][0]
    assert "--set=api.webhdfs-auth=secret" in master["args"]
    assert {("Service", "acached-" + name)
            for name in ("s3", "webhdfs", "web")} <= set(minimal)


@pytest.mark.parametrize("values, webhdfs, web, plain", [
    ({}, "127.0.0.1", "127.0.0.1", None),
    ({"gateways.webhdfs.plainHttp": True, "gateways.web.plainHttp": False},
     "0.0.0.0", "127.0.0.1", "api.webhdfs"),
    ({"gateways.web.plainHttp": True, "ipv6": True},
     "127.0.0.1", "[::]", "api.web"),
    ({"gateways.web.plainHttp": True, "gateways.tlsSecret": "https"},
     "0.0.0.0", "0.0.0.0", "master.http,api.http")])
def test_secret_keys_stay_in_the_pod_without_https(values, webhdfs, web, plain):
    master = pod_specs(render(values))["acached-master"]["containers"][0]
    sets = dict(word.split("=")[1:] for word in master["args"][1:])
    assert sets["api.webhdfs"] == webhdfs + ":9870"
    assert sets["api.web"] == web + ":19999"
    assert sets.get("http.plain") == plain
    assert not sets["api.s3"].startswith("127.")


@pytest.mark.parametrize("values, named", [
    ({}, {"web", "webhdfs"}), ({"gateways.tlsSecret": "https"}, set()),
    ({"gateways.web.plainHttp": False}, {"webhdfs"}),
    ({"gateways.web.plainHttp": True, "gateways.webhdfs.enabled": False},
     set())])
def test_an_upgrade_that_may_cut_off_a_service_names_the_value(values, named):
    p = helm("template", "--is-upgrade", "acached", values=values)
    assert bool(p.returncode) == bool(named), p.stderr
    assert {name for name in ("web", "webhdfs")
            if f"gateways.{name}.plainHttp" in p.stderr} == named


def test_an_upgrade_does_not_replace_the_standby(minimal):
    changed = render({"master.replicas": 5, "config": {"log.level": "debug"}})
    standby = "DaemonSet", "acached-standby"
    driver = "DaemonSet", "acached-csi"
    assert minimal[standby]["spec"]["updateStrategy"] == {"type": "OnDelete"}
    assert changed[standby] == minimal[standby]
    assert changed[driver] != minimal[driver]


def test_only_a_worker_that_never_preempts_starts_beside_another(minimal):
    for name in ("master", "worker", "csi", "standby"):
        assert pod_specs(minimal)["acached-" + name]["priorityClassName"] == \
            "system-node-critical"
    assert minimal["DaemonSet", "acached-worker"]["spec"]["updateStrategy"][
        "rollingUpdate"]["maxSurge"] == 0
    surging = render({"worker.maxSurge": "10%"})
    name = pod_specs(surging)["acached-worker"]["priorityClassName"]
    assert surging["PriorityClass", name]["preemptionPolicy"] == "Never"


def test_ports_in_the_hosts_network_do_not_collide():
    specs = [spec for spec in pod_specs(render({"hostNetwork": True})).values()
             if spec.get("hostNetwork")]
    ports = [port["containerPort"] for spec in specs
             for c in spec["containers"] for port in c.get("ports", [])]
    assert len(specs) == 4 and len(ports) == len(set(ports))


def test_it_works_as_a_subchart(tmp_path, monkeypatch):
    shutil.copytree(kubernetes.CHART, tmp_path / "charts/acached")
    (tmp_path / "Chart.yaml").write_text(json.dumps({
        "apiVersion": "v2", "name": "parent", "version": "1.0.0",
        "dependencies": [{"name": "acached", "version": "*", "alias": "cache",
                          "condition": "cache.enabled"}]}))
    monkeypatch.setattr(kubernetes, "CHART", tmp_path)
    for enabled in (True, False):
        assert bool(render({"cache": {**MINIMAL, "enabled": enabled},
                            "global.team": "a"})) == enabled


def test_the_chart_refuses_only_keys_that_it_sets(minimal, everything):
    with open(kubernetes.CHART + "/files/config-keys.yaml") as f:
        refused = yaml.safe_load(f)["chart"]
    text = str([minimal, everything]).replace("ACACHED_HOST_NAME", "host.name=")
    assert not [key for key in refused
                if key + ":" not in text and key + "=" not in text]


def test_text_arrives_unchanged(everything):
    setup = json.loads(
        everything["ConfigMap", "acached-setup"]["data"]["setup.json"])
    assert setup["storages"][0]["options"] == {"s3.region": ODD, "umask": "022"}
    assert setup["storages"][1]["uri"].endswith(ODD)
    assert not setup["storages"][1]["writable"]
    volume = everything["PersistentVolume", "acached.volume.vision"]["spec"]
    assert volume["csi"]["volumeAttributes"]["path"] == "/" + ODD
    assert volume["claimRef"] == {"namespace": "123", "name": "true"}
    assert everything["ServiceAccount", "acached-worker"]["metadata"][
        "annotations"] == {"a/b": ODD}
    worker = pod_specs(everything)["acached-worker"]["containers"][0]
    assert worker["image"] == "registry:5000/x/acached:20270101"


def effective_config(program, *argv):
    text = subprocess.check_output(
        [program, "admin", "config", "--json", *argv], env={})
    return {key: row["value"] for key, row in json.loads(text).items()}


def test_the_program_accepts_the_configuration(everything, program, tmp_path):
    config = {}
    for name, text in everything["ConfigMap", "acached-config"]["data"].items():
        (tmp_path / name).write_text(text)
        config[name] = effective_config(program, "--config", tmp_path / name)
    assert config["master.conf"]["replication.durable"] == "2"
    assert config["master.conf"]["log.level"] == "warn"
    assert config["worker.conf"]["log.level"] == "debug"
    assert config["worker.conf"]["worker.encrypt-contents"] == "off"
    assert config["worker.conf"]["worker.dirs"] == "/cache/mnt/a=2T:ssd"
    assert config["csi.conf"]["master.addresses"].count(".svc.k8s.example") == 6


def test_the_chart_knows_all_configuration_keys(program):
    with open(kubernetes.CHART + "/files/config-keys.yaml") as f:
        keys = yaml.safe_load(f)
    assert sorted([*keys["user"], *keys["chart"]]) == \
        sorted(effective_config(program, "--config", os.devnull))


def test_the_alerts_are_those_of_contrib(everything):
    with open(acached.TOP + "/contrib/prometheus/acached-alerts.yml") as f:
        text = f.read().replace('job="acached"',
                                'job="acached",cluster="acached"')
    rules = everything["PrometheusRule", "acached"]["spec"]
    assert rules == yaml.safe_load(text)
    for endpoint in everything["PodMonitor", "acached"]["spec"][
            "podMetricsEndpoints"]:
        assert {"job", "cluster", "role"} <= {
            r["targetLabel"] for r in endpoint["relabelings"]}


def test_releases_with_long_and_equal_names_do_not_collide():
    values = {"storageClass.enabled": True, "master.persistence.nodes": ["a"]}
    seen = set()
    for name, namespace in (("1." + "x" * 50 + "a", "n" * 63),
                            ("1." + "x" * 50 + "b", "n" * 63),
                            ("1." + "x" * 50 + "a", "n" * 62)):
        objects = render(values, name, namespace)
        ours = {(*key, o["metadata"].get("namespace"))
                for key, o in objects.items()}
        for kind, full, _ in ours:
            assert len(full) <= (52 if kind == "StatefulSet" else 63)
            assert kind != "Service" or full[0].isalpha() and "." not in full
        ours |= {v["hostPath"]["path"] for spec in pod_specs(objects).values()
                 for v in spec["volumes"] if v["name"] in ("state", "plugin")}
        assert not ours & seen
        seen |= ours


def test_the_schema_names_the_path_of_each_mistake():
    mistakes = {
        "master.replicas": 2, "storage.uri": "pictures", "worker.capacity": 5,
        "storage.path": "/a/../b", "gateways.s3.enabled": "yes",
        "storage.options.umask": 18, "volumes.a": {"namespace": "b"},
        "csi.kubeletDir": "kubelet", "claim.profile": "fast",
        "claim.path": "/teams/*", "storageClass.path": "/*",
        "worker.resources.limits.memory": "2GB", "storage.secret": "My Keys"}
    p = helm("template", "x", values={**mistakes, "image.tga": "1", "mastr": 1})
    assert p.returncode
    for path in [*mistakes, "tga", "mastr"]:
        assert path in p.stderr.replace("/", "."), p.stderr


@pytest.mark.parametrize("values, message", [
    ({"storage.uri": ""}, "storage.uri: a storage is required"),
    ({"storage.uri": "https://ada:x@host/"}, "storage.uri: values are not"),
    ({"config.log.levl": "debug"}, "config.log.levl: unknown"),
    ({"csi.config.log.level": "loud"}, "csi.config.log.level: \"loud\""),
    ({"config.worker.dirs": "/a=1G"}, "config.worker.dirs: the chart sets"),
    ({"storage.options.aws.secretKey": "x"}, "storage.options.aws.secretKey:"),
    ({"hostNetwork": True, "networkPolicy.enabled": True},
     "networkPolicy.enabled: a network policy does not apply"),
    ({"gateways.web.service.type": "LoadBalancer"}, "gateways.web.plainHttp:"),
    ({"storages.b": {"uri": "s3://b", "path": "/"}}, "storages.b.path: /"),
    ({"volumes.acached.path": "/a"}, "volumes.acached.name: claim already")])
def test_other_mistakes_are_refused_with_their_path(values, message):
    p = helm("template", "acached", values=values)
    assert p.returncode and message in p.stderr, p.stderr


def options_of(data, uri="s3://b", options=None):
    """Returns the mount options for a Secret, or the error."""
    p = subprocess.run(
        ["jq", "-rf", acached.TOP + "/contrib/container/acached-secret.jq",
         "--argjson", "storage",
         json.dumps({"uri": uri, "secret": "s", "options": options or {}})],
        input=json.dumps({"data": {k: base64.b64encode(v.encode()).decode()
                                   for k, v in data.items()}}),
        text=True, capture_output=True, check=False)
    if p.returncode:
        return p.stderr
    found = dict(line.split("=", 1) for line in p.stdout.splitlines())
    assert (found.pop("uid"), found.pop("gid")) == ('"0"', '"0"')
    return {key: value[1:-1] for key, value in found.items()}


KEYS = {"aws.accessKeyId": "ID", "aws.secretKey": "s/+=#x"}
PROFILES = (
    "[other]\naws_access_key_id=no\naws_secret_access_key=no\r\n"
    "# a comment\r\n[%s]\r\naws_access_key_id = ID\r\n"
    "aws_secret_access_key = s/+=#x\r\n")


@pytest.mark.parametrize("data", [
    {"AWS_ACCESS_KEY_ID": "ID\n", "AWS_SECRET_ACCESS_KEY": "s/+=#x\r\n",
     "AWS_SESSION_TOKEN": "", "ca.crt": "-----\nQUJD=\n"},
    KEYS, {"accesskey": "ID", "secretkey": "s/+=#x"},
    {"credentials": PROFILES % "default"},
    {".env": "export AWS_ACCESS_KEY_ID=ID\nAWS_SECRET_ACCESS_KEY='s/+=#x'\n"},
    {"s3": "aws.accessKeyId=ID\naws.secretKey=s/+=#x"}])
def test_the_usual_forms_of_a_secret_work(data):
    assert options_of(data) == KEYS


def test_profiles_endpoints_and_other_clouds():
    assert options_of({"c": PROFILES % "ml"},
                      options={"aws.profile": "ml"}) == KEYS
    assert options_of({**KEYS, "AWS_REGION": "a", "AWS_ENDPOINT_URL": "b"},
                      options={"s3.region": "c"}) == \
        {**KEYS, "s3.region": "c", "s3.endpoint": "b"}
    assert options_of({"key.json": '{\n "type": "a\\nb"\n}\n'}, "gs://b") == \
        {"gs.credentials": '{"type":"a\\nb"}'}
    assert options_of({"AZURE_STORAGE_KEY": "k=="}, "abfs://c") == \
        {"azure.key": "k=="}


@pytest.mark.parametrize("data, message", [
    ({"user": "hidden"}, "has no credentials in its keys (user)"),
    ({"AWS_SECRET_ACCESS_KEY": "hidden"}, "needs both"),
    ({**KEYS, "aws.secretKey": "hidden\nuid=1"}, "has a line break"),
    ({"credentials": PROFILES % "ml"}, "has several profiles")])
def test_a_wrong_secret_is_explained(data, message):
    error = options_of(data)
    assert "the Secret s " + message in error and "hidden" not in error


def test_gateways_on_the_workers(minimal):
    assert ("Service", "acached-s3-local") not in minimal
    assert ("Secret", "acached-gateway") not in minimal
    objects = render({"gateways.s3.onWorkers": True})
    service = objects["Service", "acached-s3-local"]["spec"]
    workers = objects["DaemonSet", "acached-worker"]["spec"]
    assert service["internalTrafficPolicy"] == "Local"
    assert service["selector"] == workers["selector"]["matchLabels"]
    assert ("Secret", "acached-gateway") in objects
