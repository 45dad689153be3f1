"""Decides which tests a run has, and which of them CI may skip.

Each suite includes the one before it.  An integration test belongs to the first
suite that runs it, and may use only what contrib/install-deps installs for that
suite: --basic-test, --ci-test or --test.
"""

import fnmatch
import functools
import glob
import os
import re

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
GUARANTEES = os.path.join(TESTS, "guarantees.md")

SUITES = ("basic", "ci", "full", "long")

# The integration modules of the basic suite.  Their tests that use Ceph belong
# to the suite ci.
BASIC_MODULES = (
    # reading from S3
    "read/test_read.py",
    "cache/test_eviction.py",
    "faults/test_crash.py",
    # writing
    "write/test_posix.py",
    "write/test_contract.py",
    "write/test_fuse_restart.py",
    "persist/test_storage_outage.py",
    # acached run
    "jobs/test_run.py",
    # failover and replicas
    "cluster/test_masters_clients.py",
    "cluster/test_replicas.py",
    # tokens
    "security/test_token_commands.py",
    "security/test_two_teams.py",
    # gateways
    "gateways/test_s3_gateway_read.py",
    "gateways/test_s3_gateway_multipart.py",
    "gateways/test_webhdfs.py",
)

# The suite ci has every test that guarantees.md names.  It also has these
# modules, except for their failover tests, which cannot run side by side.
CI_MODULES = (
    "alluxio/test_tour.py",
    "bindings/test_default_python.py",
    "cache/test_load_failures.py",
    "cache/test_loads_in_a_row.py",
    "cache/test_partial_pins.py",
    "cache/test_pin_space.py",
    "commands/test_many_entries.py",
    "faults/test_emptied_cache.py",
    "gateways/test_web_ui_forms.py",
    "gateways/test_web_ui_s3.py",
    "gateways/test_web_ui_s3_actions.py",
    "jobs/test_run*.py",
    "metadata/test_auto_sync.py",
    "metadata/test_listing_attributes.py",
    "metadata/test_missing_names.py",
    "metadata/test_opening_by_path.py",
    "operations/test_released*.py",
    "operations/test_restored_names.py",
    "persist/*",
    "read/test_across_files.py",
    "read/test_first_open.py",
    "read/test_pager.py",
    "security/*",
    "storage/test_azure_l*.py",
    "storage/test_connection_limit.py",
    "storage/test_gcs_mock.py",
    "storage/test_hedging.py",
    "storage/test_kept_metadata.py",
    "storage/test_key_ranges.py",
    "storage/test_pushback.py",
    "storage/test_s3_checksums.py",
    "storage/test_s3_classes.py",
    "storage/test_s3_copies.py",
    "tooling/test_outcomes.py",
    "tooling/test_requirements.py",
    "tooling/test_sanitizers.py",
    "tooling/test_suites.py",
    "upgrade/*",
    "write/*",
)

# Tests that match one of those two rules, but need a large installation.  The
# pattern is searched in "FOLDER/MODULE.py::TEST[PARAMETERS]".
LARGE = re.compile(r"test_hdfs\.py|test_webhdfs_matches_hdfs\.py|"
                   r"test_storages_write\.py::.*\[(azure|gcs|hdfs|minio)|"
                   r"test_programs\.py::test_(?!rsync)")

# The tests that also run with the sanitizers' builds of acached.
THREADED = (
    "write/test_contract.py::test_the_contract_holds_while_threads_send_replies",
    "read/test_receivers.py",
    "read/test_remote_reads.py",
    "gateways/test_gateway_loops.py",
    "cluster/test_saving_loops.py",
)
SANITIZED = {
    "asan": (
        *THREADED,
        "write/test_contract.py::test_three_mountpoints_keep_the_contract",
        "gateways/test_s3_gateway_multipart.py",
        "faults/test_crash.py::test_a_role_is_killed_in_mid_epoch"),
    "tsan": (*THREADED, "cluster/test_sender_loops.py"),
}

# These programs test the simulators themselves, or hit ratios and limits at a
# large scale.  That takes minutes under a sanitizer, and other programs run the
# same code.  So the suite ci runs them only without sanitizers.
SLOW_PROGRAMS = (
    "tests/sim/test_masters_planted",
    "tests/sim/test_planted",
    "tests/unit/core/test_traces",
    "tests/unit/core/test_write_limits",
    "tests/unit/master/test_forgetter",
    "tests/unit/master/test_memory",
    "tests/unit/master/test_replicator_scale",
)

# The tests in these folders need a bucket only as a source of files.  In the
# others, tests depend on how S3 checks credentials and applies writes.
LIGHT_S3_FOLDERS = ("bindings", "cache", "cluster", "metadata", "read")

# Skips that no installation can prevent, because the host's kernel causes them.
# Each pattern is searched in "NAME: REASON".
EXPECTED_SKIPS = (
    r"the Kubernetes test node is .* cgroup v",
    r"this host does not write cores to the working directory",
    r"no IPv6 on the loopback interface",
)


@functools.cache
def guaranteed():
    """The names of the tests that guarantees.md lists."""
    with open(GUARANTEES) as f:
        return frozenset(re.findall(r"`(\w+)`", f.read()))


def is_ci_module(module):
    return any(fnmatch.fnmatch(module, pattern)
               for pattern in BASIC_MODULES + CI_MODULES)


def suite_of(item):
    """The first suite that has a test which pytest has collected."""
    module = "/".join(item.path.parts[-2:])
    for suite in ("long", "full"):
        if item.get_closest_marker(suite):
            return suite
    if module in BASIC_MODULES and "rgw" not in item.fixturenames:
        return "basic"
    if LARGE.search("%s::%s" % (module, item.name)):
        return "full"
    if item.originalname in guaranteed() or (
            is_ci_module(module) and not item.get_closest_marker("failover")):
        return "ci"
    return "full"


def all_modules():
    return sorted(glob.glob("*/test_*.py", root_dir=TESTS + "/integration"))


def has_guarantee(module):
    with open(os.path.join(TESTS, "integration", module)) as f:
        return not guaranteed().isdisjoint(
            re.findall(r"^def (\w+)", f.read(), re.M))


def modules_of(suite):
    """The modules to collect.  Others may import packages that are missing."""
    if suite == "basic":
        return BASIC_MODULES
    return [m for m in all_modules() if suite != "ci" or (
        not LARGE.search(m) and (is_ci_module(m) or has_guarantee(m)))]


def needs_ceph(item):
    """Whether the test's bucket is in Ceph, and not in the light S3 server."""
    return "rgw" in item.fixturenames or not (
        suite_of(item) == "basic" or item.path.parent.name in LIGHT_S3_FOLDERS)


def is_expected_skip(name, reason):
    return any(re.search(pattern, "%s: %s" % (name, reason))
               for pattern in EXPECTED_SKIPS)
