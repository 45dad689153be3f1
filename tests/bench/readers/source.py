"""The expected content of a benchmark's files, for the Python readers.

Like reader.c, they compare only the length and the first word of each page,
which keeps verification cheap."""

import mmap
import os

PAGE_WORDS = 512


def fingerprint(data):
    """Returns the length, and the first word of each page (bench.h)."""
    words = memoryview(data)[:len(data) & ~7].cast("Q")
    return len(data), words[::PAGE_WORDS].tobytes()


class Source:
    """The file names of a data set and the expected content of each file."""

    def __init__(self, top, listing):
        with open(listing) as f:
            self.names = f.read().splitlines()
        self.expected = []
        for name in self.names:
            with open(os.path.join(top, name), "rb") as f, \
                    mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as data:
                self.expected.append(fingerprint(data))
        self.size = self.expected[0][0]

    def paths(self, top):
        return [os.path.join(top, name) for name in self.names]

    def check(self, index, data):
        """Verifies that `data` is file number `index`; returns its length."""
        if fingerprint(data) != self.expected[index]:
            raise ValueError("%s has wrong content" % self.names[index])
        return len(data)
