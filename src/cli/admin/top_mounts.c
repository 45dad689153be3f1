/* Implements top_mounts.h. */

#include "cli/admin/top_mounts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "cli/text.h"
#include "show/mount_reads.h"

struct top_mount {
	uint32_t id;
	char *path;
	uint64_t cached_bytes;
	struct mount_numbers total, interval;
	json_t *json;
};

void top_mounts_close(struct top_mounts *t)
{
	for (size_t i = 0; i < t->n; i++) {
		free(t->at[i].path);
		json_decref(t->at[i].json);
	}
	free(t->at);
}

static uint64_t top_mount_traffic(const struct top_mount *m)
{
	return mount_numbers_read_bytes(&m->interval) +
	       m->interval.at[MOUNT_FETCHED_BYTES];
}

static int top_mount_compare(const void *a, const void *b)
{
	const struct top_mount *x = a, *y = b;

	if (top_mount_traffic(x) != top_mount_traffic(y))
		return top_mount_traffic(x) < top_mount_traffic(y) ? 1 : -1;
	if (x->cached_bytes != y->cached_bytes)
		return x->cached_bytes < y->cached_bytes ? 1 : -1;
	return strcmp(x->path, y->path);
}

static void top_mount_init(struct top_mount *m, const struct mount_reads *now,
			   const struct top_mount *before)
{
	m->id = now->id;
	m->path = mem_strn(now->path.ptr, now->path.len);
	m->cached_bytes = now->cached_bytes;
	m->interval = m->total = mount_numbers_of(now->total);
	for (int c = 0; before && c < MOUNT_COUNTERS; c++)
		m->interval.at[c] -= before->total.at[c];
	m->json = json_pack("{s:o}", "path", TEXT_JSON(now->path));
	json_object_update_new(m->json, mount_numbers_json(&m->interval));
	json_object_update_new(m->json, mount_reads_json(now));
}

static int top_mounts_on_reply(void *arg, const void *reply)
{
	const struct activity_reply *r = reply;
	struct top_mount *all = mem_array(r->mounts.n + 1, sizeof(*all));
	struct top_mounts *t = arg;
	struct map before = { 0 };

	/* A new leader counts from zero. */
	for (size_t i = 0; i < t->n && t->since_ms == r->mounts_since_ms; i++)
		map_put(&before, t->at[i].id, &t->at[i]);
	for (size_t i = 0; i < r->mounts.n; i++)
		top_mount_init(&all[i], &r->mounts.at[i],
			       map_get(&before, r->mounts.at[i].id));
	qsort(all, r->mounts.n, sizeof(*all), top_mount_compare);
	map_close(&before);
	top_mounts_close(t);
	*t = (struct top_mounts){ all, r->mounts.n, r->mounts_since_ms };
	return 0;
}

int top_mounts_take(struct top_mounts *t, struct cli *cli)
{
	return cli_call(cli, client_mount_reads(), top_mounts_on_reply, t);
}

/* A mount's numbers per second. */
struct top_rates {
	double hits, misses, waiting, requests;
	char ratio[16], fetched[32], cached[32];
};

static struct top_rates top_mount_rates(const struct top_mount *m,
					uint64_t interval_ms)
{
	const double per_s = interval_ms ? 1000 / (double)interval_ms : 0;
	const uint64_t *n = m->interval.at;
	struct top_rates r = {
		.hits = (double)n[MOUNT_HITS] * per_s,
		.misses = (double)n[MOUNT_MISSES] * per_s,
		.waiting = (double)n[MOUNT_WAIT_US] / 1e6 * per_s,
		.requests = (double)billed_total(n + MOUNT_REQUESTS) * per_s,
		.ratio = "-",
	};

	if (mount_numbers_read_bytes(&m->interval))
		snprintf(r.ratio, sizeof(r.ratio), "%.1f%%",
			 100 * mount_numbers_hit_ratio(&m->interval));
	text_size(r.fetched, sizeof(r.fetched),
		  (uint64_t)((double)n[MOUNT_FETCHED_BYTES] * per_s));
	text_size(r.cached, sizeof(r.cached), m->cached_bytes);
	return r;
}

void top_mounts_print_table(const struct top_mounts *t, FILE *out, size_t max,
			    uint64_t interval_ms)
{
	if (t->n)
		fprintf(out, "\n%9s %9s %9s %10s %8s %7s %10s %4s  mount\n",
			"hits/s", "misses/s", "bytes hit", "fetched/s",
			"wait s/s", "reqs/s", "cached", "id");
	for (size_t i = 0; i < t->n && i < max; i++) {
		const struct top_rates r =
			top_mount_rates(&t->at[i], interval_ms);

		fprintf(out, "%9.1f %9.1f %9s %10s %8.2f %7.1f %10s %4u  %s\n",
			r.hits, r.misses, r.ratio, r.fetched, r.waiting,
			r.requests, r.cached, t->at[i].id,
			TEXT_PATH(t->at[i].path));
	}
	if (t->n > max)
		fprintf(out, "  and %zu more; --mounts shows all\n",
			t->n - max);
}

void top_mounts_print_lines(const struct top_mounts *t, FILE *out,
			    uint64_t interval_ms)
{
	for (size_t i = 0; i < t->n; i++) {
		const struct top_rates r =
			top_mount_rates(&t->at[i], interval_ms);

		fprintf(out,
			"  hits=%.1f/s misses=%.1f/s bytes_hit=%s fetched=%s/s "
			"wait=%.2fs/s requests=%.1f/s cached=%llu id=%u "
			"mount=%s\n",
			r.hits, r.misses, r.ratio, r.fetched, r.waiting,
			r.requests, (unsigned long long)t->at[i].cached_bytes,
			t->at[i].id, TEXT_PATH(t->at[i].path));
	}
}

json_t *top_mounts_json(const struct top_mounts *t)
{
	json_t *all = json_array();

	for (size_t i = 0; i < t->n; i++)
		json_array_append(all, t->at[i].json);
	return all;
}
