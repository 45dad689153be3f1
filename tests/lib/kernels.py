"""The switches that make acached use its fallbacks for older kernels
(src/runtime/system/kernel.h), and the tests that show whether a platform
works."""

import os

# The Linux release that added each feature.
FEATURES = {"OPENAT2": (5, 6), "PROC_SYSCALL": (5, 7), "KILLPRIV": (5, 11),
            "FDINFO_INO": (5, 14), "POPULATE": (5, 14), "CACHESTAT": (6, 5),
            "DIRECT_MMAP": (6, 6), "RESEND": (6, 9), "PASSTHROUGH": (6, 9)}
RUNNING = tuple(map(int, os.uname().release.split(".")[:2]))

# Modules of tests/integration.
SUITES = {
    "read": ["read/test_read.py", "read/test_mountpoint.py",
             "read/test_dataset.py", "read/test_replaced_open_files.py"],
    "write": ["write/test_posix.py", "write/test_hard_links.py",
              "write/test_permissions.py", "write/test_file_end.py"],
    "two hosts": ["write/test_visibility.py", "write/test_shared_files.py",
                  "write/test_contract.py", "write/test_locks.py",
                  "write/test_open_logs.py", "write/test_races.py",
                  "write/test_estale_retries.py", "write/test_grown_files.py",
                  "write/test_moved_directories.py",
                  "write/test_estale_last_attempt.py"],
    "kill": ["write/test_fuse_restart.py", "read/test_read_modes.py",
             "faults/test_crash.py", "faults/test_nothing_lost.py"],
}


# These test the tests, and not the platform.
EXCLUDED = ["-k", "not planted_bug"]


def switches(release):
    """The variables that turn off what that Linux release lacks."""
    return {"ACACHED_TEST_NO_" + name: "1"
            for name, since in FEATURES.items() if release < since}


def has(feature):
    """Whether this kernel has the feature, and no switch turns it off."""
    return (RUNNING >= FEATURES[feature] and
            "ACACHED_TEST_NO_" + feature not in os.environ)


def direct_is_safe():
    """Whether acached lets plain reads bypass the page cache."""
    return has("DIRECT_MMAP") and has("RESEND")


def act_as(release, monkeypatch):
    """Processes that start later use the fallbacks of that Linux release."""
    for name, value in switches(release).items():
        monkeypatch.setenv(name, value)
