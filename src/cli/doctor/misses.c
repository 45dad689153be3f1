/*
 * The check `misses` of `admin doctor`: mounts whose recent reads have gone to
 * the storage because the cache lacks space.
 *
 * Misses alone are no fault, as every first epoch has them.  The workers count
 * separately the fetches that more space would avoid
 * (worker/fetch/accounting.c).
 */

#include <stdlib.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "show/mount_reads.h"

#define MISSES_MIN   8
#define HIGH_PART    10 /* A tenth of the bytes read is high. */
#define MOUNTS_NAMED 5
#define PATH_SHOWN   200

static const struct cause {
	const char *text, *fix;
} causes[MOUNT_COUNTERS] = {
	[MOUNT_OVERFLOW_CAPACITY] = { "the data in use does not fit into the "
				      "cache",
				      "add workers or enlarge worker.dirs, or "
				      "drop other data with `acached fs free "
				      "PATH`" },
	[MOUNT_OVERFLOW_PINS] = { "pinned files hold the space",
				  "release pins with `acached fs unpin PATH`, "
				  "or enlarge the cache" },
	[MOUNT_OVERFLOW_QUOTA] = { "a directory has reached its quota",
				   "raise the quota with `acached fs "
				   "setQuota PATH SIZE`" },
	[MOUNT_OVERFLOW_UNPERSISTED] = { "unpersisted data holds the space",
					 "write that data to its storage with "
					 "`acached fs persist /`, or remove "
					 "it; scratch files can only be "
					 "removed" },
};

struct starved_mount {
	schema_str path;
	struct mount_numbers recent;
	uint64_t overflow;
	const struct cause *cause; /* of most of the overflow */
};

static bool misses_are_high(const struct mount_reads *m,
			    struct starved_mount *out)
{
	const struct mount_numbers n = mount_numbers_of(m->recent);
	const uint64_t high = mount_numbers_read_bytes(&n) / HIGH_PART;
	int most = MOUNT_OVERFLOW_CAPACITY;
	uint64_t overflow = 0;

	for (int c = most; c <= MOUNT_OVERFLOW_UNPERSISTED; c++) {
		overflow += n.at[c];
		if (n.at[c] > n.at[most])
			most = c;
	}
	*out = (struct starved_mount){ m->path, n, overflow, &causes[most] };
	return n.at[MOUNT_MISSES] >= MISSES_MIN &&
	       n.at[MOUNT_MISS_BYTES] > high && overflow > high;
}

static int misses_compare(const void *a, const void *b)
{
	const struct starved_mount *x = a, *y = b;

	return (x->overflow < y->overflow) - (x->overflow > y->overflow);
}

/* A finding has one fix, which is that of the worst mount.  Other fixes go into
 * the text. */
static void misses_describe(struct finding *f, const struct starved_mount *all,
			    size_t n)
{
	char *text;
	size_t len;
	FILE *out = open_memstream(&text, &len);

	fprintf(out, "in the last %d minutes", MOUNT_RECENT_MINUTES);
	for (size_t i = 0; i < n && i < MOUNTS_NAMED; i++) {
		const struct starved_mount *m = &all[i];

		fprintf(out,
			"%s %.0f%% of the bytes read from %.*s missed the "
			"cache, because %s",
			i ? ";" : ",",
			100 - 100 * mount_numbers_hit_ratio(&m->recent),
			m->path.len < PATH_SHOWN ? (int)m->path.len
						 : PATH_SHOWN,
			m->path.ptr, m->cause->text);
		if (m->cause != all->cause)
			fprintf(out, " (%s)", m->cause->fix);
	}
	if (n > MOUNTS_NAMED)
		fprintf(out, "; and %zu more", n - MOUNTS_NAMED);
	fclose(out);
	FOUND(f, WARN, all->cause->fix, "%s", text);
	free(text);
}

int doctor_misses_on_reply(void *arg, const void *reply)
{
	const struct activity_reply *r = reply;
	struct starved_mount *all = mem_array(r->mounts.n + 1, sizeof(*all));
	struct finding *f = arg;
	size_t n = 0;

	for (size_t i = 0; i < r->mounts.n; i++)
		n += misses_are_high(&r->mounts.at[i], &all[n]);
	qsort(all, n, sizeof(*all), misses_compare);
	if (n)
		misses_describe(f, all, n);
	else if (r->mounts.n)
		FOUND(f, GOOD, NULL,
		      "no mount has had many misses for lack of cache space in "
		      "the last %d minutes",
		      MOUNT_RECENT_MINUTES);
	free(all);
	return 0;
}

/* The check `cluster` reports a leader that does not answer. */
void doctor_misses(struct cli *cli, struct finding *f)
{
	(void)cli_call(cli, client_mount_reads(), doctor_misses_on_reply, f);
}
