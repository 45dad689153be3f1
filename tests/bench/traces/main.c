/* Plays traces, and prints the results as JSON. */

#include "trace.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Prints null if there is no trace of that number. */
static void play_fixed(struct trace *t, unsigned number)
{
	struct outcome o;

	if (!trace_make(t, number)) {
		puts("null");
		return;
	}
	o = trace_replay(t);
	printf("{\"trace\": \"%s\", \"retain\": %.1f, \"lru\": %.1f, "
	       "\"optimum\": %.1f, \"required\": %.1f, \"ns per read\": "
	       "%.0f}\n",
	       t->name, o.retain, o.lru, o.optimum, o.required, o.ns_per_read);
	free(t->events);
}

static void play_generated(uint32_t capacity, uint32_t first, uint32_t n)
{
	struct summary s = { 0 };

	for (uint32_t i = 0; i < n; i++)
		summary_add(&s, first + i, capacity);
	printf("{\"behind lru\": %u, \"harmed by preloading\": %u, "
	       "\"%% of gain kept\": %.1f, \"worst\": %.1f, \"worst seed\": "
	       "%u}\n",
	       s.behind_lru, s.harmed,
	       s.gain > 0 ? 100 * s.gain_kept / s.gain : 100, s.worst,
	       s.worst_seed);
}

/* Prints the path, the file's size, the offset and the length. */
static void print_read(const struct trace *t, const struct event *e)
{
	const struct data_set *s = trace_set_of(t, e->block);
	const uint32_t index = (e->block - s->first) % s->file_blocks;
	const struct evict_place place = trace_place_of(t, s, e->block - index);
	const uint32_t len = t->block_bytes / (e->sample ? SAMPLES : 1);

	printf("[\"");
	for (unsigned i = 0; i < EVICT_DEPTH && place.dirs[i]; i++)
		printf("%u/", place.dirs[i]);
	printf("f%u\", %u, %u, %u]", e->block - index,
	       s->file_blocks * t->block_bytes,
	       index * t->block_bytes + (e->sample ? e->sample - 1u : 0) * len,
	       len);
}

/* For a replay on a real cluster: without writes, and without pauses. */
static void print_reads(uint32_t capacity, uint32_t kept, uint32_t seed)
{
	struct trace t;
	uint32_t n = 0;

	trace_generate(&t, seed, capacity);
	printf("{\"trace\": \"%s\", \"reads\": [", t.name);
	for (size_t i = 0; i < t.n_events; i++) {
		struct event e = t.events[i];

		if (trace_set_of(&t, e.block)->written)
			continue;
		printf("%s\n", n ? "," : "");
		print_read(&t, &e);
		e.ms = 2 * n;
		e.counted = true;
		t.events[n++] = e;
	}
	t.n_events = n;
	printf("], \"hits\": %.1f", trace_hits(&t, PLAY_RETAIN));
	t.kept = kept;
	printf(", \"hits with memory\": %.1f}\n", trace_hits(&t, PLAY_RETAIN));
	free(t.events);
}

int main(int argc, char **argv)
{
	uint32_t n[5] = { 0 };

	for (int i = 1; i < argc && i < 5; i++)
		n[i] = (uint32_t)strtoul(argv[i], NULL, 10);
	if (argc == 5 && !strcmp(argv[1], "generated") && n[2] >= 32) {
		play_generated(n[2], n[3], n[4]);
	} else if (argc == 5 && !strcmp(argv[1], "reads") && n[2] >= 32) {
		print_reads(n[2], n[3], n[4]);
	} else if (argc == 5 && n[2] && n[2] % 100 == 0 && n[3] < N_LAYOUTS) {
		struct trace t = { .size = n[2], .layout = (enum layout)n[3] };

		t.seed[2] = (unsigned short)n[4];
		play_fixed(&t, n[1]);
	} else {
		fprintf(stderr,
			"usage: simulate TRACE FILES LAYOUT SEED\n"
			"       simulate generated PAGES FIRST_SEED SEEDS\n"
			"       simulate reads PAGES PAGES_IN_MEMORY SEED\n"
			"All are numbers.  FILES is a multiple of 100, and the "
			"cache has at least 32 PAGES.\n");
		return 2;
	}
	return 0;
}
