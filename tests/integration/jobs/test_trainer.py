"""The transformers Trainer rotates its checkpoints by the times of their
directories.  Under `acached run` it must end as in a local directory."""

import os
import pathlib
import subprocess
import time

import acached
import clients
import pytest

# Trains in a local directory and on the mountpoint, up to the step in argv[2].
# Each resumes from its last checkpoint.  Steps 8, 9 and 10 are saved, whose
# names do not sort by their age.
TRAIN = """
import os, subprocess, sys, time
import transformers
from transformers.trainer_utils import get_last_checkpoint

class LongSteps(transformers.TrainerCallback):
    '''As in a real job, each checkpoint is stored in a later second.'''
    def on_step_end(self, args, state, control, **_):
        control.should_save = state.global_step >= 8

    def on_save(self, args, state, control, **_):
        subprocess.run([sys.argv[1], "fs", "persist", "/"], check=True)
        time.sleep(1.1)

for out in "local/run", "data/run":
    transformers.set_seed(1)
    model = transformers.BertForSequenceClassification(transformers.BertConfig(
        vocab_size=16, hidden_size=8, num_hidden_layers=1,
        num_attention_heads=1, intermediate_size=8, max_position_embeddings=4))
    arguments = transformers.TrainingArguments(
        out, max_steps=int(sys.argv[2]), save_total_limit=3, use_cpu=True,
        lr_scheduler_type="constant", per_device_train_batch_size=2,
        report_to=[], disable_tqdm=True, dataloader_pin_memory=False)
    rows = [{"input_ids": [i, 15 - i], "labels": i % 2} for i in range(16)]
    last = get_last_checkpoint(out) if os.path.isdir(out) else None
    transformers.Trainer(model, arguments, train_dataset=rows,
                         callbacks=[LongSteps()]).train(last)
"""

# Saves every step.  The weights and the optimizer's state are just
# large enough for multipart uploads.
RESUME = """
import os, pathlib, subprocess, sys
import transformers
from transformers.trainer_utils import get_last_checkpoint

class StoreFirst(transformers.TrainerCallback):
    def on_save(self, args, state, control, **_):
        if state.global_step == 1:
            subprocess.run([sys.argv[1], "fs", "persist", "/"], check=True)

model = transformers.BertForSequenceClassification(transformers.BertConfig(
    vocab_size=270000, hidden_size=8, num_hidden_layers=1,
    num_attention_heads=1, intermediate_size=8, max_position_embeddings=4))
arguments = transformers.TrainingArguments(
    "data/run", max_steps=int(sys.argv[2]), save_steps=1, save_total_limit=1,
    use_cpu=True, report_to=[], disable_tqdm=True, dataloader_pin_memory=False)
rows = [{"input_ids": [i, 15 - i], "labels": i % 2} for i in range(16)]
last = get_last_checkpoint("data/run") if os.path.isdir("data/run") else None
transformers.Trainer(model, arguments, train_dataset=rows,
                     callbacks=[StoreFirst()]).train(last)
pathlib.Path("began-with").write_text(str(last))
"""


def start(cluster, bucket, cache, steps, script) -> subprocess.Popen:
    program = os.path.abspath(cluster.program)
    env = cluster.env(HOME=cluster.dir, HF_HUB_OFFLINE="1", OMP_NUM_THREADS="1")
    return subprocess.Popen(
        [program, "run", "--cache-dir", cache, "--ufs", bucket.uri,
         *acached.s3_options(bucket.proxy.endpoint), "data", "--",
         clients.home("frameworks/env/bin/python"), "-c", script, program,
         str(steps)], cwd=cluster.dir, env=env, text=True,
        stderr=subprocess.PIPE)


def train(cluster, bucket, cache, steps, script=TRAIN):
    job = start(cluster, bucket, cache, steps, script)
    _, errors = job.communicate(timeout=280)
    assert job.returncode == 0, errors


def test_a_resumed_trainer_keeps_its_newest_checkpoints(cluster, bucket):
    clients.skip_without("frameworks")
    train(cluster, bucket, "first", 10)
    train(cluster, bucket, "second", 11)

    top = pathlib.Path(cluster.dir, "local")
    local = {str(p.relative_to(top)): p for p in top.rglob("*") if p.is_file()}
    assert sorted(os.listdir(top / "run")) == [
        "checkpoint-10", "checkpoint-11", "checkpoint-9"]
    listed = bucket.s3.list_objects_v2(Bucket=bucket.name)["Contents"]
    assert {o["Key"] for o in listed} == set(local)
    for key, path in local.items():
        if path.name in ("model.safetensors", "optimizer.pt"):
            stored = bucket.s3.get_object(Bucket=bucket.name, Key=key)["Body"]
            assert stored.read() == path.read_bytes(), key


@pytest.mark.full
def test_a_trainer_resumes_after_a_kill_during_uploads(cluster, bucket) -> None:
    def stored() -> set[str]:
        listed = bucket.s3.list_objects_v2(Bucket=bucket.name)["Contents"]
        return {o["Key"] for o in listed}

    clients.skip_without("frameworks")
    bucket.proxy.inject(*({"fault": "stall", "kind": "put",
                           "key": "checkpoint-%d/optimizer.pt" % step}
                          for step in (2, 3)))
    began_with = pathlib.Path(cluster.dir, "began-with")
    job = start(cluster, bucket, "first", 3, RESUME)
    acached.wait_for("an upload is held", lambda: job.poll() is not None or (
        began_with.exists() and bucket.proxy.held()), 200, 0.5)
    assert job.poll() is None, job.stderr.read()
    time.sleep(5)  # The other files could be stored meanwhile.
    cluster.kill_tree()
    cluster.destroy()
    job.communicate()
    bucket.proxy.clear()
    before = stored()

    train(cluster, bucket, "second", 3, RESUME)
    assert began_with.read_text() == "data/run/checkpoint-1"
    assert stored() == {key.replace("-1/", "-3/") for key in before}


def test_a_warm_cache_has_the_times_of_a_new_one(cluster, bucket):
    """Another node has completed one checkpoint, and saved the next."""
    def times(cache):
        return cluster.run(
            "run", "--cache-dir", os.path.join(cluster.dir, cache), "--ufs",
            bucket.uri, *acached.s3_options(bucket.proxy.endpoint),
            cluster.mountpoint, "--", "sh", "-c", "cd $0; stat -c '%n %y' r/*",
            cluster.mountpoint).stdout

    def stored(key):
        return bucket.s3.head_object(Bucket=bucket.name,
                                     Key=key)["LastModified"]

    bucket.put("r/8/state/a", b"x")
    bucket.put("r/9/a", b"x")
    before = times("warm")
    acached.wait_for("a later second", lambda: bucket.put("r/9/b", b"x") and
                     stored("r/9/b") > stored("r/9/a"), every=0.2)
    bucket.put("r/10/a", b"x")
    assert times("warm") == times("new") != before
