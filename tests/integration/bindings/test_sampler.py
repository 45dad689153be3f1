"""PrefetchSampler never changes the samples of a rank, or their order."""

import json
import os
import subprocess

import acached
import clients
import pytest
from process import die_with_parent


PYTORCH_2 = clients.home("frameworks/env/bin/python")


@pytest.fixture
def run(tmp_path):
    """Runs a command that can import the example."""
    clients.skip_without("frameworks")
    env = dict(os.environ, OMP_NUM_THREADS="1", HOME=str(tmp_path),
               PYTHONPATH=os.path.join(acached.TOP, "examples"))
    return lambda *argv: subprocess.run(argv, env=env, cwd=tmp_path, check=True,
                                        preexec_fn=die_with_parent)


def test_frameworks_see_the_same_samples_with_the_wrapper(run, tmp_path):
    # Without -P, the modules of tests/lib would hide those of the frameworks.
    run(PYTORCH_2, "-P", acached.TOP + "/tests/lib/sampler_ranks.py",
        tmp_path / "result")
    for rank in "01":
        seen = json.loads((tmp_path / ("result." + rank)).read_text())
        assert not [(scenario, kind) for scenario in seen
                    for kind, (plain, wrapped, _) in seen[scenario].items()
                    if plain != wrapped]
        for kind, (plain, _, announced) in seen["one_epoch"].items():
            if kind != "lazy":
                assert announced == plain, kind
                assert seen["first_batch"][kind][2] == plain[:40], kind
        for scenario in "fabric", "trainer", "accelerate":
            assert seen[scenario]["distributed"][2], scenario
        for kind in "stateful random", "stateful distributed":
            plain, _, announced = seen["torchdata"][kind]
            resumed = sum(plain[2] + plain[3], [])
            assert announced[-len(resumed):] == resumed, kind


INTERFACE = """
import itertools, pickle, sys
from torch.utils.data import BatchSampler, DistributedSampler, RandomSampler
from acached_sampler import AHEAD, PrefetchSampler

asked = []

def path(index):
    asked.append(index)
    return "%s/%d" % (sys.argv[1], index % 40)

inner = RandomSampler(range(3 * AHEAD))
sampler = PrefetchSampler(sampler=inner, dataset=path)
sampler.set_epoch(1)
assert isinstance(sampler, PrefetchSampler) and sampler.sampler is inner
for n, index in enumerate(sampler):
    assert min(n + AHEAD // 2, len(inner)) <= len(asked) <= n + AHEAD + 2
assert sampler.order.fd >= 0  # The loader still reads the last batches.
next(iter(sampler))
assert sampler.order.fd < 0

class Derived(PrefetchSampler):
    def __init__(self, name):
        self.name = name
        super().__init__(DistributedSampler(range(40), 2, 0), path)

    def set_epoch(self, epoch):
        super().set_epoch(epoch + 1)

derived = pickle.loads(pickle.dumps(Derived("name")))
derived.set_epoch(1)
assert (derived.name, derived.sampler.epoch, len(derived)) == ("name", 2, 20)
assert list(derived) == list(derived.sampler)

class Counting(PrefetchSampler):
    count = 0

    def __init__(self, sampler):  # It does not call the base class.
        self.sampler, self.path, self.seed = sampler, path, 7
        self.count += 1

counting = Counting(DistributedSampler(range(40), 2, 0))
assert (counting.count, counting.seed, counting.sampler.seed) == (1, 7, 0)
assert list(counting) == list(counting.sampler)

for batches in BatchSampler(range(4), 2, False), [[0, 1], [2, 3]]:
    assert Counting(batches).sampler is batches
    sampler = PrefetchSampler(batches, lambda batch: path(batch[0]))
    sampler.set_epoch(1)
    assert isinstance(sampler, PrefetchSampler) and sampler.sampler is batches
    asked.clear()
    assert list(sampler) == [[0, 1], [2, 3]]
assert set(asked) == {0, 2}

assert list(PrefetchSampler([], path)) == []
assert list(PrefetchSampler([1, None, 2], path)) == [1, None, 2]
endless = itertools.count()
assert (next(iter(PrefetchSampler(endless, path))), next(endless)) == (0, 1)
"""


@pytest.mark.parametrize("python", [clients.DEBIAN_PYTHON, PYTORCH_2],
                         ids=["debian", "current"])
def test_the_wrapper_keeps_its_released_interface(run, cluster, tmp_path,
                                                  python):
    (tmp_path / "storage").mkdir()
    for i in range(40):
        (tmp_path / "storage" / str(i)).write_text("sample")
    cluster.start("--ufs", "file://%s/storage" % tmp_path)
    run(python, "-c", INTERFACE, cluster.mountpoint)
