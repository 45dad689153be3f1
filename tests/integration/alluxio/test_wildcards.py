"""Wildcards in the paths of `acached fs`."""

import json
import os

import pytest


def test_a_star_matches_within_one_name_and_in_sorted_order(place):
    place.put("b.txt", "a.txt", ".c.txt", "a.bin", "d1/x", "d2/x", "d3/y",
              "d1/sub/x", "[a].q", "a.q")
    assert place.fs("cat", "@/*.txt").stdout == ".c.txt\na.txt\nb.txt\n"
    assert place.fs("cat", "@/d*/x").stdout == "d1/x\nd2/x\n"
    assert place.fs("cat", "@/*/*/*").stdout == "d1/sub/x\n"
    assert place.fs("cat", "@/[a]*").stdout == "[a].q\n"
    assert place.fs("cat", "alluxio://m:19998@/a*t").stdout == "a.txt\n"
    for none in ("@/?.tx*", "@/none*", "@/none/*", "@/a.txt/*"):
        assert none[1:] in place.fs("ls", none, status=1).stderr


COMMANDS = [
    "checkConsistency @/f*", "checksum @/f*", "chgrp 7 @/f*",
    "chmod u+x @/f*", "chown 7 @/f*", "count @/f*", "du @/f*", "explain @/f*",
    "free @/f*", "getfacl @/f*", "loadMetadata @/f*", "location @/f*",
    "ls @/f*", "persist @/f*", "pin @/f* MEM", "unpin @/f*",
    "setfacl -m other::--- @/f*", "setQuota @/d* NONE",
    "setReplication --max 2 @/f*", "setTtl @/f* 1d", "unsetTtl @/f*",
    "setWriteType @/f* THROUGH", "unsetWriteType @/f*", "stat @/f*",
    "syncMetadata @/d*", "rm -f @/f*"]


def test_each_command_runs_for_each_match(place):
    place.put("f1", "f2", "g", "d1/x", "d2/x")
    for line in COMMANDS:
        result = json.loads(place.fs(*line.split(), "--json").stdout)
        # checkConsistency lists differences, and there are none.
        assert len(result) == (0 if "Consist" in line else 2), line
        assert isinstance(result, list), line
    assert place.names() == ["d1", "d1/x", "d2", "d2/x", "g"]
    assert place.mode("g") == "-rw-r--r--"


def test_test_is_true_if_it_is_true_for_a_match(place):
    place.put("a1", "a2/x")
    place.fs("test", "-d", "@/a*")
    place.fs("test", "-f", "@/a*")
    place.fs("test", "-z", "@/a*", status=1)
    place.fs("test", "-e", "@/b*", status=1)


def test_load_makes_one_job_of_all_matches(place):
    place.put("f1", "f2", "g")
    assert json.loads(place.fs("load", "--json", "@/f*").stdout)["files"] == 2
    assert "Files Processed: 2" in place.fs("load", "@/f*",
                                            "--progress").stdout


@pytest.mark.parametrize("command", ["cp", "distributedCp", "mv",
                                     "distributedMv"])
def test_matches_go_into_a_directory(place, command):
    place.put("f1", "f2", "g")
    assert "not a directory" in place.fs(command, "@/f*", "@/g",
                                         status=1).stderr
    place.fs(command, "@/none*", "@/unused", status=1)
    place.fs(command, "@/f*", "@/new")
    assert place.fs("cat", "@/new/f1", "@/new/f2", "@/g").stdout == \
        "f1\nf2\ng\n"
    assert place.names() == (["f1", "f2"] if "p" in command else []) + [
        "g", "new", "new/f1", "new/f2"]


def test_local_sources_are_expanded_too(place, tmp_path):
    place.put("f1", "f2", "g")
    place.fs("copyToLocal", "@/f*", str(tmp_path / "out"))
    assert sorted(os.listdir(tmp_path / "out")) == ["f1", "f2"]
    place.fs("copyFromLocal", str(tmp_path / "o*/*"), "@/a")
    place.fs("cp", "file://%s/out/*2" % tmp_path, "@/b")
    assert place.fs("cat", "@/*/f*").stdout == "f1\nf2\nf2\n"


def test_an_existing_name_with_a_star_is_not_a_pattern(place):
    place.put("*", "a", "d*/x", "d1/x", "d1/y")
    assert place.fs("cat", "@/d*/x").stdout == "d*/x\n"
    place.fs("rm", "@/d*/y", status=1)
    place.fs("rm", "-f", "@/*", "@/*")
    assert place.names() == ["a", "d*", "d*/x", "d1", "d1/x", "d1/y"]


def test_rm_looks_for_the_literal_name_in_the_storage(place):
    place.put("a1")
    assert place.names() == ["a1"]
    place.put("a*")
    place.fs("rm", "@/a*")
    assert place.names() == ["a1"]


def test_an_escaped_star_never_matches_other_names(place):
    place.put("a1", "a*b")
    place.fs("rm", "-f", r"@/a\*")
    place.fs("rm", r"@/a\*b")
    assert place.names() == ["a1"]


def test_new_names_are_never_expanded(place):
    place.put("a1")
    place.fs("touch", "@/a*")
    place.fs("mkdir", "@/*1")
    place.fs("cp", "@/a1", "@/*")
    assert place.names() == ["*", "*1", "a*", "a1"]


def test_rm_removes_no_more_than_the_pattern_says(place):
    place.put("d/x", "f")
    place.fs("rm", "-R", "-f", "@/*/.", status=2)
    assert "is a directory" in place.fs("rm", "@/d*", status=1).stderr
    place.fs("rm", "-R", "@/*/")
    assert place.names() == ["f"]
    for everything in ("/*", "/**"):
        assert "--force" in place.fs("rm", "-R", everything, status=1).stderr
    assert "root of a mount" in place.fs("rm", "-R", "-f", "/*",
                                         status=1).stderr
    assert place.names() == ["f"]


def test_a_usage_error_creates_no_destination(place):
    place.put("f")
    place.fs("mv", "--write-type", "fast", "@/f*", "@/new", status=2)
    assert place.names() == ["f"]


def test_a_load_of_many_matches_is_one_job(place):
    # One call takes 256 KiB of paths.
    deep = "/".join(["d" * 250] * 7)
    place.put(*["%s/%d" % (deep, i) for i in range(160)])
    p = place.fs("distributedLoad", "--async", "@/%s/*" % deep)
    assert "jobControlId" in p.stdout and not p.stderr
