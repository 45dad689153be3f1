"""Decides which tests a run has, and which of them CI may skip.

The basic suite is what plain tests/run runs.  Its tests may use only the
packages of `contrib/install-deps --basic-test`.  The rest is what --full adds.
"""

import re

# The integration modules of the basic suite.  Their tests that are marked
# `full` or use Ceph belong to the rest.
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


def is_basic(item):
    """Whether a test that pytest has collected belongs to the basic suite."""
    return ("/".join(item.path.parts[-2:]) in BASIC_MODULES and
            "rgw" not in item.fixturenames and
            not any(map(item.get_closest_marker, ("full", "long"))))


def needs_ceph(item):
    """Whether the test's bucket is in Ceph, and not in the light S3 server."""
    return "rgw" in item.fixturenames or not (
        is_basic(item) or item.path.parent.name in LIGHT_S3_FOLDERS)


def is_expected_skip(name, reason):
    return any(re.search(pattern, "%s: %s" % (name, reason))
               for pattern in EXPECTED_SKIPS)
