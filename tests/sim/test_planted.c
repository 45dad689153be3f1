/*
 * The simulation finds bugs that are planted in the system: functions of it are
 * replaced when this program is linked (--wrap), and it must fail soon.
 */

#include "runtime/report/log.h"
#include "sim/seeds.h"
#include "sim/sim.h"

#define ENOUGH 200 /* seeds */

static enum {
	NOTHING,
	VERSIONS_MIXED, /* an object that was replaced is not noticed */
	FETCHED_TWICE,  /* who finds a fetch under way begins another */
	APPLIED_TWICE,  /* retries are not known again */
} planted;

struct file;         /* worker/fetch/fetches.h */
struct fetch;        /* the same */
struct dedup_result; /* core/namespace/tree/tree.h */

bool __real_ufs_version_equal(const struct ufs_version *a,
			      const struct ufs_version *b);
bool __wrap_ufs_version_equal(const struct ufs_version *a,
			      const struct ufs_version *b);
struct fetch *__real_fetch_find(const struct file *f, uint64_t at);
struct fetch *__wrap_fetch_find(const struct file *f, uint64_t at);
const struct dedup_result *__real_dedup_find(const struct namespace *ns,
					     uint64_t client,
					     uint64_t sequence);
const struct dedup_result *__wrap_dedup_find(const struct namespace *ns,
					     uint64_t client,
					     uint64_t sequence);

bool __wrap_ufs_version_equal(const struct ufs_version *a,
			      const struct ufs_version *b)
{
	return planted == VERSIONS_MIXED || __real_ufs_version_equal(a, b);
}

struct fetch *__wrap_fetch_find(const struct file *f, uint64_t at)
{
	return planted == FETCHED_TWICE && random_once_in(2)
		       ? NULL
		       : __real_fetch_find(f, at);
}

const struct dedup_result *__wrap_dedup_find(const struct namespace *ns,
					     uint64_t client, uint64_t sequence)
{
	return planted == APPLIED_TWICE
		       ? NULL
		       : __real_dedup_find(ns, client, sequence);
}

static void plant(unsigned bug)
{
	planted = bug;
}

int main(void)
{
	static const char *const names[] = {
		[NOTHING] = "without a bug nothing is found",
		[VERSIONS_MIXED] = "versions mixed",
		[FETCHED_TWICE] = "a range fetched twice at a time",
		[APPLIED_TWICE] = "a retry applied twice",
	};

	log_set_level(LOG_LEVEL_ERROR);
	return seeds_planted(cluster_run, names, ARRAY_SIZE(names), ENOUGH,
			     plant);
}
