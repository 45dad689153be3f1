"""How the benchmarks' S3 server behaves (`struct model` in control.h).

The figures of REAL are those that are commonly quoted for Amazon S3 within one
region.  They were not measured there."""

import dataclasses
import struct

LAYOUT = struct.Struct("=12Q")


@dataclasses.dataclass(frozen=True)
class Model:
    """Each request draws its latency and its rate evenly from these ranges."""

    latency_ms: tuple = (0, 0)
    mb_per_s: tuple = (0, 0)  # of one connection; 0 is unlimited
    listed_name_us: float = 0
    tail_every: int = 0  # One response in so many comes `tail_s` later.
    tail_s: float = 0
    link_mbit: float = 0  # shared by all connections; 0 is unlimited
    discards: bool = False  # whether the bodies of uploads are thrown away
    most_in_flight: int = 0  # Further requests are throttled; 0 is unlimited.
    sigma: float = 0  # The latency is multiplied by a log-normal factor.
    other_share: float = 0  # of the responses have the latency `other_ms`
    other_ms: float = 0
    slow: int = 1  # the factor of slow motion

    def but(self, **changes):
        return dataclasses.replace(self, **changes)

    def least_latency_ms(self):
        return self.latency_ms[0] * self.slow

    def packed(self):
        (first, last), (least, most) = self.latency_ms, self.mb_per_s
        return LAYOUT.pack(*map(round, (
            (last - first) * 1000 * self.slow, self.listed_name_us * self.slow,
            self.tail_every, self.tail_s * 1e6 * self.slow,
            least * 1e6 / self.slow, (most - least) * 1e6 / self.slow,
            self.link_mbit * 125000 / self.slow, self.discards,
            self.most_in_flight, self.sigma * 1e6, self.other_share * 1e6,
            self.other_ms * 1000 * self.slow)))

    def __str__(self):
        if self == INSTANT:
            return "S3 has no latency and no limit on its rate"
        return ("S3 has %g to %g ms of latency, %g to %g MB/s per connection "
                "and %g µs per listed name" % (
                    *self.latency_ms, *self.mb_per_s, self.listed_name_us))


INSTANT = Model()
REAL = Model(latency_ms=(30, 100), mb_per_s=(50, 90), listed_name_us=125)
