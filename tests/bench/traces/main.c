/* Plays one trace, and prints its outcome as JSON, or null if there is no trace
 * of that number. */

#include "trace.h"

#include <stdio.h>
#include <stdlib.h>

int main(int argc, char **argv)
{
	struct trace t = { 0 };
	struct outcome o;

	if (argc == 5) {
		t.size = (uint32_t)strtoul(argv[2], NULL, 10);
		t.layout = (enum layout)strtoul(argv[3], NULL, 10);
		t.seed[2] = (unsigned short)strtoul(argv[4], NULL, 10);
	}
	if (!t.size || t.size % 100 || t.layout >= N_LAYOUTS) {
		fprintf(stderr,
			"usage: simulate TRACE FILES LAYOUT SEED\n"
			"All are numbers, and FILES is a multiple of 100.\n");
		return 2;
	}
	if (!trace_make(&t, (unsigned)strtoul(argv[1], NULL, 10))) {
		puts("null");
		return 0;
	}
	o = trace_replay(&t);
	printf("{\"trace\": \"%s\", \"retain\": %.1f, \"lru\": %.1f, "
	       "\"optimum\": %.1f, \"required\": %.1f, \"ns per read\": "
	       "%.0f}\n",
	       t.name, o.retain, o.lru, o.optimum, o.required, o.ns_per_read);
	free(t.events);
	return 0;
}
