"""Writes to the bucket of a generated program (generated_jobs.py) while the
program's last changes are pending, and judges what write-back then leaves.

    survives  An object of the second writer is gone.  Only a rename may have
              taken it to another key.
    saved     A file that the program has left is neither at its key nor at a
              conflict name.
    whole     Removals have left none of a job's states whole, without the help
              of conflict names.  Overwrites and renames proceed despite a
              conflict of another file, so their earlier versions may be gone.

No check misses a version that the second writer has replaced itself.
"""

import collections
import itertools
import random
import threading

from amazon_s3 import S3Error
from bucket_judge import ancestor, content
from generated_jobs import is_below

CONFLICT = ".conflict-"


def conflict_names(s3):
    return [key for key in s3.keys() if CONFLICT in key]


class SecondWriter:
    def __init__(self, judge, seed):
        self.judge, self.s3 = judge, judge.s3
        self.random = random.Random(seed)
        self.objects = {}  # its own, by key
        self.replaced = []  # the bytes that they have replaced
        self.may_upload = threading.Event()
        self.may_upload.set()
        self.checked_before = set()  # keys; see before_request()

    def before_request(self, q):
        """A check and the batch of removals after it are not atomic.  So the
        first removal of each object fails, since it may have been checked
        before the object was written."""
        if q.operation in ("put", "part", "copy"):
            self.may_upload.wait()
        if q.operation.startswith("delete"):
            keys = {q.key} if q.key else set(q.texts("Key"))
            with self.s3.lock:
                if keys & self.checked_before:
                    self.checked_before -= keys
                    raise S3Error(403, "AccessDenied")

    def write(self):
        """Takes one key with a pending upload and one with a pending removal
        from each job.  The judge sees no change from here on."""
        pending = collections.defaultdict(list)
        with self.s3.lock:
            self.s3.changed = lambda key: None
            for key in sorted(self.judge.differences()):
                stays = bool(self.judge.versions[key][-1].chunks)
                pending[ancestor(key, 1), stays].append(key)
            for key in map(self.random.choice, pending.values()):
                self.objects[key] = b"the second writer's " + key.encode()
                self.replaced.append(self.s3.get(key))
                self.checked_before.add(key)
                self.s3.put(key, self.objects[key])

    def stored_at(self, data):
        return [key for key in self.s3.keys() if self.s3.get(key) == data]

    def is_renamed(self, key):
        return any(call.verb == "rename" and is_below(key, call.path)
                   for call in self.judge.program.calls)

    def is_accounted_for(self, key, version):
        data = content(version.chunks)
        return not data or data in self.replaced or self.s3.get(key) == data

    def is_superseded(self, key, version):
        """Whether the program has renamed the file or used its name again."""
        name = ancestor(key, 2)
        calls = self.judge.program.calls
        left = next((v.call for v in self.judge.versions[key]
                     if v.call > version.call), None)
        return left and (calls[left - 1].verb != "unlink" or
                         self.judge.is_reused(
                             name if name in self.judge.renamed else key, left,
                             len(calls)))

    def has_whole_state(self, keys):
        versions = self.judge.versions
        present = {(key, v.call) for key in keys for v in versions[key]
                   if self.is_accounted_for(key, v) or
                   self.is_superseded(key, v)}
        return any(all((key, self.judge.version_at(key, call).call) in present
                       for key in keys)
                   for call in {v.call for key in keys for v in versions[key]})

    def violations(self):
        found = ["survives: " + key for key, data in self.objects.items()
                 if self.s3.get(key) != data and
                 not (self.is_renamed(key) and self.stored_at(data))]
        found += ["saved: " + key
                  for key, (*_, last) in self.judge.versions.items()
                  if not self.is_accounted_for(key, last) and not any(
                      CONFLICT in k
                      for k in self.stored_at(content(last.chunks)))]
        jobs = itertools.groupby(sorted(self.judge.versions),
                                 lambda key: ancestor(key, 1))
        return found + ["whole: " + job for job, keys in jobs
                        if not self.has_whole_state(list(keys))]
