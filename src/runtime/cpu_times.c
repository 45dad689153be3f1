#include "runtime/cpu_times.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The first columns of /proc/stat. */
enum { USER, NICE, SYSTEM, IDLE, IOWAIT, IRQ, SOFTIRQ, COLUMNS };

bool cpu_times_read(struct cpu_times *t)
{
	const long processors = sysconf(_SC_NPROCESSORS_ONLN);
	FILE *f = fopen("/proc/stat", "re");
	char line[256], *at;
	int i;

	if (!f)
		return false;
	at = fgets(line, sizeof(line), f);
	fclose(f);
	if (!at || strncmp(at, "cpu ", 4) != 0 || processors < 1)
		return false;
	*t = (struct cpu_times){ .processors = (unsigned)processors };
	at += 4;
	for (i = 0; i < COLUMNS; i++) {
		if (i == IDLE || i == IOWAIT)
			t->idle += strtoull(at, &at, 10);
		else
			t->busy += strtoull(at, &at, 10);
	}
	return true;
}
