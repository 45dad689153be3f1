"""Real frameworks that rely on symbolic links and empty directories train under
`acached run` on S3, resume with a new cache, and end as in a local directory.
"""

import json
import os
import pathlib
import subprocess
import sys

import pytest

import acached
import clients

pytestmark = pytest.mark.full

# Trains up to the step in argv[1], from the last checkpoint if there is one.
LIGHTNING = """
import json, os, sys, torch
import pytorch_lightning as L

class Model(L.LightningModule):
    def __init__(self):
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(1))
        self.steps = []

    def training_step(self, batch, _):
        self.steps.append(self.global_step)
        return ((self.weight - batch) ** 2).sum()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1, momentum=0.5)

model, last = Model(), "data/checkpoints/last.ckpt"
L.Trainer(
    max_steps=int(sys.argv[1]), accelerator="cpu", logger=False,
    enable_progress_bar=False, enable_model_summary=False,
    callbacks=L.callbacks.ModelCheckpoint("data/checkpoints", save_last="link"),
).fit(model, torch.utils.data.DataLoader(torch.ones(2)),
      ckpt_path=last if os.path.exists(last) else None)
print(json.dumps({
    "steps": model.steps, "weight": model.weight.item(),
    "last": os.readlink(last),
    "files": sorted(os.listdir("data/checkpoints"))}))
"""

# Continues the only run.  Its directory `artifacts` stays empty, and MLflow
# ignores a run that lacks it.
MLFLOW = """
import json, sys, mlflow

client = mlflow.MlflowClient("data/mlruns")
found = client.get_experiment_by_name("e")
experiment = found.experiment_id if found else client.create_experiment("e")
runs = client.search_runs([experiment]) or [client.create_run(experiment)]
run = runs[0].info.run_id
first = len(client.get_metric_history(run, "loss"))
steps = list(range(first, int(sys.argv[1])))
for step in steps:
    client.log_metric(run, "loss", 1 / (step + 1), step=step)
print(json.dumps({
    "steps": steps, "runs": len(client.search_runs([experiment])),
    "loss": [m.value for m in client.get_metric_history(run, "loss")]}))
"""


@pytest.mark.parametrize("client, python, script", [
    pytest.param("frameworks", clients.home("frameworks/env/bin/python"),
                 LIGHTNING, id="lightning"),
    pytest.param("mlflow", sys.executable, MLFLOW, id="mlflow")])
def test_a_job_resumes_with_a_new_cache(cluster, bucket, client, python,
                                        script):
    clients.skip_without(client)
    env = {k: v for k, v in cluster.env(
        HOME=cluster.dir, PYTHONPATH=clients.home(client),
        MLFLOW_ALLOW_FILE_STORE="true", MLFLOW_DISABLE_TELEMETRY="true").items()
        if not k.startswith("SLURM_") and not k.lower().endswith("_proxy")}

    def train(where, steps, *before):
        top = pathlib.Path(cluster.dir, where)
        (top / "data").mkdir(parents=True, exist_ok=True)
        done = subprocess.run(
            [*before, python, "-P", "-c", script, str(steps)], cwd=top, env=env,
            capture_output=True, text=True, timeout=280, check=False)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout.splitlines()[-1])

    for steps in 4, 8:
        cached = train(
            "s3", steps, os.path.abspath(cluster.program), "run", "--cache-dir",
            "cache-%d" % steps, "--ufs", bucket.uri,
            *acached.s3_options(bucket.proxy.endpoint), "./data", "--")
        assert cached == train("local", steps)
        assert cached["steps"] == list(range(steps - 4, steps))
