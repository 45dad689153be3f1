/* How busy the processors of this host are, whoever uses them. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cpu_times {
	/* Clock ticks of all processors together, since the host started. */
	uint64_t busy, idle;
	unsigned processors;
};

/* Returns false if the system does not tell. */
bool cpu_times_read(struct cpu_times *t);
